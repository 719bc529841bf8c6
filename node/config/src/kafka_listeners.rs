//! The listeners for Kafka's clients: `listen.kafka`, and any further ones with a protocol and
//! advertised addresses of their own.

use std::collections::{BTreeMap, BTreeSet};

use super::advertised::host;
use super::section::{Legal, address, address_of_a_host, any_word, not_empty, read};
use super::value::{Value, words};
use super::{Config, ConfigError};

/// The key of the list in `[listen]`.
pub(super) const KAFKA_LISTENERS: &str = "kafka_listeners";
const SECTION: &str = "listen.kafka_listeners";
const KEYS: [&str; 5] = ["name", "address", "protocol", "advertise", "mechanisms"];
/// The name of the listener at `listen.kafka`.
const DEFAULT_NAME: &str = "default";
/// The SASL mechanisms. The last two send a secret as it is, so only TLS offers them unasked.
const MECHANISMS: [&str; 4] = ["SCRAM-SHA-256", "SCRAM-SHA-512", "PLAIN", "OAUTHBEARER"];

words! {
    /// Kafka's `security.protocol`.
    KafkaProtocol = "PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL" {
        /// Nothing is encrypted, and nobody authenticates.
        Plaintext = "PLAINTEXT",
        /// TLS, with the client's certificate as its credential.
        Ssl = "SSL",
        /// SASL without TLS.
        SaslPlaintext = "SASL_PLAINTEXT",
        /// SASL over TLS.
        SaslSsl = "SASL_SSL",
    }
}

impl KafkaProtocol {
    /// Returns whether connections begin with a TLS handshake.
    #[must_use]
    pub fn has_tls(self) -> bool {
        matches!(self, Self::Ssl | Self::SaslSsl)
    }

    /// Returns whether clients must authenticate by SASL.
    #[must_use]
    pub fn has_sasl(self) -> bool {
        matches!(self, Self::SaslPlaintext | Self::SaslSsl)
    }
}

/// One listener for Kafka's clients.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KafkaListenerSettings {
    /// Its name in logs.
    pub name: String,
    /// The listen address.
    pub address: String,
    /// Its protocol.
    pub protocol: KafkaProtocol,
    /// The `host:port` that its clients are given, by node id.
    pub advertise: BTreeMap<u32, String>,
    /// The SASL mechanisms that it offers.
    pub mechanisms: Vec<String>,
}

impl Config {
    /// Returns every Kafka listener, with the defaults of what the settings leave out.
    #[must_use]
    pub fn all_kafka_listeners(&self) -> Vec<KafkaListenerSettings> {
        let nodes = self.listed_nodes();
        let advertised = nodes.iter().filter(|node| !node.kafka.is_empty());
        let default = self.listen.kafka_at().map(|address| KafkaListenerSettings {
            name: DEFAULT_NAME.to_owned(),
            address: address.to_owned(),
            protocol: self.listen.kafka_protocol,
            advertise: advertised.map(|node| (node.id, node.kafka.clone())).collect(),
            mechanisms: Vec::new(),
        });
        let further = self.kafka_listeners.iter().cloned().map(|mut listener| {
            let (_, port) = listener.address.rsplit_once(':').unwrap_or_default();
            for node in &nodes {
                let derived = || format!("{}:{port}", host(&node.client).unwrap_or_default());
                listener.advertise.entry(node.id).or_insert_with(derived);
            }
            listener
        });
        let with_mechanisms = |mut listener: KafkaListenerSettings| {
            let has_tokens = !self.auth.oidc_issuer.is_empty();
            let offered = if listener.protocol.has_tls() { 3 + usize::from(has_tokens) } else { 2 };
            if listener.mechanisms.is_empty() && listener.protocol.has_sasl() {
                listener.mechanisms = MECHANISMS[..offered].iter().map(|it| (*it).into()).collect();
            }
            listener
        };
        default.into_iter().chain(further).map(with_mechanisms).collect()
    }

    /// Returns the first contradiction among the Kafka listeners.
    pub(super) fn listener_contradiction(&self) -> Option<String> {
        let (nodes, mut names) = (self.listed_nodes(), BTreeSet::from([DEFAULT_NAME]));
        self.kafka_listeners.iter().find_map(|listener| {
            let is_listed = |id: &&u32| {
                !self.cluster.seeds.is_empty() || nodes.iter().any(|node| node.id == **id)
            };
            let has_tokens = listener.mechanisms.iter().any(|it| it == MECHANISMS[3]);
            let why = if !names.insert(&listener.name) {
                "needs another name: this one is taken".to_owned()
            } else if let Some(id) = listener.advertise.keys().find(|id| !is_listed(id)) {
                format!("advertises node {id}, which is not in cluster.nodes")
            } else if !listener.mechanisms.is_empty() && !listener.protocol.has_sasl() {
                "has mechanisms, but its protocol has no SASL".to_owned()
            } else if has_tokens && self.auth.oidc_issuer.is_empty() {
                "offers OAUTHBEARER, but auth.oidc_issuer is empty".to_owned()
            } else {
                return None;
            };
            Some(format!("the Kafka listener {:?} {why}", listener.name))
        })
    }
}

pub(super) fn read_listeners(raw: &toml::Value) -> Result<Vec<KafkaListenerSettings>, ConfigError> {
    raw.as_array().ok_or_else(|| malformed(raw))?.iter().map(read_listener).collect()
}

fn malformed(raw: &toml::Value) -> ConfigError {
    let form =
        "a list of tables with name, address, protocol, and advertise = { 1 = \"host:port\" }";
    ConfigError::WrongKind { key: SECTION.to_owned(), value: raw.to_string(), form }
}

fn read_listener(raw: &toml::Value) -> Result<KafkaListenerSettings, ConfigError> {
    let entry = raw.as_table().ok_or_else(|| malformed(raw))?;
    if let Some(key) = entry.keys().find(|key| !KEYS.contains(&key.as_str())) {
        let (key, known) = (format!("{SECTION}.{key}"), KEYS.join(", "));
        return Err(ConfigError::UnknownKey { key, known });
    }
    let mut advertise = BTreeMap::new();
    if let Some(given) = entry.get("advertise") {
        for (id, at) in given.as_table().ok_or_else(|| malformed(raw))? {
            let at = read(SECTION, "advertise", at, &address_of_a_host())?;
            advertise.insert(id.parse().map_err(|_| malformed(raw))?, at);
        }
    }
    let known = Legal {
        words: format!("a list of {}", MECHANISMS.join(", ")),
        holds: Box::new(|all: &Vec<String>| all.iter().all(|it| MECHANISMS.contains(&&**it))),
    };
    let mechanisms = entry.get("mechanisms").map(|raw| read(SECTION, "mechanisms", raw, &known));
    Ok(KafkaListenerSettings {
        name: required(raw, "name", &not_empty())?,
        address: required(raw, "address", &address())?,
        protocol: required(raw, "protocol", &any_word())?,
        advertise,
        mechanisms: mechanisms.transpose()?.unwrap_or_default(),
    })
}

fn required<T: Value>(entry: &toml::Value, key: &str, legal: &Legal<T>) -> Result<T, ConfigError> {
    read(SECTION, key, entry.get(key).ok_or_else(|| malformed(entry))?, legal)
}
