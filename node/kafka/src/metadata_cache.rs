//! Caches the encoded Metadata response for all topics. Consoles and consumers of patterns request
//! it again and again, and its cost grows with the number of partitions in the cluster.

use std::collections::BTreeMap;

use kafka_protocol::messages::metadata_response::MetadataResponseBroker;
use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

use super::response::Response;
use super::topic_names::KnownTopic;

/// In-sync replicas change without a new metadata version, so a response also expires.
const MAX_AGE: Duration = Duration::from_secs(1);

/// The latest response for each version of the request.
#[derive(Debug, Default)]
pub(super) struct MetadataCache(Mutex<BTreeMap<i16, CachedResponse>>);

/// The state from which a response is built.
#[derive(Debug, PartialEq)]
pub(super) struct MetadataKey {
    pub(super) metadata_version: i64,
    pub(super) operations: Operations,
    pub(super) brokers: Vec<MetadataResponseBroker>,
    /// The version rises a moment after the catalog changes, but a client that has created a topic
    /// must find it at once. Clients also differ in the topics that they see, and in their rights.
    pub(super) topics: Vec<(KnownTopic, i32)>,
}

/// The authorized operations that a response shows.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(super) struct Operations {
    /// Whether the client has asked for those of topics.
    pub(super) of_topics: bool,
    pub(super) of_the_cluster: i32,
}

#[derive(Debug)]
struct CachedResponse {
    key: MetadataKey,
    built_at: Instant,
    response: Response,
}

impl MetadataCache {
    pub(super) fn get(&self, version: i16, key: &MetadataKey) -> Option<Response> {
        let mut responses = self.0.lock();
        responses.retain(|_, cached| cached.key == *key && cached.built_at.elapsed() < MAX_AGE);
        responses.get(&version).map(|cached| cached.response.clone())
    }

    pub(super) fn insert(&self, version: i16, key: MetadataKey, response: Response) {
        self.0.lock().insert(version, CachedResponse { key, built_at: Instant::now(), response });
    }
}

#[cfg(test)]
mod tests {
    use waymark_proto::ids::TopicId;

    use super::*;

    fn key() -> MetadataKey {
        MetadataKey {
            metadata_version: 1,
            operations: Operations::default(),
            brokers: Vec::new(),
            topics: Vec::new(),
        }
    }

    fn cache_with_version_12() -> MetadataCache {
        let cache = MetadataCache::default();
        cache.insert(12, key(), Response { header: 1, pieces: vec!["encoded".into()] });
        cache
    }

    #[tokio::test(start_paused = true)]
    async fn a_response_serves_requests_of_its_version_until_it_expires() {
        let cache = cache_with_version_12();
        assert!(cache.get(9, &key()).is_none());
        assert_eq!(cache.get(12, &key()).unwrap().pieces, ["encoded"]);
        tokio::time::advance(MAX_AGE).await;
        assert!(cache.get(12, &key()).is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn a_change_of_leaders_nodes_or_topics_invalidates_a_response_at_once() {
        let topic = KnownTopic { id: TopicId([1; 16]), partitions: 3 };
        for changed in [
            MetadataKey { metadata_version: 2, ..key() },
            MetadataKey { brokers: vec![MetadataResponseBroker::default()], ..key() },
            MetadataKey { topics: vec![(topic, 0)], ..key() },
        ] {
            assert!(cache_with_version_12().get(12, &changed).is_none(), "{changed:?}");
        }
    }
}
