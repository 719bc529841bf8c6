//! The stored form of the moves of partitions, in their shards and in the catalog.

use waymark_proto::ids::{NodeId, ShardId, TopicPartition};
use waymark_proto::stored::partition_move_change_entry::{
    Begin, Cancel, Change, Named, Place, Queue, Throttle, queue::Target,
};
use waymark_proto::stored::partition_move_entry::{Batch, CopyBatches, Empty, Row, Rows, Step};
use waymark_proto::stored::{self, StoredPartition, stored_command::Kind};

use super::DecodeError;
use super::transactions::{partition, stored_partition};
use super::values::{topic, topic_bytes};
use crate::command::{PartitionMoveChange, PartitionMoveReason};
use crate::compaction::RewrittenBatch;
use crate::moves::{CarriedRow, PartitionMoveEntry, PartitionMoveStep, SegmentPart};

fn named_partition(stored: Option<&StoredPartition>) -> Result<TopicPartition, DecodeError> {
    partition(stored.ok_or(DecodeError::Missing("partition"))?)
}

pub(crate) fn reason(stored: u32) -> Result<PartitionMoveReason, DecodeError> {
    let known = PartitionMoveReason::ALL.into_iter().find(|reason| *reason as u32 == stored);
    known.ok_or(DecodeError::OutOfRange("the reason of a move"))
}

fn stored_rows(rows: &[CarriedRow], row_count: u64) -> Rows {
    Rows { rows: rows.iter().cloned().map(|(key, value)| Row { key, value }).collect(), row_count }
}

fn rows(stored: Vec<Row>) -> Vec<CarriedRow> {
    stored.into_iter().map(|Row { key, value }| (key, value)).collect()
}

pub(super) fn stored_entry(PartitionMoveEntry { at, id, step }: &PartitionMoveEntry) -> Kind {
    let step = match *step {
        PartitionMoveStep::Leave => Step::Leave(Empty {}),
        PartitionMoveStep::Hold => Step::Hold(Empty {}),
        PartitionMoveStep::Release => Step::Release(Empty {}),
        PartitionMoveStep::Stay => Step::Stay(Empty {}),
        PartitionMoveStep::Freeze => Step::Freeze(Empty {}),
        PartitionMoveStep::Reopen => Step::Reopen(Empty {}),
        PartitionMoveStep::Receive => Step::Receive(Empty {}),
        PartitionMoveStep::Copy(ref part) => {
            let batch = |RewrittenBatch { append_time_ms, batch }| Batch { append_time_ms, batch };
            Step::Copy(CopyBatches {
                expected_end: part.expected_end,
                starts_segment: part.starts_segment,
                batches: part.batches.iter().cloned().map(batch).collect(),
                local_start_offset: part.local_start,
            })
        }
        PartitionMoveStep::Rows(ref rows) => Step::Rows(stored_rows(rows, 0)),
        PartitionMoveStep::Install { ref rows, row_count } => {
            Step::Install(stored_rows(rows, row_count))
        }
        PartitionMoveStep::Drop => Step::Drop(Empty {}),
    };
    let at = Some(stored_partition(*at));
    Kind::PartitionMove(stored::PartitionMoveEntry { at, id: *id, step: Some(step) })
}

pub(super) fn entry(stored: stored::PartitionMoveEntry) -> Result<PartitionMoveEntry, DecodeError> {
    let step = match stored.step.ok_or(DecodeError::Missing("step"))? {
        Step::Leave(_) => PartitionMoveStep::Leave,
        Step::Hold(_) => PartitionMoveStep::Hold,
        Step::Release(_) => PartitionMoveStep::Release,
        Step::Stay(_) => PartitionMoveStep::Stay,
        Step::Freeze(_) => PartitionMoveStep::Freeze,
        Step::Reopen(_) => PartitionMoveStep::Reopen,
        Step::Receive(_) => PartitionMoveStep::Receive,
        Step::Copy(part) => {
            let batch = |Batch { append_time_ms, batch }| RewrittenBatch { append_time_ms, batch };
            PartitionMoveStep::Copy(SegmentPart {
                expected_end: part.expected_end,
                local_start: part.local_start_offset,
                starts_segment: part.starts_segment,
                batches: part.batches.into_iter().map(batch).collect(),
            })
        }
        Step::Rows(part) => PartitionMoveStep::Rows(rows(part.rows)),
        Step::Install(last) => {
            PartitionMoveStep::Install { rows: rows(last.rows), row_count: last.row_count }
        }
        Step::Drop(_) => PartitionMoveStep::Drop,
    };
    Ok(PartitionMoveEntry { at: named_partition(stored.at.as_ref())?, id: stored.id, step })
}

pub(super) fn stored_change(change: &PartitionMoveChange) -> Kind {
    let named = |at, id| Named { at: Some(stored_partition(at)), id };
    let change = match *change {
        PartitionMoveChange::Queue { topic, reason, ref targets } => {
            let target = |&(partition, ShardId(shard))| Target { partition, shard };
            let targets = targets.iter().map(target).collect();
            Change::Queue(Queue { topic_id: topic_bytes(topic), reason: reason as u32, targets })
        }
        PartitionMoveChange::Place { at, ref nodes } => Change::Place(Place {
            at: Some(stored_partition(at)),
            nodes: nodes.iter().map(|node| node.0).collect(),
        }),
        PartitionMoveChange::Cancel { topic, partition } => {
            Change::Cancel(Cancel { topic_id: topic_bytes(topic), partition })
        }
        PartitionMoveChange::Begin { at, from, to, reason } => Change::Begin(Begin {
            at: Some(stored_partition(at)),
            from_shard: from.0,
            to_shard: to.0,
            reason: reason as u32,
        }),
        PartitionMoveChange::Postpone(at, id) => Change::Postpone(named(at, id)),
        PartitionMoveChange::Switch(at, id) => Change::Switch(named(at, id)),
        PartitionMoveChange::End(at, id) => Change::End(named(at, id)),
        PartitionMoveChange::Throttle(rate) => {
            Change::Throttle(Throttle { bytes_per_second: rate })
        }
    };
    Kind::PartitionMoveChange(stored::PartitionMoveChangeEntry { change: Some(change) })
}

pub(super) fn change(
    stored: stored::PartitionMoveChangeEntry,
) -> Result<PartitionMoveChange, DecodeError> {
    let named = |variant: fn(TopicPartition, u64) -> PartitionMoveChange, Named { at, id }| {
        named_partition(at.as_ref()).map(|at| variant(at, id))
    };
    Ok(match stored.change.ok_or(DecodeError::Missing("change"))? {
        Change::Queue(queue) => PartitionMoveChange::Queue {
            topic: topic(&queue.topic_id)?,
            reason: reason(queue.reason)?,
            targets: queue.targets.iter().map(|to| (to.partition, ShardId(to.shard))).collect(),
        },
        Change::Place(Place { at, nodes }) => PartitionMoveChange::Place {
            at: named_partition(at.as_ref())?,
            nodes: nodes.into_iter().map(NodeId).collect(),
        },
        Change::Cancel(Cancel { topic_id, partition }) => {
            PartitionMoveChange::Cancel { topic: topic(&topic_id)?, partition }
        }
        Change::Begin(begin) => PartitionMoveChange::Begin {
            at: named_partition(begin.at.as_ref())?,
            from: ShardId(begin.from_shard),
            to: ShardId(begin.to_shard),
            reason: reason(begin.reason)?,
        },
        Change::Postpone(moving) => named(PartitionMoveChange::Postpone, moving)?,
        Change::Switch(moving) => named(PartitionMoveChange::Switch, moving)?,
        Change::End(moving) => named(PartitionMoveChange::End, moving)?,
        Change::Throttle(throttle) => PartitionMoveChange::Throttle(throttle.bytes_per_second),
    })
}
