//! Static replica snapshots for the unit tests of the replica checkers.

use waymark_node_consensus::RaftStatus;
use waymark_node_state::ShardState;
use waymark_node_storage::raft_record::{LogId, Vote};
use waymark_proto::ids::{NodeId, ReplicaId, ShardId};

use crate::replica_snapshot::ReplicaSnapshot;

/// The shard of all fixtures.
pub(crate) const SHARD: ShardId = ShardId(3);

pub(crate) fn replica(node: u32) -> ReplicaId {
    ReplicaId { node: NodeId(node), incarnation: 0 }
}

pub(crate) fn entry(term: u64, leader: u32, index: u64) -> LogId {
    LogId { term, leader: replica(leader), index }
}

pub(crate) fn vote(term: u64, node: u32) -> Vote {
    Vote { term, voted_for: replica(node), committed: true }
}

/// Builds a log led by node 1, starting at index 0, with one entry per element of `terms`.
pub(crate) fn log(terms: &[u64]) -> Vec<LogId> {
    terms.iter().zip(0..).map(|(term, index)| entry(*term, 1, index)).collect()
}

/// Builds a replica in its first life that follows node 1 in term 1. All of `log` is durable, and
/// its first `applied` entries are applied.
pub(crate) fn snapshot(node: u32, log: &[LogId], applied: usize) -> ReplicaSnapshot {
    let own: Vec<LogId> = log.to_vec();
    let raft_status = RaftStatus {
        applied: log.get(applied.wrapping_sub(1)).copied(),
        last: log.last().copied(),
        purged: None,
        vote: Some(vote(1, 1)),
        durable_vote: Some(vote(1, 1)),
        believed_vote: vote(1, 1),
        leads: node == 1,
        believed: Vec::new(),
        members_at: None,
    };
    ReplicaSnapshot {
        node,
        life: 1,
        shard: SHARD,
        replica: replica(node),
        raft_status,
        entry: Box::new(move |index| own.get(usize::try_from(index).ok()?).copied()),
        on_disk: Box::new(|_| true),
        state: Box::new(|| ShardState::new(SHARD)),
        honest_disk: true,
    }
}
