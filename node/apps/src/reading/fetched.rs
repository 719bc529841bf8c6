//! The batches of one response, until they are delivered. Only one of them is decoded at a time,
//! and only if there is memory for that, because a few stored bytes may hold any amount of records.

use std::collections::VecDeque;

use bytes::Bytes;
use waymark_node_budget::Lease;
use waymark_node_grpc::unreadable;
use waymark_proto::batch::{BadBatch, BatchRecords, RawRecord};
use waymark_proto::failure::Failure;
use waymark_proto::ids::{NodeId, TopicPartition};

/// The bytes of a delivery beside its record: numbers, the topic and the ack id.
const DELIVERY_BYTES: usize = 160;
/// The bytes of a header beside its content, as a generated type.
const HEADER_BYTES: usize = 64;

/// What still fits into a message to the caller.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ResponseRoom {
    pub(crate) records: usize,
    pub(crate) bytes: usize,
}

/// Consecutive records of one partition.
#[derive(Debug)]
pub(crate) struct PartitionRecords {
    pub(crate) at: TopicPartition,
    pub(crate) records: BatchRecords,
    /// About what they take in a message.
    pub(crate) delivery_bytes: usize,
}

#[derive(Debug)]
pub(super) struct FetchedPartition {
    pub(super) at: TopicPartition,
    pub(super) batches: VecDeque<Bytes>,
    /// Whether this node's store has verified them.
    pub(super) is_verified: bool,
    /// The offset after them.
    pub(super) next_offset: i64,
}

#[derive(Debug)]
pub(super) struct FetchedRecords {
    pub(super) leader: NodeId,
    partitions: VecDeque<FetchedPartition>,
    /// The rest of a batch of the first partition.
    decoded: BatchRecords,
    stored_bytes: usize,
    lease: Lease,
}

/// Why no further record is taken from a response.
#[derive(Debug)]
pub(super) enum TakeEnd {
    /// The message is full.
    NoRoom,
    /// The first partition has no more, and goes on at this offset.
    Finished(i64),
    /// Its next batch needs a lease of this size.
    NoMemory(usize),
    Unreadable(Failure),
}

impl From<BadBatch> for TakeEnd {
    fn from(error: BadBatch) -> Self {
        Self::Unreadable(unreadable(&error))
    }
}

impl ResponseRoom {
    /// Takes the room for a record, and returns its bytes, if it fits. A message's first one does.
    fn take(&mut self, record: &RawRecord<'_>, is_first: bool) -> Option<usize> {
        let size =
            record.content_bytes() + record.headers().count() * HEADER_BYTES + DELIVERY_BYTES;
        if self.records == 0 || (size > self.bytes && !is_first) {
            return None;
        }
        self.records -= 1;
        self.bytes = self.bytes.saturating_sub(size);
        Some(size)
    }
}

impl FetchedRecords {
    /// Keeps `lease` at its size if a batch was known to need that.
    pub(super) fn new(
        leader: NodeId,
        partitions: VecDeque<FetchedPartition>,
        mut lease: Lease,
        needed_bytes: usize,
    ) -> Self {
        let pieces = partitions.iter().flat_map(|fetched| &fetched.batches);
        let stored_bytes: usize = pieces.map(Bytes::len).sum();
        lease.set(stored_bytes + needed_bytes.min(lease.bytes()));
        Self { leader, partitions, decoded: BatchRecords::default(), stored_bytes, lease }
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = TopicPartition> + '_ {
        self.partitions.iter().map(|fetched| fetched.at)
    }

    pub(super) fn remove(&mut self, at: TopicPartition) {
        if self.partitions().next() == Some(at) {
            self.decoded = BatchRecords::default();
        }
        self.partitions.retain(|fetched| fetched.at != at);
    }

    /// Moves the first partition's records from `offset` on to `taken`, whose first always fits.
    pub(super) fn take(
        &mut self,
        offset: &mut i64,
        room: &mut ResponseRoom,
        taken: &mut Vec<PartitionRecords>,
    ) -> TakeEnd {
        while let Some(first) = self.partitions.front() {
            let step = match (self.decoded.is_empty(), first.batches.is_empty()) {
                (true, true) => return TakeEnd::Finished(first.next_offset),
                _ if room.records == 0 => break,
                (true, false) => self.decode_next(),
                (false, _) => self.take_decoded(first.at, offset, room, taken),
            };
            if let Err(end) = step {
                return end;
            }
        }
        TakeEnd::NoRoom
    }

    fn take_decoded(
        &mut self,
        at: TopicPartition,
        offset: &mut i64,
        room: &mut ResponseRoom,
        taken: &mut Vec<PartitionRecords>,
    ) -> Result<(), TakeEnd> {
        if !self.decoded.split_while(|record| record.offset < *offset)?.is_empty() {
            return Ok(());
        }
        let mut delivery_bytes = 0;
        let records = self.decoded.split_while(|record| {
            let is_first = taken.is_empty() && delivery_bytes == 0;
            // A producer may have put the records of its batch out of order.
            let size = (record.offset >= *offset).then(|| room.take(record, is_first)).flatten();
            size.inspect(|size| {
                delivery_bytes += size;
                *offset = record.offset.saturating_add(1);
            })
            .is_some()
        })?;
        if records.is_empty() {
            return Err(TakeEnd::NoRoom);
        }
        taken.push(PartitionRecords { at, records, delivery_bytes });
        Ok(())
    }

    /// After a failure the response is of no further use.
    fn decode_next(&mut self) -> Result<(), TakeEnd> {
        let Some(first) = self.partitions.front_mut() else { return Ok(()) };
        let records = BatchRecords::split_from(&mut first.batches, !first.is_verified)?;
        let total = self.stored_bytes + records.decompressed_bytes();
        let has_memory = total <= self.lease.bytes() || self.lease.try_resize(total);
        if !has_memory {
            return Err(TakeEnd::NoMemory(records.decompressed_bytes()));
        }
        self.decoded = records;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use waymark_node_budget::{Account, Pool};
    use waymark_proto::batch::{self, Compression, PlainRecord};

    use super::*;

    /// Returns a response with one small batch of ten records, which decode to `bytes` each.
    fn fetched(lease: Lease, bytes: usize, needed_bytes: usize) -> FetchedRecords {
        let record = PlainRecord { value: Some(vec![7; bytes].into()), ..PlainRecord::default() };
        let batches = [batch::encode(&vec![record; 10], Compression::Zstd, None).unwrap()].into();
        let at = TopicPartition::default();
        let partition = FetchedPartition { at, batches, is_verified: false, next_offset: 12 };
        FetchedRecords::new(NodeId(1), [partition].into(), lease, needed_bytes)
    }

    fn take(fetched: &mut FetchedRecords, offset: &mut i64, bytes: usize) -> (usize, TakeEnd) {
        let mut taken = Vec::new();
        let end = fetched.take(offset, &mut ResponseRoom { records: 5, bytes }, &mut taken);
        (taken.iter().map(|run| run.records.len()).sum(), end)
    }

    #[tokio::test]
    async fn records_are_taken_from_the_offset_on_and_the_first_fits_any_room() {
        let mut fetched = fetched(Account::detached().lease(Pool::Responses), 1_000, 0);
        let mut offset = 2;
        assert!(matches!(take(&mut fetched, &mut offset, 1), (1, TakeEnd::NoRoom)));
        assert!(matches!(take(&mut fetched, &mut offset, 99_000), (5, TakeEnd::NoRoom)));
        assert_eq!(offset, 8);
        assert!(matches!(take(&mut fetched, &mut offset, 99_000), (2, TakeEnd::Finished(12))));
    }

    #[tokio::test]
    async fn stalled_readers_keep_no_more_decoded_records_than_the_budget_has() {
        let account = Account::detached();
        let mut stalled =
            Vec::from_iter((0..10).map(|_| fetched(account.lease(Pool::Responses), 1 << 20, 0)));
        let decoded = stalled.iter_mut().map(|reader| take(reader, &mut 0, 1).0);
        // The lane has 40 MiB.
        assert_eq!(decoded.sum::<usize>(), 3);
    }

    #[tokio::test]
    async fn a_batch_that_found_no_memory_is_decoded_under_the_lease_that_it_has_asked_for() {
        let account = Account::detached();
        let mut other = account.lease(Pool::Responses);
        other.set(39 << 20);
        let refused = take(&mut fetched(account.lease(Pool::Responses), 1 << 20, 0), &mut 0, 1);
        let (0, TakeEnd::NoMemory(needed)) = refused else { panic!("{refused:?}") };
        let mut lease = account.lease(Pool::Responses);
        lease.set(needed);
        assert_eq!(take(&mut fetched(lease, 1 << 20, needed), &mut 0, 1).0, 1);
    }
}
