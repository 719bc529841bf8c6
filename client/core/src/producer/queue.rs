//! Unsent records: each partition has one open batch, which encodes records on append, and a queue
//! of full batches. Senders append under the partition's lock; the driver takes batches out and
//! finishes encoding them outside it. Never knows sequences or nodes.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use super::completion::{Callback, Completion, SendFuture};
use super::encode::OpenRecords;
use crate::error::{Error, Result};
use crate::record::{BatchReceipt, ProducerRecord, TopicPartition};

/// A batch's bookkeeping: its records' futures and callbacks, reserved memory, and deadline.
pub(crate) struct BatchPromise {
    completion: Arc<Completion>,
    callbacks: Vec<(u32, i64, Callback)>,
    /// Bytes of buffer memory to give back.
    pub(crate) reserved: usize,
    /// Shared by the parts of a split batch, which counts as flushed when the last part completes.
    pub(crate) serial: Arc<u64>,
    pub(crate) opened: Instant,
    pub(crate) expires: Instant,
}

impl fmt::Debug for BatchPromise {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Ticket({}, {} bytes)", self.serial, self.reserved)
    }
}

impl BatchPromise {
    /// Splits into one ticket for the first `records` of `all` records, and one for the rest.
    pub(crate) fn split(self, records: u32, all: u32) -> (Self, Self) {
        let (first, second) = self.completion.split(records);
        let share = self.reserved / all.max(1) as usize * records as usize;
        let (early, late): (Vec<_>, Vec<_>) =
            self.callbacks.into_iter().partition(|(index, ..)| *index < records);
        let late = late.into_iter().map(|(index, time, call)| (index - records, time, call));
        let part = |completion, callbacks, reserved| Self {
            completion,
            callbacks,
            reserved,
            serial: Arc::clone(&self.serial),
            opened: self.opened,
            expires: self.expires,
        };
        (part(first, early, share), part(second, late.collect(), self.reserved - share))
    }

    /// Delivers the outcome to every record. Catches panics in callbacks, so that an application
    /// bug cannot affect the other records.
    pub(crate) fn complete(self, verdict: Result<Arc<BatchReceipt>>) {
        self.completion.complete(verdict);
        for (index, timestamp_ms, callback) in self.callbacks {
            let Some(receipt) = self.completion.receipt(index, timestamp_ms) else { continue };
            let call = std::panic::AssertUnwindSafe(|| callback(receipt));
            if std::panic::catch_unwind(call).is_err() {
                tracing::error!(
                    target: "waymark_client::producer::queue",
                    "a callback of send_with_callback panicked"
                );
            }
        }
    }
}

/// A batch that has no sequence yet.
#[derive(Debug)]
pub(crate) struct QueuedBatch {
    pub(crate) records: OpenRecords,
    pub(crate) ticket: BatchPromise,
}

/// The effect of an append that the driver must act on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Signal {
    /// No action is needed.
    None,
    /// A batch was opened, which starts its linger timer.
    Opened,
    /// A batch is full and can be sent.
    Full,
}

#[derive(Debug, Default)]
struct Batches {
    open: Option<QueuedBatch>,
    full: VecDeque<QueuedBatch>,
    /// The size of the previous batch in bytes, as an estimate for the next.
    usual: usize,
}

impl Batches {
    /// Closes the open batch and returns it.
    fn close(&mut self) -> Option<QueuedBatch> {
        let closed = self.open.take()?;
        self.usual = closed.records.len();
        Some(closed)
    }
}

/// One partition's queue.
#[derive(Debug)]
pub(crate) struct Queue {
    pub(crate) at: TopicPartition,
    pub(crate) topic_id: [u8; 16],
    /// The partition's index in the driver.
    pub(crate) index: u32,
    /// The topic's batch size limit in bytes, once a node has reported it. Shared by the topic's
    /// partitions.
    largest: Arc<AtomicUsize>,
    /// Senders append, the driver takes; never held across an await or while compressing.
    batches: Mutex<Batches>,
}

/// Settings and state that all of a producer's queues need to open a batch.
#[derive(Debug)]
pub(crate) struct Opening {
    pub(crate) batch_bytes: usize,
    pub(crate) delivery_timeout: Duration,
    pub(crate) unfinished: Unfinished,
}

impl Queue {
    pub(crate) fn new(
        at: TopicPartition,
        topic_id: [u8; 16],
        index: u32,
        largest: Arc<AtomicUsize>,
    ) -> Self {
        Self { at, topic_id, index, largest, batches: Mutex::default() }
    }

    /// Returns the topic's batch size limit in bytes.
    pub(crate) fn largest(&self) -> usize {
        self.largest.load(Ordering::Relaxed)
    }

    /// Stores the size limit from a node's refusal, for later batches.
    pub(crate) fn limit_batch_size(&self, largest: usize) {
        self.largest.store(largest, Ordering::Relaxed);
    }

    /// Appends a record for which `reserved` bytes of buffer memory are held.
    pub(crate) fn append(
        &self,
        record: &ProducerRecord,
        timestamp_ms: i64,
        reserved: usize,
        callback: Option<Callback>,
        opening: &Opening,
    ) -> (SendFuture, Signal) {
        let most = opening.batch_bytes.min(self.largest());
        let mut batches = self.batches.lock();
        let mut signal = Signal::None;
        let fits = batches.open.as_ref().is_some_and(|open| open.records.len() + reserved <= most);
        if !fits {
            if let Some(full) = batches.close() {
                batches.full.push_back(full);
            }
            signal = Signal::Opened;
        }
        let usual = batches.usual;
        let open = batches.open.get_or_insert_with(|| self.opened(opening, usual));
        let index = open.records.append(record, timestamp_ms);
        open.ticket.reserved += reserved;
        if let Some(callback) = callback {
            open.ticket.callbacks.push((index, timestamp_ms, callback));
        }
        let future = SendFuture::new(Arc::clone(&open.ticket.completion), index, timestamp_ms);
        if open.records.len() >= most
            && let Some(full) = batches.close()
        {
            batches.full.push_back(full);
        }
        if !batches.full.is_empty() && signal == Signal::Opened || batches.open.is_none() {
            signal = Signal::Full;
        }
        (future, signal)
    }

    fn opened(&self, opening: &Opening, usual: usize) -> QueuedBatch {
        let opened = Instant::now();
        let ticket = BatchPromise {
            completion: Completion::new(self.at.clone()),
            callbacks: Vec::new(),
            reserved: 0,
            serial: Arc::new(opening.unfinished.begin()),
            opened,
            expires: opened + opening.delivery_timeout,
        };
        QueuedBatch { records: OpenRecords::with_capacity(usual.min(opening.batch_bytes)), ticket }
    }

    /// Takes the next batch to send: a full one, or the open one if `due` accepts its opening time.
    pub(crate) fn take(&self, due: impl Fn(Instant) -> bool) -> Option<QueuedBatch> {
        let mut batches = self.batches.lock();
        if let Some(full) = batches.full.pop_front() {
            return Some(full);
        }
        let due = batches.open.as_ref().is_some_and(|open| due(open.ticket.opened));
        if due { batches.close() } else { None }
    }

    /// Returns the time at which the open batch was opened.
    pub(crate) fn open_since(&self) -> Option<Instant> {
        self.batches.lock().open.as_ref().map(|open| open.ticket.opened)
    }

    pub(crate) fn is_empty(&self) -> bool {
        let batches = self.batches.lock();
        batches.open.is_none() && batches.full.is_empty()
    }

    /// Removes and returns the batches whose delivery timeout has expired.
    pub(crate) fn expired(&self, now: Instant) -> Vec<BatchPromise> {
        let mut batches = self.batches.lock();
        let mut expired = Vec::new();
        while batches.full.front().is_some_and(|batch| batch.ticket.expires <= now) {
            expired.extend(batches.full.pop_front().map(|batch| batch.ticket));
        }
        if batches.open.as_ref().is_some_and(|open| open.ticket.expires <= now) {
            expired.extend(batches.open.take().map(|batch| batch.ticket));
        }
        expired
    }
}

/// Tracks incomplete batches for `flush`.
#[derive(Debug, Default)]
pub(crate) struct Unfinished {
    next: AtomicU64,
    /// Locked once when a batch opens and once when it completes.
    serials: Mutex<BTreeSet<u64>>,
    changed: Notify,
}

impl Unfinished {
    fn begin(&self) -> u64 {
        let mut serials = self.serials.lock();
        let serial = self.next.fetch_add(1, Ordering::Relaxed);
        serials.insert(serial);
        serial
    }

    pub(crate) fn finish(&self, serial: u64) {
        self.serials.lock().remove(&serial);
        self.changed.notify_waiters();
    }

    pub(crate) fn count(&self) -> usize {
        self.serials.lock().len()
    }

    /// Waits until every batch opened before this call has completed.
    pub(crate) async fn flushed(&self) {
        let end = self.next.load(Ordering::Relaxed);
        loop {
            let changed = self.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if self.serials.lock().first().is_none_or(|oldest| *oldest >= end) {
                return;
            }
            changed.await;
        }
    }
}

/// Builds the error for records that exceeded `delivery.timeout.ms`, including the last attempt's
/// error.
pub(crate) fn too_late(after: Duration, maybe_done: bool, last: Option<&Error>) -> Error {
    let last = last.cloned().map(Box::new);
    Error::Timeout { what: "delivering a record", after, last, ambiguous: maybe_done }
}
