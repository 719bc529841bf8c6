//! Which records of one partition a share group has finished. It stores only the unfinished ones,
//! so a slow record costs one range, however far the others get.

use std::ops::Range;

use rangemap::{RangeMap, RangeSet};
use waymark_node_base::mutants;

use super::command::{
    CountedOutcome, LetterBatch, RangeOutcome, RecordOutcome, ShareChange, ShareStart, Unfinished,
};
use crate::reply::Refusal;

/// The most gaps that a row holds. Retention may count further ones a second time.
const MOST_COUNTED_GAPS: usize = 64;

/// What has become of the records of a share partition in its epoch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ShareTotals {
    /// The records that members have accepted.
    pub accepted: i64,
    /// The failed deliveries after which a record came again.
    pub retried: i64,
    /// The records that were given up, with or without a dead letter.
    pub given_up: i64,
}

/// One share group's progress in one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SharePartition {
    /// See [`ShareStart::epoch`].
    pub epoch: i64,
    /// No offset from here on has had an outcome.
    pub end: i64,
    /// The unfinished offsets below `end`. Only dead ones can lie below the log start.
    pub unfinished: RangeMap<i64, Unfinished>,
    /// The offsets that retention, compaction or an accepted loss removed before their outcome.
    pub lost: i64,
    /// The other outcomes.
    pub totals: ShareTotals,
    /// The gaps of repairs that `lost` already includes.
    pub(crate) counted_gaps: RangeSet<i64>,
    /// The latest batch of dead letters.
    pub letters: Option<LetterBatch>,
}

/// Returns the offsets that lie in both ranges.
#[must_use]
pub fn intersection(one: &Range<i64>, other: &Range<i64>) -> Range<i64> {
    one.start.max(other.start)..one.end.min(other.end)
}

fn check_offsets<T>(outcomes: &[(Range<i64>, T)], log: &Range<i64>) -> Result<(), Refusal> {
    if outcomes.iter().any(|(offsets, _)| offsets.is_empty() || offsets.end > log.end) {
        return Err(Refusal::OffsetOutOfRange { log_start: log.start, next_offset: log.end });
    }
    Ok(())
}

impl SharePartition {
    /// Returns the epoch and the first unfinished offset.
    #[must_use]
    pub fn start(&self) -> ShareStart {
        let first = self.unfinished.first_range_value();
        ShareStart { epoch: self.epoch, offset: first.map_or(self.end, |(range, _)| range.start) }
    }

    /// Returns the number of unfinished offsets below `end`.
    #[must_use]
    pub fn unfinished_count(&self) -> i64 {
        self.unfinished.iter().map(|(range, _)| range.end - range.start).sum()
    }

    /// Returns the offsets that wait for their dead letters.
    pub fn dead(&self) -> impl Iterator<Item = i64> {
        let dead = self.unfinished.iter().filter(|(_, record)| record.given_up.is_some());
        dead.flat_map(|(range, _)| range.clone())
    }

    /// Returns whether an offset waits for its dead letter.
    #[must_use]
    pub fn is_dead(&self, offset: i64) -> bool {
        self.unfinished.get(&offset).is_some_and(|record| record.given_up.is_some())
    }

    /// Returns whether the group is done with an offset.
    #[must_use]
    pub fn is_finished(&self, offset: i64) -> bool {
        offset < self.end && !self.unfinished.contains_key(&offset)
    }

    /// Returns the batch of dead letters that may or may not have reached its destination.
    #[must_use]
    pub fn pending_letters(&self) -> Option<&LetterBatch> {
        self.letters.as_ref().filter(|batch| !batch.offsets.is_empty())
    }

    /// Applies a change, given the offsets that the partition holds.
    pub(super) fn change(&mut self, change: ShareChange, log: &Range<i64>) -> Result<(), Refusal> {
        match change {
            ShareChange::Outcomes(outcomes) => self.settle(outcomes, log),
            ShareChange::Counted(outcomes) => self.count_and_settle(outcomes, log),
            ShareChange::Reopen { offsets, max_unfinished } => {
                self.reopen(offsets, max_unfinished, log)
            }
            ShareChange::Letters(batch) => self.fix_letters(batch),
        }
    }

    fn count_and_settle(
        &mut self,
        outcomes: Vec<CountedOutcome>,
        log: &Range<i64>,
    ) -> Result<(), Refusal> {
        check_offsets(&outcomes, log)?;
        outcomes.into_iter().try_for_each(|(offsets, outcome)| {
            self.count(&offsets, outcome);
            self.settle(vec![(offsets, outcome.unfinished())], log)
        })
    }

    /// Leaves out the records that have ended before, as those that retention took from a member.
    fn count(&mut self, offsets: &Range<i64>, outcome: RecordOutcome) {
        let records = self.awaited_in(offsets).iter().map(|range| range.end - range.start).sum();
        let total = match outcome {
            RecordOutcome::Accepted => &mut self.totals.accepted,
            RecordOutcome::Failed(Unfinished { given_up: None, .. }) => &mut self.totals.retried,
            RecordOutcome::Failed(_) | RecordOutcome::Discarded => &mut self.totals.given_up,
            RecordOutcome::Compacted => return self.count_lost(offsets),
            RecordOutcome::Skipped => return,
        };
        *total = total.saturating_add(records);
    }

    fn settle(&mut self, outcomes: Vec<RangeOutcome>, log: &Range<i64>) -> Result<(), Refusal> {
        check_offsets(&outcomes, log)?;
        for (offsets, outcome) in outcomes {
            if mutants::planted!("skipped-range-finished") {
                self.end = self.end.max(offsets.start);
            }
            if offsets.end > self.end {
                self.unfinished.insert(self.end..offsets.end, Unfinished::default());
                self.end = offsets.end;
            }
            let Some(outcome) = outcome else {
                self.unfinished.remove(offsets);
                continue;
            };
            for range in self.deliverable_in(&offsets) {
                self.unfinished.insert(range, outcome);
            }
        }
        if let Some(batch) = &mut self.letters
            && !batch.offsets.iter().any(|offset| self.unfinished.contains_key(offset))
        {
            batch.offsets = Vec::new();
        }
        Ok(())
    }

    /// Returns the parts of a range that are unfinished and not dead.
    fn deliverable_in(&self, offsets: &Range<i64>) -> Vec<Range<i64>> {
        let unfinished = self.unfinished.overlapping(offsets);
        let deliverable = unfinished.filter(|(_, record)| record.given_up.is_none());
        deliverable.map(|(range, _)| intersection(range, offsets)).collect()
    }

    /// Like [`Self::deliverable_in`], with the offsets beyond the end.
    fn awaited_in(&self, offsets: &Range<i64>) -> Vec<Range<i64>> {
        let mut awaited = self.deliverable_in(offsets);
        awaited.push(self.end.max(offsets.start)..offsets.end);
        awaited.retain(|range| !range.is_empty());
        awaited
    }

    fn reopen(
        &mut self,
        mut offsets: Vec<i64>,
        limit: i64,
        log: &Range<i64>,
    ) -> Result<(), Refusal> {
        offsets.retain(|offset| self.is_finished(*offset));
        let count = self.unfinished_count().saturating_add_unsigned(offsets.len() as u64);
        if count > limit || offsets.iter().any(|offset| *offset < log.start) {
            return Err(Refusal::Outdated);
        }
        for offset in offsets {
            self.unfinished.insert(offset..offset + 1, Unfinished::default());
        }
        Ok(())
    }

    /// A pending batch may already be stored, so it gives way only if it was fenced or its topic
    /// was deleted, which the leader says by naming another topic.
    fn fix_letters(&mut self, batch: LetterBatch) -> Result<(), Refusal> {
        let has_same_topic = |old: &LetterBatch| old.destination.topic == batch.destination.topic;
        let would_fence = |old: &LetterBatch| {
            old.producer_id == batch.producer_id && old.producer_epoch >= batch.producer_epoch
        };
        if self.pending_letters().is_some_and(has_same_topic)
            || self.letters.as_ref().is_some_and(would_fence)
            || !batch.offsets.iter().all(|offset| self.is_dead(*offset))
        {
            return Err(Refusal::Outdated);
        }
        self.letters = Some(batch);
        Ok(())
    }

    /// Counts the offsets of a range that the group can no longer get.
    pub(crate) fn count_lost(&mut self, offsets: &Range<i64>) {
        for range in &self.awaited_in(offsets) {
            for new in self.counted_gaps.gaps(range) {
                self.lost = self.lost.saturating_add(new.end - new.start);
            }
        }
    }

    /// Counts what a repair has given up. Only a fetch finishes those offsets, since moving `end`
    /// past them would lift the limit of unfinished records.
    pub(crate) fn follow_repair(&mut self, gaps: &[Range<i64>]) {
        let start = self.start().offset;
        for gap in gaps.iter().filter(|gap| !gap.is_empty() && gap.end > start) {
            self.count_lost(gap);
            if self.counted_gaps.len() < MOST_COUNTED_GAPS {
                self.counted_gaps.insert(gap.clone());
            }
        }
    }

    /// Gives up what retention has removed. A dead record still gets its letter.
    pub(super) fn trim(&mut self, log_start: i64) {
        self.count_lost(&(i64::MIN..log_start));
        for range in self.deliverable_in(&(i64::MIN..log_start)) {
            self.unfinished.remove(range);
        }
        self.counted_gaps.remove(i64::MIN..log_start.max(0));
        self.end = self.end.max(log_start);
    }
}
