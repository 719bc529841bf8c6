//! Asks for Metadata, and checks that no topic in it has neither an error nor partitions:
//! librdkafka drops the records that wait for such a topic.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use tokio::time::sleep;

use super::super::side_topics::side_topic;
use super::super::translation::failed;
use super::nodes::KafkaNodes;
use crate::readers::Names;

const METADATA: i16 = 12;
/// The pause between two requests of a probe.
const PAUSE: Duration = Duration::from_millis(50);

/// Asks a node for one topic, or for all.
pub(super) async fn metadata(
    nodes: &mut KafkaNodes,
    node: u32,
    topic: Option<TopicName>,
) -> io::Result<MetadataResponse> {
    let wanted = topic.map(|name| vec![MetadataRequestTopic::default().with_name(Some(name))]);
    let request = MetadataRequest::default().with_topics(wanted);
    let answer = nodes.look_up(node, &request, METADATA).await?;
    for topic in answer.topics.iter().filter(|topic| topic.error_code == 0) {
        if topic.partitions.is_empty() {
            let topic = topic.name.as_ref().map(|name| name.as_str());
            tracing::error!(node, topic, "a topic has no error and no partitions");
        }
    }
    Ok(answer)
}

/// Returns the leader epoch that a node reports for the first partition of the client's topic.
pub(crate) async fn reported_epoch(nodes: &mut KafkaNodes, node: u32) -> io::Result<i32> {
    // For a topic that is named, the node would ask the leader first.
    let answer = metadata(nodes, node, None).await?;
    let own = answer.topics.iter().find(|topic| topic.name.as_ref() == Some(&nodes.topic));
    let first = own.and_then(|topic| topic.partitions.first());
    first.map(|partition| partition.leader_epoch).ok_or_else(|| failed("the topic is unknown"))
}

/// Asks one node in turn for the newest temporary topic and for all topics, until `stop` is set.
pub(crate) async fn probe_metadata(
    mut nodes: KafkaNodes,
    node: u32,
    names: &Names,
    stop: &AtomicBool,
) {
    while !stop.load(Ordering::SeqCst) {
        let newest = TopicName(StrBytes::from_string(side_topic(names.newest())));
        for topic in [Some(newest), None] {
            drop(metadata(&mut nodes, node, topic).await);
        }
        sleep(PAUSE).await;
    }
}
