//! The brokers, topics and leaders of a source.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::future::join_all;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse, TopicName};
use kafka_protocol::protocol::StrBytes;
use waymark_proto::ids::TopicId;

use super::pool::{METADATA_VERSIONS, SourceCluster};
use crate::error::{MirrorError, Result};

/// What one broker knows of its cluster.
#[derive(Debug, Clone, Default)]
pub(crate) struct SourceMetadata {
    pub(crate) cluster_id: String,
    pub(crate) topics: BTreeMap<String, SourceTopic>,
}

/// A topic of the source.
#[derive(Debug, Clone, Default)]
pub(crate) struct SourceTopic {
    pub(crate) name: String,
    /// Why the broker does not describe it.
    pub(crate) error: Option<ResponseError>,
    /// `None` before Kafka 2.8.
    pub(crate) id: Option<TopicId>,
    /// By partition; `None` during an election.
    pub(crate) leaders: Vec<Option<SourceLeader>>,
}

/// The leader of a partition. Calls name its epoch, so that they fail after any election.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SourceLeader {
    pub(crate) address: Arc<str>,
    /// -1 if the source has none.
    pub(crate) epoch: i32,
}

pub(super) fn topic_name(name: &str) -> TopicName {
    TopicName(StrBytes::from_string(name.to_owned()))
}

pub(super) fn address_of(host: &str, port: i32) -> String {
    let is_bare_ipv6 = host.contains(':') && !host.starts_with('[');
    if is_bare_ipv6 { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl SourceTopic {
    /// Fails with the error that the broker has given instead of a description.
    pub(crate) fn check(&self) -> Result<()> {
        let what = || format!("describe topic {}", self.name);
        self.error.map_or(Ok(()), |code| Err(MirrorError::Source { what: what(), code }))
    }

    /// Returns whether the topic has another id than this one, if both are known.
    pub(crate) fn is_other_than(&self, id: Option<TopicId>) -> bool {
        self.id.zip(id).is_some_and(|(now, before)| now != before)
    }

    pub(crate) fn partitions(&self) -> i32 {
        i32::try_from(self.leaders.len()).unwrap_or(i32::MAX)
    }

    pub(crate) fn leader(&self, partition: i32) -> Result<&SourceLeader> {
        self.check()?;
        let known = usize::try_from(partition).ok().and_then(|index| self.leaders.get(index));
        known.and_then(Option::as_ref).ok_or_else(|| {
            MirrorError::NotYet(format!("{}/{partition} has no leader at the source", self.name))
        })
    }
}

impl SourceCluster {
    /// Describes these topics, or else all that the mirror's user may see.
    pub(crate) async fn metadata(&self, names: Option<&[String]>) -> Result<SourceMetadata> {
        let named =
            |name: &String| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let request = MetadataRequest::default()
            .with_topics(names.map(|names| names.iter().map(named).collect()))
            .with_allow_auto_topic_creation(false);
        let answer = self.call_any(&request, METADATA_VERSIONS).await?;
        let (metadata, brokers) = read(&answer);
        *self.brokers.lock() = brokers;
        Ok(metadata)
    }

    /// Describes all topics as each broker knows them that answers.
    pub(crate) async fn metadata_of_each_broker(&self) -> Vec<SourceMetadata> {
        let request =
            MetadataRequest::default().with_topics(None).with_allow_auto_topic_creation(false);
        let brokers = self.brokers.lock().clone();
        let answers = brokers.iter().map(|broker| self.call(broker, &request, METADATA_VERSIONS));
        join_all(answers).await.iter().flatten().map(|answer| read(answer).0).collect()
    }

    /// Describes one topic.
    pub(crate) async fn topic(&self, name: &str) -> Result<SourceTopic> {
        let topic = self.metadata(Some(&[name.to_owned()])).await?.topics.remove(name);
        topic.ok_or_else(|| MirrorError::NotYet(format!("the source did not describe {name}")))
    }
}

/// Returns the topics, and the addresses of the brokers.
fn read(answer: &MetadataResponse) -> (SourceMetadata, Vec<String>) {
    let each =
        answer.brokers.iter().map(|one| (one.node_id.0, address_of(&one.host, one.port).into()));
    let brokers: BTreeMap<i32, Arc<str>> = each.collect();
    let topics = answer.topics.iter().map(|topic| described(topic, &brokers));
    let metadata = SourceMetadata {
        cluster_id: answer.cluster_id.as_deref().unwrap_or_default().to_owned(),
        topics: topics.map(|topic| (topic.name.clone(), topic)).collect(),
    };
    (metadata, brokers.values().map(ToString::to_string).collect())
}

fn described(topic: &MetadataResponseTopic, brokers: &BTreeMap<i32, Arc<str>>) -> SourceTopic {
    let mut leaders = vec![None; topic.partitions.len()];
    for partition in &topic.partitions {
        let index = usize::try_from(partition.partition_index).ok();
        if let Some(leader) = index.and_then(|index| leaders.get_mut(index)) {
            let address = brokers.get(&partition.leader_id.0).cloned();
            *leader =
                address.map(|address| SourceLeader { address, epoch: partition.leader_epoch });
        }
    }
    SourceTopic {
        name: topic.name.as_ref().map(|name| name.to_string()).unwrap_or_default(),
        error: ResponseError::try_from_code(topic.error_code),
        id: (!topic.topic_id.is_nil()).then(|| TopicId(topic.topic_id.into_bytes())),
        leaders,
    }
}
