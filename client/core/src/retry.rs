//! The client's only retry policy: decides from an error's class and one deadline whether to retry,
//! and after which delay. Never performs a call.

use std::time::Duration;

use tokio::time::Instant;
use waymark_proto::v1 as wire;

use crate::config::ClientConfig;
use crate::error::{Error, ErrorClass, ErrorCode};
use waymark_proto::environment::Random;

/// Exponential back-off from `first` to `longest`. Each pause is 50 to 100% of its step.
#[derive(Debug, Clone)]
pub(crate) struct Backoff {
    first: Duration,
    longest: Duration,
    attempts: u32,
}

impl Backoff {
    pub(crate) fn new(config: &ClientConfig) -> Self {
        Self { first: config.retry_backoff, longest: config.retry_backoff_max, attempts: 0 }
    }

    /// Returns the next pause. Jitter keeps the clients of a failed node from retrying all at once.
    pub(crate) fn pause(&mut self, random: &Random) -> Duration {
        let step = self.first.saturating_mul(1 << self.attempts.min(16)).min(self.longest);
        self.attempts = self.attempts.saturating_add(1);
        let half = step / 2;
        let spread = u64::try_from(half.as_micros()).unwrap_or(u64::MAX);
        half + Duration::from_micros(random.below(spread.saturating_add(1)))
    }

    pub(crate) fn reset(&mut self) {
        self.attempts = 0;
    }
}

/// The longest back-off while looking for a leader. Elections take about a second, and the client
/// is waiting for their result, not relieving an overloaded node.
pub(crate) const LEADER_PAUSE: Duration = Duration::from_millis(150);

/// Caps the throttle, so that a faulty response cannot stall the client for longer.
const LONGEST_THROTTLE: Duration = Duration::from_secs(30);

/// Returns how long a response throttles further requests of its kind.
pub(crate) fn throttle(throttle_ms: i32) -> Duration {
    let asked = Duration::from_millis(u64::try_from(throttle_ms).unwrap_or(0));
    asked.min(LONGEST_THROTTLE)
}

/// Whether repeating a call whose outcome is unknown can do harm.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// Reads, and writes that a sequence, an id or an expected value makes idempotent.
    Harmless,
    /// Writes that are refused if another write came first, including their own earlier attempt. If
    /// a retry is refused, the earlier attempt's outcome stays unknown.
    Conditional,
    /// All other calls. An unknown outcome is returned to the caller.
    Harmful,
}

/// The action to take after a failed attempt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetryDecision {
    /// Retry after at least `pause`. If `elsewhere` is set, consult the leader hint and metadata
    /// before choosing a node.
    Again { pause: Duration, elsewhere: bool },
    /// Count as success.
    Done,
    /// Do not retry.
    GiveUp,
}

/// Decides whether to retry after one failure, ignoring deadlines.
pub(crate) fn decide(error: &Error, repeat: Repeat) -> RetryDecision {
    let harmful = repeat == Repeat::Harmful;
    let (pause, elsewhere) = match error {
        Error::Refused(refusal) => match refusal.retry {
            // A partitioned leader keeps considering itself the leader. The other nodes know its
            // successor. A node that waits to join knows no leader, though the others do.
            wire::RetryClass::Retry => (
                refusal.retry_after,
                matches!(refusal.code, ErrorCode::NoQuorum | ErrorCode::NoLeader),
            ),
            wire::RetryClass::Reroute => (refusal.retry_after, true),
            wire::RetryClass::UnknownOutcome if !harmful => (refusal.retry_after, true),
            wire::RetryClass::Done => return RetryDecision::Done,
            _ => return RetryDecision::GiveUp,
        },
        Error::Transport { sent: maybe_done, .. }
        | Error::Timeout { ambiguous: maybe_done, .. }
            if !(*maybe_done && harmful) =>
        {
            (Duration::ZERO, true)
        }
        _ => return RetryDecision::GiveUp,
    };
    RetryDecision::Again { pause, elsewhere }
}

/// One operation's retries under one deadline.
#[derive(Debug)]
pub(crate) struct Retry {
    what: &'static str,
    allowed: Duration,
    deadline: Instant,
    backoff: Backoff,
    repeat: Repeat,
    /// Set when any attempt so far may have been executed: then a timeout, or a refusal, is
    /// ambiguous even if the last attempt was not.
    perhaps_done: bool,
}

impl Retry {
    pub(crate) fn new(
        what: &'static str,
        config: &ClientConfig,
        allowed: Duration,
        repeat: Repeat,
    ) -> Self {
        let deadline = Instant::now() + allowed;
        let backoff = Backoff::new(config);
        Self { what, allowed, deadline, backoff, repeat, perhaps_done: false }
    }

    /// Returns the timeout for the next attempt.
    pub(crate) fn attempt_timeout(&self, longest: Duration) -> Duration {
        longest.min(self.deadline.saturating_duration_since(Instant::now()))
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }

    /// Backs off after a failed attempt, then returns whether the retry should go to another node.
    ///
    /// # Errors
    /// The final error: the failure itself, or a timeout that carries it.
    pub(crate) async fn back_off(&mut self, error: Error, random: &Random) -> Result<bool, Error> {
        let unknown = error.class() == ErrorClass::Ambiguous;
        self.perhaps_done |= unknown && self.repeat != Repeat::Harmless;
        let RetryDecision::Again { pause, elsewhere } = decide(&error, self.repeat) else {
            return Err(if self.perhaps_done { error.after_unknown() } else { error });
        };
        let pause = pause.max(self.backoff.pause(random));
        if Instant::now() + pause >= self.deadline {
            return Err(self.timeout(Some(error), unknown));
        }
        tracing::debug!(
            target: "waymark_client::retry",
            what = self.what, %error, ?pause, "retrying"
        );
        tokio::time::sleep(pause).await;
        Ok(elsewhere)
    }

    pub(crate) fn timeout(&self, last: Option<Error>, unknown: bool) -> Error {
        Error::Timeout {
            what: self.what,
            after: self.allowed,
            last: last.map(Box::new),
            ambiguous: unknown || self.perhaps_done,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::ServerError;
    use std::sync::Arc;

    fn refused(retry: wire::RetryClass) -> Error {
        Error::Refused(Arc::new(ServerError::new(wire::FailureCode::Internal, retry, "", "")))
    }

    fn again(elsewhere: bool) -> RetryDecision {
        RetryDecision::Again { pause: Duration::ZERO, elsewhere }
    }

    #[test]
    fn every_retry_class_has_its_verdict() {
        use wire::RetryClass as C;
        let table = [
            (C::Retry, again(false), ErrorClass::Retryable),
            (C::Reroute, again(true), ErrorClass::Retryable),
            (C::UnknownOutcome, again(true), ErrorClass::Ambiguous),
            (C::Fenced, RetryDecision::GiveUp, ErrorClass::Fenced),
            (C::Fix, RetryDecision::GiveUp, ErrorClass::Rejected),
            (C::Fatal, RetryDecision::GiveUp, ErrorClass::Fatal),
            (C::Unspecified, RetryDecision::GiveUp, ErrorClass::Fatal),
            (C::Done, RetryDecision::Done, ErrorClass::Retryable),
        ];
        for (retry, verdict, class) in table {
            assert_eq!(decide(&refused(retry), Repeat::Harmless), verdict, "{retry:?}");
            assert_eq!(refused(retry).class(), class, "{retry:?}");
        }
    }

    #[test]
    fn a_node_without_a_quorum_is_not_asked_again_before_another_one() {
        let mut refusal = refused(wire::RetryClass::Retry);
        if let Error::Refused(refusal) = &mut refusal {
            Arc::get_mut(refusal).unwrap().code = wire::FailureCode::NoQuorum;
        }
        assert_eq!(decide(&refusal, Repeat::Harmful), again(true));
    }

    #[test]
    fn an_unknown_outcome_is_not_repeated_where_that_does_harm() {
        let unknown = refused(wire::RetryClass::UnknownOutcome);
        assert_eq!(decide(&unknown, Repeat::Harmful), RetryDecision::GiveUp);
        let broken = |sent| Error::Transport { address: "a".into(), message: "b".into(), sent };
        assert_eq!(decide(&broken(true), Repeat::Harmful), RetryDecision::GiveUp);
        assert_eq!(decide(&broken(false), Repeat::Harmful), again(true));
    }

    #[test]
    fn pauses_grow_to_the_longest_and_never_below_half_a_step() {
        let config = ClientConfig::new(["a:1"]);
        let (mut backoff, random) = (Backoff::new(&config), Random::seeded(3));
        let pauses: Vec<_> = (0..8).map(|_| backoff.pause(&random)).collect();
        assert!(pauses[0] >= config.retry_backoff / 2 && pauses[0] <= config.retry_backoff);
        assert!(pauses[7] >= config.retry_backoff_max / 2 && pauses[7] <= config.retry_backoff_max);
    }

    #[tokio::test(start_paused = true)]
    async fn a_refusal_says_nothing_of_an_earlier_attempt_that_was_conditional_too() {
        let config = ClientConfig::new(["a:1"]).seed(1);
        for (repeat, class) in
            [(Repeat::Conditional, ErrorClass::Ambiguous), (Repeat::Harmless, ErrorClass::Rejected)]
        {
            let mut retry = Retry::new("a test", &config, Duration::from_secs(5), repeat);
            let lost = Error::Transport { address: "a".into(), message: "b".into(), sent: true };
            assert!(retry.back_off(lost, &config.random).await.is_ok(), "{repeat:?} is repeated");
            let reported = retry.back_off(refused(wire::RetryClass::Fix), &config.random).await;
            assert_eq!(reported.unwrap_err().class(), class, "{repeat:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_deadline_bounds_all_attempts_and_names_the_last_failure() {
        let config = ClientConfig::new(["a:1"]).seed(1);
        let allowed = Duration::from_secs(5);
        let mut retry = Retry::new("a test", &config, allowed, Repeat::Harmless);
        let start = Instant::now();
        let error = loop {
            let failure = refused(wire::RetryClass::Retry);
            if let Err(error) = retry.back_off(failure, &config.random).await {
                break error;
            }
        };
        assert!(start.elapsed() <= allowed);
        assert!(
            matches!(&error, Error::Timeout { last: Some(_), ambiguous: false, .. }),
            "{error}"
        );
    }
}
