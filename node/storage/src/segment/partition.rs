//! In-memory state of a partition's segments: their extents, pending frames and offset indexes.
//! Never waits and never touches a file.

use std::collections::VecDeque;
use std::sync::Arc;

use waymark_node_base::coverage_marks::mark;
use waymark_node_state::StampedBatch;
use waymark_proto::ids::TopicPartition;

use super::frame::SegmentFrame;
use super::key::SegmentKey;
use super::manifest::FileExtent;
use super::segment_file::SegmentFile;
use crate::shard_store::SegmentInfo;

/// The least distance between two entries of the index of an old segment, which takes 64 MiB for
/// each TiB of records.
const THIN_INTERVAL: usize = 256 << 10;

/// An entry of the offset index: the start of a batch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Mark {
    pub(super) offset: i64,
    pub(super) position: u64,
}

/// One segment. `durable ≤ written ≤ bytes`; `pending` holds the frames after `written`, in order.
#[derive(Debug, Default)]
pub(super) struct Segment {
    pub(super) base: i64,
    pub(super) generation: u64,
    pub(super) next: i64,
    /// The index of the swap or the move that put it into the log; 0 if every cut still to come is
    /// later.
    pub(super) swapped_in: u64,
    /// Total bytes, including pending frames.
    pub(super) bytes: u64,
    /// Bytes in the file.
    pub(super) written: u64,
    /// Synced bytes. A sync covers only the bytes written before it began.
    pub(super) durable: u64,
    pub(super) max_timestamp: i64,
    pub(super) sealed: bool,
    pub(super) pending: VecDeque<SegmentFrame>,
    /// The cached file handle, if any.
    pub(super) file: Option<Arc<SegmentFile>>,
    /// The sparse offset index, in ascending order. Both writes and reads extend it.
    marks: Vec<Mark>,
    /// Whether the index has at most one entry for each [`THIN_INTERVAL`].
    is_thinned: bool,
    /// The position of each flaw, with the first intact batch after it. A read from an earlier
    /// index entry would stop at the flaw, so these are never thinned.
    resumptions: Vec<(u64, Mark)>,
}

impl Segment {
    fn stored(extent: &FileExtent) -> Self {
        let FileExtent { base, generation, next, bytes, max_timestamp, .. } = *extent;
        let empty = Self::empty(base, generation);
        Self { next, bytes, written: bytes, durable: bytes, max_timestamp, ..empty }
    }

    fn empty(base: i64, generation: u64) -> Self {
        Self { base, generation, next: base, ..Self::default() }
    }

    pub(super) fn key(&self, at: TopicPartition) -> SegmentKey {
        SegmentKey { at, base: self.base, generation: self.generation }
    }

    fn is(&self, key: SegmentKey) -> bool {
        self.key(key.at) == key
    }

    fn append(&mut self, frame: SegmentFrame) {
        self.next = frame.0.next_offset;
        self.bytes += frame.len();
        self.max_timestamp = self.max_timestamp.max(frame.0.max_timestamp);
        self.pending.push_back(frame);
    }

    /// Returns the number of pending bytes.
    pub(super) fn waiting(&self) -> u64 {
        self.bytes - self.written
    }

    /// Returns the first pending frames, about `most` bytes of them.
    pub(super) fn next_write(&self, most: u64) -> Vec<SegmentFrame> {
        let mut bytes = 0;
        let frames = self.pending.iter().take_while(|frame| {
            let fits = bytes < most;
            bytes += frame.len();
            fits
        });
        frames.cloned().collect()
    }

    /// Marks the first `frames` pending frames as written and returns their size.
    pub(super) fn wrote(&mut self, frames: usize, interval: usize) -> u64 {
        let before = self.written;
        let interval = self.interval(interval);
        for frame in self.pending.drain(..frames.min(self.pending.len())) {
            let position = self.written;
            self.written += frame.len();
            mark(&mut self.marks, frame.0.base_offset, position, interval);
        }
        self.written - before
    }

    /// Offers a batch's position to the offset index.
    pub(super) fn saw(&mut self, offset: i64, position: u64, interval: usize) {
        let interval = self.interval(interval);
        mark(&mut self.marks, offset, position, interval);
    }

    /// Makes later reads bypass the flaw at this position.
    pub(super) fn resume_at(&mut self, flaw: u64, resumption: Mark) {
        self.resumptions.push((flaw, resumption));
    }

    /// Returns whether the first intact batch after the flaw at this position is known.
    pub(super) fn resumes_after(&self, flaw: u64) -> bool {
        self.resumptions.iter().any(|(position, _)| *position == flaw)
    }

    /// Forgets the flaws of a segment that has been repaired.
    pub(super) fn forget_flaws(&mut self) {
        self.resumptions = Vec::new();
    }

    /// Returns the last known batch that satisfies `is_early`, which must hold for a prefix.
    fn last_mark(&self, is_early: impl Fn(&Mark) -> bool) -> Mark {
        let indexed = self.marks[..self.marks.partition_point(&is_early)].last().copied();
        let resumptions = self.resumptions.iter().map(|(_, mark)| *mark).filter(is_early);
        let last = resumptions.chain(indexed).max_by_key(|mark| mark.position);
        last.unwrap_or(Mark { offset: self.base, position: 0 })
    }

    fn interval(&self, configured: usize) -> usize {
        if self.is_thinned { configured.max(THIN_INTERVAL) } else { configured }
    }

    fn thin_index(&mut self) {
        self.is_thinned = true;
        for Mark { offset, position } in std::mem::take(&mut self.marks) {
            mark(&mut self.marks, offset, position, THIN_INTERVAL);
        }
        self.marks.shrink_to_fit();
    }

    /// The offset after the last record in the file.
    pub(super) fn written_next(&self) -> i64 {
        self.pending.front().map_or(self.next, |frame| frame.0.base_offset)
    }

    /// Returns the position and base offset of the last indexed batch at or before `position`.
    pub(super) fn begin_at_or_before(&self, position: u64) -> (u64, i64) {
        let mark = self.last_mark(|mark| mark.position <= position);
        (mark.position, mark.offset)
    }

    /// Returns the position and offset of the next indexed batch, or of the end of the file.
    pub(super) fn begin_after(&self, position: u64) -> (u64, i64) {
        let after = self.marks.partition_point(|mark| mark.position <= position);
        let mark = self.marks.get(after);
        mark.map_or((self.written, self.written_next()), |mark| (mark.position, mark.offset))
    }

    /// Returns the base offset and position of the last indexed batch at or before `offset`.
    pub(super) fn begin_before(&self, offset: i64) -> (i64, u64) {
        let mark = self.last_mark(|mark| mark.offset <= offset);
        (mark.offset, mark.position)
    }
}

/// Adds an entry unless another one is closer than `interval`. After a restart, writes index the
/// end of a segment before reads have indexed the rest, so it may belong in the middle.
fn mark(marks: &mut Vec<Mark>, offset: i64, position: u64, interval: usize) {
    let at = match marks.last() {
        Some(last) if position < last.position => {
            marks.partition_point(|mark| mark.position <= position)
        }
        _ => marks.len(),
    };
    let new = Mark { offset, position };
    let are_apart = |earlier: &Mark, later: &Mark| {
        earlier.offset < later.offset && earlier.position + interval as u64 <= later.position
    };
    if marks[..at].last().is_none_or(|before| are_apart(before, &new))
        && marks.get(at).is_none_or(|after| are_apart(&new, after))
    {
        marks.insert(at, new);
    }
}

/// The segments of one partition.
#[derive(Debug, Default)]
pub(super) struct PartitionSegments {
    /// The log: oldest first, without gaps.
    pub(super) segments: VecDeque<Segment>,
    /// Rewrites that have replaced nothing: the newest may be in progress, the rest are discarded.
    pub(super) rewrites: Vec<Segment>,
    /// Segments that have left the log, each with the index of its swap. A checkpoint of an earlier
    /// cut still lists them.
    pub(super) replaced: Vec<(u64, Segment)>,
    /// The shard closed the partition. Its files are removed after the next checkpoint.
    pub(super) closed: bool,
}

impl PartitionSegments {
    /// Builds the state of a partition from a checkpoint's list of its files.
    pub(super) fn stored(extents: &[FileExtent]) -> Self {
        let mut partition = Self::default();
        for extent in extents {
            if extent.unfinished {
                partition.rewrites.push(Segment::stored(extent));
                continue;
            }
            if let Some(last) = partition.segments.back_mut() {
                last.sealed = true;
            }
            partition.segments.push_back(Segment::stored(extent));
        }
        partition.thin_old_indexes();
        partition
    }

    /// Thins the index of each sealed segment but the newest. Few readers are that far behind, and
    /// those read so much at a time that a longer scan hardly counts.
    fn thin_old_indexes(&mut self) {
        let old = self.segments.iter_mut().rev().skip(2);
        old.take_while(|segment| !segment.is_thinned).for_each(Segment::thin_index);
    }

    pub(super) fn append(&mut self, batch: StampedBatch) {
        let fresh = batch.starts_segment || self.segments.is_empty();
        if fresh {
            if let Some(last) = self.segments.back_mut() {
                last.sealed = true;
                mark!("segment-roll");
            }
            // A partition that has returned is in no checkpoint from before its new generation.
            let empty = Segment::empty(batch.base_offset, batch.generation);
            self.segments.push_back(Segment { swapped_in: batch.generation, ..empty });
            self.thin_old_indexes();
        }
        if let Some(last) = self.segments.back_mut() {
            last.append(SegmentFrame(batch));
        }
    }

    pub(super) fn append_rewritten(&mut self, generation: u64, batch: StampedBatch) {
        if self.rewrites.last().is_none_or(|last| last.generation != generation) {
            self.rewrites.push(Segment::empty(batch.base_offset, generation));
        }
        if let Some(last) = self.rewrites.last_mut() {
            last.append(SegmentFrame(batch));
        }
    }

    /// Puts a rewrite into the log, in place of the segments whose offsets it covers.
    pub(super) fn swap(&mut self, generation: u64, index: u64) {
        let Some(new) = self.rewrites.pop_if(|last| last.generation == generation) else { return };
        let from = self.segments.partition_point(|segment| segment.base < new.base);
        let to = self.segments.partition_point(|segment| segment.base < new.next);
        self.replaced.extend(self.segments.drain(from..to).map(|old| (index, old)));
        self.segments.insert(from, Segment { sealed: true, swapped_in: index, ..new });
        if from + 2 < self.segments.len() {
            self.segments[from].thin_index();
        }
        mark!("segments-swapped");
    }

    /// Takes all segments out of the log, like a swap that brings none.
    pub(super) fn drop_log(&mut self, index: u64) {
        self.replaced.extend(self.segments.drain(..).map(|old| (index, old)));
    }

    /// Returns every segment that has a file, or is going to.
    pub(super) fn all(&self) -> impl Iterator<Item = &Segment> {
        self.replaced.iter().map(|(_, old)| old).chain(&self.segments).chain(&self.rewrites)
    }

    /// Returns the log as the entry at `index` left it, oldest segment first.
    pub(super) fn log_at(&self, index: u64) -> Vec<&Segment> {
        let replaced_later = self.replaced.iter().filter(|(swap, _)| *swap > index);
        let all = replaced_later.map(|(_, old)| old).chain(&self.segments);
        let mut log: Vec<&Segment> = all.filter(|segment| segment.swapped_in <= index).collect();
        log.sort_by_key(|segment| segment.base);
        log
    }

    fn position_in_log(&self, key: SegmentKey) -> Option<usize> {
        let at = self.segments.binary_search_by_key(&key.base, |segment| segment.base).ok()?;
        self.segments.get(at).is_some_and(|segment| segment.is(key)).then_some(at)
    }

    pub(super) fn is_replaced(&self, key: SegmentKey) -> bool {
        self.replaced.iter().any(|(_, old)| old.is(key))
    }

    pub(super) fn segment(&self, key: SegmentKey) -> Option<&Segment> {
        if let Some(at) = self.position_in_log(key) {
            return self.segments.get(at);
        }
        let replaced = self.replaced.iter().map(|(_, old)| old);
        self.rewrites.iter().chain(replaced).find(|segment| segment.is(key))
    }

    pub(super) fn segment_mut(&mut self, key: SegmentKey) -> Option<&mut Segment> {
        if let Some(at) = self.position_in_log(key) {
            return self.segments.get_mut(at);
        }
        let replaced = self.replaced.iter_mut().map(|(_, old)| old);
        self.rewrites.iter_mut().chain(replaced).find(|segment| segment.is(key))
    }

    /// The segment that holds an offset.
    pub(super) fn holding(&self, offset: i64) -> Option<&Segment> {
        let after = self.segments.partition_point(|segment| segment.base <= offset);
        let segment = self.segments.get(after.checked_sub(1)?)?;
        (offset < segment.next).then_some(segment)
    }

    /// First offset, and the offset after the last one.
    pub(super) fn extent(&self) -> (i64, i64) {
        let start = self.segments.front().map_or(0, |segment| segment.base);
        (start, self.segments.back().map_or(start, |segment| segment.next))
    }

    pub(super) fn infos(&self) -> Vec<SegmentInfo> {
        let info = |segment: &Segment| SegmentInfo {
            base_offset: segment.base,
            generation: segment.generation,
            next_offset: segment.next,
            bytes: segment.bytes,
            max_timestamp: segment.max_timestamp,
            sealed: segment.sealed,
        };
        self.segments.iter().map(info).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KIB: u64 = 1 << 10;

    fn stored(segments: i64) -> PartitionSegments {
        let extent = |number| FileExtent {
            base: number * 1_024,
            generation: 0,
            next: (number + 1) * 1_024,
            bytes: 1_024 * KIB,
            max_timestamp: 0,
            unfinished: false,
        };
        PartitionSegments::stored(&(0..segments).map(extent).collect::<Vec<_>>())
    }

    /// Reads every segment, in batches of one record and 1 KiB.
    fn read_all(partition: &mut PartitionSegments) {
        for segment in &mut partition.segments {
            for (offset, batch) in (segment.base..segment.next).zip(0..) {
                segment.saw(offset, batch * KIB, 4_096);
            }
        }
    }

    fn index_lengths(partition: &PartitionSegments) -> Vec<usize> {
        partition.segments.iter().map(|segment| segment.marks.len()).collect()
    }

    #[test]
    fn only_the_two_newest_segments_keep_a_dense_index() {
        let mut partition = stored(4);
        read_all(&mut partition);
        assert_eq!(index_lengths(&partition), [4, 4, 256, 256]);

        partition.segments.push_back(Segment::empty(4_096, 0));
        partition.thin_old_indexes();
        assert_eq!(index_lengths(&partition), [4, 4, 4, 256, 0]);
        assert_eq!(partition.segments[2].begin_before(2_048 + 300), (2_048 + 256, 256 * KIB));
    }

    #[test]
    fn reads_index_a_segment_whose_end_was_indexed_first() {
        let mut partition = stored(1);
        partition.segments[0].saw(1_020, 1_020 * KIB, 4_096);
        read_all(&mut partition);
        assert_eq!(index_lengths(&partition), [256]);
        assert_eq!(partition.segments[0].begin_before(502), (500, 500 * KIB));
    }

    #[test]
    fn a_thinned_index_still_bypasses_a_flaw() {
        let mut partition = stored(1);
        read_all(&mut partition);
        let segment = &mut partition.segments[0];
        segment.resume_at(300 * KIB, Mark { offset: 301, position: 301 * KIB });
        segment.thin_index();
        assert_eq!([300, 302, 600].map(|offset| segment.begin_before(offset).0), [256, 301, 512]);
    }

    #[test]
    fn an_old_segment_that_compaction_has_written_gets_a_thin_index() {
        let mut partition = stored(4);
        partition.rewrites.push(Segment { next: 1_024, ..Segment::empty(0, 7) });
        partition.swap(7, 9);
        read_all(&mut partition);
        assert_eq!(index_lengths(&partition), [4, 4, 256, 256]);
    }
}
