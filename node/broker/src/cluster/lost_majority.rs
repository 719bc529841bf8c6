//! Explains which shards take no writes for lack of a majority, and what brings them back. Never
//! allows a recovery: `waymark recover` asks the nodes itself.

use std::collections::BTreeMap;

use waymark_node_consensus::enumerated;
use waymark_node_state::majority;
use waymark_proto::ids::{NodeId, ShardId};

use super::leaders::ShardLocation;
use crate::admin::Problem;

/// The voters of a shard without a majority, each list in the order of the ids.
#[derive(Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct VotersLeft {
    available: Vec<NodeId>,
    /// Voters that may return.
    silent: Vec<NodeId>,
    lost: Vec<NodeId>,
    /// Those of the lost ones whose nodes wait on an empty disk. Their old disk may return.
    empty: Vec<NodeId>,
}

/// Lists one problem for all shards that lack the same voters. `empty` are the nodes that wait for
/// the admission of an empty disk.
pub(super) fn problems(
    locations: &BTreeMap<ShardId, ShardLocation>,
    empty: &[NodeId],
) -> Vec<Problem> {
    let mut alike: BTreeMap<VotersLeft, Vec<ShardId>> = BTreeMap::new();
    for (shard, location) in locations.iter().filter(|(_, location)| location.lacks_majority()) {
        alike.entry(VotersLeft::of(location, empty)).or_default().push(*shard);
    }
    let problem = |(voters, shards): (VotersLeft, Vec<ShardId>)| {
        let stopped = match shards.contains(&ShardId::CATALOG) {
            true => "writing has stopped, and no topic can be made or changed",
            false => "writing has stopped",
        };
        let what = format!("the majority is lost, so {stopped}: {}", voters.cause());
        Problem::with_remedy(enumerated("shard", shards), what, voters.remedy())
    };
    alike.into_iter().map(problem).collect()
}

impl VotersLeft {
    fn of(location: &ShardLocation, empty: &[NodeId]) -> Self {
        let mut sorted = location.voters.clone();
        sorted.sort_unstable();
        let mut voters = Self::default();
        for node in sorted {
            match (location.lost.contains(&node), location.offline.contains(&node)) {
                (true, _) => voters.lost.push(node),
                (false, true) => voters.silent.push(node),
                (false, false) => voters.available.push(node),
            }
        }
        voters.empty = voters.lost.iter().copied().filter(|node| empty.contains(node)).collect();
        voters
    }

    fn cause(&self) -> String {
        let causes = [
            (&self.lost, "the replicas are lost or in doubt on"),
            (&self.silent, "no answer comes from"),
        ];
        let given = causes.into_iter().filter(|(nodes, _)| !nodes.is_empty());
        let given = given.map(|(nodes, what)| format!("{what} {}", enumerated("node", nodes)));
        given.collect::<Vec<_>>().join(", and ")
    }

    /// The harmless cure comes first: the others give data up.
    fn remedy(&self) -> String {
        if self.empty.is_empty() {
            return self.remedy_for_a_loss();
        }
        let nodes = enumerated("node", &self.empty);
        format!(
            "First check whether the old disk is only not mounted on {nodes}, and mount it. If it is gone: {}",
            self.remedy_for_a_loss()
        )
    }

    fn remedy_for_a_loss(&self) -> String {
        let intact = self.available.len() + self.silent.len();
        let silent = enumerated("node", &self.silent);
        let recover = |node: &NodeId, options: &str| {
            format!(
                "node {node} and run `waymark recover{options}` there, which shows the data that remains before it changes anything"
            )
        };
        let gone: String = self.silent.iter().map(|node| format!(" --gone {node}")).collect();
        let can_return = majority::is_majority(intact, intact + self.lost.len());
        match (self.available.first(), self.silent.first()) {
            (None, None) => "No intact replica is left. If a node still has its data directory, stop it and run `waymark recover` \
                             there; otherwise delete the topics of these shards, or restore a backup into a new cluster"
                .to_owned(),
            (Some(node), None) => format!("Stop {}", recover(node, "")),
            (Some(node), Some(_)) | (None, Some(node)) if !can_return => {
                format!("Bring back {silent} first. Then stop {}", recover(node, ""))
            }
            (Some(node), Some(_)) => format!(
                "Bring back {silent}, or check the network. Only if that can never be done, stop {}",
                recover(node, &gone)
            ),
            (None, Some(_)) => format!("Bring back {silent}, or check the network"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: &[u32]) -> Vec<NodeId> {
        ids.iter().copied().map(NodeId).collect()
    }

    /// A shard on three nodes, whose replicas still name their last leader.
    fn shard(offline: &[u32], lost: &[u32]) -> ShardLocation {
        let (voters, offline, lost) = (nodes(&[2, 3, 1]), nodes(offline), nodes(lost));
        ShardLocation { leader: Some(NodeId(2)), voters, offline, lost, ..Default::default() }
    }

    fn message(location: ShardLocation) -> Option<String> {
        problems(&BTreeMap::from([(ShardId(7), location)]), &[])
            .pop()
            .map(|problem| problem.message)
    }

    #[test]
    fn the_remedy_follows_from_what_can_still_return() {
        let cases: [(&[u32], &[u32], &str); 6] = [
            (&[], &[2, 3], "on nodes 2, 3. Stop node 1 and run `waymark recover` there"),
            (&[2, 3], &[], "stop node 1 and run `waymark recover --gone 2 --gone 3`"),
            (&[3], &[2], "on node 2, and no answer comes from node 3. Bring back node 3, or"),
            (&[3], &[1, 2], "Bring back node 3 first. Then stop node 3 and run"),
            (&[1, 2, 3], &[], "Bring back nodes 1, 2, 3"),
            (&[], &[1, 2, 3], "restore a backup"),
        ];
        for (offline, lost, remedy) in cases {
            let message = message(shard(offline, lost)).expect("a problem");
            assert!(message.starts_with("the majority is lost, so writing has stopped"));
            assert!(message.contains(remedy), "{message}");
        }
    }

    #[test]
    fn mounting_comes_before_a_recovery_while_a_node_waits_on_an_empty_disk() {
        let locations = BTreeMap::from([(ShardId(7), shard(&[], &[2, 3]))]);
        let message = &problems(&locations, &nodes(&[3, 4]))[0].message;
        assert!(
            message.contains("on node 3, and mount it. If it is gone: Stop node 1"),
            "{message}"
        );
    }

    #[test]
    fn a_shard_whose_leader_has_a_quorum_needs_no_recovery() {
        assert_eq!(message(ShardLocation { followed: true, ..shard(&[], &[1, 3]) }), None);
    }

    #[test]
    fn shards_that_lack_the_same_voters_are_named_together() {
        let lost = |id| (ShardId(id), shard(&[], &[2, 3]));
        let problems =
            problems(&BTreeMap::from([lost(0), lost(4), (ShardId(5), shard(&[2], &[]))]), &[]);
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert_eq!(problems[0].subject, "shards 0, 4");
        assert!(problems[0].message.contains("no topic can be made"), "{problems:?}");
    }

    #[test]
    fn a_shard_of_any_size_has_lost_its_majority_when_what_is_left_is_none() {
        majority::judge(|left, of| {
            let voters: Vec<NodeId> = (1..).map(NodeId).take(of).collect();
            let lost = voters[left..].to_vec();
            message(ShardLocation { voters, lost, ..ShardLocation::default() }).is_none()
        });
    }
}
