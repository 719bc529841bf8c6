//! Reads through a range of offsets: for the first batch at a time, or for a digest of all batches.

use bytes::Bytes;
use tokio::task::yield_now;
use waymark_macros::boxed;
use waymark_proto::ids::TopicPartition;

use super::frame::{BatchSpan, batch_len};
use super::reader::STEP;
use super::replica::ReplicaStore;
use crate::digest::Digest;
use crate::shard_store::{SegmentInfo, StoreError};

/// A digest yields to other tasks, above all heartbeats, after this many bytes: about a tenth of a
/// millisecond.
const TURN: usize = 64 << 10;

impl ReplicaStore {
    /// The first batch (in offset order) with an offset in `from..to` that may hold a record with
    /// timestamp ≥ `time_ms`: its bytes, as stored; it may begin below `from`. `None` when there is
    /// none.
    ///
    /// # Errors
    /// On damage.
    #[boxed]
    pub async fn batch_at_time(
        &self,
        at: TopicPartition,
        time_ms: i64,
        from: i64,
        to: i64,
    ) -> Result<Option<Bytes>, StoreError> {
        let segments = self.segments(at);
        let may_hold =
            |info: &&SegmentInfo| info.next_offset > from && info.max_timestamp >= time_ms;
        for segment in segments.iter().filter(may_hold) {
            let mut offset = segment.base_offset.max(from);
            let end = segment.next_offset.min(to);
            while offset < end {
                let read = self.read(at, offset, end, STEP).await?;
                let late = batches(&read.bytes).find(|batch| {
                    BatchSpan::of(batch).is_some_and(|location| location.max_timestamp >= time_ms)
                });
                if late.is_some() {
                    return Ok(late);
                }
                offset = if read.bytes.is_empty() { end } else { read.next_offset };
            }
        }
        Ok(None)
    }

    /// A digest of the batches in `from..to` (both at batch boundaries or clipped to whole batches
    /// inside), as stored (S21).
    ///
    /// # Errors
    /// On damage, or if the range is not fully stored.
    #[boxed]
    pub async fn digest(
        &self,
        at: TopicPartition,
        from: i64,
        to: i64,
    ) -> Result<[u8; 16], StoreError> {
        // Never digest a partial range: a lagging replica would appear to have diverged.
        if from < to {
            self.locate(at, to)?;
        }
        let (mut digest, mut offset, mut in_turn) = (Digest::default(), from, 0);
        while offset < to {
            let read = self.read(at, offset, to, STEP).await?;
            for batch in batches(&read.bytes) {
                let inside = BatchSpan::of(&batch).is_some_and(|location| {
                    location.base_offset >= from && location.next_offset <= to
                });
                if !inside {
                    continue;
                }
                digest.add(&batch);
                in_turn += batch.len();
                if in_turn >= TURN {
                    in_turn = 0;
                    yield_now().await;
                }
            }
            if read.next_offset <= offset {
                break;
            }
            offset = read.next_offset;
        }
        Ok(digest.finish())
    }

    /// Returns the highest generation of the segments that end above `from`. Every swap there
    /// raises it, so replicas have the same bytes only while they agree on it.
    #[must_use]
    pub fn newest_generation(&self, at: TopicPartition, from: i64) -> u64 {
        let above = self.segments(at).into_iter().filter(|segment| segment.next_offset > from);
        above.map(|segment| segment.generation).max().unwrap_or(0)
    }
}

/// Splits a buffer into whole batches.
fn batches(bytes: &Bytes) -> impl Iterator<Item = Bytes> + '_ {
    let mut from = 0;
    std::iter::from_fn(move || {
        let len = batch_len(&bytes[from..])?;
        let batch = bytes.get(from..from + len)?;
        from += len;
        Some(bytes.slice_ref(batch))
    })
}
