//! The rows of a shard's moves: tag 48, topic and partition, for the newest move; tag 49, with the
//! key of a carried row, for that row of a hidden copy.

use bytes::Bytes;
use waymark_proto::ids::TopicPartition;
use waymark_proto::stored::{PartitionMoveRow, partition_move_row};

use super::key::{CARRIED_ROW, KeyReader, KeyWriter, MOVE_RECORD, read_key};
use super::{RowError, read, row};
use crate::moves::{HiddenLog, MovePhase, MoveRecord, MoveRecords};
use crate::reply::Row;

const FAMILY: &str = "move";

pub(super) fn drain(moves: &mut MoveRecords, rows: &mut Vec<Row>) {
    for at in std::mem::take(&mut moves.dirty) {
        let key = KeyWriter::new(MOVE_RECORD).partition(at).finish();
        rows.push(row(key, moves.by_partition.get(&at).map(to_stored)));
    }
    for (at, carried) in std::mem::take(&mut moves.dirty_rows) {
        let key = [&KeyWriter::new(CARRIED_ROW).partition(at).finish()[..], &carried].concat();
        let value = moves.by_partition.get(&at).and_then(|record| record.rows.get(&carried));
        rows.push(Row { key, value: value.map(|value| value.to_vec()) });
    }
}

fn to_stored(record: &MoveRecord) -> PartitionMoveRow {
    let log = record.log.map(|log| partition_move_row::HiddenLog {
        generation: log.generation,
        start_offset: log.start,
        next_offset: log.end,
        segment_base_offset: log.segment_base,
        segment_bytes: log.segment_bytes,
        segment_max_timestamp: log.segment_max_timestamp,
    });
    PartitionMoveRow { id: record.id, phase: record.phase as u32, log }
}

/// Decodes a record without its carried rows. The key lacks its tag.
pub(super) fn decode(key: &[u8], value: &[u8]) -> Result<(TopicPartition, MoveRecord), RowError> {
    let at = read_key(FAMILY, key, KeyReader::partition)?;
    let stored: PartitionMoveRow = read(FAMILY, value)?;
    let is_hidden = |phase| matches!(phase, MovePhase::Frozen | MovePhase::Arriving);
    let phase = MovePhase::ALL.into_iter().find(|phase| *phase as u32 == stored.phase);
    let phase = phase.filter(|phase| is_hidden(*phase) == stored.log.is_some());
    let what = "it has a known phase, and a log exactly if that is hidden";
    let phase = phase.ok_or(RowError::Impossible { family: FAMILY, what })?;
    let log = stored.log.map(|log| HiddenLog {
        generation: log.generation,
        start: log.start_offset,
        end: log.next_offset,
        segment_base: log.segment_base_offset,
        segment_bytes: log.segment_bytes,
        segment_max_timestamp: log.segment_max_timestamp,
    });
    Ok((at, MoveRecord { log, ..MoveRecord::new(stored.id, phase) }))
}

pub(super) fn load(
    moves: &mut MoveRecords,
    tag: u8,
    key: &[u8],
    value: &[u8],
) -> Result<(), RowError> {
    if tag == MOVE_RECORD {
        moves.by_partition.extend([decode(key, value)?]);
        return Ok(());
    }
    let (at, carried) = read_key(FAMILY, key, |key| Ok((key.partition()?, key.rest())))?;
    let record = moves.by_partition.get_mut(&at).filter(|record| record.log.is_some());
    let what = "a carried row belongs to a hidden copy";
    let record = record.ok_or(RowError::Impossible { family: FAMILY, what })?;
    record.rows.insert(Bytes::copy_from_slice(carried), Bytes::copy_from_slice(value));
    Ok(())
}
