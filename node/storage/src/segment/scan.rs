//! Reads all batches of a segment in order, with their append times, for compaction and uploads.
//! Verifies every frame, and that none is missing.

use std::sync::Arc;

use bytes::Bytes;
use waymark_node_state::FRAME_OVERHEAD;
use waymark_node_state::compaction::RewrittenBatch;

use super::frame::{Head, is_filler};
use super::key::SegmentKey;
use super::replica::{ReplicaStore, io_error};
use super::walk::{Flaw, FrameReader, FrameRun, FrameStep, astray};
use crate::shard_store::StoreError;

/// Bytes per read.
const READ_BYTES: usize = 256 << 10;

/// A pass over one segment.
#[derive(Debug)]
pub struct SegmentScan {
    replica: Arc<ReplicaStore>,
    key: SegmentKey,
    frames: FrameReader,
    /// The offset at which the segment must end.
    next: i64,
}

impl ReplicaStore {
    /// Begins to read a segment, up to its present end.
    ///
    /// # Errors
    /// If the segment is gone, or on an I/O error.
    pub async fn scan(self: &Arc<Self>, key: SegmentKey) -> Result<SegmentScan, StoreError> {
        let extent = self.known().segment(key).map(|segment| (segment.bytes, segment.next));
        let (bytes, next) = extent.ok_or(StoreError::NoPartition(key.at))?;
        self.write_all_of(key).await?;
        let file = self.file_of_written(key).await?;
        let frames = FrameReader::new(file, FrameRun::whole(key, bytes), READ_BYTES);
        Ok(SegmentScan { replica: Arc::clone(self), key, frames, next })
    }
}

impl SegmentScan {
    /// Returns the next batch that is no filler, or `None` at the end of the segment.
    ///
    /// # Errors
    /// On damage, which is then repaired in the background, or on an I/O error.
    pub async fn next_batch(&mut self) -> Result<Option<RewrittenBatch>, StoreError> {
        while let Some(frame) = self.next_frame().await? {
            let batch = frame.slice(FRAME_OVERHEAD..);
            if !is_filler(std::slice::from_ref(&batch)) {
                let append_time_ms = Head::read(&frame).map_or(0, |head| head.append_time_ms);
                return Ok(Some(RewrittenBatch { append_time_ms, batch }));
            }
        }
        Ok(None)
    }

    pub(super) async fn next_frame(&mut self) -> Result<Option<Bytes>, StoreError> {
        let step = self.frames.step().await;
        let flaw = match step.map_err(|error| io_error(&self.replica.path(self.key))(error))? {
            FrameStep::Frame(frame) => return Ok(Some(frame.bytes)),
            FrameStep::Flaw(flaw) => flaw,
            FrameStep::End => match self.frames.location() {
                (position, Some(found)) if found != self.next => {
                    Flaw { position, end: None, offset: None, what: astray(found, self.next) }
                }
                _ => return Ok(None),
            },
        };
        Err(self.replica.met(self.key, flaw))
    }
}
