//! Rate limit for pulls: a token bucket stored as a single number, the time at which the bucket is
//! full again. Never reads a byte itself.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

/// A second's worth may be taken at once after a pause: a short pull is not slowed at all.
const BURST: Duration = Duration::from_secs(1);
/// A move only makes up for late timers: a burst would delay the producers.
const MOVE_BURST: Duration = Duration::from_millis(50);

/// A token bucket shared by all pulls.
#[derive(Debug)]
pub(super) struct Throttle {
    bytes_per_second: u64,
    /// The time at which all tokens taken so far will be refilled. Only increases.
    earned_at: Mutex<Instant>,
}

impl Throttle {
    pub(super) fn new(bytes_per_second: u64) -> Self {
        let earned_at = Mutex::new(Instant::now());
        Self { bytes_per_second: bytes_per_second.max(1), earned_at }
    }

    /// Takes `bytes` tokens, and waits until the deficit is within the burst allowance.
    pub(super) async fn take(&self, bytes: usize) {
        take(&self.earned_at, bytes, self.bytes_per_second, BURST).await;
    }
}

/// The limit of one pull. A move has a bucket of its own, so it takes nothing from repairs (S29).
pub(super) struct PullPace {
    of_repairs: Arc<Throttle>,
    /// Asked for each chunk, so that a new rate applies at once.
    move_rate: Box<dyn Fn() -> Option<u64> + Send + Sync>,
    earned_at: Mutex<Instant>,
}

impl PullPace {
    pub(super) fn new(
        of_repairs: Arc<Throttle>,
        move_rate: impl Fn() -> Option<u64> + Send + Sync + 'static,
    ) -> Self {
        Self { of_repairs, move_rate: Box::new(move_rate), earned_at: Mutex::new(Instant::now()) }
    }

    pub(super) async fn take(&self, bytes: usize) {
        match (self.move_rate)() {
            Some(rate) => take(&self.earned_at, bytes, rate.max(1), MOVE_BURST).await,
            None => self.of_repairs.take(bytes).await,
        }
    }
}

async fn take(earned_at: &Mutex<Instant>, bytes: usize, per_second: u64, burst: Duration) {
    let nanos = bytes as u128 * 1_000_000_000 / u128::from(per_second);
    let cost = Duration::from_nanos(u64::try_from(nanos).unwrap_or(u64::MAX));
    let now = Instant::now();
    let until = {
        let mut earned_at = earned_at.lock();
        *earned_at = (*earned_at).max(now) + cost;
        *earned_at
    };
    if until > now + burst {
        sleep_until(until - burst).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bytes_beyond_the_burst_wait_for_their_share_of_time() {
        let throttle = Throttle::new(1000);
        let start = Instant::now();
        throttle.take(1000).await;
        assert_eq!(start.elapsed(), Duration::ZERO);
        throttle.take(2000).await;
        assert_eq!(start.elapsed(), Duration::from_secs(2));
    }
}
