//! Statistics of this node's replicas for metrics: terms, positions and follower lag. Reads
//! openraft's current metrics; sends no requests and never waits.

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use waymark_proto::ids::{NodeId, ShardId};

use super::report_builder;
use crate::network::{CatchUpProgress, PeerCallStats, PullStats, ReplicaUsage};
use crate::node::context::Consensus;
use crate::replica::shard::Shard;

/// Statistics of one replica.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaStats {
    /// Its shard.
    pub shard: ShardId,
    /// Its term.
    pub term: u64,
    /// Raft index of the last entry applied; 0 before the first.
    pub applied: u64,
    /// Whether the replica is the leader, ready or not.
    pub leads: bool,
    /// Leader changes since the replica started.
    pub leader_changes: u64,
    /// Each voting follower's lag in entries. Empty unless the replica leads.
    pub lags: Vec<(NodeId, u64)>,
}

/// Bytes waiting to be written to a node's disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WaitingBytes {
    /// Bytes of entries that the journal has not synced.
    pub journal: usize,
    /// Bytes of committed batches that are not in a segment yet.
    pub segments: usize,
}

impl Consensus {
    /// Returns how many replicas this node has replaced as leader since it started.
    #[must_use]
    pub fn replaced(&self) -> u64 {
        self.context.diagnostics.replaced.get()
    }

    /// Returns how many of this node's followers have lost acknowledged entries since it started.
    #[must_use]
    pub fn reversions(&self) -> u64 {
        self.context.diagnostics.reversions.get()
    }

    /// Returns the progress of replacement replicas in the shards that this node leads.
    #[must_use]
    pub fn catching(&self) -> Vec<CatchUpProgress> {
        report_builder::catching(&self.context.replicas)
    }

    /// Returns the size and the growth of each running replica, by shard.
    #[must_use]
    pub fn usage(&self) -> Vec<ReplicaUsage> {
        report_builder::usage(&self.context)
    }

    /// Returns the segment bytes transferred to and from peers since this node started.
    #[must_use]
    pub fn pull_stats(&self) -> &PullStats {
        self.context.network.pull_stats()
    }

    /// Returns how often this node has called its peers since it started.
    #[must_use]
    pub fn peer_call_stats(&self) -> &PeerCallStats {
        self.context.network.call_stats()
    }

    /// Returns the bytes waiting to be written to this node's disks.
    #[must_use]
    pub fn waiting_bytes(&self) -> WaitingBytes {
        let parts = &self.context.parts;
        let (journal, segments) = (parts.journal.queued_bytes(), parts.store.pending_bytes());
        WaitingBytes { journal, segments }
    }

    /// Returns the statistics of every replica on this node, sorted by shard.
    #[must_use]
    pub fn replica_stats(&self) -> Vec<ReplicaStats> {
        self.shards().iter().map(stats).collect()
    }
}

fn stats(shard: &Shard) -> ReplicaStats {
    let applied = shard.applied_index().unwrap_or(0);
    let followers = shard.progress();
    let metrics = shard.core.raft.metrics();
    let metrics = metrics.borrow_watched();
    let last = metrics.last_log_index.unwrap_or(0);
    let lags = followers
        .into_iter()
        .map(|(id, matched)| (id.node, last.saturating_sub(matched.unwrap_or(0))));
    ReplicaStats {
        shard: shard.id(),
        term: metrics.current_term,
        applied,
        leads: metrics.state == ServerState::Leader,
        leader_changes: shard.core.leader_changes.get(),
        lags: lags.collect(),
    }
}
