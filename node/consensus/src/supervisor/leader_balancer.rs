//! Transfers leadership: back to the catalog's preferred node after a failover (S13), into
//! `cluster.leader_racks`, and immediately away from a node that is drained or leaves (S28), whose
//! disk fills up (S19), that is much slower than its peers, or at whose address clients reach
//! another node. Never forces a transfer: the target must be alive and caught up.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use openraft::async_runtime::{Instant as _, WatchReceiver};
use tokio::time::sleep;
use waymark_macros::boxed;
use waymark_node_base::mutants;
use waymark_node_state::catalog::NodePhase;
use waymark_node_state::majority;
use waymark_proto::ids::{NodeId, ShardId};

use super::slow_node::has_recovered_first;
use crate::network::{DiskSpace, SpaceLevel};
use crate::node::context::{Consensus, NodeContext};

use crate::raft::types::RaftNode;
use crate::replica::shard::Shard;

/// Rebalances leaders forever.
pub(crate) async fn balance(context: &NodeContext) {
    loop {
        until_due(context).await;
        let shards = context.replicas.all();
        if is_urgent(context) {
            join_all(shards.iter().map(|shard| move_leader(context, shard))).await;
        } else if !is_too_slow(context, context.node) {
            for shard in &shards {
                move_leader(context, shard).await;
                // Each move may wait seconds for acknowledgements, and urgent ones wait together.
                if is_urgent(context) {
                    break;
                }
            }
        }
    }
}

/// On saturated disks a transfer outlasts its election, and the shard has no leader for seconds.
fn is_too_slow(context: &NodeContext, node: NodeId) -> bool {
    context.is_slow(node)
        || (context.is_journal_slow(node) && !mutants::planted!("balance-on-saturated-disks"))
}

/// Returns whether a node should get only the leaderships that this one must give up.
fn is_last_resort(context: &NodeContext, node: NodeId) -> bool {
    is_too_slow(context, node) || context.diagnostics.unable_to_call.lock().contains(&node)
}

fn is_active(context: &NodeContext, node: NodeId) -> bool {
    context.directory().phase(node) == Some(NodePhase::Active)
}

fn may_serve_clients(context: &NodeContext, node: NodeId) -> bool {
    is_active(context, node) && !context.is_misaddressed(node)
}

/// A leader that is low on space either writes records into its reserve or keeps producers waiting.
fn must_not_lead(context: &NodeContext) -> bool {
    context.free_space.own_level() != SpaceLevel::Records
        || !may_serve_clients(context, context.node)
}

fn is_urgent(context: &NodeContext) -> bool {
    must_not_lead(context)
        || (context.is_slow(context.node) && !mutants::planted!("slow-node-leads"))
}

/// Waits for the next round. It comes at once, and then often, when the transfers are urgent.
async fn until_due(context: &NodeContext) {
    let settings = &context.options.settings;
    if is_urgent(context) {
        return sleep(settings.heartbeat).await;
    }
    let mut disk = context.free_space.watch_own();
    let is_low = |disk: &Option<Arc<DiskSpace>>| {
        disk.as_ref().is_some_and(|disk| disk.level != SpaceLevel::Records)
    };
    let mut slowness = context.slowness.subscribe();
    tokio::select! {
        _ = slowness.changed() => {}
        _ = disk.wait_for(is_low) => {}
        () = context.directory().changed() => {}
        () = sleep(settings.balance_interval) => {}
    }
}

async fn move_leader(context: &NodeContext, shard: &Shard) {
    if !shard.leadership().ready || better_leader(context, shard).is_none() {
        return;
    }
    context.await_acknowledgements(std::slice::from_ref(shard)).await;
    if let Some(to) = better_leader(context, shard) {
        transfer(shard, to).await;
    }
}

async fn transfer(shard: &Shard, to: NodeId) {
    if let Err(error) = shard.transfer_to(to).await {
        tracing::debug!(shard = %shard.id(), %to, %error, "cannot transfer the leadership");
    }
}

/// Picks a transfer target: the preferred node or, if this node should not lead, the best other.
fn better_leader(context: &NodeContext, shard: &Shard) -> Option<NodeId> {
    if context.free_space.own_level() == SpaceLevel::Nothing && !others_suffice(context, shard) {
        return None;
    }
    let settings = &context.options.settings;
    // A process that pauses looks at its followers before it has read their latest answers.
    let silence = if context.is_slow(context.node) {
        settings.election_max * 2
    } else {
        settings.heartbeat * 3
    };
    let fits = |node: &NodeId| {
        *node != context.node
            && context.free_space.level_of(*node) == SpaceLevel::Records
            && is_level(shard, *node, silence)
    };
    let leaving =
        context.replicas.read_catalog(|it| Some(it.move_of(shard.id())?.removing.clone()));
    let leaving = leaving.unwrap_or_default();
    let should_lead = |node: &NodeId| may_serve_clients(context, *node) && !leaving.contains(node);
    let is_sound = |node: &NodeId| {
        should_lead(node)
            && (!is_last_resort(context, *node) || has_recovered_first(context, *node))
    };
    let preferred =
        preferred(context, shard.id()).filter(|node| suits_racks(context, shard, *node));
    let mut others: Vec<NodeId> =
        shard.progress().into_iter().map(|(id, _)| id.node).filter(fits).collect();
    // Each shard begins with another follower, so that the leaderships spread.
    let turn = shard.id().0 as usize % others.len().max(1);
    others.rotate_left(turn);
    let is_outside = |node| context.is_outside_leader_racks(node);
    others.sort_by_key(|node| {
        (is_last_resort(context, *node), preferred != Some(*node), is_outside(*node))
    });
    if must_not_lead(context) {
        let is_full = context.free_space.own_level() != SpaceLevel::Records;
        return others
            .iter()
            .copied()
            .find(should_lead)
            .or(others.first().copied().filter(|_| is_full));
    }
    let best = others.into_iter().find(is_sound)?;
    let is_better = if context.is_slow(context.node) {
        // If every commit needs this node anyway, an election would only add an outage.
        others_suffice(context, shard)
    } else {
        let is_nearer = is_outside(context.node) && !is_outside(best);
        preferred == Some(best) || (is_nearer && preferred != Some(context.node))
    };
    is_better.then_some(best)
}

/// Returns whether a preferred leader counts in spite of `cluster.leader_racks`. The catalog names
/// a better one only while its balance runs.
fn suits_racks(context: &NodeContext, shard: &Shard, preferred: NodeId) -> bool {
    let is_outside = |node| context.is_outside_leader_racks(node);
    let is_pinned = || context.replicas.read_catalog(|catalog| Some(catalog.is_pinned(shard.id())));
    !is_outside(preferred)
        || shard.voters().into_iter().flatten().all(is_outside)
        || is_pinned() == Some(true)
        || mutants::planted!("leader-racks-ignored")
}

/// Returns whether the other nodes form a majority without this one, which would reject the next
/// leader's entries. If they do not, only this node can still commit.
fn others_suffice(context: &NodeContext, shard: &Shard) -> bool {
    majority::in_each(&shard.voters(), |node| {
        *node != context.node
            && context.free_space.level_of(*node) != SpaceLevel::Nothing
            && context.peers.heard_within(*node, context.options.settings.election_max)
    })
}

fn preferred(context: &NodeContext, shard: ShardId) -> Option<NodeId> {
    context.replicas.read_catalog(|catalog| match catalog.shard(shard) {
        Some(entry) => Some(entry.initializer),
        None if shard != ShardId::CATALOG => None,
        None if context.directory().version().is_none() => context.bootstrap_node(),
        // The nodes of an elastic cluster may have different seeds, but must agree on this.
        None => catalog.voters_of(shard).into_iter().find(|node| is_active(context, *node)),
    })
}

/// Returns whether the target has responded within `silence` and lags only slightly. The target
/// receives the remaining entries while proposals are paused.
fn is_level(shard: &Shard, node: NodeId, silence: Duration) -> bool {
    let metrics = shard.core.raft.metrics();
    let metrics = metrics.borrow_watched();
    let Some(replication) = &metrics.replication else { return false };
    let votes = |id: &RaftNode| metrics.membership_config.voter_ids().any(|voter| voter == *id);
    let mut there = replication.iter().filter(|(id, _)| id.0.node == node && votes(id));
    let Some((id, matched)) = there.next_back() else { return false };
    let last = metrics.last_log_index.unwrap_or(0);
    let close = matched.is_some_and(|entry| entry.index + 1000 >= last);
    let acked = metrics.heartbeat.as_ref().and_then(|all| all.get(id)).and_then(Option::as_ref);
    close && acked.is_some_and(|at| at.elapsed() < silence)
}

impl Consensus {
    /// Hands every leadership over to a replica that is up to date (S13).
    #[boxed]
    pub async fn hand_over(&self) {
        let shards = self.context.replicas.all();
        join_all(shards.iter().map(|shard| hand_over(&self.context, shard))).await;
    }
}

/// Returns the most up-to-date follower. Among equals, one that is not slow wins, and then one in
/// `cluster.leader_racks`.
pub(super) fn best_follower(context: &NodeContext, shard: &Shard) -> Option<NodeId> {
    let followers = shard.progress().into_iter().map(|(id, matched)| (id.node, matched));
    let best = followers.max_by_key(|(node, matched)| {
        let is_slow = context.is_journal_slow(*node) || context.is_slow(*node);
        (*matched, !is_slow, !context.is_outside_leader_racks(*node))
    });
    best.map(|(node, _)| node)
}

pub(super) async fn hand_over(context: &NodeContext, shard: &Shard) {
    if let Some(to) = best_follower(context, shard) {
        transfer(shard, to).await;
    }
}
