//! The space of journal files that segments hold (S7): whatever no reference needs is given back,
//! also on a full disk, although every file holds a batch that stays.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;
use waymark_node_config::{Size, StoreSection};
use waymark_node_storage::disk::Disk as _;
use waymark_node_storage::shard_store::SegmentKey;
use waymark_sim_disk::store_model::{Logs, Op, simulated};
use waymark_sim_disk::{Faults, SimDisk};

use crate::references::{Life, fails_only_with, unhurried};

/// The partitions with long and with short retention.
const LONG: usize = 0;
const SHORT: usize = 1;
/// Each round takes four blocks of the journal.
const ROUNDS: u8 = 100;
const LARGE: usize = 12_000;
/// Two blocks for each batch of `LONG`, and eight files for the journal itself.
const NEEDED: u64 = ROUNDS as u64 * 8192 + 8 * (64 << 10);
/// Simulated time within which space must be free again.
const FIFTEEN_MINUTES: Duration = Duration::from_secs(900);

/// Fills journal files with small batches of `LONG` and large ones of `SHORT`.
async fn sharing_files(disk: &SimDisk, options: StoreSection) -> (Life, Logs) {
    let life = Life::start(disk, options).await.unwrap();
    let mut logs = Logs::default();
    for fill in 0..ROUNDS {
        life.apply(&mut logs, Op::Append { number: LONG, fill, body: 500 });
        life.apply(&mut logs, Op::Append { number: SHORT, fill, body: LARGE });
        life.checkpoint(&logs).await.unwrap();
    }
    (life, logs)
}

/// Removes all records of `SHORT`, as retention does.
async fn expire(life: &Life, logs: &mut Logs) {
    let to = logs.0[SHORT].next;
    life.apply(logs, Op::Trim { number: SHORT, to });
    life.checkpoint(logs).await.unwrap();
}

fn holds_only_what_is_needed(disk: &SimDisk) -> Result<(), String> {
    let used = disk.used();
    if used <= NEEDED { Ok(()) } else { Err(format!("{used} bytes used, {NEEDED} needed")) }
}

#[test]
fn short_retention_gives_space_back_from_files_that_it_shares_with_long_retention() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (life, mut logs) = sharing_files(&disk, unhurried()).await;
        sleep(FIFTEEN_MINUTES + Duration::from_secs(1)).await;
        logs.check(&life.shard).await.unwrap();
        expire(&life, &mut logs).await;
        assert!(disk.used() > NEEDED, "the other partition holds the files");
        sleep(FIFTEEN_MINUTES).await;
        holds_only_what_is_needed(&disk).unwrap();
        logs.check(&life.shard).await.unwrap();
    });
}

#[test]
fn a_small_body_in_every_file_does_not_keep_the_entries_around_it() {
    simulated(async {
        let disk = SimDisk::new(1);
        let life = Life::start(&disk, unhurried()).await.unwrap();
        let mut logs = Logs::default();
        for fill in 0..ROUNDS {
            life.apply(&mut logs, Op::Append { number: LONG, fill, body: 500 });
            life.append(Bytes::from(vec![fill; LARGE]));
            life.checkpoint(&logs).await.unwrap();
        }
        sleep(FIFTEEN_MINUTES).await;
        logs.check(&life.shard).await.unwrap();
        holds_only_what_is_needed(&disk)
    })
    .unwrap();
}

#[test]
fn a_full_disk_takes_records_again_without_waiting_for_the_reclaim_interval() {
    simulated(async {
        let disk = SimDisk::new(1);
        let options = StoreSection { min_free_bytes: Size::kib(64), ..unhurried() };
        let (life, mut logs) = sharing_files(&disk, options).await;
        expire(&life, &mut logs).await;
        sleep(Duration::from_secs(1)).await;
        disk.set_faults(Faults { capacity: Some(disk.used()), ..Faults::default() });
        let written = disk.given();
        sleep(Duration::from_secs(60)).await;
        holds_only_what_is_needed(&disk)?;
        assert_eq!(disk.given(), written, "giving back writes nothing");
        life.apply(&mut logs, Op::Append { number: SHORT, fill: 1, body: LARGE });
        life.checkpoint(&logs).await.unwrap();
        logs.check(&life.shard).await
    })
    .unwrap();
}

#[test]
fn the_bodies_of_a_repaired_segment_are_given_back() {
    simulated(async {
        let disk = SimDisk::new(1);
        let (life, logs) = sharing_files(&disk, unhurried()).await;
        sleep(FIFTEEN_MINUTES + Duration::from_secs(1)).await;
        let mut rebuild =
            life.shard.rebuild(SegmentKey::appended(logs.0[SHORT].at(), 0)).await.unwrap().unwrap();
        assert_eq!(rebuild.lacking().await.unwrap(), None, "all of it is here");
        rebuild.finish().await.unwrap();
        let before = disk.used();
        sleep(FIFTEEN_MINUTES).await;
        logs.check(&life.shard).await.unwrap();
        if disk.used() < before { Ok(()) } else { Err("it is stored twice".to_owned()) }
    })
    .unwrap();
}

#[test]
fn lost_links_are_reported_and_keep_no_space_of_other_partitions() {
    fails_only_with("links-unchecked", || {
        simulated(async {
            let disk = SimDisk::new(1);
            let (life, mut logs) = sharing_files(&disk, unhurried()).await;
            // A read leaves handles open, through which the lost links would still serve.
            logs.check(&life.shard).await.unwrap();
            let at = logs.0[LONG].at();
            let links = format!("{}.{}/{:020}.body-", at.topic, at.partition.0, 0);
            for (path, _) in disk.files().iter().filter(|(path, _)| path.contains(&links)) {
                disk.remove(path).await.unwrap();
            }
            expire(&life, &mut logs).await;
            sleep(FIFTEEN_MINUTES).await;
            holds_only_what_is_needed(&disk)?;
            let damaged = life.shard.damaged();
            let is_reported = damaged.iter().any(|range| range.what.contains("link to journal"));
            if is_reported { Ok(()) } else { Err(format!("only {damaged:?} is reported")) }
        })
    });
}

#[test]
fn a_repair_waits_until_a_copy_of_its_segment_fits_above_the_reserve() {
    const RESERVE: u64 = 1 << 20;
    fails_only_with("repair-takes-the-reserve", || {
        simulated(async {
            let disk = SimDisk::new(1);
            let options = StoreSection { min_free_bytes: Size(RESERVE), ..unhurried() };
            let (life, logs) = sharing_files(&disk, options).await;
            sleep(FIFTEEN_MINUTES).await;
            let at = logs.0[SHORT].at();
            let needed = life.shard.segments(at)[0].bytes;
            let rebuild_with = async |free| {
                disk.set_faults(Faults { capacity: Some(disk.used() + free), ..Faults::default() });
                life.shard.rebuild(SegmentKey::appended(at, 0)).await
            };
            let refused = rebuild_with(RESERVE + needed - 1).await.err().ok_or("it has begun")?;
            assert!(refused.to_string().contains("store.min_free_bytes"), "{refused}");
            let mut rebuild = rebuild_with(RESERVE + needed).await.unwrap().unwrap();
            assert_eq!(rebuild.lacking().await.unwrap(), None, "all of it is here");
            assert_eq!(disk.space().await.unwrap().free, RESERVE);
            rebuild.finish().await.unwrap();
            logs.check(&life.shard).await
        })
    });
}
