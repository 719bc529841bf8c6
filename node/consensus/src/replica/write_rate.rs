//! Estimates how fast partitions grow from samples of their segments, to predict when a size limit
//! will be reached. Never takes samples itself, and evicts partitions that are no longer queried.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use waymark_node_storage::shard_store::SegmentInfo;
use waymark_proto::ids::TopicPartition;

/// Minimum interval between samples. A rate over a shorter time is noise.
const SHORTEST: Duration = Duration::from_secs(1);
/// A sample that spans this long has the same weight as all earlier samples together.
const HALF: Duration = Duration::from_secs(30);
/// A partition that is not queried for this long is evicted: its growth over that time says nothing
/// about the current rate.
const FORGOTTEN: Duration = Duration::from_secs(600);

/// The end of a partition at its last sample.
#[derive(Debug, Clone, Copy)]
struct Seen {
    at: Instant,
    /// Base offset of the newest segment.
    base: i64,
    /// Size of the newest segment.
    bytes: u64,
    /// Bytes per second.
    rate: Option<u64>,
}

/// Growth rates of recently sampled partitions.
#[derive(Debug, Default)]
pub(crate) struct WriteRates(BTreeMap<TopicPartition, Seen>);

impl WriteRates {
    /// Records a sample of a partition's segments. Returns its growth in bytes per second, once
    /// there are two samples.
    pub(crate) fn measure(
        &mut self,
        at: TopicPartition,
        segments: &[SegmentInfo],
        now: Instant,
    ) -> Option<u64> {
        let newest = segments.last()?;
        let (base, bytes) = (newest.base_offset, newest.bytes);
        let fresh = Seen { at: now, base, bytes, rate: None };
        let seen = self.0.entry(at).or_insert(fresh);
        let elapsed = now.saturating_duration_since(seen.at);
        if elapsed < SHORTEST {
            return seen.rate;
        }
        let after = segments.iter().filter(|segment| segment.base_offset > seen.base);
        let same = segments.iter().find(|segment| segment.base_offset == seen.base);
        // A reopened partition may be smaller than before.
        let grown = after.map(|segment| segment.bytes).sum::<u64>()
            + same.map_or(0, |segment| segment.bytes.saturating_sub(seen.bytes));
        let rate = blend(seen.rate, per_second(grown, elapsed), elapsed);
        *seen = Seen { rate: Some(rate), ..fresh };
        Some(rate)
    }

    /// Evicts partitions that were not sampled recently.
    pub(crate) fn forget(&mut self, now: Instant) {
        self.0.retain(|_, seen| now.saturating_duration_since(seen.at) < FORGOTTEN);
    }
}

fn per_second(bytes: u64, elapsed: Duration) -> u64 {
    let rate = u128::from(bytes) * 1000 / elapsed.as_millis().max(1);
    u64::try_from(rate).unwrap_or(u64::MAX)
}

/// Averages the old and new rates, weighting the new one by the time it was measured over.
fn blend(before: Option<u64>, now: u64, elapsed: Duration) -> u64 {
    let Some(before) = before else { return now };
    let (old, new) = (HALF.as_millis(), elapsed.as_millis());
    let sum = u128::from(before) * old + u128::from(now) * new;
    u64::try_from(sum / (old + new)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: TopicPartition = TopicPartition {
        topic: waymark_proto::ids::TopicId([1; 16]),
        partition: waymark_proto::ids::PartitionId(0),
    };

    /// Segments of ten offsets each, the first one with this base.
    fn segments(first: i64, bytes: &[u64]) -> Vec<SegmentInfo> {
        let segment = |(base_offset, bytes): (i64, &u64)| SegmentInfo {
            base_offset,
            generation: 0,
            next_offset: base_offset + 10,
            bytes: *bytes,
            max_timestamp: 0,
            sealed: false,
        };
        (first..).step_by(10).zip(bytes).map(segment).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn a_rate_is_what_came_between_two_looks_whatever_was_removed() {
        let (mut rates, start) = (WriteRates::default(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        assert_eq!(rates.measure(AT, &segments(0, &[100, 50]), after(0)), None);
        // The first segment has gone; the second one grew by 150, and 50 bytes are in a third one.
        assert_eq!(rates.measure(AT, &segments(10, &[200, 50]), after(2)), Some(100));
    }

    #[tokio::test(start_paused = true)]
    async fn looks_in_quick_succession_do_not_make_a_rate() {
        let (mut rates, start) = (WriteRates::default(), Instant::now());
        let after = |millis| start + Duration::from_millis(millis);
        assert_eq!(rates.measure(AT, &segments(0, &[0]), start), None);
        assert_eq!(rates.measure(AT, &segments(0, &[500]), after(10)), None);
        assert_eq!(rates.measure(AT, &segments(0, &[1000]), after(1000)), Some(1000));
        assert_eq!(rates.measure(AT, &segments(0, &[9000]), after(1010)), Some(1000));
    }

    #[tokio::test(start_paused = true)]
    async fn a_short_lull_lowers_a_rate_and_a_long_one_ends_it() {
        let (mut rates, start) = (WriteRates::default(), Instant::now());
        let after = |seconds| start + Duration::from_secs(seconds);
        rates.measure(AT, &segments(0, &[0]), start);
        assert_eq!(rates.measure(AT, &segments(0, &[3000]), after(30)), Some(100));
        assert_eq!(rates.measure(AT, &segments(0, &[3000]), after(60)), Some(50));
        rates.forget(after(60));
        assert_eq!(rates.measure(AT, &segments(0, &[3000]), after(60)), Some(50));
        rates.forget(after(900));
        assert_eq!(rates.measure(AT, &segments(0, &[9000]), after(900)), None);
    }
}
