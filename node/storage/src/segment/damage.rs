//! Tracks the damaged ranges of a replica's segments that await repair, and keeps copies of the
//! most recent ones for an operator to inspect. Never repairs or serves them.

use waymark_proto::ids::TopicPartition;

use super::frame::HEAD;
use super::key::SegmentKey;
use super::manifest::ROW_FILES;
use super::partition::Segment;
use super::replica::{ReplicaStore, io_error};
use super::walk::Flaw;
use crate::disk::OpenMode;
use crate::shard_store::{DamagedRange, StoreError};

/// The subfolder of a replica that holds copies of damaged bytes.
pub(super) const ASIDE: &str = "damaged";
/// Maximum number of copies; the oldest are removed.
const KEPT_ASIDE: usize = 8;
/// Maximum size of a copy.
pub(super) const MOST_ASIDE: u64 = 1 << 20;
/// Maximum number of ranges tracked per segment. A repair reads the whole segment anyway.
const MOST_RANGES: usize = 64;

impl Segment {
    /// Returns the end byte and the offsets that a flaw may affect: up to the end of its frame if
    /// that is known, otherwise up to the next indexed batch.
    fn touched(&self, flaw: &Flaw) -> (u64, (i64, i64)) {
        let first = flaw.offset.unwrap_or(self.base);
        let least = flaw.position + HEAD as u64;
        let (next_byte, next_offset) = self.begin_after(flaw.position);
        let to = flaw.end.unwrap_or(next_byte).max(least);
        (to, (first, next_offset.max(first)))
    }
}

impl ReplicaStore {
    /// Records a flaw and requests a repair, if the segment still exists.
    pub(super) fn note_damage(&self, key: SegmentKey, flaw: Flaw) {
        if key.at == ROW_FILES {
            // No peer has the same file, so it is not repaired as a segment is.
            return self.note_row_damage(key, flaw.position, &flaw.what);
        }
        let noted = {
            let mut known = self.known();
            let segment = known.segment(key);
            let Some((to_byte, offsets)) = segment.map(|found| found.touched(&flaw)) else {
                return;
            };
            let ranges = known.damaged.entry(key).or_default();
            let within =
                |range: &DamagedRange| (range.from_byte..range.to_byte).contains(&flaw.position);
            if ranges.len() >= MOST_RANGES || ranges.iter().any(within) {
                return;
            }
            let path = self.path(key);
            let SegmentKey { at, base: base_offset, generation } = key;
            let (from_byte, what) = (flaw.position, flaw.what);
            let range = DamagedRange {
                at,
                base_offset,
                generation,
                path,
                from_byte,
                to_byte,
                offsets,
                what,
            };
            ranges.push(range.clone());
            range
        };
        self.context.stats.damaged_ranges.one();
        tracing::warn!(
            shard = %self.key.shard, partition = %noted.at, file = noted.path,
            from_byte = noted.from_byte, to_byte = noted.to_byte,
            from_offset = noted.offsets.0, to_offset = noted.offsets.1,
            what = noted.what, "records are corrupt, not serving them until they are restored from \
                                a peer"
        );
        self.context.damage.notify_one();
    }

    /// Like [`Self::note_damage`], and returns the error with which to fail the request.
    pub(super) fn met(&self, key: SegmentKey, flaw: Flaw) -> StoreError {
        let (path, offset, what) = (self.path(key), flaw.position, flaw.what.clone());
        self.note_damage(key, flaw);
        let known = self.known();
        let ranges = known.damaged.get(&key);
        let mut ranges = ranges.into_iter().flatten();
        let found = ranges.find(|range| (range.from_byte..range.to_byte).contains(&offset));
        let offsets = found.map(|range| range.offsets);
        let what = match offsets {
            Some((first, next)) => {
                let last = (next - 1).max(first);
                format!(
                    "{what}: offsets {first} to {last} of {} cannot be read from this replica. \
                     `waymark cluster health` says whether another replica can repair them",
                    key.at
                )
            }
            None => what,
        };
        StoreError::Damaged { path, offset, what }
    }

    /// Records a segment's missing file as damage and returns the error.
    pub(super) fn missing_file(&self, key: SegmentKey) -> StoreError {
        let what = "the file is missing".to_owned();
        self.met(key, Flaw { position: 0, end: None, offset: Some(key.base), what })
    }

    /// Handles a folder that was found missing during a sync. Deliberately removed folders are
    /// never synced, so its segments count as damaged, and its pulled data is pulled again.
    pub(super) fn missing_folder(&self, folder: &str) {
        let all = folder == self.folder();
        let stood_there = |at: TopicPartition| all || folder == self.partition_folder(at);
        let segments: Vec<(SegmentKey, bool)> = {
            let mut known = self.known();
            known.pulled.retain(|key, _| !stood_there(key.at));
            known.references.retain(|key, _| !stood_there(key.at));
            let segments = known.all_segments().filter(|(key, _)| stood_there(key.at));
            segments.map(|(key, segment)| (key, segment.written > 0)).collect()
        };
        self.context.linked.close_all();
        for (key, was_written) in segments {
            // Later writes must not go to an unlinked file.
            self.let_go(key);
            if was_written {
                drop(self.missing_file(key));
            }
        }
    }

    pub(super) fn is_damaged(&self, key: SegmentKey) -> bool {
        self.known().damaged.contains_key(&key)
    }

    /// All damage that is not repaired yet.
    #[must_use]
    pub fn damaged(&self) -> Vec<DamagedRange> {
        let mut known = self.known();
        let mut damaged = std::mem::take(&mut known.damaged);
        // Nobody reads a replaced segment, and peers may have removed theirs.
        let is_replaced =
            |key: &SegmentKey| known.partitions.get(&key.at).is_some_and(|it| it.is_replaced(*key));
        damaged.retain(|key, _| known.segment(*key).is_some() && !is_replaced(key));
        known.damaged = damaged;
        known.damaged.values().flatten().cloned().collect()
    }

    /// Saves a copy of damaged bytes for an operator, and removes the oldest copies.
    pub(super) async fn keep_aside(
        &self,
        key: SegmentKey,
        from: u64,
        bytes: bytes::Bytes,
    ) -> Result<(), StoreError> {
        let (disk, folder) = (&self.context.disk, format!("{}/{ASIDE}", self.folder()));
        self.make_folder(&folder).await?;
        let names = disk.list(&folder).await.map_err(io_error(&folder))?;
        let number =
            |name: &String| name.split('-').next().and_then(|digits| digits.parse::<u64>().ok());
        let next = names.iter().filter_map(number).max().unwrap_or(0) + 1;
        for name in names.iter().take((names.len() + 1).saturating_sub(KEPT_ASIDE)) {
            let path = format!("{folder}/{name}");
            disk.remove(&path).await.map_err(io_error(&path))?;
        }
        let SegmentKey { at, base, .. } = key;
        let partition = at.partition.0;
        let name = format!("{next:09}-{}.{partition}-{base}-{from}.damaged", at.topic);
        let path = format!("{folder}/{name}");
        let file = disk.open(&path, OpenMode::Write).await.map_err(io_error(&path))?;
        file.write_at(0, vec![bytes]).await.map_err(io_error(&path))
    }
}
