//! Serves segment bytes to a pulling follower. Verifies each frame first, so that local damage
//! never spreads (G6). Never decides which follower gets which range.

use std::sync::atomic::Ordering;

use bytes::{Bytes, BytesMut};
use waymark_macros::boxed;

use super::key::SegmentKey;
use super::replica::{ReplicaStore, io_error};
use super::walk::{FrameReader, FrameRun, FrameStep};
use crate::disk::{DiskFile as _, OpenMode};
use crate::shard_store::StoreError;

/// Bytes per read: one message of a pull.
const READ_BYTES: usize = 256 << 10;
/// Maximum number of files whose last served position is cached. After an eviction, the position is
/// found by scanning again.
const REMEMBERED: usize = 256;

/// The position of a frame, and its offset if known.
pub(super) type Begin = (u64, Option<i64>);

impl ReplicaStore {
    /// Serves a follower's pull: returns up to `most` verified bytes of a segment, starting at
    /// `from`. The range need not align with frames.
    ///
    /// # Errors
    /// If the segment is gone or the range is damaged.
    #[boxed]
    pub async fn read_segment(
        &self,
        key: SegmentKey,
        from: u64,
        most: usize,
    ) -> Result<Bytes, StoreError> {
        self.served.fetch_add(most as u64, Ordering::Relaxed);
        let path = self.path(key);
        let opened = self.file(key, OpenMode::Read).await;
        let file = match opened {
            Err(error) if error.is_missing_file() && self.written(key) > 0 => {
                return Err(self.missing_file(key));
            }
            opened => opened?,
        };
        let there = file.len().await.map_err(io_error(&path))?;
        // Bytes beyond `written` belong to a pull or a write in progress, not to the segment.
        let to = Some(self.written(key)).filter(|written| *written > 0).unwrap_or(there);
        let (begin, first) = self.given_before(key, from);
        let mut walk = FrameReader::new(
            file,
            FrameRun { from: begin, to, first, generation: key.generation },
            READ_BYTES.min(most.max(1)),
        );
        let mut given = BytesMut::new();
        loop {
            match walk.step().await.map_err(io_error(&path))? {
                FrameStep::Frame(frame) => {
                    let skipped = usize::try_from(from.saturating_sub(frame.position));
                    let part =
                        skipped.ok().and_then(|start| frame.bytes.get(start..)).unwrap_or(&[]);
                    if part.is_empty() {
                        continue;
                    }
                    if given.is_empty() {
                        given.extend_from_slice(&part[..part.len().min(most)]);
                    } else if given.len() + part.len() > most {
                        break;
                    } else {
                        given.extend_from_slice(part);
                    }
                    let position = frame.position + frame.bytes.len() as u64;
                    if from + given.len() as u64 != position {
                        // The frame is larger than a message, so the next request starts inside it.
                        self.gave(key, (frame.position, Some(frame.location.base_offset)));
                        return Ok(given.freeze());
                    }
                    self.gave(key, walk.location());
                }
                FrameStep::Flaw(flaw) if given.is_empty() => return Err(self.met(key, flaw)),
                FrameStep::Flaw(_) | FrameStep::End => break,
            }
        }
        Ok(given.freeze())
    }

    /// Returns the nearest known frame start at or before `position`.
    fn given_before(&self, key: SegmentKey, position: u64) -> Begin {
        let known = self.known();
        let given = known.given.get(&key).copied().filter(|begin| begin.0 <= position);
        let segment = known.segment(key);
        let marked = segment.map(|segment| segment.begin_at_or_before(position));
        let marked = marked.map_or((0, Some(key.base)), |(byte, offset)| (byte, Some(offset)));
        given.filter(|begin| begin.0 > marked.0).unwrap_or(marked)
    }

    fn gave(&self, key: SegmentKey, location: Begin) {
        let given = &mut self.known().given;
        if given.len() >= REMEMBERED && !given.contains_key(&key) {
            given.clear();
        }
        given.insert(key, location);
    }
}
