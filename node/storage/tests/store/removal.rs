//! A file that a node removed needs no sync or repair and never reappears, whichever operation was
//! using it. A file that is missing while its topic exists is damage, and blocks no other work.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;
use waymark_node_base::mutants;
use waymark_node_config::{Size, StoreSection};
use waymark_node_storage::disk::Disk;
use waymark_node_storage::shard_store::SegmentKey;
use waymark_node_storage::shard_store::{Rebuilt, ShardStore};
use waymark_sim_disk::store_model::{
    KEY, Logs, Op, open, open_with, options, pull_all, segments, simulated,
};
use waymark_sim_disk::{Crash, Faults, SimDisk};

use crate::damage::repair;

/// Sync latency for tests that act during a sync.
const SYNC: Duration = Duration::from_millis(100);
/// Pending frames are written within this time.
const WRITTEN: Duration = Duration::from_millis(20);
const FOLDER: &str = "shards/1-2";

/// Appends that fill some segments.
fn fill(shard: &ShardStore, logs: &mut Logs, number: usize, fills: std::ops::Range<u8>) {
    fills.for_each(|fill| logs.apply(shard, Op::Append { number, fill, body: 300 }));
}

/// No file is kept open, and none is synced ahead of a checkpoint.
fn forgetful() -> StoreSection {
    StoreSection { open_files: 0, segment_sync_bytes: Size(u64::MAX), ..options() }
}

async fn pull(shard: &ShardStore, source: &ShardStore, manifest: &Bytes) {
    pull_all(shard, source, manifest).await.unwrap();
}

/// Whether the next checkpoint succeeds after a topic was created and deleted during a checkpoint.
fn goes_on_after_a_short_topic() -> bool {
    simulated(async {
        let disk = SimDisk::new(1);
        let (_store, shard) = open(&disk).await.unwrap();
        let mut logs = Logs::default();
        fill(&shard, &mut logs, 0, 0..1);
        disk.set_faults(Faults { sync_latency: SYNC..SYNC, ..Faults::default() });
        let cut = logs.cut(1);
        let meanwhile = async {
            // Wait until segments and folders are synced, but not the checkpoint file.
            sleep(SYNC + SYNC / 2).await;
            // Start a new topic in this slot, which the cut does not include.
            logs.apply(&shard, Op::Delete { number: 1 });
            fill(&shard, &mut logs, 1, 0..1);
            sleep(WRITTEN).await;
            assert_eq!(segments(&disk).len(), 2);
            logs.apply(&shard, Op::Delete { number: 1 });
        };
        let (written, ()) = tokio::join!(shard.write_checkpoint(cut), meanwhile);
        written.unwrap();
        assert_eq!(segments(&disk).len(), 1, "it is gone");
        let goes_on = shard.write_checkpoint(logs.cut(2)).await.is_ok();
        assert_eq!(shard.sync_failed(), !goes_on);
        goes_on
    })
}

#[test]
fn a_topic_that_comes_and_goes_during_a_checkpoint_is_not_in_the_way_of_the_next_one() {
    assert!(goes_on_after_a_short_topic());
}

#[test]
fn a_sync_of_what_was_removed_is_caught() {
    let _bug = mutants::plant("removed-folder-synced");
    assert!(!goes_on_after_a_short_topic());
}

#[test]
fn a_topic_may_go_while_a_lost_disk_is_filled_again() {
    simulated(async {
        let (_source_store, source) = open(&SimDisk::new(1)).await.unwrap();
        let disk = SimDisk::new(2);
        let (_store, shard) = open(&disk).await.unwrap();
        let mut logs = Logs::default();
        (0..3).for_each(|number| fill(&source, &mut logs, number, 0..8));
        let older = source.write_checkpoint(logs.cut(1)).await.unwrap().encoded;
        let _held = source.hold();
        pull(&shard, &source, &older).await;
        // Apply the same data that was pulled, then delete a topic.
        let mut here = Logs::default();
        (0..3).for_each(|number| fill(&shard, &mut here, number, 0..8));
        here.apply(&shard, Op::Delete { number: 1 });
        shard.write_checkpoint(here.cut(2)).await.unwrap();
        shard.settle_pulled().await.unwrap();
        (1..3).for_each(|number| logs.apply(&source, Op::Delete { number }));
        let newer = source.write_checkpoint(logs.cut(3)).await.unwrap().encoded;
        pull(&shard, &source, &newer).await;
        shard.install(newer).await.unwrap();
        shard.settle_pulled().await.unwrap();
        logs.check_space(&shard, &disk).unwrap();
        shard.write_checkpoint(logs.cut(4)).await.unwrap();
        assert!(!shard.sync_failed());
        logs.check(&shard).await.unwrap();
    });
}

/// Removes files of a live topic, writes a checkpoint, reads everything, and repairs from a peer.
/// Returns the number of damaged ranges known before the repair.
fn known_after_a_loss(lose: &impl AsyncFn(&SimDisk, Vec<String>)) -> usize {
    simulated(async {
        let (_source_store, source) = open(&SimDisk::new(1)).await.unwrap();
        let disk = SimDisk::new(2);
        let (_store, shard) = open_with(&disk, forgetful()).await.unwrap();
        let (mut logs, mut there) = (Logs::default(), Logs::default());
        fill(&shard, &mut logs, 0, 0..8);
        fill(&source, &mut there, 0, 0..8);
        sleep(WRITTEN).await;
        lose(&disk, segments(&disk)).await;
        fill(&shard, &mut logs, 0, 8..9);
        shard.write_checkpoint(logs.cut(1)).await.unwrap();
        // Only a read detects the loss of a segment that is no longer written.
        let _refused = logs.check(&shard).await;
        let known = shard.damaged().len();
        repair(&shard, &source).await.unwrap();
        if known > 0 {
            logs.check(&shard).await.unwrap();
            shard.write_checkpoint(logs.cut(2)).await.unwrap();
            disk.crash(Crash::LoseAll);
            let (_store, shard) = open(&disk).await.unwrap();
            assert_eq!(shard.damaged(), [], "what was repaired is durable, names included");
            logs.check(&shard).await.unwrap();
        }
        known
    })
}

async fn lose_the_first(disk: &SimDisk, segments: Vec<String>) {
    disk.attach().remove(&segments[0]).await.unwrap();
}

async fn lose_the_last(disk: &SimDisk, segments: Vec<String>) {
    disk.attach().remove(segments.last().unwrap()).await.unwrap();
}

async fn lose_all(disk: &SimDisk, segments: Vec<String>) {
    let (folder, _) = segments[0].rsplit_once('/').unwrap();
    disk.attach().remove_dir(folder).await.unwrap();
}

#[test]
fn a_file_that_is_missing_while_its_topic_exists_is_damage_and_is_repaired() {
    assert_eq!(known_after_a_loss(&lose_the_first), 1, "nothing is written to it any more");
    assert_eq!(known_after_a_loss(&lose_the_last), 1, "it is written on");
    assert_eq!(known_after_a_loss(&lose_all), 2, "with its folder");
}

#[test]
fn damage_is_forgotten_when_its_topic_is_deleted() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (_store, shard) = open_with(&disk, forgetful()).await.unwrap();
        let mut logs = Logs::default();
        fill(&shard, &mut logs, 0, 0..8);
        shard.write_checkpoint(logs.cut(1)).await.unwrap();
        lose_the_first(&disk, segments(&disk)).await;
        logs.check(&shard).await.unwrap_err();
        assert_eq!(shard.damaged().len(), 1);
        logs.apply(&shard, Op::Delete { number: 0 });
        assert_eq!(shard.damaged(), []);
    });
}

#[test]
fn a_file_that_goes_after_it_was_pulled_is_pulled_again() {
    simulated(async {
        let (_source_store, source) = open(&SimDisk::new(1)).await.unwrap();
        let disk = SimDisk::new(2);
        let (_store, shard) = open(&disk).await.unwrap();
        let mut logs = Logs::default();
        fill(&source, &mut logs, 0, 0..8);
        let manifest = source.write_checkpoint(logs.cut(1)).await.unwrap().encoded;
        for checked in [false, true] {
            pull(&shard, &source, &manifest).await;
            disk.attach().remove(&segments(&disk)[0]).await.unwrap();
            if !checked {
                shard.settle_pulled().await.unwrap();
                assert_eq!(shard.missing(&manifest).await.unwrap().len(), 1);
            }
        }
        shard.install(manifest.clone()).await.unwrap_err();
        pull(&shard, &source, &manifest).await;
        shard.install(manifest).await.unwrap();
        logs.check(&shard).await.unwrap();
        assert!(!shard.sync_failed());
    });
}

/// Whether a pull that is still running recreates files of a removed replica.
fn comes_back() -> bool {
    simulated(async {
        let (_source_store, source) = open(&SimDisk::new(1)).await.unwrap();
        let disk = SimDisk::new(2);
        let (store, shard) = open(&disk).await.unwrap();
        let mut logs = Logs::default();
        fill(&source, &mut logs, 0, 0..8);
        let manifest = source.write_checkpoint(logs.cut(1)).await.unwrap().encoded;
        shard.begin_pull(&manifest).await.unwrap();
        let mut here = Logs::default();
        fill(&shard, &mut here, 1, 0..3);
        store.remove_shard(KEY).await.unwrap();
        assert_eq!(store.pending_bytes(), 0, "nothing of it waits");
        sleep(WRITTEN).await;
        let mut range = shard.missing(&manifest).await.unwrap().remove(0);
        let data = source.read_segment(range.segment(), 0, 900).await.unwrap();
        range.to_byte = data.len() as u64;
        let pulled = shard.write_pulled(&range, data).await;
        let named = shard.write_checkpoint(here.cut(1)).await;
        assert_eq!(pulled.is_ok(), named.is_ok());
        assert!(!shard.sync_failed(), "another replica's disk is well");
        !disk.files().is_empty()
    })
}

#[test]
fn a_replica_that_was_removed_stays_away_though_somebody_still_pulls_for_it() {
    assert!(!comes_back());
}

/// Abandons a manifest for an older one while the local files are held, then applies the rest from
/// the log. Returns whether all data survives.
fn keeps_what_the_log_brings_again() -> bool {
    simulated(async {
        let (_source_store, source) = open(&SimDisk::new(1)).await.unwrap();
        let disk = SimDisk::new(2);
        let (_store, shard) = open(&disk).await.unwrap();
        let mut logs = Logs::default();
        fill(&source, &mut logs, 0, 0..5);
        let older = source.write_checkpoint(logs.cut(1)).await.unwrap().encoded;
        let mut here = logs.clone();
        (0..2).for_each(|number| fill(&source, &mut logs, number, 5..10));
        let newer = source.write_checkpoint(logs.cut(2)).await.unwrap().encoded;
        pull(&shard, &source, &newer).await;
        let held = shard.hold();
        pull(&shard, &source, &older).await;
        shard.install(older).await.unwrap();
        (0..2).for_each(|number| fill(&shard, &mut here, number, 5..10));
        shard.write_checkpoint(here.cut(2)).await.unwrap();
        drop(held);
        shard.write_checkpoint(here.cut(3)).await.unwrap();
        disk.crash(Crash::KeepAll);
        let (_store, shard) = open(&disk).await.unwrap();
        here.check(&shard).await.is_ok()
    })
}

#[test]
fn what_a_pull_was_to_throw_away_stays_once_the_log_has_brought_it() {
    assert!(keeps_what_the_log_brings_again());
}

#[test]
fn a_repair_of_a_topic_that_goes_meanwhile_leaves_nothing_behind() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (_store, shard) = open(&disk).await.unwrap();
        let mut logs = Logs::default();
        fill(&shard, &mut logs, 0, 0..3);
        shard.write_checkpoint(logs.cut(1)).await.unwrap();
        let at = logs.0[0].at();
        let begun = shard.rebuild(SegmentKey::appended(at, 0)).await.unwrap().unwrap();
        logs.apply(&shard, Op::Delete { number: 0 });
        shard.write_checkpoint(logs.cut(2)).await.unwrap();
        assert!(shard.rebuild(SegmentKey::appended(at, 0)).await.unwrap().is_none());
        assert_eq!(begun.finish().await.unwrap(), Rebuilt::Gone);
        assert_eq!(disk.attach().list(FOLDER).await.unwrap(), ["checkpoint"]);
        shard.write_checkpoint(logs.cut(3)).await.unwrap();
    });
}
