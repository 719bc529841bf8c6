//! What counts as lost, and which loss keeps a run from replacing a backup.

use std::time::Duration;

use tokio::time::Instant;
use waymark_node_storage::backup::{BackupVerdict, BundleCheck, ShardSource as _};

use super::*;

#[test]
fn a_bundle_stays_in_a_backup_until_its_rewritten_form_was_read() {
    simulated(async {
        let (moments, bucket) = history().await;
        let (_, new) = moments[1].source(0).manifest().bundles().unwrap()[0];
        for (name, data) in objects(&bucket, &format!("{}/part-0", new.upload)) {
            bucket.set(&name, Some(vec![0; data.len()].into()));
        }
        let outcome = back_up(&moments[1], bucket.clone(), false).await;
        sweep(&bucket).await.unwrap();
        assert!(
            checked(&bucket).await.is_ok() && matches!(outcome, Err(BackupError::LastCopy(_))),
            "the last intact copy is replaced"
        );
    });
}

#[test]
fn a_run_reads_no_chunk_that_its_backup_already_names() {
    simulated(async {
        let (moments, bucket) = history().await;
        let link = Arc::new(FaultyLink::new(&bucket, LinkFault::Archive, 0));
        back_up(&moments[0], link, false).await.unwrap();
    });
}

#[test]
fn an_archived_object_is_a_loss_and_an_outage_at_any_request_is_none() {
    simulated(async {
        let (_, bucket) = history().await;
        let backup = nightly(bucket.clone()).open().await.unwrap().backup;
        let check = async |link: &FaultyLink| {
            let store = store(Arc::new(link.clone()), CHUNK_BYTES);
            backup.check_bundles(&store, BundleCheck::Bytes, &drop).await
        };
        let archived = check(&FaultyLink::new(&bucket, LinkFault::Archive, 0)).await;
        let Err(BackupError::DamagedBundles(found)) = archived else { panic!("{archived:?}") };
        assert_eq!((&found[0].offsets, &found[0].lost[0]), (&(0..6), &(0..4)));
        for request in 0..5 {
            let outcome = check(&FaultyLink::new(&bucket, LinkFault::Cut, request)).await;
            assert!(matches!(outcome, Err(BackupError::Bucket(_))), "{request}: {outcome:?}");
        }
    });
}

#[test]
fn a_backup_is_restorable_only_with_every_object_and_unknown_in_an_outage() {
    let verdict = async |bucket: Arc<MemoryBucket>| {
        nightly(bucket).inspect(Instant::now() + Duration::from_secs(15)).await.verdict
    };
    simulated(async {
        let (_, whole) = history().await;
        sweep(&whole).await.unwrap();
        assert_eq!(verdict(whole.clone()).await, BackupVerdict::Restorable);
        for (name, data) in whole.objects().into_iter().filter(|(_, data)| data.len() > 1) {
            for rest in [None, Some(data.slice(1..))] {
                let bucket = fork(&whole);
                bucket.set(&name, rest);
                assert!(matches!(verdict(bucket).await, BackupVerdict::Incomplete(_)), "{name}");
            }
        }
        for outage in [BucketCondition::Failing, BucketCondition::Hanging] {
            whole.set_condition(outage);
            assert!(matches!(verdict(whole.clone()).await, BackupVerdict::Unknown(_)));
        }
    });
}
