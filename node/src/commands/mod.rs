//! The command line: subcommand names and exit codes. The submodules implement the commands.

/// Like `println!`, but escapes all except line feeds, and survives a closed standard output.
macro_rules! print_line {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let lines = waymark_proto::printable::printable_lines(format_args!($($text)*));
        // A closed pipe has no reader to report the error to.
        let _ = writeln!(std::io::stdout(), "{lines}");
    }};
}

/// Like `print_line!`, for a JSON value.
macro_rules! print_json {
    ($value:expr) => {{
        let json = $value.to_string();
        let json = waymark_proto::printable::printable_json(json.as_bytes());
        print_line!("{}", String::from_utf8_lossy(&json))
    }};
}

/// Like `print_line!`, to standard error.
macro_rules! print_note {
    ($($text:tt)*) => {{
        use std::io::Write as _;
        let lines = waymark_proto::printable::printable_lines(format_args!($($text)*));
        // A closed pipe has no reader to report the error to.
        let _ = writeln!(std::io::stderr(), "{lines}");
    }};
}

mod address;
mod backup;
mod cert;
mod console;
mod contents;
mod data_owner;
mod defaults;
mod demo;
mod dev;
mod help;
mod leading_options;
mod local;
mod log_aborts;
mod log_escaping;
mod log_filter;
mod log_targets;
mod mirror;
mod node;
mod path_arguments;
mod ports;
mod probe;
mod process;
mod recover;
mod results;
mod schema;
mod standby;
mod telemetry;
mod usage;
mod volume;

use std::process::ExitCode;
use std::time::Duration;

use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use waymark_client::cli;

/// Grace period for blocking calls that are still running when a command ends.
const LAST_CALLS: Duration = Duration::from_secs(2);

/// A replicated log cluster: topics, partitions, offsets, producers and consumers, on Raft.
#[derive(Debug, Parser)]
#[command(name = "waymark", version)]
struct Arguments {
    #[command(subcommand)]
    command: NodeCommand,
}

#[derive(Debug, Subcommand)]
enum NodeCommand {
    Node(node::NodeArguments),
    Dev(dev::DevArguments),
    Demo(demo::DemoArguments),
    Console(Box<console::ConsoleArguments>),
    Recover(recover::RecoverArguments),
    Probe(probe::ProbeArguments),
    /// Create, show, renew, rotate and revoke certificates
    #[command(subcommand)]
    Cert(cert::CertCommand),
    /// Copy topics and committed offsets from another cluster, with identical offsets
    #[command(subcommand)]
    Mirror(Box<mirror::MirrorCommand>),
    /// Run a standby cluster for disaster recovery: pair, check, fail over and fail back
    #[command(subcommand)]
    Standby(Box<standby::StandbyCommand>),
    /// Register, list and check schemas, and import them from another schema registry
    #[command(subcommand)]
    Schema(Box<schema::SchemaCommand>),
    Export(contents::ExportArguments),
    Apply(contents::ApplyArguments),
    #[command(flatten)]
    Client(Box<cli::Call>),
    #[command(flatten)]
    Access(Box<cli::AccessCall>),
    #[command(flatten)]
    Transaction(Box<cli::TransactionCall>),
    #[command(flatten)]
    Login(Box<cli::LoginCall>),
}

/// A failed command. The message gives the cause and, where possible, the remedy.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub(crate) struct CommandFailure(pub(crate) String);

impl CommandFailure {
    pub(crate) fn because(what: impl std::fmt::Display, why: impl std::fmt::Display) -> Self {
        Self(format!("{what}: {why}"))
    }
}

/// Returns the whole command line.
fn grammar() -> clap::Command {
    let with_shared_options = [
        backup::added_to,
        cert::revoke::added_to,
        console::added_to,
        contents::added_to,
        mirror::added_to,
        schema::added_to,
        standby::added_to,
    ];
    help::laid_out(
        with_shared_options.iter().fold(Arguments::command(), |grammar, add| add(grammar)),
    )
}

/// Runs the command that the process was started with.
pub(crate) fn run() -> ExitCode {
    let mut grammar = grammar();
    let words = leading_options::moved_behind_command(&grammar, std::env::args_os().collect());
    let matches = grammar.try_get_matches_from_mut(words).unwrap_or_else(|error| error.exit());
    if let Some(why) = path_arguments::refusal(&matches) {
        print_note!("error: {why}");
        return cli::Exit::Unusable.into();
    }
    if let Some(exit) = backup::run(&matches) {
        return exit;
    }
    let arguments = Arguments::from_arg_matches(&matches);
    let arguments = arguments.unwrap_or_else(|error| error.format(&mut grammar).exit());
    let outcome: Result<ExitCode, CommandFailure> = match arguments.command {
        NodeCommand::Node(arguments) => {
            return node::run(&arguments)
                .map_or_else(|failure| failure.report(), |()| ExitCode::SUCCESS);
        }
        NodeCommand::Dev(arguments) => dev::run(&arguments),
        NodeCommand::Demo(arguments) => demo::run(arguments).map(|()| ExitCode::SUCCESS),
        NodeCommand::Console(arguments) => console::run(*arguments, &matches),
        NodeCommand::Recover(arguments) => recover::run(&arguments).map(|()| ExitCode::SUCCESS),
        NodeCommand::Probe(arguments) => probe::run(&arguments),
        NodeCommand::Cert(cert::CertCommand::Folder(command)) => {
            cert::run(command).map(|()| ExitCode::SUCCESS)
        }
        NodeCommand::Cert(cert::CertCommand::Revocation(command)) => {
            return cert::revoke::run(&command, &matches);
        }
        NodeCommand::Mirror(command) => return mirror::run(&command, &matches),
        NodeCommand::Standby(command) => return standby::run(&command, &matches),
        NodeCommand::Schema(command) => return schema::run(&command, &matches),
        NodeCommand::Export(arguments) => return contents::run_export(&arguments, &matches),
        NodeCommand::Apply(arguments) => return contents::run_apply(&arguments, &matches),
        NodeCommand::Transaction(call) => return cli::run_transaction(*call),
        NodeCommand::Login(call) => return cli::run_login(*call),
        NodeCommand::Access(call) => return cli::run_access(*call),
        NodeCommand::Client(call) => return cli::run(*call),
    };
    match outcome {
        Ok(exit) => exit,
        Err(failure) => {
            print_note!("error: {failure}");
            ExitCode::FAILURE
        }
    }
}

/// Runs a command on a new runtime with `threads` workers; 0 means half of the processors. A hung
/// disk call does not block process exit, which a supervisor may be waiting for.
fn run_async<T, E: From<CommandFailure>>(
    threads: u32,
    command: impl Future<Output = Result<T, E>>,
) -> Result<T, E> {
    let runtime = runtime(threads)?;
    let outcome = runtime.block_on(command);
    runtime.shutdown_timeout(LAST_CALLS);
    outcome
}

fn runtime(threads: u32) -> Result<tokio::runtime::Runtime, CommandFailure> {
    let half = || std::thread::available_parallelism().map_or(1, |all| all.get() / 2);
    let threads = usize::try_from(threads).ok().filter(|threads| *threads > 0).unwrap_or_else(half);
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let built = builder.worker_threads(threads.max(1)).enable_all().build();
    built.map_err(|error| CommandFailure::because("cannot start", error))
}
