//! Finds a size of fetches that a broker's quota lets through. Kafka 2.1 answers a fetch
//! that exceeds all the bytes of its quota's window with nothing, however long the client waits.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// A broker adds the first batch, whatever the limit.
const LEAST_BYTES: i32 = 1 << 10;
/// Kafka's window has 11 s by default, so a quota that lets nothing through for so long never will.
const LONGEST_REFUSAL: Duration = Duration::from_secs(60);

#[derive(Debug)]
struct ThrottledBroker {
    bytes: i32,
    refused_since: Option<Instant>,
}

/// The limit for each broker that has lately refused a fetch for its quota.
#[derive(Debug, Default)]
pub(super) struct FetchSizes(BTreeMap<String, ThrottledBroker>);

impl FetchSizes {
    pub(super) fn limit(&self, address: &str, wanted: i32) -> i32 {
        self.0.get(address).map_or(wanted, |broker| broker.bytes.min(wanted))
    }

    /// Takes note of a fetch that has brought records.
    pub(super) fn note_served(&mut self, address: &str) {
        let Some(broker) = self.0.get_mut(address) else { return };
        match broker.bytes.checked_mul(2) {
            Some(bytes) => *broker = ThrottledBroker { bytes, refused_since: None },
            None => drop(self.0.remove(address)),
        }
    }

    /// Takes note of a fetch of this size that the quota has emptied. Returns whether the broker
    /// has refused all for too long.
    pub(super) fn note_refused(&mut self, address: &str, bytes: i32, now: Instant) -> bool {
        let since = self.0.get(address).and_then(|broker| broker.refused_since).unwrap_or(now);
        let bytes = (bytes / 4).max(LEAST_BYTES);
        self.0.insert(address.to_owned(), ThrottledBroker { bytes, refused_since: Some(since) });
        now - since >= LONGEST_REFUSAL
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Fetches once a second for two minutes, from a broker that counts as Kafka 2.1 does. Returns
    /// the bytes, and whether the quota was reported.
    fn fetched_under(bytes_per_second: i32, batch_bytes: i32) -> (i32, bool) {
        let (mut sizes, began) = (FetchSizes::default(), Instant::now());
        let (mut served, mut is_reported) = (Vec::new(), false);
        for second in 0..120 {
            let limit = sizes.limit("a", 8 << 20);
            let response = limit.max(batch_bytes);
            let in_window: i32 = served.iter().rev().take(10).sum();
            let fits = in_window + response <= 10 * bytes_per_second;
            served.push(if fits { response } else { 0 });
            if fits {
                sizes.note_served("a");
            } else {
                is_reported |= sizes.note_refused("a", limit, began + Duration::from_secs(second));
            }
        }
        (served.iter().sum(), is_reported)
    }

    #[test]
    fn fetches_shrink_until_the_quota_lets_most_of_its_rate_through() {
        let (bytes, is_reported) = fetched_under(50_000, 16_000);
        assert!(bytes > 120 * 50_000 / 2 && !is_reported, "{bytes} bytes, reported: {is_reported}");
    }

    #[test]
    fn a_quota_below_one_batch_is_reported() {
        assert_eq!(fetched_under(1_000, 16_000), (0, true));
    }
}
