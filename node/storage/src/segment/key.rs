//! The identity of a segment, and the name of its files.

use std::ops::RangeInclusive;

use waymark_proto::ids::TopicPartition;

/// Names a segment. Equal keys mean equal bytes, on every replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SegmentKey {
    /// Its partition.
    pub at: TopicPartition,
    /// Its first offset.
    pub base: i64,
    /// The index of the entry that began its rewrite (S23), or that received its partition (S39).
    /// Otherwise 0.
    pub generation: u64,
}

impl SegmentKey {
    /// Returns the key of a segment that compaction has not written.
    #[must_use]
    pub fn appended(at: TopicPartition, base: i64) -> Self {
        Self { at, base, generation: 0 }
    }

    /// Returns the range of all possible keys of a partition.
    pub(super) fn all_of(at: TopicPartition) -> RangeInclusive<Self> {
        Self::appended(at, i64::MIN)..=Self { at, base: i64::MAX, generation: u64::MAX }
    }

    /// Returns the name of the segment's files, without an extension.
    pub(super) fn stem(self) -> String {
        match self.generation {
            0 => format!("{:020}", self.base),
            generation => format!("{:020}-{generation}", self.base),
        }
    }

    /// Parses what [`Self::stem`] returns.
    pub(super) fn of_stem(at: TopicPartition, stem: &str) -> Option<Self> {
        let (base, generation) = stem.split_once('-').unwrap_or((stem, "0"));
        Some(Self { at, base: base.parse().ok()?, generation: generation.parse().ok()? })
    }
}
