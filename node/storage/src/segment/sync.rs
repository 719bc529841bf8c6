//! Syncs a replica's segments. Syncs ahead of the checkpoint, run by run, so that little is left
//! for the checkpoint and the journal's small syncs never queue behind hundreds of mebibytes. Also
//! syncs files and folders for the checkpoint itself. Never decides a checkpoint's content.
//!
//! A sync covers only the bytes written before it began. Writes continue meanwhile.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use tokio::sync::MutexGuard;

use super::key::SegmentKey;
use super::partition::Segment;
use super::replica::{ReplicaStore, io_error};
use super::segment_file::SegmentFile;
use crate::disk::{DiskFile, OpenMode};
use crate::shard_store::StoreError;

/// Above this many files, one whole-disk sync is cheaper (S6). It is used only if it reports
/// errors.
pub(super) const SINGLE_SYNCS: usize = 64;

/// A segment with unsynced bytes.
#[derive(Debug, Clone, Copy)]
struct Unsynced {
    key: SegmentKey,
    /// The segment's written length before the sync.
    written: u64,
}

impl ReplicaStore {
    /// Returns the segments with at least `least` unsynced bytes.
    fn unsynced(&self, least: u64) -> Vec<Unsynced> {
        let known = self.known();
        let due = known.all_segments().filter(|(_, segment)| segment.unsynced() >= least.max(1));
        due.map(|(key, segment)| Unsynced { key, written: segment.written }).collect()
    }

    /// Marks these segments as durable up to their recorded lengths.
    fn mark_synced(&self, due: &[Unsynced]) {
        let mut complete = Vec::new();
        let mut known = self.known();
        for Unsynced { key, written } in due.iter().copied() {
            if let Some(segment) = known.segment_mut(key) {
                segment.durable = segment.durable.max(written.min(segment.written));
                if segment.sealed && segment.waiting() == 0 && segment.unsynced() == 0 {
                    complete.push(key);
                }
            }
        }
        drop(known);
        // Free the handles for segments that are still being written.
        if self.handles_are_scarce() {
            complete.into_iter().for_each(|key| self.let_go(key));
        }
    }

    /// Syncs a handle that is not cached before it is closed. The kernel reliably reports a
    /// write-back error only to handles that were open when it occurred.
    pub(super) async fn sync_before_close(
        &self,
        key: SegmentKey,
        file: Arc<SegmentFile>,
        written: u64,
    ) -> Result<(), StoreError> {
        self.alone(&self.path(key), async move { file.sync().await }).await?;
        self.mark_synced(&[Unsynced { key, written }]);
        Ok(())
    }

    /// Runs one sync at a time, and none after a failure: the kernel reports an error to one sync
    /// of a file and lets the next succeed (S4). The sync completes even if the caller is
    /// cancelled, so that a failure is always recorded.
    pub(super) async fn alone(
        &self,
        path: &str,
        sync: impl Future<Output = io::Result<()>> + Send + 'static,
    ) -> Result<(), StoreError> {
        let turn = Arc::clone(&self.syncing).lock_owned().await;
        self.context.trusted()?;
        let context = Arc::clone(&self.context);
        let syncing = tokio::spawn(async move {
            let _turn = turn;
            context.synced(sync.await)
        });
        let synced = syncing.await.unwrap_or_else(|stopped| Err(io::Error::other(stopped)));
        synced.map_err(io_error(path))
    }

    async fn sync_segment(&self, due: Unsynced) -> Result<(), StoreError> {
        let key = due.key;
        // Read mode, so that a file that retention has just removed is not recreated.
        let file = match self.file(key, OpenMode::Read).await {
            Err(error) if error.is_missing_file() => {
                // A deliberately removed file needs no sync. Any other is recorded as damage, which
                // does not block the remaining work.
                drop(self.missing_file(key));
                return Ok(());
            }
            file => file?,
        };
        let synced = Arc::clone(&file);
        self.alone(&self.path(key), async move { synced.sync().await }).await?;
        self.mark_synced(&[due]);
        if self.is_unread() {
            file.evict_before(due.written).await;
        }
        Ok(())
    }

    /// Makes all files and folders of the disk durable with one sync.
    async fn sync_everything(&self) -> Result<(), StoreError> {
        let _turn = self.naming.lock().await;
        let mut owed = OwedNames::take(self);
        let closed_writes = self.known().closed_writes;
        let context = Arc::clone(&self.context);
        let sync = async move { context.sync_all().await };
        self.alone("data directory", sync).await?;
        owed.folders.clear();
        self.known().closed_writes_synced = closed_writes;
        Ok(())
    }

    /// Syncs the segments that have long runs of unsynced bytes, one after the other.
    pub(crate) async fn sync_long_runs(&self) -> Result<(), StoreError> {
        if !std::mem::take(&mut self.known().has_new_writes) {
            return Ok(());
        }
        for due in self.unsynced(self.context.settings.segment_sync_bytes.0) {
            self.sync_segment(due).await?;
        }
        Ok(())
    }

    /// Makes all written bytes and all new directory entries durable.
    pub(super) async fn sync(&self) -> Result<(), StoreError> {
        let due = self.unsynced(1);
        let has_closed = self.known().has_closed_unsynced();
        if has_closed || (due.len() > SINGLE_SYNCS && self.context.may_sync_all()) {
            self.sync_everything().await?;
            self.mark_synced(&due);
        } else {
            for due in due {
                self.sync_segment(due).await?;
            }
            self.sync_names().await?;
        }
        // Only one replica sees a sync error, but the files of any replica may be affected.
        self.context.trusted()
    }

    /// If a checkpoint needs a whole-disk sync, invites the other replicas to share it, and waits
    /// for its turn to prepare. All at once would take the processor from the heartbeats.
    pub(super) async fn turn_to_prepare(&self) -> Option<MutexGuard<'_, ()>> {
        if !self.known().has_closed_unsynced() {
            return None;
        }
        self.context.sync_all_planned.notify_waiters();
        Some(self.context.preparing.lock().await)
    }

    /// Ends a turn to prepare, and waits for those of the replicas that have joined.
    pub(super) async fn until_all_are_prepared(&self, turn: MutexGuard<'_, ()>) {
        drop(turn);
        // The lock is fair.
        drop(self.context.preparing.lock().await);
    }

    /// Resolves when another replica plans a whole-disk sync that this one needs too. Each such
    /// sync writes the end of every busy segment of the node, so a checkpoint is cheapest now.
    pub async fn until_sync_can_be_shared(&self) {
        loop {
            self.context.sync_all_planned.notified().await;
            if self.known().has_closed_unsynced() {
                return;
            }
        }
    }

    /// Syncs all folders that have new entries.
    pub(super) async fn sync_names(&self) -> Result<(), StoreError> {
        // The lock ensures that an empty set means "durable", not "another sync is in flight".
        let _turn = self.naming.lock().await;
        let mut owed = OwedNames::take(self);
        while let Some(folder) = owed.folders.first().cloned() {
            let is_there = self.context.sync_names_in(&folder).await.map_err(io_error(&folder))?;
            owed.folders.remove(&folder);
            if !is_there {
                self.missing_folder(&folder);
            }
        }
        Ok(())
    }
}

impl Segment {
    /// Returns the number of written but unsynced bytes.
    pub(super) fn unsynced(&self) -> u64 {
        self.written - self.durable
    }
}

/// Folders that are being synced. If a sync fails or the caller is cancelled, dropping this guard
/// requeues the remaining ones. Otherwise the next checkpoint could list files that do not survive
/// a power cut.
struct OwedNames<'a> {
    replica: &'a ReplicaStore,
    folders: BTreeSet<String>,
}

impl<'a> OwedNames<'a> {
    fn take(replica: &'a ReplicaStore) -> Self {
        let folders = std::mem::take(&mut replica.known().new_names);
        Self { replica, folders }
    }
}

impl Drop for OwedNames<'_> {
    fn drop(&mut self) {
        let folders = std::mem::take(&mut self.folders);
        if !folders.is_empty() {
            self.replica.known().new_names.extend(folders);
        }
    }
}
