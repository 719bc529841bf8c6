//! Fits the state in a backup to the records that the backup has lost. No entry calls this.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use waymark_proto::batch::filler;
use waymark_proto::batch::header::field;
use waymark_proto::ids::TopicPartition;

use crate::partition::Partition;
use crate::shard::ShardState;
use crate::tiering::Bundle;
use crate::transactions::{PartitionTransactions, ProducerIdAndEpoch, marker};

impl ShardState {
    /// Gives up the records of some offsets, and returns the batches that stand in for them. Call
    /// it for a partition's highest gap first.
    pub fn leave_gap(&mut self, at: TopicPartition, gap: &Range<i64>) -> Vec<Bytes> {
        // The rows do not remember the gap, because the backup may lack the feature of repairs.
        self.shares.change_all_of(at, |share| share.count_lost(gap));
        let partition = self.partitions.by_id.get_mut(&at);
        partition.map(|partition| partition.leave_gap(gap)).unwrap_or_default()
    }

    /// Puts a bundle with gaps in the place of the one that has the same offsets.
    pub fn replace_damaged_bundle(&mut self, at: TopicPartition, new: Bundle) {
        let remote = self.partitions.by_id.get_mut(&at).and_then(|own| own.remote.as_mut());
        let Some(remote) = remote else { return };
        if let Some(old) = remote.bundles.iter_mut().find(|old| old.base_offset == new.base_offset)
        {
            remote.damaged.remove(old.offsets());
            *old = new;
        }
    }
}

fn fillers(offsets: Range<i64>) -> impl Iterator<Item = Bytes> {
    let end = offsets.end;
    let bases = offsets.step_by(i32::MAX.unsigned_abs() as usize);
    bases.map(move |base| filler(base, i32::try_from(end - base).unwrap_or(i32::MAX)))
}

impl Partition {
    fn leave_gap(&mut self, gap: &Range<i64>) -> Vec<Bytes> {
        let mut aborting_producers = BTreeMap::new();
        if gap.end == self.next_offset {
            // The active segment has another size now, so the next batch begins a new one.
            self.segment.bytes = 0;
            // Consumers pass over a marker, but would wait at a filler for the end of the log.
            aborting_producers.insert(gap.end - 1, 0);
            let first = PartitionTransactions { committed_end: gap.end, ..Default::default() };
            self.transactions.get_or_insert_with(|| Box::new(first));
        }
        if let Some(transactions) = &mut self.transactions {
            // Without its marker, Kafka's clients would also drop the producer's next transaction.
            let lost = transactions.aborted.iter().filter(|own| gap.contains(&own.marker_offset));
            aborting_producers.extend(lost.map(|own| (own.marker_offset, own.producer_id)));
            if gap.contains(&(transactions.committed_end - 1)) {
                transactions.committed_end = gap.start;
            }
        }
        let mut batches = Vec::new();
        let mut next = gap.start;
        for (offset, producer) in aborting_producers {
            batches.extend(fillers(next..offset).chain([self.abort_marker(offset, producer)]));
            next = offset + 1;
        }
        batches.extend(fillers(next..gap.end));
        batches
    }

    fn abort_marker(&self, offset: i64, id: i64) -> Bytes {
        let epoch = self.epochs.iter().rfind(|epoch| epoch.start_offset <= offset);
        let leader_epoch = epoch.map_or(-1, |epoch| epoch.leader_epoch);
        let producer = ProducerIdAndEpoch { id, epoch: 0 };
        let mut batch = BytesMut::from(marker::encode(producer, false, -1, &[]));
        batch[field::BASE_OFFSET].copy_from_slice(&offset.to_be_bytes());
        batch[field::LEADER_EPOCH].copy_from_slice(&leader_epoch.to_be_bytes());
        batch.freeze()
    }
}

#[cfg(test)]
mod tests {
    use waymark_proto::batch::header::ReceivedBatch;

    use super::*;
    use crate::topic_config::TopicConfig;
    use crate::transactions::AbortedTransaction;

    #[test]
    fn a_gap_keeps_its_abort_markers_and_never_ends_the_log_with_a_filler() {
        let mut partition = Partition::new(TopicConfig::default().settings(1), 1);
        partition.next_offset = 30;
        let aborted = AbortedTransaction { producer_id: 7, first_offset: 2, marker_offset: 12 };
        partition.transactions.get_or_insert_default().aborted.push(aborted);
        let described = partition.leave_gap(&(10..30)).into_iter().map(|mut bytes| {
            let batch = ReceivedBatch::split_from(&mut bytes, true).unwrap();
            (batch.base_offset, batch.is_control().then_some(batch.header.producer_id))
        });
        assert!(described.eq([(10, None), (12, Some(7)), (13, None), (29, Some(0))]));
    }
}
