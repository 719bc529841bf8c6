//! Outcomes of a proposal (S15): applied, certainly not written, or unknown. Never proposes.

use waymark_proto::ids::{NodeId, ShardId};

use crate::state::Reply;
use crate::state::feature::InactiveFeature;
use crate::storage::raft_record::LogId;

/// Why a proposal has no reply (S15).
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Not written: another node leads.
    #[error("{}", led_elsewhere(*shard, *leader))]
    NotLeader {
        /// The shard.
        shard: ShardId,
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// Not written: the shard has no leader, or its leader no quorum just now.
    #[error("shard {0} has no leader with a quorum")]
    NoQuorum(ShardId),
    /// Not written: the deadline passed before the proposal.
    #[error("the deadline passed before the proposal")]
    ExpiredUnsent,
    /// Perhaps written: the deadline, a lost leadership or a failure came after the proposal.
    #[error("the outcome is unknown: {0}")]
    OutcomeUnknown(String),
    /// Not written: the command exceeds the journal's maximum entry size.
    #[error("a command of {bytes} bytes, at most {limit} fit the journal's files")]
    TooLarge {
        /// Bytes of the command.
        bytes: u64,
        /// The limit.
        limit: u64,
    },
    /// Not written: some node of the cluster may not know this kind of command.
    #[error(transparent)]
    Inactive(#[from] InactiveFeature),
    /// Not written: this node does not run the shard, or is stopping.
    #[error("shard {0} does not run here")]
    NotHere(ShardId),
}

fn led_elsewhere(shard: ShardId, leader: Option<NodeId>) -> String {
    match leader {
        Some(node) => format!("shard {shard} is led by node {node}"),
        None => format!("this node does not lead shard {shard}, and does not know yet who does"),
    }
}

/// An applied proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committed {
    /// The state's reply.
    pub reply: Reply,
    /// The log position of its entry.
    pub at: LogId,
    /// Replicas known to hold it durably at this moment: a lower bound (S21).
    pub durable_replicas: u32,
    /// Replicas of the shard.
    pub replicas: u32,
}
