//! What a node reports about itself, its replicas and the partitions that it leads.

use std::time::Duration;

use waymark_node_state::access::{SharedResource, Team};
use waymark_node_state::mirror::MirrorProgress;
use waymark_node_storage::raft_record::LogId;
use waymark_proto::ids::{NodeId, ReplicaKey, ShardId, TopicId, TopicPartition};

use super::bucket::BucketReport;

/// A request for a node's status report.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StatusRequest {
    /// Topics whose partitions to report.
    pub topics: Vec<TopicId>,
    /// Delays the response until the node has applied this index of the catalog.
    pub catalog: Option<u64>,
    /// A replica on that node whose condition to report.
    pub replica: Option<ReplicaKey>,
    /// Whether to report what teams use.
    pub with_team_uses: bool,
}

/// A node's status report.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeReport {
    /// The version of its software.
    pub version: String,
    /// The shards that it leads and serves.
    pub led: Vec<LedShard>,
    /// The requested partitions that it leads.
    pub statuses: Vec<PartitionStatus>,
    /// Problems with its replicas.
    pub issues: Vec<HealthIssue>,
    /// Progress of replacement replicas in the shards that it leads.
    pub catching: Vec<CatchUpProgress>,
    /// Condition of the requested replica, once the node has determined it.
    pub condition: Option<ReplicaCondition>,
    /// Features that it supports. Sent as names, because it may run a newer version.
    pub features: Vec<String>,
    /// Names of the features that its disk requires.
    pub needed_features: Vec<String>,
    /// Informational notes for operators.
    pub notes: Vec<Note>,
    /// Whether all of its replicas are running and know their leader.
    pub ready: bool,
    /// Whether it has lost its disk, and waits for the catalog to admit the new one.
    pub lost_disk: bool,
    /// Whether it listens for Kafka's clients; `None` if its program does not say.
    pub kafka_listener: Option<bool>,
    /// Its settings of `[auth]` that all nodes should share; empty if its program does not say.
    pub auth_settings: String,
    /// Its `cluster.leader_racks`.
    pub leader_racks: Vec<String>,
    /// The index up to which it has applied the catalog's log.
    pub catalog_applied: Option<u64>,
    /// The size and the growth of each running replica, by shard.
    pub usage: Vec<ReplicaUsage>,
    /// Its faults that concern no single replica, each with its remedy.
    pub problems: Vec<Note>,
    /// How long a write has waited for its journal, if its disk counts as hung.
    pub disk_hang: Option<Duration>,
    /// The nodes that have long answered none of its calls.
    pub unreached: Vec<NodeId>,
    /// The shards whose replicas there have had no leader since they were restored from a backup.
    pub unled_since_restore: Vec<ShardId>,
    /// The state of its bucket, if it has one.
    pub bucket: Option<BucketReport>,
    /// What teams use there, if that was asked.
    pub team_uses: Vec<(Team, SharedResource, u64)>,
    /// The moves of partitions that it drives.
    pub partition_moves: Vec<PartitionMoveReport>,
}

/// How far the move of a partition has come, as its source's leader knows.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionMoveReport {
    /// The move.
    pub id: u64,
    /// Bytes of the partition's segments.
    pub bytes: u64,
    /// Those of them that the target has.
    pub copied_bytes: u64,
    /// Whether the source has stopped serving the partition.
    pub is_frozen: bool,
    /// What holds the move up.
    pub waits_for: Option<String>,
    /// For how long something has.
    pub waited: Duration,
}

/// The size and the growth of a replica.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReplicaUsage {
    /// The replica's shard.
    pub shard: ShardId,
    /// Bytes of its segments.
    pub bytes: u64,
    /// Bytes that it applies per second, smoothed.
    pub write_rate: u64,
    /// The bytes that it has yet to pull, while it pulls.
    pub lacking: Option<u64>,
}

/// A message for operators.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Note {
    /// The subject of the note.
    pub subject: String,
    /// Human-readable text.
    pub message: String,
}

/// A problem with a replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HealthIssue {
    /// The replica's shard.
    pub shard: ShardId,
    /// Human-readable description.
    pub what: String,
    /// Whether the replica can never run again and must be replaced.
    pub never_runs: bool,
}

/// Whether a replica may run on its node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReplicaCondition {
    /// The replica was replaced, or lived on an earlier disk.
    pub replaced: bool,
    /// Its last vote or the end of its log is in doubt.
    pub doubtful: bool,
    /// The last entry in its log.
    pub last: Option<LogId>,
    /// The highest index lost to damage at the end of its log, if known.
    pub lost_to: Option<u64>,
}

/// Catch-up progress of a replacement replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CatchUpProgress {
    /// The replica's shard.
    pub shard: ShardId,
    /// The replica's node.
    pub node: NodeId,
    /// The replica's matched index.
    pub matched: u64,
    /// The leader's last log index.
    pub last: u64,
}

/// A shard, as reported by its leader.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedShard {
    /// The shard.
    pub shard: ShardId,
    /// The leader's term.
    pub term: u64,
    /// Nodes whose replicas are at or near the leader's applied index, the leader included. Sorted.
    pub in_sync: Vec<NodeId>,
    /// Whether a quorum is known to have answered the leader lately.
    pub followed: bool,
    /// The entries that raised leader epochs without a new leader.
    pub epoch_raises: u64,
}

/// A partition's status on its leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionStatus {
    /// The partition.
    pub at: TopicPartition,
    /// Its leader epoch.
    pub leader_epoch: i32,
    /// Its first offset.
    pub log_start: i64,
    /// Its first offset that is not committed.
    pub high_watermark: i64,
    /// Bytes of its segments on the disk.
    pub bytes: u64,
    /// `None` if the topic is not compacted.
    pub compaction: Option<CompactionStatus>,
    /// `None` if the partition takes records.
    pub mirror: Option<MirrorProgress>,
    /// `None` if the topic is not tiered.
    pub tiers: Option<TierStatus>,
}

/// The backlog and the last pass of a compacted partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompactionStatus {
    /// The furthest end of a pass.
    pub clean_to: i64,
    /// Bytes of the segments above it, the active one included.
    pub dirty_bytes: u64,
    /// The time at which the last pass ended, Unix ms.
    pub last_pass_ms: Option<i64>,
}

/// How a tiered partition is split between the disk and the bucket.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TierStatus {
    /// The first offset that is not offloaded, and at least the log start.
    pub local_start: i64,
    /// Bytes of the segments from there on, the active one included.
    pub local_bytes: u64,
    /// Bytes of its bundles.
    pub offloaded_bytes: u64,
    /// The earliest time at which the oldest local segment is due for the bucket by age, Unix ms.
    pub due_at_ms: Option<i64>,
    /// The growth after which it is due by size.
    pub due_after_bytes: Option<u64>,
    /// Whether the shard knows of offloaded records that are missing or corrupt.
    pub is_damaged: bool,
}
