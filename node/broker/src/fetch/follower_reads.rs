//! Reads from a follower in the reader's rack: which follower a leader names, and what that
//! follower serves. Only a leader judges a reader's position (S30).

use std::collections::BTreeMap;

use futures::FutureExt as _;
use futures::future::{BoxFuture, Shared};
use parking_lot::Mutex;
use tokio::time::Instant;
use waymark_node_base::mutants;
use waymark_node_consensus::{Consensus, Shard};
use waymark_node_state::catalog::{Catalog, NodePhase};
use waymark_proto::failure::{FailureCode, Result};
use waymark_proto::ids::{NodeId, ReplicaId, ShardId, TopicPartition};

use super::LogReader;
use super::committed_reads::nothing_at;
use super::read_position::check_read;
use crate::core::BrokerCore;
use crate::logs::{Batches, ReadAt};
use crate::refusal::out_of_range;

fn is_in_rack(catalog: &Catalog, node: NodeId, rack: &str) -> bool {
    catalog.nodes().any(|entry| entry.node == node && entry.rack == rack)
}

/// Returns whether a replica is there to stay. Clients keep to a follower for minutes.
fn stays(catalog: &Catalog, shard: ShardId, replica: ReplicaId) -> bool {
    catalog.shard(shard).is_some_and(|entry| entry.replicas.contains(&replica))
        && catalog.node_phase(replica.node) == Some(NodePhase::Active)
        && catalog.move_of(shard).is_none_or(|it| !it.removing.contains(&replica.node))
}

impl LogReader {
    /// Returns a follower in the reader's rack, if this leader is in another one.
    pub(crate) fn preferred_replica(&self, shard: &Shard, read: &ReadAt) -> Option<NodeId> {
        let rack = read.rack.as_deref()?;
        let mut near = self.core.consensus.live_followers(shard);
        let leader_is_near = self.core.catalog(|catalog| {
            near.retain(|it| is_in_rack(catalog, it.node, rack) && stays(catalog, shard.id(), *it));
            is_in_rack(catalog, self.core.node, rack)
        });
        // Several followers in one rack share the partitions.
        let turn = usize::try_from(read.at.partition.0).ok()?.checked_rem(near.len())?;
        (leader_is_near == Ok(false)).then(|| near[turn].node)
    }

    /// Returns the local replica, if it follows a known leader and stays.
    fn following(&self, shard: ShardId) -> Option<Shard> {
        let core = &self.core;
        let replica = core.consensus.shard(shard)?;
        replica.leadership().leader.filter(|leader| *leader != core.node)?;
        core.catalog(|catalog| stays(catalog, shard, replica.replica())).ok()?.then_some(replica)
    }

    /// Returns the local replica, if it serves readers as a follower now.
    pub(super) fn serving_as_follower(&self, shard: ShardId) -> Option<Shard> {
        self.following(shard).filter(|replica| self.has_lease(replica))
    }
}

impl LogReader {
    /// Reads from the local replica, if it is a follower in the reader's rack. Returns `None` for
    /// every read that it cannot serve, whatever the cause, so that the reader asks the leader.
    pub(super) async fn read_as_follower(&self, at: &ReadAt) -> Option<Result<Batches>> {
        let (core, rack) = (&self.core, at.rack.as_deref()?);
        let shard = self.following(core.shard_of(at.at).ok()?)?;
        let is_near = core.catalog(|catalog| is_in_rack(catalog, core.node, rack)).ok()?;
        if !is_near || !self.acquire_lease(&shard).await {
            return None;
        }
        shard.store().note_reader();
        let judges = mutants::planted!("follower-out-of-range");
        let reader_is_ahead = match check_read(core, &shard, at) {
            Ok(marks) => at.offset > marks.high_watermark,
            Err(failure) => failure.code != FailureCode::LeaderEpochOld,
        };
        // A reader that comes from the leader may know of a commit before this replica does.
        if reader_is_ahead && !judges {
            let deadline = Instant::now() + core.consensus.election_timeout();
            core.consensus.catch_up(&shard, deadline).await;
        }
        let marks = check_read(core, &shard, at).ok()?;
        if !(marks.log_start..=marks.high_watermark).contains(&at.offset) {
            return judges.then(|| Err(out_of_range(marks.log_start, marks.high_watermark)));
        }
        if at.offset >= marks.end_for(at.view.isolation) {
            return Some(Ok(nothing_at(at, marks)));
        }
        let read = self.fetch_stored(&shard, at, marks).await.ok()??;
        // The cause may be this node's own credentials or network, which the leader does not share.
        let is_stuck =
            read.is_loading() && core.consensus.bundles()?.download_failure_of(at.at).is_some();
        (!is_stuck).then_some(Ok(read))
    }
}

/// See [`next_node_for_reader`](crate::admin::ClusterAdmin::next_node_for_reader).
pub(crate) fn next_node_for_reader(core: &BrokerCore, at: TopicPartition) -> Option<NodeId> {
    let shard = core.shard_of(at).ok()?;
    let leader = core.serving(shard).err().and_then(|mut refusal| refusal.leader.take());
    let leader = leader.map(|hint| hint.node).filter(|node| *node != core.node);
    // A lease outlasts this silence, so the readers of a dead leader's follower stay with it.
    let just_now = core.consensus.election_timeout() / 2;
    if leader.and_then(|node| core.silent_for(node)).is_some_and(|silence| silence < just_now) {
        return leader;
    }
    let voters = core.catalog(|catalog| catalog.voters_of(shard)).ok()?;
    let mut others = voters.into_iter().filter(|node| *node != core.node);
    if !core.hears_majority() {
        return leader.or_else(|| others.next());
    }
    // Nobody has replaced a silent leader, so the other voters may still hear it.
    leader.filter(|node| !core.is_alive(*node))?;
    others.find(|node| core.is_alive(*node))
}

/// The lease of each shard that this node has served as a follower.
pub(crate) type FollowerLeases = Mutex<BTreeMap<ShardId, FollowerLease>>;

/// Bounds how stale a follower's reads are (S30). A follower serves only under a lease: less than
/// an election timeout ago it asked the leader for the commit index, and it has applied that index.
/// Heartbeats would not prove this, because they also come from a deposed leader and also reach a
/// replica whose disk hangs. Only readers renew a lease, so a shard without them costs nothing.
#[derive(Debug)]
pub(crate) struct FollowerLease {
    term: u64,
    until: Instant,
    /// The outcome of the latest renewal, and its start.
    renewal: Shared<BoxFuture<'static, bool>>,
    asked_at: Instant,
}

impl FollowerLease {
    fn request(consensus: &Consensus, shard: &Shard) -> Self {
        let (term, now) = (shard.leadership().term, Instant::now());
        let (consensus, shard) = (consensus.clone(), shard.clone());
        let deadline = now + consensus.election_timeout();
        // It has a task of its own, so that readers go on while the old lease lasts.
        let renewal = async move { consensus.catch_up(&shard, deadline).await }.boxed().shared();
        tokio::spawn(renewal.clone());
        Self { term, until: now, renewal, asked_at: now }
    }

    /// Starts a renewal if one is due. Returns whether the lease holds now.
    fn renew(&mut self, consensus: &Consensus, shard: &Shard) -> bool {
        let length = consensus.election_timeout();
        let is_due = match self.renewal.peek() {
            Some(true) => {
                self.until = self.asked_at + length;
                self.asked_at.elapsed() >= length / 3
            }
            // A failure stands for a while, so that not every partition waits for its own.
            Some(false) => self.asked_at.elapsed() >= 2 * length,
            None => false,
        };
        if is_due {
            *self = Self { until: self.until, ..Self::request(consensus, shard) };
        }
        Instant::now() < self.until || mutants::planted!("follower-serves-without-leader")
    }
}

impl LogReader {
    /// Returns whether the replica has a lease, and keeps that lease alive.
    pub(super) fn has_lease(&self, shard: &Shard) -> bool {
        let term = shard.leadership().term;
        let mut leases = self.follower_leases.lock();
        let lease = leases.get_mut(&shard.id());
        lease.is_some_and(|lease| lease.term == term && lease.renew(&self.core.consensus, shard))
    }

    /// Returns whether the replica has a lease, or gets one within an election timeout.
    pub(super) async fn acquire_lease(&self, shard: &Shard) -> bool {
        if self.has_lease(shard) {
            return true;
        }
        let renewal = {
            let request = || FollowerLease::request(&self.core.consensus, shard);
            let mut leases = self.follower_leases.lock();
            let lease = leases.entry(shard.id()).or_insert_with(request);
            if lease.term != shard.leadership().term {
                *lease = request();
            }
            lease.renewal.clone()
        };
        renewal.await && self.has_lease(shard)
    }
}
