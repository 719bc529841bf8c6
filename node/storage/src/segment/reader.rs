//! Reads whole batches from an offset, verifying each frame's checksum before its batch is returned
//! (G6). Never changes a file.

use std::sync::Arc;

use bytes::Bytes;
use waymark_macros::boxed;
use waymark_node_base::mutants;
use waymark_node_state::FRAME_OVERHEAD;
use waymark_proto::ids::TopicPartition;

use super::body_ref::BodyRef;
use super::frame::{BatchSpan, Head, SegmentFrame, is_filler, verify_split};
use super::key::SegmentKey;
use super::replica::{ReplicaStore, io_error};
use super::segment_file::SegmentFile;
use super::walk::{Flaw, FrameReader, FrameRun, FrameStep};
use crate::disk::{DiskFile, OpenMode};
use crate::pieces::Pieces;
use crate::shard_store::{ReadBatches, StoreError};

/// Minimum size of a file read.
const READ_BYTES: usize = 64 << 10;
/// Bytes of one step through a range.
pub(super) const STEP: usize = 1 << 20;

/// The source from which a read continues.
pub(super) enum ReadPosition {
    /// In memory: all pending frames from the offset on.
    Waiting(Vec<SegmentFrame>),
    /// In a file.
    Written(Stretch),
}

/// A byte range of a segment. The batch at `from` has the base offset `offset`.
#[derive(Clone, Copy)]
pub(super) struct Stretch {
    pub(super) key: SegmentKey,
    pub(super) offset: i64,
    pub(super) from: u64,
    pub(super) to: u64,
}

impl Stretch {
    /// Returns the offsets of a referenced frame if it is intact and the first of this range.
    fn verify_first(&self, row: &BodyRef, body: &[u8]) -> Option<BatchSpan> {
        let location = verify_split(&row.head, body)?;
        let is_first = row.position == self.from && location.base_offset == self.offset;
        (is_first && row.end() <= self.to).then_some(location)
    }
}

/// The batches that a read has found, as slices of the buffers in which they lie.
pub(super) struct Gathered {
    pub(super) pieces: Pieces,
    /// The offset that the read has reached.
    pub(super) next: i64,
    /// The end of the last batch taken. The reader goes on there, and not after the fillers that
    /// follow: they may cover the start of a leader epoch that it has not seen.
    pub(super) taken_to: i64,
    limit: i64,
    most: usize,
}

impl Gathered {
    pub(super) fn new(offset: i64, limit: i64, most: usize) -> Self {
        Self { pieces: Pieces::default(), next: offset, taken_to: offset, limit, most }
    }

    /// Adds a batch if it is in range and fits. Returns `false` when the read is complete.
    pub(super) fn take(&mut self, location: BatchSpan, pieces: &[Bytes]) -> bool {
        if location.next_offset <= self.next {
            return true;
        }
        if is_filler(pieces) && !mutants::planted!("filler-served") {
            self.next = location.next_offset;
            return self.next < self.limit;
        }
        let len = pieces.iter().map(Bytes::len).sum();
        if !self.has_room_for(len) || location.base_offset >= self.limit {
            return false;
        }
        pieces.iter().for_each(|piece| self.pieces.push(piece.clone()));
        (self.next, self.taken_to) = (location.next_offset, location.next_offset);
        self.next < self.limit
    }

    /// The first batch fits whatever its size.
    fn has_room_for(&self, batch_len: usize) -> bool {
        self.pieces.is_empty() || batch_len <= self.room()
    }

    fn room(&self) -> usize {
        self.most.saturating_sub(self.pieces.len())
    }

    /// Whether a read that has reached byte `from` is sure to need a referenced frame.
    fn needs(&self, row: &BodyRef, from: u64) -> bool {
        if row.position <= from {
            return self.has_room_for(row.batch_len());
        }
        left(from, row.end()) <= self.room()
            && Head::read(&row.head).is_ok_and(|head| head.base_offset < self.limit)
    }
}

impl ReplicaStore {
    /// Reads whole batches from `offset` up to `limit`: always the first batch, then as many as fit
    /// in `most` bytes. Verifies every frame it returns. The result is empty if no record lies
    /// between the two. It ends before any damage.
    ///
    /// # Errors
    /// If the first batch is damaged, or if the offset is outside the stored range.
    pub async fn read(
        &self,
        at: TopicPartition,
        offset: i64,
        limit: i64,
        most: usize,
    ) -> Result<ReadBatches, StoreError> {
        let ReadBatches { bytes, next_offset } = self.read_pieces(at, offset, limit, most).await?;
        Ok(ReadBatches { bytes: bytes.join(), next_offset })
    }

    /// Like [`Self::read`], but leaves the batches in the buffers in which they were read.
    ///
    /// # Errors
    /// If the first batch is damaged, or if the offset is outside the stored range.
    pub async fn read_pieces(
        &self,
        at: TopicPartition,
        offset: i64,
        limit: i64,
        most: usize,
    ) -> Result<ReadBatches<Pieces>, StoreError> {
        let mut gathered = Gathered::new(offset, limit, most);
        let mut more = offset < limit;
        while more {
            more = match self.locate(at, gathered.next)? {
                None => false,
                Some(ReadPosition::Waiting(frames)) => frames.iter().all(|frame| {
                    let location = BatchSpan {
                        base_offset: frame.0.base_offset,
                        next_offset: frame.0.next_offset,
                        max_timestamp: frame.0.max_timestamp,
                    };
                    let stamp = Bytes::copy_from_slice(&frame.0.stamp);
                    gathered.take(location, &[stamp, frame.0.body.clone()])
                }),
                Some(ReadPosition::Written(stretch)) => {
                    let before = gathered.next;
                    let outcome = self.read_file(stretch, &mut gathered).await;
                    if outcome.is_err() && self.has_moved(before, stretch.key)? {
                        continue;
                    }
                    let is_damaged = matches!(outcome, Err(StoreError::Damaged { .. }));
                    if is_damaged && !gathered.pieces.is_empty() {
                        // The next read begins at the damage, and reports it.
                        break;
                    }
                    let goes_on = outcome?;
                    if goes_on && gathered.next == before {
                        let what = format!("offset {before} is not at its expected position");
                        let (position, offset) = (stretch.from, Some(stretch.offset));
                        let flaw = Flaw { position, end: None, offset, what };
                        return Err(self.met(stretch.key, flaw));
                    }
                    goes_on
                }
            };
        }
        Ok(ReadBatches { next_offset: gathered.taken_to, bytes: gathered.pieces })
    }

    /// Returns whether compaction has replaced the segment in which an offset was located. Fails if
    /// the log start has passed the offset. Either may remove a file under a reader.
    pub(super) fn has_moved(&self, offset: i64, from: SegmentKey) -> Result<bool, StoreError> {
        self.locate(from.at, offset)?;
        let known = self.known();
        let now = known.partitions.get(&from.at).and_then(|partition| partition.holding(offset));
        Ok(now.is_some_and(|segment| segment.key(from.at) != from))
    }

    /// Locates an offset. Returns `None` at the end of the partition.
    pub(super) fn locate(
        &self,
        at: TopicPartition,
        offset: i64,
    ) -> Result<Option<ReadPosition>, StoreError> {
        let known = self.known();
        let Some(partition) = known.partitions.get(&at) else {
            return Err(StoreError::NoPartition(at));
        };
        let (start, end) = partition.extent();
        if offset < start || offset > end {
            return Err(StoreError::OutOfRange { offset, start, end });
        }
        let Some(segment) = partition.holding(offset) else { return Ok(None) };
        let waits = segment.pending.front().is_some_and(|frame| frame.0.base_offset <= offset);
        if waits {
            let from = segment.pending.partition_point(|frame| frame.0.next_offset <= offset);
            return Ok(Some(ReadPosition::Waiting(
                segment.pending.range(from..).cloned().collect(),
            )));
        }
        let (offset, from) = segment.begin_before(offset);
        let key = segment.key(at);
        let stretch = Stretch { key, offset, from, to: segment.written };
        Ok(Some(ReadPosition::Written(stretch)))
    }

    /// Continues a read in a segment, taking each referenced body as a buffer of its own. Returns
    /// `false` when the read is complete.
    #[boxed]
    async fn read_file(
        &self,
        mut rest: Stretch,
        gathered: &mut Gathered,
    ) -> Result<bool, StoreError> {
        let Stretch { key, to, .. } = rest;
        let (file, path) = (self.file_of_written(key).await?, self.path(key));
        while rest.from < to {
            let ahead = rest.from + gathered.room().min(STEP) as u64;
            let mut rows =
                file.references_through(rest.from, ahead).await.map_err(io_error(&path))?;
            rows.retain(|row| row.position < to);
            if rows.is_empty() {
                return self.read_frames(file.own(), &mut rest, to, gathered).await;
            }
            let needed = rows.iter().take_while(|row| gathered.needs(row, rest.from)).count();
            let bodies = file.bodies(&rows[..needed]).await.map_err(io_error(&path))?;
            let mut bodies = bodies.into_iter();
            for row in &rows {
                let is_reached = rest.from >= row.position
                    || self.read_frames(file.own(), &mut rest, row.position, gathered).await?;
                if !is_reached || !gathered.has_room_for(row.batch_len()) {
                    return Ok(false);
                }
                let Some(body) = bodies.next() else { break };
                let Some(location) = rest.verify_first(row, &body) else {
                    // The frame reader finds the extent and the cause of the damage.
                    return self.read_frames(file, &mut rest, to, gathered).await;
                };
                (rest.offset, rest.from) = (location.next_offset, row.end());
                self.saw(key, location.base_offset, row.position);
                if rest.from < to {
                    // Otherwise the next read of an unindexed segment would begin with this body.
                    self.saw(key, rest.offset, rest.from);
                }
                let stamp = Bytes::copy_from_slice(&row.head[FRAME_OVERHEAD..]);
                if !gathered.take(location, &[stamp, body]) {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Reads contiguous frames and advances `rest`, up to byte `to`. Returns `false` when the read
    /// is complete.
    async fn read_frames(
        &self,
        file: Arc<dyn DiskFile>,
        rest: &mut Stretch,
        to: u64,
        gathered: &mut Gathered,
    ) -> Result<bool, StoreError> {
        let Stretch { key, offset, from, .. } = *rest;
        let path = self.path(key);
        let run = FrameRun { from, to, first: Some(offset), generation: key.generation };
        let mut walk = FrameReader::new(file, run, READ_BYTES);
        loop {
            if walk.next_batch_len().is_some_and(|len| !gathered.has_room_for(len)) {
                return Ok(false);
            }
            walk.look_for(gathered.room().clamp(READ_BYTES, STEP));
            match walk.step().await.map_err(io_error(&path))? {
                FrameStep::Frame(frame) => {
                    (rest.offset, rest.from) = (frame.location.next_offset, walk.location().0);
                    self.saw(key, frame.location.base_offset, frame.position);
                    if !gathered.take(frame.location, &[frame.bytes.slice(FRAME_OVERHEAD..)]) {
                        return Ok(false);
                    }
                }
                FrameStep::Flaw(flaw) => return Err(self.met(key, flaw)),
                FrameStep::End => return Ok(true),
            }
        }
    }

    /// Opens a segment that has written bytes. A missing file is recorded as damage.
    pub(super) async fn file_of_written(
        &self,
        key: SegmentKey,
    ) -> Result<Arc<SegmentFile>, StoreError> {
        match self.file(key, OpenMode::Read).await {
            Err(error) if error.is_missing_file() => Err(self.missing_file(key)),
            file => file,
        }
    }

    pub(super) fn saw(&self, key: SegmentKey, offset: i64, position: u64) {
        let mut known = self.known();
        let segment = known.segment_mut(key);
        if let Some(segment) = segment {
            segment.saw(offset, position, self.context.settings.index_interval_bytes.in_memory());
        }
    }
}

/// Returns the number of bytes from `position` to `to`.
pub(super) fn left(position: u64, to: u64) -> usize {
    usize::try_from(to.saturating_sub(position)).unwrap_or(usize::MAX)
}

pub(super) async fn read_chunk(
    file: &Arc<dyn DiskFile>,
    path: &str,
    position: u64,
    asked: usize,
) -> Result<Bytes, StoreError> {
    let bytes = file.read_at(position, asked).await.map_err(io_error(path))?;
    if bytes.is_empty() {
        let what = "it is shorter than what was written".to_owned();
        return Err(StoreError::Damaged { path: path.to_owned(), offset: position, what });
    }
    Ok(bytes)
}
