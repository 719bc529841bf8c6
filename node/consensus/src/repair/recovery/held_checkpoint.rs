//! A new checkpoint of a shard whose files stay while a backup reads them (S7).

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::sleep;
use waymark_node_storage::backup::ShardManifest;
use waymark_node_storage::shard_store::{PullHold, SegmentKey, ShardStore, StoreError};

use super::TERMS_AHEAD;
use crate::replica::shard::Shard;

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// A checkpoint that neither retention nor compaction removes files from.
#[derive(Debug)]
pub struct HeldCheckpoint {
    /// Its manifest.
    pub manifest: Bytes,
    /// Rises with each recovery of the shard, which may have dropped committed entries.
    pub recoveries: u64,
    decoded: Option<ShardManifest>,
    store: ShardStore,
    hold: Option<PullHold>,
}

impl HeldCheckpoint {
    /// Waits for a checkpoint with all that a replica has applied. The caller limits the time.
    pub async fn of(shard: &Shard) -> Self {
        let store = Arc::clone(shard.store());
        let hold = Some(store.hold());
        let applied = shard.applied_index();
        shard.core.applied.checkpoint_due.notify_one();
        loop {
            if let Some(new) = store.checkpoint().filter(|it| Some(it.applied.index) >= applied) {
                let recoveries = new.applied.term / TERMS_AHEAD;
                let decoded = ShardManifest::decode(new.encoded.clone(), recoveries).ok();
                return Self { manifest: new.encoded, recoveries, decoded, store, hold };
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether a segment belongs to the checkpoint.
    #[must_use]
    pub fn lists(&self, key: SegmentKey) -> bool {
        self.decoded.as_ref().is_some_and(|manifest| manifest.lists(key))
    }

    /// Reads up to `most` verified bytes of a segment, wherever its batches are stored.
    ///
    /// # Errors
    /// If the segment is damaged, or the replica has left this node.
    pub async fn read(&self, key: SegmentKey, from: u64, most: usize) -> Result<Bytes, StoreError> {
        self.store.read_segment(key, from, most).await
    }

    /// Returns whether the replica has left this node or was opened again, which ends the hold.
    pub async fn has_ended(&self) -> bool {
        self.store.has_ended().await
    }
}

impl Drop for HeldCheckpoint {
    fn drop(&mut self) {
        if let (Some(hold), Ok(runtime)) = (self.hold.take(), tokio::runtime::Handle::try_current())
        {
            runtime.spawn(hold.release());
        }
    }
}
