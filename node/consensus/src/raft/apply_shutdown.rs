//! Stops one replica's work on its log and segments. On shutdown, openraft waits for its core task
//! but not for the task that reads and applies entries, which may stay blocked on a disk long after
//! the replica is gone. Never stops Raft itself.

use std::io;
use std::sync::Arc;

use tokio_util::sync::{CancellationToken, DropGuard};

/// The text of the error with which a shutdown aborts the work in progress.
pub const ABORT_REASON: &str = "this replica has stopped";

#[derive(Debug, thiserror::Error)]
#[error("{ABORT_REASON}")]
struct ReplicaEnded;

/// Shutdown handle of one state machine. Clones share the same state.
#[derive(Debug, Clone, Default)]
pub struct ApplyShutdown {
    /// Cancelled to abort the work in progress.
    begun: CancellationToken,
    /// Cancelled once openraft has dropped the state machine.
    ended: CancellationToken,
}

impl ApplyShutdown {
    /// Aborts the state machine's work in progress, even if that is blocked on the disk.
    pub fn begin(&self) {
        self.begun.cancel();
    }

    /// Waits until nothing is being read or applied. Only then may the log be reopened or removed.
    pub async fn ended(&self) {
        self.ended.cancelled().await;
    }

    /// Waits until the shutdown begins, and returns the error for the work that it aborts.
    pub(crate) async fn aborted(&self) -> io::Error {
        self.begun.cancelled().await;
        io::Error::other(ReplicaEnded)
    }

    /// Returns the guard that the state machine holds for as long as openraft owns it.
    pub(crate) fn guard(&self) -> Arc<DropGuard> {
        Arc::new(self.ended.clone().drop_guard())
    }
}
