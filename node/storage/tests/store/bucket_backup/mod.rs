//! A backup in the bucket stays whole wherever a run ends, and whenever its last request arrives.

mod fixture;
mod link;
mod verdicts;

use std::sync::Arc;
use std::sync::atomic::Ordering;

use waymark_node_base::mutants;
use waymark_node_storage::backup::{
    BackupError, BackupListing, BucketBackup, copy_bundles, list_in_bucket,
};
use waymark_node_storage::bucket::names::PartitionFolder;
use waymark_proto::ids::ClusterId;
use waymark_sim_disk::store_model::{Op, simulated};
use waymark_sim_disk::sweeps;
use waymark_sim_disk::{BucketCondition, MemoryBucket, SimDisk};

use self::fixture::{
    CHUNK_BYTES, CLUSTER, TIERED, back_up, back_up_reading, checked, claimed_bucket, fork, nightly,
    objects, offload, store, sweep,
};
use self::link::{FaultyLink, LinkFault};
use crate::backup::Original;

/// The times of the backups of [`history`].
const TIMES: [i64; 3] = [2, 3, 4];

/// Returns a replica at three moments, each with another bundle, and a backup of the first.
async fn history() -> (Vec<Original>, Arc<MemoryBucket>) {
    let (mut moments, bucket) = (Vec::new(), claimed_bucket());
    for steps in 1..=3 {
        let mut original = Original::new(0).await;
        for step in 0..steps {
            if step == 1 {
                original.logs.apply(&original.shard, Op::Delete { number: 0 });
            }
            offload(&mut original, &bucket, 10).await;
        }
        moments.push(original);
    }
    back_up(&moments[0], bucket.clone(), false).await.unwrap();
    (moments, bucket)
}

async fn listed(bucket: &Arc<MemoryBucket>) -> Vec<BackupListing> {
    list_in_bucket(&(bucket.clone() as _), CLUSTER).await.unwrap()
}

/// Checks that the folder has one index, no lock, and only a few bytes twice.
async fn assert_tidy(bucket: &Arc<MemoryBucket>) {
    let needed = nightly(bucket.clone()).open().await.unwrap().backup.bytes();
    let stored: usize = objects(bucket, ".log/").values().map(|data| data.len()).sum();
    assert!(stored as u64 <= needed + 8 * CHUNK_BYTES, "{stored} bytes for {needed}");
    let others = objects(bucket, "/backups/").len() - objects(bucket, ".log/").len();
    assert_eq!((objects(bucket, "/index/").len(), others), (1, 1));
}

#[test]
fn a_run_that_dies_at_any_request_leaves_a_whole_backup_and_the_next_goes_on() {
    simulated(async {
        let (moments, first) = history().await;
        for request in (0..).step_by(usize::try_from(sweeps::divisor()).unwrap()) {
            let mut has_failed = false;
            for arrives_late in [false, true] {
                let bucket = fork(&first);
                let link = FaultyLink::new(&bucket, LinkFault::Cut, request);
                let outcome = back_up(&moments[1], Arc::new(link.clone()), false).await;
                has_failed = link.has_failed();
                assert_eq!(outcome.is_err(), has_failed);
                if !arrives_late {
                    link.deliver().await;
                }
                let time = checked(&bucket).await.unwrap();
                assert!(time == TIMES[1] || (has_failed && time == TIMES[0]), "{request}");

                back_up(&moments[2], bucket.clone(), true).await.unwrap();
                assert_tidy(&bucket).await;
                sweep(&bucket).await.unwrap();
                link.deliver().await;
                assert_eq!(checked(&bucket).await.unwrap(), TIMES[2], "{request}");
            }
            if !has_failed {
                assert!(request > 25, "only {request} requests");
                break;
            }
        }
    });
}

#[test]
fn after_a_lost_answer_a_run_succeeds_or_releases_its_lock() {
    simulated(async {
        let (moments, first) = history().await;
        let mut failures = 0;
        for request in 0.. {
            let bucket = fork(&first);
            let link = FaultyLink::new(&bucket, LinkFault::LostAnswer, request);
            let outcome = back_up(&moments[1], Arc::new(link.clone()), false).await;
            failures += u32::from(outcome.is_err());
            sweep(&bucket).await.unwrap();
            assert!(checked(&bucket).await.unwrap() == TIMES[1] || outcome.is_err());
            if !link.has_failed() {
                break;
            }
        }
        // Only the lock's deletion has no second attempt.
        assert_eq!(failures, 1);
    });
}

/// The run that takes over fails, so that a sweep follows which knows nothing of the stalled run.
#[test]
fn a_run_that_was_taken_over_at_any_request_changes_no_later_backup() {
    simulated(async {
        let (moments, first) = history().await;
        for (request, reads) in (0..).flat_map(|request| [(request, 0), (request, u32::MAX)]) {
            let bucket = fork(&first);
            let link = FaultyLink::new(&bucket, LinkFault::Stall, request);
            let mut stalled = Box::pin(back_up(&moments[1], Arc::new(link.clone()), false));
            tokio::select! {
                biased;
                outcome = &mut stalled => {
                    assert!(outcome.is_ok() && request > 25);
                    break;
                }
                () = link.stalled() => {}
            }
            let taken = back_up_reading(&moments[2], &nightly(bucket.clone()), true, reads).await;
            assert_eq!(taken.is_ok(), reads > 0, "{request}: {taken:?}");
            sweep(&bucket).await.unwrap();
            let time = checked(&bucket).await.unwrap();
            link.resume();
            drop(stalled.await);
            assert_eq!(checked(&bucket).await.unwrap(), time, "{request}");
        }
    });
}

#[test]
fn a_lock_stops_other_runs_and_sweeps_and_only_its_owner_removes_it() {
    simulated(async {
        let (moments, bucket) = history().await;
        let backup = nightly(bucket.clone());
        let (mut first, mut second) = (backup.lock(u64::MAX, 77), backup.lock(u64::MAX - 1, 88));
        let previous = first.begin(false).await.unwrap();
        let refusals = [back_up(&moments[1], bucket.clone(), false).await, sweep(&bucket).await];
        for refusal in refusals.map(Result::unwrap_err) {
            assert!(matches!(refusal, BackupError::Locked { since_ms: Some(77), .. }));
            assert!(refusal.to_string().contains("--bucket nightly --config FILE --take-over"));
        }
        assert!(matches!(second.delete(false).await, Err(BackupError::Locked { .. })));

        second.begin(true).await.unwrap();
        let late = first.update(previous, vec![moments[1].source(u32::MAX)], 3, &drop).await;
        assert!(matches!(late, Err(BackupError::TakenOver(_))));
        first.release().await.unwrap();
        let (name, locked_since_ms) = ("nightly".to_owned(), Some(88));
        let locked = BackupListing { name, is_locked: true, locked_since_ms, has_index: true };
        assert_eq!(listed(&bucket).await, [locked]);
        assert_eq!(checked(&bucket).await.unwrap(), TIMES[0]);

        second.delete(true).await.unwrap();
        second.release().await.unwrap();
        sweep(&bucket).await.unwrap();
        assert_eq!((listed(&bucket).await, bucket.objects().len()), (Vec::new(), 1));
    });
}

#[test]
fn a_sweep_during_a_run_leaves_the_bundles_of_its_checkpoints() {
    let swept_meanwhile = async || {
        let (moments, bucket) = history().await;
        let mut lock = nightly(bucket.clone()).lock(0, 0);
        let (previous, source) = (lock.begin(false).await?, moments[1].source(u32::MAX));
        drop(sweep(&bucket).await);
        lock.update(previous, vec![source], 3, &drop).await.map(drop)
    };
    simulated(swept_meanwhile()).unwrap();
    let _planted = mutants::plant("sweep-ignores-lock");
    assert!(matches!(simulated(swept_meanwhile()), Err(BackupError::LastCopy(_))));
}

#[test]
fn an_unfit_name_bucket_or_directory_is_refused() {
    simulated(async {
        let (moments, bucket) = history().await;
        for name in ["", ".", "..", "a/b", "-a", "a.", "a b", "ü", "a%2F", &"a".repeat(65)] {
            assert!(BucketBackup::check_name(name).is_err(), "{name}");
        }
        BucketBackup::check_name("2026-12-21_a.b").unwrap();

        let before = bucket.objects();
        bucket.set_condition(BucketCondition::IgnoringConditions);
        let refusal = back_up(&moments[1], bucket.clone(), false).await;
        assert!(matches!(refusal, Err(BackupError::IgnoresConditions)));
        assert_eq!(bucket.objects(), before);

        let empty = Arc::<MemoryBucket>::default();
        let refusal = back_up(&moments[1], empty.clone(), false).await;
        assert!(matches!(refusal, Err(BackupError::Unclaimed(_))) && empty.objects().is_empty());
        let other = claimed_bucket();
        for takes_over in [false, true] {
            let refusal = back_up(&moments[1], other.clone(), takes_over).await;
            assert!(matches!(refusal, Err(BackupError::DamagedBundles(_))));
            assert!(!listed(&other).await[0].has_index);
            nightly(other.clone()).lock(u64::MAX, 0).begin(false).await.ok();
        }

        let refusal = moments[1].back_up(&SimDisk::new(2).attach(), u32::MAX).await;
        assert!(matches!(refusal, Err(BackupError::Offloaded)));
    });
}

#[test]
fn a_check_names_any_damaged_object_and_an_unusable_index_stops_sweeps() {
    simulated(async {
        let (moments, whole) = history().await;
        sweep(&whole).await.unwrap();
        for (name, data) in whole.objects().into_iter().filter(|(_, data)| data.len() > 1) {
            let (bucket, mut changed) = (fork(&whole), data.to_vec());
            changed[data.len() / 2] ^= 1;
            bucket.set(&name, Some(changed.into()));
            let complaint = checked(&bucket).await.unwrap_err().to_string();
            assert!(complaint.contains(&name), "{name}: {complaint}");
            if name.contains("/index/") {
                assert!(sweep(&bucket).await.unwrap_err().to_string().contains("--delete"));
                nightly(bucket.clone()).lock(0, 0).delete(false).await.unwrap();
                assert!(objects(&bucket, "/index/").is_empty());
            }
            bucket.set(&name, None);
            assert!(checked(&bucket).await.is_err(), "{name}");
            if name.contains(".log/") {
                back_up(&moments[0], bucket.clone(), false).await.unwrap();
                checked(&bucket).await.unwrap();
            }
        }
    });
}

#[test]
fn a_lost_object_stops_no_backup_that_accepts_it_and_no_copy_of_the_others() {
    simulated(async {
        let (moments, bucket) = history().await;
        for part in objects(&bucket, "/part-0").keys() {
            bucket.set(part, None);
        }
        let refusal = back_up(&moments[1], bucket.clone(), false).await.unwrap_err().to_string();
        assert!(refusal.contains("--accept-loss") && refusal.contains("offsets 0 to"), "{refusal}");
        let mut lock = nightly(bucket.clone()).lock(0, 0);
        lock.accept_loss();
        let previous = lock.begin(false).await.unwrap();
        assert_eq!(previous.backup.time_ms, TIMES[0]);
        let sources = vec![moments[1].source(u32::MAX)];
        let bundles = lock.update(previous, sources, 3, &drop).await.unwrap().bundles().unwrap();

        let (new, store) = (ClusterId([2; 16]), store(bucket.clone(), CHUNK_BYTES));
        let copied = copy_bundles(&store, (CLUSTER, new), &bundles, &drop).await;
        let accepted = &lock.accepted_defects()[0];
        assert!(
            matches!(copied, Err(BackupError::DamagedBundles(found)) if found[0].lost == accepted.lost)
        );
        assert_eq!(objects(&bucket, &format!("{new}/")).len(), 2, "the other part, and the list");
    });
}

#[test]
fn a_damaged_object_of_an_interrupted_run_is_written_again() {
    simulated(async {
        let (mut original, bucket) = (Original::new(0).await, claimed_bucket());
        original.advance(30).await;
        back_up_reading(&original, &nightly(bucket.clone()), false, 3).await.unwrap_err();
        let new: Vec<_> = objects(&bucket, ".log/").into_keys().collect();
        assert!(!new.is_empty());
        new.iter().for_each(|name| bucket.set(name, Some("torn".into())));
        bucket.set(&format!("{}.1.unfinished", new[0]), Some("torn".into()));
        back_up(&original, bucket.clone(), false).await.unwrap();
        checked(&bucket).await.unwrap();
        assert!(objects(&bucket, "unfinished").is_empty());
    });
}

#[test]
fn frequent_backups_fetch_each_byte_once_and_leave_few_objects() {
    simulated(async {
        let (mut original, bucket) = (Original::new(0).await, claimed_bucket());
        let store = store(bucket.clone(), 1 << 20);
        let (backup, mut uploaded) =
            (BucketBackup::new(store.clone(), CLUSTER, "nightly").unwrap(), 0);
        // With the first batch, these fill one segment.
        for fill in 0..19 {
            original.logs.apply(&original.shard, Op::Append { number: 1, fill, body: 0 });
            original.advance(0).await;
            back_up_reading(&original, &backup, false, u32::MAX).await.unwrap();
            assert!(objects(&bucket, ".1/").len() <= 3, "{:?}", objects(&bucket, ".1/").keys());
            uploaded = store.stats().uploaded_bytes.get();
        }
        checked(&bucket).await.unwrap();
        assert_tidy(&bucket).await;
        let bytes = backup.open().await.unwrap().backup.bytes();
        assert_eq!(original.sent.load(Ordering::Relaxed), bytes);
        assert!(uploaded < 4 * bytes, "{uploaded} bytes for {bytes}");
    });
}

/// Interrupts the copy at each request, repeats it, and then removes the original.
async fn restores_its_own_objects() -> Result<(), BackupError> {
    let (_, first) = history().await;
    let new = ClusterId([2; 16]);
    let bundles = nightly(first.clone()).open().await?.backup.bundles()?;
    for request in 0.. {
        let bucket = fork(&first);
        let link = FaultyLink::new(&bucket, LinkFault::Cut, request);
        let (cut, sound) = (store(Arc::new(link.clone()), 128), store(bucket.clone(), 128));
        let outcome = copy_bundles(&cut, (CLUSTER, new), &bundles, &drop).await;
        assert_eq!(outcome.is_err(), link.has_failed());
        let copied = objects(&bucket, &format!("{new}/"));
        assert!(copied.len() == 3 || !copied.keys().any(|name| name.ends_with("/list")));
        copy_bundles(&sound, (CLUSTER, new), &bundles, &drop).await?;
        assert_eq!(objects(&bucket, &format!("{CLUSTER}/")), first.objects());
        first.objects().keys().for_each(|name| bucket.set(name, None));
        sound.verify(PartitionFolder { cluster: new, at: TIERED }, &bundles[0].1, &drop).await?;
        if !link.has_failed() {
            assert!(request > 4);
            break;
        }
    }
    Ok(())
}

#[test]
fn a_restored_cluster_needs_and_changes_no_object_of_the_original() {
    simulated(restores_its_own_objects()).unwrap();
    let _planted = mutants::plant("restore-shares-objects");
    simulated(restores_its_own_objects()).unwrap_err();
}
