//! The batches of one response, until they are delivered. Only one of them is decoded at a time,
//! and only if there is memory for that, because a few stored bytes may hold any amount of records.

use std::collections::VecDeque;

use bytes::Bytes;
use waymark_node_base::mutants;
use waymark_node_budget::Lease;
use waymark_node_grpc::unreadable;
use waymark_proto::batch::header::ReceivedBatch;
use waymark_proto::batch::{self, PlainRecord};
use waymark_proto::failure::Failure;
use waymark_proto::ids::{NodeId, TopicPartition};

/// The bytes of a delivery beside its record: numbers, the topic and the ack id.
const DELIVERY_BYTES: usize = 160;

/// What still fits into a message to the caller.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ResponseRoom {
    pub(crate) records: usize,
    pub(crate) bytes: usize,
}

#[derive(Debug)]
pub(super) struct FetchedPartition {
    pub(super) at: TopicPartition,
    pub(super) batches: Bytes,
    /// The offset after them.
    pub(super) next_offset: i64,
}

#[derive(Debug)]
pub(super) struct FetchedRecords {
    pub(super) leader: NodeId,
    partitions: VecDeque<FetchedPartition>,
    /// The rest of a batch of the first partition.
    decoded: VecDeque<PlainRecord>,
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

fn content_bytes(record: &PlainRecord) -> usize {
    let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
    let of_header = |(key, value): &(Bytes, _)| size_of::<[Bytes; 2]>() + key.len() + length(value);
    length(&record.key)
        + length(&record.value)
        + record.headers.iter().map(of_header).sum::<usize>()
}

impl FetchedRecords {
    /// Keeps `lease` at its size if a batch was known to need that.
    pub(super) fn new(
        leader: NodeId,
        partitions: VecDeque<FetchedPartition>,
        mut lease: Lease,
        needed_bytes: usize,
    ) -> Self {
        let stored_bytes: usize = partitions.iter().map(|fetched| fetched.batches.len()).sum();
        lease.set(stored_bytes + needed_bytes.min(lease.bytes()));
        Self { leader, partitions, decoded: VecDeque::new(), stored_bytes, lease }
    }

    pub(super) fn partitions(&self) -> impl Iterator<Item = TopicPartition> + '_ {
        self.partitions.iter().map(|fetched| fetched.at)
    }

    pub(super) fn remove(&mut self, at: TopicPartition) {
        if self.partitions().next() == Some(at) {
            self.decoded = VecDeque::new();
        }
        self.partitions.retain(|fetched| fetched.at != at);
    }

    /// Moves the first partition's records from `offset` on to `taken`, whose first always fits.
    pub(super) fn take(
        &mut self,
        offset: &mut i64,
        room: &mut ResponseRoom,
        taken: &mut Vec<(TopicPartition, PlainRecord)>,
    ) -> TakeEnd {
        while let Some(first) = self.partitions.front() {
            let at = first.at;
            if self.decoded.is_empty() && first.batches.is_empty() {
                return TakeEnd::Finished(first.next_offset);
            }
            let size = self.decoded.front().map_or(0, content_bytes) + DELIVERY_BYTES;
            if room.records == 0 || (size > room.bytes && !taken.is_empty()) {
                break;
            }
            match self.decoded.pop_front() {
                Some(record) if record.offset < *offset => {}
                Some(record) => {
                    *offset = record.offset.saturating_add(1);
                    room.records -= 1;
                    room.bytes = room.bytes.saturating_sub(size);
                    taken.push((at, record));
                }
                None => {
                    if let Err(end) = self.decode_next() {
                        return end;
                    }
                }
            }
        }
        TakeEnd::NoRoom
    }

    fn decode_next(&mut self) -> Result<(), TakeEnd> {
        let Some(first) = self.partitions.front_mut() else { return Ok(()) };
        let failed = |error| TakeEnd::Unreadable(unreadable(&error));
        let mut rest = first.batches.clone();
        let stored = ReceivedBatch::split_from(&mut rest, false).map_err(failed)?;
        let is_compressed = stored.is_compressed();
        let records = batch::decode(stored.whole).map_err(failed)?;
        // The records of a plain batch point into the response.
        let own_bytes = |record: &PlainRecord| match is_compressed {
            true => content_bytes(record),
            false => size_of_val(&record.headers[..]),
        };
        let bytes = size_of_val(&records[..]) + records.iter().map(own_bytes).sum::<usize>();
        let total = self.stored_bytes + bytes;
        let has_memory = total <= self.lease.bytes()
            || mutants::planted!("decoding-takes-no-lease")
            || self.lease.try_resize(total);
        if !has_memory {
            return Err(TakeEnd::NoMemory(bytes));
        }
        first.batches = rest;
        self.decoded = records.into();
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use waymark_node_budget::{Account, Pool};
    use waymark_proto::batch::Compression;

    use super::*;

    /// Returns a response with one small batch of ten records, which decode to `bytes` each.
    fn fetched(lease: Lease, bytes: usize, needed_bytes: usize) -> FetchedRecords {
        let record = PlainRecord { value: Some(vec![7; bytes].into()), ..PlainRecord::default() };
        let batches = batch::encode(&vec![record; 10], Compression::Zstd, None).unwrap();
        let partition =
            FetchedPartition { at: TopicPartition::default(), batches, next_offset: 12 };
        FetchedRecords::new(NodeId(1), [partition].into(), lease, needed_bytes)
    }

    fn take(fetched: &mut FetchedRecords, offset: &mut i64, bytes: usize) -> (usize, TakeEnd) {
        let mut taken = Vec::new();
        let end = fetched.take(offset, &mut ResponseRoom { records: 5, bytes }, &mut taken);
        (taken.len(), end)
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
        mutants::holds_unless("decoding-takes-no-lease", || {
            let account = Account::detached();
            let mut stalled = Vec::from_iter(
                (0..10).map(|_| fetched(account.lease(Pool::Responses), 1 << 20, 0)),
            );
            let decoded = stalled.iter_mut().map(|reader| take(reader, &mut 0, 1).0);
            // The lane has 40 MiB.
            decoded.sum::<usize>() == 3
        });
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
