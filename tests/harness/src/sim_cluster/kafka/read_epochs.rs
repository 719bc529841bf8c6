//! What a reader concludes from leader epochs (KIP-320). At each new leader, Java, librdkafka and
//! franz-go ask where the epoch of their last batch ends. If that is before their position they go
//! back there, and if the leader does not know it they reset: either repeats or loses records.

use std::collections::BTreeMap;

use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::{ApiKey, BrokerId, OffsetForLeaderEpochRequest};

use super::super::translation::number;
use super::nodes::{KafkaNodes, Leader};

const OFFSET_FOR_LEADER_EPOCH: i16 = 4;

/// The last batch that a reader has taken from a partition.
#[derive(Debug, Clone, Copy)]
struct LastBatch {
    next_offset: u64,
    epoch: i32,
    /// The newest leader epoch in which a leader has confirmed the batch.
    confirmed_in: i32,
}

/// The last batch of each partition.
#[derive(Debug, Default)]
pub(super) struct ReadEpochs(BTreeMap<u32, LastBatch>);

impl ReadEpochs {
    pub(super) fn note(&mut self, partition: u32, next_offset: u64, epoch: i32) {
        let known = self.0.get(&partition).map_or(epoch, |last| last.confirmed_in);
        self.0.insert(partition, LastBatch { next_offset, epoch, confirmed_in: known.max(epoch) });
    }
}

/// Returns whether the reader may fetch from this leader, which it asks first if it is a new one.
pub(super) async fn confirm_position(
    nodes: &mut KafkaNodes,
    partition: u32,
    position: u64,
    leader: Leader,
) -> bool {
    // A position that no fetch has led to has no epoch.
    let is_due =
        |last: &LastBatch| last.next_offset == position && last.confirmed_in < leader.epoch;
    let Some(last) = nodes.read_epochs.0.get(&partition).copied().filter(is_due) else {
        return true;
    };
    let wanted = OffsetForLeaderPartition::default()
        .with_partition(number(partition))
        .with_current_leader_epoch(leader.epoch)
        .with_leader_epoch(last.epoch);
    let topic = OffsetForLeaderTopic::default()
        .with_topic(nodes.topic.clone())
        .with_partitions(vec![wanted]);
    let request = OffsetForLeaderEpochRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_topics(vec![topic]);
    let Ok(answer) = nodes.call(leader.node, &request, OFFSET_FOR_LEADER_EPOCH).await else {
        return false;
    };
    let end = &answer.topics[0].partitions[0];
    if end.error_code != 0 {
        nodes.note_error(ApiKey::OffsetForLeaderEpoch, end.error_code);
        return false;
    }
    if end.leader_epoch < 0 || end.end_offset < position.cast_signed() {
        tracing::error!(partition, position, end.end_offset, "a reader was sent back by its epoch");
    }
    nodes.read_epochs.0.insert(partition, LastBatch { confirmed_in: leader.epoch, ..last });
    true
}
