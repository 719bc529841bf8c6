//! `group delete` and `group remove-member`. Neither asks for confirmation: the cluster refuses to
//! delete a running group, and an expelled process rejoins.

use clap::Args;
use serde::Serialize;
use waymark_client_core::{ErrorCode, MembersToRemove};

use super::super::Context;
use super::super::output::{or_dash, printable};
use super::settings::note_kept_settings;
use super::{EXIT_CODES, Exit, Failure, about};

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct DeleteArguments {
    /// Groups by name; each must be without members
    #[arg(required = true, value_name = "GROUP")]
    groups: Vec<String>,
    /// Do not fail for a group that does not exist
    #[arg(long)]
    if_exists: bool,
    /// Check whether the groups can be deleted, without deleting them
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Serialize)]
struct Deleted {
    group: String,
    /// Whether the group existed.
    changed: bool,
    dry_run: bool,
}

pub(super) async fn delete(
    arguments: DeleteArguments,
    context: &mut Context<'_>,
) -> Result<Exit, Failure> {
    let DeleteArguments { groups, if_exists, dry_run } = arguments;
    let admin = context.global.connect().await?.admin();
    let outcomes = admin.delete_groups(groups.iter().cloned(), dry_run).await?;
    let mut failure = None;
    for (group, outcome) in groups.into_iter().zip(outcomes) {
        let changed = match outcome {
            Ok(()) => true,
            Err(error) if if_exists && error.is(ErrorCode::GroupNotFound) => false,
            Err(error) => {
                failure.get_or_insert_with(|| about(&group, &error));
                continue;
            }
        };
        if changed && !dry_run {
            note_kept_settings(&admin, &group).await;
        }
        context.out.either(&Deleted { group, changed, dry_run }, |reported| {
            match (reported.changed, reported.dry_run) {
                (true, false) => format!("deleted group {}", printable(&reported.group)),
                (true, true) => format!("group {} can be deleted", printable(&reported.group)),
                (false, _) => format!("group {} does not exist", printable(&reported.group)),
            }
        })?;
    }
    context.finished(failure)
}

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct RemoveMemberArguments {
    /// The group's name
    #[arg(value_name = "GROUP")]
    group: String,
    /// A member by its member id
    #[arg(long, value_name = "ID", required_unless_present_any = ["instance", "all"])]
    member: Vec<String>,
    /// A member by its group.instance.id
    #[arg(long, value_name = "ID")]
    instance: Vec<String>,
    /// Every member
    #[arg(long, conflicts_with_all = ["member", "instance"])]
    all: bool,
    /// Reason for the removal, stored in the group's events [default: empty]
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    note: String,
}

#[derive(Debug, Serialize)]
struct Removed {
    group: String,
    member: Option<String>,
    instance: Option<String>,
}

pub(super) async fn remove(
    arguments: RemoveMemberArguments,
    context: &mut Context<'_>,
) -> Result<Exit, Failure> {
    let RemoveMemberArguments { group, member, instance, all, note } = arguments;
    let admin = context.global.connect().await?.admin();
    let members = MembersToRemove { member_ids: member, instance_ids: instance, all, note };
    let removals = admin.remove_group_members(&group, members).await;
    let mut failure = None;
    for removal in removals.map_err(|error| about(&group, &error))? {
        if let Err(error) = &removal.outcome {
            failure.get_or_insert_with(|| about(&group, error));
            continue;
        }
        let reported = Removed {
            group: group.clone(),
            member: removal.member_id,
            instance: removal.instance_id,
        };
        context.out.either(&reported, |reported| {
            let who = reported.instance.as_ref().or(reported.member.as_ref());
            printable(format_args!("expelled {} from group {}", or_dash(who), reported.group))
        })?;
    }
    context.finished(failure)
}
