//! The range assignor for members with racks. It keeps both promises of range: the members' shares
//! of a topic differ by at most one, and topics with equal subscribers and partition counts are
//! aligned. Of all such assignments it takes one in which the most partitions are read in a rack
//! that has a replica. Ignores current ownership.

use std::collections::BTreeMap;

use waymark_proto::ids::{PartitionId, TopicId, TopicPartition};

use super::locality::Locality;
use super::min_cost_flow::{Flow, SINK, SOURCE, amount};
use super::subscribers::{members_in_order, topics_in_order};
use super::{AssignmentInput, MemberId};

/// The subscribers of a topic by their rack, each rack's in Kafka's order.
type Teams<'a> = BTreeMap<Option<&'a str>, Vec<&'a MemberId>>;

pub(super) fn assign(
    input: &AssignmentInput<'_>,
    locality: &Locality<'_>,
) -> BTreeMap<TopicPartition, MemberId> {
    let members = members_in_order(input);
    let mut aligned: BTreeMap<(Vec<usize>, i32), Vec<TopicId>> = BTreeMap::new();
    for topic in topics_in_order(input, &members) {
        aligned.entry((topic.subscribers, topic.partitions)).or_default().push(topic.id);
    }
    let mut assigned = BTreeMap::new();
    for ((subscribers, partitions), topics) in aligned {
        let mut teams = Teams::new();
        for (member, _) in subscribers.into_iter().map(|index| members[index]) {
            teams.entry(locality.rack_of(member)).or_default().push(member);
        }
        let shares = shares(&teams, &topics, partitions, locality);
        for (team, share) in teams.values().zip(shares) {
            for (partition, member) in in_ranges(share, team) {
                let owned = topics.iter().map(|topic| TopicPartition { topic: *topic, partition });
                assigned.extend(owned.map(|at| (at, MemberId::clone(member))));
            }
        }
    }
    assigned
}

/// Returns the partition numbers of each team. This is a minimum-cost flow: a number costs a team
/// one for each topic that has no replica of it in the team's rack.
fn shares(
    teams: &Teams<'_>,
    topics: &[TopicId],
    partitions: i32,
    locality: &Locality<'_>,
) -> Vec<Vec<PartitionId>> {
    let mut by_costs: BTreeMap<Vec<i64>, Vec<PartitionId>> = BTreeMap::new();
    for partition in (0..partitions).map(PartitionId) {
        let cost = |rack: &Option<&str>| {
            let all = topics.iter().map(|topic| TopicPartition { topic: *topic, partition });
            amount(all.filter(|at| !locality.is_near(*rack, *at)).count())
        };
        by_costs.entry(teams.keys().map(cost).collect()).or_default().push(partition);
    }
    let mean = i64::from(partitions) / amount(teams.values().map(Vec::len).sum());
    // No gain in locality outweighs this, so every member reaches the mean before any exceeds it.
    let above_mean = i64::from(partitions) * amount(topics.len()) + 1;
    let mut flow = Flow::new();
    let mut team_nodes = Vec::new();
    for team in teams.values() {
        let node = flow.node();
        flow.arc(node, SINK, mean * amount(team.len()), 0);
        flow.arc(node, SINK, amount(team.len()), above_mean);
        team_nodes.push(node);
    }
    let mut lots = Vec::new();
    for (costs, numbers) in by_costs {
        let node = flow.node();
        let supply = amount(numbers.len());
        flow.arc(SOURCE, node, supply, 0);
        let routes = team_nodes.iter().zip(costs);
        let arcs: Vec<usize> = routes.map(|(to, cost)| flow.arc(node, *to, supply, cost)).collect();
        lots.push((numbers.into_iter(), arcs));
    }
    flow.fill();
    let mut shares = vec![Vec::new(); teams.len()];
    for (mut numbers, arcs) in lots {
        for (share, arc) in shares.iter_mut().zip(arcs) {
            share.extend(numbers.by_ref().take(flow.count(arc)));
        }
    }
    shares
}

/// Splits a team's numbers into ranges. The first members get the longer ones.
fn in_ranges<'a>(
    mut numbers: Vec<PartitionId>,
    team: &[&'a MemberId],
) -> impl Iterator<Item = (PartitionId, &'a MemberId)> {
    numbers.sort_unstable();
    let each = numbers.len() / team.len();
    let longer = numbers.len() % team.len();
    let owners = team.iter().enumerate().flat_map(move |(rank, member)| {
        std::iter::repeat_n(*member, each + usize::from(rank < longer))
    });
    numbers.into_iter().zip(owners)
}
