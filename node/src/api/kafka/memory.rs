//! The memory budget for records, shared by all connections. As in Kafka, a request waits for
//! memory before its records are read, so its client is delayed rather than refused. Long requests
//! and responses take only a part of their budget, so that slow clients leave room for others.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{BoxFuture, ready};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

use crate::storage::pieces::Pieces;

/// Request memory is counted in units of this many bytes.
const UNIT: usize = 1 << 10;
/// Requests above this size are long. By default, clients send at most half of it.
const LONG: usize = 2 << 20;
/// A response takes at most the free memory divided by this.
const PART: i64 = 8;

/// The budgets for requests and responses. Clones share them.
#[derive(Debug, Clone)]
pub(super) struct Memory {
    requests: Arc<Semaphore>,
    /// The part of `requests` that long requests may hold. They queue here first, so that one that
    /// waits for another does not block the short ones behind it.
    long_requests: Arc<Semaphore>,
    /// Has a receiver for each request that waits.
    waiting: watch::Sender<()>,
    /// Free bytes. Can be negative, because the first batch of a response is always whole.
    answers: Arc<AtomicI64>,
}

/// Memory reserved for a request, released on drop.
#[derive(Debug, Default)]
pub(super) struct RequestRoom {
    _of_all: Option<OwnedSemaphorePermit>,
    _of_long: Option<OwnedSemaphorePermit>,
}

impl Memory {
    /// Derives the budgets from `pending_bytes`, the limit on batches waiting for disk. Requests
    /// get half of it, but at least `longest`. Batches from gRPC clients and other leaders also
    /// count towards that limit, so a request admitted here may still have to wait.
    pub(super) fn new(pending_bytes: usize, longest: usize) -> Self {
        let budget = |bytes: usize| {
            let units = bytes.max(longest).div_ceil(UNIT);
            Arc::new(Semaphore::new(units.min(Semaphore::MAX_PERMITS)))
        };
        let requests = pending_bytes / 2;
        Self {
            requests: budget(requests),
            long_requests: budget(requests / 4 * 3),
            waiting: watch::Sender::new(()),
            answers: Arc::new(AtomicI64::new(i64::try_from(pending_bytes).unwrap_or(i64::MAX))),
        }
    }

    /// Reserves memory for a request, in FIFO order.
    pub(super) fn request(&self, bytes: usize) -> BoxFuture<'static, RequestRoom> {
        let units = u32::try_from(bytes.div_ceil(UNIT)).unwrap_or(u32::MAX);
        if bytes <= LONG
            && let Ok(room) = Arc::clone(&self.requests).try_acquire_many_owned(units)
        {
            return ready(RequestRoom { _of_all: Some(room), _of_long: None }).boxed();
        }
        let long = (bytes > LONG).then(|| Arc::clone(&self.long_requests));
        let (all, waiting) = (Arc::clone(&self.requests), self.waiting.subscribe());
        let room = async move {
            let _waits = waiting;
            let of_long = match long {
                Some(long) => long.acquire_many_owned(units).await.ok(),
                None => None,
            };
            RequestRoom { _of_all: all.acquire_many_owned(units).await.ok(), _of_long: of_long }
        };
        room.boxed()
    }

    /// Whether any request waits for memory.
    pub(super) fn is_awaited(&self) -> bool {
        self.waiting.receiver_count() > 0
    }

    /// Reserves `wanted` bytes for a response's records, capped at a fraction of the free memory.
    pub(super) fn reserve(&self, wanted: usize) -> Reservation {
        let wanted = i64::try_from(wanted).unwrap_or(i64::MAX);
        let part = |free: i64| wanted.min(free.max(0) / PART);
        let before = self.answers.fetch_update(Relaxed, Relaxed, |free| Some(free - part(free)));
        // The update cannot fail.
        let bytes = before.map_or(0, part);
        Reservation { answers: Arc::clone(&self.answers), bytes }
    }
}

/// Memory reserved for records that are being read.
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

    /// Resizes the reservation to `records` and holds it until their last piece is dropped.
    pub(super) fn hold(mut self, mut records: Pieces) -> Pieces {
        let taken = i64::try_from(records.len()).unwrap_or(i64::MAX);
        let Some(last) = records.pop() else { return records };
        self.answers.fetch_add(self.bytes - taken, Relaxed);
        self.bytes = taken;
        records.push(Bytes::from_owner(Held { records: last, _room: self }));
        records
    }
}

/// Records together with their reservation.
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
        let mut records = Pieces::from(Bytes::from(vec![7; 50]));
        records.push(Bytes::from(vec![7; 150]));
        let records = first.hold(records).into_vec();
        let slice = records[1].slice(100..);
        drop(records);
        assert_eq!(memory.reserve(usize::MAX).bytes(), 975);
        drop(slice);
        assert_eq!(memory.reserve(usize::MAX).bytes(), 1_000);
    }

    #[test]
    fn a_batch_that_is_larger_than_its_room_counts_whole() {
        let memory = Memory::new(8_000, 0);
        let whole = memory.reserve(usize::MAX).hold(Bytes::from(vec![7; 9_000]).into());
        assert_eq!(memory.reserve(usize::MAX).bytes(), 0);
        drop(whole);
        assert_eq!(memory.reserve(usize::MAX).bytes(), 1_000);
    }
}
