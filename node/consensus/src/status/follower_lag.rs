//! Tells whether a follower keeps up, as its leader sees it and as the follower can prove it.

use std::time::Duration;

use openraft::Instant as _;
use openraft::async_runtime::WatchReceiver;
use tokio::time::{Instant, timeout_at};
use waymark_proto::ids::ReplicaId;

use super::report_builder::IN_SYNC;
use crate::node::context::Consensus;
use crate::raft::types::RaftNode;
use crate::replica::shard::Shard;

impl Consensus {
    /// Returns the silence after which a follower gives up its leader.
    #[must_use]
    pub fn election_timeout(&self) -> Duration {
        self.context.options.settings.election_max
    }

    /// Returns the voting followers that are in sync and have answered within an election timeout.
    /// The list is empty unless this node leads. It has no slow follower.
    #[must_use]
    pub fn live_followers(&self, shard: &Shard) -> Vec<ReplicaId> {
        let (applied, progress) = (shard.applied_index().unwrap_or(0), shard.progress());
        let metrics = shard.core.raft.metrics();
        let metrics = metrics.borrow_watched();
        let live = progress.into_iter().filter_map(|(replica, matched)| {
            let silence = metrics.heartbeat.as_ref()?.get(&RaftNode(replica))?.as_ref()?.elapsed();
            (matched? + IN_SYNC >= applied && silence <= self.election_timeout()).then_some(replica)
        });
        let is_slow = |node| self.context.is_journal_slow(node) || self.context.is_slow(node);
        live.filter(|replica| !is_slow(replica.node)).collect()
    }

    /// Waits until the local replica has applied everything that was committed before the call.
    /// Returns `false` if that is not certain by the deadline.
    pub async fn catch_up(&self, shard: &Shard, deadline: Instant) -> bool {
        let applied = async {
            let index = self.read_index_anywhere(shard.id(), deadline).await.ok()?;
            let mut metrics = shard.core.raft.metrics();
            while shard.applied_index() < Some(index) {
                metrics.changed().await.ok()?;
            }
            Some(())
        };
        timeout_at(deadline, applied).await == Ok(Some(()))
    }
}
