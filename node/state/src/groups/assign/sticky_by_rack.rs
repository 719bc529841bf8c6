//! The sticky assignor for members with racks. Its aims are exact, and in the order of KIP-881: the
//! best balance, then the most partitions read in a rack that has a replica, then the least
//! movement.
//!
//! Each block of `load_bounds` is one minimum-cost flow. Partitions with the same subscribers and
//! racks form a *lot*, and members with the same subscription and rack a *team*. A partition flows
//! from its lot straight to its owner, or moves through a *hub* and a team to another member. Each
//! pool has a hub for each rack, and one that reaches all teams at the cost of a distant read.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::mem;

use waymark_proto::ids::{PartitionId, TopicPartition};

use super::load_bounds::{Block, BlockShare, blocks};
use super::locality::Locality;
use super::min_cost_flow::{Flow, SINK, SOURCE, amount};
use super::subscription_classes::Classes;
use super::{AssignmentInput, MemberId};

/// The cost of a partition that changes its owner.
const MOVE: i64 = 1;

pub(super) fn assign(
    input: &AssignmentInput<'_>,
    locality: &Locality<'_>,
) -> BTreeMap<TopicPartition, MemberId> {
    let classes = Classes::of(input);
    let mut assigned = BTreeMap::new();
    for block in blocks(&classes) {
        let mut network = BlockNetwork::of_members(&classes, &block, locality);
        for share in &block.shares {
            network.add_share(share, input.owners);
        }
        assigned.extend(network.solve());
    }
    assigned
}

/// A node of the network, as the partitions pass it once the flow is known.
#[derive(Default)]
struct Station {
    partitions: Vec<TopicPartition>,
    /// The next nodes, each with the arc to it. All of them are older than this node.
    routes: Vec<(usize, usize)>,
}

/// The partitions that a member owns in a lot.
struct Owned {
    lot: usize,
    member: usize,
    arc: usize,
    partitions: Vec<TopicPartition>,
}

struct BlockNetwork<'a> {
    classes: &'a Classes<'a>,
    locality: &'a Locality<'a>,
    flow: Flow,
    /// The number of the block's partitions, and so the capacity of an arc without a limit.
    total: i64,
    /// The cost of a read from another rack. No number of moves outweighs it.
    distant: i64,
    stations: BTreeMap<usize, Station>,
    /// The node and the cohort of each member.
    members: BTreeMap<&'a MemberId, (usize, usize)>,
    /// By cohort, the node of its team in each rack.
    teams: BTreeMap<usize, Vec<(Option<&'a str>, usize)>>,
    owned: Vec<Owned>,
}

impl<'a> BlockNetwork<'a> {
    fn of_members(classes: &'a Classes<'a>, block: &Block, locality: &'a Locality<'a>) -> Self {
        let total = block.partitions(classes);
        let mut network = Self {
            classes,
            locality,
            flow: Flow::new(),
            total,
            distant: total * MOVE + 1,
            stations: BTreeMap::new(),
            members: BTreeMap::new(),
            teams: BTreeMap::new(),
            owned: Vec::new(),
        };
        let mean = total / amount(block.members(classes)).max(1);
        // Nothing else outweighs this, so every member reaches the mean before any exceeds it.
        let above_mean = total * (network.distant + MOVE) + 1;
        for cohort in &block.cohorts {
            let mut by_rack: BTreeMap<Option<&str>, Vec<usize>> = BTreeMap::new();
            for member in classes.cohorts[*cohort].iter().map(|number| classes.members[*number]) {
                let node = network.flow.node();
                network.flow.arc(node, SINK, mean, 0);
                network.flow.arc(node, SINK, 1, above_mean);
                network.members.insert(member, (node, *cohort));
                by_rack.entry(locality.rack_of(member)).or_default().push(node);
            }
            for (rack, members) in by_rack {
                let team = network.station(members.into_iter().map(|node| (node, 0)));
                network.teams.entry(*cohort).or_default().push((rack, team));
            }
        }
        network
    }

    /// Adds a node that leads to these nodes at these costs.
    fn station(&mut self, next: impl Iterator<Item = (usize, i64)>) -> usize {
        let node = self.flow.node();
        let routes = next.map(|(to, cost)| (to, self.flow.arc(node, to, self.total, cost)));
        let station = Station { partitions: Vec::new(), routes: routes.collect() };
        self.stations.insert(node, station);
        node
    }

    /// Adds the hubs and the lots of one pool.
    fn add_share(&mut self, share: &BlockShare, owners: &BTreeMap<TopicPartition, MemberId>) {
        let teams = share.cohorts.iter().filter_map(|cohort| self.teams.get(cohort));
        let teams: Vec<(Option<&str>, usize)> = teams.flatten().copied().collect();
        let anywhere = self.station(teams.iter().map(|(_, team)| (*team, 0)));
        let racks: BTreeSet<&str> = teams.iter().filter_map(|(rack, _)| *rack).collect();
        let mut hubs = BTreeMap::new();
        for rack in racks {
            let near = teams.iter().filter(|(own, _)| *own == Some(rack));
            hubs.insert(rack, self.station(near.map(|(_, team)| (*team, 0))));
        }
        for (racks, partitions) in self.lots(share) {
            let near = racks.iter().filter_map(|rack| Some((*hubs.get(rack.as_str())?, MOVE)));
            let lot = self.station(near.chain([(anywhere, self.distant + MOVE)]));
            self.flow.arc(SOURCE, lot, amount(partitions.len()), 0);
            let mut by_owner: BTreeMap<Option<&MemberId>, Vec<TopicPartition>> = BTreeMap::new();
            for at in partitions {
                by_owner.entry(owners.get(&at)).or_default().push(at);
            }
            for (owner, partitions) in by_owner {
                self.add_owned(lot, share, owner, partitions);
            }
        }
    }

    fn lots(&self, share: &BlockShare) -> BTreeMap<&'a BTreeSet<String>, Vec<TopicPartition>> {
        let mut lots: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for topic in &self.classes.pools[share.pool].topics {
            for partition in (0..self.classes.partitions[*topic]).map(PartitionId) {
                let at = TopicPartition { topic: self.classes.topics[*topic], partition };
                lots.entry(self.locality.racks_of(at)).or_default().push(at);
            }
        }
        lots
    }

    /// Lets an owner keep its partitions of a lot, if it is among the share's members.
    fn add_owned(
        &mut self,
        lot: usize,
        share: &BlockShare,
        owner: Option<&MemberId>,
        partitions: Vec<TopicPartition>,
    ) {
        let known = owner.and_then(|owner| Some((owner, *self.members.get(owner)?)));
        let sharer = known.filter(|(_, (_, cohort))| share.cohorts.binary_search(cohort).is_ok());
        let Some((owner, (member, _))) = sharer else { return self.arrive(lot, partitions) };
        let rack = self.locality.rack_of(owner);
        let is_near = partitions.first().is_some_and(|at| self.locality.is_near(rack, *at));
        let cost = if is_near { 0 } else { self.distant };
        let arc = self.flow.arc(lot, member, amount(partitions.len()), cost);
        self.owned.push(Owned { lot, member, arc, partitions });
    }

    fn arrive(&mut self, node: usize, partitions: impl IntoIterator<Item = TopicPartition>) {
        self.stations.entry(node).or_default().partitions.extend(partitions);
    }

    /// Computes the flow, and sends the partitions along it.
    fn solve(mut self) -> Vec<(TopicPartition, MemberId)> {
        self.flow.fill();
        for Owned { lot, member, arc, mut partitions } in mem::take(&mut self.owned) {
            // So that the owner keeps a part of each topic.
            partitions.sort_unstable_by_key(|at| (at.partition, at.topic));
            let moved = partitions.split_off(self.flow.count(arc));
            self.arrive(member, partitions);
            self.arrive(lot, moved);
        }
        let members: BTreeMap<usize, &MemberId> =
            self.members.iter().map(|(member, (node, _))| (*node, *member)).collect();
        let mut assigned = Vec::new();
        while let Some((node, station)) = self.stations.pop_last() {
            match members.get(&node) {
                Some(member) => assigned
                    .extend(station.partitions.into_iter().map(|at| (at, MemberId::clone(member)))),
                None => self.pass_on(station),
            }
        }
        assigned
    }

    /// Deals a node's partitions to the next nodes in turn, which spreads each topic.
    fn pass_on(&mut self, mut station: Station) {
        station.partitions.sort_unstable();
        let quotas = station.routes.iter().map(|(to, arc)| (*to, self.flow.count(*arc)));
        let mut turns: VecDeque<(usize, usize)> = quotas.filter(|(_, left)| *left > 0).collect();
        for at in station.partitions {
            let Some((to, left)) = turns.pop_front() else { break };
            self.arrive(to, [at]);
            if left > 1 {
                turns.push_back((to, left - 1));
            }
        }
    }
}
