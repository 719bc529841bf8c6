//! Decides when a client is too slow. A request reserves its whole length before it arrives, which
//! spares a copy and cannot deadlock. In return, a client may keep memory that others wait for only
//! while it makes progress.

use std::io;

use tokio::time::{Duration, Instant};

use super::Unanswerable;
use super::connection::ConnectionError;

/// The interval between two checks of a transfer that has to wait for its client.
const INTERVAL: Duration = Duration::from_secs(2);
/// While others wait, each interval must move the frame's length divided by this. So the more
/// memory a request takes, the faster it must arrive.
const PART: usize = 16;
/// The time for a step of a transfer that nobody waits for.
const STALLED: Duration = Duration::from_secs(60);

/// The progress of one frame, read or written.
#[derive(Debug)]
pub(super) struct Pace {
    length: usize,
    /// The bytes that must move within [`STALLED`].
    step: usize,
    step_due: Instant,
    /// The bytes that had moved at the last check.
    moved: usize,
    next_check: Instant,
}

impl Pace {
    pub(super) fn begin(length: usize, step: usize) -> Self {
        let now = Instant::now();
        Self { length, step, step_due: now + STALLED, moved: 0, next_check: now + INTERVAL }
    }

    pub(super) fn next_check(&self) -> Instant {
        self.next_check
    }

    /// Fails if the connection must be closed. `moved` counts from the start of the frame.
    pub(super) fn check(
        &mut self,
        moved: usize,
        holds_others_up: bool,
    ) -> Result<(), ConnectionError> {
        if holds_others_up && moved - self.moved < self.length.div_ceil(PART) {
            let why = "the client is too slow or gone, and other producers wait for its memory";
            return Err(Unanswerable::Never(why.to_owned()).into());
        }
        let now = Instant::now();
        if moved / self.step > self.moved / self.step {
            self.step_due = now + STALLED;
        } else if now >= self.step_due {
            return Err(io::Error::from(io::ErrorKind::TimedOut).into());
        }
        (self.moved, self.next_check) = (moved, now + INTERVAL);
        Ok(())
    }
}
