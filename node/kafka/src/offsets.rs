//! Looks up offsets by position, time and leader epoch, and deletes records up to an offset.

use kafka_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use kafka_protocol::messages::list_offsets_request::ListOffsetsPartition;
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::offset_for_leader_epoch_request::OffsetForLeaderPartition;
use kafka_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};
use kafka_protocol::messages::{
    DeleteRecordsRequest, DeleteRecordsResponse, ListOffsetsRequest, ListOffsetsResponse,
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse, TopicName,
};
use waymark_node_broker::admin::OffsetSpec;
use waymark_node_broker::logs::Isolation;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::{PartitionId, TopicPartition};

use super::error_codes::{Family, UNSUPPORTED_VERSION, code_of};
use super::turns::{in_turns, topics_in_turns};
use super::{KafkaService, deadline};

/// First version that returns the leader epoch of an offset.
const EPOCHS: i16 = 4;
/// Special timestamps that select a position in the log.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const MAX_TIMESTAMP: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;
/// The offset that makes `DeleteRecords` delete all records.
const HIGH_WATERMARK: i64 = -1;

impl KafkaService {
    pub(super) async fn list_offsets(
        &self,
        asked: ListOffsetsRequest,
        version: i16,
    ) -> ListOffsetsResponse {
        let sizes = asked.topics.iter().map(|topic| topic.partitions.len()).collect();
        let isolation = isolation(asked.isolation_level);
        let topics = asked.topics.into_iter().map(async |topic| {
            let partitions = topic.partitions.iter();
            let found = partitions.map(|it| self.offset_of(&topic.name, it, isolation, version));
            ListOffsetsTopicResponse::default()
                .with_partitions(in_turns(found).await)
                .with_name(topic.name.clone())
        });
        ListOffsetsResponse::default().with_topics(topics_in_turns(sizes, topics).await)
    }

    async fn offset_of(
        &self,
        topic: &TopicName,
        asked: &ListOffsetsPartition,
        isolation: Isolation,
        version: i16,
    ) -> ListOffsetsPartitionResponse {
        let answer =
            ListOffsetsPartitionResponse::default().with_partition_index(asked.partition_index);
        let spec = match asked.timestamp {
            LATEST => OffsetSpec::Latest,
            EARLIEST | EARLIEST_LOCAL => OffsetSpec::Earliest,
            MAX_TIMESTAMP => OffsetSpec::MaxTimestamp,
            // These are positions of newer versions. As times, they would find the first record.
            ..EARLIEST_LOCAL => return answer.with_error_code(UNSUPPORTED_VERSION),
            time => OffsetSpec::AtTime(time),
        };
        let found = async {
            let at = self.partition_of(topic, asked.partition_index).await?;
            self.admin().find_offset(at, spec, isolation, known(asked.current_leader_epoch)).await
        };
        match found.await {
            Ok(found) => {
                let epoch = found.leader_epoch.filter(|_| version >= EPOCHS);
                answer
                    .with_offset(found.offset.unwrap_or(-1))
                    .with_timestamp(found.timestamp_ms.unwrap_or(-1))
                    .with_leader_epoch(epoch.unwrap_or(-1))
            }
            Err(failure) => answer.with_error_code(code_of(&failure, Family::Offsets)),
        }
    }

    pub(super) async fn epoch_ends(
        &self,
        asked: OffsetForLeaderEpochRequest,
        _: i16,
    ) -> OffsetForLeaderEpochResponse {
        let sizes = asked.topics.iter().map(|topic| topic.partitions.len()).collect();
        let topics = asked.topics.into_iter().map(async |topic| {
            let partitions = topic.partitions.iter();
            let ends = partitions.map(|partition| self.epoch_end_of(&topic.topic, partition));
            OffsetForLeaderTopicResult::default()
                .with_partitions(in_turns(ends).await)
                .with_topic(topic.topic.clone())
        });
        OffsetForLeaderEpochResponse::default().with_topics(topics_in_turns(sizes, topics).await)
    }

    async fn epoch_end_of(
        &self,
        topic: &TopicName,
        asked: &OffsetForLeaderPartition,
    ) -> EpochEndOffset {
        let answer = EpochEndOffset::default().with_partition(asked.partition);
        let found = async {
            let at = self.partition_of(topic, asked.partition).await?;
            let own = known(asked.current_leader_epoch);
            self.admin().epoch_end(at, asked.leader_epoch, own).await
        };
        match found.await {
            Ok(Some(end)) => answer.with_leader_epoch(end.epoch).with_end_offset(end.end_offset),
            // The leader knows that the epoch never existed: the client applies its reset policy.
            Ok(None) => answer,
            Err(failure) => answer.with_error_code(code_of(&failure, Family::Offsets)),
        }
    }

    pub(super) async fn delete_records(
        &self,
        asked: DeleteRecordsRequest,
        _: i16,
    ) -> DeleteRecordsResponse {
        let deadline = deadline(asked.timeout_ms);
        let sizes = asked.topics.iter().map(|topic| topic.partitions.len()).collect();
        let topics = asked.topics.into_iter().map(async |topic| {
            let deleted = topic.partitions.iter().map(async |partition| {
                let answer = DeleteRecordsPartitionResult::default()
                    .with_partition_index(partition.partition_index);
                let done = async {
                    let at = self.partition_of(&topic.name, partition.partition_index).await?;
                    // Any other negative offset is out of range: clients use those for "none".
                    let before = Some(partition.offset).filter(|offset| *offset != HIGH_WATERMARK);
                    self.admin().delete_records(at, before, deadline).await
                };
                match done.await {
                    Ok(log_start) => answer.with_low_watermark(log_start),
                    Err(failure) => {
                        // On a timeout code, clients would retry on the same node.
                        let has_moved =
                            matches!(failure.code, FailureCode::NotLeader | FailureCode::NoLeader);
                        let family = if has_moved { Family::Offsets } else { Family::Topics };
                        let code = code_of(&failure, family);
                        answer.with_low_watermark(-1).with_error_code(code)
                    }
                }
            });
            DeleteRecordsTopicResult::default()
                .with_partitions(in_turns(deleted).await)
                .with_name(topic.name.clone())
        });
        DeleteRecordsResponse::default().with_topics(topics_in_turns(sizes, topics).await)
    }

    pub(super) async fn partition_of(
        &self,
        topic: &TopicName,
        partition: i32,
    ) -> Result<TopicPartition, Failure> {
        let topic = self.names.id(&self.guard, topic).await?;
        Ok(TopicPartition { topic, partition: PartitionId(partition) })
    }
}

/// Reads a request's `isolation_level`.
pub(super) fn isolation(level: i8) -> Isolation {
    if level == 1 { Isolation::Committed } else { Isolation::Uncommitted }
}

/// Maps a negative leader epoch, which means "unset", to `None`.
fn known(epoch: i32) -> Option<i32> {
    (epoch >= 0).then_some(epoch)
}
