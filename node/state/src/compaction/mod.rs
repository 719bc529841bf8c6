//! The state of a partition's compaction: the rewrite in progress, how far the log is clean, and
//! since when. Never decides which records stay: the leader does, and sends them through the log,
//! so that replicas remain identical (S23).

mod command;
#[cfg(test)]
mod tests;

use waymark_proto::batch::header::ReceivedBatch;
use waymark_proto::ids::TopicPartition;

pub use self::command::{
    CompactionEntry, CompactionSettings, CompactionStep, FinishedPass, RewrittenBatch,
};
use super::FRAME_OVERHEAD;
use super::batch::{STAMP_LEN, stamp};
use super::partition::Partition;
use super::reply::{Effect, Refusal, StampedBatch};

/// The number of marks that a partition keeps.
const MOST_MARKS: usize = 64;

/// The compaction of one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Compaction {
    /// Counts what outdates a leader's plan: swaps, changes of settings and lowered floors.
    pub revision: u64,
    /// The furthest end of a pass. The records from here on are dirty.
    pub clean_to: i64,
    /// The time at which the last pass ended, Unix ms.
    pub last_pass_ms: Option<i64>,
    /// No clean record below this offset is a tombstone; `None`: none at all is.
    pub first_tombstone: Option<i64>,
    /// The first batch that the last pass could not decode.
    pub first_unreadable: Option<i64>,
    /// In ascending order of offsets.
    pub(crate) marks: Vec<CleanMark>,
    pub(crate) rewrite: Option<Rewrite>,
}

/// Since `time_ms`, no tombstone below `offset` has an older record of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CleanMark {
    pub(crate) offset: i64,
    pub(crate) time_ms: i64,
}

/// A segment that is being written to replace the sealed segments of `base..next`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rewrite {
    /// The index of the entry that began it.
    pub generation: u64,
    /// Its first offset.
    pub base: i64,
    /// The offset at which it will end.
    pub next: i64,
    /// The offset after its last batch so far.
    pub written_to: i64,
    /// Its bytes so far, frames included.
    pub bytes: u64,
    /// Its largest timestamp so far.
    pub max_timestamp: i64,
}

/// The entry that a step belongs to.
#[derive(Debug, Clone, Copy)]
pub(super) struct StepAt {
    pub(super) at: TopicPartition,
    pub(super) index: u64,
    pub(super) term: u64,
}

fn invalid(why: &str) -> Refusal {
    Refusal::Invalid(why.to_owned())
}

impl Compaction {
    /// Returns the offset below which tombstones have expired.
    #[must_use]
    pub fn expired_below(&self, now_ms: i64, delete_retention_ms: i64) -> i64 {
        let is_old = |mark: &&CleanMark| mark.time_ms.saturating_add(delete_retention_ms) <= now_ms;
        self.marks.iter().take_while(is_old).last().map_or(0, |mark| mark.offset)
    }

    /// Returns whether a rewrite is unfinished.
    #[must_use]
    pub fn is_rewriting(&self) -> bool {
        self.rewrite.is_some()
    }

    /// Outdates every plan made so far.
    pub(super) fn revise(&mut self) {
        self.revision = self.revision.wrapping_add(1);
        self.rewrite = None;
    }

    pub(super) fn check_revision(&self, seen: u64) -> Result<(), Refusal> {
        if seen == self.revision { Ok(()) } else { Err(Refusal::Outdated) }
    }

    fn rewrite_of(&self, generation: u64) -> Result<Rewrite, Refusal> {
        self.rewrite.filter(|rewrite| rewrite.generation == generation).ok_or(Refusal::Outdated)
    }

    fn swap(&mut self, generation: u64, entry: StepAt) -> Result<Effect, Refusal> {
        let Rewrite { next, written_to, .. } = self.rewrite_of(generation)?;
        if written_to != next {
            return Err(invalid("the rewrite does not cover its segments yet"));
        }
        self.rewrite = None;
        self.revision = self.revision.wrapping_add(1);
        Ok(Effect::Swap { at: entry.at, generation, index: entry.index })
    }

    fn mark_clean(&mut self, pass: FinishedPass) {
        // A pass that ends early, because of a hold, knows nothing of later tombstones.
        let beyond = self.first_tombstone.filter(|_| pass.next < self.clean_to);
        self.first_tombstone = pass.first_tombstone.or(beyond.map(|first| first.max(pass.next)));
        self.first_unreadable = pass.first_unreadable;
        self.clean_to = self.clean_to.max(pass.next);
        self.last_pass_ms = Some(pass.time_ms);
        // An unreadable batch may hold the key of any tombstone above it.
        let offset = pass.first_unreadable.map_or(pass.next, |first| first.min(pass.next));
        if self.marks.last().is_none_or(|last| last.offset < offset) {
            self.marks.push(CleanMark { offset, time_ms: pass.time_ms });
        }
        let first = self.first_tombstone.unwrap_or(i64::MAX);
        self.marks.retain(|mark| mark.offset > first);
        if self.marks.len() > MOST_MARKS {
            self.join_closest_marks();
        }
    }

    /// Joins a mark with its successor, where that leaves the shortest time without one. The later
    /// time counts, so no tombstone expires earlier. The first mark stays, or frequent passes would
    /// put its tombstones off for ever.
    fn join_closest_marks(&mut self) {
        let gap = |at: &usize| self.marks[at + 1].time_ms.abs_diff(self.marks[at - 1].time_ms);
        if let Some(at) = (1..self.marks.len() - 1).min_by_key(gap) {
            let earlier = self.marks.remove(at);
            self.marks[at].time_ms = self.marks[at].time_ms.max(earlier.time_ms);
        }
    }
}

impl Rewrite {
    /// Adds a batch, which must begin where the last one ended.
    fn add(&mut self, rewritten: RewrittenBatch, entry: StepAt) -> Result<Effect, Refusal> {
        let RewrittenBatch { append_time_ms, mut batch } = rewritten;
        let parsed = ReceivedBatch::split_from(&mut batch, false).ok();
        let parsed = parsed.filter(|_| batch.is_empty()).ok_or(Refusal::BadBatch)?;
        let ReceivedBatch { base_offset, leader_epoch, header, ref whole, .. } = parsed;
        let last = parsed.last_offset();
        if base_offset != self.written_to || !(base_offset..self.next).contains(&last) {
            return Err(invalid("the batch does not continue the rewrite"));
        }
        self.written_to = last + 1;
        self.bytes = self.bytes.saturating_add((whole.len() + FRAME_OVERHEAD) as u64);
        self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
        let batch = StampedBatch {
            at: entry.at,
            base_offset,
            next_offset: self.written_to,
            max_timestamp: header.max_timestamp,
            append_time_ms,
            index: entry.index,
            term: entry.term,
            starts_segment: base_offset == self.base,
            generation: self.generation,
            stamp: stamp(whole, base_offset, leader_epoch),
            body: whole.slice(STAMP_LEN..),
            payload_at: None,
        };
        Ok(Effect::Rewritten { generation: self.generation, batch })
    }
}

impl Partition {
    /// Returns the offset after the last sealed segment.
    pub(super) fn sealed_end(&self) -> i64 {
        if self.segment.bytes == 0 { self.next_offset } else { self.segment.base_offset }
    }

    /// Applies a step of compaction. A refused step changes nothing.
    pub(super) fn compact(
        &mut self,
        step: CompactionStep,
        entry: StepAt,
    ) -> Result<Vec<Effect>, Refusal> {
        let (log_start, sealed_end) = (self.log_start, self.sealed_end());
        let compaction = self.compaction.as_mut().filter(|_| self.settings.compaction.is_some());
        let compaction = compaction.ok_or(Refusal::Outdated)?;
        match step {
            CompactionStep::SealSegment { below } if sealed_end < below => self.segment.bytes = 0,
            CompactionStep::SealSegment { .. } => {}
            CompactionStep::BeginRewrite { revision, base, next } => {
                compaction.check_revision(revision)?;
                if !(0..next).contains(&base) || next > sealed_end {
                    return Err(invalid("only sealed segments can be rewritten"));
                }
                if next <= log_start {
                    return Err(Refusal::Outdated);
                }
                let (generation, written_to) = (entry.index, base);
                compaction.rewrite = Some(Rewrite {
                    generation,
                    base,
                    next,
                    written_to,
                    bytes: 0,
                    max_timestamp: 0,
                });
            }
            CompactionStep::RewriteBatches { generation, batches } => {
                let mut rewrite = compaction.rewrite_of(generation)?;
                let effects = batches.into_iter().map(|batch| rewrite.add(batch, entry));
                let effects = effects.collect::<Result<_, _>>()?;
                compaction.rewrite = Some(rewrite);
                return Ok(effects);
            }
            CompactionStep::SwapSegments { generation } => {
                let next = compaction.rewrite_of(generation)?.next;
                let swap = compaction.swap(generation, entry)?;
                // A pass goes upward, and leaves no aborted record behind it.
                self.transactions.iter_mut().for_each(|it| it.forget_below(next));
                self.remote.iter_mut().for_each(|remote| remote.revise());
                return Ok(vec![swap]);
            }
            CompactionStep::MarkClean { revision, pass } => {
                compaction.check_revision(revision)?;
                if pass.next > sealed_end {
                    return Err(invalid("only sealed segments can be clean"));
                }
                // An earlier leader may have left a rewrite behind.
                compaction.rewrite = None;
                compaction.mark_clean(pass);
            }
        }
        Ok(Vec::new())
    }
}
