//! A reader of many offloaded partitions downloads each chunk about once, and a download that
//! fails is reported for as long as its reader waits.

use std::sync::Arc;
use std::time::Duration;

use waymark_node_base::compute::Compute;
use waymark_node_config::{BucketSection, Size};
use waymark_node_state::compaction::RewrittenBatch;
use waymark_node_state::tiering::{Bundle, UploadId};
use waymark_node_storage::bucket::names::PartitionFolder;
use waymark_node_storage::bundles::{BundleStore, ColdRead};
use waymark_proto::ids::{ClusterId, PartitionId, TopicPartition};
use waymark_sim_disk::store_model::{Log, simulated};
use waymark_sim_disk::{BucketCondition, MemoryBucket};

/// Uploads 16 chunks of four batches.
async fn upload(store: &BundleStore, number: u8) -> (PartitionFolder, Bundle) {
    let at = TopicPartition { partition: PartitionId(number.into()), ..TopicPartition::default() };
    let folder = PartitionFolder { cluster: ClusterId([1; 16]), at };
    let mut writer = store.begin(folder, UploadId([number; 16]), 0);
    let mut log = Log::default();
    for _ in 0..64 {
        let stamped = log.append(number, 2_000);
        let batch = [&stamped.stamp[..], &stamped.body].concat().into();
        writer.add_rewritten(&RewrittenBatch { append_time_ms: 1, batch }).await.unwrap();
    }
    (folder, writer.finish(1).await.unwrap())
}

/// Reads the partitions in turn. Returns the downloaded percentage, and the reads that waited.
async fn replay(partitions: u8, pause: Duration) -> (u64, u64) {
    // As by default, the cache holds 256 chunks.
    let settings = BucketSection {
        chunk_bytes: Size::kib(8),
        cache_bytes: Size::kib(2_048),
        ..BucketSection::default()
    };
    let store = BundleStore::new(Arc::<MemoryBucket>::default(), settings, Compute::Inline);
    let mut unread = Vec::new();
    for number in 0..partitions {
        unread.push((upload(&store, number).await, 0));
    }
    let stored = store.stats().downloaded_bytes.get();
    while !unread.is_empty() {
        for ((folder, bundle), offset) in &mut unread {
            let read =
                store.reader(*folder).read(|_| Some(*bundle), *offset, bundle.next_offset, 7_000);
            if let ColdRead::Batches(read) = read.unwrap() {
                *offset = read.next_offset;
            }
            tokio::time::sleep(pause).await;
        }
        unread.retain(|((_, bundle), offset)| *offset < bundle.next_offset);
    }
    (
        100 * (store.stats().downloaded_bytes.get() - stored) / stored,
        store.stats().cache_misses.get(),
    )
}

#[test]
fn a_replay_of_many_partitions_reads_ahead_and_downloads_no_chunk_twice() {
    // The cache lacks two chunks for each of 150 partitions, so their reader must return in 30 s.
    for (partitions, longest_pause_ms) in [(1, 1_000), (48, 1_000), (150, 50)] {
        for pause in [2, longest_pause_ms].map(Duration::from_millis) {
            let (percent, waits) = simulated(replay(partitions, pause));
            let case = format!("{partitions} partitions, {pause:?}: {percent} %, {waits} waits");
            assert!(percent <= 110, "{case}");
            // Without reading ahead, each of the 16 chunks would make its reader wait.
            assert!(partitions > 48 || waits <= 8 * u64::from(partitions), "{case}");
        }
    }
}

#[test]
fn a_failed_download_is_reported_until_it_succeeds_or_its_reader_leaves() {
    simulated(async {
        let bucket = Arc::<MemoryBucket>::default();
        let store = BundleStore::new(bucket.clone(), BucketSection::default(), Compute::Inline);
        let (stuck, left, other) =
            (upload(&store, 0).await, upload(&store, 1).await, upload(&store, 2).await);
        let read = async |(folder, bundle): (PartitionFolder, Bundle)| {
            store.reader(folder).read(|_| Some(bundle), 0, bundle.next_offset, 1).unwrap();
            tokio::time::sleep(Duration::from_secs(2)).await;
            store.download_failure_of(folder.at).is_none()
        };
        let reported = || store.download_failure().map(|(at, _)| at);
        bucket.set_condition(BucketCondition::Failing);
        assert!(!read(stuck).await && !read(left).await);
        bucket.set_condition(BucketCondition::Sound);
        assert!(read(other).await);
        assert_eq!(reported(), Some(stuck.0.at), "another partition's success says nothing");
        assert!(read(stuck).await);
        assert_eq!(reported(), Some(left.0.at));
        tokio::time::sleep(Duration::from_secs(15)).await;
        assert_eq!(reported(), None);
    });
}
