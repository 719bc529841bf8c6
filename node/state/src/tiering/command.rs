//! The settings of a tiered partition, its bundles, and the entries that change them.

use std::fmt;
use std::ops::Range;

use waymark_proto::ids::TopicPartition;

/// The part of a topic's configuration that tiering needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TieringSettings {
    /// `None` if the topic sets neither of `local.retention.*`.
    pub local_retention: Option<LocalRetention>,
    /// `remote.log.copy.disable`: no more segments leave the disks.
    pub is_copy_disabled: bool,
}

/// How much of a partition stays on the disks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LocalRetention {
    /// A segment leaves once its newest record is older than this; `None`: never.
    pub ms: Option<i64>,
    /// The oldest segment leaves while the others hold this much; `None`: no limit.
    pub bytes: Option<i64>,
}

impl TieringSettings {
    /// Returns the limits in effect on a node with this `bucket.local_retention`.
    #[must_use]
    pub fn local_retention_or(self, default_ms: i64) -> LocalRetention {
        self.local_retention.unwrap_or(LocalRetention { ms: Some(default_ms), bytes: None })
    }
}

/// The random name of the folder that one upload fills.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct UploadId(pub [u8; 16]);

impl UploadId {
    /// Parses the form in which the id is displayed.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let id = Self(u128::from_str_radix(text, 16).ok()?.to_be_bytes());
        (id.to_string() == text).then_some(id)
    }
}

impl fmt::Display for UploadId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

/// Consecutive whole segments in the bucket.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Bundle {
    /// Its first offset.
    pub base_offset: i64,
    /// The offset after its last batch.
    pub next_offset: i64,
    /// The index of the entry that began it, which the state fills in. An extension keeps it, so
    /// equal generations mean equal bytes at an offset.
    pub generation: u64,
    /// Its bytes, frames included.
    pub bytes: u64,
    /// Its largest record timestamp.
    pub max_timestamp: i64,
    /// The time by which retention judges it, Unix ms. Segments without timestamps count with their
    /// last append.
    pub date_ms: i64,
    /// The append time of its first batch, Unix ms.
    pub first_append_ms: i64,
    /// The append time of its last batch, Unix ms.
    pub last_append_ms: i64,
    /// The length of its list of chunks.
    pub chunks: u32,
    /// The upload that has that list.
    pub upload: UploadId,
    /// The CRC32C of the list's object.
    pub list_checksum: u32,
}

impl Bundle {
    /// Returns its offsets.
    #[must_use]
    pub fn offsets(&self) -> Range<i64> {
        self.base_offset..self.next_offset
    }

    /// Estimates when one of its offsets was appended. The estimate is exact at both ends.
    #[must_use]
    pub fn append_time_ms(&self, offset: i64) -> i64 {
        let span = i128::from(self.last_append_ms) - i128::from(self.first_append_ms);
        let steps = i128::from(self.next_offset - 1 - self.base_offset);
        let passed = (span * i128::from(offset - self.base_offset)).checked_div(steps);
        let time = passed.map(|passed| i128::from(self.first_append_ms) + passed);
        time.and_then(|time| time.try_into().ok()).unwrap_or(self.last_append_ms)
    }
}

/// A change to the tiers of one partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TieringEntry {
    /// The partition.
    pub at: TopicPartition,
    /// The change.
    pub step: TieringStep,
}

/// The changes to a partition's tiers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TieringStep {
    /// Ends the active segment, if it holds an offset below this one.
    SealSegment {
        /// The offset.
        below: i64,
    },
    /// Moves the oldest sealed segments to the bucket.
    Offload {
        /// The remote log's revision from before the upload's first put.
        revision: u64,
        /// A new bundle, or the last one with more chunks.
        bundle: Bundle,
    },
    /// Replaces whole bundles with what a pass of compaction has left of them.
    ReplaceBundles {
        /// The remote log's revision from before the upload's first put.
        revision: u64,
        /// The revision on which the leader based its pass.
        compaction_revision: u64,
        /// The survivors.
        bundle: Bundle,
    },
    /// Outdates every upload that has begun, so that a sweep may delete it.
    Fence,
    /// Records that offsets of one bundle cannot be read, or that they can be read again.
    MarkDamage {
        /// The generation of the bundle that the leader has read.
        generation: u64,
        /// The first offset.
        base_offset: i64,
        /// The offset after the last one.
        next_offset: i64,
        /// Whether they cannot be read.
        is_damaged: bool,
    },
    /// Replaces a damaged bundle with the batches that are left of it.
    RepairBundle {
        /// The remote log's revision from before the upload's first put.
        revision: u64,
        /// Those batches, with fillers between them.
        bundle: Bundle,
        /// The offset after its last record, if a marker stands in for those that followed.
        records_end: Option<i64>,
        /// The lost offsets, in their order.
        lost: Vec<Range<i64>>,
    },
}

/// A cluster's claim on its folder of the bucket (S37).
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct BucketClaim {
    /// The highest number that the cluster may have written there.
    pub number: u64,
    /// The highest number that it has read back; 0 until the claim is established.
    pub confirmed: u64,
}
