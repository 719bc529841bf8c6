//! What one Fetch has read so far, and whether more fits into its response.

use std::collections::BTreeMap;

use tokio::time::timeout;
use waymark_node_broker::logs::Batches;
use waymark_node_budget::{Lease, RECORDS_WAIT};
use waymark_proto::failure::{Failure, Result};
use waymark_proto::ids::TopicPartition;

use super::fetch_response::FetchedPartition;

/// The outcome of a planned read.
pub(super) enum PartitionRead {
    UnknownTopic(Failure),
    NoRoom(TopicPartition),
    Done(TopicPartition, Result<Batches>),
}

impl PartitionRead {
    /// Whether the limits kept records out. Whole batches rarely add up to a limit, so waiting for
    /// a minimum near that limit would slow down a consumer that is behind.
    pub(super) fn leaves_records(&self) -> bool {
        match self {
            Self::NoRoom(_) => true,
            Self::Done(_, Ok(read)) => !read.is_at_end(),
            Self::UnknownTopic(_) | Self::Done(_, Err(_)) => false,
        }
    }

    pub(super) fn end(&self) -> Option<ReadEnd> {
        let Self::Done(at, Ok(read)) = self else { return None };
        Some(ReadEnd {
            at: *at,
            next_offset: read.next_offset,
            is_in_aborted: read.ends_in_aborted,
        })
    }
}

/// Where the records that a waiting request has of a partition end.
#[derive(Debug, Clone, Copy)]
pub(super) struct ReadEnd {
    pub(super) at: TopicPartition,
    pub(super) next_offset: i64,
    /// An aborted transaction goes on there, which a further read would list a second time.
    pub(super) is_in_aborted: bool,
}

/// The results that one request has gathered so far.
pub(super) struct Round {
    /// Results, keyed by the partition's number in the session.
    pub(super) read: BTreeMap<usize, FetchedPartition>,
    /// The ends of those results that have records.
    ends: BTreeMap<usize, ReadEnd>,
    pub(super) bytes: usize,
    /// An error, a redirect or a log divergence must be reported at once.
    pub(super) is_urgent: bool,
    /// The memory of `bytes`, and of the reads in flight.
    pub(super) lease: Lease,
    /// The first partition whose records found no memory, and their size.
    unserved: Option<(usize, usize)>,
    /// The response does not wait for more records, because memory is scarce or because a
    /// partition already has more than the response can take.
    pub(super) is_cut_short: bool,
    /// A batch did not fit. Reading further partitions would mostly find batches to discard.
    is_full: bool,
    /// The client is above its quota, so it gets only watermarks.
    is_throttled: bool,
}

impl Round {
    pub(super) fn new(lease: Lease, is_throttled: bool) -> Self {
        Self {
            read: BTreeMap::new(),
            ends: BTreeMap::new(),
            is_throttled,
            bytes: 0,
            is_urgent: false,
            lease,
            unserved: None,
            is_cut_short: false,
            is_full: false,
        }
    }

    /// Whether to read a partition that has this much room. The first one with records is read
    /// whatever its room, unless memory or the quota has run out.
    pub(super) fn admits(&self, room: usize) -> bool {
        !self.is_throttled
            && self.unserved.is_none()
            && (self.bytes == 0 || (room > 0 && !self.is_full))
    }

    /// Whether a read fits into a response of `most` bytes. The first batch of a response always
    /// does, and only the first batch of a partition may exceed the partition's room.
    pub(super) fn fits(&mut self, number: usize, read: &Batches, room: usize, most: usize) -> bool {
        let (size, left) = (read.bytes.len(), most.saturating_sub(self.bytes));
        let limit = if self.ends.contains_key(&number) { room.min(left) } else { left };
        let fits = self.bytes == 0 || size <= limit;
        self.is_full |= !fits;
        fits
    }

    /// Whether there is memory for a read, whose first batch may have exceeded its limit.
    pub(super) fn keeps(&mut self, number: usize, read: &Batches) -> bool {
        let bytes = self.bytes + read.bytes.len();
        if bytes > self.lease.bytes() && !self.lease.try_resize(bytes) {
            self.unserved = Some((number, read.bytes.len()));
            self.is_cut_short = true;
        }
        self.unserved.is_none()
    }

    /// If no records at all have found memory, waits for it. Returns the partition to read again.
    pub(super) async fn memory_for_first_batch(&mut self) -> Option<usize> {
        let (number, bytes) =
            self.unserved.take().filter(|_| self.bytes == 0 && !self.is_urgent)?;
        timeout(RECORDS_WAIT, self.lease.resize(bytes)).await.ok().map(|()| number)
    }

    /// Prepares another read of a partition. Returns the end and the size of the records that it
    /// continues, or else discards the partition's result.
    pub(super) fn resume(&mut self, number: usize) -> Option<(ReadEnd, usize)> {
        let end = self.ends.get(&number).filter(|end| !end.is_in_aborted);
        if let Some((end, read)) = end.zip(self.read.get(&number)) {
            return Some((*end, read.records.len()));
        }
        self.forget(number);
        None
    }

    /// Returns the partitions of which the request has records.
    pub(super) fn with_records(&self) -> Vec<(usize, TopicPartition)> {
        self.ends.iter().map(|(number, end)| (*number, end.at)).collect()
    }

    /// Discards a partition's result.
    pub(super) fn forget(&mut self, number: usize) -> Option<FetchedPartition> {
        self.ends.remove(&number);
        self.read.remove(&number).inspect(|read| self.bytes -= read.records.len())
    }

    /// Adds a partition's result after the records that it continues. A refusal replaces them.
    pub(super) fn take(&mut self, number: usize, mut read: FetchedPartition, end: Option<ReadEnd>) {
        let is_refusal = read.records.is_empty() && read.must_be_sent();
        self.is_urgent |= is_refusal;
        let end = end.or(self.ends.get(&number).copied());
        if let Some(mut earlier) = self.forget(number).filter(|_| !is_refusal) {
            read.records.into_vec().into_iter().for_each(|piece| earlier.records.push(piece));
            earlier.aborted.append(&mut read.aborted);
            (read.records, read.aborted) = (earlier.records, earlier.aborted);
        }
        self.bytes += read.records.len();
        self.ends.extend(end.filter(|_| !read.records.is_empty()).map(|end| (number, end)));
        self.read.insert(number, read);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use waymark_node_budget::{Account, Pool};

    use super::*;

    /// Adds a read of one byte that belongs to an aborted transaction.
    fn take_aborted(round: &mut Round, offset: i64, is_in_aborted: bool) {
        let records = Bytes::from_static(b"x").into();
        let read = FetchedPartition {
            aborted: vec![(7, offset)],
            records,
            ..FetchedPartition::refused(0, 0)
        };
        let end = ReadEnd { at: TopicPartition::default(), next_offset: offset + 2, is_in_aborted };
        round.take(0, read, Some(end));
    }

    #[tokio::test]
    async fn a_read_is_continued_unless_it_ends_in_an_aborted_transaction() {
        let mut round = Round::new(Account::detached().lease(Pool::Responses), false);
        take_aborted(&mut round, 0, false);
        assert_eq!(round.resume(0).map(|(end, bytes)| (end.next_offset, bytes)), Some((2, 1)));
        take_aborted(&mut round, 2, true);
        assert_eq!((round.bytes, &round.read[&0].aborted[..]), (2, &[(7, 0), (7, 2)][..]));
        assert!(round.resume(0).is_none());
        assert_eq!((round.bytes, round.read.len()), (0, 0));
    }
}
