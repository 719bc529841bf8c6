//! Discards all files that the journal has used so far, so that no byte of a purged entry stays in
//! them (S24). Live entries are carried to new files first, as in any recycling.

use tokio::sync::oneshot;

use super::error::JournalError;
use super::files::FilePool;
use super::queue::{QueueState, Shared};

/// The discard in progress. Only the flusher's task uses it.
#[derive(Debug, Default)]
pub(super) struct Discard {
    /// The number of the first file that stays.
    below: u64,
    waiting: Vec<oneshot::Sender<Result<(), JournalError>>>,
}

impl Discard {
    /// Whether somebody waits for a discard that can begin now.
    pub(super) fn is_due(&self, state: &QueueState) -> bool {
        self.waiting.is_empty() && !state.discards.is_empty()
    }

    /// Begins a discard if one is due, and returns whether it did. The next flush must then go to
    /// a new file, whose number is `below`.
    pub(super) async fn begin(&mut self, shared: &Shared, pool: &mut FilePool, below: u64) -> bool {
        {
            let mut state = shared.lock();
            if !self.is_due(&state) {
                return false;
            }
            *self = Self { below, waiting: std::mem::take(&mut state.discards) };
        }
        pool.retire_all().await;
        true
    }

    /// Ends the discard, once recovery needs none of its files.
    pub(super) async fn end(&mut self, pool: &mut FilePool, oldest_live: u64) {
        if oldest_live >= self.below {
            for waiting in self.waiting.drain(..) {
                // The caller may have been cancelled.
                let _ = waiting.send(pool.remove_retired().await);
            }
        }
    }
}
