//! Embeds the client commands in another binary's command line. Each accepts the shared options
//! before or after its subcommand; the binary's own commands do not.

use clap::error::ErrorKind;
use clap::{ArgMatches, Args, Command as Grammar, Error, FromArgMatches, Subcommand};

use super::access::AccessCommand;
use super::login::LoginCommand;
use super::transaction::TransactionCommand;
use super::{Command, GlobalOptions, profile};

/// Help lists the client commands after the binary's own.
const FIRST: usize = 100;

/// A client command with its shared options; flatten it into the enum of a binary's commands.
#[derive(Debug, Clone)]
pub struct Call {
    /// The command to run.
    pub command: Command,
    /// The cluster to connect to, and the output format.
    pub global: GlobalOptions,
}

/// A command about users, ACLs or quotas with its shared options; flatten it like [`Call`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct AccessCall {
    pub(super) command: AccessCommand,
    pub(super) global: GlobalOptions,
}

/// A command about transactions with its shared options; flatten it like [`Call`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct TransactionCall {
    pub(super) command: TransactionCommand,
    pub(super) global: GlobalOptions,
}

/// `login` or `logout` with its shared options; flatten it like [`Call`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct LoginCall {
    pub(super) command: LoginCommand,
    pub(super) global: GlobalOptions,
}

pub(super) fn with_options(order: usize, command: &Grammar) -> Grammar {
    // Not augmented directly: the options would bring their own description along.
    let options = GlobalOptions::augment_args(Grammar::new("options")).arg(profile::option());
    let options =
        options.get_arguments().cloned().map(|option| option.help_heading("Shared options"));
    command.clone().args(options).display_order(order)
}

pub(super) fn global_options(matches: &ArgMatches) -> Result<GlobalOptions, Error> {
    // A subcommand exists, because it was just parsed.
    let (command, options) = matches.subcommand().unwrap_or(("", matches));
    let mut global = GlobalOptions::from_arg_matches(options)?;
    let applied = profile::apply(&mut global, command, options);
    applied.map_err(|failure| Error::raw(ErrorKind::InvalidValue, failure))?;
    Ok(global)
}

macro_rules! subcommands {
    ($call:ident of $command:ident, listed from $first:expr) => {
        impl Subcommand for $call {
            fn augment_subcommands(grammar: Grammar) -> Grammar {
                let commands = $command::augment_subcommands(Grammar::new("commands"));
                let commands = ($first..).zip(commands.get_subcommands());
                grammar.subcommands(commands.map(|(order, command)| with_options(order, command)))
            }

            fn augment_subcommands_for_update(grammar: Grammar) -> Grammar {
                Self::augment_subcommands(grammar)
            }

            fn has_subcommand(name: &str) -> bool {
                $command::has_subcommand(name)
            }
        }

        impl FromArgMatches for $call {
            fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
                Ok(Self {
                    command: $command::from_arg_matches(matches)?,
                    global: global_options(matches)?,
                })
            }

            fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
                *self = Self::from_arg_matches(matches)?;
                Ok(())
            }
        }
    };
}

subcommands!(Call of Command, listed from FIRST);
subcommands!(TransactionCall of TransactionCommand, listed from 2 * FIRST - 1);
subcommands!(AccessCall of AccessCommand, listed from 2 * FIRST);
subcommands!(LoginCall of LoginCommand, listed from 3 * FIRST);
