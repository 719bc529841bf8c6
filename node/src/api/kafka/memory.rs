//! The memory that records of all connections take together. A request with records waits for room
//! before they are read, as in Kafka: then its client waits, and is refused nothing. An answer
//! takes part of what is left, so that clients that read slowly leave room for others.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Requests are counted in units of so many bytes.
const UNIT: usize = 1 << 10;
/// An answer takes at most this part of what is left.
const PART: i64 = 8;

/// See the module. A clone is the same.
#[derive(Debug, Clone)]
pub(super) struct Memory {
    requests: Arc<Semaphore>,
    /// Free bytes. The first batch of an answer is whole, so there may be less than none.
    answers: Arc<AtomicI64>,
}

/// Room for a request, until it is dropped.
pub(super) type RequestRoom = Option<OwnedSemaphorePermit>;

impl Memory {
    /// Batches that wait for their disks may take `pending_bytes` before more are refused. Requests
    /// get half of it, and room for the longest one in any case. Batches of gRPC clients and of
    /// other leaders count there too, so a request that has room here may still have to wait.
    pub(super) fn new(pending_bytes: usize, longest: usize) -> Self {
        let requests = (pending_bytes / 2).max(longest).div_ceil(UNIT);
        Self {
            requests: Arc::new(Semaphore::new(requests.min(Semaphore::MAX_PERMITS))),
            answers: Arc::new(AtomicI64::new(i64::try_from(pending_bytes).unwrap_or(i64::MAX))),
        }
    }

    /// Room for a request of so many bytes, in the order in which requests ask.
    pub(super) fn request(&self, bytes: usize) -> BoxFuture<'static, RequestRoom> {
        let units = u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX);
        let all = Arc::clone(&self.requests);
        match Arc::clone(&all).try_acquire_many_owned(units) {
            Ok(room) => ready(Some(room)).boxed(),
            Err(_) => all.acquire_many_owned(units).map(Result::ok).boxed(),
        }
    }

    /// Room for records of an answer: as much as is wanted, or part of what is left.
    pub(super) fn reserve(&self, wanted: usize) -> Reservation {
        let wanted = i64::try_from(wanted).unwrap_or(i64::MAX);
        let part = |free: i64| wanted.min(free.max(0) / PART);
        let before = self.answers.fetch_update(Relaxed, Relaxed, |free| Some(free - part(free)));
        // The update never refuses.
        let bytes = before.map_or(0, part);
        Reservation { answers: Arc::clone(&self.answers), bytes }
    }
}

/// Room for records that are being read.
#[derive(Debug)]
pub(super) struct Reservation {
    answers: Arc<AtomicI64>,
    bytes: i64,
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.answers.fetch_add(self.bytes, Relaxed);
    }
}

impl Reservation {
    pub(super) fn bytes(&self) -> usize {
        usize::try_from(self.bytes).unwrap_or(0)
    }

    /// Keeps what these records take until the last slice of them is dropped.
    pub(super) fn hold(mut self, records: Bytes) -> Bytes {
        if records.is_empty() {
            return records;
        }
        let taken = i64::try_from(records.len()).unwrap_or(i64::MAX);
        self.answers.fetch_add(self.bytes - taken, Relaxed);
        self.bytes = taken;
        Bytes::from_owner(Held { records, _room: self })
    }
}

/// Records with their room.
struct Held {
    records: Bytes,
    _room: Reservation,
}

impl AsRef<[u8]> for Held {
    fn as_ref(&self) -> &[u8] {
        &self.records
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_waits_for_others_and_the_longest_one_always_fits() {
        let memory = Memory::new(4 * UNIT, 10 * UNIT);
        let longest = memory.request(10 * UNIT).now_or_never();
        let mut next = memory.request(1);
        assert!(longest.is_some() && (&mut next).now_or_never().is_none());
        drop(longest);
        assert!(next.now_or_never().is_some());
    }

    #[test]
    fn answers_leave_room_for_others_until_their_last_slice_is_written() {
        let memory = Memory::new(8_000, 0);
        let first = memory.reserve(usize::MAX);
        assert_eq!((first.bytes(), memory.reserve(10).bytes()), (1_000, 10));
        let records = first.hold(Bytes::from(vec![7; 200]));
        let slice = records.slice(100..);
        drop(records);
        assert_eq!(memory.reserve(usize::MAX).bytes(), 975);
        drop(slice);
        assert_eq!(memory.reserve(usize::MAX).bytes(), 1_000);
    }

    #[test]
    fn a_batch_that_is_larger_than_its_room_counts_whole() {
        let memory = Memory::new(8_000, 0);
        let whole = memory.reserve(usize::MAX).hold(Bytes::from(vec![7; 9_000]));
        assert_eq!(memory.reserve(usize::MAX).bytes(), 0);
        drop(whole);
        assert_eq!(memory.reserve(usize::MAX).bytes(), 1_000);
    }
}
