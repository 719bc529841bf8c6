//! How far the copy of a partition has come, and what its lag is. It lies in the partition's row,
//! so a mirror's process keeps nothing.

use waymark_node_base::mutants;
use waymark_proto::mirror::{IDLE_IMPORT_INTERVAL, MirrorProblemKind};

/// A process that has been silent for longer than this no longer vouches for an idle partition.
const LONGEST_SILENCE_MS: i64 = IDLE_IMPORT_INTERVAL.as_secs().cast_signed() * 1_500;

/// Why the copy of a partition has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StopCause {
    /// The value of a [`MirrorProblemKind`].
    pub kind: i32,
    /// The offset after a batch that cannot be copied, or the first one that may differ.
    pub offset: Option<i64>,
}

/// The progress of a mirror partition.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct MirrorProgress {
    /// The offset after the last record that is no marker.
    pub records_end: i64,
    /// The leader epoch of the last batch, as the source has it.
    pub source_epoch: Option<i32>,
    /// The source's high watermark, as last reported.
    pub source_end: i64,
    /// The time of the last import, Unix ms.
    pub reported_ms: Option<i64>,
    /// The partition has all that the source had at this time, Unix ms. During the first copy it is
    /// the time at which that began; before, `None`.
    pub current_as_of_ms: Option<i64>,
    /// The offsets that were skipped, or that the source removed before they were copied.
    pub missed: i64,
    /// A tombstone below this offset may have expired at the source before it was copied.
    pub unverified_below: Option<i64>,
    /// Why the copy has stopped.
    pub stop: Option<StopCause>,
}

impl MirrorProgress {
    /// Returns whether the source no longer has what was copied. That is final.
    #[must_use]
    pub fn has_diverged(&self) -> bool {
        self.stop.is_some_and(|stop| stop.kind == MirrorProblemKind::Diverged as i32)
    }

    /// Returns the time since the last import.
    #[must_use]
    pub fn silent_ms(&self, now_ms: i64) -> Option<i64> {
        self.reported_ms.map(|reported_ms| now_ms.saturating_sub(reported_ms).max(0))
    }

    /// Returns whether the process has missed even the import of an idle partition.
    #[must_use]
    pub fn is_abandoned(&self, now_ms: i64) -> bool {
        self.silent_ms(now_ms).is_some_and(|silent_ms| silent_ms > LONGEST_SILENCE_MS)
            && !mutants::planted!("dead-mirror-no-lag")
    }

    /// Returns for how long the source may have had records that a partition with this end lacks.
    #[must_use]
    pub fn lag_ms(&self, end: i64, now_ms: i64) -> Option<i64> {
        let is_idle = end >= self.source_end && self.stop.is_none() && !self.is_abandoned(now_ms);
        let age = |current_ms: i64| now_ms.saturating_sub(current_ms).max(0);
        self.current_as_of_ms.map(|current_ms| if is_idle { 0 } else { age(current_ms) })
    }
}
