//! The store's interface for the upper layers: the types and handles for segments, tables and
//! checkpoints. `segment` owns the file layout, and `segment_writer` the background work.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use waymark_macros::boxed;
use waymark_node_base::metrics::{Counter, Histogram};
use waymark_node_config::StoreSection;
use waymark_node_state::{Feature, Features, Row};
use waymark_proto::ids::{ReplicaId, ReplicaKey, ShardId, TopicPartition};

pub use super::damaged_range::DamagedRange;
use super::disk::Disk;
use super::raft_record::LogId;
use super::scrubber::scrub_all;
pub use super::segment::{
    PullHold, Rebuild, Rebuilt, ReplicaStore, SegmentKey, SegmentScan, StoredBatches, is_row_file,
};
use super::segment::{Reclaimer, StoreContext, WritePass};
use super::segment_writer::{OpenReplicas, behind_apply, reclaim_all};
pub use super::store_error::StoreError;
use super::tables::TableEngine;

/// Whole batches, back to back, as stored.
#[derive(Debug, Clone, Default)]
pub struct ReadBatches<B = Bytes> {
    /// The batches. The first one may begin below the requested offset.
    pub bytes: B,
    /// The offset for the next read.
    pub next_offset: i64,
}

/// A segment as retention and compaction see it; oldest first.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentInfo {
    /// The first offset.
    pub base_offset: i64,
    /// See [`SegmentKey::generation`].
    pub generation: u64,
    /// Offset after its last record.
    pub next_offset: i64,
    /// Bytes, frames included.
    pub bytes: u64,
    /// The largest timestamp in the segment.
    pub max_timestamp: i64,
    /// Whether the segment is closed to appends.
    pub sealed: bool,
}

/// The cut that a checkpoint records (S6): everything at one applied index.
#[derive(Debug, Clone)]
pub struct Cut {
    /// The last applied entry.
    pub applied: LogId,
    /// Membership as the consensus layer encodes it.
    pub membership: Bytes,
    /// Rows that changed since the last cut.
    pub rows: Vec<Row>,
}

/// A durable checkpoint: the starting point of recovery and, as a manifest, the Raft snapshot. A
/// clone shares the content.
#[derive(Debug, Clone)]
pub struct Checkpoint {
    /// The encoded form, as in the file. Sent to followers as the manifest.
    pub encoded: Bytes,
    /// The shard that the checkpoint belongs to.
    pub shard: ShardId,
    /// The replica that wrote the checkpoint.
    pub replica: ReplicaId,
    /// The last applied entry.
    pub applied: LogId,
    /// Membership as the consensus layer encodes it.
    pub membership: Bytes,
}

/// A run of bytes of one segment file that a follower lacks (S9).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingRange {
    /// The partition.
    pub at: TopicPartition,
    /// Base offset of the segment.
    pub base_offset: i64,
    /// Generation of the segment.
    pub generation: u64,
    /// First missing byte.
    pub from_byte: u64,
    /// Exclusive end of the missing bytes.
    pub to_byte: u64,
}

impl MissingRange {
    pub(super) fn of(key: SegmentKey, from_byte: u64, to_byte: u64) -> Self {
        Self { at: key.at, base_offset: key.base, generation: key.generation, from_byte, to_byte }
    }

    /// Returns the segment.
    #[must_use]
    pub fn segment(&self) -> SegmentKey {
        SegmentKey { at: self.at, base: self.base_offset, generation: self.generation }
    }
}

/// Counters of the store, for all replicas of the node.
#[derive(Debug, Default)]
pub struct StoreStats {
    /// Duration of successful checkpoints.
    pub checkpoints: Histogram,
    /// Failed checkpoints. The previous checkpoint remains valid.
    pub failed_checkpoints: Counter,
    /// Damaged ranges that were found.
    pub damaged_ranges: Counter,
    /// Segments that were rebuilt.
    pub repaired_segments: Counter,
    /// Bytes that scrubs have read.
    pub scrubbed_bytes: Counter,
    /// Bytes of segments that stay in journal files.
    pub referred_bytes: Counter,
    /// Bytes of journal files that were freed because no segment needed them.
    pub reclaimed_bytes: Counter,
    /// Bytes of segments that were read from journal files because the tail cache lacked them.
    pub uncached_bytes: Counter,
    /// Groups that were decoded because an entry or a request needed them.
    pub loaded_groups: Counter,
    /// Those of them that the tables did not have intact, and that were read from a checkpoint.
    pub table_misses: Counter,
}

/// Segments, tables and checkpoints of all replicas of a node.
#[derive(Debug, Clone)]
pub struct Store {
    pub(super) context: Arc<StoreContext>,
    pub(super) replicas: OpenReplicas,
    eraser: Arc<tokio::sync::Mutex<Reclaimer>>,
    stopping: CancellationToken,
}

impl Store {
    /// Opens the store and starts the segment writer. Clears the tables, whose content is never
    /// trusted after a restart (S5).
    ///
    /// # Errors
    /// If the disk or the table engine fails.
    #[boxed]
    pub async fn open(
        disk: Arc<dyn Disk>,
        tables: Arc<dyn TableEngine>,
        settings: StoreSection,
    ) -> Result<Self, StoreError> {
        let refused = |error: super::tables::TableError| StoreError::Io {
            path: "tables".to_owned(),
            source: std::io::Error::other(error.0),
        };
        tables.clear().map_err(refused)?;
        let store = Self {
            context: Arc::new(StoreContext::new(disk, tables, settings)),
            replicas: OpenReplicas::default(),
            eraser: Arc::default(),
            stopping: CancellationToken::new(),
        };
        super::sort::remove_scratch(store.context.disk.as_ref()).await;
        store.context.probe().await;
        tokio::spawn(behind_apply(&store.context, store.replicas.clone(), store.stopping.clone()));
        let context = Arc::downgrade(&store.context);
        tokio::spawn(reclaim_all(context, store.replicas.clone(), store.stopping.clone()));
        tokio::spawn(scrub_all(&store.context.settings, &store.replicas, store.stopping.clone()));
        Ok(store)
    }
    /// Recovers one replica (S5): loads its checkpoint, empties its tables, truncates its segments
    /// to the checkpoint's positions and removes files that the checkpoint does not list.
    ///
    /// A damaged segment is not an error: it is recorded and awaits repair. Earlier handles of this
    /// replica can no longer write.
    ///
    /// # Errors
    /// On an I/O error, or with [`StoreError::Damaged`] if the checkpoint is damaged, or does
    /// not reach `purged`, the last entry that the replica's log has dropped.
    #[boxed]
    pub async fn open_shard(
        &self,
        key: ReplicaKey,
        purged: Option<LogId>,
    ) -> Result<ShardStore, StoreError> {
        self.replicas.end(key).await;
        let replica = Arc::new(ReplicaStore::open(Arc::clone(&self.context), key, purged).await?);
        self.replicas.add(&replica);
        Ok(replica)
    }
    /// Frees the segments of a replica that has stopped for good, so slowly that the journal does
    /// not wait for it. Returns `false` if it must be called again after `until`.
    /// [`Self::remove_shard`] removes the rest, and meets any lasting error again.
    #[boxed]
    pub async fn shrink_shard(&self, key: ReplicaKey, until: Instant) -> bool {
        self.replicas.end(key).await;
        self.context.shrink_replica(key, until).await.unwrap_or(true)
    }
    /// Removes all data of a replica that has stopped for good. Remaining handles can no longer
    /// write.
    ///
    /// # Errors
    /// If the disk or the table engine fails.
    #[boxed]
    pub async fn remove_shard(&self, key: ReplicaKey) -> Result<(), StoreError> {
        self.replicas.end(key).await;
        self.context.remove_replica(key).await
    }
    /// Overwrites every byte that no segment refers to, in the journal files that only segments
    /// hold, and frees the files that were removed (S24). A power cut meanwhile may damage batches
    /// next to those bytes.
    ///
    /// # Errors
    /// If a file cannot be cleared yet.
    #[boxed]
    pub async fn erase_unreferenced(&self) -> Result<(), StoreError> {
        let replicas = self.replicas.alive();
        self.eraser.lock().await.erase(&replicas).await?;
        self.context.check_all_links(&replicas).await?;
        self.context.close_linked_files();
        let freed = self.context.disk.free_removed().await;
        freed.map_err(|source| StoreError::Io { path: ".".to_owned(), source })
    }
    /// Allows references to journal files and packed rows once they are `active` in the cluster and
    /// `recorded` in this disk's identity, so that an older program refuses the disk instead of
    /// taking them for damage (S8).
    pub fn follow_features(&self, active: Features, recorded: Features) {
        let is_allowed = |feature| active.intersection(recorded).contains(feature);
        self.context.may_refer.store(is_allowed(Feature::JournalReferences), Ordering::Relaxed);
        self.context.may_pack_groups.store(is_allowed(Feature::OffsetsTable), Ordering::Relaxed);
    }
    /// Returns why the file system cannot hold references, if they are configured and it cannot.
    #[must_use]
    pub fn probe_failure(&self) -> Option<String> {
        self.context.probe_failure.lock().clone()
    }
    /// Returns the node's bytes that are not yet written to segments. Admission counts them (S8).
    #[must_use]
    pub fn pending_bytes(&self) -> usize {
        self.context.pending.load(Ordering::Relaxed)
    }
    /// A sync has failed, so that no replica opens before a restart (S4).
    #[must_use]
    pub fn sync_failed(&self) -> bool {
        self.context.trusted().is_err()
    }
    /// Returns the counters since the store was opened.
    #[must_use]
    pub fn stats(&self) -> &StoreStats {
        &self.context.stats
    }
    /// Stops the background tasks and writes all pending frames.
    pub async fn shutdown(&self) {
        self.stopping.cancel();
        self.replicas.write_all(WritePass::ALL).await;
    }
}

/// Segments, tables and checkpoint of one replica. A clone is the same store.
pub type ShardStore = Arc<ReplicaStore>;
