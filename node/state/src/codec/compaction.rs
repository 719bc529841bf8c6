//! The stored form of the steps of compaction.

use waymark_proto::stored::compaction_entry::{
    Batch, BeginRewrite, MarkClean, RewriteBatches, SealSegment, Step, SwapSegments,
};
use waymark_proto::stored::{self, stored_command::Kind};

use super::DecodeError;
use super::values::{topic_bytes, topic_partition};
use crate::compaction::{CompactionEntry, CompactionStep, FinishedPass, RewrittenBatch};

pub(super) fn to_stored(CompactionEntry { at, step }: &CompactionEntry) -> Kind {
    let step = match *step {
        CompactionStep::SealSegment { below } => {
            Step::SealSegment(SealSegment { below_offset: below })
        }
        CompactionStep::BeginRewrite { revision, base, next } => {
            Step::BeginRewrite(BeginRewrite { revision, base_offset: base, next_offset: next })
        }
        CompactionStep::RewriteBatches { generation, ref batches } => {
            let batch = |it: &RewrittenBatch| Batch {
                append_time_ms: it.append_time_ms,
                batch: it.batch.clone(),
            };
            let batches = batches.iter().map(batch).collect();
            Step::RewriteBatches(RewriteBatches { generation, batches })
        }
        CompactionStep::SwapSegments { generation } => {
            Step::SwapSegments(SwapSegments { generation })
        }
        CompactionStep::MarkClean { revision, pass } => Step::MarkClean(MarkClean {
            revision,
            next_offset: pass.next,
            time_ms: pass.time_ms,
            first_tombstone: pass.first_tombstone,
            first_unreadable: pass.first_unreadable,
        }),
    };
    let (topic_id, partition) = (topic_bytes(at.topic), at.partition.0);
    Kind::Compaction(stored::CompactionEntry { topic_id, partition, step: Some(step) })
}

pub(super) fn entry(stored: stored::CompactionEntry) -> Result<CompactionEntry, DecodeError> {
    let step = match stored.step.ok_or(DecodeError::Missing("step"))? {
        Step::SealSegment(it) => CompactionStep::SealSegment { below: it.below_offset },
        Step::BeginRewrite(BeginRewrite { revision, base_offset, next_offset }) => {
            CompactionStep::BeginRewrite { revision, base: base_offset, next: next_offset }
        }
        Step::RewriteBatches(RewriteBatches { generation, batches }) => {
            let batch = |Batch { append_time_ms, batch }| RewrittenBatch { append_time_ms, batch };
            let batches = batches.into_iter().map(batch).collect();
            CompactionStep::RewriteBatches { generation, batches }
        }
        Step::SwapSegments(it) => CompactionStep::SwapSegments { generation: it.generation },
        Step::MarkClean(it) => {
            let MarkClean { revision, time_ms, first_tombstone, first_unreadable, .. } = it;
            let next = it.next_offset;
            let pass = FinishedPass { next, time_ms, first_tombstone, first_unreadable };
            CompactionStep::MarkClean { revision, pass }
        }
    };
    Ok(CompactionEntry { at: topic_partition(&stored.topic_id, stored.partition)?, step })
}
