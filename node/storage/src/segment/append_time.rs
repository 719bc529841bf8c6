//! Looks up a record's append time, which is stored in its frame. Skips frames using only their
//! heads, so that a lookup in each of many partitions does not read their batches. Never returns a
//! batch.

use std::sync::Arc;

use waymark_macros::boxed;
use waymark_proto::ids::TopicPartition;

use super::frame::{HEAD, Head};
use super::reader::{ReadPosition, Stretch, left, read_chunk};
use super::replica::ReplicaStore;
use super::walk::{Flaw, astray};
use crate::disk::DiskFile;
use crate::shard_store::StoreError;

/// Size of the first read: one interval of the offset index plus the following frame.
const FIRST_READ_BYTES: usize = 8 << 10;
/// Each read doubles in size up to this limit, because without an index the scan may be long.
const MAX_READ_BYTES: usize = 256 << 10;

impl ReplicaStore {
    /// Returns the time at which the record at `offset` was appended, by its leader's clock.
    /// Returns `None` at the end of the partition.
    ///
    /// # Errors
    /// On damage, or if the offset is outside the stored range.
    #[boxed]
    pub async fn append_time(
        &self,
        at: TopicPartition,
        offset: i64,
    ) -> Result<Option<i64>, StoreError> {
        let stretch = match self.locate(at, offset)? {
            None => return Ok(None),
            Some(ReadPosition::Waiting(frames)) => {
                return Ok(frames.first().map(|frame| frame.0.append_time_ms));
            }
            Some(ReadPosition::Written(stretch)) => stretch,
        };
        let found = self.append_time_in_file(stretch, offset).await;
        if found.is_err() && self.has_moved(offset, stretch.key)? {
            return Box::pin(self.append_time(at, offset)).await;
        }
        found.map_err(|error| match error {
            StoreError::Damaged { offset: position, what, .. } => {
                let flaw = Flaw { position, end: None, offset: None, what };
                self.met(stretch.key, flaw)
            }
            error => error,
        })
    }

    /// The append time of the last frame that begins at or before the offset.
    async fn append_time_in_file(
        &self,
        stretch: Stretch,
        offset: i64,
    ) -> Result<Option<i64>, StoreError> {
        let path = self.path(stretch.key);
        let file = self.file_of_written(stretch.key).await?;
        let mut window = LastRead { file, path, from: 0, bytes: bytes::Bytes::new(), asked: 0 };
        let (mut position, mut found) = (stretch.from, None);
        while position < stretch.to {
            let head = window.head(position, stretch.to).await?;
            if found.is_none() && head.base_offset != stretch.offset {
                let what = astray(head.base_offset, stretch.offset);
                return Err(window.damaged(position, what));
            }
            if head.base_offset > offset {
                break;
            }
            self.saw(stretch.key, head.base_offset, position);
            found = Some(head.append_time_ms);
            position += head.len;
        }
        Ok(found)
    }
}

/// The part of a file that was read last.
struct LastRead {
    file: Arc<dyn DiskFile>,
    path: String,
    from: u64,
    bytes: bytes::Bytes,
    /// Size of the last read request.
    asked: usize,
}

impl LastRead {
    /// Returns the head of the frame at `position`, reading the file if it is not buffered.
    async fn head(&mut self, position: u64, to: u64) -> Result<Head, StoreError> {
        let at_hand = |window: &Self| {
            let skipped = usize::try_from(position.checked_sub(window.from)?).ok()?;
            window.bytes.get(skipped..skipped.checked_add(HEAD)?).map(Head::read)
        };
        let head = match at_hand(self) {
            Some(head) => head,
            None => {
                self.asked = (2 * self.asked).clamp(FIRST_READ_BYTES, MAX_READ_BYTES);
                let asked = left(position, to).min(self.asked);
                self.bytes = read_chunk(&self.file, &self.path, position, asked).await?;
                self.from = position;
                Head::read(&self.bytes)
            }
        };
        head.map_err(|what| self.damaged(position, what.to_owned()))
    }

    fn damaged(&self, offset: u64, what: String) -> StoreError {
        StoreError::Damaged { path: self.path.clone(), offset, what }
    }
}
