//! Builds the runtime on which a command runs, and ends it.

use std::time::Duration;

use tokio::runtime::Builder;

use super::CommandFailure;

/// Grace period for blocking calls that are still running when a command ends.
const LAST_CALLS: Duration = Duration::from_secs(2);

/// Runs a command beside [`workers`], so that its tasks go on while it prints.
pub(super) fn run_async<T, E: From<CommandFailure>>(
    threads: u32,
    command: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    run_on(Builder::new_multi_thread().worker_threads(workers(threads)), command)
}

/// Runs a node. With one thread, it takes the scheduler that polls tasks in the order of their
/// wake-ups, so that the entries of several shards share a message and a flush. The other scheduler
/// polls the last one first, and each entry travels alone: a quarter more flushes of small batches.
pub(super) fn run_node<T, E: From<CommandFailure>>(
    threads: u32,
    node: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    match workers(threads) {
        1 => run_on(&mut Builder::new_current_thread(), node),
        _ => run_async(threads, node),
    }
}

/// Returns the number of threads for a setting in which 0 means half of the processors.
fn workers(threads: u32) -> usize {
    let half = || std::thread::available_parallelism().map_or(1, |all| all.get() / 2);
    usize::try_from(threads).ok().filter(|threads| *threads > 0).unwrap_or_else(half).max(1)
}

/// A hung disk call does not block process exit, which a supervisor may be waiting for.
fn run_on<T, E: From<CommandFailure>>(
    builder: &mut Builder,
    command: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let built = builder.enable_all().build();
    let runtime = built.map_err(|error| CommandFailure::because("cannot start", error))?;
    let outcome = runtime.block_on(command);
    runtime.shutdown_timeout(LAST_CALLS);
    outcome
}
