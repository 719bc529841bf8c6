//! Types and methods through which the upper layers learn of damage and start a repair. Readers
//! detect damage, and `segment` repairs it.

use std::sync::Arc;

use bytes::Bytes;
use waymark_macros::boxed;
use waymark_proto::ids::{ReplicaKey, TopicPartition};

use super::segment::{ReplicaStore, SegmentKey, read_manifest};
use super::shard_store::{Checkpoint, ShardStore, Store, StoreError};

/// A corrupt byte range of a segment. Reads of it are refused until it is repaired from a peer
/// (G6).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DamagedRange {
    /// The partition.
    pub at: TopicPartition,
    /// Base offset of the segment.
    pub base_offset: i64,
    /// Generation of the segment.
    pub generation: u64,
    /// Path of the segment file.
    pub path: String,
    /// First byte that is damaged.
    pub from_byte: u64,
    /// Exclusive end of the bytes that may be damaged.
    pub to_byte: u64,
    /// Offsets that may be affected: from, to.
    pub offsets: (i64, i64),
    /// Description of the damage.
    pub what: String,
}

impl DamagedRange {
    /// Returns the segment.
    #[must_use]
    pub fn segment(&self) -> SegmentKey {
        SegmentKey { at: self.at, base: self.base_offset, generation: self.generation }
    }
}

impl Store {
    /// Opens a replica whose checkpoint is damaged. No local data is trusted until a peer's
    /// manifest is installed; for that install, the existing files count as already pulled.
    ///
    /// # Errors
    /// On an I/O error.
    #[boxed]
    pub async fn open_without_checkpoint(&self, key: ReplicaKey) -> Result<ShardStore, StoreError> {
        let replica = ReplicaStore::open_without_checkpoint(Arc::clone(&self.context), key).await?;
        let replica = Arc::new(replica);
        self.replicas.add(&replica);
        Ok(replica)
    }

    /// Resolves when damage has been found since the previous call. Supports a single waiter.
    pub async fn until_damaged(&self) {
        self.context.damage.notified().await;
    }

    /// Returns the number of unrepaired damaged ranges across all replicas.
    #[must_use]
    pub fn open_damage(&self) -> usize {
        self.replicas.damaged()
    }
}

impl Checkpoint {
    /// Decodes the checkpoint that a manifest describes.
    ///
    /// # Errors
    /// If the bytes are not a valid manifest.
    pub fn of(manifest: Bytes) -> Result<Self, StoreError> {
        read_manifest(manifest)
    }
}
