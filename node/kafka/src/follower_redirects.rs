//! Decides when a connection's reader is sent to a follower (KIP-392), and away from one. Such a
//! response has no records, so a reader that cannot follow it would otherwise get it for ever.

use std::collections::BTreeMap;

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};
use waymark_node_broker::logs::Batches;
use waymark_proto::ids::TopicPartition;

use super::KafkaService;
use super::error_codes::{NONE, NOT_LEADER_OR_FOLLOWER};
use super::fetch_response::FetchedPartition;

/// How long the leader serves a reader that the follower has failed.
const PAUSE: Duration = Duration::from_secs(30);
/// How long a reader that ignores where it was sent gets errors, which make it ask for Metadata.
const REFUSING: Duration = Duration::from_secs(1);
/// The most partitions that a connection remembers. At the limit, it forgets them all.
const MOST_PARTITIONS: usize = 10_000;

#[derive(Debug, Clone, Copy)]
enum Redirect {
    Sent { at: Instant, offset: i64 },
    Paused { until: Instant },
    SentAway { at: Instant },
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
        remember(&mut all, partition, next);
        matches!(next, Redirect::Sent { .. })
    }

    /// Returns whether to name another node to a reader that this one cannot serve.
    pub(super) fn sends_away(&self, partition: TopicPartition, now: Instant) -> bool {
        let mut all = self.0.lock();
        if matches!(all.get(&partition), Some(Redirect::SentAway { at }) if now < *at + REFUSING) {
            return false;
        }
        remember(&mut all, partition, Redirect::SentAway { at: now });
        true
    }
}

fn remember(all: &mut BTreeMap<TopicPartition, Redirect>, at: TopicPartition, latest: Redirect) {
    if all.len() >= MOST_PARTITIONS {
        all.clear();
    }
    all.insert(at, latest);
}

impl KafkaService {
    /// Returns whether to send the reader to the follower that the broker prefers.
    pub(super) fn redirects(&self, at: TopicPartition, offset: i64, read: &Batches) -> bool {
        read.preferred_replica.is_some_and(|node| self.listener.address(node).is_some())
            && self.connection.redirects.admit(at, offset, Instant::now())
    }

    /// Replaces the refusal for a reader with a rack by the name of another node. After an error,
    /// franz-go and KafkaJS stay with the replica that they were sent to until the leader changes.
    pub(super) fn sent_away(
        &self,
        at: TopicPartition,
        known_epoch: i32,
        refused: &FetchedPartition,
    ) -> Option<FetchedPartition> {
        // Only an error makes a reader with an old epoch learn the new one.
        let is_outdated =
            refused.leader.is_some_and(|(_, epoch)| (0..epoch).contains(&known_epoch));
        if refused.error_code != NOT_LEADER_OR_FOLLOWER || is_outdated {
            return None;
        }
        let next = self.admin().next_node_for_reader(at)?;
        self.listener.address(next)?;
        self.connection.redirects.sends_away(at, Instant::now()).then(|| FetchedPartition {
            preferred_replica: Some(next),
            ..FetchedPartition::refused(refused.index, NONE)
        })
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
