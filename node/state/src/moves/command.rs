//! The entries with which a partition moves from one shard to another.

use bytes::Bytes;
use waymark_proto::ids::TopicPartition;

use crate::compaction::RewrittenBatch;

/// A step of a move, in its source or in its target. Each may be repeated, and may come late.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionMoveEntry {
    /// The partition.
    pub at: TopicPartition,
    /// The move. A later move of the partition has a higher id.
    pub id: u64,
    /// The step.
    pub step: PartitionMoveStep,
}

/// One of the rows that describe a partition: its key and its value.
pub type CarriedRow = (Bytes, Bytes);

/// The next batches of a copy, all of one segment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SegmentPart {
    /// The offset at which the copy must end so far.
    pub expected_end: i64,
    /// The first offset that the source's segments must hold. The copy frees what lies below.
    pub local_start: i64,
    /// Whether the first batch begins its segment. Only then may it leave a gap, of offsets that
    /// retention has removed.
    pub starts_segment: bool,
    /// The batches, with fillers and markers.
    pub batches: Vec<RewrittenBatch>,
}

/// The steps of a move. The first six are the source's.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PartitionMoveStep {
    /// Stops compaction and tiering, so that the segments stay as they are copied.
    Leave,
    /// Refuses the writes that would open another transaction in the partition.
    Hold,
    /// Takes those writes again.
    Release,
    /// Abandons the move, unless the partition is frozen.
    Stay,
    /// Hides the partition, unless a transaction is open in it.
    Freeze,
    /// Opens a frozen partition again, because the catalog has dropped its target.
    Reopen,
    /// Creates the target's hidden copy.
    Receive,
    /// Continues that copy.
    Copy(SegmentPart),
    /// Carries rows of the frozen partition ahead, if one entry cannot hold them all.
    Rows(Vec<CarriedRow>),
    /// Opens the target's copy.
    Install {
        /// The last rows.
        rows: Vec<CarriedRow>,
        /// The number of all rows.
        row_count: u64,
    },
    /// Frees a hidden copy, in either shard.
    Drop,
}
