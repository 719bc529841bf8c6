//! Finds where the intact frames resume after a flaw, so that a damaged range includes no intact
//! batch, and the batches after it can be read while it awaits repair. Never changes a file.
//!
//! A valid checksum does not prove that a frame belongs where it was found, because a record's
//! value or a misdirected write can contain frames too. A frame therefore counts only if the frames
//! from there on lead, without a gap, to a position and an offset that the index already knows.

use std::sync::Arc;

use waymark_macros::boxed;
use waymark_node_base::coverage_marks::mark;

use super::frame::{HEAD, Head, find_head};
use super::key::SegmentKey;
use super::partition::Mark;
use super::reader::left;
use super::replica::ReplicaStore;
use super::walk::{FrameReader, FrameRun, FrameStep};
use crate::disk::{DiskFile, OpenMode};
use crate::shard_store::DamagedRange;

/// Bytes per read. The search skips as many after a read that fails.
const READ_BYTES: usize = 256 << 10;

impl ReplicaStore {
    /// Narrows each new damaged range of a segment to the frames that cannot be trusted. Until
    /// then, a range extends to the next indexed batch, which after a restart may be the end of the
    /// segment.
    #[boxed]
    pub async fn narrow_damage(&self, key: SegmentKey) {
        let ranges = self.known().damaged.get(&key).cloned().unwrap_or_default();
        for range in ranges {
            let Some((before, known)) = self.marks_around(key, range.from_byte) else { continue };
            let Ok(file) = self.open_segment(key, OpenMode::Read).await else { return };
            let search = FrameSearch { file, generation: key.generation, known };
            let flaw = search.last_reached(before, range.from_byte).await;
            self.note_resumption(range, flaw, search.resumption(flaw).await);
        }
    }

    /// Returns the indexed batches before and after a flaw, unless its range is narrowed already.
    fn marks_around(&self, key: SegmentKey, position: u64) -> Option<(Mark, Mark)> {
        let known = self.known();
        let segment = known.segment(key).filter(|segment| !segment.resumes_after(position))?;
        let mark = |(position, offset)| Mark { offset, position };
        Some((mark(segment.begin_at_or_before(position)), mark(segment.begin_after(position))))
    }

    /// Replaces `range`, and any other report of the same frames, with the narrowed range.
    fn note_resumption(&self, range: DamagedRange, flaw: Mark, resumption: Mark) {
        let (key, bytes) = (range.segment(), flaw.position..resumption.position);
        let mut known = self.known();
        let Some(segment) = known.segment_mut(key) else { return };
        if !bytes.contains(&range.from_byte) || bytes.end > segment.written {
            return;
        }
        segment.resume_at(flaw.position, resumption);
        if resumption.offset < range.offsets.1 {
            mark!("damage-narrowed");
        }
        if let Some(ranges) = known.damaged.get_mut(&key) {
            ranges.retain(|other| !bytes.contains(&other.from_byte));
            let (from_byte, to_byte) = (bytes.start, bytes.end);
            let offsets = (flaw.offset, resumption.offset);
            ranges.push(DamagedRange { from_byte, to_byte, offsets, ..range });
        }
    }
}

/// A search in one segment, which ends at a known batch or at the end of the file.
struct FrameSearch {
    file: Arc<dyn DiskFile>,
    generation: u64,
    known: Mark,
}

impl FrameSearch {
    fn frames(&self, from: Mark, to: u64) -> FrameReader {
        let (first, generation) = (Some(from.offset), self.generation);
        let run = FrameRun { from: from.position, to, first, generation };
        FrameReader::new(Arc::clone(&self.file), run, READ_BYTES)
    }

    /// Returns the end of the intact frames that begin at `from` and end no later than byte `to`.
    async fn last_reached(&self, from: Mark, to: u64) -> Mark {
        let mut frames = self.frames(from, to);
        while let Ok(FrameStep::Frame(_)) = frames.step().await {}
        let (position, offset) = frames.location();
        Mark { offset: offset.unwrap_or(from.offset), position }
    }

    /// Returns the first frame after `flaw` that leads to the known batch, or else that batch.
    async fn resumption(&self, flaw: Mark) -> Mark {
        let mut from = self.end_of(flaw).await.unwrap_or(flaw.position + 1);
        while let Some(candidate) = self.next_head(from).await {
            from = candidate.position + 1;
            if candidate.offset > flaw.offset {
                match self.follow(candidate).await {
                    Ok(()) => return candidate,
                    Err(dead_end) => from = from.max(dead_end),
                }
            }
        }
        self.known
    }

    /// Follows the frames from `start` to the known batch, or returns the position at which they
    /// break off. An intact head is enough to step over a later frame whose body is corrupt.
    async fn follow(&self, mut start: Mark) -> Result<(), u64> {
        loop {
            let reached = self.last_reached(start, self.known.position).await;
            if reached == self.known {
                return Ok(());
            }
            let end = self.end_of(reached).await.ok_or(reached.position)?;
            if end == self.known.position && reached.offset < self.known.offset {
                return Ok(());
            }
            let next = self.head_at(end).await.filter(|head| head.base_offset > reached.offset);
            start = Mark { offset: next.ok_or(end)?.base_offset, position: end };
        }
    }

    /// Returns the end of a frame, if its head is intact and has the expected offset.
    async fn end_of(&self, frame: Mark) -> Option<u64> {
        let head = self.head_at(frame.position).await?;
        let end = frame.position + head.len;
        (head.base_offset == frame.offset && end <= self.known.position).then_some(end)
    }

    async fn head_at(&self, position: u64) -> Option<Head> {
        let len = left(position, self.known.position).min(HEAD);
        Head::read(&self.file.read_at(position, len).await.ok()?).ok()
    }

    /// Returns the first intact head at or after byte `from`.
    async fn next_head(&self, mut from: u64) -> Option<Mark> {
        while from < self.known.position {
            // Reads overlap, so that each head lies completely in one of them.
            let len = left(from, self.known.position).min(READ_BYTES + HEAD);
            let bytes = self.file.read_at(from, len).await.unwrap_or_default();
            if let Some((at, head)) = find_head(&bytes) {
                return Some(Mark { offset: head.base_offset, position: from + at as u64 });
            }
            from += READ_BYTES as u64;
        }
        None
    }
}
