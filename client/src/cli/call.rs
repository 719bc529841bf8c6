//! Embeds the client commands in another binary's command line. Each accepts the shared options
//! before or after its subcommand; the binary's own commands do not.

use clap::{ArgMatches, Args, Command as Grammar, Error, FromArgMatches, Subcommand};

use super::{Command, GlobalOptions};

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

fn with_options(nth: usize, command: &Grammar) -> Grammar {
    // Not augmented directly: the options would bring their own description along.
    let options = GlobalOptions::augment_args(Grammar::new("options"));
    let options =
        options.get_arguments().cloned().map(|option| option.help_heading("Shared options"));
    command.clone().args(options).display_order(FIRST + nth)
}

impl Subcommand for Call {
    fn augment_subcommands(grammar: Grammar) -> Grammar {
        let commands = Command::augment_subcommands(Grammar::new("commands"));
        let commands = commands.get_subcommands().enumerate();
        grammar.subcommands(commands.map(|(nth, command)| with_options(nth, command)))
    }

    fn augment_subcommands_for_update(grammar: Grammar) -> Grammar {
        Self::augment_subcommands(grammar)
    }

    fn has_subcommand(name: &str) -> bool {
        Command::has_subcommand(name)
    }
}

impl FromArgMatches for Call {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let command = Command::from_arg_matches(matches)?;
        // A subcommand exists, because it was just parsed.
        let options = matches.subcommand().map_or(matches, |(_, options)| options);
        Ok(Self { command, global: GlobalOptions::from_arg_matches(options)? })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}
