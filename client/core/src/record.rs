//! Types for sent and received records, partitions and offsets. Never encodes or decodes.

use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

/// A partition of a topic, by name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TopicPartition {
    /// The topic's name; shared, so that a record names its topic without copying.
    pub topic: Arc<str>,
    /// The partition's number, from 0.
    pub partition: i32,
}

impl TopicPartition {
    /// Names a partition.
    pub fn new(topic: impl Into<Arc<str>>, partition: i32) -> Self {
        Self { topic: topic.into(), partition }
    }
}

impl fmt::Display for TopicPartition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.topic, self.partition)
    }
}

impl<T: Into<Arc<str>>> From<(T, i32)> for TopicPartition {
    fn from((topic, partition): (T, i32)) -> Self {
        Self::new(topic, partition)
    }
}

/// A key-value pair attached to a record. Keys may repeat, order is preserved, and an absent value
/// differs from an empty one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Header {
    /// The name.
    pub key: Bytes,
    /// The value.
    pub value: Option<Bytes>,
}

impl Header {
    /// Creates a header with a value.
    pub fn new(key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        Self { key: key.into(), value: Some(value.into()) }
    }
}

/// A record to send.
///
/// ```
/// # use waymark_client_core as waymark_client;
/// use waymark_client::ProducerRecord;
/// let record = ProducerRecord::new("orders").key("customer-7").value("3 apples").header("trace", "af01");
/// assert_eq!(record.topic(), "orders");
/// ```
#[derive(Debug, Clone)]
pub struct ProducerRecord {
    pub(crate) topic: Arc<str>,
    pub(crate) partition: Option<i32>,
    pub(crate) key: Option<Bytes>,
    pub(crate) value: Option<Bytes>,
    pub(crate) headers: Vec<Header>,
    pub(crate) timestamp_ms: Option<i64>,
}

impl ProducerRecord {
    /// Creates a record for this topic, with no key and no value.
    pub fn new(topic: impl Into<Arc<str>>) -> Self {
        Self {
            topic: topic.into(),
            partition: None,
            key: None,
            value: None,
            headers: Vec::new(),
            timestamp_ms: None,
        }
    }

    /// Sets the key: records of one key stay in one partition, in order.
    #[must_use]
    pub fn key(mut self, key: impl Into<Bytes>) -> Self {
        self.key = Some(key.into());
        self
    }

    /// Sets the value; a record without one is a tombstone.
    #[must_use]
    pub fn value(mut self, value: impl Into<Bytes>) -> Self {
        self.value = Some(value.into());
        self
    }

    /// Sets the partition, bypassing the partitioner.
    #[must_use]
    pub fn partition(mut self, partition: i32) -> Self {
        self.partition = Some(partition);
        self
    }

    /// Adds a header.
    #[must_use]
    pub fn header(mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> Self {
        self.headers.push(Header::new(key, value));
        self
    }

    /// Sets the record's timestamp, Unix ms. Defaults to the time of `send`.
    #[must_use]
    pub fn timestamp_ms(mut self, timestamp: i64) -> Self {
        self.timestamp_ms = Some(timestamp);
        self
    }

    /// Returns the topic's name.
    #[must_use]
    pub fn topic(&self) -> &str {
        &self.topic
    }

    /// Returns the key, if there is one.
    #[must_use]
    pub fn key_bytes(&self) -> Option<&[u8]> {
        self.key.as_deref()
    }

    /// Returns the value; `None` for a tombstone.
    #[must_use]
    pub fn value_bytes(&self) -> Option<&[u8]> {
        self.value.as_deref()
    }

    /// Returns the headers, in the order in which they were added.
    #[must_use]
    pub fn headers(&self) -> &[Header] {
        &self.headers
    }

    /// Returns an upper bound of the record's encoded size, which is its cost in buffer memory.
    pub(crate) fn cost(&self) -> usize {
        let len = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers: usize = self.headers.iter().map(|h| 10 + h.key.len() + len(&h.value)).sum();
        RECORD_OVERHEAD + len(&self.key) + len(&self.value) + headers
    }
}

/// Five varints of at most 5 bytes, one of 10 and the attributes.
const RECORD_OVERHEAD: usize = 36;

/// The receipt of an acknowledged record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordReceipt {
    /// The record's partition.
    pub at: TopicPartition,
    /// The record's offset. `None`: an earlier attempt was appended so long ago that the cluster no
    /// longer knows the offset.
    pub offset: Option<i64>,
    /// The record's timestamp, Unix ms: its own, or the append time if the topic uses that.
    pub timestamp_ms: i64,
    /// The receipt of the record's batch, including the durability reached.
    pub batch: Arc<BatchReceipt>,
}

/// The cluster's receipt for an acknowledged batch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BatchReceipt {
    /// Offset of the first record; see [`RecordReceipt::offset`].
    pub base_offset: Option<i64>,
    /// The leader's clock at the first attempt, Unix ms.
    pub append_time_ms: i64,
    /// The topic's records carry the append time instead of their own.
    pub log_append_time: bool,
    /// The partition's leader epoch.
    pub leader_epoch: i32,
    /// The protocol's name for the durability reached, for example `QUORUM_FSYNC`.
    pub achieved: &'static str,
    /// A lower bound of the replicas that had the batch on disk when it was acknowledged.
    pub durable_replicas: i32,
    /// The partition's number of replicas.
    pub replicas: i32,
    /// An earlier attempt had been appended; this is its receipt.
    pub duplicate: bool,
}

/// A received record.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerRecord {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The partition.
    pub partition: i32,
    /// The record's offset.
    pub offset: i64,
    /// The record's timestamp, Unix ms.
    pub timestamp_ms: i64,
    /// The key; absent differs from empty.
    pub key: Option<Bytes>,
    /// The value; absent (a tombstone) differs from empty.
    pub value: Option<Bytes>,
    /// The headers, in the order in which they were sent.
    pub headers: Vec<Header>,
    /// The leader epoch under which the record was appended; `None` if the batch has none.
    pub leader_epoch: Option<i32>,
    /// The fencing epoch under which the record was delivered. It increases with every new owner
    /// and every reset, and never restarts, so a sink that stores it can reject writes from an
    /// earlier owner. `None` without a subscription.
    pub fencing_epoch: Option<i64>,
}

impl ConsumerRecord {
    /// Returns the record's topic and partition.
    #[must_use]
    pub fn topic_partition(&self) -> TopicPartition {
        TopicPartition { topic: Arc::clone(&self.topic), partition: self.partition }
    }

    /// Returns the position to commit once this record is processed: the next offset, with the
    /// record's fencing epoch.
    #[must_use]
    pub fn next_position(&self) -> OffsetAndMetadata {
        OffsetAndMetadata {
            offset: self.offset + 1,
            leader_epoch: self.leader_epoch,
            metadata: None,
            fencing_epoch: self.fencing_epoch,
        }
    }
}

/// A position to commit, or one that was committed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OffsetAndMetadata {
    /// The next offset to read.
    pub offset: i64,
    /// Leader epoch of the record before `offset`.
    pub leader_epoch: Option<i32>,
    /// Application-defined text; absent differs from empty.
    pub metadata: Option<String>,
    /// The fencing epoch under which the offset was reached (see
    /// [`ConsumerRecord::fencing_epoch`]). The commit is refused once the partition is reassigned
    /// or reset. In a commit, `None` means the epoch of the records being processed.
    pub fencing_epoch: Option<i64>,
}

impl From<i64> for OffsetAndMetadata {
    fn from(offset: i64) -> Self {
        Self { offset, ..Self::default() }
    }
}

/// The result of an offset lookup by time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OffsetAndTimestamp {
    /// The offset of the first record, in offset order, at or after the time.
    pub offset: i64,
    /// That record's timestamp, Unix ms.
    pub timestamp_ms: Option<i64>,
    /// The leader epoch under which that record was appended.
    pub leader_epoch: Option<i32>,
}

/// The offset to look up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The offset of the first record that the log still has.
    Earliest,
    /// The offset after the last record.
    Latest,
    /// The offset of the first record whose timestamp is at or after this time, Unix ms.
    AtTime(i64),
}

/// An offset that was looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ListedOffset {
    /// The partition.
    pub at: TopicPartition,
    /// The offset; `None` if no record is at or after the requested time.
    pub offset: Option<i64>,
    /// The record's timestamp, for a lookup by time.
    pub timestamp_ms: Option<i64>,
    /// The leader epoch at that offset.
    pub leader_epoch: Option<i32>,
}

/// An offset that a group has committed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GroupOffset {
    /// The partition.
    pub at: TopicPartition,
    /// The next offset to read, with its metadata.
    pub position: OffsetAndMetadata,
    /// The time of the commit, Unix ms.
    pub commit_time_ms: i64,
}
