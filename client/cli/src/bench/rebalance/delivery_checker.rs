//! Checks the deliveries of the `rebalance` benchmark for duplicates, missed records, reads by a
//! stale owner, and stalls of each partition. Never reads anything itself.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use waymark_client_core::ConsumerRecord;

use crate::measure::Latencies;

/// Tracks the deliveries of all partitions.
#[derive(Debug, Default)]
pub(super) struct DeliveryChecker {
    /// The offset of this run's first record in each partition.
    pub(super) starts: BTreeMap<i32, i64>,
    pub(super) partitions: BTreeMap<i32, PartitionDeliveries>,
    /// The reset in progress.
    pub(super) reset: Option<LiveReset>,
    /// The times from a reset to each partition's first record after it.
    pub(super) reset_took: Vec<Duration>,
    /// The number of partitions that resumed at the wrong offset, or not at all.
    pub(super) astray: u64,
}

/// A live reset. Members may resume before the response names the target offsets, so the check
/// waits until both are known.
#[derive(Debug)]
pub(super) struct LiveReset {
    pub(super) asked: Instant,
    /// The target offsets; `None` until the response arrives.
    pub(super) targets: Option<BTreeMap<i32, i64>>,
    /// The offset and time at which each partition resumed.
    pub(super) went_on: BTreeMap<i32, (i64, Instant)>,
}

impl LiveReset {
    pub(super) fn is_over(&self) -> bool {
        let all = |targets: &BTreeMap<i32, i64>| {
            targets.keys().all(|partition| self.went_on.contains_key(partition))
        };
        self.targets.as_ref().is_some_and(all)
    }
}

/// The deliveries of one partition.
#[derive(Debug)]
pub(super) struct PartitionDeliveries {
    pub(super) next: i64,
    pub(super) repeated: u64,
    pub(super) missed: u64,
    /// Records handed out under a fencing epoch below one seen before: two owners at once.
    pub(super) stale: u64,
    pub(super) fence: i64,
    pub(super) last: Instant,
    pub(super) gaps: Vec<Gap>,
}

/// The time between two deliveries from a partition.
#[derive(Debug, Clone, Copy)]
pub(super) struct Gap {
    pub(super) ended: Instant,
    pub(super) lasted: Duration,
    pub(super) moved: bool,
}

impl DeliveryChecker {
    pub(super) fn read(&mut self, record: &ConsumerRecord, now: Instant) {
        let fence = record.fencing_epoch.unwrap_or_default();
        self.record(record.partition, record.offset, fence, now);
    }

    pub(super) fn record(&mut self, partition: i32, offset: i64, fence: i64, now: Instant) {
        let start = self.start(partition);
        let page = self.partitions.entry(partition).or_insert_with(|| PartitionDeliveries {
            // The group may first read records that an earlier run left unread.
            next: start.min(offset),
            repeated: 0,
            missed: 0,
            stale: 0,
            fence,
            last: now,
            gaps: Vec::new(),
        });
        if fence < page.fence {
            page.stale += 1;
            return;
        }
        let moved = fence > page.fence;
        page.fence = fence;
        if let Some(reset) = self.reset.as_mut().filter(|_| moved)
            && !reset.went_on.contains_key(&partition)
        {
            reset.went_on.insert(partition, (offset, now));
            page.next = offset;
        }
        if offset < page.next {
            page.repeated += 1;
        } else {
            page.missed += u64::try_from(offset - page.next).unwrap_or_default();
            page.next = offset + 1;
        }
        let lasted = now.saturating_duration_since(page.last);
        if moved || !lasted.is_zero() {
            page.gaps.push(Gap { ended: now, lasted, moved });
        }
        page.last = now;
    }

    pub(super) fn end_reset(&mut self) {
        let Some(LiveReset { asked, targets, went_on }) = self.reset.take() else { return };
        for (partition, target) in targets.unwrap_or_default() {
            let went_on = went_on.get(&partition);
            self.astray += u64::from(went_on.is_none_or(|(offset, _)| *offset != target));
            let took = went_on.map(|(_, at)| at.saturating_duration_since(asked));
            self.reset_took.extend(took);
        }
    }

    fn start(&self, partition: i32) -> i64 {
        self.starts.get(&partition).copied().unwrap_or_default()
    }

    /// Returns the offset that the partition should deliver next.
    pub(super) fn position(&self, partition: i32) -> i64 {
        self.partitions.get(&partition).map_or(self.start(partition), |page| page.next)
    }

    /// Counts the records of this run that the group has passed.
    pub(super) fn records_read(&self) -> u64 {
        let read =
            self.partitions.iter().map(|(partition, page)| page.next - self.start(*partition));
        read.map(|records| u64::try_from(records).unwrap_or_default()).sum()
    }

    pub(super) fn sum(&self, of: impl Fn(&PartitionDeliveries) -> u64) -> u64 {
        self.partitions.values().map(of).sum()
    }

    pub(super) fn gaps(&self, wanted: impl Fn(&Gap) -> bool) -> Latencies {
        let mut all = Latencies::default();
        let gaps = self.partitions.values().flat_map(|page| &page.gaps);
        gaps.filter(|gap| wanted(gap)).for_each(|gap| all.add(gap.lasted));
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_read_twice_or_not_at_all_or_by_an_old_owner_is_counted() {
        let now = Instant::now();
        let mut book = DeliveryChecker::default();
        for (offset, fence) in [(0, 1), (1, 1), (1, 2), (2, 2), (5, 2), (6, 1)] {
            book.record(0, offset, fence, now);
        }
        let page = &book.partitions[&0];
        assert_eq!((page.repeated, page.missed, page.stale, page.next), (1, 2, 1, 6));
    }

    #[test]
    fn a_member_that_goes_on_before_the_reset_is_answered_is_judged_all_the_same() {
        let now = Instant::now();
        let mut book = DeliveryChecker::default();
        (0..3).for_each(|partition| book.record(partition, 9, 1, now));
        book.reset = Some(LiveReset { asked: now, targets: None, went_on: BTreeMap::new() });
        book.record(0, 4, 2, now);
        book.record(1, 5, 2, now);
        if let Some(reset) = &mut book.reset {
            reset.targets = Some(BTreeMap::from([(0, 4), (1, 4), (2, 4)]));
            assert!(!reset.is_over(), "one has not gone on");
        }
        book.end_reset();
        assert_eq!((book.astray, book.reset_took.len()), (2, 2));
        assert_eq!(book.sum(|page| page.repeated), 0, "a reset is no repeat");
    }

    #[test]
    fn a_gap_across_owners_is_told_from_one_within() {
        let mut book = DeliveryChecker::default();
        let start = Instant::now();
        for (offset, (millis, fence)) in [(0, 1), (10, 1), (40, 2)].into_iter().enumerate() {
            let at = start + Duration::from_millis(millis);
            book.record(0, i64::try_from(offset).unwrap(), fence, at);
        }
        assert!((book.gaps(|gap| gap.moved).max() - 30.0).abs() < 0.5);
        assert!((book.gaps(|gap| !gap.moved).max() - 10.0).abs() < 0.5);
    }

    #[test]
    fn records_of_an_earlier_run_count_neither_as_missed_nor_as_read() {
        let now = Instant::now();
        let starts = BTreeMap::from([(0, 50), (1, 50), (2, 50)]);
        let mut book = DeliveryChecker { starts, ..DeliveryChecker::default() };
        for (partition, offset) in [(0, 50), (1, 49), (1, 50)] {
            book.record(partition, offset, 1, now);
        }
        assert_eq!((book.sum(|page| page.missed + page.repeated), book.records_read()), (0, 2));
        book.record(2, 53, 1, now);
        assert_eq!(book.sum(|page| page.missed), 3, "the first records of this run were skipped");
    }
}
