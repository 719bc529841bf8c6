//! Interface of the broker for the services that produce and fetch, in domain types, so that a
//! stream's protocol can be tested against logs that a test writes. Never names a generated type.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::Instant;
use waymark_proto::failure::Failure;
use waymark_proto::ids::TopicPartition;

use crate::state::{PartitionView, Receipt};

/// One batch to append.
#[derive(Debug, Clone)]
pub struct Append {
    /// Where to.
    pub at: TopicPartition,
    /// The caller's view of the leadership; another one is refused.
    pub leader_epoch: Option<i32>,
    /// Append only at this offset.
    pub expected_base_offset: Option<i64>,
    /// The outcome is told by then, known or not.
    pub deadline: Instant,
    /// Exactly one whole batch, as it came.
    pub batch: Bytes,
}

/// A batch on a quorum of disks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendReceipt {
    /// The state's receipt.
    pub receipt: Receipt,
    /// The leader's time stands in the batch.
    pub log_append_time: bool,
    /// Replicas known to hold it durably: a lower bound.
    pub durable_replicas: i32,
    /// Replicas of the partition.
    pub replicas: i32,
    /// For reads that must see it; opaque.
    pub read_token: Bytes,
}

/// Where to read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadAt {
    /// The partition.
    pub at: TopicPartition,
    /// The next offset to read.
    pub offset: i64,
    /// The caller's view of the leadership; another one is refused.
    pub leader_epoch: Option<i32>,
    /// The epoch of the last batch that the caller read.
    pub last_fetched_epoch: Option<i32>,
    /// Most bytes; the first batch is whole whatever its size.
    pub max_bytes: usize,
}

/// How new a read has to be, beside that everything in it is committed for good.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Freshness {
    /// As it is here.
    Committed,
    /// It shows whatever was acknowledged before it was asked for.
    Newest,
    /// It shows at least what these read tokens stand for.
    Since(Vec<Bytes>),
}

/// Where a partition stands.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Watermarks {
    /// The first offset.
    pub log_start: i64,
    /// The first offset that is not yet committed and applied.
    pub high_watermark: i64,
    /// The partition's leader epoch.
    pub leader_epoch: i32,
}

impl From<PartitionView<'_>> for Watermarks {
    fn from(view: PartitionView<'_>) -> Self {
        Self {
            log_start: view.log_start,
            high_watermark: view.next_offset,
            leader_epoch: view.leader_epoch,
        }
    }
}

/// What a partition remembers of an idempotent producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeardProducer {
    /// Who.
    pub producer_id: i64,
    /// Its newest epoch.
    pub epoch: i16,
    /// The sequence of the last record of it.
    pub last_sequence: i32,
    /// When that was appended, Unix ms.
    pub last_append_ms: i64,
}

/// Batches below the high watermark.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batches {
    /// Whole batches, back to back, as stored.
    pub bytes: Bytes,
    /// Where to go on reading.
    pub next_offset: i64,
    /// Where the partition stood.
    pub marks: Watermarks,
}

/// The outcome of a batch that was taken.
pub type Appending = BoxFuture<'static, Result<AppendReceipt, Failure>>;

/// The partitions that this node leads.
#[async_trait]
pub trait RecordLogs: Send + Sync + Debug + 'static {
    /// Appends a batch. Batches of a partition are taken in the order of these calls, not of the
    /// first polls; the outcome is decided even if the future is dropped.
    ///
    /// # Errors
    /// When the batch is not taken: said at once, so that the caller can refuse those that must not
    /// overtake it.
    fn append(&self, batch: Append) -> Result<Appending, Failure>;

    /// Waits, after an append was refused for overload, until a batch of this size would fit. It
    /// reserves nothing: the next append may be refused too.
    async fn until_room(&self, bytes: usize);

    /// Returns once what is read here is as new as asked for.
    ///
    /// # Errors
    /// When this node does not lead the partition, or cannot be sure that it still does.
    async fn freshen(&self, at: TopicPartition, asked: &Freshness) -> Result<(), Failure>;

    /// Reads below the high watermark; nothing at it. A leader that no quorum follows does not say
    /// that it has nothing new.
    async fn read(&self, at: ReadAt) -> Result<Batches, Failure>;

    /// Resolves once the high watermark is above `seen`, or this node's leadership of the partition
    /// changed.
    fn changed(&self, at: TopicPartition, seen: Watermarks) -> BoxFuture<'static, ()>;

    /// A producer id that was never given before.
    async fn new_producer_id(&self, deadline: Instant) -> Result<i64, Failure>;

    /// The idempotent producers that a partition remembers, the latest first.
    ///
    /// # Errors
    /// When this node does not lead the partition.
    async fn producers(&self, at: TopicPartition) -> Result<Vec<HeardProducer>, Failure>;

    /// Where a partition stands, if this node leads it.
    fn marks(&self, at: TopicPartition) -> Option<Watermarks>;
}

/// A shared handle to [`RecordLogs`].
pub type SharedLogs = Arc<dyn RecordLogs>;
