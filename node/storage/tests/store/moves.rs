//! A checkpoint of any entry lists the segments of that entry while a partition leaves a shard and
//! returns, however far apply has run ahead (S39).

use waymark_node_state::command::{Produce, ProduceItem};
use waymark_node_state::compaction::RewrittenBatch;
use waymark_node_state::moves::PartitionMoveStep::{Copy, Drop, Freeze, Install, Leave, Receive};
use waymark_node_state::moves::{PartitionMoveEntry, SegmentPart};
use waymark_node_state::topic_config::TopicConfig;
use waymark_node_state::{Command, Effect, EntryAt, SequenceRule, ShardState};
use waymark_node_storage::shard_store::{Cut, ShardStore};
use waymark_proto::batch::{Compression, PlainRecord, encode};
use waymark_proto::ids::{ReplicaId, TopicPartition};
use waymark_sim_disk::store_model::{KEY, Logs, open_with, options, segments, simulated};
use waymark_sim_disk::{Crash, SimDisk};

/// The number of batches in the partition's segments after each entry.
const STORED: [usize; 9] = [0, 1, 1, 1, 0, 0, 1, 1, 2];
const LAST: u64 = 8;

/// Stores the effects of the entries from `first` to `last`, and returns the cut of that at `cut`.
fn apply(shard: &ShardStore, first: u64, cut: u64, last: u64) -> Cut {
    let at = TopicPartition::default();
    let batch = encode(&[PlainRecord::default()], Compression::None, None).unwrap();
    let batches = vec![RewrittenBatch { append_time_ms: 1, batch: batch.clone() }];
    let (expected_base_offset, sequence_rule) = (None, SequenceRule::Strict);
    let item = ProduceItem { at, expected_base_offset, batch, sequence_rule, transaction: None };
    let step = |id, step| Command::PartitionMove(PartitionMoveEntry { at, id, step });
    let (mut state, mut rows, mut carried) = (ShardState::new(KEY.shard), Vec::new(), Vec::new());
    for index in 0..=last {
        let command = match index {
            0 => Command::OpenPartitions {
                topic: at.topic,
                settings: TopicConfig::default().settings(1),
                partitions: vec![0],
                inheritance: None,
            },
            2 => step(1, Leave),
            3 => step(1, Freeze),
            4 => {
                carried.extend(state.move_record(at).unwrap().rows());
                step(1, Drop)
            }
            5 => step(2, Receive),
            6 => {
                let part = SegmentPart { starts_segment: true, ..SegmentPart::default() };
                step(2, Copy(SegmentPart { batches: batches.clone(), ..part }))
            }
            7 => step(2, Install { rows: carried.clone(), row_count: 1 }),
            _ => Command::Produce(Produce { append_time_ms: 1, items: vec![item.clone()] }),
        };
        let entry = EntryAt { index, term: 1, leader: ReplicaId::default() };
        for effect in state.apply(entry, command).effects.into_iter().filter(|_| index >= first) {
            match effect {
                Effect::Append(batch) | Effect::Copied(batch) => shard.append(batch),
                Effect::Dropped { at, index } => shard.drop_copy(at, index),
                _ => {}
            }
        }
        if index == cut {
            rows = state.drain_rows();
        }
    }
    Cut { rows, ..Logs::default().cut(cut) }
}

async fn stored(shard: &ShardStore) -> usize {
    let read = shard.read_as_stored(TopicPartition::default(), 0, 1 << 20).await;
    read.map_or(0, |read| read.batches.len())
}

async fn goes_on_from(cut: u64) -> bool {
    let disk = SimDisk::new(1);
    let (_store, shard) = open_with(&disk, options()).await.unwrap();
    if shard.write_checkpoint(apply(&shard, 0, cut, LAST)).await.is_err()
        || stored(&shard).await != 2
    {
        return false;
    }
    disk.crash(Crash::LoseAll);
    let (_store, shard) = open_with(&disk, options()).await.unwrap();
    let has_cut = stored(&shard).await == STORED[usize::try_from(cut).unwrap()];
    let is_written = shard.write_checkpoint(apply(&shard, cut + 1, LAST, LAST)).await.is_ok();
    has_cut && is_written && stored(&shard).await == 2 && segments(&disk).len() == 1
}

#[test]
fn a_restart_goes_on_from_every_entry_of_a_partition_that_leaves_and_returns() {
    assert!(
        (1..=LAST).all(|cut| simulated(goes_on_from(cut))),
        "a restart does not go on from some entry"
    );
}

#[test]
fn the_files_of_a_dropped_copy_go_with_the_next_checkpoint() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (_store, shard) = open_with(&disk, options()).await.unwrap();
        shard.write_checkpoint(apply(&shard, 0, 3, 4)).await.unwrap();
        assert_eq!(segments(&disk).len(), 1, "the checkpoint lists the frozen copy");
        shard.write_checkpoint(apply(&shard, 5, 4, 4)).await.unwrap();
        assert_eq!(segments(&disk).len(), 0);
    });
}
