//! Many segments are written without handles, share their syncs, and are freed in steps.

use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_node_config::{Size, StoreSection};
use waymark_node_storage::disk::{Disk as _, OpenMode};
use waymark_node_storage::shard_store::{ShardStore, Store};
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

/// Returns the steps and the megabytes that are written back after a sweep of 100 segments.
fn written_back_ahead(body: usize, sync: Duration) -> (u64, u64) {
    simulated(async {
        let disk = SimDisk::new(1);
        let (_store, shard) = open_with(&disk, short_runs()).await.unwrap();
        let sync_latency = sync..sync + Duration::from_millis(1);
        disk.set_faults(Faults { sync_latency, ..Faults::default() });
        fill(&shard, 100, body);
        sleep(8 * SECOND).await;
        let (steps, bytes) = disk.written_back();
        (steps, bytes / 1_000_000)
    })
}

#[test]
fn short_runs_are_written_back_in_steps_once_they_add_up() {
    assert_eq!([1500, 50_000].map(|body| written_back_ahead(body, SECOND)), [(0, 0), (5, 5)]);
}

#[test]
fn steps_of_the_write_back_grow_as_far_as_the_disk_is_fast() {
    let steps = |millis| written_back_ahead(50_000, Duration::from_millis(millis)).0;
    assert_eq!([10, 200, 1000].map(steps), [2, 3, 5]);
}

async fn is_a_checkpoint_written_after_a_failed_write_back() -> bool {
    let disk = SimDisk::new(1);
    let (_store, shard) = open_with(&disk, short_runs()).await.unwrap();
    disk.set_faults(Faults { sync_errors: 1.0, ..Faults::default() });
    let logs = fill(&shard, 100, 50_000);
    sleep(2 * SECOND).await;
    disk.set_faults(Faults::default());
    shard.write_checkpoint(logs.cut(1)).await.is_ok()
}

#[test]
fn a_write_back_that_failed_forbids_the_checkpoint() {
    assert!(!simulated(is_a_checkpoint_written_after_a_failed_write_back()));
}

async fn another_replica(store: &Store, shard: u32) -> ShardStore {
    store.open_shard(ReplicaKey { shard: ShardId(shard), ..KEY }, None).await.unwrap()
}

#[test]
fn replicas_take_turns_to_make_room_and_an_idle_one_delays_nobody() {
    simulated(async {
        let options = StoreSection { pending_bytes: Size(100_000), ..short_runs() };
        let (store, idle) = open_with(&SimDisk::new(1), options).await.unwrap();
        let (one, other) = (another_replica(&store, 7).await, another_replica(&store, 8).await);
        let (mut logs, began) = (fill(&one, 40, 1500), Instant::now());
        let of_one = store.pending_bytes();
        fill(&other, 40, 1500);
        idle.make_room().await;
        assert_eq!(store.pending_bytes(), of_one);
        (0..41).for_each(|_| logs.apply(&one, Op::Append { number: 0, fill: 7, body: 1500 }));
        idle.make_room().await;
        assert_eq!(store.pending_bytes(), of_one / 40 * 41, "it was the other's turn");
        assert!(began.elapsed() < SECOND, "no sweep has made the room");
    });
}

/// Returns how many seconds after a replica's checkpoint that of a replica that joins it ends.
async fn seconds_between_shared_checkpoints() -> u64 {
    let disk = SimDisk::new(1);
    let (store, first) = open_with(&disk, short_runs()).await.unwrap();
    let second = another_replica(&store, 7).await;
    let (mut logs, mut more) = (fill(&first, 1, 1500), fill(&second, 1, 1500));
    sleep(2 * SECOND).await;
    logs.apply(&first, Op::Append { number: 0, fill: 7, body: 1500 });
    (0..50).for_each(|_| more.apply(&second, Op::Append { number: 0, fill: 7, body: 1500 }));
    let sync_latency = 10 * SECOND..10 * SECOND + Duration::from_millis(1);
    disk.set_faults(Faults { sync_latency, name_latency: SECOND / 2, ..Faults::default() });
    let joins = async {
        second.until_sync_can_be_shared().await;
        second.write_checkpoint(more.cut(1)).await.map(|_| Instant::now())
    };
    let begins = async { first.write_checkpoint(logs.cut(1)).await.map(|_| Instant::now()) };
    let (joined, begun) = tokio::try_join!(biased; joins, begins).unwrap();
    joined.duration_since(begun).as_secs()
}

#[test]
fn a_replica_that_joins_a_checkpoint_shares_its_sync() {
    assert_eq!(simulated(seconds_between_shared_checkpoints()), 0);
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
}

async fn checkpoint_during_the_sync_of_another_replica() -> Result<(), String> {
    let disk = SimDisk::new(1);
    let (store, shard) = open_with(&disk, short_runs()).await.unwrap();
    let other = another_replica(&store, 2).await;
    syncs_take_a_second(&disk);
    let later = async {
        // The first second passes with the write-back.
        sleep(SECOND + SECOND / 2).await;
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
}
