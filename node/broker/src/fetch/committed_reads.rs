//! Reads stored batches as a reader's isolation demands: up to the last stable offset, and with the
//! aborted ones dropped or named (G10). A partition without transactions pays nothing for it.

use std::collections::BTreeMap;
use std::ops::Range;

use bytes::{Buf as _, Bytes};
use waymark_node_base::coverage_marks::mark;
use waymark_node_base::mutants;
use waymark_node_consensus::Shard;
use waymark_node_state::transactions::{AbortedTransaction, marker};
use waymark_node_storage::pieces::Pieces;
use waymark_node_storage::shard_store::StoreError;
use waymark_proto::batch::header::{CONTROL, HEADER_LEN, LENGTH_EXCLUDES, TRANSACTIONAL, field};
use waymark_proto::failure::{FailureCode, Result};

use super::LogReader;
use super::partition_log::{PartitionLog, Patience};
use super::read_position::check_read;
use crate::logs::{Batches, Isolation, ReadAt, Watermarks};
use crate::refusal::unread;

/// Bytes of one step through hidden batches.
const SCAN_BYTES: usize = 1 << 20;

/// Returns the result of a read at which the reader has to wait.
pub(super) fn nothing_at(at: &ReadAt, marks: Watermarks) -> Batches {
    let is_blocked = at.offset >= marks.end_for(at.view.isolation);
    Batches { next_offset: at.offset, marks, is_blocked, ..Batches::default() }
}

/// The aborted transactions of a range of offsets, sorted by producer and offset.
#[derive(Debug, Default)]
pub(crate) struct AbortedIndex(Vec<AbortedTransaction>);

impl AbortedIndex {
    /// Collects them from the state and from pages. The range must lie below the last stable
    /// offset.
    pub(crate) async fn of(
        log: &mut PartitionLog<'_>,
        range: Range<i64>,
    ) -> Result<Self, StoreError> {
        let at = log.at;
        let known = log.shard.read(|state| {
            let view = state.partition(at)?;
            let aborted = view.transactions.map(|it| it.aborted_in(&range));
            Some((view.log_start, view.next_offset, aborted.unwrap_or_default()))
        });
        let (start, end, (mut all, pages)) = known.ok_or(StoreError::NoPartition(at))?;
        // The state has forgotten what lies below the log start.
        if range.start < start {
            return Err(StoreError::OutOfRange { offset: range.start, start, end });
        }
        for page in pages.into_iter().filter(|_| !mutants::planted!("page-ignored")) {
            mark!("aborted-page-read");
            let offset = page.marker_offset;
            if mutants::planted!("cold-page-skipped") && log.is_offloaded(offset) {
                continue;
            }
            let read = log.read(offset, offset + 1, 1).await?;
            let listed = marker::page_of(&read.bytes).ok_or_else(|| StoreError::Damaged {
                path: format!("partition {at}"),
                offset: offset.unsigned_abs(),
                what: "the transaction marker at this offset has no list of aborted transactions"
                    .to_owned(),
            })?;
            all.extend(listed.into_iter().filter(|it| it.overlaps(&range)));
        }
        Ok(Self::sorted(all))
    }

    fn sorted(mut all: Vec<AbortedTransaction>) -> Self {
        all.sort_unstable_by_key(|aborted| (aborted.producer_id, aborted.first_offset));
        // A restore that has rebuilt a lost page may list a part of a transaction again.
        all.dedup_by(|next, kept| {
            let overlaps =
                next.producer_id == kept.producer_id && next.first_offset < kept.marker_offset;
            if overlaps {
                kept.marker_offset = kept.marker_offset.max(next.marker_offset);
            }
            overlaps
        });
        Self(all)
    }

    /// Returns the first offset of the aborted transaction that a transactional batch belongs to.
    pub(crate) fn find(&self, producer_id: i64, offset: i64) -> Option<i64> {
        let after =
            self.0.partition_point(|it| (it.producer_id, it.first_offset) <= (producer_id, offset));
        let last = self.0[..after].last()?;
        (last.producer_id == producer_id && offset < last.marker_offset)
            .then_some(last.first_offset)
    }
}

/// What decides which records of a stored batch a reader gets.
pub(crate) struct StoredBatch {
    pub(crate) base_offset: i64,
    pub(crate) next_offset: i64,
    pub(crate) record_count: i32,
    attributes: i16,
    producer_id: i64,
    /// Its pieces: the store never puts two batches into one.
    pub(crate) pieces: Range<usize>,
}

pub(crate) fn batches_of(pieces: &[Bytes]) -> impl Iterator<Item = StoredBatch> {
    let mut next = 0;
    std::iter::from_fn(move || {
        let (first, mut header) = (next, [0; HEADER_LEN]);
        let rest = pieces.get(first + 1).map_or(&[][..], |piece| piece);
        pieces.get(first)?[..].chain(rest).try_copy_to_slice(&mut header).ok()?;
        let mut left = (&header[field::LENGTH]).get_u32() as usize + LENGTH_EXCLUDES;
        while left > 0 {
            left = left.saturating_sub(pieces.get(next)?.len());
            next += 1;
        }
        let base_offset = (&header[field::BASE_OFFSET]).get_i64();
        Some(StoredBatch {
            base_offset,
            next_offset: base_offset + i64::from((&header[field::LAST_OFFSET_DELTA]).get_i32()) + 1,
            record_count: (&header[field::RECORD_COUNT]).get_i32(),
            attributes: (&header[field::ATTRIBUTES]).get_i16(),
            producer_id: (&header[field::PRODUCER_ID]).get_i64(),
            pieces: first..next,
        })
    })
}

/// Drops the markers and the aborted batches. For a raw reader, it lists each aborted transaction
/// by its first batch in this read instead: `KafkaJS` takes one entry of the list for each record.
fn apply_view(read: &mut Batches, aborted: &AbortedIndex, is_raw: bool) {
    let pieces = std::mem::take(&mut read.bytes).into_vec();
    let mut kept = Pieces::default();
    // The listed transactions whose markers have not come yet, by their producers.
    let mut unended = BTreeMap::new();
    for batch in batches_of(&pieces) {
        let StoredBatch { base_offset, attributes, producer_id, pieces: own, .. } = batch;
        let is_data = attributes & (TRANSACTIONAL | CONTROL) == TRANSACTIONAL;
        let transaction = aborted.find(producer_id, base_offset).filter(|_| is_data);
        let follows_lost_marker = if attributes & CONTROL != 0 {
            let listed = unended.remove(&producer_id);
            listed.is_some() && listed != aborted.find(producer_id, base_offset - 1)
        } else {
            is_data && unended.get(&producer_id).is_some_and(|listed| Some(*listed) != transaction)
        };
        if follows_lost_marker {
            // In one response, the client would take the producer's next records for aborted too.
            (read.next_offset, read.is_blocked) = (base_offset, false);
            break;
        }
        if is_raw
            && transaction
                .is_some_and(|first_offset| unended.insert(producer_id, first_offset).is_none())
        {
            read.aborted.push((producer_id, base_offset));
        }
        if is_raw || (attributes & CONTROL == 0 && transaction.is_none()) {
            pieces[own].iter().for_each(|piece| kept.push(piece.clone()));
        } else {
            read.hidden.push(base_offset..batch.next_offset);
        }
    }
    read.bytes = kept;
    read.ends_in_aborted = !unended.is_empty();
}

impl LogReader {
    /// Reads from an offset below the reader's end of the log. Returns `None` if no record is left
    /// up to there.
    pub(crate) async fn read_stored(
        &self,
        shard: &Shard,
        at: &ReadAt,
        marks: Watermarks,
        patience: Patience,
    ) -> Result<Option<Batches>, StoreError> {
        let end = marks.end_for(at.view.isolation);
        // `None` if the partition has no transactions.
        let revision = || {
            shard.read(|state| {
                let view = state.partition(at.at).filter(|it| it.transactions.is_some())?;
                Some(view.compaction.map_or(0, |it| it.revision))
            })
        };
        let mut log = self.log(shard, at.at, patience);
        loop {
            let before = revision();
            let stored = log.read_pieces(at.offset, end, at.max_bytes).await?;
            if stored.bytes.is_empty() {
                return Ok(None);
            }
            let (bytes, next_offset) = (stored.bytes, stored.next_offset);
            let is_blocked = next_offset >= end;
            let mut read = Batches { bytes, next_offset, marks, is_blocked, ..Batches::default() };
            let aborted = match at.view.isolation {
                _ if before.is_none() => return Ok(Some(read)),
                Isolation::Uncommitted => Ok(AbortedIndex::default()),
                Isolation::Committed => AbortedIndex::of(&mut log, at.offset..next_offset).await,
            };
            // Compaction removes aborted batches together with their markers and their entries in
            // the index. A read across a swap could have the first without the others.
            if revision() == before {
                apply_view(&mut read, &aborted?, at.view.is_raw);
                return Ok(Some(read));
            }
        }
    }

    /// Like [`Self::read_stored`], for a fetch: it gets nothing at once if the cache lacks its
    /// records, and waits for them beside its other partitions.
    pub(super) async fn fetch_stored(
        &self,
        shard: &Shard,
        at: &ReadAt,
        marks: Watermarks,
    ) -> Result<Option<Batches>, StoreError> {
        match self.read_stored(shard, at, marks, Patience::None).await {
            Err(StoreError::Loading(download)) => {
                let marks = Watermarks { download: Some(download), ..marks };
                Ok(Some(Batches { is_blocked: true, ..nothing_at(at, marks) }))
            }
            read => read,
        }
    }

    /// Like [`Self::check_read`]. But a reader goes on past hidden batches with the leader epoch of
    /// the last record that it has seen. So its log has diverged only if a visible record lies
    /// between the end of that epoch and its position.
    pub(super) async fn check_read_past_hidden(
        &self,
        shard: &Shard,
        at: &ReadAt,
    ) -> Result<Watermarks> {
        let diverged = match check_read(&self.core, shard, at) {
            Err(failure) if failure.code == FailureCode::LogDiverged && !at.view.is_raw => failure,
            checked => return checked,
        };
        let mut scan = ReadAt { last_fetched_epoch: None, max_bytes: SCAN_BYTES, ..at.clone() };
        let marks = check_read(&self.core, shard, &scan)?;
        let has_transactions =
            shard.read(|state| state.partition(at.at).is_some_and(|it| it.transactions.is_some()));
        let is_same_epoch = diverged.actual == at.last_fetched_epoch.map(i64::from);
        if !has_transactions || !is_same_epoch || at.offset > marks.end_for(at.view.isolation) {
            return Err(diverged);
        }
        scan.offset = diverged.expected.unwrap_or(at.offset).max(marks.log_start);
        let up_to =
            Watermarks { high_watermark: at.offset, last_stable_offset: at.offset, ..marks };
        while scan.offset < at.offset {
            let read = self.read_stored(shard, &scan, up_to, Patience::Short).await;
            match read.map_err(|error| unread(&error))? {
                Some(read) if read.bytes.is_empty() => scan.offset = read.next_offset,
                Some(_) => return Err(diverged),
                None => break,
            }
        }
        Ok(marks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the header of a transactional batch of producer 7.
    fn transactional(offset: i64) -> Bytes {
        let mut batch = waymark_proto::batch::filler(offset, 1).to_vec();
        batch[field::ATTRIBUTES].copy_from_slice(&TRANSACTIONAL.to_be_bytes());
        batch[field::PRODUCER_ID].copy_from_slice(&7_i64.to_be_bytes());
        batch.into()
    }

    #[test]
    fn a_raw_read_ends_before_the_transaction_that_follows_a_lost_abort_marker() {
        let mut read = Batches { next_offset: 4, is_blocked: true, ..Batches::default() };
        [0, 1, 3].into_iter().for_each(|offset| read.bytes.push(transactional(offset)));
        let aborted = AbortedTransaction { producer_id: 7, first_offset: 0, marker_offset: 2 };
        apply_view(&mut read, &AbortedIndex(vec![aborted]), true);
        assert_eq!((read.next_offset, read.is_blocked, read.aborted), (3, false, vec![(7, 0)]));
        assert_eq!(read.bytes.len(), 2 * HEADER_LEN);
        assert!(read.ends_in_aborted);
    }

    #[test]
    fn a_raw_read_ends_before_a_marker_that_may_commit_what_it_lists_as_aborted() {
        let mut marker = transactional(3).to_vec();
        marker[field::ATTRIBUTES].copy_from_slice(&(TRANSACTIONAL | CONTROL).to_be_bytes());
        for (marker_offset, next_offset) in [(2, 3), (3, 4)] {
            let mut read = Batches { next_offset: 4, ..Batches::default() };
            read.bytes.push(transactional(0));
            read.bytes.push(Bytes::from(marker.clone()));
            let aborted = AbortedTransaction { producer_id: 7, first_offset: 0, marker_offset };
            apply_view(&mut read, &AbortedIndex(vec![aborted]), true);
            assert_eq!((read.next_offset, read.ends_in_aborted), (next_offset, false));
        }
    }

    #[test]
    fn a_transaction_stays_aborted_beyond_a_part_that_is_listed_again() {
        let whole = AbortedTransaction { producer_id: 7, first_offset: 0, marker_offset: 9 };
        let part = AbortedTransaction { first_offset: 2, marker_offset: 4, ..whole };
        let index = AbortedIndex::sorted(vec![part, whole]);
        assert_eq!([3, 8, 9].map(|offset| index.find(7, offset)), [Some(0), Some(0), None]);
    }
}
