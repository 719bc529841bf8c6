//! Decides when a connection's reader is sent to a follower (KIP-392). Such a response has no
//! records, so a reader that cannot use the follower would otherwise go back and forth for ever.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};
use waymark_proto::ids::TopicPartition;

/// How long the leader serves a reader that the follower has failed.
const PAUSE: Duration = Duration::from_secs(30);
/// The most partitions that a connection remembers. At the limit, it forgets them all.
const MOST_PARTITIONS: usize = 10_000;

#[derive(Debug, Clone, Copy)]
enum Redirect {
    Sent { at: Instant, offset: i64 },
    Paused { until: Instant },
}

/// The latest redirect of each partition on one connection.
#[derive(Debug, Default)]
pub(super) struct FollowerRedirects(Mutex<BTreeMap<TopicPartition, Redirect>>);

impl FollowerRedirects {
    /// Returns whether to send the reader of this offset to a follower, and remembers the answer.
    pub(super) fn admit(&self, partition: TopicPartition, wanted: i64, now: Instant) -> bool {
        let mut all = self.0.lock();
        let next = match all.get(&partition).copied() {
            Some(Redirect::Paused { until }) if now < until => return false,
            // A reader that returns late and with progress only makes its periodic check.
            Some(Redirect::Sent { at, offset }) if now < at + PAUSE || offset == wanted => {
                Redirect::Paused { until: now + PAUSE }
            }
            _ => Redirect::Sent { at: now, offset: wanted },
        };
        if all.len() >= MOST_PARTITIONS {
            all.clear();
        }
        all.insert(partition, next);
        matches!(next, Redirect::Sent { .. })
    }
}

#[cfg(test)]
mod tests {
    use waymark_proto::ids::{PartitionId, TopicId};

    use super::*;

    /// Returns the decisions for fetches, each with its second and its offset.
    fn decisions<const N: usize>(fetches: [(u64, i64); N]) -> [bool; N] {
        let (redirects, start) = (FollowerRedirects::default(), Instant::now());
        let at = TopicPartition { topic: TopicId([1; 16]), partition: PartitionId(0) };
        fetches.map(|(time, offset)| redirects.admit(at, offset, start + Duration::from_secs(time)))
    }

    #[test]
    fn a_reader_that_returns_early_or_without_progress_stays_for_a_while() {
        assert_eq!(decisions([(0, 0), (1, 5), (30, 9), (31, 9)]), [true, false, false, true]);
        assert_eq!(decisions([(0, 0), (60, 0), (89, 9), (90, 9)]), [true, false, false, true]);
    }

    #[test]
    fn a_reader_that_makes_its_periodic_check_goes_back_at_once() {
        assert_eq!(decisions([(0, 0), (300, 5), (600, 9)]), [true; 3]);
    }
}
