//! The row of leaders seen: tag 1, one per shard.

use waymark_proto::stored::ShardRow;

use super::key::{KeyWriter, LEADERS, read_key};
use super::{RowError, read, row};
use crate::codec::values::{replica, stored_replica};
use crate::leader::{LeaderId, Leaders};
use crate::reply::Row;

const FAMILY: &str = "leaders";

pub(super) fn drain(leaders: &mut Leaders, rows: &mut Vec<Row>) {
    if !std::mem::take(&mut leaders.dirty) {
        return;
    }
    let message = leaders.last.map(|last| ShardRow {
        leader_term: last.term,
        leader: Some(stored_replica(last.replica)),
        leaders_seen: leaders.seen,
        epoch_raises: leaders.epoch_raises,
    });
    rows.push(row(KeyWriter::new(LEADERS).finish(), message));
}

pub(super) fn load(leaders: &mut Leaders, key: &[u8], value: &[u8]) -> Result<(), RowError> {
    read_key(FAMILY, key, |_| Ok(()))?;
    let message: ShardRow = read(FAMILY, value)?;
    if message.leaders_seen < 0 {
        return Err(RowError::Impossible { family: FAMILY, what: "leaders are counted from 0" });
    }
    let term = message.leader_term;
    leaders.last = message.leader.map(|leader| LeaderId { term, replica: replica(leader) });
    leaders.seen = message.leaders_seen;
    leaders.epoch_raises = message.epoch_raises;
    Ok(())
}
