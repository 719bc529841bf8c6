//! Shows a node's settings and limits under the broker keys that Kafka's clients and consoles read.

use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use kafka_protocol::protocol::StrBytes;
use waymark_node_broker::limits::MAX_METADATA;
use waymark_node_broker::share::GroupSettings;
use waymark_node_state::groups::MAX_MEMBERS;
use waymark_node_state::topic_config::ValueKind::{self, Boolean, Int, List, Long, String as Text};
use waymark_node_state::topic_config::{TopicConfig, all_keys};

use super::KafkaService;
use super::configs::config_type;
use super::connection::IDLE;
use super::frames::LONGEST;
use super::join_group::{INITIAL_DELAY, SESSIONS};
use super::log_dirs::FOLDER;

/// Kafka's config sources: the node's file, and a default.
const OF_THE_FILE: i8 = 4;
const DEFAULT: i8 = 5;
const HOUR_MS: i64 = 3_600_000;

/// Broker keys, and the topic keys whose defaults they are.
const TOPIC_DEFAULTS: [(&str, &str); 12] = [
    ("compression.type", "compression.type"),
    ("log.cleanup.policy", "cleanup.policy"),
    ("log.message.timestamp.after.max.ms", "message.timestamp.after.max.ms"),
    ("log.message.timestamp.before.max.ms", "message.timestamp.before.max.ms"),
    ("log.message.timestamp.type", "message.timestamp.type"),
    ("log.retention.bytes", "retention.bytes"),
    ("log.retention.ms", "retention.ms"),
    ("log.roll.ms", "segment.ms"),
    ("log.segment.bytes", "segment.bytes"),
    ("message.max.bytes", "max.message.bytes"),
    ("min.insync.replicas", "min.insync.replicas"),
    ("unclean.leader.election.enable", "unclean.leader.election.enable"),
];

type Setting = (&'static str, ValueKind, String);

impl KafkaService {
    /// Returns this node's settings in the order of their names. None can be changed by a request.
    pub(super) fn broker_settings(&self) -> Vec<DescribeConfigsResourceResult> {
        let configured = self.configured().into_iter().map(|setting| (setting, OF_THE_FILE));
        let all = configured.chain(fixed().map(|setting| (setting, DEFAULT)));
        let described = all.map(|((name, kind, value), source)| {
            DescribeConfigsResourceResult::default()
                .with_name(StrBytes::from_static_str(name))
                .with_value(Some(StrBytes::from_string(value)))
                .with_read_only(true)
                .with_config_source(source)
                .with_config_type(config_type(kind))
                .with_documentation(None)
        });
        let mut described: Vec<_> = described.collect();
        described.sort_by(|one, other| one.name.cmp(&other.name));
        described
    }

    fn configured(&self) -> Vec<Setting> {
        let (node, options, nodes) = (self.parts.node, &self.parts.broker, self.admin().nodes());
        let factor = usize::try_from(options.cluster.replication).unwrap_or(1).min(nodes.len());
        let retention =
            options.offset_retention().and_then(|time| i32::try_from(time.as_secs() / 60).ok());
        let idle_ms = i32::try_from(options.settings.producer_idle.as_millis()).unwrap_or(i32::MAX);
        let budget = &self.parts.budget;
        let by_address = budget.address_limit().unwrap_or(budget.most_connections());
        let mut all = vec![
            (
                "auto.create.topics.enable",
                Boolean,
                self.parts.broker.settings.auto_create_topics.to_string(),
            ),
            ("broker.id", Int, node.to_string()),
            ("default.replication.factor", Int, factor.to_string()),
            (
                "log.retention.check.interval.ms",
                Long,
                options.settings.retention_interval.as_millis().to_string(),
            ),
            ("max.connections", Int, budget.most_connections().to_string()),
            ("max.connections.per.ip", Int, by_address.to_string()),
            ("node.id", Int, node.to_string()),
            ("num.partitions", Int, options.default_partitions().to_string()),
            ("offsets.retention.minutes", Int, retention.unwrap_or(i32::MAX).to_string()),
            ("offsets.topic.replication.factor", Int, factor.to_string()),
            ("producer.id.expiration.ms", Int, idle_ms.to_string()),
        ];
        if let Some(at) = self.listener.address(node) {
            let host = if at.host.contains(':') { &format!("[{}]", at.host) } else { &at.host };
            let listener = format!("{}://{host}:{}", self.listener.protocol(), at.port);
            all.extend(
                ["advertised.listeners", "listeners"].map(|key| (key, List, listener.clone())),
            );
        }
        let rack = nodes.into_iter().find(|view| view.node == node && !view.rack.is_empty());
        all.extend(rack.map(|view| ("broker.rack", Text, view.rack)));
        all
    }
}

/// Returns the settings that are the same on every node.
fn fixed() -> impl Iterator<Item = Setting> {
    let retention_hours = TopicConfig::default().retention_ms.map_or(-1, |ms| ms / HOUR_MS);
    let session_ms = GroupSettings::default().consumer_session_ms;
    let limits = [
        ("connections.max.idle.ms", Long, IDLE.as_millis().to_string()),
        ("delete.topic.enable", Boolean, true.to_string()),
        ("group.consumer.session.timeout.ms", Int, session_ms.to_string()),
        ("group.initial.rebalance.delay.ms", Int, INITIAL_DELAY.as_millis().to_string()),
        ("group.max.session.timeout.ms", Int, SESSIONS.end().to_string()),
        ("group.max.size", Int, MAX_MEMBERS.to_string()),
        ("group.min.session.timeout.ms", Int, SESSIONS.start().to_string()),
        ("log.dirs", List, FOLDER.to_owned()),
        ("log.retention.hours", Int, retention_hours.to_string()),
        ("offset.metadata.max.bytes", Int, MAX_METADATA.to_string()),
        ("process.roles", List, "broker,controller".to_owned()),
        ("socket.request.max.bytes", Int, LONGEST.to_string()),
    ];
    let defaults = TOPIC_DEFAULTS.into_iter().filter_map(|(name, of_topics)| {
        let key = all_keys().find(|key| key.name == of_topics)?;
        Some((name, key.kind, key.default.to_owned()))
    });
    limits.into_iter().chain(defaults)
}
