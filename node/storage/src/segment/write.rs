//! Writes pending frames to their segments, in long runs, one task at a time. [`sync`](super::sync)
//! makes them durable.

use std::sync::Arc;

use tokio::sync::OnceCell;
use waymark_node_base::mutants;

use super::frame::pieces;
use super::journal_bodies::{PendingRun, Referred};
use super::key::SegmentKey;
use super::replica::{ReplicaStore, io_error};
use super::segment_file::SegmentFile;
use crate::disk::{DiskFile, OpenMode};
use crate::shard_store::StoreError;

/// Approximate maximum size of one write.
const WRITE: u64 = 4 << 20;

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

impl ReplicaStore {
    /// Writes the pending frames that `pass` selects.
    pub(crate) async fn write_waiting(&self, pass: WritePass) -> Result<(), StoreError> {
        let _turn = self.io.lock().await;
        self.write_in_turn(pass).await
    }

    /// Like `write_waiting`, but the caller must hold `io`.
    pub(super) async fn write_in_turn(&self, pass: WritePass) -> Result<(), StoreError> {
        let due: Vec<Unwritten> = {
            let known = self.known();
            let due = known.all_segments().filter(|(_, it)| it.waiting() >= pass.least.max(1));
            due.map(|(key, segment)| Unwritten { key, end: segment.bytes }).collect()
        };
        for unwritten in due {
            self.write_segment(unwritten, pass).await?;
        }
        if mutants::planted!("swap-unlinks-at-once") {
            self.remove_obsolete().await;
        }
        Ok(())
    }

    /// Writes the pending frames of one segment.
    pub(super) async fn write_all_of(&self, key: SegmentKey) -> Result<(), StoreError> {
        let _turn = self.io.lock().await;
        let end = self.known().segment(key).map_or(0, |segment| segment.bytes);
        self.write_segment(Unwritten { key, end }, WritePass::ALL).await
    }

    /// Writes a segment's frames through one handle, so that an uncached handle costs one sync.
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
        let (mut frames, position) = {
            let known = self.known();
            let Some(segment) = known.segment(key) else { return Ok(None) };
            (segment.next_write(WRITE), segment.written)
        };
        if frames.is_empty() {
            return Ok(None);
        }
        let run = PendingRun::first(&frames, self.context.settings.refer_bytes.in_memory());
        frames.truncate(run.frames());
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
        let written = self.note_written(key, frames.len());
        Ok(written.inspect(|to| self.context.written_lately.count(run, to - position)))
    }

    /// Releases written frames, and returns the segment's written length.
    fn note_written(&self, key: SegmentKey, frames: usize) -> Option<u64> {
        let mut known = self.known();
        let segment = known.segment_mut(key)?;
        self.context
            .release(segment.wrote(frames, self.context.settings.index_interval_bytes.in_memory()));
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
