//! Writes pending frames to their segments, in long runs, one task at a time. [`sync`](super::sync)
//! makes them durable.

use std::sync::Arc;

use super::frame::{SegmentFrame, pieces};
use super::journal_bodies::{PendingRun, Referred};
use super::partition::SegmentKey;
use super::replica::{ReplicaStore, io_error};
use super::segment_file::SegmentFile;
use crate::storage::disk::{DiskFile, OpenMode};
use crate::storage::shard_store::StoreError;

/// Approximate maximum size of one write.
const WRITE: u64 = 4 << 20;

/// Selects the pending bytes to write.
#[derive(Debug, Clone, Copy)]
pub(in crate::storage) struct WritePass {
    /// Only segments with at least this many pending bytes are written.
    pub(in crate::storage) least: u64,
    /// Whether to also copy batches that could stay in the journal once it has synced them.
    pub(in crate::storage) unsynced_too: bool,
}

impl WritePass {
    /// Writes all pending bytes.
    pub(in crate::storage) const ALL: Self = Self { least: 1, unsynced_too: true };
}

/// The state of a segment after a write.
struct Wrote {
    /// The segment's written length.
    to: u64,
    /// More frames are pending.
    more: bool,
    /// The handle is cached, so the next write reuses it.
    keeps_file: bool,
}

impl ReplicaStore {
    /// Writes the pending frames that `pass` selects.
    pub(in crate::storage) async fn write_waiting(
        &self,
        pass: WritePass,
    ) -> Result<(), StoreError> {
        let _turn = self.io.lock().await;
        self.write_in_turn(pass).await
    }

    /// Like `write_waiting`, but the caller must hold `io`.
    pub(super) async fn write_in_turn(&self, pass: WritePass) -> Result<(), StoreError> {
        let due: Vec<SegmentKey> = {
            let known = self.known();
            let all = known.partitions.iter();
            let waiting = all.flat_map(|(at, partition)| {
                let segments = partition.segments.iter();
                let waiting = segments.filter(|segment| segment.waiting() >= pass.least.max(1));
                waiting.map(|segment| SegmentKey { at: *at, base: segment.base })
            });
            waiting.collect()
        };
        for key in due {
            while self.write_once(key, pass).await? {}
        }
        Ok(())
    }

    /// Performs one write. Returns whether another one should follow.
    async fn write_once(&self, key: SegmentKey, pass: WritePass) -> Result<bool, StoreError> {
        let (mut frames, position) = {
            let known = self.known();
            let segment = known.segment(key);
            let Some(segment) = segment else { return Ok(false) };
            (segment.next_write(WRITE), segment.written)
        };
        if frames.is_empty() {
            return Ok(false);
        }
        let run = PendingRun::first(&frames, self.context.options.refer_bytes);
        frames.truncate(run.frames());
        let referred = match self.may_stay(run) {
            true => self.refer(key, &frames, position).await?,
            false => Referred::No,
        };
        let file = match referred {
            Referred::Through(file) => file,
            Referred::NotYet if !pass.unsynced_too => return Ok(false),
            Referred::NotYet | Referred::No => self.write_frames(key, &frames, position).await?,
        };
        let Some(wrote) = self.note_written(key, frames.len()) else { return Ok(false) };
        self.context.written_lately.count(run, wrote.to - position);
        if !wrote.keeps_file {
            self.sync_before_close(key, file, wrote.to).await?;
        }
        Ok(wrote.more)
    }

    async fn write_frames(
        &self,
        key: SegmentKey,
        frames: &[SegmentFrame],
        position: u64,
    ) -> Result<Arc<SegmentFile>, StoreError> {
        let file = self.file_to_write(key, position).await?;
        let written = file.write_at(position, pieces(frames)).await;
        written.map_err(io_error(&self.path(key)))?;
        Ok(file)
    }

    fn note_written(&self, key: SegmentKey, frames: usize) -> Option<Wrote> {
        let mut known = self.known();
        let segment = known.segment_mut(key)?;
        self.context.release(segment.wrote(frames, self.context.options.index_interval_bytes));
        if segment.unsynced() >= self.context.options.segment_sync_bytes as u64 {
            self.context.unsynced.notify_one();
        }
        Some(Wrote {
            to: segment.written,
            more: segment.waiting() > 0,
            keeps_file: segment.file.is_some(),
        })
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
