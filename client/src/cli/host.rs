//! Lets the `waymark` binary add subcommands that need the node's code, with the options, signals,
//! output and exit codes of the client commands.

use std::process::ExitCode;

use clap::ArgMatches;

use super::call::{global_options, with_options};
use super::{Exit, Failure, GlobalOptions, OutputFormat, run_to_end};
use crate::client::Client;

/// The environment of a subcommand that the binary implements.
#[derive(Debug)]
pub struct HostCommand(GlobalOptions);

impl HostCommand {
    /// Runs a command, which returns its result as JSON and as text. `matches` are those of the
    /// whole command line.
    pub fn run(
        matches: &ArgMatches,
        work: impl AsyncFnOnce(&Self) -> Result<(serde_json::Value, String), Failure>,
    ) -> ExitCode {
        let command = Self(global_options(matches).unwrap_or_else(|error| error.exit()));
        run_to_end(&command.0, false, async |out, _| {
            let (json, text) = work(&command).await?;
            out.either(&json, |_| text).map(|()| Exit::Done)
        })
    }

    /// Connects as the shared options say.
    ///
    /// # Errors
    /// If a setting is invalid, or no node answers.
    pub async fn connect(&self) -> Result<Client, Failure> {
        self.0.connect().await
    }

    /// Adds the shared options to a command of the binary.
    #[must_use]
    pub fn with_shared_options(command: &clap::Command) -> clap::Command {
        with_options(command.get_display_order(), command)
    }

    /// Returns the output format, and the client's settings by Kafka's names. `matches` are those
    /// of the whole command line.
    #[must_use]
    pub fn settings(matches: &ArgMatches) -> (OutputFormat, Vec<(String, String)>) {
        let global = global_options(matches).unwrap_or_else(|error| error.exit());
        (global.output, global.pairs(&[]))
    }

    /// Returns a warning if a bootstrap address among these settings is a port for Kafka's clients.
    pub async fn kafka_port_warning(settings: &[(String, String)]) -> Option<String> {
        super::kafka_port::warning(settings).await
    }

    /// Creates a failure for an argument or a file that cannot be used.
    #[must_use]
    pub fn unusable(message: String) -> Failure {
        Failure::unusable_with_lines(message)
    }
}
