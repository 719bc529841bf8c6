//! The steps in the shard that a partition leaves. Its log decides the move: of `Stay` and
//! `Freeze`, the first one wins.

use waymark_proto::ids::TopicPartition;

use super::carried::CarriedPartition;
use super::record::{HiddenLog, MovePhase, MoveRecord};
use crate::partition::Partition;
use crate::reply::{Effect, Refusal};
use crate::shard::ShardState;

fn hidden_log(partition: &Partition) -> HiddenLog {
    HiddenLog {
        generation: partition.generation,
        start: partition.local_start(),
        end: partition.next_offset,
        segment_base: partition.segment.base_offset,
        segment_bytes: partition.segment.bytes,
        segment_max_timestamp: partition.segment.max_timestamp,
    }
}

impl ShardState {
    pub(super) fn leave(&mut self, at: TopicPartition, id: u64) -> Result<(), Refusal> {
        let partitions = &mut self.partitions;
        if partitions.moves.knows(at, id) {
            return Ok(());
        }
        let partition = partitions.by_id.get_mut(&at);
        let partition = partition.ok_or_else(|| partitions.moves.missing(at))?;
        partition.compaction.iter_mut().for_each(|compaction| compaction.revise());
        partition.remote.iter_mut().for_each(|remote| remote.revise());
        partitions.dirty.insert(at);
        partitions.moves.enter(at, id, MovePhase::Leaving);
        Ok(())
    }

    pub(super) fn hold(&mut self, at: TopicPartition, id: u64) {
        if self.partitions.moves.phase_of(at, id) == Some(MovePhase::Leaving) {
            self.partitions.moves.enter(at, id, MovePhase::Holding);
        }
    }

    pub(super) fn release(&mut self, at: TopicPartition, id: u64, effects: &mut Vec<Effect>) {
        let phase = self.partitions.moves.phase_of(at, id);
        if phase.is_some_and(MovePhase::is_leaving) {
            self.partitions.moves.enter(at, id, MovePhase::Leaving);
            effects.extend((phase == Some(MovePhase::Blocking)).then_some(Effect::Resumed(at)));
        }
    }

    pub(super) fn stay(
        &mut self,
        at: TopicPartition,
        id: u64,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        if !self.partitions.by_id.contains_key(&at) {
            return Err(self.partitions.moves.missing(at));
        }
        self.release(at, id, effects);
        let moves = &mut self.partitions.moves;
        if !moves.knows(at, id) || moves.phase_of(at, id) == Some(MovePhase::Leaving) {
            moves.enter(at, id, MovePhase::Stayed);
        }
        Ok(())
    }

    pub(super) fn freeze(
        &mut self,
        at: TopicPartition,
        id: u64,
        index: u64,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        match self.partitions.moves.phase_of(at, id) {
            Some(phase) if phase.is_leaving() => {}
            Some(MovePhase::Frozen) => return Ok(()),
            _ => return Err(Refusal::Outdated),
        }
        let transactions = self.partition(at).and_then(|view| view.transactions);
        if transactions.is_some_and(|all| all.open().next().is_some()) {
            return Err(Refusal::Invalid("a transaction is open in the partition".to_owned()));
        }
        let carried = self.take_out(at, index).ok_or(Refusal::NoPartition(at))?;
        let log = Some(hidden_log(&carried.partition));
        let frozen = MoveRecord { id, phase: MovePhase::Frozen, log, rows: carried.into_rows() };
        self.partitions.moves.set(at, Some(frozen));
        effects.push(Effect::Hidden(at));
        Ok(())
    }

    /// No client has reached the target, because the catalog has never named it.
    pub(super) fn reopen(
        &mut self,
        at: TopicPartition,
        id: u64,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        let frozen = self.move_record(at).filter(|record| record.phase == MovePhase::Frozen);
        let frozen = frozen.filter(|record| record.id == id).ok_or(Refusal::Outdated)?;
        let carried = CarriedPartition::from_rows(at, &frozen.rows)?;
        self.partitions.moves.enter(at, id, MovePhase::Stayed);
        self.put_in(carried, effects);
        Ok(())
    }
}
