//! Builds the commands that messages suggest, so that no name in them can act in a shell.

use std::fmt::{self, Write};

use crate::printable::is_unprintable;

/// A `waymark` command for somebody to paste into a shell.
///
/// Only literals enter it unquoted. Every other value reaches the program as one argument.
///
/// ```
/// use waymark_proto::suggested_command::SuggestedCommand;
///
/// let command = SuggestedCommand::new("group reset").operand("a$(b)").option("to", "latest");
/// assert_eq!(command.to_string(), "waymark group reset 'a$(b)' --to latest");
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
#[must_use]
pub struct SuggestedCommand {
    words: &'static str,
    operands: Vec<String>,
    options: Vec<String>,
    has_operand_like_an_option: bool,
}

impl SuggestedCommand {
    /// Begins a command with the words that follow `waymark`, such as `cluster drain`.
    pub fn new(words: &'static str) -> Self {
        Self { words, operands: Vec::new(), options: Vec::new(), has_operand_like_an_option: false }
    }

    /// Adds a positional argument.
    pub fn operand(mut self, value: impl fmt::Display) -> Self {
        let value = value.to_string();
        self.has_operand_like_an_option |= value.starts_with('-');
        self.operands.push(shell_word(&value));
        self
    }

    /// Adds `--name`.
    pub fn flag(mut self, name: &'static str) -> Self {
        self.options.push(format!("--{name}"));
        self
    }

    /// Adds `--name value`.
    pub fn option(mut self, name: &'static str, value: impl fmt::Display) -> Self {
        let value = value.to_string();
        let separator = if value.starts_with('-') { '=' } else { ' ' };
        self.options.push(format!("--{name}{separator}{}", shell_word(&value)));
        self
    }
}

impl fmt::Display for SuggestedCommand {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "waymark {}", self.words)?;
        let (first, separator, second) = if self.has_operand_like_an_option {
            (&self.options, Some("--"), &self.operands)
        } else {
            (&self.operands, None, &self.options)
        };
        let first = first.iter().map(String::as_str);
        let mut arguments = first.chain(separator).chain(second.iter().map(String::as_str));
        arguments.try_for_each(|argument| write!(formatter, " {argument}"))
    }
}

/// Quotes a value as one word of a shell, for a line that is no `waymark` command.
///
/// Unprintable characters become `$'\033'`, which bash and zsh decode and no shell runs. So does a
/// backtick, because messages mark the end of a command with one. So do quotes and backslashes:
/// logs and JSON double each backslash, which would turn `'\''` into the end of the quotation.
#[must_use]
pub fn shell_word(value: &str) -> String {
    let is_plain =
        |character: char| character.is_ascii_alphanumeric() || "_@+=:,./-".contains(character);
    // zsh replaces a word that begins with `=` by the path of a program.
    if !value.is_empty() && !value.starts_with('=') && value.chars().all(is_plain) {
        return value.to_owned();
    }
    let mut word = String::from("'");
    for character in value.chars() {
        if character == '\0' {
            // No argument can hold it. A shell would drop it, and so name something else.
            word.extend(character.escape_default());
        } else if matches!(character, '\'' | '\\' | '`') || is_unprintable(character) {
            word.push_str("'$'");
            for byte in character.encode_utf8(&mut [0; 4]).bytes() {
                let _ = write!(word, "\\{byte:03o}");
            }
            word.push_str("''");
        } else {
            word.push(character);
        }
    }
    word + "'"
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Returns the arguments that bash gives to `waymark`.
    fn arguments_of(command: impl fmt::Display) -> Vec<String> {
        let script = format!("waymark() {{ printf '%s\\0' \"$@\"; }}; {command}");
        let output = Command::new("bash").args(["-c", &script]).output().unwrap();
        let output = String::from_utf8(output.stdout).unwrap();
        output.split_terminator('\0').map(str::to_owned).collect()
    }

    #[test]
    fn a_shell_passes_every_name_on_as_one_argument() {
        let names = [
            "a$(echo x)",
            "`echo x`",
            "it's",
            "\\'",
            "*",
            "~",
            "a b;c",
            "\u{1b}[2J\n",
            "\u{202e}ü",
            "{a,b}",
            "#",
        ];
        for name in names {
            let command = SuggestedCommand::new("group lag").operand(name).option("topic", name);
            assert_eq!(arguments_of(&command), ["group", "lag", name, "--topic", name]);
            let text = command.to_string();
            assert!(!text.contains(is_unprintable) && !text.contains('`'), "{text}");
        }
    }

    #[test]
    fn a_command_that_is_copied_from_a_quoted_field_of_a_log_runs_no_name() {
        let command = SuggestedCommand::new("group lag").operand("a'$(echo x)'\\");
        let logged = format!("{:?}", command.to_string());
        let arguments = arguments_of(logged.trim_matches('"'));
        assert_eq!(arguments, ["group", "lag", r"a\047$(echo x)\047\134"]);
    }

    #[test]
    fn a_null_character_does_not_vanish_from_a_name() {
        let command = SuggestedCommand::new("acl allow").option("group", "*\0");
        assert_eq!(arguments_of(command), ["acl", "allow", "--group", r"*\u{0}"]);
    }

    #[test]
    fn a_name_that_begins_with_a_dash_is_no_option() {
        let command = SuggestedCommand::new("group reset").operand("--all").option("topic", "-x");
        assert_eq!(
            command.flag("yes").to_string(),
            "waymark group reset --topic=-x --yes -- --all"
        );
    }

    #[test]
    fn plain_names_need_no_quotes() {
        let command =
            SuggestedCommand::new("acl allow").operand("User:app").option("topic", "a.b-1");
        assert_eq!(command.to_string(), "waymark acl allow User:app --topic a.b-1");
    }
}
