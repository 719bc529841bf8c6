//! Looks up where the logs of a source begin and end.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use kafka_protocol::messages::ListOffsetsRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use waymark_client_core::TopicPartition;

use super::logs::{CONSUMER, unanswered};
use super::metadata::{SourceLeader, SourceTopic, topic_name};
use super::pool::SourceCluster;
use crate::error::{MirrorError, Result};

/// The most partitions of one request.
const PARTITIONS_AT_ONCE: usize = 1_000;

/// An end of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LogBound {
    Start,
    LastStable,
    HighWatermark,
}

/// An offset in each of some partitions.
pub(crate) type PartitionOffsets = BTreeMap<TopicPartition, i64>;

impl SourceCluster {
    /// Looks up an end of a partition's log.
    pub(crate) async fn log_bound(
        &self,
        leader: &SourceLeader,
        at: &TopicPartition,
        bound: LogBound,
    ) -> Result<i64> {
        let found = self.bounds_at(&leader.address, &[(at.clone(), leader.epoch)], bound).await?;
        found.get(at).copied().ok_or_else(|| unanswered(at))
    }

    /// Looks up that end in every partition of these topics.
    pub(crate) async fn log_bounds(
        &self,
        topics: &[SourceTopic],
        bound: LogBound,
    ) -> Result<PartitionOffsets> {
        let mut by_broker: BTreeMap<&str, Vec<(TopicPartition, i32)>> = BTreeMap::new();
        for topic in topics {
            topic.check()?;
            for number in 0..topic.partitions() {
                let (at, leader) =
                    (TopicPartition::new(topic.name.as_str(), number), topic.leader(number)?);
                by_broker.entry(&leader.address).or_default().push((at, leader.epoch));
            }
        }
        let mut calls = Vec::new();
        for (address, all) in &by_broker {
            calls.extend(
                all.chunks(PARTITIONS_AT_ONCE).map(|some| self.bounds_at(address, some, bound)),
            );
        }
        Ok(try_join_all(calls).await?.into_iter().flatten().collect())
    }

    /// `partitions` are sorted by topic, and each has the epoch of its leader.
    async fn bounds_at(
        &self,
        address: &str,
        partitions: &[(TopicPartition, i32)],
        bound: LogBound,
    ) -> Result<PartitionOffsets> {
        let partition = |(at, epoch): &(TopicPartition, i32)| {
            ListOffsetsPartition::default()
                .with_partition_index(at.partition)
                .with_current_leader_epoch(*epoch)
                .with_timestamp(if bound == LogBound::Start { -2 } else { -1 })
        };
        let topics = partitions.chunk_by(|one, next| one.0.topic == next.0.topic).map(|run| {
            let topic = ListOffsetsTopic::default().with_name(topic_name(&run[0].0.topic));
            topic.with_partitions(run.iter().map(partition).collect())
        });
        let request = ListOffsetsRequest::default()
            .with_replica_id(CONSUMER)
            .with_isolation_level(i8::from(bound == LogBound::LastStable))
            .with_topics(topics.collect());
        let answer = self.call(address, &request, 4..=7).await?;
        let mut offsets = PartitionOffsets::new();
        for topic in &answer.topics {
            for found in &topic.partitions {
                let at = TopicPartition::new(topic.name.as_str(), found.partition_index);
                self.drop_if_misdirected(address, found.error_code);
                MirrorError::check(found.error_code, || format!("list the offsets of {at}"))?;
                offsets.extend((found.offset >= 0).then_some((at, found.offset)));
            }
        }
        let missing = partitions.iter().find(|(at, _)| !offsets.contains_key(at));
        missing.map_or(Ok(()), |(at, _)| Err(unanswered(at))).map(|()| offsets)
    }
}
