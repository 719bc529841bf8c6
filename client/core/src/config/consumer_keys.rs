//! Kafka's key names of a consumer's settings, each with type, default and meaning.

use super::consumer::{Assignor, ConsumerConfig, OffsetReset};
use super::key::{ConfigError, Key, ValueType};
use super::{ClientConfig, read_pairs};

const I32: i64 = i32::MAX as i64;

/// Keys of a consumer besides [`super::CLIENT_KEYS`].
pub const CONSUMER_KEYS: &[Key<ConsumerConfig>] = &[
    Key {
        name: "group.id",
        value_type: ValueType::Text,
        default: "",
        doc: "The consumer group whose committed offsets the consumer starts from and updates.",
        set: |config, value| config.group_id = Some(value.text()),
    },
    Key {
        name: "auto.offset.reset",
        value_type: ValueType::Word(&["earliest", "latest", "none"]),
        default: "latest",
        doc: "Where to start when there is no committed offset, or when the offset is out of \
              range. If the committed offset is below the log start offset, even `latest` resumes \
              at the oldest record.",
        set: |config, value| {
            config.auto_offset_reset = match value.text().as_str() {
                "earliest" => OffsetReset::Earliest,
                "none" => OffsetReset::None,
                _ => OffsetReset::Latest,
            }
        },
    },
    Key {
        name: "enable.auto.commit",
        value_type: ValueType::Bool,
        default: "true",
        doc: "Whether to periodically commit the records that were returned before the latest \
              poll, which gives at-least-once delivery. Requires `group.id`.",
        set: |config, value| config.auto_commit = value.flag().into(),
    },
    Key {
        name: "auto.commit.interval.ms",
        value_type: ValueType::Number(1, I32, "ms"),
        default: "5000",
        doc: "The interval between automatic commits.",
        set: |config, value| config.auto_commit_interval = value.millis(),
    },
    Key {
        name: "fetch.max.bytes",
        value_type: ValueType::Number(1 << 16, 1 << 40, "bytes"),
        default: "52428800",
        doc: "The maximum bytes to prefetch across all partitions. The limit may be exceeded by \
              one batch.",
        set: |config, value| config.fetch_bytes = value.size(),
    },
    Key {
        name: "max.partition.fetch.bytes",
        value_type: ValueType::Number(1, 32 << 20, "bytes"),
        default: "1048576",
        doc: "The maximum bytes per partition in one response. The first batch is returned even \
              if it is larger.",
        set: |config, value| config.partition_fetch_bytes = value.size(),
    },
    Key {
        name: "fetch.min.bytes",
        value_type: ValueType::Number(0, 32 << 20, "bytes"),
        default: "1",
        doc: "The minimum bytes that a node accumulates before it responds to a fetch.",
        set: |config, value| config.fetch_min_bytes = value.size(),
    },
    Key {
        name: "fetch.max.wait.ms",
        value_type: ValueType::Number(0, 60_000, "ms"),
        default: "500",
        doc: "The maximum time that a node waits to accumulate `fetch.min.bytes`. \
              A node also sends what it has after five seconds, so a larger value has no effect.",
        set: |config, value| config.fetch_max_wait = value.millis(),
    },
    Key {
        name: "max.poll.records",
        value_type: ValueType::Number(1, I32, "records"),
        default: "500",
        doc: "The maximum number of records that one poll returns.",
        set: |config, value| config.max_poll_records = value.size(),
    },
    Key {
        name: "check.crcs",
        value_type: ValueType::Bool,
        default: "true",
        doc: "Whether to verify each batch's checksum before its records are returned.",
        set: |config, value| config.check_crcs = value.flag(),
    },
    Key {
        name: "isolation.level",
        value_type: ValueType::Word(&["read_committed", "read_uncommitted"]),
        default: "read_committed",
        doc: "With `read_uncommitted`, the consumer also returns the records of open and aborted \
              transactions.",
        set: |config, value| config.read_uncommitted = value.text() == "read_uncommitted",
    },
    Key {
        name: "group.instance.id",
        value_type: ValueType::Text,
        default: "",
        doc: "The id for static membership. A process that restarts with the same id gets its \
              partitions back without a rebalance.",
        set: |config, value| config.instance_id = Some(value.text()),
    },
    Key {
        name: "group.protocol",
        value_type: ValueType::Word(&["consumer"]),
        default: "consumer",
        doc: "The rebalance protocol. The only choice is the one in which the coordinator assigns \
              partitions.",
        set: |_, _| {},
    },
    Key {
        name: "session.timeout.ms",
        value_type: ValueType::Number(6_000, 1_800_000, "ms"),
        default: "45000",
        doc: "The time without a heartbeat after which this member is removed from the group.",
        set: |config, value| config.session_timeout = value.millis(),
    },
    Key {
        name: "max.poll.interval.ms",
        value_type: ValueType::Number(1, 86_400_000, "ms"),
        default: "300000",
        doc: "The maximum time between two polls. If the application takes longer, this member is \
              removed from the group.",
        set: |config, value| config.max_poll_interval = value.millis(),
    },
    Key {
        name: "drain.timeout.ms",
        value_type: ValueType::Number(1, 3_600_000, "ms"),
        default: "30000",
        doc: "The time that the application has to finish processing the records of a revoked \
              partition.",
        set: |config, value| config.drain_timeout = value.millis(),
    },
    Key {
        name: "partition.assignment.strategy",
        value_type: ValueType::Words(&[
            "range",
            "roundrobin",
            "sticky",
            "org.apache.kafka.clients.consumer.RangeAssignor",
            "org.apache.kafka.clients.consumer.RoundRobinAssignor",
            "org.apache.kafka.clients.consumer.StickyAssignor",
            "org.apache.kafka.clients.consumer.CooperativeStickyAssignor",
        ]),
        default: "",
        doc: "How partitions are assigned to members. If you list several strategies, the first \
              is used. The default is the group's current strategy, or sticky for a new group.",
        set: |config, value| {
            config.assignor = value.list().first().map(|name| Assignor::named(name));
        },
    },
];

impl ConsumerConfig {
    /// Reads Kafka's key names: those of the consumer, and those every client shares.
    ///
    /// # Errors
    /// Fails on an unknown or unsupported key, an illegal value, or a missing `bootstrap.servers`.
    pub fn from_map<K: AsRef<str>, V: AsRef<str>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<(ClientConfig, Self), ConfigError> {
        let mut config = Self::default();
        let client = read_pairs(pairs, CONSUMER_KEYS, &mut config)?;
        config.validate()?;
        Ok((client, config))
    }
}
