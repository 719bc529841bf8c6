//! Metadata finds a topic by its name or its id, and creates none unless the node allows it.

use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use uuid::Uuid;

use crate::requester::{fetch, from_offset, topic_name};
use crate::shared_cluster::on_one_node_and_on_three;

fn by_id(id: Uuid) -> MetadataRequest {
    let topic = MetadataRequestTopic::default().with_name(None).with_topic_id(id);
    MetadataRequest::default().with_topics(Some(vec![topic]))
}

#[test]
fn every_node_finds_a_topic_by_its_id_from_version_12_on() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("by-id", 1, &[]).await;
        let id = client.described("by-id").await.topic_id;
        for node in 1..=client.nodes {
            assert_eq!(client.ask(node, by_id(id), 11).await.topics[0].error_code, 42);
            let found = client.ask(node, by_id(id), 12).await.topics.remove(0);
            assert_eq!((found.error_code, found.name), (0, Some(topic_name("by-id"))));
            let unknown = client.ask(node, by_id(Uuid::from_u128(1)), 12).await;
            assert_eq!(unknown.topics[0].error_code, 100);
            let mut read = fetch("", vec![from_offset(0, 0)]);
            read.topics[0].topic_id = Uuid::from_u128(1);
            assert_eq!(client.ask(node, read, 13).await.responses[0].partitions[0].error_code, 100);
        }
    });
}

#[test]
fn asking_for_a_missing_topic_does_not_create_it() {
    on_one_node_and_on_three(async |mut client| {
        // This waits until the cluster is founded.
        client.create_topic("existing", 1, &[]).await;
        let name = Some(topic_name("never-created"));
        let request = MetadataRequest::default()
            .with_topics(Some(vec![MetadataRequestTopic::default().with_name(name.clone())]))
            .with_allow_auto_topic_creation(true);
        for node in 1..=client.nodes {
            assert_eq!(client.ask(node, request.clone(), 12).await.topics[0].error_code, 3);
        }
        let all = client.ask(1, MetadataRequest::default().with_topics(None), 12).await.topics;
        assert!(!all.is_empty() && all.iter().all(|topic| topic.name != name), "{all:?}");
    });
}
