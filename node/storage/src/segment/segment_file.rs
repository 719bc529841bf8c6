//! Presents a segment as one contiguous file, although the bodies of large batches are stored in
//! journal files (S8). Implements `DiskFile`, so that checks, repairs and pulls see a single file;
//! fetches take the bodies separately. Never decides which bodies stay in the journal.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use async_trait::async_trait;
use bytes::{Bytes, BytesMut};
use futures::future::try_join_all;
use tokio::sync::OnceCell;

use super::body_ref::{BodyRef, ROW, RefRows};
use super::frame::HEAD;
use super::references::{Companion, References};
use super::store_context::StoreContext;
use crate::disk::{AlignedBuf, Allocation, DiskFile, OpenMode};
use crate::journal::ShardLog;

/// A segment's own file combined with the bodies to which it refers.
#[derive(Debug)]
pub(super) struct SegmentFile {
    /// The segment's own file. It has the full length, with a hole for each referenced frame.
    log: Arc<dyn DiskFile>,
    /// The segment's path without an extension.
    stem: String,
    references: Arc<References>,
    /// The read handle and the write handle of the `.refs` file.
    rows: OnceCell<Arc<dyn DiskFile>>,
    written_rows: OnceCell<Arc<dyn DiskFile>>,
    context: Arc<StoreContext>,
    /// The replica's log. Its tail cache saves reads of journal files.
    entries: Option<ShardLog>,
}

impl Drop for SegmentFile {
    fn drop(&mut self) {
        let open =
            usize::from(self.rows.initialized()) + usize::from(self.written_rows.initialized());
        self.context.open_rows.fetch_sub(open, Ordering::Relaxed);
    }
}

/// A part of a read that lies in one file.
enum Part<'a> {
    Own { from: u64, to: u64 },
    Frame { row: &'a BodyRef, from: u64, to: u64 },
}

impl SegmentFile {
    /// Wraps the open `.log` file of a segment.
    pub(super) async fn new(
        log: Arc<dyn DiskFile>,
        stem: String,
        references: Arc<References>,
        context: Arc<StoreContext>,
        entries: Option<ShardLog>,
    ) -> io::Result<Self> {
        let (rows, written_rows) = (OnceCell::new(), OnceCell::new());
        let file = Self { log, stem, references, rows, written_rows, context, entries };
        if file.references.rows() > 0 {
            // Open the rows now, so that reads continue after a repair unlinks the file.
            file.rows().await?;
        }
        Ok(file)
    }

    async fn rows(&self) -> io::Result<&Arc<dyn DiskFile>> {
        if let Some(rows) = self.written_rows.get() {
            return Ok(rows);
        }
        self.rows.get_or_try_init(|| self.open_rows(OpenMode::Read)).await
    }

    /// Opens the `.refs` file, and counts the handle until `self` is dropped.
    async fn open_rows(&self, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let file = self.context.disk.open(&Companion::Rows.path(&self.stem), mode).await?;
        self.context.open_rows.fetch_add(1, Ordering::Relaxed);
        Ok(file)
    }

    /// Appends reference rows. Only the segment's writer calls this.
    pub(super) async fn add_references(&self, rows: Bytes) -> io::Result<()> {
        let count = self.references.rows();
        let file = self.written_rows.get_or_try_init(|| self.open_rows(OpenMode::Write)).await?;
        if count == 0 {
            // Discard stale rows from before the segment was pulled or repaired.
            file.set_len(0).await?;
        }
        let added = (rows.len() / ROW) as u64;
        let end = count * ROW as u64;
        if let Err(error) = file.write_at(end, vec![rows]).await {
            // The retry may copy these frames, and after a restart leftover rows would shadow them.
            let _ = file.set_len(end).await;
            return Err(error);
        }
        self.references.add_rows(added);
        Ok(())
    }

    /// The segment's own file, in which referenced frames read as zeros.
    pub(super) fn own(&self) -> Arc<dyn DiskFile> {
        Arc::clone(&self.log)
    }

    /// Returns the references whose frames overlap `from..to`, and the one after them.
    pub(super) async fn references_through(&self, from: u64, to: u64) -> io::Result<Vec<BodyRef>> {
        let count = self.references.rows();
        if count == 0 {
            return Ok(Vec::new());
        }
        let file = match self.rows().await {
            // The rows are lost, so their frames will fail verification.
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            file => Arc::clone(file?),
        };
        let rows = RefRows { file, count };
        rows.through(from, to).await
    }

    /// Reads whole bodies, unverified. Each may cost a disk access, so the reads are concurrent.
    pub(super) async fn bodies(&self, rows: &[BodyRef]) -> io::Result<Vec<Bytes>> {
        let mut reads = Vec::with_capacity(rows.len());
        for row in rows {
            reads.push(self.body(row, 0, bytes_in(HEAD as u64, row.len())));
        }
        try_join_all(reads).await
    }

    async fn part(&self, part: Part<'_>) -> io::Result<Vec<Bytes>> {
        match part {
            Part::Own { from, to } => Ok(vec![self.log.read_at(from, bytes_in(from, to)).await?]),
            Part::Frame { row, from, to } => {
                let body_at = row.position + HEAD as u64;
                let head = Bytes::copy_from_slice(&row.head);
                let within = |at: u64| bytes_in(row.position, at).min(HEAD);
                let mut pieces = vec![head.slice(within(from)..within(to))];
                if to > body_at {
                    let from = from.max(body_at);
                    pieces.push(self.body(row, from - body_at, bytes_in(from, to)).await?);
                }
                Ok(pieces)
            }
        }
    }

    /// Bytes of a body whose entry is in memory.
    fn cached(&self, row: &BodyRef, from: u64, len: usize) -> Option<Bytes> {
        let (index, term) = row.entry();
        let payload = self.entries.as_ref()?.cached_payload(index, term)?;
        let from = usize::try_from(u64::from(row.in_payload) + from).ok()?;
        let to = from.checked_add(len).filter(|to| *to <= payload.len())?;
        Some(payload.slice(from..to))
    }

    /// Reads part of a body. Missing bytes read as zeros and fail the checksum, so that only this
    /// frame counts as damaged.
    async fn body(&self, row: &BodyRef, from: u64, len: usize) -> io::Result<Bytes> {
        if let Some(body) = self.cached(row, from, len) {
            return Ok(body);
        }
        let path = Companion::Link(row.file).path(&self.stem);
        let context = &self.context;
        context.stats.uncached_bytes.add(len as u64);
        let _turn = context.linked_reads.acquire().await;
        let room = (context.settings.open_files as usize).saturating_sub(context.segment_handles());
        let read = match context.linked.open(context.disk.as_ref(), row.file, &path, room).await {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                // The next reference to this file needs a new link.
                self.references.unlinked(row.file);
                Bytes::new()
            }
            file => file?.read_at(u64::from(row.at) + from, len).await?,
        };
        if read.len() == len {
            return Ok(read);
        }
        let mut padded = BytesMut::from(&read[..]);
        padded.resize(len, 0);
        Ok(padded.freeze())
    }
}

fn bytes_in(from: u64, to: u64) -> usize {
    usize::try_from(to.saturating_sub(from)).unwrap_or(usize::MAX)
}

/// Splits a range of a segment into parts that each lie in one file.
fn parts(rows: &[BodyRef], from: u64, to: u64) -> Vec<Part<'_>> {
    let (mut parts, mut at) = (Vec::with_capacity(2 * rows.len() + 1), from);
    for row in rows {
        if at < row.position {
            parts.push(Part::Own { from: at, to: row.position });
        }
        let end = row.end().min(to);
        parts.push(Part::Frame { row, from: at.max(row.position), to: end });
        at = end;
    }
    if at < to {
        parts.push(Part::Own { from: at, to });
    }
    parts
}

#[async_trait]
impl DiskFile for SegmentFile {
    async fn len(&self) -> io::Result<u64> {
        self.log.len().await
    }

    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        let to = offset.saturating_add(len as u64);
        let mut referred = self.references_through(offset, to).await?;
        referred.retain(|row| row.position < to);
        if referred.is_empty() {
            return self.log.read_at(offset, len).await;
        }
        // Read the parts concurrently: each body may cost a disk access.
        let read = parts(&referred, offset, to).into_iter().map(|part| self.part(part));
        let mut whole = BytesMut::with_capacity(len);
        for piece in try_join_all(read).await?.into_iter().flatten() {
            whole.extend_from_slice(&piece);
        }
        Ok(whole.freeze())
    }

    async fn write_at(&self, offset: u64, data: Vec<Bytes>) -> io::Result<()> {
        self.log.write_at(offset, data).await
    }

    async fn write_blocks(&self, offset: u64, data: AlignedBuf) -> (io::Result<()>, AlignedBuf) {
        self.log.write_blocks(offset, data).await
    }

    async fn set_len(&self, len: u64) -> io::Result<()> {
        self.log.set_len(len).await
    }

    async fn allocate(&self, len: u64) -> io::Result<Allocation> {
        self.log.allocate(len).await
    }

    async fn sync(&self) -> io::Result<()> {
        if self.references.rows() > 0 {
            match self.written_rows.get() {
                Some(rows) => rows.sync().await?,
                None => self.rows().await?.sync().await?,
            }
        }
        self.log.sync().await
    }

    async fn evict_before(&self, end: u64) {
        self.log.evict_before(end).await;
    }
}
