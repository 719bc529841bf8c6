//! Limits log lines about refusals by address and cause: a client that cannot be served tries again
//! many times a second.

use std::collections::{BTreeMap, VecDeque};
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::net::IpAddr;

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

/// Minimum interval between log lines about one cause at one address.
const QUIET: Duration = Duration::from_secs(60);
/// Maximum number of tracked addresses. At the limit, no further refusal is logged.
const MOST: usize = 1_000;
/// Maximum number of lines about one address within [`QUIET`].
const CAUSES: usize = 10;

/// The hashes of the causes that were logged lately, with their times, oldest first.
type Logged = VecDeque<(u64, Instant)>;

/// The recent log lines about each address.
#[derive(Debug, Default)]
pub struct RefusalLog(Mutex<BTreeMap<Option<IpAddr>, Logged>>);

impl RefusalLog {
    /// Returns whether to log this refusal and, if so, records it as logged.
    pub fn is_new(&self, address: Option<IpAddr>, cause: &str, now: Instant) -> bool {
        let is_recent = |(_, at): &(u64, Instant)| now.saturating_duration_since(*at) < QUIET;
        let mut all = self.0.lock();
        if all.len() >= MOST {
            all.retain(|_, logged| logged.back().is_some_and(is_recent));
            if all.len() >= MOST {
                return false;
            }
        }
        let (logged, cause) = (
            all.entry(address).or_default(),
            BuildHasherDefault::<DefaultHasher>::new().hash_one(cause),
        );
        logged.retain(is_recent);
        let is_new = logged.len() < CAUSES && logged.iter().all(|(known, _)| *known != cause);
        if is_new {
            logged.push_back((cause, now));
        }
        is_new
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cause_is_logged_once_a_minute_and_many_at_once_do_not_fill_the_log() {
        let (log, begun) = (RefusalLog::default(), Instant::now());
        let address = |number: u32| Some(IpAddr::from(number.to_be_bytes()));
        assert!(log.is_new(address(0), "a", begun));
        assert!(!log.is_new(address(0), "a", begun + QUIET / 2));
        let causes = (0..99).filter(|cause| log.is_new(address(0), &cause.to_string(), begun));
        assert_eq!(causes.count(), CAUSES - 1);
        assert!(log.is_new(address(0), "a", begun + QUIET));
        let logged = (0..5_000).filter(|number| log.is_new(address(*number), "a", begun + QUIET));
        assert_eq!(logged.count(), MOST - 1);
        assert!(log.is_new(address(9_999), "a", begun + 2 * QUIET));
    }
}
