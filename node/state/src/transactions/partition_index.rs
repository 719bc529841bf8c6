//! The open and the aborted transactions of one partition. The list of aborted ones stays short:
//! the marker that fills it carries it into the log as a page, of which only the range stays here.
//! A page follows all that it describes, so a rising log start never removes it early.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use super::command::Marker;
use super::marker_counts::MarkerCounts;

/// The records of an open transaction in one partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct OpenRange {
    pub(crate) producer_id: i64,
    /// The offset after its last record.
    pub(crate) next_offset: i64,
    pub(crate) max_timestamp: i64,
}

/// The producer's transactional batches between the two offsets are aborted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The producer.
    pub producer_id: i64,
    /// The offset of its first record.
    pub first_offset: i64,
    /// The offset of its marker.
    pub marker_offset: i64,
}

/// A list of aborted transactions that lies in a marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedPage {
    /// The lowest offset of any of them.
    pub first_offset: i64,
    /// The offset of the marker.
    pub marker_offset: i64,
}

/// What a partition knows of its transactions.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionTransactions {
    /// By their first offsets.
    pub(crate) open: BTreeMap<i64, OpenRange>,
    /// Those that are in no page, in the order of their markers.
    pub(crate) aborted: Vec<AbortedTransaction>,
    pub(crate) pages: VecDeque<AbortedPage>,
    pub(crate) markers: MarkerCounts,
    /// The offset after the last record that is committed, or of no transaction.
    pub(crate) committed_end: i64,
}

impl PartitionTransactions {
    /// Returns the first offset and the producer of each open transaction, the oldest first.
    pub fn open(&self) -> impl Iterator<Item = (i64, i64)> {
        self.open.iter().map(|(first, open)| (*first, open.producer_id))
    }

    /// Returns the aborted transactions that may have records in a range, and the pages that may
    /// list more of them.
    #[must_use]
    pub fn aborted_in(&self, range: &Range<i64>) -> (Vec<AbortedTransaction>, Vec<AbortedPage>) {
        let listed = self.aborted.iter().filter(|it| it.overlaps(range));
        let first_page = self.pages.partition_point(|page| page.marker_offset < range.start);
        let pages = self.pages.range(first_page..).filter(|page| page.first_offset < range.end);
        (listed.copied().collect(), pages.copied().collect())
    }

    /// Returns the offset after the last record that `read_committed` has returned, or will.
    #[must_use]
    pub fn committed_end(&self) -> i64 {
        self.committed_end
    }

    /// Returns the number of records from an offset to [`Self::committed_end`]. Markers do not
    /// count, though all but the newest are estimated. Aborted and open records in between do.
    #[must_use]
    pub fn records_from(&self, offset: i64) -> i64 {
        if offset >= self.committed_end {
            return 0;
        }
        let markers = self.markers.below(self.committed_end) - self.markers.below(offset);
        (self.committed_end - offset - markers).max(1)
    }

    /// Returns the first offset from this one on that is not known to hold a marker.
    #[must_use]
    pub fn after_markers(&self, offset: i64) -> i64 {
        self.markers.skip_from(offset)
    }

    /// Notes a batch of the transaction that begins at `first_offset`.
    pub(crate) fn extend(&mut self, first_offset: i64, batch: OpenRange) {
        let open = self.open.entry(first_offset).or_insert(batch);
        (open.next_offset, open.max_timestamp) =
            (batch.next_offset, open.max_timestamp.max(batch.max_timestamp));
    }

    /// Ends the transaction that begins at `first_offset`. Returns its greatest timestamp, and the
    /// page that its marker must carry.
    pub(crate) fn end(
        &mut self,
        first_offset: i64,
        marker: &Marker,
        marker_offset: i64,
    ) -> Option<(i64, Vec<AbortedTransaction>)> {
        let OpenRange { producer_id, next_offset, max_timestamp } =
            self.open.remove(&first_offset)?;
        self.markers.push(marker_offset, marker.limits.marker_samples as usize);
        if marker.commits {
            self.committed_end = self.committed_end.max(next_offset);
            return Some((max_timestamp, Vec::new()));
        }
        self.aborted.push(AbortedTransaction { producer_id, first_offset, marker_offset });
        if self.aborted.len() < marker.limits.page_entries as usize {
            return Some((max_timestamp, Vec::new()));
        }
        let page = std::mem::take(&mut self.aborted);
        let first_offset = page.iter().map(|it| it.first_offset).fold(first_offset, i64::min);
        self.pages.push_back(AbortedPage { first_offset, marker_offset });
        Some((max_timestamp, page))
    }

    /// Notes a marker of another cluster, whose transaction was never open here.
    pub(crate) fn note_imported_marker(&mut self, offset: i64, most_samples: usize) {
        self.markers.push(offset, most_samples);
    }

    /// Forgets the aborted transactions that end below an offset, because their records are gone.
    pub(crate) fn forget_below(&mut self, offset: i64) {
        self.aborted.retain(|it| it.marker_offset >= offset);
        self.pages.drain(..self.pages.partition_point(|page| page.marker_offset < offset));
    }
}

impl AbortedTransaction {
    /// Returns whether it may have records in a range.
    #[must_use]
    pub fn overlaps(&self, range: &Range<i64>) -> bool {
        self.first_offset < range.end && self.marker_offset > range.start
    }
}
