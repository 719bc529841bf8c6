//! State that callers and the driver share: topics and their queues, buffer memory, and the
//! partitions with new work. The hot path is here: look up the topic, choose a partition, append,
//! and once per batch tell the driver.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, Semaphore};
use tokio_util::sync::CancellationToken;

use super::completion::{Callback, SendFuture};
use super::delays::Delays;
use super::identity::ProducerIdentity;
use super::queue::{BatchPromise, Opening, Queue, Signal, Unfinished};
use super::send_error::TrySendError;
use crate::client::Client;
use crate::config::ProducerConfig;
use crate::error::{Error, Result};
use crate::metadata::TopicView;
use crate::partitioner::Spread;
use crate::record::{BatchReceipt, ProducerRecord, TopicPartition};

/// A topic that records are sent to.
#[derive(Debug)]
pub(super) struct Topic {
    /// Kept when partitions are added.
    spread: Arc<Spread>,
    queues: Vec<Arc<Queue>>,
    /// See [`Queue::largest`].
    largest: Arc<AtomicUsize>,
}

/// Partitions with new work for the driver.
#[derive(Debug, Default)]
pub(super) struct DuePartitions {
    pub(super) new_queues: Vec<Arc<Queue>>,
    pub(super) opened: Vec<u32>,
    pub(super) full: Vec<u32>,
    pub(super) everything: bool,
}

#[derive(Debug)]
pub(super) struct ProducerShared {
    pub(super) client: Client,
    pub(super) config: ProducerConfig,
    /// The initial identity of every partition.
    pub(super) identity: ProducerIdentity,
    pub(super) opening: Opening,
    /// Free bytes of `buffer.memory`; taken per record, given back per batch.
    pub(super) memory: Semaphore,
    /// Written when a topic is first sent to, read with every record.
    topics: RwLock<HashMap<Arc<str>, Arc<Topic>>>,
    /// Filled by senders once per batch, emptied by the driver; bounded by the number of batches,
    /// hence by memory.
    pending: Mutex<(DuePartitions, u32)>,
    /// Wakes the driver.
    pub(super) work: Arc<Notify>,
    pub(super) stop: CancellationToken,
    pub(super) delays: Mutex<Delays>,
    closed: AtomicBool,
    flushes: AtomicUsize,
}

/// Disables lingering until dropped.
pub(super) struct Flush<'a>(&'a ProducerShared);

impl Drop for Flush<'_> {
    fn drop(&mut self) {
        self.0.flushes.fetch_sub(1, Ordering::Relaxed);
    }
}

impl ProducerShared {
    pub(super) fn new(client: Client, config: ProducerConfig, identity: ProducerIdentity) -> Self {
        let opening = Opening {
            batch_bytes: config.batch_bytes,
            delivery_timeout: config.delivery_timeout,
            unfinished: Unfinished::default(),
        };
        let memory = Semaphore::new(config.buffer_bytes.min(Semaphore::MAX_PERMITS));
        Self {
            client,
            config,
            identity,
            opening,
            memory,
            topics: RwLock::default(),
            pending: Mutex::default(),
            work: Arc::new(Notify::new()),
            stop: CancellationToken::new(),
            delays: Mutex::default(),
            closed: AtomicBool::new(false),
            flushes: AtomicUsize::new(0),
        }
    }

    pub(super) fn check(&self, record: &ProducerRecord) -> Result<()> {
        if self.closed.load(Ordering::Relaxed) || self.stop.is_cancelled() {
            return Err(Error::Closed("the producer"));
        }
        let (bytes, limit) = (record.cost(), self.config.max_record_bytes);
        if bytes > limit {
            return Err(Error::RecordTooLarge { bytes, limit, key: "max.request.size" });
        }
        Ok(())
    }

    pub(super) fn topic(&self, name: &str) -> Option<Arc<Topic>> {
        self.topics.read().get(name).cloned()
    }

    pub(super) async fn load_topic(&self, name: &Arc<str>) -> Result<Arc<Topic>> {
        let view = self.client.topic(name, self.config.max_block).await?;
        let mut topics = self.topics.write();
        if let Some(topic) = topics.get(name) {
            return Ok(Arc::clone(topic));
        }
        let new = Topic {
            spread: Arc::new(Spread::new()),
            queues: Vec::new(),
            largest: Arc::new(AtomicUsize::new(usize::MAX)),
        };
        let topic = Arc::new(self.topic_of(&view, &new));
        topics.insert(Arc::clone(name), Arc::clone(&topic));
        Ok(topic)
    }

    /// Applies refreshed metadata: adds queues for new partitions, and evicts deleted or recreated
    /// topics, which the next record looks up again.
    pub(super) fn follow_topics(&self) {
        let mut topics = self.topics.write();
        // Sort by name, so that partition indexes are assigned deterministically.
        let mut names: Vec<Arc<str>> = topics.keys().cloned().collect();
        names.sort();
        for name in names {
            let Some(old) = topics.get(&name) else { continue };
            let is_same = |view: &TopicView| {
                old.queues.first().is_some_and(|queue| queue.topic_id == view.id)
            };
            let Some(view) = self.client.metadata().topic(&name).filter(is_same) else {
                topics.remove(&name);
                continue;
            };
            if view.partitions.len() > old.queues.len() {
                let grown = self.topic_of(&view, old);
                topics.insert(name, Arc::new(grown));
            }
        }
    }

    /// Returns `known` extended with queues for the new partitions in `view`.
    fn topic_of(&self, view: &TopicView, known: &Topic) -> Topic {
        let (mut queues, largest) = (known.queues.clone(), Arc::clone(&known.largest));
        let mut pending = self.pending.lock();
        for partition in (0i32..).take(view.partitions.len()).skip(queues.len()) {
            let at = TopicPartition { topic: Arc::clone(&view.name), partition };
            let queue = Arc::new(Queue::new(at, view.id, pending.1, Arc::clone(&largest)));
            pending.1 += 1;
            pending.0.new_queues.push(Arc::clone(&queue));
            queues.push(queue);
        }
        Topic { spread: Arc::clone(&known.spread), queues, largest }
    }

    pub(super) fn take_work(&self) -> DuePartitions {
        std::mem::take(&mut self.pending.lock().0)
    }

    pub(super) fn try_reserve(&self, bytes: usize) -> bool {
        let bytes = u32::try_from(bytes).unwrap_or(u32::MAX);
        // The driver releases the permits when the record's batch completes.
        self.memory.try_acquire_many(bytes).map(tokio::sync::SemaphorePermit::forget).is_ok()
    }

    pub(super) async fn reserve(&self, bytes: usize) -> Result<()> {
        let longest = self.config.max_block;
        let permits = self.memory.acquire_many(u32::try_from(bytes).unwrap_or(u32::MAX));
        let closed = || Error::Closed("the producer");
        tokio::select! {
            permits = tokio::time::timeout(longest, permits) => match permits {
                Ok(permits) => {
                    permits.map_err(|_| closed())?.forget();
                    Ok(())
                }
                Err(_) => Err(Error::Timeout {
                    what: "waiting for buffer memory",
                    after: longest,
                    last: Some(Box::new(Error::BufferFull)),
                    ambiguous: false,
                }),
            },
            () = self.stop.cancelled() => Err(closed()),
        }
    }

    /// Appends a record for which `cost` bytes are reserved.
    pub(super) fn append(
        &self,
        topic: &Topic,
        record: ProducerRecord,
        cost: usize,
        callback: Option<Callback>,
    ) -> Result<SendFuture, Box<TrySendError>> {
        let partitions = i32::try_from(topic.queues.len()).unwrap_or(i32::MAX);
        let random = &self.client.config().random;
        let ProducerConfig { partitioner, ignore_keys, .. } = &self.config;
        let chosen = topic.spread.choose(partitioner, &record, *ignore_keys, partitions, random);
        let Some(queue) = usize::try_from(chosen).ok().and_then(|chosen| topic.queues.get(chosen))
        else {
            self.memory.add_permits(cost);
            let at = TopicPartition { topic: Arc::clone(&record.topic), partition: chosen };
            let error = Error::UnknownPartition { at, partitions };
            return Err(Box::new(TrySendError { record, error }));
        };
        let timestamp = record.timestamp_ms.unwrap_or_else(|| self.client.config().clock.now_ms());
        let (future, signal) = queue.append(&record, timestamp, cost, callback, &self.opening);
        match signal {
            Signal::None => {}
            Signal::Opened => self.notify_driver(|work| work.opened.push(queue.index)),
            Signal::Full => self.notify_driver(|work| work.full.push(queue.index)),
        }
        if signal != Signal::None && self.stop.is_cancelled() {
            // The driver empties every queue when it stops. A sender that opens a batch after that
            // must fail it itself.
            while let Some(waiting) = queue.take(|_| true) {
                self.finish(waiting.ticket, Err(Error::Closed("the producer")));
            }
        }
        Ok(future)
    }

    /// Delivers a batch's outcome to its records and releases its buffer memory.
    pub(super) fn finish(&self, ticket: BatchPromise, verdict: Result<Arc<BatchReceipt>>) {
        let (reserved, serial) = (ticket.reserved, Arc::clone(&ticket.serial));
        ticket.complete(verdict);
        self.memory.add_permits(reserved);
        if let Some(serial) = Arc::into_inner(serial) {
            self.opening.unfinished.finish(serial);
        }
    }

    fn notify_driver(&self, change: impl FnOnce(&mut DuePartitions)) {
        change(&mut self.pending.lock().0);
        self.work.notify_one();
    }

    /// Returns the most batches that one partition may have in flight.
    pub(super) fn window(&self) -> usize {
        if self.config.idempotence {
            self.config.max_in_flight.min(self.client.limits().window).max(1)
        } else {
            1
        }
    }

    pub(super) fn leader_epoch(&self, at: &TopicPartition) -> i32 {
        let leader = self.client.metadata().leader(&at.topic, at.partition);
        leader.map_or(0, |leader| leader.epoch)
    }

    /// Reports a sent batch to the partitioner, which may pick another sticky partition.
    pub(super) fn on_batch_sent(&self, at: &TopicPartition) {
        if let Some(topic) = self.topic(&at.topic) {
            let partitions = i32::try_from(topic.queues.len()).unwrap_or(i32::MAX);
            topic.spread.on_batch_sent(at.partition, partitions, &self.client.config().random);
        }
    }

    pub(super) fn begin_flush(&self) -> Flush<'_> {
        self.flushes.fetch_add(1, Ordering::Relaxed);
        self.notify_driver(|work| work.everything = true);
        Flush(self)
    }

    pub(super) fn flushing(&self) -> bool {
        self.flushes.load(Ordering::Relaxed) > 0
    }

    pub(super) fn refuse_records(&self) {
        self.closed.store(true, Ordering::Relaxed);
    }
}
