//! Tells a leader what a shard knows of its producers. Never changes the state.

use waymark_proto::ids::TopicPartition;

use super::shard::ShardState;

/// What a partition knows of a producer id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ProducerStatus {
    /// The partition has its sequence, also if it has expired.
    Known,
    /// The producer is older than the partition or its last eviction, so it may be anywhere in its
    /// sequence.
    MaybeForgotten,
    /// The producer has never written here, so it begins at sequence 0.
    New,
}

impl ShardState {
    /// Returns what a partition knows of a producer; `None`: no such partition.
    #[must_use]
    pub fn producer_status(&self, at: TopicPartition, producer_id: i64) -> Option<ProducerStatus> {
        let partition = self.partitions.by_id.get(&at)?;
        Some(if partition.producers.contains_key(&producer_id) {
            ProducerStatus::Known
        } else if producer_id < partition.first_new_producer {
            ProducerStatus::MaybeForgotten
        } else {
            ProducerStatus::New
        })
    }

    /// Returns when a producer last appended to a partition, Unix ms, unless it has expired.
    #[must_use]
    pub fn last_append_ms(&self, at: TopicPartition, producer_id: i64) -> Option<i64> {
        let producer = self.partitions.by_id.get(&at)?.producers.get(&producer_id)?;
        (!producer.expired).then_some(producer.last_append_ms)
    }

    /// Returns the number of pairs of producer and partition that have not expired.
    #[must_use]
    pub fn active_producers(&self) -> usize {
        self.partitions.active_producers
    }

    /// Returns the time of the last append of each of those pairs, Unix ms.
    pub fn last_appends_ms(&self) -> impl Iterator<Item = i64> {
        let all = self.partitions.by_id.values().flat_map(|partition| partition.producers.values());
        all.filter(|producer| !producer.expired).map(|producer| producer.last_append_ms)
    }
}
