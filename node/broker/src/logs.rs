//! Interface of the broker for the services that produce and fetch, in domain types, so that a
//! stream's protocol can be tested against logs that a test writes. Never names a generated type.

use std::fmt::Debug;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::Instant;
use waymark_node_base::mutants;
use waymark_node_state::transactions::TransactionalWrite;
use waymark_node_state::{PartitionView, Receipt, SequenceRule};
use waymark_node_storage::bundles::DownloadId;
use waymark_node_storage::pieces::Pieces;
use waymark_proto::failure::Result;
use waymark_proto::ids::{NodeId, ShardId, TopicId, TopicPartition};

use crate::refusal::not_open;

/// One batch to append.
#[derive(Debug, Clone)]
pub struct Append {
    /// The target partition.
    pub at: TopicPartition,
    /// The leader epoch known to the caller; a mismatch is rejected.
    pub leader_epoch: Option<i32>,
    /// Append only at this offset.
    pub expected_base_offset: Option<i64>,
    /// The deadline for the response, which may report an unknown outcome.
    pub deadline: Instant,
    /// Exactly one whole batch, as received.
    pub batch: Bytes,
    /// The sequences that a producer without living state may begin with.
    pub sequence_rule: SequenceRule,
    /// From [`prepare_writes`](crate::admin::TransactionAdmin::prepare_writes), for a batch of a
    /// transaction.
    pub transaction: Option<PreparedWrite>,
}

/// Lets one shard write for a transaction, whose coordinator owes that shard a marker.
#[derive(Debug, Clone)]
pub struct PreparedWrite {
    pub(crate) shard: ShardId,
    pub(crate) write: Arc<TransactionalWrite>,
}

impl PreparedWrite {
    /// The partition may have moved meanwhile, to a shard that would get no marker.
    pub(crate) fn for_shard(self, shard: ShardId) -> Result<Arc<TransactionalWrite>> {
        if self.shard == shard { Ok(self.write) } else { Err(not_open()) }
    }
}

/// The acknowledgement of a batch that is durable on a quorum.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppendReceipt {
    /// The state's receipt.
    pub receipt: Receipt,
    /// Whether the batch was stamped with the leader's time.
    pub log_append_time: bool,
    /// A lower bound on the number of replicas that have stored the batch durably.
    pub durable_replicas: i32,
    /// Replicas of the partition.
    pub replicas: i32,
    /// An opaque token for reads that must observe this batch.
    pub read_token: Bytes,
}

/// A request to read from a partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReadAt {
    /// The partition.
    pub at: TopicPartition,
    /// The next offset to read.
    pub offset: i64,
    /// The leader epoch known to the caller; a mismatch is rejected.
    pub leader_epoch: Option<i32>,
    /// The epoch of the last batch that the caller read.
    pub last_fetched_epoch: Option<i32>,
    /// The size limit of the read. The first batch is returned whole even if it is larger.
    pub max_bytes: usize,
    /// The reader's rack. A follower serves only the readers of its own rack.
    pub rack: Option<Arc<str>>,
    /// What the reader gets of transactions.
    pub view: ReadView,
}

/// Which records of transactions count.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Isolation {
    /// Only those of committed ones. The log ends at the last stable offset.
    #[default]
    Committed,
    /// All of them.
    Uncommitted,
}

/// What a reader gets of transactions.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ReadView {
    /// Which records count.
    pub isolation: Isolation,
    /// The reader gets markers and aborted batches too, and drops them itself.
    pub is_raw: bool,
}

/// The freshness that a read requires. Every level returns only committed records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Freshness {
    /// Includes the records that this replica has applied.
    Committed,
    /// Includes every record acknowledged before the request.
    Newest,
    /// Includes at least the writes that these read tokens identify.
    Since(Vec<Bytes>),
}

/// The offset range and leader epoch of a partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Watermarks {
    /// The first offset.
    pub log_start: i64,
    /// The first offset that is not yet committed and applied.
    pub high_watermark: i64,
    /// The first offset of the oldest open transaction, or else the high watermark.
    pub last_stable_offset: i64,
    /// The partition's leader epoch.
    pub leader_epoch: i32,
    /// The download that a read of offloaded records waits for.
    pub download: Option<DownloadId>,
}

impl Watermarks {
    /// Returns the offset at which the log ends for a reader.
    #[must_use]
    pub fn end_for(self, isolation: Isolation) -> i64 {
        match isolation {
            Isolation::Committed if !mutants::planted!("read-past-lso") => self.last_stable_offset,
            _ => self.high_watermark,
        }
    }
}

impl From<PartitionView<'_>> for Watermarks {
    fn from(view: PartitionView<'_>) -> Self {
        Self {
            log_start: view.log_start,
            high_watermark: view.next_offset,
            last_stable_offset: view.last_stable_offset,
            leader_epoch: view.leader_epoch,
            download: None,
        }
    }
}

/// A partition's state for one idempotent producer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProducerInfo {
    /// The producer's id.
    pub producer_id: i64,
    /// Its newest epoch.
    pub epoch: i16,
    /// The sequence number of the producer's last record.
    pub last_sequence: i32,
    /// The append time of that record, Unix ms.
    pub last_append_ms: i64,
    /// The first offset of its open transaction in this partition.
    pub transaction_start: Option<i64>,
}

/// Batches below the high watermark.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batches {
    /// Whole batches, back to back, as stored.
    pub bytes: Pieces,
    /// The offset of the next read.
    pub next_offset: i64,
    /// The partition's watermarks at the time of the read.
    pub marks: Watermarks,
    /// A follower in the reader's rack, if the leader served the read from another rack.
    pub preferred_replica: Option<NodeId>,
    /// For a raw reader of committed records: the producer id of each aborted transaction in
    /// `bytes`, with the offset of its first batch there.
    pub aborted: Vec<(i64, i64)>,
    /// Whether `bytes` lacks the marker of one of the transactions in `aborted`.
    pub ends_in_aborted: bool,
    /// For any other reader: the offsets of the markers and aborted batches that were left out.
    pub hidden: Vec<std::ops::Range<i64>>,
    /// Whether the reader has to wait at `next_offset` until a transaction or a download ends.
    pub is_blocked: bool,
}

impl Batches {
    /// Returns whether the reader has all that it can get now.
    #[must_use]
    pub fn is_at_end(&self) -> bool {
        self.is_blocked || self.next_offset >= self.marks.high_watermark
    }

    /// Returns whether the records at `next_offset` are on their way from the bucket. The reader is
    /// not at the end of the log then.
    #[must_use]
    pub fn is_loading(&self) -> bool {
        self.marks.download.is_some()
    }
}

/// The pending outcome of an accepted batch.
pub type Appending = BoxFuture<'static, Result<AppendReceipt>>;

/// The partitions that this node leads, or serves to the readers of its rack.
#[async_trait]
pub trait RecordLogs: Send + Sync + Debug + 'static {
    /// Appends a batch. A partition's batches are ordered by these calls, not by the first poll of
    /// their futures. Dropping the future does not cancel the append.
    ///
    /// # Errors
    /// Fails immediately if the batch is not accepted, so that the caller can reject later batches
    /// that must not overtake it.
    fn append(&self, batch: Append) -> Result<Appending>;

    /// Like [`Self::append`], and counts a new producer against the allowance of this principal.
    ///
    /// # Errors
    /// As for [`Self::append`].
    fn append_for(&self, batch: Append, _principal: &str) -> Result<Appending> {
        self.append(batch)
    }

    /// Checks a batch's records as its leader would, at any node, and stores nothing.
    ///
    /// # Errors
    /// When the topic's settings or schemas refuse a record.
    fn check_batch(&self, _topic: TopicId, _batch: &Bytes) -> Result<()> {
        Ok(())
    }

    /// Waits, after an append was refused for overload, until a batch of this size would fit. It
    /// reserves nothing: the next append may be refused too.
    async fn until_room(&self, bytes: usize);

    /// Waits, after an append was refused for want of a leader, until a planned move of the
    /// leadership or of the partition has ended. Returns whether there was one: the next append is
    /// then accepted, or learns the new leader.
    async fn until_moved(&self, _at: TopicPartition) -> bool {
        false
    }

    /// Waits until local reads of the partition have the requested freshness.
    ///
    /// # Errors
    /// When this node does not lead the partition, or cannot be sure that it still does.
    async fn freshen(&self, at: TopicPartition, asked: &Freshness) -> Result<()>;

    /// Reads batches below the high watermark. A read at the high watermark is empty, but fails if
    /// no quorum follows this leader.
    async fn read(&self, at: ReadAt) -> Result<Batches>;

    /// Resolves once the high watermark or the last stable offset is above `seen`, the partition's
    /// leader has changed, or this node may no longer serve it. If `seen` names a download,
    /// resolves at its end instead.
    fn changed(&self, at: TopicPartition, seen: Watermarks) -> BoxFuture<'static, ()>;

    /// Allocates a producer id that was never issued before.
    async fn new_producer_id(&self, deadline: Instant) -> Result<i64>;

    /// Lists the idempotent producers known to a partition, most recently active first.
    ///
    /// # Errors
    /// When this node does not lead the partition.
    async fn producers(&self, at: TopicPartition) -> Result<Vec<ProducerInfo>>;

    /// Returns a partition's watermarks, if this node serves it.
    fn marks(&self, at: TopicPartition) -> Option<Watermarks>;
}

/// A shared handle to [`RecordLogs`].
pub type SharedLogs = Arc<dyn RecordLogs>;
