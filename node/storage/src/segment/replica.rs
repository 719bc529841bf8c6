//! Tracks the files of one replica and their open handles. Appends are buffered in memory until
//! [`write`](super::write) writes them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use parking_lot::{Mutex, MutexGuard};
use waymark_macros::boxed;
use waymark_node_base::mutants;
use waymark_node_state::{FRAME_OVERHEAD, StampedBatch};
use waymark_proto::ids::{ReplicaKey, TopicPartition};

use super::key::SegmentKey;
use super::partition::{PartitionSegments, Segment};
use super::pull::Pulled;
use super::pull_source::Begin;
use super::references::References;
use super::removal::PendingRemoval;
use super::row_files::GroupRows;
use super::segment_file::SegmentFile;
use super::store_context::StoreContext;
use crate::disk::OpenMode;
use crate::journal::ShardLog;
use crate::shard_store::{Checkpoint, DamagedRange, SegmentInfo, StoreError};

/// In-memory state of a replica's files. Its lock is never held across an await.
#[derive(Debug, Default)]
pub(super) struct ReplicaFiles {
    pub(super) partitions: BTreeMap<TopicPartition, PartitionSegments>,
    /// Pulled ranges that no checkpoint lists yet.
    pub(super) pulled: BTreeMap<SegmentKey, Pulled>,
    /// The references of the segments that have been opened.
    pub(super) references: BTreeMap<SegmentKey, Arc<References>>,
    /// Unrepaired damage by segment, in the order of discovery.
    pub(super) damaged: BTreeMap<SegmentKey, Vec<DamagedRange>>,
    /// The manifest whose pull a restart would resume.
    pub(super) pulling: Option<bytes::Bytes>,
    /// The position up to which each segment was served to pulling peers.
    pub(super) given: BTreeMap<SegmentKey, Begin>,
    /// Folders with new entries since the last checkpoint.
    pub(super) new_names: BTreeSet<String>,
    /// Counts the writes whose files were closed without a sync, and those that a sync of the whole
    /// disk has covered since. No other sync is sure to report their errors.
    pub(super) closed_writes: u64,
    pub(super) closed_writes_synced: u64,
    /// Whether a segment was written since the last search for long runs to sync.
    pub(super) has_new_writes: bool,
    /// Obsolete files, kept while a pull holds them (S7).
    pub(super) obsolete: Vec<PendingRemoval>,
    pub(super) checkpoint: Option<Checkpoint>,
    /// The packed rows of that checkpoint.
    pub(super) groups: Arc<GroupRows>,
    /// The first of their keys that has yet to be copied to the tables, if any.
    pub(super) unfilled_from: Option<Vec<u8>>,
    /// The generation of the tables when that copy began.
    pub(super) table_generation: u64,
    /// The row files that were begun since that checkpoint.
    pub(super) unlisted_row_files: BTreeSet<SegmentKey>,
    /// The row file in which damage was found last.
    pub(super) damaged_row_file: Option<SegmentKey>,
}

impl ReplicaFiles {
    pub(super) fn segment(&self, key: SegmentKey) -> Option<&Segment> {
        self.partitions.get(&key.at)?.segment(key)
    }

    pub(super) fn segment_mut(&mut self, key: SegmentKey) -> Option<&mut Segment> {
        self.partitions.get_mut(&key.at)?.segment_mut(key)
    }

    pub(super) fn has_closed_unsynced(&self) -> bool {
        self.closed_writes > self.closed_writes_synced
    }

    /// Returns every segment of every partition.
    pub(super) fn all_segments(&self) -> impl Iterator<Item = (SegmentKey, &Segment)> {
        let partitions = self.partitions.iter();
        partitions.flat_map(|(at, partition)| partition.all().map(|it| (it.key(*at), it)))
    }
}

/// Segments, tables and checkpoint of one replica.
#[derive(Debug)]
pub struct ReplicaStore {
    pub(super) context: Arc<StoreContext>,
    pub(crate) key: ReplicaKey,
    pub(super) known: Mutex<ReplicaFiles>,
    /// The replica's log in the journal, set by `follow_log`.
    pub(super) entries: OnceLock<ShardLog>,
    /// Held while writing, truncating or removing files. Only an install holds it across a large
    /// sync, since apply has to wait for the install anyway.
    pub(super) io: tokio::sync::Mutex<()>,
    /// Held from writing the checkpoint file until the in-memory checkpoint is updated.
    pub(super) publishing: tokio::sync::Mutex<()>,
    /// Held while syncing folders.
    pub(super) naming: tokio::sync::Mutex<()>,
    /// Held by a segment sync until its result is recorded.
    pub(super) syncing: Arc<tokio::sync::Mutex<()>>,
    /// No consumer is expected; see [`readers`](super::readers).
    pub(super) is_unread: AtomicBool,
    /// The last segment write failed, and the failure was logged.
    pub(crate) refused: AtomicBool,
    /// Pulls that read the newest checkpoint's files.
    pub(crate) holds: AtomicUsize,
    /// Bytes of segments that peers have asked for.
    pub(super) served: AtomicU64,
    /// Whether the store has stopped writing. Held while creating a folder.
    pub(super) ended: tokio::sync::Mutex<bool>,
}

impl Drop for ReplicaStore {
    fn drop(&mut self) {
        // Release the pending bytes: the replica applies them again when it restarts, and other
        // replicas need the budget.
        self.forget_partitions();
        self.close_links();
    }
}

pub(super) fn io_error(path: &str) -> impl Fn(io::Error) -> StoreError {
    move |source| StoreError::Io { path: path.to_owned(), source }
}

impl ReplicaStore {
    /// Creates a store with empty state.
    pub(super) fn new(context: Arc<StoreContext>, key: ReplicaKey) -> Self {
        Self {
            context,
            key,
            known: Mutex::default(),
            entries: OnceLock::new(),
            io: tokio::sync::Mutex::new(()),
            publishing: tokio::sync::Mutex::new(()),
            naming: tokio::sync::Mutex::new(()),
            syncing: Arc::default(),
            is_unread: AtomicBool::new(false),
            refused: AtomicBool::new(false),
            holds: AtomicUsize::new(0),
            served: AtomicU64::new(0),
            ended: tokio::sync::Mutex::new(false),
        }
    }

    /// A sync of segments has failed, so no checkpoint will ever be written before a restart (S4).
    #[must_use]
    pub fn sync_failed(&self) -> bool {
        self.context.sync_failed.is_cancelled()
    }

    /// Resolves once [`Self::sync_failed`].
    pub async fn until_sync_fails(&self) {
        self.context.sync_failed.cancelled().await;
    }

    /// Keeps the files of the newest checkpoint from being removed while the guard lives (S7, S9).
    #[must_use]
    pub fn hold(self: &Arc<Self>) -> PullHold {
        self.holds.fetch_add(1, Ordering::SeqCst);
        PullHold(Arc::clone(self))
    }

    pub(super) fn known(&self) -> MutexGuard<'_, ReplicaFiles> {
        self.known.lock()
    }

    /// Returns whether checkpoints may have packed rows.
    #[must_use]
    pub fn may_pack_groups(&self) -> bool {
        self.context.may_pack_groups.load(Ordering::Relaxed)
    }

    /// Returns the memory that the replica's idle groups may take.
    #[must_use]
    pub fn group_cache_bytes(&self) -> usize {
        self.context.settings.group_cache_bytes.in_memory()
    }

    /// The newest durable checkpoint.
    #[must_use]
    pub fn checkpoint(&self) -> Option<Checkpoint> {
        self.known().checkpoint.clone()
    }

    /// Hands a committed batch to its partition's tail: readable at once, written to its segment
    /// later.
    pub fn append(&self, batch: StampedBatch) {
        let at = batch.at;
        let waiting = {
            let mut known = self.known();
            let partition = known.partitions.entry(at).or_default();
            let before: u64 = partition.segments.back().map_or(0, Segment::waiting);
            let fresh = batch.starts_segment;
            partition.append(batch);
            let after = partition.segments.back().map_or(0, Segment::waiting);
            let added = if fresh { after } else { after.saturating_sub(before) };
            let added = usize::try_from(added).unwrap_or(usize::MAX);
            self.context.pending.fetch_add(added, Ordering::Relaxed);
            after
        };
        if waiting >= self.context.settings.segment_write_bytes.0 {
            self.context.enough.notify_one();
        }
    }

    /// Hands a committed batch to the segment that a rewrite writes. No read sees it before
    /// [`Self::swap`].
    pub fn append_rewritten(&self, generation: u64, batch: StampedBatch) {
        let mut known = self.known();
        self.context.pending.fetch_add(FRAME_OVERHEAD + batch.batch_len(), Ordering::Relaxed);
        let partition = known.partitions.entry(batch.at).or_default();
        partition.append_rewritten(generation, batch);
        let waiting = partition.rewrites.last().map_or(0, Segment::waiting);
        if waiting >= self.context.settings.segment_write_bytes.0 {
            self.context.enough.notify_one();
        }
    }

    /// Replaces segments with their rewrite, at the entry with this index. Their files stay until
    /// a checkpoint of a later cut is durable (S23).
    pub fn swap(&self, at: TopicPartition, generation: u64, index: u64) {
        let known = &mut *self.known();
        let Some(partition) = known.partitions.get_mut(&at) else { return };
        partition.swap(generation, index);
        if mutants::planted!("swap-unlinks-at-once") {
            for (_, old) in partition.replaced.drain(..) {
                self.forget_handles([&old].into_iter());
                known.obsolete.push(PendingRemoval::Segment(old.key(at)));
            }
        }
    }

    /// Returns the bytes that peers have asked this replica for since it was opened.
    #[must_use]
    pub fn served_bytes(&self) -> u64 {
        self.served.load(Ordering::Relaxed)
    }

    /// Waits while too many bytes of the node are pending. Called by apply between entries.
    pub async fn make_room(&self) {
        if !self.context.is_full() {
            return;
        }
        let _turn = self.context.waiting_for_room.lock().await;
        loop {
            let room = self.context.room.notified();
            if !self.context.is_full() {
                return;
            }
            self.context.enough.notify_one();
            room.await;
        }
    }

    /// The partition's segments, oldest first.
    #[must_use]
    pub fn segments(&self, at: TopicPartition) -> Vec<SegmentInfo> {
        self.known().partitions.get(&at).map(PartitionSegments::infos).unwrap_or_default()
    }

    /// Returns the size of the partition's segments, including pending bytes.
    #[must_use]
    pub fn stored_bytes(&self, at: TopicPartition) -> u64 {
        let known = self.known();
        let segments = known.partitions.get(&at).map(|partition| partition.segments.iter());
        segments.into_iter().flatten().map(|segment| segment.bytes).sum()
    }

    /// Returns a handle for a segment. `Write` mode creates a missing file.
    pub(super) async fn file(
        &self,
        key: SegmentKey,
        mode: OpenMode,
    ) -> Result<Arc<SegmentFile>, StoreError> {
        {
            let known = self.known();
            let segment = known.segment(key);
            if let Some(file) = segment.and_then(|segment| segment.file.clone()) {
                return Ok(file);
            }
        }
        let path = self.path(key);
        if mode == OpenMode::Write {
            self.make_folder(&self.partition_folder(key.at)).await?;
        }
        let file = self.open_segment(key, mode).await.map_err(io_error(&path))?;
        // Cache only writable handles, because writers use the cached handle too.
        if mode != OpenMode::Read {
            self.mark_folder_unsynced(key.at);
            self.keep_open(key, &file);
        }
        Ok(file)
    }

    /// Opens a new handle for a segment, including its references.
    #[boxed]
    pub(super) async fn open_segment(
        &self,
        key: SegmentKey,
        mode: OpenMode,
    ) -> io::Result<Arc<SegmentFile>> {
        loop {
            let log = self.context.disk.open(&self.path(key), mode).await?;
            let (stem, references) = (self.stem(key), self.references(key));
            let (context, entries) = (Arc::clone(&self.context), self.entries.get().cloned());
            match SegmentFile::new(log, stem, Arc::clone(&references), context, entries).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => {
                    // Either a repair has just removed the rows, or they are lost and their frames
                    // will fail verification.
                    if Arc::ptr_eq(&references, &self.references(key)) {
                        self.let_go(key);
                        self.renew_references(key, references.links());
                    }
                }
                opened => return opened.map(Arc::new),
            }
        }
    }

    /// Whether handles that are not needed for writing should be closed.
    pub(super) fn handles_are_scarce(&self) -> bool {
        self.context.handles() > self.context.settings.open_files as usize / 2
    }

    /// Drops the cached handle, so that the next user reopens the file by path.
    pub(super) fn let_go(&self, key: SegmentKey) {
        let mut known = self.known();
        let segment = known.segment_mut(key);
        if segment.is_some_and(|segment| segment.file.take().is_some()) {
            self.context.open.fetch_sub(1, Ordering::Relaxed);
        }
    }

    fn keep_open(&self, key: SegmentKey, file: &Arc<SegmentFile>) {
        self.context.open.fetch_add(1, Ordering::Relaxed);
        let kept = self.context.handles() <= self.context.settings.open_files as usize;
        let mut known = self.known();
        let segment = known.segment_mut(key);
        match segment {
            Some(segment) if kept && segment.file.is_none() => {
                segment.file = Some(Arc::clone(file))
            }
            _ => {
                self.context.open.fetch_sub(1, Ordering::Relaxed);
            }
        }
    }

    /// Drops all partitions with their pending frames and handles.
    pub(super) fn forget_partitions(&self) {
        let partitions = std::mem::take(&mut self.known().partitions);
        self.forget_handles(partitions.values().flat_map(PartitionSegments::all));
    }

    /// Releases the handle count and the pending bytes of segments that are being dropped.
    pub(super) fn forget_handles<'a>(&self, segments: impl Iterator<Item = &'a Segment>) {
        let mut waiting = 0;
        for segment in segments {
            waiting += segment.waiting();
            if segment.file.is_some() {
                self.context.open.fetch_sub(1, Ordering::Relaxed);
            }
        }
        if waiting > 0 {
            self.context.release(waiting);
        }
    }
}

/// Keeps files of a manifest from being unlinked.
#[derive(Debug)]
pub struct PullHold(Arc<ReplicaStore>);

impl PullHold {
    /// Ends the hold, and removes the files that only it has kept. After a mere drop they stay
    /// until the next checkpoint, which an idle shard never writes.
    pub async fn release(self) {
        let store = Arc::clone(&self.0);
        drop(self);
        let _turn = store.io.lock().await;
        if !*store.ended.lock().await {
            store.remove_obsolete().await;
        }
    }
}

impl Drop for PullHold {
    fn drop(&mut self) {
        self.0.holds.fetch_sub(1, Ordering::SeqCst);
    }
}
