//! Gives each node that does not do its share one problem, which lists its effects on partitions.
//! Never blames a node that only waits for others.

use std::collections::BTreeMap;
use std::time::Duration;

use waymark_node_consensus::{PeerError, enumerated};
use waymark_proto::ids::{ClusterId, NodeId, ShardId};
use waymark_proto::suggested_command::SuggestedCommand;

use super::leaders::ShardLocation;
use super::shard_contents::ShardContents;
use crate::admin::Problem;

/// The remedy for a lack of leaders, which the lines before it explain if it lasts.
pub(super) const AWAIT_ELECTION: &str =
    "An election takes seconds; if this lasts, mend the problems above and read the nodes' logs";

/// What keeps a node from doing its share.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum NodeFault {
    Silent,
    /// A node of another cluster answers at its peer address.
    OtherCluster(ClusterId),
    /// A node with another id answers at its peer address, with this refusal.
    OtherNode(String),
    /// The answer at its peer address is this refusal.
    Refuses(String),
    LostDisk,
    HungDisk(Duration),
    Starting,
    Behind,
}

impl From<PeerError> for NodeFault {
    fn from(error: PeerError) -> Self {
        let is_other_node = error.is_from_other_node();
        match error {
            PeerError::Refused { reason, .. } if is_other_node => Self::OtherNode(reason),
            PeerError::Refused { cluster: Some(cluster), .. } => Self::OtherCluster(cluster),
            PeerError::Refused { reason, .. } => Self::Refuses(reason),
            PeerError::Unreachable { .. } | PeerError::Unanswered { .. } => Self::Silent,
        }
    }
}

impl NodeFault {
    fn cause(&self) -> String {
        match self {
            Self::Silent => "the node does not answer".to_owned(),
            Self::OtherCluster(other) => {
                format!("a second cluster, {other}, answers at its peer address")
            }
            Self::OtherNode(reason) | Self::Refuses(reason) => format!("the call at its peer address is refused ({reason})"),
            Self::LostDisk => "its disk is empty, and replaces the old one by itself only if the catalog and every shard in use have a majority without it".to_owned(),
            Self::HungDisk(wait) => {
                format!("its disk hangs: a write to its journal has waited for {} s", wait.as_secs())
            }
            Self::Starting => {
                "the node is not ready: some of its replicas do not run or know no leader".to_owned()
            }
            Self::Behind => "its replicas are behind".to_owned(),
        }
    }

    fn remedy(&self, node: NodeId, has_stopped_shards: bool) -> String {
        let declare = SuggestedCommand::new("cluster declare-lost").operand(node);
        match self {
            Self::Silent if has_stopped_shards => format!(
                "Start it, or check its log and the network to its peer address. If its disk is gone, `{declare}` lists the cost"
            ),
            Self::Silent => "Start it, or check its log and the network to its peer address".into(),
            Self::OtherCluster(_) => "First check that its name leads to its present IP address. \
                If the node has formed that cluster on an empty disk, stop it, move its data directory away, \
                set cluster.seeds and cluster.id as `waymark cluster describe` shows it here, and start it. Records that clients \
                have written to it stay in the old directory".into(),
            Self::OtherNode(_) => "If the node has a new IP address, wait until its name follows; the nodes then find it by \
                themselves. Otherwise correct that name or its advertise.peer".into(),
            Self::Refuses(_) => "Check its advertise.peer, and read its log".into(),
            Self::LostDisk => format!(
                "If its old disk is only not mounted, stop the node and mount it. If that disk is gone and the catalog has a \
                 majority, `{declare}` lists the cost"
            ),
            Self::HungDisk(_) => {
                "Check that disk and the kernel's log; the node goes on once the disk answers".into()
            }
            Self::Starting => {
                "Wait if it has just started; otherwise mend the other problems and read its log".into()
            }
            Self::Behind => "Stop no other node until it has caught up".into(),
        }
    }
}

/// The shards that suffer from one node, each in the list of its worst effect.
#[derive(Debug, Default)]
struct AffectedShards {
    stopped: Vec<ShardId>,
    leaderless: Vec<ShardId>,
    short: Vec<ShardId>,
}

impl AffectedShards {
    fn effects(&self, contents: &ShardContents) -> Vec<String> {
        let mut effects = contents.stopped(&self.stopped);
        effects.extend(contents.partitions(&self.leaderless, ["has no leader", "have no leader"]));
        let verbs = ["has fewer replicas in sync", "have fewer replicas in sync"];
        effects.extend(contents.partitions(&self.short, verbs));
        effects
    }
}

/// Returns the one node for whose silence or hung disk a shard lacks its majority. The problem of
/// that node then covers the shard.
pub(super) fn sole_cause(location: &ShardLocation) -> Option<NodeId> {
    match (&location.offline[..], &location.hung[..], &location.lost[..]) {
        ([node], [], []) | ([], [node], []) => Some(*node),
        _ => None,
    }
}

/// Returns whether a shard has no leader or no majority, and voters that explain it.
pub(super) fn waits_for_others(location: &ShardLocation) -> bool {
    location.is_offline() && location.available().count() < location.voters.len()
}

/// Lists a problem for each node with a fault or with replicas behind, and one for the shards that
/// have no leader for no known reason. `locations` has no shard whose lack of a majority is a
/// problem of its own.
pub(super) fn problems(
    faults: &BTreeMap<NodeId, NodeFault>,
    locations: &BTreeMap<ShardId, ShardLocation>,
    contents: &ShardContents,
) -> Vec<Problem> {
    let mut affected: BTreeMap<NodeId, AffectedShards> =
        faults.keys().map(|node| (*node, AffectedShards::default())).collect();
    let mut unexplained = Vec::new();
    for (shard, location) in locations {
        let voters = location.voters.iter().copied();
        if location.lacks_majority() {
            let cause = sole_cause(location).into_iter();
            cause.for_each(|node| affected.entry(node).or_default().stopped.push(*shard));
        } else if location.leader.is_none() {
            let causes: Vec<NodeId> = voters.filter(|node| faults.contains_key(node)).collect();
            unexplained.extend(causes.is_empty().then_some(*shard));
            causes
                .into_iter()
                .for_each(|node| affected.entry(node).or_default().leaderless.push(*shard));
        } else if location.in_sync.len() < location.voters.len() {
            let behind = voters.filter(|node| !location.in_sync.contains(node));
            behind.for_each(|node| affected.entry(node).or_default().short.push(*shard));
        }
    }
    let of_node = |(node, shards): (NodeId, AffectedShards)| {
        let effects = shards.effects(contents);
        let fault = faults.get(&node).or((!effects.is_empty()).then_some(&NodeFault::Behind))?;
        let what = match effects.is_empty() {
            true => fault.cause(),
            false => format!("{}, so {}", fault.cause(), effects.join("; ")),
        };
        let remedy = fault.remedy(node, !shards.stopped.is_empty());
        Some(Problem::with_remedy(format!("node {node}"), what, remedy))
    };
    let leaderless = contents.partitions(&unexplained, ["has no leader", "have no leader"]);
    let leaderless = leaderless
        .map(|what| Problem::with_remedy(enumerated("shard", &unexplained), what, AWAIT_ELECTION));
    affected.into_iter().filter_map(of_node).chain(leaderless).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::catalog::catalog_with;

    fn well() -> ShardLocation {
        let voters = vec![NodeId(1), NodeId(2), NodeId(3)];
        let in_sync = voters.clone();
        let leader = Some(NodeId(1));
        ShardLocation { leader, voters, in_sync, followed: true, ..ShardLocation::default() }
    }

    /// Returns the problems of two topics whose shards are all in one condition.
    fn lines(location: &ShardLocation, fault_of_third: Option<NodeFault>) -> Vec<String> {
        let catalog = catalog_with(&["a", "b"]);
        let locations = catalog.shards().map(|entry| (entry.shard, location.clone())).collect();
        let faults = fault_of_third.map(|fault| (NodeId(3), fault)).into_iter().collect();
        let found = problems(&faults, &locations, &ShardContents::of(&catalog)).into_iter();
        found.map(|Problem { subject, message }| format!("{subject}: {message}")).collect()
    }

    #[test]
    fn a_cluster_that_is_well_has_no_problem() {
        assert_eq!(lines(&well(), None), [""; 0]);
    }

    #[test]
    fn each_cause_is_one_problem_however_many_topics_it_affects() {
        let behind = ShardLocation { in_sync: vec![NodeId(1), NodeId(2)], ..well() };
        let leaderless = ShardLocation { leader: None, ..well() };
        let mut only_copy = ShardLocation { voters: vec![NodeId(3)], ..ShardLocation::default() };
        only_copy.mark_silent(&[NodeId(3)]);
        let silent = || Some(NodeFault::Silent);
        for (location, fault, cause, effect) in [
            (&behind, silent(), "node 3: the node does not answer, so", "have fewer replicas"),
            (&behind, None, "node 3: its replicas are behind, so", "have fewer replicas"),
            (&leaderless, silent(), "node 3: the node does not answer, so", "have no leader"),
            (&leaderless, None, "shards 1, 2:", "have no leader. An election"),
            (&only_copy, silent(), "node 3: the node does not answer, so", "take no records"),
        ] {
            let lines = lines(location, fault);
            let expected = format!("{cause} 6 partitions of topics a, b {effect}");
            assert!(lines.len() == 1 && lines[0].starts_with(&expected), "{lines:?}");
        }
    }
}
