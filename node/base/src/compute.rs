//! Runs long computations without blocking the runtime.

use std::sync::OnceLock;

use tokio::task::JoinHandle;

/// The allocator belongs to the program, so the libraries must not depend on it.
static COLLECTOR: OnceLock<fn()> = OnceLock::new();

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

/// Sets the function that releases the freed memory of the calling thread. Only the first call has
/// an effect.
///
/// A freed buffer stays with the thread that allocated it until that thread collects it, which
/// mimalloc does only after thousands of allocations. The threads of the blocking pool allocate
/// rarely, and a stalled disk leaves dozens of them, each of which would keep several MB.
pub fn set_collector(collect: fn()) {
    COLLECTOR.get_or_init(|| collect);
}

/// Runs `work` on tokio's blocking pool, and then the function of [`set_collector`].
#[allow(clippy::disallowed_methods, reason = "the lint applies to the callers instead")]
pub fn on_blocking_pool<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> JoinHandle<T> {
    tokio::task::spawn_blocking(|| {
        let outcome = work();
        if let Some(collect) = COLLECTOR.get() {
            collect();
        }
        outcome
    })
}
