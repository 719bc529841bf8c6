//! What the move of a partition needs of its segments: every batch as it is stored, and the end of
//! a copy that may return (S39).

use std::sync::atomic::Ordering;

use waymark_macros::boxed;
use waymark_node_state::FRAME_OVERHEAD;
use waymark_node_state::compaction::RewrittenBatch;
use waymark_proto::ids::TopicPartition;

use super::frame::{Head, SegmentFrame};
use super::reader::{ReadPosition, Stretch};
use super::replica::{ReplicaStore, io_error};
use super::walk::{FrameReader, FrameRun, FrameStep};
use crate::shard_store::StoreError;

/// Bytes per read.
const READ_BYTES: usize = 256 << 10;

/// Consecutive batches of one segment, with fillers and markers.
#[derive(Debug, Default)]
pub struct StoredBatches {
    /// The batches, each with its append time.
    pub batches: Vec<RewrittenBatch>,
    /// Their size in the segment.
    pub bytes: u64,
    /// The offset after the last one.
    pub next_offset: i64,
}

impl StoredBatches {
    /// The first batch fits whatever its size.
    fn has_room(&self, frame_bytes: u64, most: u64) -> bool {
        self.batches.is_empty() || self.bytes + frame_bytes <= most
    }

    fn push(&mut self, batch: RewrittenBatch, next_offset: i64) {
        self.bytes += (FRAME_OVERHEAD + batch.batch.len()) as u64;
        self.next_offset = next_offset;
        self.batches.push(batch);
    }

    fn add_waiting(&mut self, frames: &[SegmentFrame], most: u64) {
        for frame in frames {
            if !self.has_room(frame.len(), most) {
                return;
            }
            let SegmentFrame(stored) = frame;
            let batch = [&stored.stamp[..], &stored.body].concat().into();
            let append_time_ms = stored.append_time_ms;
            self.push(RewrittenBatch { append_time_ms, batch }, stored.next_offset);
        }
    }
}

impl ReplicaStore {
    /// Reads about `most` bytes of the segment that holds an offset, from the batch that begins
    /// there. Verifies every frame.
    ///
    /// # Errors
    /// On damage, or if the offset is outside the stored range.
    #[boxed]
    pub async fn read_as_stored(
        &self,
        at: TopicPartition,
        offset: i64,
        most: u64,
    ) -> Result<StoredBatches, StoreError> {
        let mut read = StoredBatches { next_offset: offset, ..StoredBatches::default() };
        match self.locate(at, offset)? {
            None => {}
            Some(ReadPosition::Waiting(frames)) => read.add_waiting(&frames, most),
            Some(ReadPosition::Written(stretch)) => {
                self.add_written(stretch, most, &mut read).await?
            }
        }
        Ok(read)
    }

    async fn add_written(
        &self,
        Stretch { key, offset, from, to }: Stretch,
        most: u64,
        read: &mut StoredBatches,
    ) -> Result<(), StoreError> {
        let (file, path) = (self.file_of_written(key).await?, self.path(key));
        let run = FrameRun { from, to, first: Some(offset), generation: key.generation };
        let mut frames = FrameReader::new(file, run, READ_BYTES);
        loop {
            let frame = match frames.step().await.map_err(io_error(&path))? {
                FrameStep::Frame(frame) => frame,
                FrameStep::Flaw(flaw) => return Err(self.met(key, flaw)),
                FrameStep::End => return Ok(()),
            };
            self.saw(key, frame.location.base_offset, frame.position);
            if frame.location.base_offset < read.next_offset {
                continue;
            }
            if !read.has_room(frame.bytes.len() as u64, most) {
                return Ok(());
            }
            let append_time_ms = Head::read(&frame.bytes).map_or(0, |head| head.append_time_ms);
            let batch = frame.bytes.slice(FRAME_OVERHEAD..);
            read.push(RewrittenBatch { append_time_ms, batch }, frame.location.next_offset);
        }
    }

    /// Frees a hidden copy, at the entry with this index. Its files stay until a checkpoint of a
    /// later cut is durable.
    pub fn drop_copy(&self, at: TopicPartition, index: u64) {
        if let Some(partition) = self.known().partitions.get_mut(&at) {
            partition.drop_log(index);
        }
    }

    /// Returns whether a backup or a peer is reading the files of a checkpoint.
    #[must_use]
    pub fn is_held(&self) -> bool {
        self.holds.load(Ordering::SeqCst) > 0
    }
}
