//! Reads a mirror's copy as any client would.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use waymark_client::{
    Client, ConsumerConfig, Error, MirrorState, OffsetSpec, StartAt, TopicPartition,
};

use super::source_broker::GROUP;
use super::source_log::SourceLog;

/// The bounds and the committed values of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LogContents {
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) values: BTreeMap<i64, Bytes>,
}

impl LogContents {
    pub(super) fn of(log: &SourceLog) -> Self {
        Self { start: log.start, end: log.end, values: log.values.clone() }
    }

    /// Says how a copy differs from this log.
    pub(super) fn difference(&self, copy: &Self) -> Option<String> {
        let mut offsets = self.values.keys().chain(copy.values.keys());
        let differing = offsets.find(|offset| self.values.get(offset) != copy.values.get(offset));
        let (theirs, ours) = (self.start..self.end, copy.start..copy.end);
        (self != copy).then(|| {
            format!("the copy of {theirs:?} has {ours:?}, and another value at {differing:?}")
        })
    }
}

pub(super) async fn bound(client: &Client, topic: &str, spec: OffsetSpec) -> Result<i64, Error> {
    let listed = client.admin().list_offsets([TopicPartition::new(topic, 0)], spec).await?;
    Ok(listed[0].offset.unwrap_or_default())
}

pub(super) async fn contents(client: &Client, topic: &str) -> Result<LogContents, Error> {
    let start = bound(client, topic, OffsetSpec::Earliest).await?;
    let end = bound(client, topic, OffsetSpec::Latest).await?;
    let (at, mut values) = (TopicPartition::new(topic, 0), BTreeMap::new());
    let consumer = client.consumer(ConsumerConfig::default().enable_auto_commit(false))?;
    consumer.assign_from([at.clone()], StartAt::Offset(start)).await?;
    while consumer.position(at.clone())? < end {
        let records = consumer.poll(Duration::from_millis(200)).await?.into_iter();
        values.extend(records.map(|record| (record.offset, record.value.unwrap_or_default())));
    }
    Ok(LogContents { start, end, values })
}

/// Returns the group's one committed offset.
pub(super) async fn committed(client: &Client) -> Result<Option<i64>, Error> {
    let offsets = client.admin().list_group_offsets(GROUP).await?;
    Ok(offsets.first().map(|commit| commit.position.offset))
}

/// Returns a topic's state, and its lag in milliseconds.
pub(super) async fn status(client: &Client, topic: &str) -> Result<(MirrorState, i64), Error> {
    let status = client.admin().mirror_status().await?;
    let found = status.topics.into_iter().find(|listed| listed.name == topic);
    Ok(found.map_or((MirrorState::Unknown, 0), |topic| (topic.state, topic.lag_ms.unwrap_or(0))))
}
