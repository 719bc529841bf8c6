//! Tests of what a restore makes of a node's backup once it has lost objects.

use std::io;

use bytes::Bytes;
use waymark_macros::async_impl;
use waymark_node_consensus::Shard;
use waymark_node_storage::backup::{
    BackupError, BucketBackup, OpenBackup, ShardManifest, ShardSource,
};

use super::*;
use crate::admin::{BackupAdmin as _, SegmentKey};

struct IdleShard(Shard, ShardManifest);

#[async_impl]
impl ShardSource for IdleShard {
    fn manifest(&self) -> &ShardManifest {
        &self.1
    }

    async fn read(&mut self, key: SegmentKey, from: u64, most: usize) -> io::Result<Bytes> {
        self.0.store().read_segment(key, from, most).await.map_err(io::Error::other)
    }

    async fn renew(&mut self, cause: io::Error) -> Result<(), BackupError> {
        panic!("a segment cannot be read: {cause}")
    }
}

impl Tiered {
    async fn back_up(&self) -> BucketBackup {
        let (store, cluster) = self.node.broker.core.bucket().unwrap();
        let saved = BucketBackup::new(store.clone(), cluster, "nightly").unwrap();
        let mut lock = saved.lock(1, NOON);
        let previous = lock.begin(false).await.unwrap();
        let shard = self.node.shard();
        let held = self.node.broker.hold_checkpoint(shard.id(), change().deadline).await.unwrap();
        let manifest = ShardManifest::decode(held.manifest.clone(), held.recoveries).unwrap();
        lock.update(previous, vec![IdleShard(shard, manifest)], NOON, &drop).await.unwrap();
        lock.release().await.unwrap();
        saved
    }

    /// Asserts that the transaction at offset 0 is known as aborted without any page.
    async fn assert_list_is_rebuilt(&self, saved: &BucketBackup) {
        let OpenBackup { mut backup, disk, .. } = saved.open().await.unwrap();
        backup.accept_loss(&disk, self.node.consensus.bundles(), &drop).await.unwrap();
        let state = backup.manifests().next().unwrap().state().unwrap();
        let (aborted, pages) =
            state.partition(at(0)).unwrap().transactions.unwrap().aborted_in(&(0..2));
        assert_eq!(pages, []);
        let offsets = aborted.iter().map(|aborted| (aborted.first_offset, aborted.marker_offset));
        assert_eq!(Vec::from_iter(offsets), [(0, 1)]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_restore_rebuilds_a_lost_list_of_aborted_transactions_from_bundles() {
    let tiered = Tiered::start(&[]).await;
    tiered.write_aborted().await;
    tiered.offload_all().await;
    tiered.write_aborted().await;
    let upload = tiered.offload_all().await;
    let saved = Box::pin(tiered.back_up()).await;
    tiered.lose(&format!("{upload}/part-"));
    Box::pin(tiered.assert_list_is_rebuilt(&saved)).await;
}

#[tokio::test(start_paused = true)]
async fn a_restore_rebuilds_a_lost_list_of_aborted_transactions_from_segments() {
    let tiered = Tiered::start(&[("remote.log.copy.disable", "true")]).await;
    tiered.write_aborted().await;
    tiered.age().await;
    tiered.write_aborted().await;
    let saved = Box::pin(tiered.back_up()).await;
    let last = tiered.bucket.objects().into_keys().rfind(|name| name.contains(".log/"));
    tiered.bucket.set(&last.unwrap(), None);
    Box::pin(tiered.assert_list_is_rebuilt(&saved)).await;
}
