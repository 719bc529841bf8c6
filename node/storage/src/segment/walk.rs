//! Reads a segment file frame by frame and verifies each one, for checks, pulls and repair. Never
//! decides how a flaw is handled, and never changes a file.

use std::sync::Arc;

use bytes::Bytes;
use waymark_node_state::FRAME_OVERHEAD;

use super::frame::{BatchSpan, Decoded, Head, batch_len, decode};
use super::key::SegmentKey;
use super::reader::left;
use crate::disk::DiskFile;

/// Corruption found in a segment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Flaw {
    pub(super) position: u64,
    /// The end of the damaged frame, if its head is intact.
    pub(super) end: Option<u64>,
    /// The offset expected at `position`, if known.
    pub(super) offset: Option<i64>,
    pub(super) what: String,
}

/// A run of frames in a file.
#[derive(Debug, Clone, Copy)]
pub(super) struct FrameRun {
    /// Start of the run, at a frame boundary.
    pub(super) from: u64,
    /// Exclusive end of the run, at a frame boundary.
    pub(super) to: u64,
    /// The offset at `from`, if it is known.
    pub(super) first: Option<i64>,
    /// The segment's generation. No frame of it has a lower index.
    pub(super) generation: u64,
}

impl FrameRun {
    /// Returns the run of a segment's first `bytes` bytes.
    pub(super) fn whole(key: SegmentKey, bytes: u64) -> Self {
        Self { from: 0, to: bytes, first: Some(key.base), generation: key.generation }
    }
}

/// A verified frame with its raw bytes.
#[derive(Debug)]
pub(super) struct Framed {
    pub(super) position: u64,
    pub(super) location: BatchSpan,
    pub(super) bytes: Bytes,
}

/// The result of one step of the reader.
#[derive(Debug)]
pub(super) enum FrameStep {
    Frame(Framed),
    /// Ends the walk, because the start of the next frame is unknown.
    Flaw(Flaw),
    End,
}

/// Walks through a run.
#[derive(Debug)]
pub(super) struct FrameReader {
    file: Arc<dyn DiskFile>,
    /// Position of the next frame.
    position: u64,
    to: u64,
    expected: Option<i64>,
    generation: u64,
    /// Bytes per read, unless a frame is larger.
    look: usize,
    /// Buffered bytes, starting at `position`.
    window: Bytes,
}

/// Describes an intact frame of a segment that compaction has replaced: a misdirected write.
pub(super) const OLDER_GENERATION: &str = "a frame that is older than its segment";

/// Describes a frame with a valid checksum but an unexpected offset: a misdirected write.
pub(super) fn astray(found: i64, expected: i64) -> String {
    format!("expected offset {expected}, found {found}")
}

impl FrameReader {
    pub(super) fn new(file: Arc<dyn DiskFile>, run: FrameRun, look: usize) -> Self {
        let FrameRun { from, to, first, generation } = run;
        Self { file, position: from, to, expected: first, generation, look, window: Bytes::new() }
    }

    /// Returns the current byte position, and the offset there if known.
    pub(super) fn location(&self) -> (u64, Option<i64>) {
        (self.position, self.expected)
    }

    /// Sets the size of later reads. A larger frame is still read whole.
    pub(super) fn look_for(&mut self, bytes: usize) {
        self.look = bytes;
    }

    /// The length of the next batch, if its frame's header was read already: a reader without room
    /// for it need not fetch the rest. The length is not verified, so it may only end a read.
    pub(super) fn next_batch_len(&self) -> Option<usize> {
        batch_len(self.window.get(FRAME_OVERHEAD..)?)
    }

    pub(super) async fn step(&mut self) -> std::io::Result<FrameStep> {
        while self.position < self.to {
            let left = left(self.position, self.to);
            let need = match decode(&self.window) {
                Decoded::Whole(stored) if stored.index < self.generation => {
                    return Ok(self.flaw(OLDER_GENERATION));
                }
                Decoded::Whole(stored) => {
                    let (len, location) = (stored.len, stored.location);
                    return Ok(self.pass(len, location));
                }
                Decoded::Damaged(what) => return Ok(self.flaw(what)),
                Decoded::Short(need) if need > left => {
                    return Ok(self.flaw("it ends inside a frame"));
                }
                Decoded::Short(need) => need,
            };
            let asked = need.max(self.look).min(left);
            self.window = self.file.read_at(self.position, asked).await?;
            if self.window.len() < need {
                return Ok(self.flaw("it is shorter than what was written"));
            }
        }
        Ok(FrameStep::End)
    }

    fn pass(&mut self, len: usize, location: BatchSpan) -> FrameStep {
        if let Some(expected) = self.expected.filter(|expected| *expected != location.base_offset) {
            return self.flaw(&astray(location.base_offset, expected));
        }
        let (position, bytes) = (self.position, self.window.split_to(len));
        self.position += len as u64;
        self.expected = Some(location.next_offset);
        FrameStep::Frame(Framed { position, location, bytes })
    }

    fn flaw(&self, what: &str) -> FrameStep {
        let sound = Head::read(&self.window).ok();
        let end = sound.map(|head| self.position + head.len).filter(|end| *end <= self.to);
        let (position, offset) = (self.position, self.expected);
        FrameStep::Flaw(Flaw { position, end, offset, what: what.to_owned() })
    }
}
