//! Positions, fetched bytes and pauses of a consumer's partitions. The application and the driver
//! both change this state, under one briefly held lock. A position advances only when a record is
//! handed out. Never performs a call.

mod credit;
mod handing_out;
mod ownership;
mod shared;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use waymark_proto::batch::header::last_leader_epoch;

pub(super) use self::shared::SharedState;
use super::decode::Decoder;
use super::notice::Notice;
use crate::connections::StreamId;
use crate::error::{Error, Result};
use crate::record::{OffsetAndMetadata, TopicPartition};

/// Identifies one uninterrupted read of a partition; a seek starts a new run. Ids are never reused,
/// so that stale fetches can be recognized.
pub(super) type ReadingRun = u64;

/// Fetched bytes that wait for the application.
#[derive(Debug)]
pub(super) struct Chunk {
    pub(super) batches: Bytes,
    /// The next offset to read after this chunk.
    pub(super) next_offset: i64,
    /// The stream that gets this chunk's credit back.
    pub(super) stream: StreamId,
    /// Bytes of credit that the chunk still holds.
    pub(super) credit: usize,
}

/// Whether group membership allows a partition's records to be fetched and handed out. Always open
/// for manual assignment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum FlowState {
    /// The application has not been notified of the assignment yet.
    Held,
    Open,
    /// The partition is being released: no more records are handed out.
    Draining,
}

/// One assigned partition.
#[derive(Debug)]
pub(super) struct Assigned {
    pub(super) at: TopicPartition,
    pub(super) topic_id: [u8; 16],
    pub(super) run: ReadingRun,
    /// The next offset to hand out.
    pub(super) position: i64,
    /// Leader epoch of the record before `position`.
    pub(super) epoch: Option<i32>,
    /// The position and leader epoch at the start of the latest poll.
    finished: (i64, Option<i32>),
    /// The next offset to fetch; at or beyond the position.
    pub(super) fetch_from: i64,
    /// Leader epoch of the record before `fetch_from`. Newer than `epoch` if a new leader's records
    /// are buffered.
    fetch_epoch: Option<i32>,
    pub(super) paused: bool,
    /// Reading has failed. The application is notified and must seek.
    pub(super) stopped: bool,
    /// The offset of the application's explicit seek. Never an offset reached by reading or taken
    /// from a commit.
    chosen: Option<i64>,
    /// The highest watermark seen.
    pub(super) high_watermark: Option<i64>,
    /// The fencing epoch of the current ownership; `None` for manual assignment.
    pub(super) fencing_epoch: Option<i64>,
    /// The fencing epoch of the records that the application is processing. After a reset, it is
    /// older than `fencing_epoch` until the next poll.
    hand_epoch: Option<i64>,
    pub(super) gate: FlowState,
    /// The start offset is unknown, so there is nothing to commit until the application seeks.
    without_position: bool,
    /// The finished offset that `take_finished` last returned.
    saved: i64,
    chunks: VecDeque<Chunk>,
    open: Option<(Decoder, Chunk)>,
}

impl Assigned {
    /// Returns whether the position is still at the application's explicit seek.
    pub(super) fn is_chosen(&self) -> bool {
        self.chosen == Some(self.position)
    }

    fn has_data(&self) -> bool {
        !self.paused && self.gate == FlowState::Open && self.is_buffering()
    }

    fn is_buffering(&self) -> bool {
        self.open.is_some() || !self.chunks.is_empty()
    }
}

/// A partition and offset for the driver to fetch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct FetchTarget {
    pub(super) run: ReadingRun,
    pub(super) at: TopicPartition,
    pub(super) topic_id: [u8; 16],
    pub(super) offset: i64,
    pub(super) epoch: Option<i32>,
    pub(super) paused: bool,
}

/// The state shared by the application and the consumer's tasks.
#[derive(Debug, Default)]
pub(super) struct ConsumerState {
    slots: Vec<Assigned>,
    next_run: ReadingRun,
    /// The slot whose turn it is, modulo the number of slots. A turn lasts for one chunk.
    current: usize,
    /// Slots whose `finished` lags behind the position.
    handed: Vec<usize>,
    /// Removed partitions whose records the application may still be processing.
    left_in_hand: BTreeSet<TopicPartition>,
    failures: VecDeque<Error>,
    /// Notices for the subscription's listener, or else for `Consumer::take_notices`.
    notices: Vec<Notice>,
    /// The error that ended the membership. Every poll returns it.
    ended: Option<Error>,
    /// The number of receivers that are waiting for records.
    waiting: usize,
    /// The number of polls so far.
    asks: i64,
    /// Records handed out since the latest poll began.
    in_hand: u64,
    /// A chunk was exhausted since a commit was last considered.
    piece_ended: bool,
    /// The next poll must wake the membership task.
    watched: bool,
    /// Credit to give back, by stream; the driver takes it.
    returned: BTreeMap<StreamId, i64>,
    check_crcs: bool,
}

impl ConsumerState {
    pub(super) fn new(check_crcs: bool) -> Self {
        Self { check_crcs, ..Self::default() }
    }

    /// Replaces the assignment. Retained partitions keep their state.
    pub(super) fn assign(&mut self, partitions: Vec<(TopicPartition, [u8; 16], Option<i64>)>) {
        self.acknowledge();
        let mut slots = Vec::new();
        for (at, topic_id, start) in partitions {
            let kept =
                self.slots.iter().position(|slot| slot.at == at && slot.topic_id == topic_id);
            slots.push(match (kept, start) {
                (Some(index), None) => self.slots.swap_remove(index),
                _ => fresh(at, topic_id, self.begin_run(), start.unwrap_or(0)),
            });
        }
        (0..self.slots.len()).for_each(|index| self.discard(index));
        (self.slots, self.current) = (slots, 0);
    }

    fn acknowledge(&mut self) {
        self.left_in_hand.clear();
        for index in std::mem::take(&mut self.handed) {
            if let Some(slot) = self.slots.get_mut(index) {
                slot.finished = (slot.position, slot.epoch);
                slot.hand_epoch = slot.fencing_epoch;
            }
        }
    }

    fn begin_run(&mut self) -> ReadingRun {
        self.next_run += 1;
        self.next_run
    }

    /// Drops a slot's buffered chunks and returns their credit.
    fn discard(&mut self, index: usize) {
        let slot = &mut self.slots[index];
        let open = slot.open.take().map(|(_, chunk)| chunk);
        for chunk in std::mem::take(&mut slot.chunks).into_iter().chain(open) {
            self.give_back(chunk.stream, chunk.credit);
        }
    }

    pub(super) fn slot(&mut self, at: &TopicPartition) -> Result<&mut Assigned> {
        let found = self.slots.iter_mut().find(|slot| slot.at == *at);
        found.ok_or_else(|| Error::NotAssigned(at.clone()))
    }

    pub(super) fn slots(&self) -> &[Assigned] {
        &self.slots
    }

    /// Seeks to an offset that the application chose, and drops buffered chunks.
    pub(super) fn seek(&mut self, at: &TopicPartition, offset: i64) -> Result<()> {
        self.resume_at(at, offset)?;
        self.slot(at).map(|slot| slot.chosen = Some(offset))
    }

    /// Restarts reading at `offset`, and drops buffered chunks.
    pub(super) fn resume_at(&mut self, at: &TopicPartition, offset: i64) -> Result<()> {
        let run = self.begin_run();
        let index = self.slots.iter().position(|slot| slot.at == *at);
        let index = index.ok_or_else(|| Error::NotAssigned(at.clone()))?;
        let slot = &self.slots[index];
        let mut sought = fresh(at.clone(), slot.topic_id, run, offset);
        (sought.paused, sought.gate) = (slot.paused, slot.gate);
        (sought.fencing_epoch, sought.hand_epoch) = (slot.fencing_epoch, slot.hand_epoch);
        // The new position resolves any pending `NoOffset` error of this partition.
        self.failures.retain(|error| !matches!(error, Error::NoOffset { at: of, .. } if of == at));
        self.discard(index);
        self.slots[index] = sought;
        Ok(())
    }

    /// Pauses or resumes a partition. Pausing returns the credit of its buffered chunks, which
    /// would otherwise starve the other partitions.
    pub(super) fn set_paused(&mut self, at: &TopicPartition, paused: bool) -> Result<()> {
        let slot = self.slot(at)?;
        slot.paused = paused;
        let mut freed = Vec::new();
        if paused {
            let open = slot.open.as_mut().map(|(_, chunk)| chunk);
            for chunk in slot.chunks.iter_mut().chain(open) {
                freed.push((chunk.stream, std::mem::take(&mut chunk.credit)));
            }
        }
        freed.into_iter().for_each(|(stream, bytes)| self.give_back(stream, bytes));
        Ok(())
    }

    /// Returns the partitions that the driver should be fetching.
    pub(super) fn wanted(&self) -> Vec<FetchTarget> {
        let active = self.slots.iter().filter(|slot| !slot.stopped && slot.gate == FlowState::Open);
        active
            .map(|slot| FetchTarget {
                run: slot.run,
                at: slot.at.clone(),
                topic_id: slot.topic_id,
                offset: slot.fetch_from,
                epoch: slot.fetch_epoch,
                paused: slot.paused,
            })
            .collect()
    }

    /// Buffers a fetched chunk. Returns `false` if the run has ended.
    pub(super) fn fetched(&mut self, run: ReadingRun, chunk: Chunk, high_watermark: i64) -> bool {
        let Some(slot) = self.slots.iter_mut().find(|slot| slot.run == run) else {
            self.give_back(chunk.stream, chunk.credit);
            return false;
        };
        slot.fetch_from = slot.fetch_from.max(chunk.next_offset);
        slot.fetch_epoch = last_leader_epoch(&chunk.batches).or(slot.fetch_epoch);
        slot.high_watermark = slot.high_watermark.max(Some(high_watermark));
        if !chunk.batches.is_empty() || slot.is_buffering() {
            slot.chunks.push_back(chunk);
        } else {
            slot.position = slot.position.max(chunk.next_offset);
        }
        true
    }

    /// Stops a partition after a permanent failure, and queues the error for the application.
    pub(super) fn failed(&mut self, run: ReadingRun, error: Error) {
        if let Some(slot) = self.slots.iter_mut().find(|slot| slot.run == run) {
            slot.stopped = true;
            self.failures.push_back(error);
        }
    }

    /// Returns the run's slot, unless the run has ended.
    pub(super) fn run(&self, run: ReadingRun) -> Option<&Assigned> {
        self.slots.iter().find(|slot| slot.run == run)
    }

    /// Marks all records handed out so far as finished, and returns their number.
    pub(super) fn finish_handed(&mut self) -> u64 {
        self.acknowledge();
        std::mem::take(&mut self.in_hand)
    }

    /// Returns the positions to commit: after the finished records if `finished` is set, otherwise
    /// after all records handed out.
    pub(super) fn positions(&self, finished: bool) -> BTreeMap<TopicPartition, OffsetAndMetadata> {
        let placed = self.slots.iter().filter(|slot| slot.has_position());
        placed.map(|slot| slot.to_commit(finished)).collect()
    }

    /// Returns the finished positions that have changed since the previous call.
    pub(super) fn take_finished(&mut self) -> BTreeMap<TopicPartition, OffsetAndMetadata> {
        let changed = self.slots.iter_mut().filter(|s| s.has_position() && s.saved != s.finished.0);
        changed
            .map(|slot| {
                slot.saved = slot.finished.0;
                slot.to_commit(true)
            })
            .collect()
    }

    /// Returns whether a chunk was exhausted since the previous call.
    pub(super) fn take_piece_ended(&mut self) -> bool {
        std::mem::take(&mut self.piece_ended)
    }
}

fn fresh(at: TopicPartition, topic_id: [u8; 16], run: ReadingRun, offset: i64) -> Assigned {
    Assigned {
        at,
        topic_id,
        run,
        position: offset,
        epoch: None,
        finished: (offset, None),
        fetch_from: offset,
        fetch_epoch: None,
        paused: false,
        stopped: false,
        chosen: None,
        high_watermark: None,
        fencing_epoch: None,
        hand_epoch: None,
        gate: FlowState::Open,
        without_position: false,
        saved: offset,
        chunks: VecDeque::new(),
        open: None,
    }
}

#[cfg(test)]
#[path = "tests/state.rs"]
mod tests;
