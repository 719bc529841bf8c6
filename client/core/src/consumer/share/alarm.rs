//! Finds the driver's next wake-up while it checks what is due, so that no time is forgotten.

use tokio::time::Instant;

/// The present, and the earliest of the times that were not due yet.
#[derive(Debug)]
pub(super) struct Alarm {
    pub(super) now: Instant,
    pub(super) next: Option<Instant>,
}

impl Alarm {
    pub(super) fn new() -> Self {
        Self { now: Instant::now(), next: None }
    }

    /// Returns whether `time` has come. If not, the driver wakes then.
    pub(super) fn is_due(&mut self, time: Instant) -> bool {
        if time > self.now {
            self.next = Some(self.next.map_or(time, |next| next.min(time)));
        }
        time <= self.now
    }
}
