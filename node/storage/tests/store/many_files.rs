//! Many segments are written without handles, share their syncs, and are freed in steps.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_node_base::mutants;
use waymark_node_config::{Size, StoreSection};
use waymark_node_storage::disk::{Disk as _, OpenMode};
use waymark_node_storage::shard_store::ShardStore;
use waymark_proto::ids::{ReplicaKey, ShardId};
use waymark_sim_disk::store_model::{
    KEY, Logs, Op, open_store, open_with, options, read_file, segments, simulated,
};
use waymark_sim_disk::{Crash, Faults, SimDisk};

const SECOND: Duration = Duration::from_secs(1);

/// Options under which no run is long, and no handle is kept.
fn short_runs() -> StoreSection {
    StoreSection {
        segment_write_bytes: Size::mib(1),
        segment_write_after: SECOND,
        segment_sync_bytes: Size::mib(1),
        pending_bytes: Size::mib(64),
        open_files: 0,
        ..options()
    }
}

/// Appends `count` batches that each fill a segment.
fn fill(shard: &ShardStore, count: usize, body: usize) -> Logs {
    let mut logs = Logs::default();
    (0..count).for_each(|_| logs.apply(shard, Op::Append { number: 0, fill: 7, body }));
    logs
}

fn syncs_take_a_second(disk: &SimDisk) {
    let sync_latency = SECOND..SECOND + Duration::from_millis(1);
    disk.set_faults(Faults { sync_latency, ..Faults::default() });
}

#[test]
fn a_checkpoint_of_hundreds_of_new_files_takes_a_few_syncs_and_survives_a_power_cut() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (_store, shard) = open_with(&disk, short_runs()).await.unwrap();
        syncs_take_a_second(&disk);
        let (logs, began) = (fill(&shard, 600, 1500), Instant::now());
        shard.write_checkpoint(logs.cut(1)).await.unwrap();
        assert!(began.elapsed() < 6 * SECOND, "{} syncs", began.elapsed().as_secs());
        disk.crash(Crash::LoseAll);
        let (_store, shard) = open_with(&disk, short_runs()).await.unwrap();
        logs.check(&shard).await.unwrap();
    });
}

#[test]
fn a_sweep_of_more_segments_waits_longer() {
    for (count, intervals) in [(250, 1), (600, 3)] {
        simulated(async {
            let (store, shard) = open_with(&SimDisk::new(1), short_runs()).await.unwrap();
            fill(&shard, count, 1500);
            sleep(intervals * SECOND - SECOND / 2).await;
            assert!(store.pending_bytes() > 0);
            sleep(SECOND).await;
            assert_eq!(store.pending_bytes(), 0);
        });
    }
}

#[test]
fn short_runs_are_synced_ahead_of_the_checkpoint_once_they_add_up() {
    for (body, durable) in [(1500, 0), (50_000, 100)] {
        simulated(async {
            let disk = SimDisk::new(1);
            let (_store, shard) = open_with(&disk, short_runs()).await.unwrap();
            fill(&shard, 100, body);
            sleep(2 * SECOND).await;
            disk.crash(Crash::LoseAll);
            assert_eq!(segments(&disk).len(), durable);
        });
    }
}

/// A foreign file's bytes survive only a sync of the whole disk.
async fn is_a_closed_file_synced_with_the_whole_disk() -> bool {
    let disk = SimDisk::new(1);
    let (_store, shard) = open_with(&disk, short_runs()).await.unwrap();
    let foreign = disk.attach().open("foreign", OpenMode::Write).await.unwrap();
    foreign.write_at(0, vec!["unsynced".into()]).await.unwrap();
    shard.write_checkpoint(fill(&shard, 1, 1500).cut(1)).await.unwrap();
    disk.crash(Crash::LoseAll);
    read_file(&disk, "foreign").await == "unsynced"
}

#[test]
fn a_file_that_was_closed_unsynced_needs_the_sync_that_reports_its_errors() {
    assert!(simulated(is_a_closed_file_synced_with_the_whole_disk()));
    let _bug = mutants::plant("closed-file-synced-alone");
    assert!(!simulated(is_a_closed_file_synced_with_the_whole_disk()));
}

async fn checkpoint_during_the_sync_of_another_replica() -> Result<(), String> {
    let disk = SimDisk::new(1);
    let (store, shard) = open_with(&disk, short_runs()).await.unwrap();
    let other = store.open_shard(ReplicaKey { shard: ShardId(2), ..KEY }, None).await.unwrap();
    syncs_take_a_second(&disk);
    let later = async {
        sleep(SECOND / 2).await;
        let logs = fill(&shard, 1, 1500);
        shard.write_checkpoint(logs.cut(1)).await.map(|_| logs)
    };
    let earlier = other.write_checkpoint(fill(&other, 1, 1500).cut(1));
    let (_, logs) = tokio::try_join!(earlier, later).unwrap();
    disk.crash(Crash::LoseAll);
    let (_store, shard) = open_with(&disk, short_runs()).await.unwrap();
    logs.check(&shard).await
}

#[test]
fn a_replica_never_counts_on_a_sync_that_began_before_its_writes() {
    simulated(checkpoint_during_the_sync_of_another_replica()).unwrap();
    let _bug = mutants::plant("earlier-syncfs-shared");
    simulated(checkpoint_during_the_sync_of_another_replica()).unwrap_err();
}

/// Frees two segments of 5 MB. Returns the steps, and the bytes under a second name of one.
async fn shrink_beside_a_link() -> (usize, usize) {
    let disk = SimDisk::new(1);
    let store = open_store(&disk, short_runs()).await.unwrap();
    let shard = store.open_shard(KEY, None).await.unwrap();
    shard.write_checkpoint(fill(&shard, 2, 5_000_000).cut(1)).await.unwrap();
    disk.attach().link(&segments(&disk)[0], "shards/shared").await.unwrap();
    let mut steps = 0;
    while !store.shrink_shard(KEY, Instant::now()).await {
        steps += 1;
    }
    assert_eq!(segments(&disk), [""; 0]);
    (steps, read_file(&disk, "shards/shared").await.len())
}

#[test]
fn a_replica_is_freed_in_steps_and_a_file_with_another_name_stays_whole() {
    assert!(matches!(simulated(shrink_beside_a_link()), (4, 5_000_000..)));
    let _bug = mutants::plant("shared-file-shrunk");
    assert!(simulated(shrink_beside_a_link()).1 < 5_000_000);
}
