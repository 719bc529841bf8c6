//! Limits log lines about refused connections by address: a client of another protocol tries again
//! many times a second.

use std::collections::HashMap;
use std::net::IpAddr;

use parking_lot::Mutex;
use tokio::time::{Duration, Instant};

/// Minimum interval between log lines about one address.
const QUIET: Duration = Duration::from_secs(60);
/// Maximum number of tracked addresses. At the limit, no further refusal is logged.
const MOST: usize = 1_000;

/// The time at which each address was last logged.
#[derive(Debug, Default)]
pub(super) struct RefusalLog(Mutex<HashMap<IpAddr, Instant>>);

impl RefusalLog {
    /// Returns whether to log a refusal of this address and, if so, records it as logged.
    pub(super) fn is_new(&self, address: IpAddr, now: Instant) -> bool {
        let mut logged = self.0.lock();
        if logged.len() >= MOST {
            logged.retain(|_, at| now.saturating_duration_since(*at) < QUIET);
        }
        let last = logged.get(&address);
        let is_new = last.is_none_or(|at| now.saturating_duration_since(*at) >= QUIET);
        let is_logged = is_new && logged.len() < MOST;
        if is_logged {
            logged.insert(address, now);
        }
        is_logged
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_is_told_once_a_minute_and_many_at_once_do_not_fill_the_log() {
        let (log, begun) = (RefusalLog::default(), Instant::now());
        let address = |number: u32| IpAddr::from(number.to_be_bytes());
        assert!(log.is_new(address(0), begun));
        assert!(!log.is_new(address(0), begun + QUIET / 2));
        assert!(log.is_new(address(0), begun + QUIET));
        let logged =
            (0..5_000).filter(|number| log.is_new(address(*number), begun + QUIET)).count();
        assert_eq!(logged, MOST - 1);
        assert!(log.is_new(address(9_999), begun + 2 * QUIET));
    }
}
