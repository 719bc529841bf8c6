//! Reads a segment file frame by frame, each one verified before the next: for checks, for those
//! who pull, and for repair. Never decides what a flaw means, and never changes a file.

use std::sync::Arc;

use bytes::Bytes;

use super::frame::{BatchSpan, Decoded, Head, batch_len, decode};
use super::reader::left;
use crate::state::FRAME_OVERHEAD;
use crate::storage::disk::DiskFile;

/// What is not as it was written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Flaw {
    pub(super) position: u64,
    /// The byte after it, if what stands there still says where its frame ends.
    pub(super) end: Option<u64>,
    /// The offset that must stand there, if it is known.
    pub(super) offset: Option<i64>,
    pub(super) what: String,
}

/// A run of frames in a file.
#[derive(Debug, Clone, Copy)]
pub(super) struct FrameRun {
    /// Its first byte, where a frame begins.
    pub(super) from: u64,
    /// The byte after its last one, where a frame ends.
    pub(super) to: u64,
    /// The offset at `from`, if it is known.
    pub(super) first: Option<i64>,
}

/// A frame as it stands in the file.
#[derive(Debug)]
pub(super) struct Framed {
    pub(super) position: u64,
    pub(super) location: BatchSpan,
    pub(super) bytes: Bytes,
}

/// What the next step met.
#[derive(Debug)]
pub(super) enum FrameStep {
    Frame(Framed),
    /// The walk goes no further: what follows has no known beginning.
    Flaw(Flaw),
    End,
}

/// Walks through a run.
#[derive(Debug)]
pub(super) struct FrameReader {
    file: Arc<dyn DiskFile>,
    /// Where the next frame begins.
    position: u64,
    to: u64,
    expected: Option<i64>,
    /// Bytes of one look, unless a frame has more.
    look: usize,
    /// What was read from `position` on.
    window: Bytes,
}

/// A frame that stands where another offset belongs, though its checksum is right: a write that
/// went astray.
pub(super) fn astray(found: i64, expected: i64) -> String {
    format!("offset {found} stands where {expected} must")
}

impl FrameReader {
    pub(super) fn new(file: Arc<dyn DiskFile>, run: FrameRun, look: usize) -> Self {
        let FrameRun { from, to, first } = run;
        Self { file, position: from, to, expected: first, look, window: Bytes::new() }
    }

    /// Where it stands: the byte, and the offset if it is known.
    pub(super) fn location(&self) -> (u64, Option<i64>) {
        (self.position, self.expected)
    }

    /// How much the next looks read, unless a frame has more.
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
        if let Some(expected) = self.expected.filter(|it| *it != location.base_offset) {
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
