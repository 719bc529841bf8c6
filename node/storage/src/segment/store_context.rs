//! State that the replicas of a node share: the disk, pending bytes, open files, and whether a sync
//! has failed.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use waymark_node_config::StoreSection;

use super::journal_bodies::WrittenLately;
use super::references::LinkedFiles;
use super::row_files::TableErrors;
use super::write_back::ShortRuns;
use crate::disk::{Disk, FileRange};
use crate::shard_store::{StoreError, StoreStats};
use crate::tables::TableEngine;

/// `open_files` divided by this is the limit of open journal files to which segments refer.
const LINKED_PART: usize = 8;
/// The most concurrent reads of journal files to which segments refer. Each may open a file that
/// does not count towards `open_files`.
const LINKED_READS: usize = 64;
/// The most evicted groups that requests read at once. Each read takes a thread, and every thread
/// keeps memory of its own.
const GROUP_READS: usize = 8;
/// Bytes of segments that a node verifies at startup, newest first. Takes about a second.
const CHECK_AT_START: u64 = 512 << 20;
/// A segment's short runs are written back ahead of the checkpoint once they have this many bytes.
/// Each file costs the disk a request, however few bytes it has.
const WRITTEN_BACK_AHEAD: u64 = 24 << 10;

/// State shared by all replicas of a node.
#[derive(Debug)]
pub(crate) struct StoreContext {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) tables: Arc<dyn TableEngine>,
    pub(crate) settings: StoreSection,
    /// Bytes of all replicas that are not yet written to their segments.
    pub(crate) pending: AtomicUsize,
    /// Notified when `pending` decreases.
    pub(crate) room: Notify,
    /// The queue of replicas that wait for room. Without it, a replica that applies a backlog takes
    /// all room as it appears, and no other shard of the node applies anything.
    pub(super) waiting_for_room: tokio::sync::Mutex<()>,
    /// Notified when a partition has enough pending bytes for a write.
    pub(crate) enough: Arc<Notify>,
    /// Notified when a segment has a long run of unsynced bytes.
    pub(crate) unsynced: Arc<Notify>,
    /// Notified when damage is found.
    pub(crate) damage: Arc<Notify>,
    /// Number of cached segment handles.
    pub(super) open: AtomicUsize,
    /// Number of open handles of `.refs` files.
    pub(super) open_rows: AtomicUsize,
    /// Remaining budget, in bytes, for verifying segments while replicas open.
    pub(super) check_at_start: AtomicU64,
    /// Cancelled when a sync fails. The kernel may then mark unwritten pages as clean, so no later
    /// sync proves anything, and no checkpoint is written until a restart has reread the disk (S4).
    pub(super) sync_failed: CancellationToken,
    /// Like `ReplicaStore::syncing`, for whole-disk syncs, for which all replicas share one handle.
    syncing_all: tokio::sync::Mutex<()>,
    /// What the next whole-disk sync would have to write.
    pub(super) short_runs: ShortRuns,
    /// Notified when a replica begins a checkpoint that needs a whole-disk sync.
    pub(super) sync_all_planned: Notify,
    /// The queue of such checkpoints that still have to write their segments and rows.
    pub(super) preparing: tokio::sync::Mutex<()>,
    /// The queue of checkpoints that have many changed offsets.
    pub(super) large_checkpoint: tokio::sync::Mutex<()>,
    /// Number of whole-disk syncs that have begun.
    syncs_of_all: AtomicU64,
    /// Bytes of all replicas that have stopped being pending.
    pub(crate) released: AtomicU64,
    /// Journal files to which segments refer, opened to be read.
    pub(super) linked: LinkedFiles,
    /// Has a permit for each of [`LINKED_READS`].
    pub(super) linked_reads: Semaphore,
    /// Has a permit for each of [`GROUP_READS`].
    pub(super) group_reads: Semaphore,
    pub(super) table_errors: Mutex<TableErrors>,
    /// Whether references to journal files are active in the cluster and recorded on this disk.
    pub(crate) may_refer: AtomicBool,
    /// The same for packed rows.
    pub(crate) may_pack_groups: AtomicBool,
    /// Why the latest probe of the file system failed, if it did.
    pub(crate) probe_failure: Mutex<Option<String>>,
    /// The share of recent writes that was large enough to stay in the journal.
    pub(super) written_lately: WrittenLately,
    pub(crate) stats: StoreStats,
}

impl StoreContext {
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        tables: Arc<dyn TableEngine>,
        settings: StoreSection,
    ) -> Self {
        let linked = LinkedFiles::new(settings.open_files as usize / LINKED_PART);
        let short_runs = ShortRuns::new(settings.segment_sync_bytes.in_memory());
        Self {
            disk,
            tables,
            settings,
            linked,
            linked_reads: Semaphore::new(LINKED_READS),
            group_reads: Semaphore::new(GROUP_READS),
            table_errors: Mutex::default(),
            may_refer: AtomicBool::new(false),
            may_pack_groups: AtomicBool::new(false),
            probe_failure: Mutex::new(None),
            written_lately: WrittenLately::default(),
            pending: AtomicUsize::new(0),
            room: Notify::new(),
            waiting_for_room: tokio::sync::Mutex::new(()),
            enough: Arc::default(),
            unsynced: Arc::default(),
            damage: Arc::default(),
            open: AtomicUsize::new(0),
            open_rows: AtomicUsize::new(0),
            check_at_start: AtomicU64::new(CHECK_AT_START),
            sync_failed: CancellationToken::new(),
            syncing_all: tokio::sync::Mutex::new(()),
            short_runs,
            sync_all_planned: Notify::new(),
            preparing: tokio::sync::Mutex::new(()),
            large_checkpoint: tokio::sync::Mutex::new(()),
            syncs_of_all: AtomicU64::new(0),
            released: AtomicU64::new(0),
            stats: StoreStats::default(),
        }
    }

    /// Number of handles of segments and of their `.refs` files.
    pub(super) fn segment_handles(&self) -> usize {
        self.open.load(Ordering::Relaxed) + self.open_rows.load(Ordering::Relaxed)
    }

    /// Number of all handles that count towards `open_files`.
    pub(super) fn handles(&self) -> usize {
        self.segment_handles() + self.linked.handles()
    }

    /// Whether one sync of the whole disk may stand for those of its files (S6).
    pub(super) fn may_sync_all(&self) -> bool {
        self.disk.tells_of_every_failure()
    }

    /// Syncs the whole disk. Callers that wait for their turn together share one sync, so none may
    /// be cancelled.
    pub(super) async fn sync_all(&self) -> io::Result<()> {
        let begun_before = self.syncs_of_all.load(Ordering::SeqCst);
        // All replicas share one handle, and only one of them would see an error.
        let _turn = self.syncing_all.lock().await;
        self.trusted().map_err(io::Error::other)?;
        if self.syncs_of_all.load(Ordering::SeqCst) > begun_before {
            return Ok(());
        }
        let mut runs = self.short_runs.take(1);
        while let Some(step) = self.short_runs.next_step(&mut runs) {
            self.synced(self.write_back(step).await)?;
        }
        self.short_runs.clear();
        self.syncs_of_all.fetch_add(1, Ordering::SeqCst);
        self.synced(self.disk.sync_all().await)
    }

    /// Writes back the short runs that have added up, so that they never all wait for a checkpoint.
    /// A step ends even if the caller is cancelled, and no whole-disk sync runs beside it: that one
    /// might succeed because the step has taken its error (S4).
    pub(crate) async fn write_back_ahead(self: Arc<Self>) -> io::Result<()> {
        let mut runs = self.short_runs.take(WRITTEN_BACK_AHEAD);
        while let Some(step) = self.short_runs.next_step(&mut runs) {
            let this = Arc::clone(&self);
            let written = tokio::spawn(async move {
                let _turn = this.syncing_all.lock().await;
                let outcome = this.write_back(step).await;
                this.synced(outcome)
            });
            written.await.map_err(io::Error::other)??;
        }
        Ok(())
    }

    async fn write_back(&self, step: Vec<FileRange>) -> io::Result<()> {
        let (bytes, began) = (step.iter().map(FileRange::len).sum(), Instant::now());
        self.disk.write_back_ranges(step).await?;
        self.short_runs.stepped(bytes, began.elapsed());
        Ok(())
    }

    /// Remembers a sync that failed.
    pub(super) fn synced(&self, outcome: io::Result<()>) -> io::Result<()> {
        if outcome.is_err() {
            self.sync_failed.cancel();
        }
        outcome
    }

    /// Fails once any sync has failed. Guards operations that rely on syncs.
    pub(crate) fn trusted(&self) -> Result<(), StoreError> {
        if self.sync_failed.is_cancelled() {
            let source = io::Error::other("an earlier sync failed: the node has to be restarted");
            return Err(StoreError::Io { path: "data directory".to_owned(), source });
        }
        Ok(())
    }

    /// Whether the pending bytes have reached the limit at which apply blocks.
    pub(crate) fn is_full(&self) -> bool {
        self.pending.load(Ordering::Relaxed) >= self.settings.pending_bytes.in_memory()
    }

    pub(super) fn release(&self, bytes: u64) {
        self.released.fetch_add(bytes, Ordering::Relaxed);
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        self.pending.fetch_sub(bytes, Ordering::Relaxed);
        self.room.notify_waiters();
    }
}
