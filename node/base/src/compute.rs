//! Runs long computations without blocking the runtime.

use tokio::task::JoinHandle;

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
        match on_blocking_pool(work).await {
            Ok(outcome) => outcome,
            Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
            // The runtime is shutting down, and is about to drop the caller.
            Err(_) => std::future::pending().await,
        }
    }
}

/// Runs `work` on tokio's blocking pool, and then releases the memory that its thread retains.
///
/// A freed buffer stays with the thread that allocated it until that thread collects it, which
/// mimalloc does only after thousands of allocations. These threads allocate rarely, and a stalled
/// disk leaves dozens of them in the pool, each of which would keep several MB.
#[allow(clippy::disallowed_methods, reason = "the lint applies to the callers instead")]
pub fn on_blocking_pool<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    tokio::task::spawn_blocking(|| {
        let outcome = work();
        mimalloc::collect(false);
        outcome
    })
}
