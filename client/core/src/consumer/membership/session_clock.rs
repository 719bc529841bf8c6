//! Tracks which messages the coordinator has answered, and from when the session timeout counts.
//! Only a response proves that the coordinator received a message; an unsolicited update proves
//! nothing. Pure: does no I/O and reads no clock.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

/// The acknowledgement state of a member's messages.
#[derive(Debug)]
pub(super) struct Exchange {
    /// Send times of the current stream's unanswered messages, by message number.
    unanswered: BTreeMap<i64, Instant>,
    heard: Instant,
    /// The current stream has delivered a response.
    works: bool,
}

impl Exchange {
    pub(super) fn new(now: Instant) -> Self {
        Self { unanswered: BTreeMap::new(), heard: now, works: false }
    }

    /// Resets for a new stream. Messages sent on the previous stream get no response.
    pub(super) fn begin(&mut self) {
        self.unanswered.clear();
        self.works = false;
    }

    pub(super) fn sent(&mut self, number: i64, now: Instant) {
        self.unanswered.insert(number, now);
    }

    /// Records that the coordinator accepted a message, so the session timeout counts from its send
    /// time at the earliest. Returns `false` if no such message is pending.
    pub(super) fn answered(&mut self, number: i64) -> bool {
        let sent = self.unanswered.get(&number).copied();
        self.refused(number);
        self.heard = self.heard.max(sent.unwrap_or(self.heard));
        self.works |= sent.is_some();
        sent.is_some()
    }

    /// Stops waiting for a refused message, without extending the session. Also drops earlier
    /// messages: responses arrive in order, and messages replaced before sending get none.
    pub(super) fn refused(&mut self, number: i64) {
        if self.unanswered.contains_key(&number) {
            self.unanswered.retain(|waits, _| *waits > number);
        }
    }

    /// Returns the send time of the newest message that the coordinator has acknowledged.
    pub(super) fn last_acknowledged(&self) -> Instant {
        self.heard
    }

    /// Returns the response timeout. It is halved on a stream that has worked: there a missing
    /// response most likely means a failed node, and the rest of the session must cover an election
    /// and a new stream. A new stream gets the full timeout, to tolerate a slow coordinator.
    pub(super) fn answer_timeout(&self, longest: Duration) -> Duration {
        if self.works { longest / 2 } else { longest }
    }

    /// Returns the send time of the oldest unanswered message.
    pub(super) fn oldest_unanswered(&self) -> Option<Instant> {
        self.unanswered.first_key_value().map(|(_, sent)| *sent)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[tokio::test]
    async fn a_member_was_heard_when_it_sent_what_was_answered() {
        let start = Instant::now();
        let mut exchange = Exchange::new(start);
        exchange.sent(1, start + SECOND);
        exchange.sent(2, start + SECOND * 2);
        assert_eq!(exchange.oldest_unanswered(), Some(start + SECOND));
        assert!(exchange.answered(1));
        assert_eq!(exchange.last_acknowledged(), start + SECOND);
        assert_eq!(exchange.oldest_unanswered(), Some(start + SECOND * 2));
        assert!(exchange.answered(2));
        assert_eq!(
            (exchange.last_acknowledged(), exchange.oldest_unanswered()),
            (start + SECOND * 2, None)
        );
    }

    #[tokio::test]
    async fn what_answers_nothing_proves_nothing() {
        let start = Instant::now();
        let mut exchange = Exchange::new(start);
        exchange.sent(1, start + SECOND);
        for pushed_or_unknown in [0, 9] {
            assert!(!exchange.answered(pushed_or_unknown));
        }
        assert_eq!(
            (exchange.last_acknowledged(), exchange.oldest_unanswered()),
            (start, Some(start + SECOND))
        );
    }

    #[tokio::test]
    async fn a_refusal_is_an_answer_and_no_sign_that_the_member_lives_on() {
        let start = Instant::now();
        let mut exchange = Exchange::new(start);
        exchange.sent(1, start + SECOND);
        exchange.refused(1);
        assert_eq!((exchange.last_acknowledged(), exchange.oldest_unanswered()), (start, None));
    }

    #[tokio::test]
    async fn a_message_that_never_left_is_settled_with_the_one_that_replaced_it() {
        let start = Instant::now();
        let mut exchange = Exchange::new(start);
        exchange.sent(1, start);
        exchange.sent(2, start + SECOND);
        assert!(exchange.answered(2) && !exchange.answered(1));
        assert_eq!(
            (exchange.last_acknowledged(), exchange.oldest_unanswered()),
            (start + SECOND, None)
        );
    }

    #[tokio::test]
    async fn a_stream_that_worked_is_given_up_sooner_than_a_new_one() {
        let start = Instant::now();
        let mut exchange = Exchange::new(start);
        assert_eq!(exchange.answer_timeout(SECOND), SECOND);
        exchange.sent(1, start);
        exchange.answered(1);
        assert_eq!(exchange.answer_timeout(SECOND), SECOND / 2);
        exchange.begin();
        assert_eq!(exchange.answer_timeout(SECOND), SECOND);
    }

    #[tokio::test]
    async fn a_new_stream_answers_nothing_of_the_old_one() {
        let start = Instant::now();
        let mut exchange = Exchange::new(start);
        exchange.sent(1, start);
        exchange.begin();
        exchange.sent(2, start + SECOND);
        assert_eq!(exchange.oldest_unanswered(), Some(start + SECOND));
        assert!(!exchange.answered(1));
    }
}
