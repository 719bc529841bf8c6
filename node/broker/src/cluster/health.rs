//! Lists the cluster's problems, each with its remedy: shards without a majority, nodes that are
//! unreachable, full or have a wrong clock, and partitions that are offline or under-replicated.
//! Never repairs anything.

use std::collections::BTreeMap;
use std::sync::Arc;

use waymark_node_consensus::{CatchUpProgress, DiskSpace, HealthIssue, SpaceLevel, enumerated};
use waymark_node_state::catalog::Catalog;
use waymark_proto::failure::Failure;
use waymark_proto::ids::{NodeId, ShardId};

use super::leaders::ShardLocation;
use super::lost_majority;
use crate::BrokerCore;
use crate::admin::Problem;

/// The remedy for a lack of leaders, which the lines before it explain if it lasts.
const AWAIT_ELECTION: &str =
    "An election takes seconds; if this lasts, mend the problems above and read the nodes' logs";

/// What keeps a node from serving.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Unready {
    Silent,
    LostDisk,
    Starting,
}

impl BrokerCore {
    /// Returns the current problems, causes before their effects. Queries every node, because a
    /// node that restarted quickly never timed out but may not be serving yet.
    pub(crate) async fn problems(&self) -> Result<Vec<Problem>, Failure> {
        let silent = self.unreachable_peers().await;
        let mut locations = self.shard_locations();
        locations.values_mut().for_each(|location| location.mark_silent(&silent));
        let catalog_shard = locations.get(&ShardId::CATALOG).cloned().unwrap_or_default();
        let of_catalog = self.catalog(|catalog| {
            let swaps: Vec<_> = catalog.swaps().map(|(shard, node, _)| (shard, node)).collect();
            (swaps, of_topics(catalog, &locations))
        });
        let (swaps, of_topics) = match of_catalog {
            // No other node could say more, and this one will not get a catalog by waiting.
            Err(_) if catalog_shard.lacks_majority() && !catalog_shard.lost.is_empty() => {
                Default::default()
            }
            seen => seen?,
        };
        let empty_disks = self.without_disk(&self.recent_reports());
        let mut problems = lost_majority::problems(&locations, &empty_disks);
        problems.extend(self.consensus.other_members().map(|other| Problem {
            subject: format!("node {}", self.node),
            message: other.to_string(),
        }));
        problems.extend(self.unready(&silent).into_iter().map(of_unready));
        problems.extend(of_disks(&self.disks(&silent)));
        problems.extend(self.clocks().problems());
        problems.extend(of_replicas(self.issues()));
        if catalog_shard.leader.is_none() && !catalog_shard.lacks_majority() {
            let what = "the catalog has no leader: no topic can be made or changed";
            problems.push(Problem::with_remedy("catalog".to_owned(), what, AWAIT_ELECTION));
        }
        problems.extend(of_swaps(&swaps, &self.catching(), &locations));
        problems.extend(self.stalled_moves());
        problems.extend(of_topics);
        Ok(problems)
    }

    fn unready(&self, silent: &[NodeId]) -> BTreeMap<NodeId, Unready> {
        let reports = self.recent_reports();
        let ready = reports.iter().map(|(node, report)| (*node, report.ready));
        let ready = ready.chain([(self.node, self.consensus.is_ready())]);
        let starting = ready
            .filter(|(node, ready)| !ready && self.consensus.members().any(|it| it == *node))
            .map(|(node, _)| (node, Unready::Starting));
        let empty = self.without_disk(&reports).into_iter().map(|node| (node, Unready::LostDisk));
        // A later entry for a node explains more, and replaces an earlier one.
        starting.chain(empty).chain(silent.iter().map(|node| (*node, Unready::Silent))).collect()
    }

    /// Returns the issues of the local replicas and those that peers last reported.
    fn issues(&self) -> Vec<(NodeId, HealthIssue)> {
        let reported = self.reported.lock();
        let others =
            reported.iter().map(|(node, reported)| (*node, reported.report.issues.clone()));
        let all = others.chain([(self.node, self.consensus.health_issues())]);
        all.flat_map(|(node, issues)| issues.into_iter().map(move |issue| (node, issue))).collect()
    }

    /// Returns the catch-up progress of replacement replicas, as recently reported by their
    /// leaders.
    fn catching(&self) -> Vec<CatchUpProgress> {
        let reported = self.recent_reports().into_values().flat_map(|report| report.catching);
        self.consensus.catching().into_iter().chain(reported).collect()
    }

    /// Returns the disks of the nodes that answer and have checked theirs.
    fn disks(&self, silent: &[NodeId]) -> Vec<(NodeId, Arc<DiskSpace>)> {
        let heard = self.consensus.peers().into_iter().filter(|(node, _)| !silent.contains(node));
        let others = heard.map(|(node, heard)| (node, heard.heartbeat.disk));
        let all = std::iter::once((self.node, self.consensus.disk_room())).chain(others);
        all.filter_map(|(node, disk)| Some((node, disk?))).collect()
    }
}

fn of_unready((node, why): (NodeId, Unready)) -> Problem {
    let (what, remedy) = match why {
        Unready::Silent => (
            "the node does not answer",
            "Start it, or check its log and the network to its peer address",
        ),
        Unready::LostDisk => return of_empty_disk(node),
        Unready::Starting => (
            "the node is not ready: some of its replicas do not run or know no leader",
            "Wait if it has just started; otherwise mend the other problems and read its log",
        ),
    };
    Problem::with_remedy(format!("node {node}"), what, remedy)
}

fn of_empty_disk(node: NodeId) -> Problem {
    let what = "its disk is empty, and replaces the old one by itself only if the catalog and every shard in use have a majority without it";
    let remedy = format!(
        "If its old disk is only not mounted, stop the node and mount it. If that disk is gone and the catalog has a majority, \
         `waymark cluster declare-lost {node}` lists the cost"
    );
    Problem::with_remedy(format!("node {node}"), what, remedy)
}

fn of_disks(disks: &[(NodeId, Arc<DiskSpace>)]) -> Vec<Problem> {
    let full = disks.iter().filter(|(_, disk)| disk.level != SpaceLevel::Records);
    let remedy = "Free space, shorten the retention of large topics, or enlarge the disk";
    let problem = |(node, disk): &(NodeId, Arc<DiskSpace>)| {
        Problem::with_remedy(format!("node {node}"), format!("its disk is full: {disk}"), remedy)
    };
    full.map(problem).collect()
}

/// Lists the issues of replicas, which carry their own remedies. A damaged journal gives many
/// replicas the same issue, so those share a line.
fn of_replicas(issues: Vec<(NodeId, HealthIssue)>) -> Vec<Problem> {
    let mut alike: BTreeMap<(NodeId, String), Vec<ShardId>> = BTreeMap::new();
    for (node, HealthIssue { shard, what, .. }) in issues {
        alike.entry((node, what)).or_default().push(shard);
    }
    let problem = |((node, what), shards): ((NodeId, String), Vec<ShardId>)| Problem {
        subject: format!("node {node}"),
        message: format!("its replica of {}: {what}", enumerated("shard", shards)),
    };
    alike.into_iter().map(problem).collect()
}

/// Lists replicas that are being replaced. Their progress is unknown while the shard has no leader.
fn of_swaps(
    swaps: &[(ShardId, NodeId)],
    catching: &[CatchUpProgress],
    locations: &BTreeMap<ShardId, ShardLocation>,
) -> Vec<Problem> {
    let problem = |(shard, node): &(ShardId, NodeId)| {
        let subject = format!("shard {shard} on node {node}");
        if locations.get(shard).is_some_and(ShardLocation::lacks_majority) {
            let what = "its replica waits to be replaced";
            return Problem::with_remedy(subject, what, "Restore the shard's majority, as above");
        }
        let reported =
            catching.iter().find(|learner| learner.shard == *shard && learner.node == *node);
        let how_far = reported.map_or_else(
            || "the shard's leader has not told the progress yet".to_owned(),
            |learner| format!("learner, {} of {} entries", learner.matched, learner.last),
        );
        let what = format!("its replica is being replaced: {how_far}");
        Problem::with_remedy(subject, what, "Stop no node until it is done")
    };
    swaps.iter().map(problem).collect()
}

/// Lists one problem per topic and kind, because a lost node affects thousands of partitions.
fn of_topics(catalog: &Catalog, locations: &BTreeMap<ShardId, ShardLocation>) -> Vec<Problem> {
    type Kind = (fn(&ShardLocation) -> bool, &'static str, &'static str);
    let kinds: [Kind; 3] = [
        (
            ShardLocation::lacks_majority,
            "without a majority: they take no records",
            "Restore the majority of their shards, as above",
        ),
        (
            |location| location.leader.is_none(),
            "without a leader: they take no records",
            AWAIT_ELECTION,
        ),
        (
            |location| location.in_sync.len() < location.voters.len(),
            "with fewer replicas in sync than they should have",
            "Bring back the nodes that are down, and stop no other until they have caught up",
        ),
    ];
    let mut problems = Vec::new();
    for topic in catalog.topics() {
        // Each partition counts for its worst problem only.
        let worst = |shard: &ShardId| {
            kinds.iter().position(|(applies, ..)| locations.get(shard).is_none_or(applies))
        };
        let worst: Vec<Option<usize>> = topic.partition_shards.iter().map(worst).collect();
        for (kind, (_, what, remedy)) in kinds.iter().enumerate() {
            let Some(first) = worst.iter().position(|it| *it == Some(kind)) else { continue };
            let count = worst.iter().filter(|it| **it == Some(kind)).count();
            let what = format!("{count} of {} partitions are {what}", worst.len());
            problems.push(Problem::with_remedy(format!("{}/{first}", topic.name), what, remedy));
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::catalog::catalog_with;

    fn disk(level: SpaceLevel) -> Arc<DiskSpace> {
        let folder = "/data".to_owned();
        Arc::new(DiskSpace {
            folder,
            free_bytes: 5,
            min_free_bytes: 7,
            critical_free_bytes: 3,
            level,
        })
    }

    fn well() -> ShardLocation {
        let voters = vec![NodeId(1), NodeId(2), NodeId(3)];
        let (leader, in_sync) = (Some(NodeId(1)), voters.clone());
        ShardLocation { leader, voters, in_sync, followed: true, ..ShardLocation::default() }
    }

    fn without_majority() -> ShardLocation {
        ShardLocation { lost: vec![NodeId(2), NodeId(3)], followed: false, ..well() }
    }

    /// The problems of a topic of three partitions whose shards are all in one condition.
    fn of_topic(location: &ShardLocation) -> Vec<Problem> {
        let catalog = catalog_with(&["a"]);
        of_topics(&catalog, &catalog.shards().map(|it| (it.shard, location.clone())).collect())
    }

    #[test]
    fn a_cluster_that_is_well_has_no_problem() {
        assert_eq!(of_topic(&well()), []);
        assert_eq!(of_disks(&[(NodeId(2), disk(SpaceLevel::Records))]), []);
    }

    #[test]
    fn a_topic_is_named_once_with_its_worst_problem_and_the_remedy() {
        let behind = ShardLocation { in_sync: vec![NodeId(1)], ..well() };
        for (location, what, remedy) in [
            (without_majority(), "without a majority", "Restore the majority"),
            (ShardLocation { leader: None, ..behind.clone() }, "without a leader", "An election"),
            (behind, "with fewer replicas in sync", "Bring back"),
        ] {
            let problems = of_topic(&location);
            let [Problem { subject, message }] = &problems[..] else { panic!("{problems:?}") };
            assert_eq!(subject, "a/0");
            assert!(message.starts_with(&format!("3 of 3 partitions are {what}")), "{message}");
            assert!(message.contains(remedy), "{message}");
        }
    }

    #[test]
    fn the_last_report_of_a_silent_leader_does_not_vouch_for_a_majority() {
        let mut location = well();
        location.mark_silent(&[NodeId(1), NodeId(2)]);
        assert!(location.lacks_majority());
        assert_eq!(location.in_sync, [NodeId(3)]);
    }

    #[test]
    fn replicas_of_a_node_with_the_same_issue_share_a_line() {
        let damaged = |(node, shard)| {
            let what = "it does not run".to_owned();
            (NodeId(node), HealthIssue { shard: ShardId(shard), what, never_runs: true })
        };
        let problems = of_replicas([(2, 7), (2, 8), (3, 7)].map(damaged).into());
        assert_eq!(problems[0].subject, "node 2");
        assert_eq!(problems[0].message, "its replica of shards 7, 8: it does not run");
        assert_eq!(problems[1].message, "its replica of shard 7: it does not run");
    }

    #[test]
    fn a_replica_that_is_being_replaced_is_named_with_how_far_it_is() {
        let swaps = [3, 4, 5].map(|shard| (ShardId(shard), NodeId(2)));
        let reported = CatchUpProgress { shard: ShardId(4), node: NodeId(2), matched: 5, last: 9 };
        let stuck = BTreeMap::from([(ShardId(5), without_majority())]);
        let problems = of_swaps(&swaps, &[reported], &stuck);
        assert_eq!(problems[0].subject, "shard 3 on node 2");
        assert!(problems[0].message.contains("has not told"), "{problems:?}");
        assert!(problems[1].message.contains("5 of 9 entries. Stop no node"), "{problems:?}");
        assert!(problems[2].message.contains("Restore the shard's majority"), "{problems:?}");
    }

    #[test]
    fn a_full_disk_is_named_with_its_marks_and_the_remedy() {
        let problems = of_disks(&[(NodeId(2), disk(SpaceLevel::Entries))]);
        let named = ["5 bytes", "\"/data\"", "7 bytes (store.min_free_bytes)", "Free space"];
        assert!(named.iter().all(|part| problems[0].message.contains(part)), "{problems:?}");
    }
}
