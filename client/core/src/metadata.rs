//! The client's view of the cluster: nodes, topics, partitions and their leaders. Merges responses
//! and hints in any order and keeps the newest; never performs a call and never waits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::Instant;
use waymark_proto::ids::ClusterId;
use waymark_proto::v1 as wire;

/// The last known leader of a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Leadership {
    /// `None` during an election.
    pub(crate) node: Option<i32>,
    /// Increases with every leader change. Updates with an older epoch are ignored.
    pub(crate) epoch: i32,
}

/// A topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct TopicView {
    pub(crate) name: Arc<str>,
    pub(crate) id: [u8; 16],
    /// Leaders, indexed by partition number.
    pub(crate) partitions: Vec<Leadership>,
}

/// A metadata response, converted to the client's types.
#[derive(Debug, Clone, Default)]
pub(crate) struct MetadataAnswer {
    /// The address of the node that answered.
    pub(crate) answered_by: Arc<str>,
    pub(crate) version: i64,
    pub(crate) cluster: Option<ClusterId>,
    pub(crate) nodes: BTreeMap<i32, Arc<str>>,
    pub(crate) topics: Vec<TopicView>,
    /// Topics that do not exist or may not be described, each with the node's failure.
    pub(crate) missing: Vec<(Arc<str>, wire::Failure)>,
    /// Topics that the node cannot currently describe, with the reason. Their cache entries stay.
    pub(crate) unavailable: Vec<(Arc<str>, wire::Failure)>,
}

#[derive(Debug, Default)]
struct KnownTopics {
    /// The address of the node that reported `nodes`.
    answered_by: Arc<str>,
    version: i64,
    nodes: BTreeMap<i32, Arc<str>>,
    topics: BTreeMap<Arc<str>, TopicView>,
    names: BTreeMap<[u8; 16], Arc<str>>,
    wanted: BTreeSet<Arc<str>>,
    /// Why a topic that was in use may no longer be described.
    denials: BTreeMap<Arc<str>, wire::Failure>,
    /// The number of merged responses. Coalesces refreshes: a refresh requested before the latest
    /// response is skipped.
    answers: u64,
    read_at: Option<Instant>,
}

/// The metadata cache. Every method holds its single lock briefly.
#[derive(Debug, Default)]
pub(crate) struct Metadata {
    known: Mutex<KnownTopics>,
}

impl Metadata {
    /// Merges a response. Returns `false`, and changes nothing, if the cache is newer.
    pub(crate) fn merge(&self, snapshot: MetadataAnswer) -> bool {
        let mut known = self.known.lock();
        if snapshot.version < known.version {
            return false;
        }
        known.version = snapshot.version;
        if !snapshot.nodes.is_empty() {
            (known.nodes, known.answered_by) = (snapshot.nodes, snapshot.answered_by);
        }
        for mut topic in snapshot.topics {
            if let Some(old) = known.topics.get(&topic.name).filter(|old| old.id == topic.id) {
                for (new, old) in topic.partitions.iter_mut().zip(&old.partitions) {
                    if new.epoch < old.epoch {
                        *new = *old;
                    }
                }
            }
            known.denials.remove(&topic.name);
            known.names.insert(topic.id, Arc::clone(&topic.name));
            known.topics.insert(Arc::clone(&topic.name), topic);
        }
        for (name, failure) in snapshot.missing {
            let was_known = known.topics.remove(&name).is_some();
            known.wanted.remove(&name);
            let was_denied = known.denials.remove(&name).is_some();
            if (was_known || was_denied) && failure.code() == wire::FailureCode::PermissionDenied {
                known.denials.insert(name, failure);
            }
        }
        known.answers += 1;
        known.read_at = Some(Instant::now());
        true
    }

    /// Applies a leader hint from a refusal, unless its epoch is stale.
    pub(crate) fn apply_hint(&self, topic: &[u8], partition: i32, hint: &wire::LeaderHint) {
        let mut known = self.known.lock();
        let node = hint.node_id;
        if let Some(address) = grpc_address(&hint.endpoints) {
            known.nodes.entry(node).or_insert(address);
        }
        let name = <[u8; 16]>::try_from(topic).ok().and_then(|id| known.names.get(&id).cloned());
        let topic = name.and_then(|name| known.topics.get_mut(&name));
        let slot =
            topic.and_then(|topic| topic.partitions.get_mut(usize::try_from(partition).ok()?));
        if let Some(slot) = slot.filter(|slot| hint.leader_epoch >= slot.epoch) {
            *slot = Leadership { node: Some(node), epoch: hint.leader_epoch };
        }
    }

    /// Clears an unresponsive node's leaderships, which forces a lookup before the next attempt.
    pub(crate) fn forget_leaderships_of(&self, node: i32) {
        let mut known = self.known.lock();
        for topic in known.topics.values_mut() {
            for slot in topic.partitions.iter_mut().filter(|slot| slot.node == Some(node)) {
                slot.node = None;
            }
        }
    }

    pub(crate) fn topic(&self, name: &str) -> Option<TopicView> {
        self.known.lock().topics.get(name).cloned()
    }

    /// Returns whether the cache has a topic with this name and id.
    pub(crate) fn is_known_as(&self, topic: &str, id: &[u8; 16]) -> bool {
        self.known.lock().topics.get(topic).is_some_and(|view| view.id == *id)
    }

    /// Returns the refusal that has removed a topic from the cache, if that was a denial.
    pub(crate) fn denial(&self, topic: &str) -> Option<wire::Failure> {
        self.known.lock().denials.get(topic).cloned()
    }

    pub(crate) fn leader(&self, topic: &str, partition: i32) -> Option<Leadership> {
        let known = self.known.lock();
        known.topics.get(topic)?.partitions.get(usize::try_from(partition).ok()?).copied()
    }

    pub(crate) fn address(&self, node: i32) -> Option<Arc<str>> {
        self.known.lock().nodes.get(&node).cloned()
    }

    pub(crate) fn node_at(&self, address: &str) -> Option<i32> {
        let known = self.known.lock();
        known.nodes.iter().find(|(_, own)| ***own == *address).map(|(node, _)| *node)
    }

    pub(crate) fn answered_by(&self) -> Arc<str> {
        Arc::clone(&self.known.lock().answered_by)
    }

    pub(crate) fn addresses(&self) -> Vec<Arc<str>> {
        self.known.lock().nodes.values().cloned().collect()
    }

    /// Remembers a topic, so that every refresh asks for it.
    pub(crate) fn add_topic(&self, topic: &Arc<str>) {
        self.known.lock().wanted.insert(Arc::clone(topic));
    }

    pub(crate) fn topics_in_use(&self) -> Vec<Arc<str>> {
        self.known.lock().wanted.iter().cloned().collect()
    }

    pub(crate) fn answers(&self) -> u64 {
        self.known.lock().answers
    }

    pub(crate) fn read_at(&self) -> Option<Instant> {
        self.known.lock().read_at
    }
}

/// Returns a node's gRPC address.
pub(crate) fn grpc_address(endpoints: &[wire::Endpoint]) -> Option<Arc<str>> {
    let grpc =
        endpoints.iter().find(|e| e.protocol.is_empty() || e.protocol.eq_ignore_ascii_case("grpc"));
    grpc.map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn snapshot(version: i64, node: i32, epoch: i32) -> MetadataAnswer {
        MetadataAnswer {
            version,
            nodes: [(node, "a:1".into())].into(),
            topics: vec![TopicView {
                name: "t".into(),
                id: [7; 16],
                partitions: vec![Leadership { node: Some(node), epoch }],
            }],
            ..MetadataAnswer::default()
        }
    }

    fn hint(node_id: i32, leader_epoch: i32) -> wire::LeaderHint {
        wire::LeaderHint { node_id, leader_epoch, ..wire::LeaderHint::default() }
    }

    #[test]
    fn an_answer_older_than_what_is_known_changes_nothing() {
        let metadata = Metadata::default();
        assert!(metadata.merge(snapshot(5, 1, 1)));
        assert!(!metadata.merge(snapshot(4, 2, 2)));
        assert_eq!(metadata.leader("t", 0).unwrap().node, Some(1));
    }

    #[test]
    fn a_leader_of_an_older_epoch_is_ignored_even_in_a_newer_answer() {
        let metadata = Metadata::default();
        metadata.merge(snapshot(1, 1, 9));
        metadata.merge(snapshot(2, 2, 8));
        assert_eq!(metadata.leader("t", 0), Some(Leadership { node: Some(1), epoch: 9 }));
    }

    #[test]
    fn a_hint_moves_a_leader_forward_only() {
        let metadata = Metadata::default();
        metadata.merge(snapshot(1, 1, 5));
        metadata.apply_hint(&[7; 16], 0, &hint(3, 4));
        assert_eq!(metadata.leader("t", 0).unwrap().node, Some(1));
        metadata.apply_hint(&[7; 16], 0, &hint(3, 6));
        assert_eq!(metadata.leader("t", 0).unwrap().node, Some(3));
    }

    #[test]
    fn a_recreated_topic_starts_its_epochs_anew() {
        let metadata = Metadata::default();
        metadata.merge(snapshot(1, 1, 9));
        let mut recreated = snapshot(2, 2, 0);
        recreated.topics[0].id = [8; 16];
        metadata.merge(recreated);
        assert_eq!(metadata.leader("t", 0).unwrap().node, Some(2));
    }

    #[test]
    fn a_suspected_node_leads_nothing_until_it_is_named_again() {
        let metadata = Metadata::default();
        metadata.merge(snapshot(1, 1, 3));
        metadata.forget_leaderships_of(1);
        assert_eq!(metadata.leader("t", 0).unwrap().node, None);
        metadata.merge(snapshot(1, 1, 3));
        assert_eq!(metadata.leader("t", 0).unwrap().node, Some(1));
    }
}
