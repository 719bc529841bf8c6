//! Decides when a pass is due, where it ends, and which segments it joins. Never waits.

use std::ops::Range;

use waymark_node_base::mutants;
use waymark_node_config::BucketSection;
use waymark_node_consensus::Shard;
use waymark_node_state::compaction::{Compaction, CompactionSettings};
use waymark_node_state::{PartitionSettings, PartitionView};
use waymark_node_storage::shard_store::{SegmentInfo, SegmentKey};
use waymark_proto::ids::TopicPartition;

use crate::retention::unheld;
use crate::tiering::BundleLimits;

/// A compacted partition at one entry of its shard's log.
#[derive(Debug, Clone)]
pub(super) struct CompactedLog {
    pub(super) at: TopicPartition,
    pub(super) settings: PartitionSettings,
    pub(super) policy: CompactionSettings,
    pub(super) compaction: Compaction,
    pub(super) log_start: i64,
    pub(super) next_offset: i64,
    pub(super) sealed_end: i64,
    pub(super) hold_floor: Option<i64>,
    pub(super) last_stable_offset: i64,
    pub(super) local_start: i64,
    /// `None` unless the topic is or was tiered.
    pub(super) bundle_limits: Option<BundleLimits>,
    /// Those that end above the log start, oldest first. Bundles count as segments.
    pub(super) segments: Vec<SegmentInfo>,
}

/// What ends a pass.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Limit {
    ActiveSegment,
    MinimumLag,
    Hold,
    OpenTransaction,
}

/// The records of a segment, and how many of them a pass removes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Tally {
    pub(super) records: u64,
    pub(super) removed: u64,
}

impl CompactedLog {
    /// Returns `None` unless the partition is open and compacted.
    pub(super) fn of(shard: &Shard, at: TopicPartition, bucket: &BucketSection) -> Option<Self> {
        shard.read(|state| {
            let view = state.partition(at)?;
            Self::new(at, view, shard.segments_in(at, &view), bucket)
        })
    }

    fn new(
        at: TopicPartition,
        view: PartitionView<'_>,
        mut segments: Vec<SegmentInfo>,
        bucket: &BucketSection,
    ) -> Option<Self> {
        let PartitionView { log_start, next_offset, sealed_end, hold_floor, .. } = view;
        let from =
            if mutants::planted!("pass-skips-bundles") { view.local_start } else { log_start };
        segments.retain(|segment| segment.next_offset > from);
        let (policy, compaction) = (view.settings.compaction?, view.compaction?.clone());
        let settings = view.settings.clone();
        Some(Self {
            at,
            settings,
            policy,
            compaction,
            log_start,
            next_offset,
            sealed_end,
            hold_floor,
            last_stable_offset: view.last_stable_offset,
            local_start: view.local_start,
            bundle_limits: view.remote.map(|_| BundleLimits::of(view.settings, bucket)),
            segments,
        })
    }

    pub(super) fn key_of(&self, segment: &SegmentInfo) -> SegmentKey {
        SegmentKey { at: self.at, base: segment.base_offset, generation: segment.generation }
    }

    pub(super) fn is_bundle(&self, segment: &SegmentInfo) -> bool {
        segment.next_offset <= self.local_start
    }

    pub(super) fn is_dirty(&self, segment: &SegmentInfo) -> bool {
        segment.next_offset > self.compaction.clean_to
    }

    /// Drops the active segment, those that a group holds, and those from the last stable record
    /// on: that one stays, so that a reader reaches the last stable offset. Returns what ends the
    /// rest.
    pub(super) fn keep_cleanable(&mut self) -> Limit {
        self.segments.retain(|segment| segment.next_offset <= self.sealed_end);
        let (sealed, stable) = (self.segments.len(), self.last_stable_offset);
        self.segments.retain(|segment| segment.next_offset < stable || stable == self.next_offset);
        let is_blocked = self.segments.len() < sealed;
        let floor = self.hold_floor.filter(|_| !mutants::planted!("cleaner-ignores-hold"));
        let sealed: Vec<&SegmentInfo> = self.segments.iter().collect();
        let free = floor.map(|floor| unheld(&sealed, floor, self.settings.hold_max_bytes));
        match free.filter(|free| *free < sealed.len()) {
            Some(free) => {
                self.segments.truncate(free);
                Limit::Hold
            }
            None if is_blocked => Limit::OpenTransaction,
            None => Limit::ActiveSegment,
        }
    }

    /// Returns the offset at which a pass over the segments ends.
    pub(super) fn end(&self) -> i64 {
        self.segments.last().map_or(0, |last| last.next_offset)
    }

    /// Returns whether the dirty share of the segments calls for a pass.
    pub(super) fn is_too_dirty(&self) -> bool {
        let bytes = |segment: &SegmentInfo| u128::from(segment.bytes);
        let dirty: u128 = self.segments.iter().filter(|it| self.is_dirty(it)).map(bytes).sum();
        let all: u128 = self.segments.iter().map(bytes).sum();
        dirty * 1_000_000 > all * u128::from(self.policy.dirty_millionths)
    }

    /// Returns the offset below which a pass removes tombstones. The partition's last record always
    /// stays, so that every read below the high watermark returns a record.
    pub(super) fn expired_below(&self, now_ms: i64) -> i64 {
        let retention_ms = self.policy.delete_retention_ms;
        let mut expired = self.compaction.expired_below(now_ms, retention_ms);
        if mutants::planted!("tombstone-by-timestamp") {
            let is_old =
                |it: &&SegmentInfo| it.max_timestamp.saturating_add(retention_ms) <= now_ms;
            expired = self.segments.iter().take_while(is_old).last().map_or(0, |it| it.next_offset);
        }
        if mutants::planted!("last-record-removed") {
            return expired;
        }
        expired.min(self.next_offset - 1)
    }

    /// Returns whether expired tombstones call for a pass. They get at most one for each
    /// `delete.retention.ms`, because a pass reads the whole partition.
    pub(super) fn has_tombstones_due(&self, now_ms: i64) -> bool {
        let Compaction { first_tombstone, last_pass_ms, .. } = self.compaction;
        let has_rested = |last: i64| last.saturating_add(self.policy.delete_retention_ms) <= now_ms;
        first_tombstone.is_some_and(|first| first < self.expired_below(now_ms).min(self.end()))
            && last_pass_ms.is_none_or(has_rested)
    }

    /// Returns the runs of segments that each become one segment.
    pub(super) fn rewrites(&self, tallies: &[Tally]) -> Vec<Range<usize>> {
        let bytes = |run: Range<usize>| -> u64 {
            let stays = |at: &usize| tallies[*at].removed < tallies[*at].records;
            run.filter(stays).map(|at| self.segments[at].bytes).sum()
        };
        let (mut runs, mut from) = (Vec::new(), 0);
        while from < self.segments.len() {
            let (mut to, mut joined) = (from + 1, bytes(from..from + 1));
            while to < self.segments.len() && self.may_join(from, to, joined + bytes(to..to + 1)) {
                (to, joined) = (to + 1, joined + bytes(to..to + 1));
            }
            // An intact segment is copied only to be joined with at least as many bytes. So each
            // copy doubles its segment, and a record is copied a few times, not in every pass.
            let own = bytes(from..from + 1);
            if tallies[from].removed > 0 || (to > from + 1 && own <= joined - own) {
                runs.push(from..to);
                from = to;
            } else {
                from += 1;
            }
        }
        runs
    }

    /// Retention removes whole segments by their newest record, so it limits their span too.
    fn may_join(&self, first: usize, last: usize, bytes: u64) -> bool {
        let span = self.segments[last].max_timestamp.abs_diff(self.segments[first].max_timestamp);
        let (most_bytes, most_ms) = match self.bundle_limits {
            Some(limits) if self.is_bundle(&self.segments[last]) => (limits.bytes, limits.span_ms),
            _ if self.is_bundle(&self.segments[first]) => return false,
            _ => (
                self.settings.segment_bytes.unsigned_abs(),
                self.settings.segment_ms.unsigned_abs(),
            ),
        };
        bytes <= most_bytes && (!self.policy.deletes || span < most_ms)
    }
}

#[cfg(test)]
mod tests {
    use waymark_node_state::topic_config::TopicConfig;

    use super::*;

    /// Returns a log with segments of ten records each, and of these sizes in KiB.
    fn log(sizes: &[u64]) -> CompactedLog {
        let keys = [("cleanup.policy", "compact"), ("segment.bytes", "102400")];
        let settings = TopicConfig::parse(keys).unwrap().settings(1);
        let segment = |(base_offset, size): (i64, &u64)| SegmentInfo {
            base_offset,
            generation: 0,
            next_offset: base_offset + 10,
            bytes: size << 10,
            max_timestamp: 0,
            sealed: true,
        };
        let segments: Vec<SegmentInfo> = (0..).step_by(10).zip(sizes).map(segment).collect();
        let end = segments.last().unwrap().next_offset;
        CompactedLog {
            at: TopicPartition::default(),
            policy: settings.compaction.unwrap(),
            settings,
            compaction: Compaction::default(),
            log_start: 0,
            next_offset: end,
            sealed_end: end,
            last_stable_offset: end,
            hold_floor: None,
            local_start: 0,
            bundle_limits: None,
            segments,
        }
    }

    fn rewrites(sizes: &[u64], removed: &[u64]) -> Vec<(usize, usize)> {
        let tallies: Vec<Tally> =
            removed.iter().map(|removed| Tally { records: 10, removed: *removed }).collect();
        log(sizes).rewrites(&tallies).into_iter().map(|run| (run.start, run.end)).collect()
    }

    #[test]
    fn segments_are_joined_up_to_the_size_of_one() {
        assert_eq!(rewrites(&[60, 40, 1, 200], &[1, 0, 1, 1]), [(0, 2), (2, 3), (3, 4)]);
        assert_eq!(rewrites(&[100, 100, 100], &[10, 10, 0]), [(0, 3)], "nothing of two stays");
    }

    #[test]
    fn a_large_intact_segment_is_not_copied_for_the_sake_of_a_small_one() {
        assert_eq!(rewrites(&[80, 5, 5], &[0, 0, 0]), [(1, 3)]);
        assert_eq!(rewrites(&[80, 5], &[0, 1]), [(1, 2)]);
        assert_eq!(rewrites(&[100, 100], &[0, 0]), []);
    }

    #[test]
    fn bundles_are_joined_by_their_own_limit_and_never_with_segments() {
        let mut log = CompactedLog { local_start: 30, ..log(&[90, 90, 1, 1, 1]) };
        log.bundle_limits = Some(BundleLimits::of(&log.settings, &BucketSection::default()));
        assert_eq!(log.rewrites(&[Tally { records: 10, removed: 1 }; 5]), [0..3, 3..5]);
    }

    #[test]
    fn a_pass_is_due_once_more_than_the_ratio_is_dirty() {
        let mut log = log(&[50, 50]);
        log.compaction.clean_to = 10;
        assert!(!log.is_too_dirty());
        log.segments[1].bytes += 1;
        assert!(log.is_too_dirty());
    }

    #[test]
    fn a_hold_ends_a_pass_as_long_as_it_is_within_its_limit() {
        let end = |limit: i64| {
            let mut log = CompactedLog { hold_floor: Some(15), ..log(&[1, 1, 1]) };
            log.settings.hold_max_bytes = Some(limit);
            (log.keep_cleanable(), log.end())
        };
        assert_eq!(end(2048), (Limit::Hold, 10));
        assert_eq!(end(2047), (Limit::Hold, 20));
        assert_eq!(end(0), (Limit::ActiveSegment, 30));
    }
}
