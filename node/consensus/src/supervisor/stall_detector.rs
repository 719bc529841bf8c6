//! Moves leaderships away from a node whose journal stalls (S4). A hung journal gives up all of
//! them. A slow one gives way only to a faster follower: when all disks are saturated, elections
//! would only add an outage.

use std::collections::BTreeMap;
use std::pin::pin;

use tokio::time::{Instant, sleep, timeout};
use waymark_node_base::mutants;
use waymark_node_storage::journal::ShardLog;
use waymark_node_storage::raft_record::LogId;
use waymark_proto::ids::ShardId;

use super::leader_balancer::hand_over;
use crate::node::context::NodeContext;
use crate::replica::shard::Shard;

/// What one shard's replicas did while the journal left a write waiting for two election timeouts.
#[derive(Debug, Clone, Copy)]
struct Stall {
    /// This journal completed no flush in the second half of that time.
    is_hung: bool,
    /// A follower synced the shard's last entry in the first half.
    follower_synced: bool,
    /// This journal has synced that entry by now.
    leader_synced: bool,
}

impl Stall {
    fn follower_would_be_faster(self) -> bool {
        self.is_hung
            || (self.follower_synced && !self.leader_synced)
            || mutants::planted!("slow-journal-is-hung")
    }
}

/// Watches the journal forever.
pub(crate) async fn leave_stalled_disk(context: &NodeContext) {
    let (journal, patience) = (&context.parts.journal, context.options.settings.election_max);
    loop {
        sleep(context.options.settings.heartbeat).await;
        let ends = log_ends(context);
        let (began, mut barrier) = (Instant::now(), pin!(journal.barrier()));
        let is_synced = timeout(patience, &mut barrier).await.is_ok();
        // An election needs two syncs in a row: the candidate's vote, and a voter's.
        if began.elapsed() > context.options.settings.election_min / 2 {
            *context.journal_slow_at.lock() = Some(Instant::now());
        }
        if is_synced {
            continue;
        }
        let (flushed, matched) = (journal.flushed_to(), best_matches(context));
        if timeout(patience, barrier).await.is_ok() {
            continue;
        }
        tracing::error!(node = %context.node, "the journal stalls, transferring leaderships to faster nodes");
        let is_hung = journal.flushed_to() == flushed;
        for shard in context.replicas.all() {
            let end = ends.get(&shard.id());
            let stall = Stall {
                is_hung,
                follower_synced: matched.get(&shard.id()) >= end.map(|end| &end.index),
                leader_synced: end.is_none_or(|end| log_of(&shard).is_durable(*end)),
            };
            if stall.follower_would_be_faster() {
                hand_over(&shard).await;
            }
        }
    }
}

fn log_of(shard: &Shard) -> ShardLog {
    let applied = &shard.core.applied;
    applied.journal.shard(applied.key())
}

fn log_ends(context: &NodeContext) -> BTreeMap<ShardId, LogId> {
    let shards = context.replicas.all();
    shards.iter().filter_map(|shard| Some((shard.id(), log_of(shard).last()?))).collect()
}

/// Returns the highest index that a follower has synced, for each shard that this node leads.
fn best_matches(context: &NodeContext) -> BTreeMap<ShardId, u64> {
    let best = |shard: &Shard| shard.progress().into_iter().filter_map(|(_, index)| index).max();
    context.replicas.all().iter().filter_map(|shard| Some((shard.id(), best(shard)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL_SLOW: Stall = Stall { is_hung: false, follower_synced: false, leader_synced: false };
    const IDLE: Stall = Stall { follower_synced: true, leader_synced: true, ..ALL_SLOW };

    #[test]
    fn a_slow_leader_gives_way_only_to_a_follower_that_is_twice_as_fast() {
        assert!(Stall { follower_synced: true, ..ALL_SLOW }.follower_would_be_faster());
        assert!(!ALL_SLOW.follower_would_be_faster());
        assert!(!IDLE.follower_would_be_faster());
    }

    #[test]
    fn a_hung_disk_gives_up_idle_shards_too() {
        assert!(Stall { is_hung: true, ..IDLE }.follower_would_be_faster());
    }

    #[test]
    fn a_transfer_between_saturated_disks_is_caught() {
        let _planted = mutants::plant("slow-journal-is-hung");
        assert!(ALL_SLOW.follower_would_be_faster());
    }
}
