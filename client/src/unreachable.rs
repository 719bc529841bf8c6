//! Tracks addresses that refused or ignored all recent connection attempts, for as long as the
//! client keeps trying them. Never connects.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Duration, Instant};

/// The client retries a needed address at least this often.
const RECENT: Duration = Duration::from_secs(5);
/// Longer than a leader failover takes.
const LASTING: Duration = Duration::from_secs(3);

/// An unreachable address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Dead {
    pub(crate) address: Arc<str>,
    /// The error of the last attempt.
    pub(crate) error: String,
}

#[derive(Debug)]
struct Attempts {
    first: Instant,
    last: Instant,
    error: String,
}

/// Recent connection failures, by address.
#[derive(Debug, Default)]
pub(crate) struct Unreachable(Mutex<BTreeMap<Arc<str>, Attempts>>);

impl Unreachable {
    fn recent(&self, now: Instant) -> MutexGuard<'_, BTreeMap<Arc<str>, Attempts>> {
        let mut all = self.0.lock();
        all.retain(|_, attempts| now.saturating_duration_since(attempts.last) < RECENT);
        all
    }

    /// Records a failed connection attempt.
    pub(crate) fn record_failure(&self, address: &Arc<str>, error: &str, now: Instant) {
        let fresh = || Attempts { first: now, last: now, error: String::new() };
        let mut all = self.recent(now);
        let attempts = all.entry(Arc::clone(address)).or_insert_with(fresh);
        (attempts.last, attempts.error) = (now, error.to_owned());
    }

    /// Returns the addresses that have been failing for longer than a leader failover.
    pub(crate) fn lasting(&self, now: Instant) -> Vec<Dead> {
        let all = self.recent(now);
        let lasting =
            all.iter().filter(|(_, tries)| now.saturating_duration_since(tries.first) >= LASTING);
        let dead = |(address, attempts): (&Arc<str>, &Attempts)| Dead {
            address: Arc::clone(address),
            error: attempts.error.clone(),
        };
        lasting.map(dead).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test]
    async fn an_address_is_told_once_it_has_failed_for_longer_than_an_election() {
        let (unreachable, start) = (Unreachable::default(), Instant::now());
        for second in 0..3 {
            assert!(unreachable.lasting(start + SECOND * second).is_empty());
            unreachable.record_failure(&"a:1".into(), "refused", start + SECOND * second);
        }
        let dead = unreachable.lasting(start + SECOND * 3);
        assert_eq!(dead, [Dead { address: "a:1".into(), error: "refused".to_owned() }]);
    }

    #[tokio::test]
    async fn what_nobody_tries_any_more_is_forgotten() {
        let (unreachable, start) = (Unreachable::default(), Instant::now());
        unreachable.record_failure(&"a:1".into(), "refused", start);
        unreachable.record_failure(&"a:1".into(), "refused", start + SECOND * 4);
        assert!(unreachable.lasting(start + SECOND * 9).is_empty());
    }
}
