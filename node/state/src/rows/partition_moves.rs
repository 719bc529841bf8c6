//! The rows of the catalog's moves, on shard 0: tag 50, topic and partition, for the running and
//! the queued move; tag 51 for the placed shards and the throttle.

use waymark_proto::ids::ShardId;
use waymark_proto::stored::{CatalogMovesRow, PlacementRow, StoredPartitionMove, StoredQueuedMove};

use super::key::{KeyReader, KeyWriter, PARTITION_MOVES, PLACEMENT, read_key};
use super::{RowError, read, row};
use crate::catalog::{PartitionMove, PartitionMoves, QueuedMove};
use crate::codec::partition_moves::reason;
use crate::reply::Row;

const FAMILY: &str = "partition move";

pub(super) fn drain(moves: &mut PartitionMoves, rows: &mut Vec<Row>) {
    for at in std::mem::take(&mut moves.dirty) {
        let running = moves.running.get(&at).map(|running| StoredPartitionMove {
            id: running.id,
            from_shard: running.from.0,
            to_shard: running.to.0,
            reason: running.reason as u32,
            is_cancelled: running.is_cancelled,
            is_switched: running.is_switched,
        });
        let queued = moves
            .queued
            .get(&at)
            .map(|queued| StoredQueuedMove { to_shard: queued.to.0, reason: queued.reason as u32 });
        let exists = running.is_some() || queued.is_some();
        let key = KeyWriter::new(PARTITION_MOVES).partition(at).finish();
        rows.push(row(key, exists.then_some(CatalogMovesRow { running, queued })));
    }
    if std::mem::take(&mut moves.is_placement_dirty) {
        let placed_shards = moves.placed.iter().map(|shard| shard.0).collect();
        let placement = PlacementRow { placed_shards, throttle: moves.throttle };
        rows.push(row(vec![PLACEMENT], moves.has_placement().then_some(placement)));
    }
}

pub(super) fn load(
    moves: &mut PartitionMoves,
    tag: u8,
    key: &[u8],
    value: &[u8],
) -> Result<(), RowError> {
    if tag == PLACEMENT {
        read_key(FAMILY, key, |_| Ok(()))?;
        let placement: PlacementRow = read(FAMILY, value)?;
        moves.placed = placement.placed_shards.into_iter().map(ShardId).collect();
        moves.throttle = placement.throttle;
        return Ok(());
    }
    let at = read_key(FAMILY, key, KeyReader::partition)?;
    let stored: CatalogMovesRow = read(FAMILY, value)?;
    let reason =
        |stored| reason(stored).map_err(|source| RowError::Value { family: FAMILY, source });
    if let Some(running) = stored.running {
        let StoredPartitionMove { id, is_cancelled, is_switched, .. } = running;
        let (from, to) = (ShardId(running.from_shard), ShardId(running.to_shard));
        let reason = reason(running.reason)?;
        let running = PartitionMove { id, at, from, to, reason, is_cancelled, is_switched };
        moves.running.insert(at, running);
    }
    if let Some(queued) = stored.queued {
        let queued = QueuedMove { to: ShardId(queued.to_shard), reason: reason(queued.reason)? };
        moves.queued.insert(at, queued);
    }
    Ok(())
}
