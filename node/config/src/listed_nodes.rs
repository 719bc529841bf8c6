//! The list of all nodes, `cluster.nodes`.

use crate::ConfigError;
use crate::section::is_address;

/// The key of the list of nodes in `[cluster]`.
pub(super) const NODES: &str = "nodes";
const ENTRY_KEYS: [&str; 5] = ["id", "rack", "client", "peer", "kafka"];

/// A node of the cluster, as all nodes list it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedNode {
    /// Its id.
    pub id: u32,
    /// The node's rack; may be empty. Replicas of a shard prefer different racks.
    pub rack: String,
    /// The `host:port` advertised to clients.
    pub client: String,
    /// `host:port` that the other nodes dial.
    pub peer: String,
    /// The `host:port` advertised to Kafka clients; empty if the node has no Kafka listener.
    pub kafka: String,
}

pub(super) fn read_nodes(raw: &toml::Value) -> Result<Vec<ListedNode>, ConfigError> {
    let wrong = |value: &toml::Value| ConfigError::WrongKind {
        key: "cluster.nodes".to_owned(),
        value: value.to_string(),
        form: "a list of tables with id, rack, client and peer",
    };
    let entries = raw.as_array().ok_or_else(|| wrong(raw))?;
    entries.iter().map(|entry| read_node(entry, &wrong(entry))).collect()
}

fn read_node(raw: &toml::Value, wrong: &ConfigError) -> Result<ListedNode, ConfigError> {
    let entry = raw.as_table().ok_or_else(|| wrong.clone())?;
    if let Some(key) = entry.keys().find(|key| !ENTRY_KEYS.contains(&key.as_str())) {
        let (key, known) = (format!("cluster.nodes.{key}"), ENTRY_KEYS.join(", "));
        return Err(ConfigError::UnknownKey { key, known });
    }
    let text = |key: &str| entry.get(key).and_then(toml::Value::as_str).map(str::to_owned);
    let reached_at = |key: &str| {
        let address = text(key).ok_or_else(|| wrong.clone())?;
        if is_address(&address) {
            return Ok(address);
        }
        let (key, legal) = (format!("cluster.nodes.{key}"), "host:port".to_owned());
        Err(ConfigError::OutOfRange { key, value: format!("{address:?}"), legal })
    };
    let id = entry.get("id").and_then(toml::Value::as_integer);
    Ok(ListedNode {
        id: id
            .and_then(|id| u32::try_from(id).ok())
            .filter(|id| *id > 0)
            .ok_or_else(|| wrong.clone())?,
        rack: text("rack").unwrap_or_default(),
        client: reached_at("client")?,
        peer: reached_at("peer")?,
        kafka: if entry.contains_key("kafka") { reached_at("kafka")? } else { String::new() },
    })
}
