//! Reads a mirror's copy as any client would.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use waymark_client_core::{
    Client, ConsumerConfig, Error, MirrorTopic, OffsetSpec, StartAt, TopicPartition,
};

use super::source_broker::GROUP;
use super::source_log::SourceLog;

/// The bounds and the committed values of a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LogContents {
    pub(crate) start: i64,
    pub(crate) end: i64,
    pub(crate) values: BTreeMap<i64, Bytes>,
}

impl LogContents {
    pub(crate) fn of(log: &SourceLog) -> Self {
        Self { start: log.start, end: log.end, values: log.values.clone() }
    }

    pub(crate) fn append(&mut self, value: Bytes) {
        self.values.insert(self.end, value);
        self.end += 1;
    }

    /// Says how a copy differs from this log.
    pub(crate) fn difference(&self, copy: &Self) -> Option<String> {
        let mut offsets = self.values.keys().chain(copy.values.keys());
        let differing = offsets.find(|offset| self.values.get(offset) != copy.values.get(offset));
        let (theirs, ours) = (self.start..self.end, copy.start..copy.end);
        (self != copy).then(|| {
            format!("the copy of {theirs:?} has {ours:?}, and another value at {differing:?}")
        })
    }
}

pub(crate) async fn bound(client: &Client, topic: &str, spec: OffsetSpec) -> Result<i64, Error> {
    let listed = client.admin().list_offsets([TopicPartition::new(topic, 0)], spec).await?;
    Ok(listed[0].offset.unwrap_or_default())
}

/// Reads no value unless the log has the expected bounds, and so keeps its start.
pub(crate) async fn contents(
    client: &Client,
    topic: &str,
    expected: &LogContents,
) -> Result<LogContents, Error> {
    let start = bound(client, topic, OffsetSpec::Earliest).await?;
    let end = bound(client, topic, OffsetSpec::Latest).await?;
    let (at, mut values) = (TopicPartition::new(topic, 0), BTreeMap::new());
    if (start, end) != (expected.start, expected.end) {
        return Ok(LogContents { start, end, values });
    }
    let consumer = client.consumer(ConsumerConfig::default().enable_auto_commit(false))?;
    consumer.assign_from([at.clone()], StartAt::Offset(start)).await?;
    while consumer.position(at.clone())? < end {
        let records = consumer.poll(Duration::from_millis(200)).await?.into_iter();
        values.extend(records.map(|record| (record.offset, record.value.unwrap_or_default())));
    }
    consumer.close(Duration::from_secs(1)).await?;
    Ok(LogContents { start, end, values })
}

/// Returns the group's one committed offset.
pub(crate) async fn committed(client: &Client) -> Result<Option<i64>, Error> {
    let offsets = client.admin().list_group_offsets(GROUP).await?;
    Ok(offsets.first().map(|commit| commit.position.offset))
}

pub(crate) async fn status(
    client: &Client,
    topic: &str,
) -> Result<MirrorTopic, Box<dyn std::error::Error>> {
    let listed = client.admin().mirror_status().await?.topics;
    Ok(listed.into_iter().find(|listed| listed.name == topic).ok_or("the topic is no mirror")?)
}
