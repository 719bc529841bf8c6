//! All partitions of a shard and which of their rows changed. Never encodes a row while it applies.

use std::collections::{BTreeMap, BTreeSet};

use waymark_proto::ids::{PartitionId, TopicId, TopicPartition};

use super::command::{LogStartRise, PartitionSettings, ProduceItem};
use super::compaction::{CompactionStep, StepAt};
use super::moves::MoveRecords;
use super::partition::{AppendAt, Partition};
use super::reply::{Effect, Receipt, Refusal};
use super::retention_holds::Hold;
use super::tiering::TieringEntry;

/// The number of expired producers whose sequences a shard keeps, over all its partitions.
pub(super) const EXPIRED_PRODUCERS: usize = 10_000;

/// The partitions of a shard.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Partitions {
    pub(super) by_id: BTreeMap<TopicPartition, Partition>,
    /// The partitions that have moved from or to here, with the copies that are not open.
    pub(super) moves: MoveRecords,
    /// Partitions whose row changed since the last drain.
    pub(super) dirty: BTreeSet<TopicPartition>,
    /// Producers whose row changed since the last drain.
    pub(super) dirty_producers: BTreeSet<(TopicPartition, i64)>,
    /// The base offsets of bundles whose rows are to be drained. An open partition notes its own.
    pub(super) dirty_bundles: BTreeSet<(TopicPartition, i64)>,
    /// The pairs of producer and partition that have not expired; derived.
    pub(super) active_producers: usize,
    /// Whether the entry that is being applied has raised a leader epoch.
    pub(super) has_raised_epoch: bool,
}

impl Partitions {
    pub(super) fn append(
        &mut self,
        item: &ProduceItem,
        entry: &AppendAt,
        effects: &mut Vec<Effect>,
    ) -> Result<Receipt, Refusal> {
        let at = item.at;
        let partition = self.by_id.get_mut(&at).ok_or_else(|| self.moves.missing(at))?;
        let appended = partition.append(item, entry)?;
        if let Some(batch) = appended.stored {
            effects.push(Effect::Append(batch));
            self.dirty.insert(at);
        }
        if let Some(producer) = appended.producer_id {
            self.dirty_producers.insert((at, producer));
        }
        self.active_producers += usize::from(appended.activates_producer);
        Ok(appended.receipt)
    }

    /// Opens a partition. An already open partition adopts newer settings, so that one step handles
    /// both creating and altering.
    pub(super) fn open(
        &mut self,
        at: TopicPartition,
        new: &Partition,
    ) -> Result<Option<Effect>, Refusal> {
        if at.partition.0 < 0 {
            return Ok(None);
        }
        if self.by_id.contains_key(&at) {
            return Ok(self.take_settings(at, &new.settings));
        }
        if self.moves.phase(at).is_some() {
            return Err(Refusal::Moving(at));
        }
        self.insert(at, new.clone());
        Ok(Some(Effect::Opened(at)))
    }

    pub(super) fn insert(&mut self, at: TopicPartition, partition: Partition) {
        self.active_producers += self.mark_rows(at, &partition);
        self.by_id.insert(at, partition);
    }

    pub(super) fn remove(&mut self, at: TopicPartition) -> Option<Partition> {
        let partition = self.by_id.remove(&at)?;
        self.active_producers -= self.mark_rows(at, &partition);
        Some(partition)
    }

    /// Marks all rows of a partition as changed, and returns its number of active producers.
    fn mark_rows(&mut self, at: TopicPartition, partition: &Partition) -> usize {
        self.dirty.insert(at);
        self.dirty_producers.extend(partition.producers.keys().map(|id| (at, *id)));
        if let Some(remote) = &partition.remote {
            let bases = remote.bundles.iter().map(|bundle| bundle.base_offset);
            let bases = bases.chain(remote.dirty.iter().copied());
            self.dirty_bundles.extend(bases.map(|base| (at, base)));
        }
        partition.producers.values().filter(|producer| !producer.expired).count()
    }

    pub(super) fn alter(&mut self, topic: TopicId, settings: &PartitionSettings) -> Vec<Effect> {
        let all = self.of_topic(topic).into_iter();
        all.filter_map(|at| self.take_settings(at, settings)).collect()
    }

    /// Has an effect if the end of tiering raises the log start.
    fn take_settings(
        &mut self,
        at: TopicPartition,
        settings: &PartitionSettings,
    ) -> Option<Effect> {
        let partition = self.by_id.get_mut(&at)?;
        let (epoch_base, log_start) = (partition.epoch_base, partition.log_start);
        if partition.take_settings(settings) {
            self.dirty.insert(at);
        }
        self.has_raised_epoch |= partition.epoch_base != epoch_base;
        let offset = partition.log_start;
        (offset > log_start).then_some(Effect::LogStart { at, offset })
    }

    fn of_topic(&self, topic: TopicId) -> Vec<TopicPartition> {
        self.by_id.range(topic_range(topic)).map(|(at, _)| *at).collect()
    }

    pub(super) fn close(&mut self, topic: TopicId, effects: &mut Vec<Effect>) {
        for at in self.of_topic(topic) {
            effects.extend(self.remove(at).map(|_| Effect::Closed(at)));
        }
        let moved = self.moves.by_partition.range(topic_range(topic)).map(|(at, _)| *at);
        for at in Vec::from_iter(moved) {
            let hidden = self.moves.set(at, None).and_then(|record| record.log);
            effects.extend(hidden.map(|_| Effect::Closed(at)));
        }
    }

    pub(super) fn advance_log_start(
        &mut self,
        LogStartRise { at, to, floor_seen }: LogStartRise,
        effects: &mut Vec<Effect>,
    ) -> Result<i64, Refusal> {
        let partition = self.by_id.get_mut(&at).ok_or_else(|| self.moves.missing(at))?;
        let before = partition.log_start;
        if !partition.still_held_from(floor_seen) {
            return Ok(before);
        }
        let offset = partition.advance_log_start(to)?;
        if offset > before {
            self.dirty.insert(at);
            effects.push(Effect::LogStart { at, offset });
        }
        Ok(offset)
    }

    /// Sets a group's floor. Returns the partition's log start, which a reset needs.
    pub(super) fn set_floor(&mut self, hold: &Hold, lower: bool) -> Result<i64, Refusal> {
        let partition = self.by_id.get_mut(&hold.at).ok_or_else(|| self.moves.missing(hold.at))?;
        if partition.set_floor(hold, lower)? {
            self.dirty.insert(hold.at);
        }
        Ok(partition.log_start)
    }

    pub(super) fn compact(
        &mut self,
        step: CompactionStep,
        entry: StepAt,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        let partition =
            self.by_id.get_mut(&entry.at).ok_or_else(|| self.moves.missing(entry.at))?;
        self.moves.check_staying(entry.at)?;
        effects.extend(partition.compact(step, entry)?);
        self.dirty.insert(entry.at);
        Ok(())
    }

    pub(super) fn change_tiers(&mut self, entry: &TieringEntry, index: u64) -> Result<(), Refusal> {
        let partition =
            self.by_id.get_mut(&entry.at).ok_or_else(|| self.moves.missing(entry.at))?;
        self.moves.check_staying(entry.at)?;
        partition.change_tiers(&entry.step, index)?;
        self.dirty.insert(entry.at);
        Ok(())
    }

    pub(super) fn expire_producers(&mut self, last_append_before_ms: i64, keeps_sequences: bool) {
        let mut expired = Vec::new();
        for (at, partition) in &mut self.by_id {
            partition.producers.retain(|id, producer| {
                let is_idle = producer.last_append_ms < last_append_before_ms;
                if is_idle && !(producer.expired && keeps_sequences) {
                    self.active_producers -= usize::from(!producer.expired);
                    producer.expired = true;
                    self.dirty_producers.insert((*at, *id));
                }
                if producer.expired {
                    expired.push((producer.last_append_ms, *at, *id));
                }
                !is_idle || keeps_sequences
            });
        }
        if keeps_sequences {
            self.evict_oldest(expired);
        }
    }

    /// Evicts the expired producers that exceed the limit, those that were idle longest first.
    fn evict_oldest(&mut self, mut expired: Vec<(i64, TopicPartition, i64)>) {
        expired.sort_unstable();
        expired.truncate(expired.len().saturating_sub(EXPIRED_PRODUCERS));
        for (_, at, id) in expired {
            let Some(partition) = self.by_id.get_mut(&at) else { continue };
            partition.producers.remove(&id);
            partition.first_new_producer = partition.first_new_producer.max(id.saturating_add(1));
            self.dirty.insert(at);
            self.dirty_producers.insert((at, id));
        }
    }
}

/// All partitions of a topic, as a range of keys.
pub(super) fn topic_range(topic: TopicId) -> std::ops::RangeInclusive<TopicPartition> {
    let first = TopicPartition { topic, partition: PartitionId(i32::MIN) };
    first..=TopicPartition { topic, partition: PartitionId(i32::MAX) }
}
