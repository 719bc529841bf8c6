//! Lists notes for operators: conditions that deserve attention but leave the cluster healthy.

use std::collections::{BTreeMap, BTreeSet};

use waymark_node_consensus::{NodeReport, Note, enumerated};
use waymark_proto::ids::NodeId;

use super::upgrade::unfinished_upgrade;
use crate::admin::Problem;
use crate::balance::Balancer;
use crate::core::BrokerCore;
use crate::tenants::Tenants;
use crate::topics::message_limit_note;

/// Each node's `cluster.leader_racks`, whose order means nothing.
type RackSettings<'a> = BTreeMap<NodeId, BTreeSet<&'a str>>;

/// Returns the notes of all nodes. Deduplicates by subject, because two nodes may report the
/// same note on a topic or on an address in their list.
pub(crate) fn notes(balancer: &Balancer, tenants: &Tenants) -> Vec<Problem> {
    let core = &balancer.core;
    let reports = core.recent_reports();
    let others = reports.iter().filter_map(|(node, it)| Some((*node, it.kafka_listener?)));
    let listens = others.chain([(core.node, core.consensus.has_kafka_listener())]).collect();
    let settings = reports.iter().map(|(node, it)| (*node, it.auth_settings.as_str()));
    let of_auth = of_auth(&settings.chain([(core.node, core.consensus.auth_settings())]).collect());
    let of_racks = rack_setting_notes(core, &reports);
    let reported = reports.into_values().flat_map(|report| report.notes);
    let notes = core.consensus.notes().into_iter().chain(reported);
    let about: BTreeMap<String, String> =
        notes.map(|Note { subject, message }| (subject, message)).collect();
    let about = about.into_iter().map(|(subject, message)| Problem { subject, message });
    let of_cluster =
        [unfinished_upgrade(core), of_listeners(&listens), of_auth, message_limit_note(core)];
    of_cluster
        .into_iter()
        .flatten()
        .chain(absent_nodes_note(core))
        .chain(tenants.full_tenants_note())
        .chain(balancer.balance_notes())
        .chain(balancer.partition_notes())
        .chain(of_racks.into_iter().flatten())
        .chain(leader_racks_note(balancer))
        .chain(crate::share::missing_authors_note(core))
        .chain(about)
        .collect()
}

/// Names the nodes in `cluster.nodes` that have never joined. A node that once ran alone keeps its
/// own cluster, whatever its list says later.
fn absent_nodes_note(core: &BrokerCore) -> Option<Problem> {
    let absent = core.catalog(|catalog| {
        let listed = core.consensus.listed_nodes();
        Vec::from_iter(listed.filter(|node| catalog.node_phase(*node).is_none()))
    });
    let absent = absent.ok().filter(|absent| !absent.is_empty())?;
    let what = format!(
        "the cluster was formed without {}, so topics may have fewer replicas than you expect",
        enumerated("node", &absent)
    );
    let remedy = "Add the missing nodes as docs/operate/scaling.md describes. If you do not need \
                  the data, you can instead start all nodes with empty data directories";
    let subject = format!("cluster.nodes of node {}", core.node);
    core.consensus.other_members().is_none().then(|| Problem::with_remedy(subject, what, remedy))
}

/// Compares each node's `cluster.leader_racks` with the others', and with the nodes' racks.
fn rack_setting_notes(
    core: &BrokerCore,
    reports: &BTreeMap<NodeId, NodeReport>,
) -> [Option<Problem>; 2] {
    let others = reports.iter().map(|(node, report)| (*node, &report.leader_racks));
    let settings: RackSettings<'_> = others
        .chain([(core.node, &core.options.cluster.leader_racks)])
        .map(|(node, racks)| (node, racks.iter().map(String::as_str).collect()))
        .collect();
    let directory = core.consensus.directory();
    let rack_of = |node| directory.info(node, |info| info.rack.clone());
    let present: Vec<String> = directory.nodes().into_iter().filter_map(rack_of).collect();
    [of_differing_racks(&settings), of_unknown_racks(&settings, &present)]
}

/// Names the shards that cannot be led from `cluster.leader_racks`.
fn leader_racks_note(balancer: &Balancer) -> Option<Problem> {
    let is_outside = |node| balancer.core.consensus.is_outside_leader_racks(node);
    let mut shards = balancer.core.shard_locations();
    shards.retain(|_, location| {
        !location.voters.is_empty() && location.voters.iter().copied().all(is_outside)
    });
    (!shards.is_empty()).then(|| {
        let what = format!(
            "these racks hold no replica of {}, so the leaders are in other racks",
            balancer.describe_shards(&Vec::from_iter(shards.keys().copied()))
        );
        let remedy = "Compare the setting with the racks in `waymark cluster describe`, or \
                      list more racks";
        Problem::with_remedy("cluster.leader_racks".to_owned(), what, remedy)
    })
}

fn of_differing_racks(settings: &RackSettings<'_>) -> Option<Problem> {
    let mut nodes_by_racks: BTreeMap<Vec<&str>, Vec<NodeId>> = BTreeMap::new();
    for (node, racks) in settings {
        nodes_by_racks.entry(racks.iter().copied().collect()).or_default().push(*node);
    }
    let each = nodes_by_racks.iter();
    let each: Vec<_> =
        each.map(|(racks, nodes)| format!("{}: {racks:?}", enumerated("node", nodes))).collect();
    let subject = "settings of cluster.leader_racks".to_owned();
    let what =
        format!("they differ between nodes, and each node uses its own ({})", each.join("; "));
    let remedy = "Use the same release and the same list on all nodes, and do a rolling restart";
    (each.len() > 1).then(|| Problem::with_remedy(subject, what, remedy))
}

fn of_unknown_racks(settings: &RackSettings<'_>, present: &[String]) -> Option<Problem> {
    let mut unknown: BTreeSet<&str> = settings.values().flatten().copied().collect();
    for rack in present {
        unknown.remove(rack.as_str());
    }
    let subject = "racks in cluster.leader_racks".to_owned();
    let racks = enumerated("rack", unknown.iter().map(|rack| format!("{rack:?}")));
    let what = format!("no node is in {racks}");
    let remedy = "Compare the setting with the racks in `waymark cluster describe`";
    (!unknown.is_empty()).then(|| Problem::with_remedy(subject, what, remedy))
}

/// Names the nodes without a Kafka listener, if another node has one.
fn of_listeners(listens: &BTreeMap<NodeId, bool>) -> Option<Problem> {
    let without: Vec<&NodeId> = listens.keys().filter(|node| !listens[node]).collect();
    let is_mixed = !without.is_empty() && without.len() < listens.len();
    let nodes = enumerated("node", without);
    let what = "none is configured, unlike on the other nodes, so Kafka clients cannot use the \
                partitions and groups that are led there";
    let remedy = format!("Set listen.kafka on {nodes} too, and restart");
    is_mixed.then(|| Problem::with_remedy(format!("Kafka listener of {nodes}"), what, remedy))
}

/// Lists each node's settings of `[auth]`, if they differ. Older programs report none.
fn of_auth(settings: &BTreeMap<NodeId, &str>) -> Option<Problem> {
    let mut nodes_by_settings: BTreeMap<&str, Vec<NodeId>> = BTreeMap::new();
    for (node, own) in settings.iter().filter(|(_, own)| !own.is_empty()) {
        nodes_by_settings.entry(own).or_default().push(*node);
    }
    let each = nodes_by_settings.iter();
    let each: Vec<_> =
        each.map(|(own, nodes)| format!("{}: {own}", enumerated("node", nodes))).collect();
    let what = format!(
        "they differ between nodes, so whether a request is allowed depends on the node that \
         receives it ({})",
        each.join("; ")
    );
    let remedy = "Use the same [auth] section on all nodes, and do a rolling restart";
    (each.len() > 1).then(|| Problem::with_remedy("settings of [auth]".to_owned(), what, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_kafka_listener_is_noted_only_if_another_node_has_one() {
        let note = |listens: [bool; 3]| of_listeners(&(1..).map(NodeId).zip(listens).collect());
        assert_eq!([note([true; 3]), note([false; 3])], [None, None]);
        assert_eq!(note([true, false, true]).expect("a note").subject, "Kafka listener of node 2");
    }

    fn rack_settings(lists: [&str; 3]) -> RackSettings<'_> {
        (1..)
            .map(NodeId)
            .zip(lists.map(|list| BTreeSet::from_iter(list.split_whitespace())))
            .collect()
    }

    #[test]
    fn nodes_that_disagree_on_the_leader_racks_are_named() {
        assert_eq!(of_differing_racks(&rack_settings(["a b", "b a", "a b a"])), None);
        let note = of_differing_racks(&rack_settings(["a", "", "a"])).expect("a note");
        assert!(note.message.contains(r#"(node 2: []; nodes 1, 3: ["a"])"#), "{note:?}");
    }

    #[test]
    fn a_leader_rack_without_a_node_is_named() {
        let present = ["a", "b"].map(str::to_owned);
        assert_eq!(of_unknown_racks(&rack_settings(["a", "b", ""]), &present), None);
        let note = of_unknown_racks(&rack_settings(["a B"; 3]), &present).expect("a note");
        assert!(note.message.starts_with(r#"no node is in rack "B"."#), "{note:?}");
    }
}
