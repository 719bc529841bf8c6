//! Lists the cluster's problems: nodes that are unreachable, out of disk space or have a skewed
//! clock, and partitions that are leaderless or under-replicated. Never repairs anything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use waymark_proto::failure::Failure;
use waymark_proto::ids::{NodeId, ShardId};

use super::leaders::ShardLocation;
use crate::broker::BrokerCore;
use crate::broker::admin::Problem;
use crate::consensus::{CatchUpProgress, DiskSpace, HealthIssue, Note, SpaceLevel};
use crate::state::catalog::Catalog;
use crate::state::majority;

/// The tolerated clock skew. Skew shifts timestamps and time-based retention by the same amount,
/// but the limit must allow for a delayed heartbeat.
const LARGEST_SKEW_MS: u64 = 2_000;

/// A node's health, derived from its latest heartbeat.
#[derive(Debug, Clone)]
struct Health {
    /// How far the node's clock is ahead of the local clock, ms.
    skew_ms: i64,
    /// `None` until the node has checked its disk.
    disk: Option<Arc<DiskSpace>>,
}

impl BrokerCore {
    /// Returns the current problems. Queries every node, because a node that restarted quickly
    /// never timed out but may not be serving yet.
    pub(in crate::broker) async fn problems(&self) -> Result<Vec<Problem>, Failure> {
        let silent = self.unreachable_peers().await;
        let locations = self.shard_locations();
        let mut problems = of_nodes(&silent, &self.node_health());
        problems.extend(self.starting(&silent));
        let issues = self.issues();
        problems.extend(of_replicas(&issues));
        problems.extend(of_majorities(&issues, &locations));
        if locations.get(&ShardId::CATALOG).is_none_or(|location| location.leader.is_none()) {
            let message = "the catalog has no leader: no topic can be made or changed".to_owned();
            problems.push(Problem { subject: "catalog".to_owned(), message });
        }
        let swaps = self.catalog(|catalog| {
            catalog.swaps().map(|(shard, node, _)| (shard, node)).collect::<Vec<_>>()
        })?;
        problems.extend(of_swaps(&swaps, &self.catching()));
        problems.extend(self.catalog(|catalog| of_topics(catalog, &locations))?);
        Ok(problems)
    }

    fn starting(&self, silent: &[NodeId]) -> Vec<Problem> {
        let reported = self.recent_reports().into_iter().map(|(node, report)| (node, report.ready));
        let all = reported.chain([(self.node, self.consensus.is_ready())]);
        let starting = all.filter(|(node, ready)| !ready && !silent.contains(node));
        let problem = |(node, _): (NodeId, bool)| Problem {
            subject: format!("node {node}"),
            message: "the node is not ready: some of its replicas do not run or know no leader"
                .to_owned(),
        };
        starting.map(problem).collect()
    }

    /// Returns notices for the operator that do not indicate a fault. Deduplicates by subject,
    /// because two nodes may report the same notice for partitions of one topic.
    pub(in crate::broker) fn notes(&self) -> Vec<Problem> {
        let reported = self.recent_reports().into_values().flat_map(|report| report.notes);
        let notes = self.consensus.notes().into_iter().chain(reported);
        let about: BTreeMap<String, String> =
            notes.map(|Note { subject, message }| (subject, message)).collect();
        let about = about.into_iter().map(|(subject, message)| Problem { subject, message });
        self.unfinished_upgrade().into_iter().chain(about).collect()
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

    fn node_health(&self) -> Vec<(NodeId, Health)> {
        let own_ms = self.env.clock.now_ms();
        let own = (self.node, Health { skew_ms: 0, disk: self.consensus.disk_room() });
        let heard = self.consensus.peers().into_iter();
        let others = heard.map(|(node, heard)| {
            let age_ms = i64::try_from(heard.at.elapsed().as_millis()).unwrap_or(i64::MAX);
            let now_there = heard.heartbeat.clock_ms.saturating_add(age_ms);
            let skew_ms = now_there.saturating_sub(own_ms);
            (node, Health { skew_ms, disk: heard.heartbeat.disk })
        });
        std::iter::once(own).chain(others).collect()
    }
}

fn of_nodes(silent: &[NodeId], heard: &[(NodeId, Health)]) -> Vec<Problem> {
    let about =
        |node: &NodeId, message: String| Problem { subject: format!("node {node}"), message };
    let mut problems: Vec<Problem> =
        silent.iter().map(|node| about(node, "the node does not answer".to_owned())).collect();
    for (node, health) in heard.iter().filter(|(node, _)| !silent.contains(node)) {
        if let Some(disk) = health.disk.as_ref().filter(|disk| disk.level != SpaceLevel::Records) {
            problems.push(about(node, format!("its disk is full: {disk}")));
        }
        if health.skew_ms.unsigned_abs() > LARGEST_SKEW_MS {
            let skew = health.skew_ms;
            let message = format!("its clock differs by {skew} ms from that of this node");
            problems.push(about(node, message));
        }
    }
    problems
}

fn of_replicas(issues: &[(NodeId, HealthIssue)]) -> Vec<Problem> {
    let problem = |(node, HealthIssue { shard, what, .. }): &(NodeId, HealthIssue)| Problem {
        subject: format!("node {node}"),
        message: format!("its replica of shard {shard}: {what}"),
    };
    issues.iter().map(problem).collect()
}

/// Lists shards that need an operator because they have permanently lost their quorum.
fn of_majorities(
    issues: &[(NodeId, HealthIssue)],
    locations: &BTreeMap<ShardId, ShardLocation>,
) -> Vec<Problem> {
    let mut lost: BTreeMap<ShardId, BTreeSet<NodeId>> = BTreeMap::new();
    for (node, issue) in issues {
        if issue.never_runs {
            lost.entry(issue.shard).or_default().insert(*node);
        }
    }
    let problem = |(shard, nodes): (ShardId, BTreeSet<NodeId>)| {
        let location = locations.get(&shard).filter(|location| location.leader.is_none())?;
        let (lost, voters) = (nodes.len(), location.voters.len());
        let message = format!(
            "{lost} of its {voters} replicas never run again, so the shard elects no leader: `waymark recover`, on a node with a sound \
             one, shows the data that remains"
        );
        let subject = format!("shard {shard}");
        let left = voters.saturating_sub(lost);
        (!majority::is_majority(left, voters)).then_some(Problem { subject, message })
    };
    lost.into_iter().filter_map(problem).collect()
}

/// Lists replicas that are being replaced. Their progress is unknown while the shard has no leader.
fn of_swaps(swaps: &[(ShardId, NodeId)], catching: &[CatchUpProgress]) -> Vec<Problem> {
    let problem = |(shard, node): &(ShardId, NodeId)| {
        let reported =
            catching.iter().find(|learner| learner.shard == *shard && learner.node == *node);
        let how_far = reported.map_or_else(
            || "the shard's leader has not told the progress yet".to_owned(),
            |learner| format!("learner, {} of {} entries", learner.matched, learner.last),
        );
        let subject = format!("shard {shard} on node {node}");
        Problem { subject, message: format!("its replica is being replaced: {how_far}") }
    };
    swaps.iter().map(problem).collect()
}

/// Lists one problem per topic and kind, because a lost node affects thousands of partitions.
fn of_topics(catalog: &Catalog, locations: &BTreeMap<ShardId, ShardLocation>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for topic in catalog.topics() {
        let placed: Vec<(i32, Option<&ShardLocation>)> = (0..)
            .zip(&topic.partition_shards)
            .map(|(number, shard)| (number, locations.get(shard)))
            .collect();
        let stats = |wrong: &dyn Fn(&ShardLocation) -> bool| -> Vec<i32> {
            let bad = placed.iter().filter(|(_, location)| location.is_none_or(wrong));
            bad.map(|(number, _)| *number).collect()
        };
        let leaderless = stats(&|location| location.leader.is_none());
        let behind = stats(&|location| location.in_sync.len() < location.voters.len());
        for (which, what) in [
            (leaderless, "without a leader: they take no records"),
            (behind, "with fewer replicas in sync than they should have"),
        ] {
            if let Some(first) = which.first() {
                let subject = format!("{}/{first}", topic.name);
                let message = format!("{} of {} partitions are {what}", which.len(), placed.len());
                problems.push(Problem { subject, message });
            }
        }
    }
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::broker::tests::catalog::catalog_with;

    fn everywhere(catalog: &Catalog, location: &ShardLocation) -> BTreeMap<ShardId, ShardLocation> {
        catalog.shards().map(|entry| (entry.shard, location.clone())).collect()
    }

    fn disk(level: SpaceLevel) -> Option<Arc<DiskSpace>> {
        Some(Arc::new(DiskSpace {
            folder: "/data".to_owned(),
            free_bytes: 5,
            min_free_bytes: 7,
            critical_free_bytes: 3,
            level,
        }))
    }

    fn well() -> ShardLocation {
        let all = vec![NodeId(1), NodeId(2)];
        let (voters, in_sync) = (all.clone(), all);
        ShardLocation { leader: Some(NodeId(1)), voters, in_sync, offline: Vec::new() }
    }

    #[test]
    fn a_cluster_that_is_well_has_no_problem() {
        let catalog = catalog_with(&["a"]);
        assert_eq!(of_topics(&catalog, &everywhere(&catalog, &well())), vec![]);
        let close = [(NodeId(2), Health { skew_ms: 500, disk: disk(SpaceLevel::Records) })];
        assert_eq!(of_nodes(&[], &close), vec![]);
    }

    #[test]
    fn partitions_without_a_leader_are_named_once_for_a_topic() {
        let catalog = catalog_with(&["a"]);
        let lost = ShardLocation { leader: None, ..well() };
        let problems = of_topics(&catalog, &everywhere(&catalog, &lost));
        assert_eq!(problems.len(), 1, "{problems:?}");
        assert_eq!(problems[0].subject, "a/0");
        assert!(problems[0].message.starts_with("3 of 3 partitions"), "{problems:?}");
    }

    #[test]
    fn a_replica_that_does_not_keep_up_is_a_problem() {
        let catalog = catalog_with(&["a"]);
        let behind = ShardLocation { in_sync: vec![NodeId(1)], ..well() };
        assert_eq!(of_topics(&catalog, &everywhere(&catalog, &behind)).len(), 1);
    }

    fn damaged(node: u32, never_runs: bool) -> (NodeId, HealthIssue) {
        let what = "it does not run".to_owned();
        (NodeId(node), HealthIssue { shard: ShardId(7), what, never_runs })
    }

    #[test]
    fn a_replica_that_damage_keeps_from_running_is_named() {
        let problems = of_replicas(&[damaged(2, true)]);
        assert_eq!(problems[0].subject, "node 2");
        assert_eq!(problems[0].message, "its replica of shard 7: it does not run");
    }

    #[test]
    fn a_shard_that_lost_its_majority_is_named_with_the_command_that_helps() {
        let voters = vec![NodeId(1), NodeId(2), NodeId(3)];
        let location = ShardLocation { leader: None, voters, in_sync: vec![], offline: vec![] };
        let locations = BTreeMap::from([(ShardId(7), location)]);
        assert_eq!(of_majorities(&[damaged(2, true)], &locations), []);
        assert_eq!(of_majorities(&[damaged(2, true), damaged(3, false)], &locations), []);
        let problems = of_majorities(&[damaged(2, true), damaged(3, true)], &locations);
        assert_eq!(problems[0].subject, "shard 7");
        assert!(problems[0].message.contains("waymark recover"), "{problems:?}");
    }

    #[test]
    fn a_shard_of_any_size_has_lost_its_majority_when_what_is_left_is_none() {
        majority::judge(|left, of| {
            let voters: Vec<NodeId> = (1..).map(NodeId).take(of).collect();
            let lost: Vec<_> = voters[left..].iter().map(|node| damaged(node.0, true)).collect();
            let location = ShardLocation { leader: None, voters, in_sync: vec![], offline: vec![] };
            of_majorities(&lost, &BTreeMap::from([(ShardId(7), location)])).is_empty()
        });
    }

    #[test]
    fn a_replica_that_is_being_replaced_is_named_with_how_far_it_is() {
        let swaps = [(ShardId(3), NodeId(2)), (ShardId(4), NodeId(2))];
        let reported = CatchUpProgress { shard: ShardId(4), node: NodeId(2), matched: 5, last: 9 };
        let problems = of_swaps(&swaps, &[reported]);
        assert_eq!(problems[0].subject, "shard 3 on node 2");
        assert!(problems[0].message.contains("has not told"), "{problems:?}");
        assert!(problems[1].message.ends_with("learner, 5 of 9 entries"), "{problems:?}");
    }

    #[test]
    fn a_node_that_is_silent_full_or_of_another_time_is_named() {
        let full = (NodeId(2), Health { skew_ms: 0, disk: disk(SpaceLevel::Entries) });
        let ahead = (NodeId(3), Health { skew_ms: 50_000, disk: None });
        let problems = of_nodes(&[NodeId(4)], &[full, ahead]);
        let subjects: Vec<&str> = problems.iter().map(|problem| problem.subject.as_str()).collect();
        assert_eq!(subjects, ["node 4", "node 2", "node 3"]);
        let message = &problems[1].message;
        let named = ["5 bytes", "\"/data\"", "7 bytes (store.min_free_bytes)"];
        assert!(named.iter().all(|part| message.contains(part)), "{message}");
    }
}
