//! Sending: [`Producer`] appends records to per-partition batches in the caller's task; one
//! background task sends them.
//!
//! - `queue` holds unsent batches; `encode` builds their bytes.
//! - `identity` is the producer id; `sequencer` tracks one partition's sequence, retries and epoch.
//! - `driver` moves batches from queues to streams, `requests` groups them by leader, and `leaders`
//!   finds leaders. `broker_sender` holds the state for one leader, and `stream` its stream.
//! - `completion` delivers outcomes to the records' futures; `delays` reports stalled partitions.

mod broker_sender;
mod completion;
mod delays;
mod driver;
mod encode;
mod identity;
mod leaders;
mod queue;
mod requests;
mod send_error;
mod sequencer;
mod shared;
mod stream;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_util::sync::DropGuard;

pub use completion::SendFuture;
pub use delays::Delay;
pub(crate) use encode::unnumbered_batches;
pub use send_error::TrySendError;

use crate::client::Client;
use crate::config::ProducerConfig;
use crate::error::{Error, Result};
use crate::record::{ProducerRecord, RecordReceipt};
use completion::Callback;
use driver::Driver;
use identity::ProducerIdentity;
use shared::ProducerShared;
use waymark_macros::boxed;

/// Sends records. Cheap to clone; clones share buffer, batches and order.
///
/// With idempotence (the default), a record is appended once, in `send` order within its partition,
/// despite failures and retries. After an error of class [`crate::ErrorClass::Ambiguous`], the
/// record may or may not have been appended.
///
/// Dropping the last clone never blocks: pending records then fail with [`Error::Closed`]. Call
/// [`Producer::close`] to wait for them.
///
/// ```no_run
/// # use waymark_client_core as waymark_client;
/// # async fn example(client: waymark_client::Client) -> waymark_client::Result<()> {
/// use waymark_client::{ProducerConfig, ProducerRecord};
/// let producer = client.producer(ProducerConfig::default()).await?;
/// let mut acks = Vec::new();
/// for i in 0..1000 {
///     let record = ProducerRecord::new("orders").key(format!("key{i}")).value(format!("value{i}"));
///     acks.push(producer.send(record).await?); // waits only while the buffer is full
/// }
/// for ack in acks {
///     println!("offset {:?}", ack.await?.offset);
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone)]
pub struct Producer {
    shared: Arc<ProducerShared>,
    /// Stops the driver when the last clone is dropped.
    _stop: Arc<DropGuard>,
}

/// The capacity of the channel from the streams to the driver: a few responses per stream. A
/// stream's reader waits while it is full.
const EVENTS: usize = 256;
/// The time that `close` allows the driver to fail the remaining records. That takes milliseconds
/// unless a callback blocks.
const LAST_VERDICTS: Duration = Duration::from_secs(1);

impl Client {
    /// Creates a producer.
    ///
    /// # Errors
    /// When the configuration is invalid, or no producer id is obtained within `max.block.ms`.
    pub async fn producer(&self, config: ProducerConfig) -> Result<Producer> {
        Producer::start(self.clone(), config).await
    }
}

impl Producer {
    #[boxed]
    async fn start(client: Client, config: ProducerConfig) -> Result<Self> {
        config.validate(client.config().request_timeout)?;
        let identity = if config.idempotence {
            ProducerIdentity::request(&client, config.max_block).await?
        } else {
            ProducerIdentity::NONE
        };
        let shared = Arc::new(ProducerShared::new(client, config, identity));
        let (events, receiver) = mpsc::channel(EVENTS);
        tokio::spawn(Driver::new(Arc::clone(&shared), events).run(receiver));
        let stop = Arc::new(shared.stop.clone().drop_guard());
        Ok(Self { shared, _stop: stop })
    }

    /// Appends a record to its partition's batch and returns a future for its acknowledgement.
    /// Waits up to `max.block.ms` while the topic is unknown or the buffer is full. The record's
    /// order is fixed once this call returns; if the call is cancelled earlier, the record is not
    /// sent.
    ///
    /// # Errors
    /// When the record can never be sent (too large, no such topic or partition), `max.block.ms`
    /// elapses, or the producer is closed.
    pub async fn send(&self, record: ProducerRecord) -> Result<SendFuture> {
        self.enqueue(record, None).await
    }

    /// As [`Self::send`], but reports the outcome to a callback. The callback runs in the
    /// producer's own task and must not block.
    ///
    /// # Errors
    /// As [`Self::send`]; then the callback is not called.
    pub async fn send_with_callback(
        &self,
        record: ProducerRecord,
        callback: impl FnOnce(Result<RecordReceipt>) + Send + 'static,
    ) -> Result<()> {
        // The future of a record with a callback is not needed.
        self.enqueue(record, Some(Box::new(callback))).await.map(drop)
    }

    /// As [`Self::send`], but never waits.
    ///
    /// # Errors
    /// As [`Self::send`]; [`Error::BufferFull`] and [`Error::TopicNotReady`] instead of waiting,
    /// with the record given back.
    pub fn try_send(&self, record: ProducerRecord) -> Result<SendFuture, Box<TrySendError>> {
        let refuse = |record, error| Err(Box::new(TrySendError { record, error }));
        if let Err(error) = self.shared.check(&record) {
            return refuse(record, error);
        }
        let Some(topic) = self.shared.topic(&record.topic) else {
            let error = Error::TopicNotReady(Arc::clone(&record.topic));
            return refuse(record, error);
        };
        let cost = record.cost();
        if !self.shared.try_reserve(cost) {
            return refuse(record, Error::BufferFull);
        }
        self.shared.append(&topic, record, cost, None)
    }

    /// Sends a record and waits for its acknowledgement. Each call pays the full network and disk
    /// latency; use [`Self::send`] to keep many records in flight.
    ///
    /// # Errors
    /// As [`Self::send`], or the reason why the record was not acknowledged.
    pub async fn send_and_wait(&self, record: ProducerRecord) -> Result<RecordReceipt> {
        self.send(record).await?.await
    }

    async fn enqueue(
        &self,
        record: ProducerRecord,
        callback: Option<Callback>,
    ) -> Result<SendFuture> {
        self.shared.check(&record)?;
        let cost = record.cost();
        let topic = match self.shared.topic(&record.topic) {
            Some(topic) => topic,
            None => self.shared.load_topic(&record.topic).await?,
        };
        if !self.shared.try_reserve(cost) {
            self.shared.reserve(cost).await?;
        }
        self.shared.append(&topic, record, cost, callback).map_err(|refused| refused.error)
    }

    /// Sends all batches without lingering, and waits until every earlier record is acknowledged or
    /// has failed.
    ///
    /// # Errors
    /// [`Error::Closed`] once closed. A record's own error is reported only by its future.
    pub async fn flush(&self) -> Result<()> {
        let _flushing = self.shared.begin_flush();
        tokio::select! {
            () = self.shared.opening.unfinished.flushed() => Ok(()),
            () = self.shared.stop.cancelled() => Err(Error::Closed("the producer")),
        }
    }

    /// Refuses new records, waits up to `deadline` for pending ones, and stops. Records still
    /// pending then fail with [`Error::Closed`]; they may or may not have been appended.
    ///
    /// # Errors
    /// [`Error::Timeout`] if some records were still pending at the deadline.
    pub async fn close(&self, deadline: Duration) -> Result<()> {
        self.shared.refuse_records();
        let outcome = tokio::time::timeout(deadline, self.flush()).await;
        let left = self.shared.opening.unfinished.count();
        self.shared.stop.cancel();
        // Wait for the driver to fail the remaining records, so that all callbacks have run on
        // return.
        let _ = tokio::time::timeout(LAST_VERDICTS, self.shared.opening.unfinished.flushed()).await;
        match outcome {
            Ok(_) if left == 0 => Ok(()),
            _ => Err(Error::Timeout {
                what: "closing the producer",
                after: deadline,
                last: None,
                ambiguous: true,
            }),
        }
    }

    /// Returns a topic's number of partitions. Looks the topic up within `max.block.ms` if needed.
    ///
    /// # Errors
    /// When the topic does not exist or cannot be looked up.
    pub async fn partitions_for(&self, topic: &str) -> Result<i32> {
        let name: Arc<str> = topic.into();
        let allowed = self.shared.config.max_block;
        let topic = self.shared.client.topic(&name, allowed).await?;
        Ok(i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX))
    }

    /// Returns the partitions that have pending records but have accepted none for longer than a
    /// leader failover, for example because disks are full or too many nodes are down. Empty in a
    /// healthy cluster.
    #[must_use]
    pub fn delays(&self) -> Vec<Delay> {
        self.shared.delays.lock().all()
    }

    /// Returns the free buffer memory in bytes.
    #[must_use]
    pub fn buffer_available(&self) -> usize {
        self.shared.memory.available_permits()
    }
}
