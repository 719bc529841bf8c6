//! Lays out the help of all commands: a summary, examples, the command's own options, and briefly
//! what it shares with the others. Never changes what a command accepts.

mod examples;

use clap::builder::{Resettable, StyledStr};
use clap::{Arg, Command};
use waymark_client::cli::{EXIT_CODES, HostCommand};

const INTRODUCTION: &str = "Waymark is a replicated log cluster: topics, partitions and consumer \
    groups as Kafka has them, on Raft. Programs connect with Kafka's own clients, or with gRPC.";
const WIDTH: usize = 100;
const SHARED_HEADING: &str = "Shared options";
const BRIEF_SHARED_OPTIONS: &str = "Shared options, which `waymark --help` explains:
  --bootstrap <HOST:PORT,…>   --profile <FILE>   --output <text|json>
  --timeout <DURATION>        -X <KEY=VALUE>";
const BRIEF_EXIT_CODES: &str = "Exit codes: 0 done, 1 failed, 2 wrong arguments, 3 no node answered, 4 unhealthy, 5 not finished";
/// A command with subcommands shows an example for each of its first ones.
const SAMPLED_SUBCOMMANDS: usize = 3;

/// Lays out the help of a complete command line.
pub(super) fn laid_out(grammar: Command) -> Command {
    let closing = format!(
        "Each command has its own --help, with examples. Those that call a cluster take the shared \
         options after their name.\n\n{}\n\n{EXIT_CODES}",
        shared_options().trim_end()
    );
    let template = template(&grammar, "First steps", &examples::FIRST_STEPS);
    grammar
        .max_term_width(WIDTH)
        .about(INTRODUCTION)
        .long_about(None)
        .help_template(template)
        .after_help(closing)
        .mut_subcommands(|command| with_layout(command, "", false))
}

/// Renders the shared options with their descriptions.
fn shared_options() -> String {
    let bare = Command::new("options").disable_help_flag(true).max_term_width(WIDTH);
    HostCommand::with_shared_options(&bare).help_template("{all-args}").render_help().to_string()
}

fn is_shared(option: &Arg) -> bool {
    option.get_help_heading() == Some(SHARED_HEADING)
}

/// `parent` has the names of the commands above, each followed by a space.
fn with_layout(command: Command, parent: &str, parent_has_shared: bool) -> Command {
    let path = format!("{parent}{} ", command.get_name());
    let has_shared = parent_has_shared || command.get_arguments().any(is_shared);
    let examples = examples_of(&command, &path);
    let heading = if examples.len() == 1 { "Example" } else { "Examples" };
    let template = template(&command, heading, &examples);
    let details = details(&command);
    let closing = closing(&command, has_shared);
    command
        .long_about(None)
        .help_template(template)
        .before_help(Resettable::<StyledStr>::from(details))
        .after_help(Resettable::<StyledStr>::from(closing))
        .mut_args(|option| if is_shared(&option) { option.hide(true) } else { option })
        .mut_subcommands(|subcommand| with_layout(subcommand, &path, has_shared))
}

fn examples_of(command: &Command, path: &str) -> Vec<&'static str> {
    if !command.is_subcommand_required_set() {
        return examples::of(path).collect();
    }
    let first_of = |subcommand: &Command| {
        let path = format!("{path}{} ", subcommand.get_name());
        examples::of(&path).next()
    };
    command.get_subcommands().filter_map(first_of).take(SAMPLED_SUBCOMMANDS).collect()
}

/// The examples are part of the template, because clap would wrap them anywhere else.
fn template(command: &Command, heading: &str, examples: &[&str]) -> String {
    let style = command.get_styles().get_header();
    let examples = examples.join("\n  ");
    format!(
        "{{about}}\n\n{style}{heading}:{style:#}\n  {examples}\n\n\
         {{before-help}}{{usage-heading}} {{usage}}\n\n{{all-args}}{{after-help}}"
    )
}

/// Returns the paragraphs of a command's description that follow its summary.
fn details(command: &Command) -> Option<StyledStr> {
    let description = command.get_long_about()?.to_string();
    description.split_once("\n\n").map(|(_, details)| details.to_owned().into())
}

fn closing(command: &Command, has_shared: bool) -> Option<StyledStr> {
    let shared = has_shared.then(|| BRIEF_SHARED_OPTIONS.to_owned());
    let own = command.get_after_help().map(ToString::to_string);
    let own = own.map(|text| text.replace(EXIT_CODES, BRIEF_EXIT_CODES));
    let blocks: Vec<String> = shared.into_iter().chain(own).collect();
    (!blocks.is_empty()).then(|| blocks.join("\n\n").into())
}

#[cfg(test)]
mod tests;
