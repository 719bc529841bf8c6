//! Lists notes for operators: conditions that deserve attention but leave the cluster healthy.

use std::collections::BTreeMap;

use waymark_node_consensus::{Note, enumerated};
use waymark_proto::ids::NodeId;

use crate::BrokerCore;
use crate::admin::Problem;

impl BrokerCore {
    /// Returns the notes of all nodes. Deduplicates by subject, because two nodes may report the
    /// same note on a topic or on an address in their list.
    pub(crate) fn notes(&self) -> Vec<Problem> {
        let reports = self.recent_reports();
        let others = reports.iter().filter_map(|(node, it)| Some((*node, it.kafka_listener?)));
        let listens = others.chain([(self.node, self.consensus.has_kafka_listener())]).collect();
        let settings = reports.iter().map(|(node, it)| (*node, it.auth_settings.as_str()));
        let of_auth =
            of_auth(&settings.chain([(self.node, self.consensus.auth_settings())]).collect());
        let reported = reports.into_values().flat_map(|report| report.notes);
        let notes = self.consensus.notes().into_iter().chain(reported);
        let about: BTreeMap<String, String> =
            notes.map(|Note { subject, message }| (subject, message)).collect();
        let about = about.into_iter().map(|(subject, message)| Problem { subject, message });
        let of_cluster =
            [self.unfinished_upgrade(), of_listeners(&listens), of_auth, self.message_limit_note()];
        of_cluster
            .into_iter()
            .flatten()
            .chain(self.full_tenants_note())
            .chain(self.balance_notes())
            .chain(self.leader_racks_note())
            .chain(about)
            .collect()
    }

    /// Names the shards that cannot be led from `cluster.leader_racks`.
    fn leader_racks_note(&self) -> Option<Problem> {
        let is_outside = |node| self.consensus.is_outside_leader_racks(node);
        let mut shards = self.shard_locations();
        shards.retain(|_, location| {
            !location.voters.is_empty() && location.voters.iter().copied().all(is_outside)
        });
        (!shards.is_empty()).then(|| {
            let what = format!("these racks hold no replica of {}, so other racks lead there", enumerated("shard", shards.keys()));
            let remedy = "Compare the setting with the racks in `waymark cluster describe`, or name more racks";
            Problem::with_remedy("cluster.leader_racks".to_owned(), what, remedy)
        })
    }
}

/// Names the nodes without a Kafka listener, if another node has one.
fn of_listeners(listens: &BTreeMap<NodeId, bool>) -> Option<Problem> {
    let without: Vec<&NodeId> = listens.keys().filter(|node| !listens[node]).collect();
    let is_mixed = !without.is_empty() && without.len() < listens.len();
    let nodes = enumerated("node", without);
    let what = "there is none, unlike on other nodes, so Kafka's clients cannot use the partitions and groups that are led there";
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
    let what = format!("they differ, so a call's fate depends on its node ({})", each.join("; "));
    let remedy = "Give all nodes the same section [auth], and restart them in turn";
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
}
