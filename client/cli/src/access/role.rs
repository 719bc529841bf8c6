//! `role add|remove|list`.

use clap::{Args, Subcommand};
use serde_json::json;
use waymark_client_core::Admin;
use waymark_proto::printable::printable;

use super::changed::report;
use super::user::user_name;
use crate::exit::{EXIT_CODES, Exit, Failure};
use crate::output::{Output, rendered, table};

#[derive(Debug, Clone, Subcommand)]
pub(crate) enum RoleCommand {
    /// Give a role to users; it needs no creation, and ACLs name it as Role:NAME
    Add(RoleArguments),
    /// Take a role from users, also on their open connections
    Remove(RoleArguments),
    /// List the roles and their users; those that tokens give are not among them
    #[command(after_help = EXIT_CODES)]
    List {
        /// Only this role
        #[arg(value_name = "ROLE", value_parser = role_name)]
        role: Option<String>,
    },
}

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub(crate) struct RoleArguments {
    /// The role
    #[arg(value_name = "ROLE", value_parser = role_name)]
    role: String,
    /// The users, with a password, a certificate or a token
    #[arg(required = true, value_name = "USER", value_parser = member_name)]
    users: Vec<String>,
}

fn role_name(text: &str) -> Result<String, String> {
    match text.strip_prefix("Role:").unwrap_or(text) {
        _ if text.starts_with("User:") => {
            Err("the role comes first, and then its users".to_owned())
        }
        "" => Err("the name is empty".to_owned()),
        name => Ok(name.to_owned()),
    }
}

fn member_name(text: &str) -> Result<String, String> {
    if text.starts_with("Role:") {
        Err("only a user has a role".to_owned())
    } else {
        user_name(text)
    }
}

pub(super) async fn run(
    command: RoleCommand,
    admin: &Admin,
    out: &mut Output,
) -> Result<Exit, Failure> {
    match command {
        RoleCommand::Add(RoleArguments { role, users }) => {
            let text = printable(format!("gave the role {role} to {}", users.join(", ")));
            let changed = admin.give_role(&role, &users).await?;
            report(out, &changed, json!({ "role": role, "added": users }), &text)
        }
        RoleCommand::Remove(RoleArguments { role, users }) => {
            let stored = admin.list_roles().await?.into_iter().find(|stored| stored.name == role);
            let holders = stored.map(|stored| stored.users).unwrap_or_default();
            if let Some(user) = users.iter().find(|user| !holders.contains(user)) {
                let why = format!(
                    "the cluster has not given the role {role:?} to {user:?}, and only its issuer \
                     takes a role out of a token; see: waymark role list"
                );
                return Err(Failure::new(Exit::Refused, why));
            }
            let text = printable(format!("took the role {role} from {}", users.join(", ")));
            let changed = admin.take_role(&role, &users).await?;
            report(out, &changed, json!({ "role": role, "removed": users }), &text)
        }
        RoleCommand::List { role } => {
            let mut roles = admin.list_roles().await?;
            roles.retain(|stored| role.as_ref().is_none_or(|role| *role == stored.name));
            let mut rows = table(["role", "user"]);
            for role in &roles {
                rows.add_rows(role.users.iter().map(|user| [&role.name, user].map(printable)));
            }
            let text =
                if roles.is_empty() { "no user has such a role".into() } else { rendered(&rows) };
            out.either(&json!({ "roles": roles }), |_| text).map(|()| Exit::Done)
        }
    }
}
