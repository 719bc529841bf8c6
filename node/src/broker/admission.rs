//! Admits batches by the bytes that already wait for the disks.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;
use waymark_proto::failure::{Failure, FailureCode};

use super::BrokerCore;
use super::refusal::failure;
use crate::coverage_marks::mark;

/// Pause that a refusal for want of room asks for, ms.
const OVERLOAD_PAUSE_MS: i32 = 20;
/// The journal and the segments do not signal that they have freed room, so a waiter polls.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

impl BrokerCore {
    /// Whether one more batch of this many bytes may wait; if so they are counted. A node at rest
    /// takes any batch.
    pub(super) fn admit(&self, bytes: usize) -> Result<(), Failure> {
        let before = self.pending.fetch_add(bytes, Ordering::Relaxed);
        if self.fits(before, bytes) {
            return Ok(());
        }
        self.pending.fetch_sub(bytes, Ordering::Relaxed);
        mark!("overloaded");
        let mut failure = failure(FailureCode::Overloaded, "too many bytes wait for the disks");
        failure.retry_after_ms = OVERLOAD_PAUSE_MS;
        Err(failure)
    }

    /// Bytes that this node holds until its disks have taken them (S8). Batches that wait for their
    /// outcome are in the journal's queue too, beside those that other leaders sent: only the
    /// larger of the two counts.
    pub(super) fn waiting_bytes(&self, pending: usize) -> usize {
        let storage = self.consensus.waiting_bytes();
        pending.max(storage.journal) + storage.segments
    }

    /// See [`RecordLogs::until_room`](super::logs::RecordLogs::until_room).
    pub(super) async fn until_room(&self, bytes: usize) {
        loop {
            sleep(POLL_INTERVAL).await;
            if self.fits(self.pending.load(Ordering::Relaxed), bytes) {
                return;
            }
        }
    }

    fn fits(&self, pending: usize, bytes: usize) -> bool {
        pending == 0 || self.waiting_bytes(pending) + bytes <= self.options.pending_bytes
    }
}
