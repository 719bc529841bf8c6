//! The rows of partitions: tag 2, topic, partition.

use std::collections::BTreeMap;

use rangemap::RangeSet;
use waymark_node_base::mutants;
use waymark_proto::ids::TopicPartition;
use waymark_proto::stored::{self, PartitionRow};

use super::key::{KeyReader, KeyWriter, MOVE_RECORD, PARTITION, read_key};
use super::{RowError, compaction, move_record, partition_transactions, read, row};
use crate::codec::mirror::{progress, stored_progress};
use crate::codec::values::{settings, stored_settings};
use crate::compaction::Rewrite;
use crate::partition::{EpochStart, OpenSegment, Partition};
use crate::partition_table::Partitions;
use crate::reply::Row;
use crate::retention_holds::Floor;
use crate::tiering::RemoteLog;

const FAMILY: &str = "partition";

/// The extent of a partition's log according to its row. A checkpoint's files must cover it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PartitionExtent {
    /// The partition.
    pub at: TopicPartition,
    /// The first offset that segments must hold: the log start, unless later ones are offloaded.
    pub local_start: i64,
    /// The offset after the last record.
    pub next_offset: i64,
    /// First offset of the active segment.
    pub segment_base: i64,
    /// Its bytes, frames included; 0 if no segment is active.
    pub segment_bytes: i64,
    /// Its largest timestamp.
    pub segment_max_timestamp: i64,
    /// The segment that compaction is writing.
    pub rewrite: Option<Rewrite>,
    /// Whether it is the frozen or the arriving copy of a move.
    pub is_hidden: bool,
}

impl PartitionExtent {
    /// Parses a row. Returns `None` if it is malformed or belongs to another family.
    #[must_use]
    pub fn of(key: &[u8], value: &[u8]) -> Option<Self> {
        if let Some(key) = key.strip_prefix(&[MOVE_RECORD]) {
            return Self::of_hidden_copy(key, value);
        }
        let at = read_key(FAMILY, key.strip_prefix(&[PARTITION])?, KeyReader::partition).ok()?;
        let row: PartitionRow = read(FAMILY, value).ok()?;
        let offloaded_to = row.remote.map(|remote| remote.local_start_offset);
        Some(Self {
            at,
            local_start: offloaded_to
                .filter(|_| !mutants::planted!("pull-takes-bundles"))
                .map_or(row.log_start_offset, |to| to.max(row.log_start_offset)),
            next_offset: row.next_offset,
            segment_base: row.segment_base_offset,
            segment_bytes: row.segment_bytes,
            segment_max_timestamp: row.segment_max_timestamp,
            rewrite: row.compaction.and_then(|it| compaction::from_stored(it).rewrite),
            is_hidden: false,
        })
    }

    fn of_hidden_copy(key: &[u8], value: &[u8]) -> Option<Self> {
        let (at, record) = move_record::decode(key, value).ok()?;
        record.log.map(|log| Self {
            at,
            local_start: log.start,
            next_offset: log.end,
            segment_base: log.segment_base,
            segment_bytes: log.segment_bytes,
            segment_max_timestamp: log.segment_max_timestamp,
            rewrite: None,
            is_hidden: true,
        })
    }
}

pub(super) fn drain(partitions: &mut Partitions, rows: &mut Vec<Row>) {
    for at in std::mem::take(&mut partitions.dirty) {
        let key = KeyWriter::new(PARTITION).partition(at).finish();
        rows.push(row(key, partitions.by_id.get(&at).map(to_stored)));
        if let Some(remote) = partitions.by_id.get_mut(&at).and_then(|open| open.remote.as_mut()) {
            let changed = std::mem::take(&mut remote.dirty);
            partitions.dirty_bundles.extend(changed.into_iter().map(|base| (at, base)));
        }
    }
}

fn to_stored(partition: &Partition) -> PartitionRow {
    let epoch = |epoch: &EpochStart| stored::EpochStart {
        leader_epoch: epoch.leader_epoch,
        start_offset: epoch.start_offset,
    };
    let floor = |(group, floor): (&String, &Floor)| stored::GroupFloor {
        group_id: group.clone(),
        floor: floor.offset,
        coordinator_term: floor.term,
    };
    PartitionRow {
        settings: Some(stored_settings(&partition.settings)),
        log_start_offset: partition.log_start,
        next_offset: partition.next_offset,
        epoch_base: partition.epoch_base,
        segment_base_offset: partition.segment.base_offset,
        segment_bytes: partition.segment.bytes,
        segment_opened_ms: partition.segment.opened_ms,
        epochs: partition.epochs.iter().map(epoch).collect(),
        max_timestamp: partition.max_timestamp,
        segment_max_timestamp: partition.segment.max_timestamp,
        floors: partition.floors.iter().map(floor).collect(),
        first_new_producer: partition.first_new_producer,
        compaction: partition.compaction.as_deref().map(compaction::to_stored),
        transactions: partition.transactions.as_deref().map(partition_transactions::to_stored),
        mirror: partition.mirror.as_deref().map(stored_progress),
        remote: partition.remote.as_deref().map(remote_log_row),
        generation: partition.generation,
    }
}

fn stored_ranges(ranges: &RangeSet<i64>) -> Vec<stored::StoredOffsetRange> {
    let each = ranges.iter().map(|offsets| stored::StoredOffsetRange {
        base_offset: offsets.start,
        next_offset: offsets.end,
    });
    each.collect()
}

fn ranges(stored: Vec<stored::StoredOffsetRange>) -> RangeSet<i64> {
    let each = stored.into_iter().map(|offsets| offsets.base_offset..offsets.next_offset);
    each.filter(|offsets| !offsets.is_empty()).collect()
}

fn remote_log_row(remote: &RemoteLog) -> stored::RemoteLogRow {
    stored::RemoteLogRow {
        revision: remote.revision,
        local_start_offset: remote.local_start,
        damaged: stored_ranges(&remote.damaged),
        given_up: stored_ranges(&remote.given_up),
        generation_base: remote.generation_base,
    }
}

fn remote_log(row: stored::RemoteLogRow) -> RemoteLog {
    RemoteLog {
        revision: row.revision,
        local_start: row.local_start_offset,
        damaged: ranges(row.damaged),
        given_up: ranges(row.given_up),
        generation_base: row.generation_base,
        ..RemoteLog::default()
    }
}

/// What a partition's row says of damage in the bucket.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RememberedDamage {
    /// The offsets that a leader could not read.
    pub damaged: RangeSet<i64>,
    /// Ranges in which repairs have given records up.
    pub given_up: RangeSet<i64>,
}

/// Decodes a row if it is a tiered partition's, for those who need nothing else of a state.
///
/// # Errors
/// If a partition's row is malformed.
pub fn damage_of(
    key: &[u8],
    value: &[u8],
) -> Result<Option<(TopicPartition, RememberedDamage)>, RowError> {
    let Some(key) = key.strip_prefix(&[PARTITION]) else { return Ok(None) };
    let at = read_key(FAMILY, key, KeyReader::partition)?;
    let message: PartitionRow = read(FAMILY, value)?;
    let remote = message.remote.map(remote_log);
    Ok(remote
        .map(|RemoteLog { damaged, given_up, .. }| (at, RememberedDamage { damaged, given_up })))
}

pub(super) fn load(partitions: &mut Partitions, key: &[u8], value: &[u8]) -> Result<(), RowError> {
    let at = read_key(FAMILY, key, KeyReader::partition)?;
    let message: PartitionRow = read(FAMILY, value)?;
    let (log_start, next_offset) = (message.log_start_offset, message.next_offset);
    let local_start = message.remote.as_ref().map_or(0, |remote| remote.local_start_offset);
    if log_start < 0 || log_start.max(local_start) > next_offset {
        let what = "the log start lies between 0 and the next offset";
        return Err(RowError::Impossible { family: FAMILY, what });
    }
    if message.epoch_base < -i64::from(i32::MAX) {
        let what = "its first leader epoch has 31 bits";
        return Err(RowError::Impossible { family: FAMILY, what });
    }
    let epoch = |epoch: stored::EpochStart| EpochStart {
        leader_epoch: epoch.leader_epoch,
        start_offset: epoch.start_offset,
    };
    let floor = |floor: stored::GroupFloor| {
        (floor.group_id, Floor { offset: floor.floor, term: floor.coordinator_term })
    };
    let malformed = |source| RowError::Value { family: FAMILY, source };
    let partition = Partition {
        settings: settings(message.settings.as_ref()).map_err(malformed)?,
        log_start,
        next_offset,
        epoch_base: message.epoch_base,
        segment: OpenSegment {
            base_offset: message.segment_base_offset,
            bytes: message.segment_bytes,
            opened_ms: message.segment_opened_ms,
            max_timestamp: message.segment_max_timestamp,
        },
        generation: message.generation,
        epochs: message.epochs.into_iter().map(epoch).collect(),
        max_timestamp: message.max_timestamp,
        producers: BTreeMap::new(),
        first_new_producer: message.first_new_producer,
        floors: message.floors.into_iter().map(floor).collect(),
        compaction: message.compaction.map(compaction::from_stored).map(Box::new),
        transactions: message.transactions.map(partition_transactions::from_stored).map(Box::new),
        mirror: message.mirror.map(progress).map(Box::new),
        remote: message.remote.map(remote_log).map(Box::new),
    };
    partitions.by_id.insert(at, partition);
    Ok(())
}
