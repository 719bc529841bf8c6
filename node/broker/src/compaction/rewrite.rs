//! Replaces a run of segments or bundles with its surviving batches. Fillers cover the removed
//! offsets, so that every stored batch begins where the one before it ends.

use std::collections::VecDeque;

use bytes::Bytes;
use waymark_node_state::compaction::RewrittenBatch;
use waymark_node_storage::shard_store::SegmentInfo;
use waymark_node_storage::sort::Sorted;
use waymark_proto::batch::header::ReceivedBatch;
use waymark_proto::batch::{UnpackedBatch, filler};

use super::pass::{DatedBatch, Pass, PassError};
use super::plan::CompactedLog;
use super::target::RewriteTarget;

/// The most bytes of batches in an entry, unless one batch has more. Producers' entries wait behind
/// it, so it is small.
const ENTRY_BYTES: usize = 128 << 10;

/// The batches of a new segment that are not proposed yet.
#[derive(Debug)]
struct Survivors {
    batches: VecDeque<RewrittenBatch>,
    bytes: usize,
    /// The offset after the last batch.
    next: i64,
    /// The append time of the last batch that was read.
    append_time_ms: i64,
    entry_bytes: usize,
}

/// Replaces a run of the segments of `log`, which is at `revision`. Takes the run's offsets from
/// `removed`.
pub(super) async fn rewrite(
    pass: &mut Pass<'_>,
    log: &CompactedLog,
    (run, revision): (&[SegmentInfo], u64),
    removed: &mut Sorted,
) -> Result<(), PassError> {
    let (Some(first), Some(last)) = (run.first(), run.last()) else { return Ok(()) };
    let (base, next) = (first.base_offset, last.next_offset);
    let mut target = match log.is_bundle(first) {
        true => RewriteTarget::begin_bundle(pass, base..next)?,
        false => RewriteTarget::begin_segment(pass, log, run, revision).await?,
    };
    let entry_bytes = pass.core.options.settings.entry_bytes.in_memory().min(ENTRY_BYTES);
    let mut survivors = Survivors {
        batches: VecDeque::new(),
        bytes: 0,
        next: base,
        append_time_ms: 0,
        entry_bytes,
    };
    for segment in run {
        let mut scan = pass.scan(log, segment).await?;
        loop {
            let chunk = pass.chunk(&mut scan).await?;
            let Some((last, _)) = chunk.last() else { break };
            let offsets = take_through(removed, last.last_offset()).await?;
            let filter = move || survivors.add(chunk, &offsets).map(|()| survivors);
            survivors = pass.compute(filter).await?;
            survivors.send(pass, &mut target, entry_bytes).await?;
        }
    }
    // Retention and lag date a segment by its last append, even if no record of it is left.
    survivors.append_time_ms = pass.shard.append_time(log.at, next - 1).await?.unwrap_or(0);
    survivors.fill_to(next);
    survivors.send(pass, &mut target, 1).await?;
    target.finish(pass, revision).await
}

/// Takes the offsets up to and including `last`.
async fn take_through(sorted: &mut Sorted, last: i64) -> Result<Vec<i64>, PassError> {
    let mut offsets = Vec::new();
    while sorted.fill().await? {
        let offset = sorted.peek().and_then(|item| item.try_into().ok()).map(i64::from_be_bytes);
        let Some(offset) = offset.filter(|offset| *offset <= last) else { break };
        offsets.push(offset);
        sorted.pop();
    }
    Ok(offsets)
}

impl Survivors {
    /// Adds batches, without the records at the sorted offsets.
    fn add(&mut self, batches: Vec<DatedBatch>, mut removed: &[i64]) -> Result<(), PassError> {
        for (batch, append_time_ms) in batches {
            self.append_time_ms = append_time_ms;
            let own;
            (own, removed) =
                removed.split_at(removed.partition_point(|it| *it <= batch.last_offset()));
            if own.is_empty() {
                // A slice would keep its whole read alive until an entry is full.
                self.keep(ReceivedBatch { whole: Bytes::copy_from_slice(&batch.whole), ..batch });
            } else if i32::try_from(own.len()) != Ok(batch.header.count) {
                // Our compressor may do worse than the producer's.
                let (offset, most) = (batch.base_offset, batch.whole.len().max(self.entry_bytes));
                let parts = UnpackedBatch::new(batch).and_then(|batch| batch.without(own, most));
                for part in parts.map_err(|bad| PassError::Batch(offset, bad))? {
                    self.keep(part);
                }
            }
        }
        Ok(())
    }

    fn keep(&mut self, batch: ReceivedBatch) {
        self.fill_to(batch.base_offset);
        self.next = batch.last_offset() + 1;
        self.push(batch.whole);
    }

    fn fill_to(&mut self, offset: i64) {
        while self.next < offset {
            let offsets = i32::try_from(offset - self.next).unwrap_or(i32::MAX);
            self.push(filler(self.next, offsets));
            self.next += i64::from(offsets);
        }
    }

    fn push(&mut self, batch: Bytes) {
        self.bytes += batch.len();
        self.batches.push_back(RewrittenBatch { append_time_ms: self.append_time_ms, batch });
    }

    /// Sends batches, an entry's worth at a time, until fewer than `least` bytes are left.
    async fn send(
        &mut self,
        pass: &mut Pass<'_>,
        target: &mut RewriteTarget,
        least: usize,
    ) -> Result<(), PassError> {
        while self.bytes >= least {
            let (mut batches, mut bytes) = (Vec::new(), 0);
            while let Some(next) = self.batches.front()
                && (bytes == 0 || bytes + next.batch.len() <= self.entry_bytes)
            {
                bytes += next.batch.len();
                batches.extend(self.batches.pop_front());
            }
            self.bytes -= bytes;
            target.write(pass, batches, bytes).await?;
        }
        Ok(())
    }
}
