//! Topic creation, as Kafka's tools request it.

use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;

use crate::requester::{Requester, create, new_topic, text};
use crate::shared_cluster::on_one_node_and_on_three;

async fn send(client: &mut Requester, topic: CreatableTopic) -> CreatableTopicResult {
    client.ask(1, create(topic), 7).await.topics.remove(0)
}

#[test]
fn a_topic_is_made_once_with_the_clusters_defaults() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("founded", 1, &[]).await;
        let made = send(&mut client, new_topic("defaults")).await;
        let nodes = i16::try_from(client.nodes).unwrap();
        assert_eq!((made.error_code, made.replication_factor), (0, nodes), "{made:?}");
        assert!(made.num_partitions > 0);
        let settings = made.configs.expect("a new topic tells its settings");
        let kept = settings.iter().find(|entry| &*entry.name == "retention.ms").expect("a setting");
        assert_eq!((kept.value.as_deref(), kept.config_source), (Some("604800000"), 5));
        assert_eq!(send(&mut client, new_topic("defaults")).await.error_code, 36);
    });
}

#[test]
fn a_policy_that_does_not_exist_is_refused_with_the_legal_ones() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("founded", 1, &[("cleanup.policy", "compact")]).await;
        let wrong = CreatableTopicConfig::default()
            .with_name(text("cleanup.policy"))
            .with_value(Some(text("compacted")));
        let refused = send(&mut client, new_topic("schemas").with_configs(vec![wrong])).await;
        let why = refused.error_message.unwrap_or_default();
        assert_eq!(refused.error_code, 40);
        assert!(why.contains("delete, compact, or both"), "{why:?}");
    });
}

#[test]
fn settings_that_only_tune_kafka_are_stored_and_read_back() {
    on_one_node_and_on_three(async |mut client| {
        let given = [
            ("flush.messages", "1"),
            ("compression.type", "lz4"),
            ("unclean.leader.election.enable", "False"),
        ];
        client.create_topic("tuned", 1, &given).await;
        let resource = DescribeConfigsResource::default()
            .with_resource_type(2)
            .with_resource_name(text("tuned"));
        let request = DescribeConfigsRequest::default()
            .with_resources(vec![resource.with_configuration_keys(None)]);
        let settings = client.ask(1, request, 4).await.results.remove(0).configs;
        for (key, value) in given {
            let read = settings.iter().find(|entry| &*entry.name == key).expect(key);
            assert_eq!(
                (read.value.as_deref(), read.config_source),
                (Some(&*value.to_lowercase()), 1)
            );
        }
    });
}
