//! Reports the replicas and leaders of partitions. Each shard is looked up once for all its
//! partitions, so a topic of a thousand partitions costs a dozen lookups.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use waymark_node_consensus::{LedShard, PartitionStatus};
use waymark_node_state::{Catalog, Feature, majority};
use waymark_proto::ids::{NodeId, PartitionId, ShardId, TopicId, TopicPartition};

use super::BrokerCore;
use super::routing::{LeaderAndEpoch, partition_leader};
use crate::admin::PartitionLocation;

/// The time within which a live leader responds.
pub(super) const LEADER_ANSWERS: Duration = Duration::from_millis(300);
/// Covers the elections between the reading of a topic's epochs and the end of its deletion.
const EPOCH_MARGIN: i32 = 16;
/// The interval between checks for a leader, unless the metadata changes sooner.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// This node's view of a shard's leader and replicas.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ShardLocation {
    pub(crate) leader: Option<NodeId>,
    /// The highest term in which a node has reported that it leads.
    pub(crate) term: u64,
    /// The entries that had raised leader epochs without a new leader, by that report.
    pub(crate) epoch_raises: u64,
    pub(crate) voters: Vec<NodeId>,
    pub(crate) in_sync: Vec<NodeId>,
    /// The voters whose nodes are silent.
    pub(crate) offline: Vec<NodeId>,
    /// The voters that never run again: their disk is lost, or their vote or log is in doubt.
    pub(crate) lost: Vec<NodeId>,
    /// The voters whose disks hang. Only health and metrics mark them.
    pub(crate) hung: Vec<NodeId>,
    /// Whether the leader reports that a quorum answers it.
    pub(crate) followed: bool,
    /// The nodes that a move is about to make voters, and the voters that it takes away.
    pub(crate) adding: Vec<NodeId>,
    pub(crate) removing: Vec<NodeId>,
}

impl ShardLocation {
    /// Returns the voters that may run and whose nodes answer.
    pub(crate) fn available(&self) -> impl Iterator<Item = NodeId> {
        let voters = self.voters.iter().copied();
        let unavailable = [&self.offline, &self.lost, &self.hung];
        voters.filter(move |node| !unavailable.iter().any(|nodes| nodes.contains(node)))
    }

    /// Returns whether too few voters are available to commit an entry. A followed leader knows
    /// better: a forced recovery removes voters, and this node may be the one that is cut off.
    pub(crate) fn lacks_majority(&self) -> bool {
        !self.followed && !majority::is_majority(self.available().count(), self.voters.len())
    }

    /// Counts nodes that have just failed to answer as offline, before they time out.
    pub(crate) fn mark_silent(&mut self, silent: &[NodeId]) {
        self.offline = self.voters.iter().copied().filter(|it| silent.contains(it)).collect();
        self.in_sync.retain(|node| !silent.contains(node));
        self.followed &= self.leader.is_some_and(|leader| !silent.contains(&leader));
    }

    /// Counts nodes whose disks hang as unavailable. They still answer heartbeats, so a leader
    /// that is followed may commit nothing (S13).
    pub(crate) fn mark_hung(&mut self, hung: &[NodeId]) {
        self.hung = self.available().filter(|node| hung.contains(node)).collect();
        self.in_sync.retain(|node| !hung.contains(node));
        self.followed &= self.hung.is_empty();
    }

    /// Returns whether the shard takes no writes. Replicas keep naming their last leader while no
    /// majority can elect another one.
    pub(crate) fn is_offline(&self) -> bool {
        self.leader.is_none() || self.lacks_majority()
    }
}

/// What the catalog says of a topic's partitions.
#[derive(Debug, Default)]
struct TopicHomes {
    /// The shard of each partition, with its preferred leader.
    shards: Vec<(ShardId, Option<NodeId>)>,
    first_epoch: i32,
    has_moved: bool,
    moving_to: BTreeMap<i32, Vec<NodeId>>,
}

impl TopicHomes {
    fn of(catalog: &Catalog, id: TopicId) -> Option<Self> {
        let topic = catalog.topic(id)?;
        let preferred = |shard: ShardId| catalog.shard(shard).map(|entry| entry.initializer);
        let moving_to = (0..).take(topic.partition_shards.len()).filter_map(|number| {
            let at = TopicPartition { topic: id, partition: PartitionId(number) };
            let pending = catalog.pending_move(at).filter(|_| !catalog.is_pinned_in_place(at))?;
            Some((number, catalog.replica_list(pending.to)))
        });
        Some(Self {
            shards: topic
                .partition_shards
                .iter()
                .map(|shard| (*shard, preferred(*shard)))
                .collect(),
            first_epoch: catalog.first_epoch(&topic.name),
            has_moved: !topic.past_shards.is_empty(),
            moving_to: moving_to.collect(),
        })
    }
}

impl BrokerCore {
    /// Returns the locations of a topic's partitions in order, or an empty list for an unknown
    /// topic.
    pub(crate) fn locations(&self, topic: TopicId) -> Vec<PartitionLocation> {
        self.locations_in(&self.shard_locations(), topic)
    }

    /// Like [`BrokerCore::locations`], but reuses shard locations across topics.
    pub(crate) fn locations_in(
        &self,
        locations: &BTreeMap<ShardId, ShardLocation>,
        topic: TopicId,
    ) -> Vec<PartitionLocation> {
        let homes = self.catalog(|catalog| TopicHomes::of(catalog, topic));
        let TopicHomes { shards, first_epoch, has_moved, mut moving_to } =
            homes.ok().flatten().unwrap_or_default();
        let mut replicas = BTreeMap::new();
        let partitions = (0..).zip(&shards).map(|(number, (shard, preferred))| {
            let at = TopicPartition { topic, partition: PartitionId(number) };
            let mut location = locations.get(shard).cloned().unwrap_or_default();
            let (led, is_in_doubt) = match replicas
                .entry(*shard)
                .or_insert_with(|| self.voting_replica(*shard))
            {
                Some(replica) => {
                    let seen = replica.leadership();
                    let led = partition_leader(replica, seen, at);
                    // A partition that has left, or not arrived yet, has no leader in this shard.
                    location.leader.take_if(|_| led.is_none() && has_moved);
                    (led, seen.ready && !seen.followed)
                }
                None => match self.remote_epoch(at) {
                    Some(it) if it.covers(*shard, &location) => (Some(it.into()), false),
                    older => (older.map(|it| LeaderAndEpoch { node: None, epoch: it.epoch }), true),
                },
            };
            let leader = led.and_then(|led| led.node).or(location.leader);
            let is_listed = leader
                .is_none_or(|it| location.voters.contains(&it) || location.adding.contains(&it));
            PartitionLocation {
                partition: at.partition,
                shard: *shard,
                leader,
                is_in_doubt: is_in_doubt || !is_listed,
                leader_epoch: led.map_or(0, |led| led.epoch).max(first_epoch),
                preferred: *preferred,
                voters: location.voters,
                in_sync: location.in_sync,
                offline: location.offline,
                adding: location.adding,
                removing: location.removing,
                moving_to: moving_to.remove(&number).unwrap_or_default(),
            }
        });
        partitions.collect()
    }

    /// Returns a leader epoch above all that clients can know of a topic that is about to be
    /// deleted, or `None` if the catalog cannot keep it yet.
    pub(crate) async fn successor_epoch(&self, topic: TopicId, deadline: Instant) -> Option<i32> {
        if !self.is_active(Feature::KafkaCompatibility) {
            return None;
        }
        let reported = self.statuses(&[topic], deadline.min(Instant::now() + LEADER_ANSWERS)).await;
        let reported = reported.into_values().map(|status| status.leader_epoch);
        let known = self.locations(topic).into_iter().map(|location| location.leader_epoch);
        let highest = reported.chain(known).max().unwrap_or_default();
        // Wrap around rather than leave a successor without epochs to count with.
        Some(highest.saturating_add(EPOCH_MARGIN) % (i32::MAX / 2))
    }

    /// Waits until every partition of these topics has a responsive leader, or until the deadline.
    /// A client may notice a dead leader before this node does.
    pub(crate) async fn until_led(&self, topics: &[TopicId], deadline: Instant) {
        let mut changes = self.notifier.metadata();
        loop {
            changes.mark_unchanged();
            let soon = deadline.min(Instant::now() + LEADER_ANSWERS);
            let answered = self.statuses(topics, soon).await;
            let shards = self.shard_locations();
            let is_led = |topic: &TopicId| {
                self.locations_in(&shards, *topic).iter().all(|location| {
                    let at = TopicPartition { topic: *topic, partition: location.partition };
                    answered.get(&at).is_some_and(|status| is_current(location, status))
                })
            };
            // A node that hears no majority would wait in vain.
            if topics.iter().all(is_led) || Instant::now() >= deadline || !self.hears_majority() {
                return;
            }
            // Check again after either a change or the timeout.
            let _ =
                timeout_at(deadline.min(Instant::now() + POLL_INTERVAL), changes.changed()).await;
        }
    }

    /// Returns the location of every shard, including the catalog shard.
    pub(crate) fn shard_locations(&self) -> BTreeMap<ShardId, ShardLocation> {
        self.locate(|_| true)
    }

    /// Returns the location of one shard, at a fraction of the cost of all.
    pub(crate) fn shard_location(&self, shard: ShardId) -> ShardLocation {
        self.locate(|other| other == shard).remove(&shard).unwrap_or_default()
    }

    pub(super) fn locate(
        &self,
        is_wanted: impl Fn(ShardId) -> bool,
    ) -> BTreeMap<ShardId, ShardLocation> {
        let listed = self.catalog(|catalog| {
            let shards = catalog.shards().map(|entry| entry.shard);
            let shards = shards.chain(catalog.cluster().map(|_| ShardId::CATALOG));
            let listed = shards.filter(|shard| is_wanted(*shard)).map(|shard| {
                let moving = catalog.move_of(shard);
                let location = ShardLocation {
                    voters: catalog.voters_of(shard),
                    adding: moving.iter().flat_map(|moving| moving.targets()).collect(),
                    removing: moving.map(|moving| moving.removing.clone()).unwrap_or_default(),
                    ..ShardLocation::default()
                };
                (shard, location)
            });
            listed.collect()
        });
        let mut locations: BTreeMap<ShardId, ShardLocation> = listed.unwrap_or_default();
        if is_wanted(ShardId::CATALOG) {
            locations.entry(ShardId::CATALOG).or_insert_with(|| ShardLocation {
                voters: self.consensus.members().collect(),
                ..ShardLocation::default()
            });
        }
        let claims = self.shard_claims(&is_wanted);
        let complete = |(shard, mut unled): (ShardId, ShardLocation)| {
            let voters = unled.voters.iter().copied();
            unled.offline = voters.clone().filter(|node| !self.is_alive(*node)).collect();
            unled.lost = voters.filter(|node| claims.is_lost(shard, *node)).collect();
            let known = self.consensus.shard(shard).and_then(|replica| replica.leadership().leader);
            (shard, with_leader(unled, known, claims.leader(shard)))
        };
        locations.into_iter().map(complete).collect()
    }

    /// Returns whether a shard has no majority, and nothing that would need one.
    pub(crate) fn is_empty_and_down(
        &self,
        shard: ShardId,
        locations: &BTreeMap<ShardId, ShardLocation>,
    ) -> bool {
        locations.get(&shard).is_some_and(ShardLocation::lacks_majority)
            && self.catalog(|catalog| !catalog.is_in_use(shard)).unwrap_or(false)
    }

    /// Returns the nodes whose disks hang, each with the time for which a write has waited.
    pub(crate) fn hung_disks(&self) -> BTreeMap<NodeId, Duration> {
        let others =
            self.recent_reports().into_iter().map(|(node, report)| (node, report.disk_hang));
        let all = others.chain([(self.node, self.consensus.disk_hang())]);
        all.filter_map(|(node, hang)| Some((node, hang?))).collect()
    }
}

/// Returns whether this node can report a leader for a partition whose leader has responded. The
/// target of a move responds as soon as it has the partition, which is before the catalog says so.
fn is_current(location: &PartitionLocation, status: &PartitionStatus) -> bool {
    let has_left = !location.moving_to.is_empty() && location.leader_epoch < status.leader_epoch;
    location.leader.is_some() && !has_left
}

/// Completes a shard's location from the leader known to the local replica and the leadership that
/// a node recently reported.
fn with_leader(
    unled: ShardLocation,
    known: Option<NodeId>,
    claim: Option<&(NodeId, LedShard)>,
) -> ShardLocation {
    let leader = known.or_else(|| claim.map(|(node, _)| *node));
    let reported = claim.filter(|(node, _)| Some(*node) == leader).map(|(_, led)| led);
    let keeps_up = |node: &NodeId| reported.is_none_or(|led| led.in_sync.contains(node));
    // The leader reports only voters, and knows of a new one before the catalog does.
    let promoted = unled.adding.iter().copied().filter(|_| reported.is_some());
    let in_sync = unled.available().chain(promoted).filter(keeps_up).collect();
    let term = claim.map_or(0, |(_, led)| led.term);
    ShardLocation {
        leader,
        term,
        epoch_raises: claim.map_or(0, |(_, led)| led.epoch_raises),
        in_sync,
        followed: reported.is_some_and(|led| led.followed),
        ..unled
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::core::shard_claims::ShardClaims;

    const SHARD: ShardId = ShardId(4);

    fn nodes(ids: &[u32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    fn leads(term: u64, in_sync: &[u32]) -> Vec<LedShard> {
        vec![LedShard {
            shard: SHARD,
            term,
            in_sync: nodes(in_sync),
            followed: true,
            epoch_raises: 0,
        }]
    }

    fn location(
        shard: ShardId,
        voters: Vec<NodeId>,
        offline: Vec<NodeId>,
        known: Option<NodeId>,
        led: &BTreeMap<NodeId, Vec<LedShard>>,
    ) -> ShardLocation {
        let unled = ShardLocation { voters, offline, ..ShardLocation::default() };
        let mut claims = ShardClaims::default();
        for (node, all) in led {
            all.iter().for_each(|claim| claims.add_leader(*node, claim));
        }
        with_leader(unled, known, claims.leader(shard))
    }

    #[test]
    fn lost_replicas_are_not_in_sync_and_their_last_leader_takes_no_writes() {
        let (voters, lost) = (nodes(&[1, 2, 3]), nodes(&[2, 3]));
        let unled = ShardLocation { voters, lost, ..ShardLocation::default() };
        let location = with_leader(unled, Some(NodeId(2)), None);
        assert_eq!(location.in_sync, nodes(&[1]));
        assert!(location.is_offline());
    }

    #[test]
    fn the_leader_says_who_keeps_up() {
        let led = BTreeMap::from([(NodeId(1), leads(3, &[1, 3])), (NodeId(2), vec![])]);
        let location = location(SHARD, nodes(&[1, 2, 3]), vec![], Some(NodeId(1)), &led);
        assert_eq!(location.leader, Some(NodeId(1)));
        assert_eq!(location.in_sync, nodes(&[1, 3]));
    }

    #[test]
    fn a_node_that_is_silent_is_offline_and_not_in_sync() {
        let led = BTreeMap::from([(NodeId(1), leads(3, &[1, 2, 3])), (NodeId(2), vec![])]);
        let location = location(SHARD, nodes(&[1, 2, 3]), nodes(&[3]), Some(NodeId(1)), &led);
        assert_eq!(location.offline, nodes(&[3]));
        assert_eq!(location.in_sync, nodes(&[1, 2]));
    }

    #[test]
    fn without_a_replica_here_the_claim_of_the_highest_term_counts() {
        let led = BTreeMap::from([(NodeId(1), leads(3, &[1])), (NodeId(2), leads(4, &[1, 2]))]);
        let location = location(SHARD, nodes(&[1, 2]), vec![], None, &led);
        assert_eq!(location.leader, Some(NodeId(2)));
        assert_eq!(location.in_sync, nodes(&[1, 2]));
    }

    #[test]
    fn a_shard_that_nobody_leads_has_no_leader() {
        let led = BTreeMap::from([(NodeId(1), vec![])]);
        assert_eq!(location(SHARD, nodes(&[1]), vec![], None, &led).leader, None);
    }
}
