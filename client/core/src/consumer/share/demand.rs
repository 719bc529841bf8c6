//! Whether the application wants records: how many to fetch, and how long unclaimed ones may stay
//! locked before other workers get them.

use std::time::Duration;

use tokio::time::Instant;

/// How long records wait for an application that is busy with others.
const GRACE: Duration = Duration::from_millis(100);

/// How the latest poll has ended.
#[derive(Debug, Clone, Copy, Default)]
pub(super) enum PollEnd {
    #[default]
    Records,
    LastAttempt,
    Empty(Instant),
}

/// The application's polls.
#[derive(Debug, Default)]
pub(super) struct Demand {
    /// The records that the waiting polls would take together.
    waiting: usize,
    /// The size of a poll that the driver has not seen, because it may end at once.
    unnoticed: usize,
    latest: PollEnd,
    /// The pause that the application has last made after an empty poll.
    idle_pause: Duration,
}

impl Demand {
    pub(super) fn begin_poll(&mut self, most: usize) {
        if let (0, PollEnd::Empty(since)) = (self.waiting, self.latest) {
            self.idle_pause = since.elapsed();
        }
        self.waiting += most;
        self.unnoticed = most;
    }

    pub(super) fn end_poll(&mut self, most: usize, end: PollEnd) {
        self.waiting -= most;
        self.latest = end;
        if !matches!(end, PollEnd::Empty(_)) {
            self.unnoticed = 0;
        }
    }

    /// Returns the number of records to fetch now.
    pub(super) fn take_wanted(&mut self) -> usize {
        self.waiting.max(std::mem::take(&mut self.unnoticed))
    }

    /// Returns how long after their arrival records may wait for a poll.
    pub(super) fn patience(&self, is_last_attempt: bool) -> Duration {
        match self.latest {
            _ if self.waiting > 0 => Duration::MAX,
            // An application that sleeps between short polls would otherwise never get a record.
            PollEnd::Empty(_) => GRACE + self.idle_pause * 2,
            PollEnd::Records if !is_last_attempt => GRACE,
            // If the process dies now, that counts against every record that it holds.
            PollEnd::Records | PollEnd::LastAttempt => Duration::ZERO,
        }
    }
}
