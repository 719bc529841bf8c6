//! Topic creation, as Kafka's tools request it.

use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;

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
fn a_topic_that_wants_compaction_is_refused_with_the_reason() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("founded", 1, &[]).await;
        let compact = CreatableTopicConfig::default()
            .with_name(text("cleanup.policy"))
            .with_value(Some(text("compact")));
        let refused = send(&mut client, new_topic("schemas").with_configs(vec![compact])).await;
        let why = refused.error_message.unwrap_or_default();
        assert_eq!(refused.error_code, 40);
        assert!(why.contains("compaction is not supported"), "{why:?}");
    });
}
