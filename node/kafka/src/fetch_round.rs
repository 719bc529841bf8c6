//! What one Fetch has read so far, and whether more fits into its response.

use std::collections::BTreeMap;

use tokio::time::timeout;
use waymark_node_broker::logs::Batches;
use waymark_node_budget::{Lease, RECORDS_WAIT};

use super::fetch_response::FetchedPartition;

/// The results that one request has gathered so far.
pub(super) struct Round {
    /// Results, keyed by the partition's number in the session.
    pub(super) read: BTreeMap<usize, FetchedPartition>,
    pub(super) bytes: usize,
    /// An error, a redirect or a log divergence must be reported at once.
    pub(super) is_urgent: bool,
    /// The memory of `bytes`, and of the reads in flight.
    pub(super) lease: Lease,
    /// The first partition whose records found no memory, and their size.
    unserved: Option<(usize, usize)>,
    /// Memory is scarce, so the response does not wait for more records.
    pub(super) is_cut_short: bool,
    /// The client is above its quota, so it gets only watermarks.
    is_throttled: bool,
}

impl Round {
    pub(super) fn new(lease: Lease, is_throttled: bool) -> Self {
        Self {
            read: BTreeMap::new(),
            is_throttled,
            bytes: 0,
            is_urgent: false,
            lease,
            unserved: None,
            is_cut_short: false,
        }
    }

    /// Whether a read of this size fits into a response of `most` bytes. The first one always does,
    /// unless memory or the quota has run out.
    pub(super) fn admits(&self, room: usize, most: usize) -> bool {
        !self.is_throttled
            && self.unserved.is_none()
            && (self.bytes == 0 || (room > 0 && self.bytes + room <= most))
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

    /// Discards a partition's result before it is read again.
    pub(super) fn forget(&mut self, number: usize) {
        self.bytes -= self.read.remove(&number).map_or(0, |read| read.records.len());
    }

    pub(super) fn take(&mut self, number: usize, read: FetchedPartition) {
        self.bytes += read.records.len();
        self.is_urgent |= read.records.is_empty() && read.must_be_sent();
        self.read.insert(number, read);
    }
}
