//! Writes pending frames to their segments, in long runs, one task at a time. [`sync`](super::sync)
//! makes them durable.

use std::iter::zip;
use std::sync::Arc;

use tokio::sync::OnceCell;
use waymark_macros::boxed;
use waymark_node_base::coverage_marks::mark;
use waymark_node_base::mutants;

use super::frame::{SegmentFrame, pieces};
use super::journal_bodies::{PendingRun, Referred};
use super::key::SegmentKey;
use super::replica::{ReplicaStore, io_error};
use super::segment_file::SegmentFile;
use super::sync::SINGLE_SYNCS;
use crate::disk::{DiskFile, FileRange, FileWrite, OpenMode};
use crate::shard_store::StoreError;

/// Approximate maximum size of one write.
const WRITE: u64 = 4 << 20;
/// Files in one call to the disk. Apply gets their room back when the call returns.
const FILES_AT_ONCE: usize = 256;

/// Selects the pending bytes to write.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WritePass {
    /// Only segments with at least this many pending bytes are written.
    pub(crate) least: u64,
    /// Whether to also copy batches that could stay in the journal once it has synced them.
    pub(crate) unsynced_too: bool,
}

impl WritePass {
    /// Writes all pending bytes.
    pub(crate) const ALL: Self = Self { least: 1, unsynced_too: true };
}

/// A segment with pending frames.
#[derive(Debug, Clone, Copy)]
struct Unwritten {
    key: SegmentKey,
    /// The segment's length when the pass began. The pass ends there: if it followed apply, one
    /// busy partition would delay the checkpoint and all other partitions without limit.
    end: u64,
}

/// Pending frames that are written without a handle.
struct ShortRun {
    key: SegmentKey,
    run: PendingRun,
    path: String,
    offset: u64,
}

impl ReplicaStore {
    /// Writes the pending frames that `pass` selects.
    pub(crate) async fn write_waiting(&self, pass: WritePass) -> Result<(), StoreError> {
        let _turn = self.io.lock().await;
        self.write_in_turn(pass).await
    }

    /// Returns the number of segments with pending frames.
    pub(crate) fn waiting_segments(&self) -> usize {
        self.known().all_segments().filter(|(_, it)| it.waiting() > 0).count()
    }

    /// Like `write_waiting`, but the caller must hold `io`.
    pub(super) async fn write_in_turn(&self, pass: WritePass) -> Result<(), StoreError> {
        let due: Vec<Unwritten> = {
            let known = self.known();
            let due = known.all_segments().filter(|(_, it)| it.waiting() >= pass.least.max(1));
            due.map(|(key, segment)| Unwritten { key, end: segment.bytes }).collect()
        };
        self.write_short_runs(&due).await;
        for unwritten in due {
            self.write_segment(unwritten, pass).await?;
        }
        if mutants::planted!("swap-unlinks-at-once") {
            self.remove_obsolete().await;
        }
        Ok(())
    }

    /// Writes short runs in groups and keeps no handle, if there are many of them or no handle is
    /// left. Whatever fails stays pending, and [`Self::write_segment`] deals with the cause.
    async fn write_short_runs(&self, due: &[Unwritten]) {
        let context = &self.context;
        let are_many = due.len() > SINGLE_SYNCS;
        let has_handles = context.handles() < context.settings.open_files as usize;
        if (!are_many && has_handles) || !context.may_sync_all() {
            return;
        }
        for group in due.chunks(FILES_AT_ONCE) {
            let (runs, writes): (Vec<_>, Vec<_>) =
                group.iter().filter_map(|it| self.short_run(it.key, are_many)).unzip();
            // The replica cannot end during the write, because the caller holds `io`.
            if writes.is_empty() || *self.ended.lock().await {
                continue;
            }
            let outcomes = context.disk.write_files(writes).await;
            self.known().closed_writes += 1;
            mark!("short-runs-written");
            for (short, _) in zip(runs, outcomes).filter(|(_, it)| it.is_ok()) {
                let ShortRun { key, run, path, offset } = short;
                if offset == 0 {
                    self.mark_folder_unsynced(key.at);
                }
                if let Some(end) = self.note_written(key, run) {
                    context.short_runs.add((self.key, key), FileRange { path, bytes: offset..end });
                }
            }
        }
    }

    /// Returns the next write of a segment, if it is short and has to be copied.
    fn short_run(&self, key: SegmentKey, open_too: bool) -> Option<(ShortRun, FileWrite)> {
        if !open_too && self.known().segment(key)?.file.is_some() {
            return None;
        }
        let (run, frames, offset) = self.next_run(key)?;
        (!self.may_stay(run)).then(|| {
            let path = self.path(key);
            let write = FileWrite { path: path.clone(), offset, data: pieces(&frames) };
            (ShortRun { key, run, path, offset }, write)
        })
    }

    /// Returns the first pending frames that are stored in the same way, and their position.
    fn next_run(&self, key: SegmentKey) -> Option<(PendingRun, Vec<SegmentFrame>, u64)> {
        let (mut frames, position) =
            self.known().segment(key).map(|it| (it.next_write(WRITE), it.written))?;
        let run = PendingRun::first(&frames, self.context.settings.refer_bytes.in_memory());
        frames.truncate(run.frames());
        (!frames.is_empty()).then_some((run, frames, position))
    }

    /// Writes the pending frames of one segment.
    pub(super) async fn write_all_of(&self, key: SegmentKey) -> Result<(), StoreError> {
        let _turn = self.io.lock().await;
        let end = self.known().segment(key).map_or(0, |segment| segment.bytes);
        self.write_segment(Unwritten { key, end }, WritePass::ALL).await
    }

    /// Writes a segment's frames through one handle, so that an uncached handle costs one sync.
    #[boxed]
    async fn write_segment(&self, due: Unwritten, pass: WritePass) -> Result<(), StoreError> {
        let Unwritten { key, end } = due;
        let Some(from) = self.known().segment(key).map(|segment| segment.written) else {
            return Ok(());
        };
        // The first write opens the file. There is none while the frames wait for the journal.
        let handle = OnceCell::new();
        let (mut to, mut outcome) = (from, Ok(()));
        while outcome.is_ok() && to < end {
            match self.write_once(key, &handle, pass).await {
                Ok(Some(written)) => to = written,
                Ok(None) => break,
                Err(error) => outcome = Err(error),
            }
        }
        let Some(file) = handle.into_inner() else { return outcome };
        let cached = self.known().segment(key).map(|segment| segment.file.clone());
        let closes = cached.is_some_and(|kept| !kept.is_some_and(|kept| Arc::ptr_eq(&kept, &file)));
        if closes && to > from {
            self.sync_before_close(key, file, to).await?;
        }
        outcome
    }

    /// Performs one write. Returns the segment's written length, or `None` if nothing was written.
    async fn write_once(
        &self,
        key: SegmentKey,
        handle: &OnceCell<Arc<SegmentFile>>,
        pass: WritePass,
    ) -> Result<Option<u64>, StoreError> {
        let Some((run, frames, position)) = self.next_run(key) else { return Ok(None) };
        let referred = match self.may_stay(run) {
            true => self.refer(key, handle, &frames, position).await?,
            false => Referred::No,
        };
        match referred {
            Referred::Yes => {}
            Referred::NotYet if !pass.unsynced_too => return Ok(None),
            Referred::NotYet | Referred::No => {
                let file = handle.get_or_try_init(|| self.file_to_write(key, position)).await?;
                let written = file.write_at(position, pieces(&frames)).await;
                written.map_err(io_error(&self.path(key)))?;
            }
        }
        Ok(self.note_written(key, run))
    }

    /// Releases written frames, and returns the segment's written length.
    fn note_written(&self, key: SegmentKey, run: PendingRun) -> Option<u64> {
        let mut known = self.known();
        known.has_new_writes = true;
        let segment = known.segment_mut(key)?;
        let interval = self.context.settings.index_interval_bytes.in_memory();
        let bytes = segment.wrote(run.frames(), interval);
        self.context.release(bytes);
        self.context.written_lately.count(run, bytes);
        if segment.unsynced() >= self.context.settings.segment_sync_bytes.0 {
            self.context.unsynced.notify_one();
        }
        Some(segment.written)
    }

    /// Opens a segment for writing at `position`. If the file is missing although it had data, it
    /// is recreated, and the lost data is recorded as damage to repair.
    pub(super) async fn file_to_write(
        &self,
        key: SegmentKey,
        position: u64,
    ) -> Result<Arc<SegmentFile>, StoreError> {
        if position > 0 {
            match self.file(key, OpenMode::Existing).await {
                Err(error) if error.is_missing_file() => drop(self.missing_file(key)),
                file => return file,
            }
        }
        self.file(key, OpenMode::Write).await
    }
}
