//! `user add|list|password|remove`. A password is never an argument.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use serde_json::json;
use waymark_proto::printable::printable;
use waymark_proto::secret::Secret;
use waymark_proto::suggested_command::SuggestedCommand;

use super::changed::report;
use crate::admin::Admin;
use crate::cli::exit::{EXIT_CODES, Exit, Failure};
use crate::cli::input::read_password;
use crate::cli::output::{Output, rendered, table};
use crate::error::{Error, ErrorCode};

#[derive(Debug, Clone, Subcommand)]
pub(in crate::cli) enum UserCommand {
    /// Add a user, and print its new password once
    Add(PasswordArguments),
    /// List the users that have a password
    #[command(after_help = EXIT_CODES)]
    List,
    /// Give a user a new password, and close the connections that used the old one
    Password(PasswordArguments),
    /// Remove a user's password, and close its connections; its ACLs stay
    #[command(after_help = EXIT_CODES)]
    Remove {
        /// The user's name
        #[arg(value_name = "NAME", value_parser = user_name)]
        name: String,
    },
}

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub(in crate::cli) struct PasswordArguments {
    /// The user's name
    #[arg(value_name = "NAME", value_parser = user_name)]
    name: String,
    /// File with a chosen password of 12 characters or more; - is standard input [default: a
    /// generated one]
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

/// Takes a name with or without `User:`.
pub(super) fn user_name(text: &str) -> Result<String, String> {
    let name = text.strip_prefix("User:").unwrap_or(text);
    if name.is_empty() { Err("the name is empty".to_owned()) } else { Ok(name.to_owned()) }
}

pub(super) async fn run(
    command: UserCommand,
    admin: &Admin,
    out: &mut Output,
) -> Result<Exit, Failure> {
    match command {
        UserCommand::Add(arguments) => store(arguments, true, admin, out).await,
        UserCommand::Password(arguments) => store(arguments, false, admin, out).await,
        UserCommand::Remove { name } => {
            if admin.list_users().await?.iter().all(|user| user.name != name) {
                return Err(no_password(&name));
            }
            let shown = printable(&name);
            let text = format!("removed user {shown}; its ACLs stay until `waymark acl remove`");
            report(out, &admin.remove_user(&name).await?, json!({ "user": name }), &text)
        }
        UserCommand::List => {
            let users = admin.list_users().await?;
            let mut rows = table(["user", "mechanisms"]);
            rows.add_rows(
                users.iter().map(|user| [printable(&user.name), user.mechanisms.join(", ")]),
            );
            let text =
                if users.is_empty() { "no user has a password".into() } else { rendered(&rows) };
            out.either(&json!({ "users": users }), |_| text).map(|()| Exit::Done)
        }
    }
}

async fn store(
    arguments: PasswordArguments,
    is_new: bool,
    admin: &Admin,
    out: &mut Output,
) -> Result<Exit, Failure> {
    let PasswordArguments { name, password_file } = arguments;
    if is_new && name.contains(':') {
        return Err(Failure::unusable("a user with a password has no colon in its name"));
    }
    let password = match &password_file {
        Some(path) => read_password(path).await?,
        None => Secret::generate(),
    };
    if password.expose().contains(['\r', '\n']) {
        return Err(Failure::unusable(
            "the file has several lines: it must hold only the password",
        ));
    }
    let stored = match is_new {
        true => admin.add_user(&name, &password).await,
        false => admin.set_password(&name, &password).await,
    };
    let changed = stored.map_err(|error| refused(&name, is_new, &error))?;
    let verb = if is_new { "added user" } else { "changed the password of" };
    let done = format!("{verb} {}", printable(&name));
    let generated = password_file.is_none().then(|| password.expose());
    let text = match generated {
        Some(password) => format!(
            "{done}; the password is shown only now:\n\nsasl.username={name}\nsasl.password={password}"
        ),
        None => done,
    };
    report(out, &changed, json!({ "user": name, "password": generated }), &text)
}

/// Returns the operand that [`user_name`] reads as this name.
fn operand(name: &str) -> String {
    if name.starts_with("User:") { format!("User:{name}") } else { name.to_owned() }
}

fn no_password(name: &str) -> Failure {
    let deny = SuggestedCommand::new("acl deny").operand(operand(name)).operand("all");
    let cure = match name {
        // In an ACL, these stand for many callers.
        "*" | "ANONYMOUS" => String::new(),
        _ => format!("; shut a certificate's user out with: {}", deny.flag("all-resources")),
    };
    Failure::new(Exit::Refused, format!("user {name:?} has no password{cure}"))
}

fn refused(name: &str, is_new: bool, error: &Error) -> Failure {
    let (why, words) = match is_new {
        _ if !error.is(ErrorCode::ConditionFailed) => return error.into(),
        true => ("exists already; give it a new password", "user password"),
        false => ("does not exist; add it", "user add"),
    };
    let command = SuggestedCommand::new(words).operand(operand(name));
    Failure::new(Exit::Refused, format!("user {name:?} {why} with: {command}"))
}
