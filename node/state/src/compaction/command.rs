//! The settings of a compacted partition, and the entries with which its leader compacts it.

use bytes::Bytes;
use waymark_proto::ids::TopicPartition;

/// The part of a topic's configuration that compaction needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CompactionSettings {
    /// Whether the log start may rise too: the policy is `compact,delete`.
    pub deletes: bool,
    /// `delete.retention.ms`.
    pub delete_retention_ms: i64,
    /// `min.compaction.lag.ms`.
    pub min_lag_ms: i64,
    /// `max.compaction.lag.ms`.
    pub max_lag_ms: i64,
    /// `min.cleanable.dirty.ratio`, in millionths.
    pub dirty_millionths: u32,
}

/// A step in the compaction of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CompactionEntry {
    /// The partition.
    pub at: TopicPartition,
    /// The step.
    pub step: CompactionStep,
}

/// The steps of a pass, in their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CompactionStep {
    /// Ends the active segment, if it holds an offset below this one.
    SealSegment {
        /// The offset.
        below: i64,
    },
    /// Begins a segment that will replace whole sealed ones, and discards an unfinished rewrite.
    /// The entry's index is the new segment's generation.
    BeginRewrite {
        /// The revision on which the leader based its plan.
        revision: u64,
        /// The first offset of the first segment.
        base: i64,
        /// The offset after the last segment.
        next: i64,
    },
    /// Continues a rewrite without a gap.
    RewriteBatches {
        /// The rewrite.
        generation: u64,
        /// The surviving batches and the fillers between them.
        batches: Vec<RewrittenBatch>,
    },
    /// Replaces the old segments, once the rewrite covers all their offsets.
    SwapSegments {
        /// The rewrite.
        generation: u64,
    },
    /// Ends a pass.
    MarkClean {
        /// The revision after the pass's last swap.
        revision: u64,
        /// What the pass has left.
        pass: FinishedPass,
    },
}

/// A batch of a rewrite.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RewrittenBatch {
    /// The time at which its records were first appended, Unix ms.
    pub append_time_ms: i64,
    /// Exactly one whole batch, with its base offset and leader epoch.
    pub batch: Bytes,
}

/// The result of a pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FinishedPass {
    /// The offset at which it ended.
    pub next: i64,
    /// The majority's clock after its last swap, Unix ms.
    pub time_ms: i64,
    /// The offset of the first tombstone that it kept.
    pub first_tombstone: Option<i64>,
    /// The offset of the first batch that it could not decode.
    pub first_unreadable: Option<i64>,
}
