//! Runs long computations without blocking the runtime.

/// Where a node computes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compute {
    /// On tokio's threads for blocking work.
    Threads,
    /// In the calling task, so that a simulation stays deterministic.
    Inline,
}

impl Compute {
    /// Runs `work` to its end, even if the caller is cancelled.
    #[allow(clippy::disallowed_methods, reason = "a simulation computes inline")]
    pub async fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> T {
        if self == Self::Inline {
            return work();
        }
        match tokio::task::spawn_blocking(work).await {
            Ok(outcome) => outcome,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down, and is about to drop the caller.
            Err(_) => std::future::pending().await,
        }
    }
}
