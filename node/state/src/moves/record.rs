//! What a shard remembers of each partition's newest move, with the copy that it hides meanwhile.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use waymark_proto::ids::TopicPartition;

use super::command::CarriedRow;
use crate::reply::Refusal;

/// How far a move has come in one of its shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MovePhase {
    /// The source serves the partition while it is copied.
    Leaving = 1,
    /// The source also lets no further transaction begin in it.
    Holding,
    /// The source has refused a write for that reason.
    Blocking,
    /// The source keeps the partition.
    Stayed,
    /// The source hides the partition.
    Frozen,
    /// The target has a hidden copy.
    Arriving,
    /// The target serves the partition.
    Installed,
    /// The shard has freed its copy.
    Dropped,
}

impl MovePhase {
    pub(crate) const ALL: [Self; 8] = [
        Self::Leaving,
        Self::Holding,
        Self::Blocking,
        Self::Stayed,
        Self::Frozen,
        Self::Arriving,
        Self::Installed,
        Self::Dropped,
    ];

    /// Returns whether the partition is open, and the outcome of its move is not decided.
    #[must_use]
    pub fn is_leaving(self) -> bool {
        matches!(self, Self::Leaving | Self::Holding | Self::Blocking)
    }
}

/// The segments of a frozen or an arriving copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HiddenLog {
    /// The generation of the segments that it appends.
    pub(crate) generation: u64,
    /// The first offset that its segments must hold.
    pub start: i64,
    /// The offset after its last batch.
    pub end: i64,
    pub(crate) segment_base: i64,
    /// The size of the last segment; 0 if that is sealed.
    pub(crate) segment_bytes: i64,
    pub(crate) segment_max_timestamp: i64,
}

/// A partition's newest move in one shard. It stays until the topic is deleted, so that a late
/// entry does nothing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MoveRecord {
    /// The move.
    pub id: u64,
    /// How far it has come here.
    pub phase: MovePhase,
    /// Present while the copy is frozen or arriving.
    pub log: Option<HiddenLog>,
    /// The rows of a frozen partition, or those that have arrived.
    pub(crate) rows: BTreeMap<Bytes, Bytes>,
}

impl MoveRecord {
    pub(crate) fn new(id: u64, phase: MovePhase) -> Self {
        Self { id, phase, log: None, rows: BTreeMap::new() }
    }

    /// Returns the rows of a hidden copy, in the order of their keys.
    pub fn rows(&self) -> impl Iterator<Item = CarriedRow> {
        self.rows.iter().map(|(key, value)| (key.clone(), value.clone()))
    }
}

/// The records of a shard.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct MoveRecords {
    pub(crate) by_partition: BTreeMap<TopicPartition, MoveRecord>,
    /// The records, and the carried rows, that have changed since the last drain.
    pub(crate) dirty: BTreeSet<TopicPartition>,
    pub(crate) dirty_rows: BTreeSet<(TopicPartition, Bytes)>,
}

impl MoveRecords {
    /// Returns the refusal for a partition that is not open.
    pub(crate) fn missing(&self, at: TopicPartition) -> Refusal {
        match self.by_partition.contains_key(&at) {
            true => Refusal::Moving(at),
            false => Refusal::NoPartition(at),
        }
    }

    pub(crate) fn phase(&self, at: TopicPartition) -> Option<MovePhase> {
        self.by_partition.get(&at).map(|record| record.phase)
    }

    /// Returns the phase of one move, if that is the partition's newest.
    pub(crate) fn phase_of(&self, at: TopicPartition, id: u64) -> Option<MovePhase> {
        self.by_partition.get(&at).filter(|record| record.id == id).map(|record| record.phase)
    }

    /// Returns whether this move, or a later one, has reached the shard.
    pub(crate) fn knows(&self, at: TopicPartition, id: u64) -> bool {
        self.by_partition.get(&at).is_some_and(|record| record.id >= id)
    }

    /// Refuses what would change the segments of a partition that is being copied.
    pub(crate) fn check_staying(&self, at: TopicPartition) -> Result<(), Refusal> {
        match self.phase(at).is_some_and(MovePhase::is_leaving) {
            true => Err(Refusal::Moving(at)),
            false => Ok(()),
        }
    }

    /// Refuses the first write of a transaction to a partition that is held, and notes that.
    pub(crate) fn check_may_open(&mut self, at: TopicPartition) -> Result<(), Refusal> {
        match self.by_partition.get_mut(&at) {
            Some(record) if matches!(record.phase, MovePhase::Holding | MovePhase::Blocking) => {
                record.phase = MovePhase::Blocking;
                self.dirty.insert(at);
                Err(Refusal::Moving(at))
            }
            _ => Ok(()),
        }
    }

    /// Replaces a partition's record, or removes it. Returns the old one.
    pub(crate) fn set(
        &mut self,
        at: TopicPartition,
        new: Option<MoveRecord>,
    ) -> Option<MoveRecord> {
        let old = self.by_partition.remove(&at);
        let keys = old.iter().chain(&new).flat_map(|record| record.rows.keys());
        self.dirty_rows.extend(keys.map(|key| (at, key.clone())));
        self.dirty.insert(at);
        self.by_partition.extend(new.map(|record| (at, record)));
        old
    }

    pub(crate) fn enter(&mut self, at: TopicPartition, id: u64, phase: MovePhase) {
        self.set(at, Some(MoveRecord::new(id, phase)));
    }
}
