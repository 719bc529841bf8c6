//! A checkpoint of any entry of a rewrite lists the segments of that entry, however far apply has
//! run ahead (S23).

use bytes::Bytes;
use waymark_node_state::command::{Produce, ProduceItem};
use waymark_node_state::compaction::{CompactionEntry, CompactionStep, RewrittenBatch};
use waymark_node_state::topic_config::TopicConfig;
use waymark_node_state::{Command, Effect, EntryAt, SequenceRule, ShardState};
use waymark_node_storage::shard_store::{Cut, ShardStore};
use waymark_proto::batch::{Compression, PlainRecord, decode, encode, filler};
use waymark_proto::ids::{ReplicaId, TopicPartition};
use waymark_sim_disk::store_model::{KEY, Logs, open_with, options, pull_all, simulated};
use waymark_sim_disk::{Crash, SimDisk};

/// The offsets that a reader gets after each entry.
const READ: [&[i64]; 9] = [&[], &[0], &[0, 1], &[0, 1], &[0, 1], &[0, 1], &[0, 1], &[1], &[1, 2]];

fn commands() -> [Command; 9] {
    let at = TopicPartition::default();
    let batch = encode(&[PlainRecord::default()], Compression::None, None).unwrap();
    let survivor: Bytes = [&1_i64.to_be_bytes(), &batch[8..]].concat().into();
    let item = ProduceItem {
        at,
        expected_base_offset: None,
        batch,
        sequence_rule: SequenceRule::Strict,
        transaction: None,
    };
    let produce = || Command::Produce(Produce { append_time_ms: 1, items: vec![item.clone()] });
    let step = |step| Command::Compaction(CompactionEntry { at, step });
    let rewrite = |batch| {
        let batches = vec![RewrittenBatch { append_time_ms: 1, batch }];
        step(CompactionStep::RewriteBatches { generation: 4, batches })
    };
    let settings = TopicConfig::parse([("cleanup.policy", "compact")]).unwrap().settings(1);
    [
        Command::OpenPartitions {
            topic: at.topic,
            settings,
            partitions: vec![0],
            inheritance: None,
        },
        produce(),
        produce(),
        step(CompactionStep::SealSegment { below: 2 }),
        step(CompactionStep::BeginRewrite { revision: 0, base: 0, next: 2 }),
        rewrite(filler(0, 1)),
        rewrite(survivor),
        step(CompactionStep::SwapSegments { generation: 4 }),
        produce(),
    ]
}

/// Stores the effects of the entries from `first` on, and returns the cut of the entry at `cut`.
fn apply(shard: &ShardStore, first: u64, cut: u64) -> Cut {
    let (mut state, mut rows) = (ShardState::new(KEY.shard), Vec::new());
    for (index, command) in (0..).zip(commands()) {
        let at = EntryAt { index, term: 1, leader: ReplicaId::default() };
        for effect in state.apply(at, command).effects.into_iter().filter(|_| index >= first) {
            match effect {
                Effect::Append(batch) => shard.append(batch),
                Effect::Rewritten { generation, batch } => {
                    shard.append_rewritten(generation, batch)
                }
                Effect::Swap { at, generation, index } => shard.swap(at, generation, index),
                _ => {}
            }
        }
        if index == cut {
            rows = state.drain_rows();
        }
    }
    Cut { rows, ..Logs::default().cut(cut) }
}

async fn offsets(shard: &ShardStore) -> Option<Vec<i64>> {
    let read = shard.read(TopicPartition::default(), 0, i64::MAX, 1 << 20).await.ok()?;
    Some(decode(read.bytes).ok()?.into_iter().map(|record| record.offset).collect())
}

/// Returns whether a restart from a cut, and a follower that pulls it, have the records of that
/// cut, and after the remaining entries only the final segments.
async fn goes_on_from(cut: usize) -> bool {
    let (index, disks) = (cut as u64, [SimDisk::new(1), SimDisk::new(2)]);
    let (_store, leader) = open_with(&disks[0], options()).await.unwrap();
    let Ok(checkpoint) = leader.write_checkpoint(apply(&leader, 0, index)).await else {
        return false;
    };
    let (_store, follower) = open_with(&disks[1], options()).await.unwrap();
    pull_all(&follower, &leader, &checkpoint.encoded).await.unwrap();
    follower.install(checkpoint.encoded).await.unwrap();
    for disk in disks {
        disk.crash(Crash::LoseAll);
        let (_store, shard) = open_with(&disk, options()).await.unwrap();
        if offsets(&shard).await.as_deref() != Some(READ[cut]) || !shard.damaged().is_empty() {
            return false;
        }
        shard.write_checkpoint(apply(&shard, index + 1, 8)).await.unwrap();
        assert_eq!(offsets(&shard).await.as_deref(), Some(READ[8]));
        assert_eq!(waymark_sim_disk::store_model::segments(&disk).len(), 2);
    }
    true
}

#[test]
fn a_restart_and_a_follower_go_on_from_every_entry_of_a_rewrite() {
    for cut in 1..READ.len() {
        assert!(simulated(goes_on_from(cut)), "entry {cut}");
    }
}
