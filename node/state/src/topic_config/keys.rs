//! The topic keys that have an effect: Kafka's, four of Confluent's, and three of our own.

/// A supported key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicKey {
    /// Kafka's name, or our own where Kafka has none.
    pub name: &'static str,
    /// The type of its value.
    pub kind: ValueKind,
    /// Its unit; empty when it has none.
    pub unit: &'static str,
    /// The value when none is set.
    pub default: &'static str,
    /// A description of the valid values.
    pub range: &'static str,
    /// A description of its effect.
    pub doc: &'static str,
}

/// The type of a key's value, in Kafka's terms.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ValueKind {
    /// A 32-bit number.
    Int,
    /// A 64-bit number.
    Long,
    /// A fraction.
    Double,
    /// `true` or `false`, in any case.
    Boolean,
    /// A string.
    String,
    /// A comma-separated list.
    List,
}

/// Every key that has an effect, in the order of names.
pub const TOPIC_KEYS: [TopicKey; 28] = [
    TopicKey {
        name: "cleanup.policy",
        kind: ValueKind::List,
        unit: "",
        default: "delete",
        range: "delete, compact, or both with a comma between",
        doc: "With delete, old records are removed by age and size. With compact, a record is removed once its key has a newer one.",
    },
    TopicKey {
        name: "compression.type",
        kind: ValueKind::String,
        unit: "",
        default: "producer",
        range: "producer, uncompressed, gzip, snappy, lz4 or zstd",
        doc: "Whatever the value, batches are stored as the producer compressed them.",
    },
    TopicKey {
        name: "confluent.key.schema.validation",
        kind: ValueKind::Boolean,
        unit: "",
        default: "false",
        range: "true or false",
        doc: "With true, a batch is refused unless each key that is not null names a version of the subject TOPIC-key.",
    },
    TopicKey {
        name: "confluent.key.subject.name.strategy",
        kind: ValueKind::String,
        unit: "",
        default: "io.confluent.kafka.serializers.subject.TopicNameStrategy",
        range: "TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy",
        doc: "Under another strategy than the first, the schema of a key may be of any subject.",
    },
    TopicKey {
        name: "confluent.value.schema.validation",
        kind: ValueKind::Boolean,
        unit: "",
        default: "false",
        range: "true or false",
        doc: "With true, a batch is refused unless each value that is not null names a version of the subject TOPIC-value.",
    },
    TopicKey {
        name: "confluent.value.subject.name.strategy",
        kind: ValueKind::String,
        unit: "",
        default: "io.confluent.kafka.serializers.subject.TopicNameStrategy",
        range: "TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy",
        doc: "Under another strategy than the first, the schema of a value may be of any subject.",
    },
    TopicKey {
        name: "delete.retention.ms",
        kind: ValueKind::Long,
        unit: "ms",
        default: "86400000",
        range: "at least 0",
        doc: "How long a tombstone stays after compaction has removed the older records of its key.",
    },
    TopicKey {
        name: "errors.deadletterqueue.group.enable",
        kind: ValueKind::Boolean,
        unit: "",
        default: "false",
        range: "true or false",
        doc: "Share groups may write their dead letters to this topic.",
    },
    TopicKey {
        name: "local.retention.bytes",
        kind: ValueKind::Long,
        unit: "bytes",
        default: "-2",
        range: "at least -2 (-1: no limit; -2: not set)",
        doc: "The oldest segment of a tiered partition moves to the bucket while the other local ones hold at least as much.",
    },
    TopicKey {
        name: "local.retention.ms",
        kind: ValueKind::Long,
        unit: "ms",
        default: "-2",
        range: "at least -2 (-1: for ever; -2: not set)",
        doc: "A segment of a tiered topic moves to the bucket when its newest record is older. If neither local limit is set, the node's bucket.local_retention holds.",
    },
    TopicKey {
        name: "max.compaction.lag.ms",
        kind: ValueKind::Long,
        unit: "ms",
        default: "9223372036854775807",
        range: "at least 1, and at least min.compaction.lag.ms",
        doc: "A pass of compaction starts when a record has waited this long for one, even in the active segment.",
    },
    TopicKey {
        name: "max.message.bytes",
        kind: ValueKind::Int,
        unit: "bytes",
        default: "1048588",
        range: "at least 1",
        doc: "The largest record batch, as sent, header included. A value above 16777216 is stored, and acts as 16777216.",
    },
    TopicKey {
        name: "message.timestamp.after.max.ms",
        kind: ValueKind::Long,
        unit: "ms",
        default: "3600000",
        range: "at least 0",
        doc: "How far a batch's largest timestamp may lie ahead of the leader's clock.",
    },
    TopicKey {
        name: "message.timestamp.before.max.ms",
        kind: ValueKind::Long,
        unit: "ms",
        default: "9223372036854775807",
        range: "at least 0",
        doc: "How far a record's timestamp may lie behind the leader's clock.",
    },
    TopicKey {
        name: "message.timestamp.type",
        kind: ValueKind::String,
        unit: "",
        default: "CreateTime",
        range: "CreateTime or LogAppendTime",
        doc: "Whose time records carry: the producer's, or the leader's at the append.",
    },
    TopicKey {
        name: "min.cleanable.dirty.ratio",
        kind: ValueKind::Double,
        unit: "",
        default: "0.5",
        range: "0 to 1",
        doc: "A pass of compaction starts when more than this share of the sealed bytes has not had one.",
    },
    TopicKey {
        name: "min.compaction.lag.ms",
        kind: ValueKind::Long,
        unit: "ms",
        default: "0",
        range: "at least 0",
        doc: "Compaction leaves a segment alone while its newest record or its last append is younger than this.",
    },
    TopicKey {
        name: "min.insync.replicas",
        kind: ValueKind::Int,
        unit: "replicas",
        default: "1",
        range: "1 to the majority of the topic's replicas",
        doc: "How many replicas have a record before it is acknowledged: always a majority, so a smaller number changes nothing.",
    },
    TopicKey {
        name: "read.only",
        kind: ValueKind::Boolean,
        unit: "",
        default: "false",
        range: "true or false",
        doc: "The topic refuses new records, as before a switch to its mirror. Open transactions can still end. Not a key of Kafka.",
    },
    TopicKey {
        name: "remote.log.copy.disable",
        kind: ValueKind::Boolean,
        unit: "",
        default: "false",
        range: "true or false",
        doc: "No more segments move to the bucket. Those that are there stay readable.",
    },
    TopicKey {
        name: "remote.log.delete.on.disable",
        kind: ValueKind::Boolean,
        unit: "",
        default: "false",
        range: "true or false",
        doc: "Allows remote.storage.enable=false on a tiered topic, which deletes its offloaded records.",
    },
    TopicKey {
        name: "remote.storage.enable",
        kind: ValueKind::Boolean,
        unit: "",
        default: "false",
        range: "true or false",
        doc: "Old segments move to the cluster's bucket. Retention counts both tiers.",
    },
    TopicKey {
        name: "retention.bytes",
        kind: ValueKind::Long,
        unit: "bytes",
        default: "-1",
        range: "at least -1 (-1: no limit)",
        doc: "The oldest segment of a partition is deleted while the others hold at least as much.",
    },
    TopicKey {
        name: "retention.hold.groups",
        kind: ValueKind::List,
        unit: "",
        default: "",
        range: "at most 32 group ids of at most 1024 bytes, with commas between",
        doc: "Retention leaves records alone that one of these groups has not committed as read. Not a key of Kafka.",
    },
    TopicKey {
        name: "retention.hold.max.bytes",
        kind: ValueKind::Long,
        unit: "bytes",
        default: "10737418240",
        range: "at least -1 (-1: no limit)",
        doc: "A partition holds at most this much for groups beyond what retention would keep; then the oldest goes, read or not. Not a key of Kafka.",
    },
    TopicKey {
        name: "retention.ms",
        kind: ValueKind::Long,
        unit: "ms",
        default: "604800000",
        range: "at least -1 (-1: for ever)",
        doc: "Segments are deleted when their newest record is older; the last one also has to be as old as that by its last append.",
    },
    TopicKey {
        name: "segment.bytes",
        kind: ValueKind::Int,
        unit: "bytes",
        default: "134217728",
        range: "65536 to 2147483647",
        doc: "A segment ends before it would exceed this; space is given back by whole segments.",
    },
    TopicKey {
        name: "segment.ms",
        kind: ValueKind::Long,
        unit: "ms",
        default: "604800000",
        range: "at least 1",
        doc: "A segment ends at the first append this long after its first.",
    },
];
