//! The memory of one request or response, taken from its connection's allowance or from a lane.

use std::future::poll_fn;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::task::{Context, Poll};

use bytes::Bytes;
use tokio::time::{Duration, timeout};
use waymark_node_broker::logs::{Batches, ReadAt, SharedLogs};
use waymark_proto::failure::Failure;

use super::account::{Account, Closed};
use super::lanes::{Holdings, LANES, Lane, Pool, Ticket, Waiter, lane_of};

/// The bytes of each pool that a connection may always use, so that heartbeats never wait.
pub const ALLOWANCE: usize = 8 << 10;
/// The first read of a response may ask for this much, however little memory is free.
const LEAST_READ: usize = 32 << 10;
/// The longest wait for the memory of a response's first batch, well within clients' timeouts.
pub const RECORDS_WAIT: Duration = Duration::from_secs(10);

/// Orders the waiters of all lanes.
static TICKETS: AtomicU64 = AtomicU64::new(0);

/// An amount of memory, released on drop.
#[derive(Debug)]
pub struct Lease {
    account: Arc<Account>,
    pool: Pool,
    bytes: usize,
    /// `None` while the bytes come from the connection's allowance.
    lane: Option<usize>,
    waits_for_disk: bool,
    /// The number of its first ticket, with which it keeps its position from lane to lane.
    number: Option<u64>,
    wait: Option<LeaseWait>,
}

/// A wait for the lease to grow to `bytes`, for which it needs `more` in `lane`.
#[derive(Debug, Clone, Copy)]
struct LeaseWait {
    bytes: usize,
    more: usize,
    lane: usize,
    ticket: Ticket,
}

impl Account {
    /// Returns a lease of no bytes.
    pub fn lease(self: &Arc<Self>, pool: Pool) -> Lease {
        let account = Arc::clone(self);
        Lease {
            account,
            pool,
            bytes: 0,
            lane: None,
            waits_for_disk: false,
            number: None,
            wait: None,
        }
    }
}

impl Lease {
    /// Returns the bytes that the lease holds.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the size if the memory is free and nobody waits for it.
    pub fn try_resize(&mut self, bytes: usize) -> bool {
        let is_free =
            |lane: &Lane, held, more| lane.queue.is_empty() && lane.fits(held, more, false);
        self.resize_if(bytes, is_free)
    }

    /// Waits for the memory, and changes the size. If this is cancelled, the lease stays in the
    /// queue until its next change.
    pub async fn resize(&mut self, bytes: usize) {
        poll_fn(|cx| self.poll_resize(cx, bytes)).await;
    }

    /// Changes the size whatever the limit, for memory that is already in use.
    pub fn set(&mut self, bytes: usize) {
        self.resize_if(bytes, |_, _, _| true);
    }

    /// Like [`Self::resize`], for code that polls.
    pub fn poll_resize(&mut self, cx: &Context<'_>, bytes: usize) -> Poll<()> {
        if self.wait.is_none_or(|wait| wait.bytes != bytes) {
            if self.try_resize(bytes) {
                return Poll::Ready(());
            }
            self.enqueue(cx, bytes);
        }
        if let Some(wait) = self.wait
            && let Some(waiter) = self.account.lanes.lock()[wait.lane].queue.get_mut(&wait.ticket)
        {
            waiter.waker.clone_from(cx.waker());
            return Poll::Pending;
        }
        self.set(bytes);
        Poll::Ready(())
    }

    /// Returns whether the lease waits for memory.
    pub fn is_waiting(&self) -> bool {
        self.wait.is_some()
    }

    /// Notes that only the disk keeps the memory in use from now on, and not the client.
    pub fn wait_for_disk(&mut self) {
        if let (Some(lane), false) = (self.lane, self.waits_for_disk) {
            self.account.held[lane].fetch_sub(self.bytes, Relaxed);
            self.account.held_for_disk[lane].fetch_add(self.bytes, Relaxed);
        }
        self.waits_for_disk = true;
    }

    /// Counts a finished response of `bytes` until `last`, its last piece, is dropped. The response
    /// cannot wait, so it may overdraw its lane by half. Beyond that, its connection is closed.
    pub fn hold(mut self, bytes: usize, last: Bytes) -> Bytes {
        if !self.resize_if(bytes, |lane, held, more| lane.fits(held, more, true)) {
            self.account.close(Closed::NoMemory);
        }
        Bytes::from_owner(LeasedBytes { bytes: last, _lease: self })
    }

    /// Reserves memory for a read of up to `wanted` bytes into a response that has `base` bytes.
    /// Returns the limit of the read, which is lower if memory is scarce.
    pub fn plan(&mut self, base: usize, wanted: usize) -> usize {
        let fair = self.account.lanes.fair_size();
        let planned = wanted.min(fair.max(self.bytes).saturating_sub(base));
        self.set(self.bytes.max(base + planned));
        if base == 0 { planned.max(wanted.min(LEAST_READ)) } else { planned }
    }

    /// Reads batches for a response that has `base` bytes, and grows by their size. Returns `None`
    /// if there is no memory. Only an empty response waits for it, and without the batches.
    ///
    /// # Errors
    /// When the broker refuses the read.
    pub async fn read(
        &mut self,
        logs: &SharedLogs,
        base: usize,
        at: ReadAt,
    ) -> Result<Option<Batches>, Failure> {
        loop {
            let max_bytes = self.plan(base, at.max_bytes);
            if max_bytes == 0 && base > 0 {
                return Ok(None);
            }
            let read = logs.read(ReadAt { max_bytes, ..at.clone() }).await;
            let size = base + read.as_ref().map_or(0, |read| read.bytes.len());
            if self.try_resize(size) {
                return read.map(Some);
            }
            drop(read);
            self.set(base);
            if base > 0 || timeout(RECORDS_WAIT, self.resize(size)).await.is_err() {
                self.set(base);
                return Ok(None);
            }
        }
    }

    /// Changes the size, unless it grows and `allows` refuses the lane and the bytes that this
    /// lease holds and needs there. Ends a wait.
    fn resize_if(&mut self, bytes: usize, allows: impl Fn(&Lane, usize, usize) -> bool) -> bool {
        let own = if self.lane.is_none() { self.bytes } else { 0 };
        let of_others = self.allowance().load(Relaxed) - own;
        let is_allowed = bytes <= own || of_others + bytes <= ALLOWANCE;
        let to = (!is_allowed).then(|| lane_of(self.pool, bytes));
        if self.lane.or(to).is_some() || self.wait.is_some() {
            let all = Arc::clone(&self.account.lanes);
            let mut lanes = all.lock();
            let held = self.held_in(to);
            let is_refused = |to: usize| !allows(&lanes[to], held, bytes - held);
            if bytes > self.bytes && to.is_some_and(is_refused) {
                return false;
            }
            self.move_to(&mut lanes, to, bytes);
            if to.is_some_and(|to| lanes[to].is_short()) {
                all.shortage.notify_one();
            }
        }
        self.allowance().fetch_add(if is_allowed { bytes } else { 0 }, Relaxed);
        self.allowance().fetch_sub(own, Relaxed);
        self.account.progress.fetch_add(self.bytes.saturating_sub(bytes), Relaxed);
        (self.bytes, self.lane) = (bytes, to);
        self.number = self.number.filter(|_| to.is_some());
        true
    }

    fn move_to(&mut self, lanes: &mut [Lane; LANES], to: Option<usize>, bytes: usize) {
        let left = self.leave_queue(lanes);
        if let Some(to) = to {
            lanes[to].used += bytes;
            self.holdings()[to].fetch_add(bytes, Relaxed);
        }
        if let Some(from) = self.lane {
            lanes[from].used -= self.bytes;
            self.holdings()[from].fetch_sub(self.bytes, Relaxed);
        }
        for lane in left.into_iter().chain(self.lane) {
            lanes[lane].serve(lane);
        }
    }

    fn enqueue(&mut self, cx: &Context<'_>, bytes: usize) {
        let all = Arc::clone(&self.account.lanes);
        let mut lanes = all.lock();
        let left = self.leave_queue(&mut lanes);
        let lane = lane_of(self.pool, bytes);
        let held = self.held_in(Some(lane));
        let former = self.account.unserved.lock().take_if(|_| self.pool == Pool::Responses);
        let number = self.number.or(former).unwrap_or_else(|| TICKETS.fetch_add(1, Relaxed));
        self.number = Some(number);
        let (ticket, more) = (Ticket { is_new: held == 0, number }, bytes - held);
        let (holdings, waker) = (Arc::clone(&self.account.held), cx.waker().clone());
        lanes[lane].queue.insert(ticket, Waiter { held, more, holdings, waker });
        self.account.waits[lane].fetch_add(1, Relaxed);
        self.wait = Some(LeaseWait { bytes, more, lane, ticket });
        for lane in left.into_iter().chain([lane]) {
            lanes[lane].serve(lane);
        }
        all.shortage.notify_one();
    }

    /// Ends a wait, and gives back what it was granted. Returns the lane, which must serve others.
    fn leave_queue(&mut self, lanes: &mut [Lane; LANES]) -> Option<usize> {
        let LeaseWait { more, lane, ticket, .. } = self.wait.take()?;
        self.account.waits[lane].fetch_sub(1, Relaxed);
        if lanes[lane].queue.remove(&ticket).is_none() {
            lanes[lane].used -= more;
            self.account.held[lane].fetch_sub(more, Relaxed);
        } else if self.pool == Pool::Responses {
            *self.account.unserved.lock() = Some(ticket.number);
        }
        Some(lane)
    }

    fn held_in(&self, lane: Option<usize>) -> usize {
        if lane == self.lane { self.bytes } else { 0 }
    }

    fn allowance(&self) -> &AtomicUsize {
        &self.account.allowances[self.pool as usize]
    }

    fn holdings(&self) -> &Holdings {
        if self.waits_for_disk { &self.account.held_for_disk } else { &self.account.held }
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        self.set(0);
    }
}

/// Bytes together with their lease.
struct LeasedBytes {
    bytes: Bytes,
    _lease: Lease,
}

impl AsRef<[u8]> for LeasedBytes {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use proptest::prelude::*;
    use waymark_proto::transport::BoxedIo;

    use super::super::lanes::Lanes;
    use super::*;

    const MIB: usize = 1 << 20;

    fn account() -> Arc<Account> {
        Account::new(Arc::new(Lanes::new(256 * MIB)), BoxedIo::new(tokio::io::empty(), None))
    }

    /// Returns a lease that has `bytes` or waits for them.
    fn asking(account: &Arc<Account>, pool: Pool, bytes: usize) -> Lease {
        let mut lease = account.lease(pool);
        lease.resize(bytes).now_or_never();
        lease
    }

    #[test]
    fn a_request_above_the_limit_is_served_alone_and_delays_no_shorter_one() {
        let account = account();
        let first = asking(&account, Pool::Batches, 100 * MIB);
        let mut second = asking(&account, Pool::Batches, 100 * MIB);
        assert_eq!((first.bytes(), second.bytes()), (100 * MIB, 0));
        assert_eq!(asking(&account, Pool::Batches, MIB).bytes(), MIB);
        drop(first);
        assert!(second.resize(100 * MIB).now_or_never().is_some());
    }

    #[test]
    fn the_oldest_and_the_newest_waiter_are_served_in_turn() {
        let account = account();
        let ask = || asking(&account, Pool::Requests, 32 * MIB);
        let (mut holder, mut waiting) = (ask(), (0..5).map(|at| (at, ask())).collect::<Vec<_>>());
        let mut order = Vec::new();
        while !waiting.is_empty() {
            drop(holder);
            let is_served = |(_, it): &mut (_, Lease)| it.resize(32 * MIB).now_or_never().is_some();
            let served = waiting.iter_mut().position(is_served).expect("one is served");
            let (at, lease) = waiting.remove(served);
            order.push(at);
            holder = lease;
        }
        assert_eq!(order, [0, 4, 1, 3, 2]);
    }

    #[test]
    fn a_reader_that_gave_up_its_wait_gets_its_position_back() {
        let lanes = Arc::new(Lanes::new(256 * MIB));
        let connect = || Account::new(Arc::clone(&lanes), BoxedIo::new(tokio::io::empty(), None));
        let ask = |account: &Arc<Account>| asking(account, Pool::Responses, 160 * MIB);
        let (holder, early) = (ask(&connect()), connect());
        drop(ask(&early));
        let (_late, mut again) = (ask(&connect()), ask(&early));
        drop(holder);
        assert!(again.resize(160 * MIB).now_or_never().is_some());
    }

    #[test]
    fn responses_shrink_as_memory_fills_and_count_until_their_last_slice_is_written() {
        let account = account();
        let planned = || account.lease(Pool::Responses).plan(0, usize::MAX);
        assert_eq!(planned(), 30 * MIB);
        let last = account.lease(Pool::Responses).hold(150 * MIB, Bytes::from_static(b"ab"));
        let slice = last.slice(1..);
        drop(last);
        assert_eq!(planned(), LEAST_READ);
        drop(slice);
        assert_eq!(planned(), 30 * MIB);
    }

    #[test]
    fn a_response_that_overdraws_its_lane_by_more_than_half_closes_its_connection() {
        let account = account();
        let hold = || account.lease(Pool::Responses).hold(100 * MIB, Bytes::from_static(b"a"));
        let _both = (hold(), hold());
        assert!(!account.closed().is_cancelled());
        hold();
        assert!(account.closed().is_cancelled());
    }

    proptest! {
        #[test]
        fn all_memory_comes_back_whatever_the_leases_did(
            steps in prop::collection::vec((0..6usize, 0..4u8, 0..27u32), 0..80),
        ) {
            let account = account();
            let mut leases: Vec<_> = (0..6).map(|_| account.lease(Pool::Frames)).collect();
            for (at, step, power) in steps {
                match step {
                    0 => leases[at].set(1 << power),
                    1 => drop(leases[at].try_resize(1 << power)),
                    2 => drop(leases[at].resize(1 << power).now_or_never()),
                    _ => leases[at].wait_for_disk(),
                }
            }
            drop(leases);
            let lanes = account.lanes.lock();
            prop_assert!(lanes.iter().all(|lane| lane.used == 0 && lane.queue.is_empty()));
            let counts = [&account.held[..], &account.held_for_disk, &account.waits];
            let mut counts = counts.into_iter().flatten().chain(&account.allowances);
            prop_assert!(counts.all(|count| count.load(Relaxed) == 0));
        }
    }
}
