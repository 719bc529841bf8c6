//! A replica as it is at one moment, for the checkers that compare replicas.

use std::fmt::Debug;

use waymark_node_consensus::RaftStatus;
use waymark_node_state::ShardState;
use waymark_node_storage::raft_record::LogId;
use waymark_proto::ids::{ReplicaId, ShardId};

/// The internal state of a replica at one moment.
pub struct ReplicaSnapshot {
    /// The replica's node.
    pub node: u32,
    /// How often that node was started.
    pub life: u32,
    /// The replica's shard.
    pub shard: ShardId,
    /// The replica's id.
    pub replica: ReplicaId,
    /// The state of its log and vote.
    pub raft_status: RaftStatus,
    /// Returns the log id at an index.
    pub entry: Box<dyn Fn(u64) -> Option<LogId>>,
    /// Returns whether the journal considers an entry durable.
    pub on_disk: Box<dyn Fn(LogId) -> bool>,
    /// Returns the applied state without pending table writes. Equal on replicas that applied the
    /// same entries.
    pub state: Box<dyn Fn() -> ShardState>,
    /// Whether the disk has performed every sync that it reported.
    pub honest_disk: bool,
}

impl Debug for ReplicaSnapshot {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "ReplicaSnapshot({} of shard {} in life {})", self.replica, self.shard, self.life)
    }
}
