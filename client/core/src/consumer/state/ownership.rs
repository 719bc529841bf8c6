//! Applies group assignments to the state: adds partitions under a fencing epoch, drains them and
//! removes them. None of these steps affects other partitions. Never knows the coordinator.

use super::{Assigned, ConsumerState, FlowState, ReadingRun, fresh};
use crate::consumer::notice::Notice;
use crate::error::{Error, Result};
use crate::record::{OffsetAndMetadata, TopicPartition};

/// Bounds the notices of an application that has no subscription and never takes them.
const MOST_NOTICES: usize = 100;

impl Assigned {
    /// Returns whether the position is valid: it is known, and the application has been notified of
    /// the assignment.
    pub(in crate::consumer) fn has_position(&self) -> bool {
        !self.without_position && self.gate != FlowState::Held
    }

    /// Returns the offset to commit, with the fencing epoch under which the application reached it.
    pub(in crate::consumer) fn to_commit(
        &self,
        finished: bool,
    ) -> (TopicPartition, OffsetAndMetadata) {
        // A reset reinitializes `finished`, so it always belongs to the current ownership.
        let (offset, leader_epoch) =
            if finished { self.finished } else { (self.position, self.epoch) };
        let fencing_epoch = if finished { self.fencing_epoch } else { self.hand_epoch };
        (self.at.clone(), OffsetAndMetadata { offset, leader_epoch, metadata: None, fencing_epoch })
    }
}

impl ConsumerState {
    /// Adds a partition under a new ownership, held until `release`. Adding an existing partition
    /// resets it: buffered chunks are dropped, and the pause state is kept.
    pub(in crate::consumer) fn add_partition(
        &mut self,
        at: TopicPartition,
        topic_id: [u8; 16],
        fencing_epoch: i64,
        offset: i64,
    ) {
        let run = self.begin_run();
        let mut slot = fresh(at, topic_id, run, offset);
        (slot.fencing_epoch, slot.hand_epoch) = (Some(fencing_epoch), Some(fencing_epoch));
        slot.gate = FlowState::Held;
        let Some(index) = self.slots.iter().position(|old| old.at == slot.at) else {
            self.slots.push(slot);
            return;
        };
        slot.paused = self.slots[index].paused;
        if self.handed.contains(&index) {
            slot.hand_epoch = self.slots[index].hand_epoch;
        }
        self.discard(index);
        self.slots[index] = slot;
    }

    /// Opens a held partition for fetching.
    pub(in crate::consumer) fn release(&mut self, at: &TopicPartition, fencing_epoch: i64) {
        let held = |slot: &&mut Assigned| {
            slot.gate == FlowState::Held && slot.fencing_epoch == Some(fencing_epoch)
        };
        if let Some(slot) = self.slot(at).ok().filter(held) {
            slot.gate = FlowState::Open;
        }
    }

    /// Stops handing out a partition's records, and drops its prefetched chunks.
    pub(in crate::consumer) fn drain(&mut self, at: &TopicPartition) {
        let run = self.begin_run();
        let Some(index) = self.slots.iter().position(|slot| slot.at == *at) else { return };
        let slot = &mut self.slots[index];
        // Start a new run, so that a frame in flight cannot move the position past the dropped
        // records.
        (slot.gate, slot.run) = (FlowState::Draining, run);
        (slot.fetch_from, slot.fetch_epoch) = (slot.position, slot.epoch);
        self.discard(index);
    }

    /// Returns whether the application may still be processing records of the partition, including
    /// those of an earlier ownership.
    pub(in crate::consumer) fn has_in_hand(&self, at: &TopicPartition) -> bool {
        let index = self.slots.iter().position(|slot| slot.at == *at);
        index.is_some_and(|index| self.handed.contains(&index)) || self.left_in_hand.contains(at)
    }

    /// Removes a partition and returns its position.
    pub(in crate::consumer) fn remove_partition(
        &mut self,
        at: &TopicPartition,
    ) -> Option<OffsetAndMetadata> {
        let index = self.slots.iter().position(|slot| slot.at == *at)?;
        self.discard(index);
        let gone = self.slots.remove(index);
        if self.handed.contains(&index) {
            self.left_in_hand.insert(at.clone());
        }
        self.handed.retain(|handed| *handed != index);
        self.handed.iter_mut().filter(|handed| **handed > index).for_each(|handed| *handed -= 1);
        if self.current > index {
            self.current -= 1;
        }
        let (_, mut position) = gone.to_commit(false);
        position.fencing_epoch = gone.fencing_epoch;
        gone.has_position().then_some(position)
    }

    /// Sets or clears the terminal error that every poll returns.
    pub(in crate::consumer) fn end(&mut self, why: Option<Error>) {
        self.ended = why;
    }

    /// Stops a partition whose topic was deleted. Reports the error only if no other topic is
    /// `left` to read.
    pub(in crate::consumer) fn topic_deleted(&mut self, run: ReadingRun, error: Error, left: bool) {
        if !left {
            return self.failed(run, error);
        }
        if let Some(slot) = self.slots.iter_mut().find(|slot| slot.run == run) {
            slot.stopped = true;
            // No group takes the partition away, and its offset would fail every later commit.
            slot.without_position |= slot.fencing_epoch.is_none();
        }
    }

    /// Keeps a notice until the membership task or the application takes it.
    pub(in crate::consumer) fn push_notice(&mut self, notice: Notice) {
        if self.notices.len() < MOST_NOTICES {
            self.notices.push(notice);
        }
    }

    pub(in crate::consumer) fn take_notices(&mut self) -> Vec<Notice> {
        std::mem::take(&mut self.notices)
    }

    /// Reports that a partition has no start offset. The application may seek to recover.
    pub(in crate::consumer) fn cannot_start(&mut self, at: &TopicPartition, error: Error) {
        if let Ok(slot) = self.slot(at) {
            (slot.stopped, slot.without_position) = (true, true);
        }
        self.failures.push_back(error);
    }

    /// Returns the fencing epoch for a commit of explicit offsets.
    pub(in crate::consumer) fn epoch_in_hand(
        &mut self,
        at: &TopicPartition,
    ) -> Result<Option<i64>> {
        self.slot(at).map(|slot| slot.hand_epoch)
    }

    /// Registers a poll. Returns whether the membership task must be woken.
    pub(in crate::consumer) fn begin_waiting(&mut self) -> bool {
        self.asks += 1;
        self.waiting += 1;
        std::mem::take(&mut self.watched)
    }

    pub(in crate::consumer) fn end_waiting(&mut self) {
        self.waiting = self.waiting.saturating_sub(1);
    }

    /// Makes the next poll wake the membership task.
    pub(in crate::consumer) fn notify_on_poll(&mut self) {
        self.watched = true;
    }

    /// Returns the number of polls so far, and whether a receiver is waiting now.
    pub(in crate::consumer) fn progress(&self) -> (i64, bool) {
        (self.asks, self.waiting > 0)
    }
}

#[cfg(test)]
#[path = "tests/ownership.rs"]
mod tests;
