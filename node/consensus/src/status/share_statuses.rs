//! Reports the status of the share partitions that this node leads. Only the broker knows their
//! locks, so it publishes the counts here.

use std::collections::BTreeMap;

use tokio::time::Instant;
use waymark_macros::boxed;
use waymark_node_state::share::ShareKey;
use waymark_proto::ids::NodeId;

use crate::network::{Note, PeerError, ShareCounts, ShareStatus};
use crate::node::context::{Consensus, NodeContext};

impl Consensus {
    /// Asks this node or a peer for the status of at most [`crate::MOST_SHARE_STATUSES`] share
    /// partitions. One that the node does not lead gets `None`.
    ///
    /// # Errors
    /// When the node does not answer in time.
    #[boxed]
    pub async fn share_statuses(
        &self,
        node: NodeId,
        keys: &[ShareKey],
        deadline: Instant,
    ) -> Result<Vec<Option<ShareStatus>>, PeerError> {
        if node == self.context.node {
            return Ok(answer(&self.context, keys));
        }
        self.context.network.share_statuses(node, keys, deadline).await
    }

    /// Replaces the counts of locked and waiting records, and the problems of share groups, that
    /// this node reports.
    pub fn publish_shares(&self, counts: BTreeMap<ShareKey, ShareCounts>, problems: Vec<Note>) {
        *self.context.diagnostics.share_counts.lock() = counts;
        *self.context.diagnostics.share_problems.lock() = problems;
    }
}

/// Handles a request from a peer or from this node.
pub(crate) fn answer(context: &NodeContext, keys: &[ShareKey]) -> Vec<Option<ShareStatus>> {
    keys.iter().map(|key| status(context, key)).collect()
}

fn status(context: &NodeContext, key: &ShareKey) -> Option<ShareStatus> {
    let at = key.at;
    let shard =
        context.replicas.read_catalog(|catalog| catalog.topic(at.topic)?.shard_of(at.partition))?;
    let shard = context.replicas.get(shard).filter(|shard| shard.leadership().ready)?;
    let published = context.diagnostics.share_counts.lock().get(key).copied().unwrap_or_default();
    shard.read(|state| {
        let view = state.partition(at)?;
        let share = state.share_partition(key)?;
        let beyond = view.transactions.map(|transactions| transactions.records_from(share.end));
        let lag = share.unfinished_count() + beyond.unwrap_or(view.next_offset - share.end);
        let dead = i64::try_from(share.dead().count()).ok()?;
        // The published counts are a moment older than the lag, and must not exceed it.
        let locked = published.locked.min(lag - dead);
        let waiting = published.waiting.min(lag - dead - locked);
        let totals = Some(share.totals);
        let counts = ShareCounts { leader_epoch: view.leader_epoch, locked, waiting, dead, totals };
        Some(ShareStatus { start: share.start(), lag, lost: share.lost, counts })
    })
}
