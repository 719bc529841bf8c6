//! Chooses the nodes of new shards. Never moves a replica.

use waymark_node_base::mutants;
use waymark_proto::ids::{NodeId, ReplicaId};

use crate::network::NodeInfo;

/// Returns whether two nodes fail together. A node without a rack shares none.
#[must_use]
pub fn is_same_rack(one: &str, other: &str) -> bool {
    one == other && !one.is_empty() && !mutants::planted!("racks-ignored")
}

/// Places the replicas of a pool's shards, in different racks where there are enough (S29).
/// Initializers rotate, so every node leads its share. Followers rotate too, so the load of a lost
/// node does not fall on a single peer.
#[must_use]
pub fn spread_pool(
    nodes: &[NodeInfo],
    replication: u32,
    shards_per_node: u32,
) -> Vec<(Vec<ReplicaId>, NodeId)> {
    let count = nodes.len();
    // Without racks, the rotation alone gives every node the same number of replicas.
    let has_racks = nodes.iter().any(|info| !info.rack.is_empty());
    let mut followers = vec![0; count];
    let replicas_of = |shard: usize| {
        let (first, turn, rest) = (shard % count, shard / count, count - 1);
        let mut chosen = vec![first];
        for _ in 1..replication {
            // The others follow the leader at a distance that changes from round to round.
            let others = (0..rest).map(|step| (first + 1 + (turn + step) % rest) % count);
            let in_rack = |at: usize| {
                chosen.iter().filter(|it| is_same_rack(&nodes[**it].rack, &nodes[at].rack)).count()
            };
            let free = others.filter(|at| !chosen.contains(at));
            let Some(next) = free.min_by_key(|at| (in_rack(*at), followers[*at])) else { break };
            followers[next] += usize::from(has_racks);
            chosen.push(next);
        }
        let replicas = chosen.iter().map(|at| ReplicaId { node: nodes[*at].node, incarnation: 0 });
        (replicas.collect(), nodes[first].node)
    };
    (0..count * shards_per_node.max(1) as usize).map(replicas_of).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, BTreeSet};

    use super::*;

    fn in_racks(racks: impl Iterator<Item = String>) -> Vec<NodeInfo> {
        let info = |(node, rack)| NodeInfo { node: NodeId(node), rack, ..NodeInfo::default() };
        (0..).zip(racks).map(info).collect()
    }

    #[test]
    fn every_shard_is_in_three_racks_and_a_planted_disregard_of_them_is_caught() {
        let nodes = in_racks("aaabbbccc".chars().map(String::from));
        let is_spread = || {
            spread_pool(&nodes, 3, 3).iter().all(|(replicas, _)| {
                replicas.iter().map(|id| id.node.0 / 3).collect::<BTreeSet<_>>().len() == 3
            })
        };
        assert!(is_spread());
        let _bug = mutants::plant("racks-ignored");
        assert!(!is_spread());
    }

    #[test]
    fn every_node_leads_its_share_and_no_shard_has_a_node_twice() {
        for count in 1..6_u32 {
            for replication in 1..=count {
                let nodes = in_racks((0..count).map(|_| String::new()));
                let pool = spread_pool(&nodes, replication, 3);
                let mut led = BTreeMap::<NodeId, u32>::new();
                for (replicas, leader) in &pool {
                    let distinct: BTreeSet<_> = replicas.iter().collect();
                    assert_eq!(distinct.len(), replication as usize);
                    assert!(replicas.iter().any(|replica| replica.node == *leader));
                    *led.entry(*leader).or_default() += 1;
                }
                assert!(led.values().all(|shards| *shards == 3), "{led:?}");
                assert_eq!(led.len(), nodes.len());
            }
        }
    }
}
