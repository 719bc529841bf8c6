//! `user`, `acl` and `quota`: who may do what, and how fast.

mod acl;
mod changed;
mod quota;
mod user;

use clap::Subcommand;

pub(super) use self::acl::note_leftovers;
use super::Context;
use super::exit::{Exit, Failure};

/// The commands of access control.
#[derive(Debug, Clone, Subcommand)]
pub(super) enum AccessCommand {
    /// Add, list and remove users, and change their passwords
    #[command(subcommand)]
    User(user::UserCommand),
    /// Allow and deny operations on topics, groups and the cluster
    #[command(subcommand)]
    Acl(acl::AclCommand),
    /// Limit the bytes and requests of users and client ids
    #[command(subcommand)]
    Quota(quota::QuotaCommand),
}

pub(super) async fn run(
    command: AccessCommand,
    context: &mut Context<'_>,
) -> Result<Exit, Failure> {
    let admin = context.global.connect().await?.admin();
    match command {
        AccessCommand::User(command) => user::run(command, &admin, context.out).await,
        AccessCommand::Acl(command) => acl::run(command, &admin, context.out).await,
        AccessCommand::Quota(command) => quota::run(command, &admin, context.out).await,
    }
}
