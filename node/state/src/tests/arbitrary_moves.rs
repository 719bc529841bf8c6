//! Generates the entries of partitions' moves, with so few ids and shards that they meet.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use waymark_proto::ids::{NodeId, PartitionId, ShardId, TopicPartition};

use super::arbitrary::topic;
use crate::batch::tests::batch;
use crate::command::{CatalogCommand, Command, PartitionMoveChange, PartitionMoveReason};
use crate::compaction::RewrittenBatch;
use crate::moves::{PartitionMoveEntry, PartitionMoveStep, SegmentPart};
use crate::transactions::{CoordinatorEntry, CoordinatorStep, TransactionEntry};

/// The random logs have opened the first one, and not the second.
fn partition() -> impl Strategy<Value = TopicPartition> {
    select(vec![1, 3]).prop_map(|id| TopicPartition { topic: topic(id), partition: PartitionId(0) })
}

fn step() -> impl Strategy<Value = PartitionMoveStep> {
    use PartitionMoveStep::{Drop, Freeze, Hold, Leave, Receive, Release, Reopen, Stay};
    let plain = vec![Leave, Leave, Hold, Release, Stay, Freeze, Freeze, Reopen, Receive, Drop];
    let copy = (select(vec![0, 78]), 0_i64..99, any::<bool>(), 0_usize..3).prop_map(
        |(expected_end, local_start, starts_segment, count)| {
            let one = RewrittenBatch { append_time_ms: 3, batch: batch(None, 1, 70) };
            SegmentPart { expected_end, local_start, starts_segment, batches: vec![one; count] }
        },
    );
    let bytes = || vec(0_u8..3, 0..3).prop_map(Bytes::from);
    let rows = || vec((bytes(), bytes()), 0..3);
    prop_oneof![
        8 => select(plain),
        2 => copy.prop_map(PartitionMoveStep::Copy),
        1 => rows().prop_map(PartitionMoveStep::Rows),
        1 => (rows(), 0_u64..3).prop_map(|(rows, row_count)| PartitionMoveStep::Install { rows, row_count }),
    ]
}

fn change() -> impl Strategy<Value = PartitionMoveChange> {
    let shard = || (1_u32..8).prop_map(ShardId);
    let values = (shard(), shard(), select(PartitionMoveReason::ALL.to_vec()), 0_u64..12);
    let nodes = vec((1_u32..5).prop_map(NodeId), 0..4);
    (0..8, partition(), values, nodes, option::of(0..2)).prop_map(
        |(kind, at, (from, to, reason, id), nodes, partition)| match kind {
            0 => PartitionMoveChange::Queue { topic: at.topic, reason, targets: vec![(0, to)] },
            1 => PartitionMoveChange::Place { at, nodes },
            2 => PartitionMoveChange::Cancel { topic: at.topic, partition },
            3 => PartitionMoveChange::Begin { at, from, to, reason },
            4 => PartitionMoveChange::Postpone(at, id),
            5 => PartitionMoveChange::Switch(at, id),
            6 => PartitionMoveChange::End(at, id),
            _ => PartitionMoveChange::Throttle(partition.map(|_| id)),
        },
    )
}

pub(super) fn command() -> impl Strategy<Value = Command> {
    let entry = (partition(), 1_u64..3, step());
    let add_shards = (0_u64..3, 1_u32..4).prop_map(|(number, shard)| CoordinatorEntry {
        id: "a".to_owned(),
        time_ms: 1,
        spare_producer_id: None,
        step: CoordinatorStep::AddShards {
            producer: Default::default(),
            number,
            shards: [ShardId(shard)].into(),
        },
    });
    prop_oneof![
        10 => entry.prop_map(|(at, id, step)| Command::PartitionMove(PartitionMoveEntry { at, id, step })),
        5 => change().prop_map(|change| Command::Catalog(CatalogCommand::PartitionMove(change))),
        1 => add_shards.prop_map(|entry| Command::Transaction(TransactionEntry::Coordinator(entry))),
    ]
}
