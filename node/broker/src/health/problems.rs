//! Lists the cluster's problems, each with its remedy: shards without a majority, and nodes that
//! are unreachable, full, behind, or have a wrong clock or address. A shard without partitions and
//! groups counts for nothing. Never repairs anything.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use waymark_node_consensus::{
    CatchUpProgress, DiskSpace, HealthIssue, NodeReport, Note, PeerError, SpaceLevel,
    StatusRequest, enumerated,
};
use waymark_proto::failure::Result;
use waymark_proto::ids::{NodeId, ShardId};

use super::lost_majority::{self, Circumstances};
use super::node_faults::{self, AWAIT_ELECTION, NodeFault};
use super::shard_contents::ShardContents;
use super::shared_addresses;
use crate::admin::Problem;
use crate::balance::Balancer;
use crate::core::{BROKEN_AFTER, BrokerCore, ShardLocation};

/// A node finds its cluster sooner if nothing is wrong, and its caller may ask another meanwhile.
const USUAL_SEARCH: Duration = Duration::from_secs(5);

type Locations = BTreeMap<ShardId, ShardLocation>;

/// Returns the current problems, causes before their effects. Queries every node, because a
/// node that restarted quickly never timed out but may not be serving yet.
pub(crate) async fn problems(balancer: &Balancer) -> Result<Vec<Problem>> {
    let core = &balancer.core;
    if let Some(problem) = lack_of_cluster(core) {
        return Ok(vec![problem]);
    }
    let errors = core.peer_errors().await;
    let silent: Vec<NodeId> = errors.keys().copied().collect();
    let (reports, disks) = (reports_without(core, &silent).await, disks(core, &silent));
    let hung = hung_disks(&reports, &disks);
    let mut locations = core.shard_locations();
    for location in locations.values_mut() {
        location.mark_silent(&silent);
        location.mark_hung(&hung);
    }
    let catalog_shard = locations.get(&ShardId::CATALOG).cloned().unwrap_or_default();
    let of_catalog = core.catalog(|catalog| {
        let swaps: Vec<_> = catalog.swaps().map(|(shard, node, _)| (shard, node)).collect();
        let running = reports.keys().filter_map(|node| Some(catalog.node_record(*node)?.info));
        (swaps, Vec::from_iter(running), ShardContents::of(catalog))
    });
    let (mut swaps, mut running, contents) = match of_catalog {
        // No other node could say more, and this one will not get a catalog by waiting.
        Err(_) if catalog_shard.lacks_majority() && !catalog_shard.lost.is_empty() => {
            Default::default()
        }
        seen => seen?,
    };
    locations.retain(|shard, _| contents.is_in_use(*shard));
    swaps.retain(|(shard, _)| contents.is_in_use(*shard));
    // A node that has found out who answers at its address says so itself.
    running.retain(|info| !core.consensus.is_misaddressed(info.node));
    let faults = faults(core, errors, &reports, &hung, &locations);
    let mut problems = of_availability(faults, &reports, &locations, &contents);
    problems.extend(core.consensus.other_members().map(|other| Problem {
        subject: format!("node {}", core.node),
        message: other.to_string(),
    }));
    problems.extend(broken_links(core, &reports));
    let reported = reports.into_values().flat_map(|report| report.problems);
    // Several replicas may report the same problem of a partition.
    let mut seen = BTreeSet::new();
    let reported =
        reported.filter(|note| seen.insert((note.subject.clone(), note.message.clone())));
    problems.extend(reported.map(|Note { subject, message }| Problem { subject, message }));
    problems.extend(shared_addresses::problems(&running));
    let has_tiers =
        core.catalog(|catalog| catalog.topics().any(|topic| topic.config.tiering.is_enabled));
    problems.extend(of_disks(&disks, has_tiers.unwrap_or(false)));
    problems.extend(core.clocks().problems());
    problems.extend(of_replicas(issues(core), |shards| balancer.describe_shards(shards)));
    if catalog_shard.leader.is_none() && !catalog_shard.lacks_majority() {
        let what = "the catalog has no leader, so topics cannot be created or changed";
        problems.push(Problem::with_remedy("catalog".to_owned(), what, AWAIT_ELECTION));
    }
    problems.extend(of_swaps(&swaps, &catching(core), &locations));
    problems.extend(balancer.stalled_moves());
    Ok(problems)
}

/// Lists the nodes that cannot call others, although both ends have long answered this node.
/// Idle replicas stay in sync across such a link, but the next failure may cost the majority.
fn broken_links(core: &BrokerCore, reports: &BTreeMap<NodeId, NodeReport>) -> Vec<Problem> {
    let reported = core.reported.lock();
    let is_steady = |node: &NodeId| {
        reports.get(node).is_some_and(|report| !report.lost_disk)
            && reported.get(node).is_some_and(|last| last.steady_since.elapsed() > BROKEN_AFTER)
    };
    let problem = |(node, report): (&NodeId, &NodeReport)| {
        let running = report.unreached.iter().filter(|to| **to == core.node || is_steady(to));
        let running: Vec<&NodeId> = running.collect();
        let what = format!("it cannot reach {}", enumerated("node", &running));
        let remedy = "Check the network between these nodes, and how their host names resolve \
                      on this node's machine";
        (!running.is_empty()).then(|| Problem::with_remedy(format!("node {node}"), what, remedy))
    };
    let others = reports.iter().filter(|(node, _)| **node != core.node && is_steady(node));
    others.filter_map(problem).collect()
}

/// Says why this node has long found no cluster. No other node knows, so none could tell.
fn lack_of_cluster(core: &BrokerCore) -> Option<Problem> {
    let (waited, reason) = core.consensus.cluster_wait()?;
    (waited > USUAL_SEARCH && !core.consensus.has_lost_disk()).then(|| Problem {
        subject: format!("node {}", core.node),
        message: format!("it has not joined a cluster yet: {reason}"),
    })
}

/// Returns the reports of this node, and of the peers that have just answered.
async fn reports_without(core: &BrokerCore, silent: &[NodeId]) -> BTreeMap<NodeId, NodeReport> {
    let question = StatusRequest::default();
    let own = core.consensus.node_report(core.node, &question, Instant::now()).await;
    let mut reports = core.recent_reports();
    reports.retain(|node, _| !silent.contains(node));
    reports.extend(own.ok().map(|report| (core.node, report)));
    reports
}

fn faults(
    core: &BrokerCore,
    errors: BTreeMap<NodeId, PeerError>,
    reports: &BTreeMap<NodeId, NodeReport>,
    hung: &[NodeId],
    locations: &Locations,
) -> BTreeMap<NodeId, NodeFault> {
    let members: BTreeSet<NodeId> = core.consensus.members().collect();
    let waits_for_others = |node: &NodeId| {
        locations.iter().any(|(shard, location)| {
            let has_replica = *shard == ShardId::CATALOG || location.voters.contains(node);
            has_replica && node_faults::waits_for_others(location)
        })
    };
    let reported = reports.iter().filter_map(|(node, report)| {
        let fault = match report.disk_hang.filter(|_| hung.contains(node)) {
            _ if report.lost_disk => NodeFault::LostDisk,
            Some(wait) => NodeFault::HungDisk(wait),
            None if report.ready || !members.contains(node) => return None,
            None if waits_for_others(node) => return None,
            None => NodeFault::Starting,
        };
        Some((*node, fault))
    });
    reported.chain(errors.into_iter().map(|(node, error)| (node, error.into()))).collect()
}

/// Returns the issues of the local replicas and those that peers last reported.
fn issues(core: &BrokerCore) -> Vec<(NodeId, HealthIssue)> {
    let reported = core.reported.lock();
    let others = reported.iter().map(|(node, reported)| (*node, reported.report.issues.clone()));
    let all = others.chain([(core.node, core.consensus.health_issues())]);
    all.flat_map(|(node, issues)| issues.into_iter().map(move |issue| (node, issue))).collect()
}

/// Returns the catch-up progress of replacement replicas, as recently reported by their
/// leaders.
fn catching(core: &BrokerCore) -> Vec<CatchUpProgress> {
    let reported = core.recent_reports().into_values().flat_map(|report| report.catching);
    core.consensus.catching().into_iter().chain(reported).collect()
}

/// Returns the disks of the nodes that answer and have checked theirs.
fn disks(core: &BrokerCore, silent: &[NodeId]) -> Vec<(NodeId, Arc<DiskSpace>)> {
    let heard = core.consensus.peers().into_iter().filter(|(node, _)| !silent.contains(node));
    let others = heard.map(|(node, heard)| (node, heard.heartbeat.disk));
    let all = std::iter::once((core.node, core.consensus.disk_room())).chain(others);
    all.filter_map(|(node, disk)| Some((node, disk?))).collect()
}

/// Returns the nodes whose disks hang. A journal also waits on a full disk, which has its own cure.
fn hung_disks(
    reports: &BTreeMap<NodeId, NodeReport>,
    disks: &[(NodeId, Arc<DiskSpace>)],
) -> Vec<NodeId> {
    let is_full = |node: &NodeId| {
        disks.iter().any(|(owner, disk)| owner == node && disk.level == SpaceLevel::Nothing)
    };
    let waiting = reports.iter().filter(|(_, report)| report.disk_hang.is_some());
    waiting.map(|(node, _)| *node).filter(|node| !is_full(node)).collect()
}

/// Lists the shards that several nodes leave without a majority, and then each node's problem.
fn of_availability(
    mut faults: BTreeMap<NodeId, NodeFault>,
    reports: &BTreeMap<NodeId, NodeReport>,
    locations: &Locations,
    contents: &ShardContents,
) -> Vec<Problem> {
    let empty = faults.iter().filter(|(_, fault)| **fault == NodeFault::LostDisk);
    let restored = reports.values().flat_map(|report| report.unled_since_restore.iter().copied());
    let misdirected = faults.iter().filter(|(_, fault)| matches!(fault, NodeFault::OtherNode(_)));
    let circumstances = Circumstances {
        misdirected: misdirected.map(|(node, _)| *node).collect(),
        empty_disks: empty.map(|(node, _)| *node).collect(),
        unled_since_restore: restored.collect(),
        contents,
    };
    let is_restored = |shard: &ShardId| circumstances.unled_since_restore.contains(shard);
    // A node's own problem advises a command that needs the catalog.
    let is_catalog_down =
        locations.get(&ShardId::CATALOG).is_some_and(ShardLocation::lacks_majority);
    let (stopped, others): (Locations, Locations) =
        locations.clone().into_iter().partition(|(shard, location)| {
            let is_of_one_node = node_faults::sole_cause(location).is_some();
            location.lacks_majority() && (!is_of_one_node || is_catalog_down || is_restored(shard))
        });
    // A node that was never restored has no old disk to mount or to declare lost.
    for (_, location) in stopped.iter().filter(|(shard, _)| is_restored(shard)) {
        faults.retain(|node, fault| *fault != NodeFault::LostDisk || !location.lost.contains(node));
    }
    let mut problems = lost_majority::problems(&stopped, &circumstances);
    problems.extend(node_faults::problems(&faults, &others, contents));
    problems
}

fn of_disks(disks: &[(NodeId, Arc<DiskSpace>)], has_tiers: bool) -> Vec<Problem> {
    let full = disks.iter().filter(|(_, disk)| disk.level != SpaceLevel::Records);
    let remedy = match has_tiers {
        true => {
            "Tiered topics are offloaded automatically unless the bucket has a problem or \
             remote.log.copy.disable is set, so do not delete their records. If this persists for \
             several minutes, enable tiering on other large topics, free space, or enlarge the disk"
        }
        false => {
            "Free space, enlarge the disk, or shorten the retention of large topics, which deletes \
             their oldest records. Only retention.ms deletes a partition's newest segment, which \
             holds up to segment.bytes"
        }
    };
    let problem = |(node, disk): &(NodeId, Arc<DiskSpace>)| {
        Problem::with_remedy(format!("node {node}"), format!("its disk is full: {disk}"), remedy)
    };
    full.map(problem).collect()
}

/// Lists the issues of replicas, which carry their own remedies. A damaged journal gives many
/// replicas the same issue, so those share a line.
fn of_replicas(
    issues: Vec<(NodeId, HealthIssue)>,
    describe: impl Fn(&[ShardId]) -> String,
) -> Vec<Problem> {
    let mut alike: BTreeMap<(NodeId, String), Vec<ShardId>> = BTreeMap::new();
    for (node, HealthIssue { shard, what, .. }) in issues {
        alike.entry((node, what)).or_default().push(shard);
    }
    let problem = |((node, what), shards): ((NodeId, String), Vec<ShardId>)| Problem {
        subject: format!("node {node}"),
        message: format!("its replica of {}: {what}", describe(&shards)),
    };
    alike.into_iter().map(problem).collect()
}

/// Lists replicas that are being replaced. Their progress is unknown while the shard has no leader.
fn of_swaps(
    swaps: &[(ShardId, NodeId)],
    catching: &[CatchUpProgress],
    locations: &Locations,
) -> Vec<Problem> {
    let problem = |(shard, node): &(ShardId, NodeId)| {
        let subject = format!("shard {shard} on node {node}");
        if locations.get(shard).is_some_and(ShardLocation::lacks_majority) {
            let what = "its replica is waiting to be replaced";
            return Problem::with_remedy(
                subject,
                what,
                "Restore the shard's quorum, as described above",
            );
        }
        let reported =
            catching.iter().find(|learner| learner.shard == *shard && learner.node == *node);
        let how_far = reported.map_or_else(
            || "the shard's leader has not reported the progress yet".to_owned(),
            |learner| format!("learner, {} of {} entries", learner.matched, learner.last),
        );
        let what = format!("its replica is being replaced: {how_far}");
        Problem::with_remedy(subject, what, "Do not stop any node until this has finished")
    };
    swaps.iter().map(problem).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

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

    #[test]
    fn only_a_full_disk_is_a_problem() {
        assert_eq!(of_disks(&[(NodeId(2), disk(SpaceLevel::Records))], false), []);
    }

    #[test]
    fn no_shorter_retention_is_advised_beside_a_bucket() {
        let message = &of_disks(&[(NodeId(2), disk(SpaceLevel::Entries))], true)[0].message;
        assert!(message.contains("are offloaded") && !message.contains("retention"), "{message}");
    }

    #[test]
    fn a_followed_leader_has_no_majority_while_most_disks_hang() {
        let lacks_majority = |hung: &[NodeId]| {
            let mut location = well();
            location.mark_hung(hung);
            location.lacks_majority()
        };
        assert!(!lacks_majority(&[NodeId(2)]) && lacks_majority(&[NodeId(2), NodeId(3)]));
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
        let problems = of_replicas([(2, 7), (2, 8), (3, 7)].map(damaged).into(), |shards| {
            enumerated("shard", shards)
        });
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
        assert!(problems[0].message.contains("has not reported"), "{problems:?}");
        assert!(problems[1].message.contains("5 of 9 entries. Do not stop"), "{problems:?}");
        assert!(problems[2].message.contains("Restore the shard's quorum"), "{problems:?}");
    }

    #[test]
    fn a_full_disk_is_named_with_its_marks_and_the_remedy() {
        let problems = of_disks(&[(NodeId(2), disk(SpaceLevel::Entries))], false);
        let named = ["5 bytes", "\"/data\"", "7 bytes (store.min_free_bytes)", "Free space"];
        assert!(named.iter().all(|part| problems[0].message.contains(part)), "{problems:?}");
    }
}
