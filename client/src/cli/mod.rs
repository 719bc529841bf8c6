//! The client commands of the `waymark` binary: what they are called, and the one way in for the
//! binary and for tests. Built with the feature `cli` only. Never talks to a cluster but through
//! the crate's public API.
//!
//! - a file (or folder) per family of commands: `topic`, `produce`, `consume`, `offsets`, `group`,
//!   `cluster`, `bench`
//! - `call` joins a command and the options that all share (`global`) for a binary's own command
//!   line, `exit` what a process ends with, `output` the one way to standard output
//! - `signals` says when a command has to end, `reach` that a node is not where the cluster says
//! - `format`, `moment`, `offset_arg`, `measure` hold what several of them need: records into text,
//!   points in time, places in a log, counts and latencies

/// As `eprintln!`, which panics when nobody reads any more.
macro_rules! print_note {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        // Whoever has gone misses nothing.
        let _ = writeln!(std::io::stderr(), $($text)*);
    }};
}

mod bench;
mod call;
mod cluster;
mod consume;
mod exit;
mod format;
mod global;
mod group;
mod measure;
mod moment;
mod offset_arg;
mod offsets;
mod output;
mod produce;
mod reach;
mod signals;
mod topic;
mod upgrade;
mod verify;

use std::process::ExitCode;
use std::time::Duration;

use clap::Subcommand;
use tokio_util::sync::CancellationToken;

pub use call::Call;
pub use exit::{EXIT_CODES, Exit, Failure};
pub use global::{DEFAULT_BOOTSTRAP, GlobalOptions, OutputFormat};
pub use output::Output;
pub use signals::Signals;

/// How long a command may take to finish what it has begun: less than the 10 s after which
/// containers are killed.
const ORDERLY_END: Duration = Duration::from_secs(9);

/// The client commands.
#[derive(Debug, Clone, Subcommand)]
pub enum Command {
    /// Create, list, describe, alter and delete topics
    #[command(subcommand)]
    Topic(topic::TopicCommand),
    /// Send a record for each line of a file or of standard input
    Produce(produce::ProduceArguments),
    /// Print the records of a topic
    Consume(consume::ConsumeArguments),
    /// Look up offsets of partitions; show and set what a group has committed
    #[command(subcommand)]
    Offsets(offsets::OffsetsCommand),
    /// Consumer groups: list, describe, explain, watch; move their offsets, expel members
    #[command(subcommand)]
    Group(group::GroupCommand),
    /// Describe the cluster, check its health, compare its replicas, move leaders
    #[command(subcommand)]
    Cluster(cluster::ClusterCommand),
    /// Measure the cluster, with the same load that measured its peers
    #[command(subcommand)]
    Bench(bench::BenchCommand),
}

impl Command {
    /// Whether the command finishes what it has begun when it is asked to end.
    fn ends_gracefully(&self) -> bool {
        matches!(self, Self::Produce(_) | Self::Consume(_))
    }
}

/// What a command works with.
#[derive(Debug)]
struct Context<'a> {
    global: &'a GlobalOptions,
    out: &'a mut Output,
    /// Cancelled by the first signal that asks for the end.
    interrupt: CancellationToken,
}

impl Context<'_> {
    /// Several topics or groups are several outcomes: those that went well have been printed, the
    /// first that did not is the error.
    fn finished(&mut self, failure: Option<Failure>) -> Result<Exit, Failure> {
        self.out.flush()?;
        failure.map_or(Ok(Exit::Done), Err)
    }
}

/// Runs a command to its end on a runtime of its own and says what the process should end with.
/// Errors go to standard error, one line.
#[must_use]
pub fn run(call: Call) -> ExitCode {
    let Call { command, global } = call;
    // One thread: a record that passes from one to another waits for a wake-up each time, and one
    // is enough for a gigabyte per second.
    let runtime = match tokio::runtime::Builder::new_current_thread().enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => {
            print_note!("error: cannot start: {error}");
            return Exit::Unusable.into();
        }
    };
    let mut out = Output::standard(global.output);
    let outcome = runtime.block_on(until_interrupted(command, &global, &mut out));
    // What was told before a command failed or was ended.
    let flushed = out.flush();
    let outcome = outcome.and_then(|exit| flushed.map(|()| exit));
    // Work that is left, such as reading a terminal, must not keep the process.
    runtime.shutdown_background();
    match outcome {
        Ok(exit) => exit.into(),
        Err(failure) => {
            if !failure.is_silent() {
                print_note!("error: {failure}");
            }
            failure.exit().into()
        }
    }
}

/// The first signal asks a command to finish, or ends one that has nothing to finish; a later one
/// ends any.
async fn until_interrupted(
    command: Command,
    global: &GlobalOptions,
    out: &mut Output,
) -> Result<Exit, Failure> {
    let signals = Signals::listen();
    let mut signals =
        signals.map_err(|e| Failure::unusable(format!("cannot listen for signals: {e}")))?;
    let interrupt = CancellationToken::new();
    let patient = command.ends_gracefully();
    let work = execute(command, global, out, interrupt.clone());
    tokio::pin!(work);
    let asked = tokio::select! {
        outcome = &mut work => return outcome,
        asked = signals.first() => asked,
    };
    if !patient {
        return Err(Failure::ended_by(asked));
    }
    interrupt.cancel();
    tokio::select! {
        outcome = &mut work => outcome.map_err(|failure| failure.because_of(asked)),
        _ = signals.another() => Err(Failure::ended_by(asked)),
        () = tokio::time::sleep(ORDERLY_END) => {
            Err(Failure::new(asked, format!("not finished within {ORDERLY_END:?}")))
        }
    }
}

/// Runs a command within a runtime, writing to `out`. Cancel `interrupt` to make `produce` and
/// `consume` finish early.
///
/// # Errors
/// Whatever the command could not do, in words, with the exit code that it deserves.
pub async fn execute(
    command: Command,
    global: &GlobalOptions,
    out: &mut Output,
    interrupt: CancellationToken,
) -> Result<Exit, Failure> {
    let mut context = Context { global, out, interrupt };
    // Boxed: the largest command must not make the future of every other as large.
    let exit = match command {
        Command::Topic(command) => Box::pin(topic::run(command, &mut context)).await,
        Command::Produce(arguments) => Box::pin(produce::run(arguments, &mut context)).await,
        Command::Consume(arguments) => Box::pin(consume::run(arguments, &mut context)).await,
        Command::Offsets(command) => Box::pin(offsets::run(command, &mut context)).await,
        Command::Group(command) => Box::pin(group::run(command, &mut context)).await,
        Command::Cluster(command) => Box::pin(cluster::run(command, &mut context)).await,
        Command::Bench(command) => Box::pin(bench::run(command, &mut context)).await,
    };
    let flushed = context.out.flush();
    let exit = exit?;
    flushed?;
    Ok(exit)
}

#[cfg(test)]
mod tests;
