//! A replica that applies faster than the disk writes starves neither other shards nor checkpoints.

use std::time::Duration;

use tokio::time::sleep;
use waymark_node_config::{Size, StoreSection};
use waymark_node_state::StampedBatch;
use waymark_node_storage::shard_store::ShardStore;
use waymark_sim_disk::store_model::{Logs, Op, open_with, options, simulated};
use waymark_sim_disk::{Faults, SimDisk};

const APPEND: Op = Op::Append { number: 0, fill: 1, body: 500 };

/// Returns whether `other` ends while the replica still applies a backlog to one segment.
fn ends_during_a_backlog(other: impl AsyncFnOnce(&ShardStore, &Logs)) -> bool {
    simulated(async {
        let disk = SimDisk::new(1);
        let latency = Duration::from_millis(1)..Duration::from_millis(2);
        disk.set_faults(Faults {
            sync_latency: latency,
            silent_sync_all: true,
            ..Faults::default()
        });
        // Without cached handles and a trusted `syncfs`, every write waits for a sync.
        let options = StoreSection { pending_bytes: Size(2000), open_files: 0, ..options() };
        let (_store, shard) = open_with(&disk, options).await.unwrap();
        let mut logs = Logs::default();
        logs.apply(&shard, APPEND);
        let before = logs.clone();
        let backlog = async {
            for _ in 0..1000 {
                shard.make_room().await;
                let same_segment = |batch| StampedBatch { starts_segment: false, ..batch };
                logs.apply_logged(&shard, APPEND, same_segment);
            }
        };
        let other = async {
            sleep(Duration::from_millis(10)).await;
            other(&shard, &before).await;
        };
        tokio::select! {
            biased;
            () = backlog => false,
            () = other => true,
        }
    })
}

#[test]
fn another_shard_gets_room_while_a_backlog_is_applied() {
    assert!(ends_during_a_backlog(async |shard, _| shard.make_room().await));
}

#[test]
fn a_checkpoint_is_written_while_a_backlog_is_applied() {
    assert!(ends_during_a_backlog(async |shard, logs| {
        shard.write_checkpoint(logs.cut(1)).await.unwrap();
    }));
}
