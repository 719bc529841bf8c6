//! What the released descriptions of topics and settings leave out: offsets, sizes, shards,
//! defaults and help.

use waymark_macros::boxed_body;
use waymark_proto::v1 as wire;

use super::Admin;
use super::topics::service;
use crate::error::Result;
use crate::rpc::topic_ref;
use crate::server_error::check;

/// A partition with its replicas and its log.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct PartitionStatus {
    /// Its number.
    pub partition: i32,
    /// The shard that holds it; `None` if the node is too old to tell.
    pub shard: Option<i32>,
    /// The node that leads it; `None` during an election.
    pub leader: Option<i32>,
    /// Nodes with a vote.
    pub voters: Vec<i32>,
    /// The voters that are in sync.
    pub in_sync: Vec<i32>,
    /// The voters that are unreachable.
    pub offline: Vec<i32>,
    /// The nodes that are about to get a vote.
    pub learners: Vec<i32>,
    /// The first offset of its log; `None` if its leader did not answer.
    pub log_start: Option<i64>,
    /// The offset after its last record; `None` likewise.
    pub log_end: Option<i64>,
    /// Bytes on one replica's disk; `None` likewise.
    pub bytes: Option<i64>,
}

/// All settings of a topic, or the selected ones.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct TopicSettings {
    /// Rises with every change. Pass it as the expected version for a conditional change.
    pub version: i64,
    /// By key.
    pub settings: Vec<TopicSetting>,
}

/// A setting with its documentation.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct TopicSetting {
    /// Kafka's name.
    pub key: String,
    /// The value in effect.
    pub value: Option<String>,
    /// Whether the topic or group sets it, or else has the default.
    pub is_set: bool,
    /// The value that holds unless one is set.
    pub default: String,
    /// Whether it cannot be changed.
    pub read_only: bool,
    /// The legal values.
    pub legal: String,
    /// The unit of a number.
    pub unit: String,
    /// What it does.
    pub help: String,
}

impl TopicSettings {
    /// Returns the value of a key.
    #[must_use]
    pub fn value(&self, key: &str) -> Option<&str> {
        self.settings.iter().find(|setting| setting.key == key)?.value.as_deref()
    }
}

impl Admin {
    /// Returns the partitions of each topic, in the order of their numbers.
    ///
    /// # Errors
    /// When no node answers in time; each topic has its own outcome.
    #[boxed_body]
    pub async fn partition_statuses(
        &self,
        topics: &[String],
    ) -> Result<Vec<Result<Vec<PartitionStatus>>>> {
        let topics = topics.iter().map(|name| topic_ref(name)).collect();
        self.each("describing topics", topics, |link, timeout, topics| async move {
            let call = link.call(wire::DescribeTopicsRequest { topics }, timeout);
            let answer = link.answer(service(&link).describe_topics(call).await)?;
            let outcome = |topic: wire::TopicDescription| {
                check(topic.failure.as_ref())?;
                Ok(topic.partitions.into_iter().map(status).collect())
            };
            Ok(answer.topics.into_iter().map(outcome).collect())
        })
        .await
    }

    /// Returns these settings of each topic; no keys mean all.
    ///
    /// # Errors
    /// When no node answers in time; each topic has its own outcome.
    #[boxed_body]
    pub async fn topic_settings(
        &self,
        topics: &[String],
        keys: &[&str],
    ) -> Result<Vec<Result<TopicSettings>>> {
        let topics = topics.iter().map(|name| topic_ref(name)).collect();
        self.each("describing settings", topics, |link, timeout, topics| async move {
            let keys = keys.iter().map(|key| (*key).to_owned()).collect();
            let call = link.call(wire::DescribeConfigsRequest { topics, keys }, timeout);
            let answer = link.answer(service(&link).describe_configs(call).await)?;
            let outcome = |topic: wire::TopicConfigs| {
                check(topic.failure.as_ref())?;
                let settings = topic.entries.into_iter().map(setting).collect();
                Ok(TopicSettings { version: topic.version, settings })
            };
            Ok(answer.topics.into_iter().map(outcome).collect())
        })
        .await
    }
}

fn status(it: wire::PartitionDescription) -> PartitionStatus {
    PartitionStatus {
        partition: it.partition,
        shard: Some(it.shard).filter(|shard| *shard > 0),
        leader: it.leader,
        voters: it.voters,
        in_sync: it.in_sync,
        offline: it.offline,
        learners: it.learners,
        log_start: it.log_start_offset,
        log_end: it.high_watermark,
        bytes: it.size_bytes,
    }
}

pub(super) fn setting(it: wire::ConfigEntry) -> TopicSetting {
    TopicSetting {
        is_set: it.source() == wire::ConfigSource::Topic,
        key: it.key,
        value: it.value,
        default: it.default_value,
        read_only: it.read_only,
        legal: it.range,
        unit: it.unit,
        help: it.doc,
    }
}
