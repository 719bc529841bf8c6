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
        doc: "whose offsets are committed and started from",
        set: |config, value| config.group_id = Some(value.text()),
    },
    Key {
        name: "auto.offset.reset",
        value_type: ValueType::Word(&["earliest", "latest", "none"]),
        default: "latest",
        doc: "where to begin without a committed offset, and after one that the log does not have; latest goes on at the oldest record when the committed offset is below the log's start",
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
        doc: "commit periodically the records that were returned before the latest poll: at-least-once; needs group.id",
        set: |config, value| config.auto_commit = value.flag().into(),
    },
    Key {
        name: "auto.commit.interval.ms",
        value_type: ValueType::Number(1, I32, "ms"),
        default: "5000",
        doc: "the time between two automatic commits",
        set: |config, value| config.auto_commit_interval = value.millis(),
    },
    Key {
        name: "fetch.max.bytes",
        value_type: ValueType::Number(1 << 16, 1 << 40, "bytes"),
        default: "52428800",
        doc: "bytes fetched ahead of the application, over all partitions; one batch more may come",
        set: |config, value| config.fetch_bytes = value.size(),
    },
    Key {
        name: "max.partition.fetch.bytes",
        value_type: ValueType::Number(1, 32 << 20, "bytes"),
        default: "1048576",
        doc: "bytes of one partition in one response; the first batch comes whole",
        set: |config, value| config.partition_fetch_bytes = value.size(),
    },
    Key {
        name: "fetch.min.bytes",
        value_type: ValueType::Number(0, 32 << 20, "bytes"),
        default: "1",
        doc: "how much a node gathers before it answers",
        set: |config, value| config.fetch_min_bytes = value.size(),
    },
    Key {
        name: "fetch.max.wait.ms",
        value_type: ValueType::Number(0, 60_000, "ms"),
        default: "500",
        doc: "how long a node gathers at most",
        set: |config, value| config.fetch_max_wait = value.millis(),
    },
    Key {
        name: "max.poll.records",
        value_type: ValueType::Number(1, I32, "records"),
        default: "500",
        doc: "the most that one poll returns",
        set: |config, value| config.max_poll_records = value.size(),
    },
    Key {
        name: "check.crcs",
        value_type: ValueType::Bool,
        default: "true",
        doc: "check every batch's checksum before its records are handed out",
        set: |config, value| config.check_crcs = value.flag(),
    },
    Key {
        name: "isolation.level",
        value_type: ValueType::Word(&["read_committed", "read_uncommitted"]),
        default: "read_committed",
        doc: "read_uncommitted also returns the records of open and aborted transactions",
        set: |config, value| config.read_uncommitted = value.text() == "read_uncommitted",
    },
    Key {
        name: "group.instance.id",
        value_type: ValueType::Text,
        default: "",
        doc: "the name of this instance: a process that restarts under it gets its partitions back without a rebalance",
        set: |config, value| config.instance_id = Some(value.text()),
    },
    Key {
        name: "group.protocol",
        value_type: ValueType::Word(&["consumer"]),
        default: "consumer",
        doc: "the coordinator assigns partitions; there is no other protocol",
        set: |_, _| {},
    },
    Key {
        name: "session.timeout.ms",
        value_type: ValueType::Number(6_000, 1_800_000, "ms"),
        default: "45000",
        doc: "after this long without a heartbeat, the group expels this member",
        set: |config, value| config.session_timeout = value.millis(),
    },
    Key {
        name: "max.poll.interval.ms",
        value_type: ValueType::Number(1, 86_400_000, "ms"),
        default: "300000",
        doc: "how long the application may take between two polls before the group expels this member",
        set: |config, value| config.max_poll_interval = value.millis(),
    },
    Key {
        name: "drain.timeout.ms",
        value_type: ValueType::Number(1, 3_600_000, "ms"),
        default: "30000",
        doc: "how long the application may take to finish its records of a revoked partition",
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
        doc: "how partitions are assigned to members; of several the first counts; by default the group's, sticky for a new group",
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
