//! A replica with bundles, its bucket, and the steps of the commands.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use prost::Message as _;
use waymark_node_base::compute::Compute;
use waymark_node_config::{BucketSection, Size};
use waymark_node_state::Row;
use waymark_node_state::compaction::RewrittenBatch;
use waymark_node_state::tiering::{Bundle, UploadId};
use waymark_node_storage::backup::{BackupError, BucketBackup, BundleCheck, held_bundles};
use waymark_node_storage::bucket::Bucket;
use waymark_node_storage::bucket::names::{self, PartitionFolder};
use waymark_node_storage::bundles::BundleStore;
use waymark_proto::ids::{ClusterId, PartitionId, TopicId, TopicPartition};
use waymark_proto::stored::StoredBundle;
use waymark_sim_disk::MemoryBucket;
use waymark_sim_disk::store_model::Log;

use crate::backup::Original;

pub(super) const CLUSTER: ClusterId = ClusterId([1; 16]);
pub(super) const TIERED: TopicPartition =
    TopicPartition { topic: TopicId([200; 16]), partition: PartitionId(0) };
const FOLDER: PartitionFolder = PartitionFolder { cluster: CLUSTER, at: TIERED };
/// An object of a segment has at most eight chunks.
pub(super) const CHUNK_BYTES: u64 = 128;

static RUNS: AtomicU64 = AtomicU64::new(0);

pub(super) fn store(bucket: Arc<dyn Bucket>, chunk_bytes: u64) -> BundleStore {
    let settings = BucketSection { chunk_bytes: Size(chunk_bytes), ..BucketSection::default() };
    BundleStore::new(bucket, settings, Compute::Inline)
}

pub(super) fn nightly(bucket: Arc<dyn Bucket>) -> BucketBackup {
    BucketBackup::new(store(bucket, CHUNK_BYTES), CLUSTER, "nightly").unwrap()
}

pub(super) fn claimed_bucket() -> Arc<MemoryBucket> {
    let bucket = Arc::<MemoryBucket>::default();
    bucket.set(&names::claim(CLUSTER), Some("1".into()));
    bucket
}

pub(super) fn fork(bucket: &MemoryBucket) -> Arc<MemoryBucket> {
    let copy = Arc::<MemoryBucket>::default();
    bucket.objects().into_iter().for_each(|(name, data)| copy.set(&name, Some(data)));
    copy
}

/// Returns the objects whose names have this text.
pub(super) fn objects(bucket: &MemoryBucket, text: &str) -> BTreeMap<String, Bytes> {
    bucket.objects().into_iter().filter(|(name, _)| name.contains(text)).collect()
}

/// Uploads a bundle of two parts, which replaces the replica's only one, and applies entries.
pub(super) async fn offload(original: &mut Original, bucket: &Arc<MemoryBucket>, entries: usize) {
    let (mut log, upload) = (Log::default(), UploadId([original.index; 16]));
    let mut writer = store(bucket.clone(), CHUNK_BYTES).begin(FOLDER, upload, 0);
    for _ in 0..3 {
        let stamped = log.append(original.index, 500);
        let batch = [&stamped.stamp[..], &stamped.body].concat().into();
        writer.add_rewritten(&RewrittenBatch { append_time_ms: 1, batch }).await.unwrap();
    }
    let Bundle { next_offset, bytes, chunks, list_checksum, .. } = writer.finish(1).await.unwrap();
    let upload_id = Bytes::copy_from_slice(&upload.0);
    let row =
        StoredBundle { next_offset, bytes, chunks, list_checksum, upload_id, ..Default::default() };
    let key = [&[31], &TIERED.topic.0[..], &i32::MIN.to_be_bytes(), &i64::MIN.to_be_bytes()];
    let row = Row { key: key.concat(), value: Some(row.encode_to_vec()) };
    original.advance_with(entries, vec![row]).await;
}

/// Does what the command does, with a source that breaks after so many reads.
pub(super) async fn back_up_reading(
    original: &Original,
    backup: &BucketBackup,
    takes_over: bool,
    reads: u32,
) -> Result<(), BackupError> {
    let time_ms = original.index.into();
    let mut lock = backup.lock(RUNS.fetch_add(1, Ordering::Relaxed), time_ms);
    let updated = async {
        let previous = lock.begin(takes_over).await?;
        lock.update(previous, vec![original.source(reads)], time_ms, &drop).await
    };
    let updated = updated.await;
    updated.and(lock.release().await)
}

pub(super) async fn back_up(
    original: &Original,
    bucket: Arc<dyn Bucket>,
    takes_over: bool,
) -> Result<(), BackupError> {
    Box::pin(back_up_reading(original, &nightly(bucket), takes_over, u32::MAX)).await
}

/// Returns the time of the backup, if every byte of it is whole.
pub(super) async fn checked(bucket: &Arc<MemoryBucket>) -> Result<i64, BackupError> {
    let open = nightly(bucket.clone()).open().await?;
    open.backup.check(&open.disk, &drop).await?;
    let store = store(bucket.clone(), CHUNK_BYTES);
    open.backup.check_bundles(&store, BundleCheck::Bytes, &drop).await?;
    Ok(open.backup.time_ms)
}

/// Sweeps as if the replica had dropped all its bundles.
pub(super) async fn sweep(bucket: &Arc<MemoryBucket>) -> Result<(), BackupError> {
    let held = held_bundles(&(bucket.clone() as Arc<dyn Bucket>), CLUSTER).await?;
    let bundles = held.iter().flat_map(|held| &held.bundles);
    let uploads: BTreeSet<UploadId> = bundles.map(|(_, bundle)| bundle.upload).collect();
    for name in bucket.objects().into_keys() {
        if FOLDER.parse_listed(&name).is_some_and(|(upload, _)| !uploads.contains(&upload)) {
            bucket.set(&name, None);
        }
    }
    Ok(())
}
