//! Syncs a replica's segments ahead of the checkpoint, run by run, so that the checkpoint finds
//! little left to sync and the journal's own small syncs never queue behind hundreds of mebibytes;
//! and for the checkpoint itself, names included. Never decides what a checkpoint names.
//!
//! A sync covers what was written before it began. Writing goes on meanwhile.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;

use waymark_proto::ids::TopicPartition;

use super::partition::{Segment, SegmentKey};
use super::replica::{ReplicaStore, io_error};
use super::segment_file::SegmentFile;
use crate::mutants;
use crate::storage::disk::{DiskFile, OpenMode};
use crate::storage::shard_store::StoreError;

/// Above this many files one sync of everything is cheaper (S6), where it tells of failures.
const SINGLE_SYNCS: usize = 64;

/// A segment with bytes that no sync covers.
#[derive(Debug, Clone, Copy)]
struct Unsynced {
    key: SegmentKey,
    /// How far it was written when this was noted.
    written: u64,
}

impl ReplicaStore {
    /// Segments with at least `least` bytes that no sync covers.
    fn unsynced(&self, least: u64) -> Vec<Unsynced> {
        let known = self.known();
        let all = known.partitions.iter();
        let segments = all.flat_map(|(at, it)| it.segments.iter().map(move |it| (*at, it)));
        let due = segments.filter(|(_, it)| it.unsynced() >= least.max(1));
        let unsynced = |(at, it): (TopicPartition, &Segment)| Unsynced {
            key: SegmentKey { at, base: it.base },
            written: it.written,
        };
        due.map(unsynced).collect()
    }

    /// So far these are durable.
    fn note(&self, due: &[Unsynced]) {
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
        // What is still written to needs the handles more.
        if self.handles_are_scarce() {
            complete.into_iter().for_each(|key| self.let_go(key));
        }
    }

    /// The system tells that it could not write something back to who had the file open at that
    /// time, and to nobody else for sure: what was written through a handle that is not kept is
    /// synced through it.
    pub(super) async fn sync_before_close(
        &self,
        key: SegmentKey,
        file: Arc<SegmentFile>,
        written: u64,
    ) -> Result<(), StoreError> {
        self.alone(&self.path(key), async move { file.sync().await }).await?;
        self.note(&[Unsynced { key, written }]);
        Ok(())
    }

    /// One sync at a time, and none after one that failed: the system tells a failure to one sync
    /// of a file and lets the next one pass (S4). It runs to its end even if the caller goes away,
    /// or nobody would note its failure.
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
        // Read mode: a file that retention has removed meanwhile must not be made again.
        let file = match self.file(key, OpenMode::Read).await {
            Err(error) if error.is_missing_file() => {
                // Removed here, it needs no sync. Otherwise it is damage from now on, for which
                // nothing else waits.
                drop(self.missing_file(key));
                return Ok(());
            }
            file => file?,
        };
        self.alone(&self.path(key), async move { file.sync().await }).await?;
        self.note(&[due]);
        Ok(())
    }

    async fn sync_everything(&self) -> Result<(), StoreError> {
        let context = Arc::clone(&self.context);
        let sync = async move {
            // All replicas share the handle that this goes through, and one of them is told of a
            // failure.
            let _turn_of_all = context.syncing_all.lock().await;
            context.trusted().map_err(io::Error::other)?;
            context.disk.sync_all().await
        };
        self.alone("data directory", sync).await
    }

    /// Syncs the segments that have long runs of unsynced bytes, one after the other.
    pub(in crate::storage) async fn sync_long_runs(&self) -> Result<(), StoreError> {
        for due in self.unsynced(self.context.options.segment_sync_bytes as u64) {
            self.sync_segment(due).await?;
        }
        Ok(())
    }

    /// Everything written so far is durable afterwards, and every name.
    pub(super) async fn sync(&self) -> Result<(), StoreError> {
        let due = self.unsynced(1);
        let is_trusted = self.context.disk.tells_of_every_failure()
            || mutants::planted!("silent-syncfs-trusted");
        if due.len() > SINGLE_SYNCS && is_trusted {
            self.sync_everything().await?;
            self.note(&due);
        } else {
            for due in due {
                self.sync_segment(due).await?;
            }
        }
        self.sync_names().await?;
        // One replica's failure is reported to it alone and says nothing good of the others' files.
        self.context.trusted()
    }

    /// Every new name is durable afterwards.
    pub(super) async fn sync_names(&self) -> Result<(), StoreError> {
        // Whoever finds nothing owed must know that it is durable, not that somebody is at it.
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
    /// Written bytes that no sync covers.
    pub(super) fn unsynced(&self) -> u64 {
        self.written - self.durable
    }
}

/// Folders whose new names are being made durable. What was not synced, because a sync failed or
/// the caller went away, is owed again: otherwise the next checkpoint would name files that a power
/// cut takes.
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
