//! Words a denial. It suggests a command only if that allows the denied call and nothing wider.

use waymark_node_state::access::{Acl, Operation, ROLE, Resource, ResourceType};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::names::check_topic_name;
use waymark_proto::printable::{is_unprintable, printable};
use waymark_proto::suggested_command::{SuggestedCommand, shell_word};

use crate::caller::{Login, USER};

/// The longest name in a denial, in characters.
const LONGEST_NAME: usize = 255;
/// The longest command or ACL in a denial, in bytes. A denial must fit the trailers of gRPC.
const LONGEST_QUOTE: usize = 1_200;

/// Returns the type of the resource that a denial is about, and `None` for any other failure.
#[must_use]
pub fn denied_type(failure: &Failure) -> Option<ResourceType> {
    let named = |kind: &ResourceType| failure.subject.starts_with(kind.word());
    let kind = ResourceType::VALUES.iter().copied().find(named);
    kind.filter(|_| failure.code == FailureCode::PermissionDenied)
}

/// Returns the denial of an operation. `denying` is the ACL that denies it, if one does.
pub(super) fn denial(
    login: &Login,
    operation: Operation,
    resource: Resource<'_>,
    denying: Option<&Acl>,
) -> Failure {
    let kind = resource.kind;
    let name: String = resource.name.chars().take(LONGEST_NAME).collect();
    let cure = match denying.map(printable) {
        Some(acl) if acl.len() <= LONGEST_QUOTE => {
            format!("an ACL denies it until an administrator removes that ACL: {acl}")
        }
        Some(_) => "an ACL denies it; run `waymark acl test` to see which one".to_owned(),
        None => cure_of_missing_right(login, operation, resource),
    };
    let principal = printable(&login.principal);
    let shown = Resource { kind, name: &name };
    let message = format!("{principal} may not {operation} {shown}: {cure}");
    let mut failure = Failure::new(FailureCode::PermissionDenied, message);
    failure.subject = match kind {
        ResourceType::Cluster => kind.to_string(),
        _ => format!("{kind} {}", shell_word(&name.replace(is_unprintable, "\u{fffd}"))),
    };
    failure
}

/// Returns the denial for a topic whose name the caller may not learn.
pub(super) fn denial_of_hidden_topic(login: &Login, operation: Operation) -> Failure {
    let message = format!(
        "{} may not {operation} this topic, or see its name: an administrator can find the name \
         and the fix in the node's log",
        printable(&login.principal)
    );
    let mut failure = Failure::new(FailureCode::PermissionDenied, message);
    failure.subject = ResourceType::Topic.to_string();
    failure
}

/// Returns the denial of an owner's change of an ACL.
pub(super) fn denial_of_acl(login: &Login, acl: &Acl, why: &str) -> Failure {
    let acl: String = printable(acl).chars().take(LONGEST_QUOTE / 4).collect();
    let principal = printable(&login.principal);
    let message = format!("{principal} may not alter an ACL that {why}: {acl}");
    let mut failure = Failure::new(FailureCode::PermissionDenied, message);
    failure.subject = ResourceType::Cluster.to_string();
    failure
}

/// Begins `waymark acl allow` or `waymark acl deny` for exactly this principal.
pub(super) fn acl_command(words: &'static str, principal: &str) -> SuggestedCommand {
    // The command reads a `User:` or a `Role:` in front of a name as its type.
    let has_type = |name: &str| name.starts_with(USER) || name.starts_with(ROLE);
    let short = principal.strip_prefix(USER).filter(|user| !has_type(user));
    SuggestedCommand::new(words).operand(short.unwrap_or(principal))
}

fn cure_of_missing_right(login: &Login, operation: Operation, resource: Resource<'_>) -> String {
    let Resource { kind, name } = resource;
    if let (ResourceType::Topic, Err(rule)) = (kind, check_topic_name(name)) {
        return format!("no topic can have this name, because {rule}");
    }
    if name.ends_with('*') {
        return "use another name, because the command line treats a trailing * as a wildcard"
            .to_owned();
    }
    let command = acl_command("acl allow", &login.principal).operand(operation);
    let command = match kind {
        _ if resource == Resource::OPERATIONS => command.flag("cluster-operations"),
        ResourceType::Cluster => command.flag("cluster"),
        _ => command.option(kind.word(), name),
    };
    let command = command.to_string();
    // A shell drops a zero byte, and would pass another name on.
    if name.is_empty() || name.contains('\0') || command.len() > LONGEST_QUOTE {
        return "no ACL grants this permission, and the name cannot be quoted in a suggested \
                command"
            .to_owned();
    }
    let others = match (operation, kind) {
        (Operation::Describe, ResourceType::Topic) => " (read and write include describe)",
        (Operation::Describe, ResourceType::Group) => " (to consume in it, allow read instead)",
        _ => "",
    };
    let advice = format!("an administrator can allow it with `{command}`{others}");
    if login.is_anonymous() {
        // The ACL would silence the warning about a client that fails once TLS is required.
        return format!(
            "this client has not authenticated, so give it a password or a certificate. Only if \
             every anonymous client should have this permission, {advice}"
        );
    }
    advice
}

#[cfg(test)]
mod tests {
    use super::*;

    fn message(principal: &str, resource: Resource<'_>) -> String {
        denial(&Login::vouched_for(principal), Operation::Read, resource, None).message.clone()
    }

    #[test]
    fn the_suggested_command_names_exactly_the_user_and_the_resource() {
        let long = "g".repeat(LONGEST_NAME + 1);
        for (principal, group, words) in [
            ("User:ann", "$(rm x); it's", r"ann read --group '$(rm x); it'$'\047''s'".to_owned()),
            ("User:User:admin", "g", "User:User:admin read --group g".to_owned()),
            ("User:Role:admin", "g", "User:Role:admin read --group g".to_owned()),
            ("User:--help", "-g", "--group=-g -- --help read".to_owned()),
            ("User:ann", &long, format!("ann read --group {long}")),
        ] {
            let message = message(principal, Resource::group(group));
            assert!(message.ends_with(&format!("`waymark acl allow {words}`")), "{message}");
        }
    }

    #[test]
    fn an_anonymous_client_is_told_to_authenticate() {
        let asks_to = |principal| message(principal, Resource::group("g")).contains("a password");
        assert_eq!(["User:ANONYMOUS", "User:ann"].map(asks_to), [true, false]);
    }

    #[test]
    fn a_name_that_a_command_would_widen_or_change_gets_no_command() {
        let long = "\u{1b}".repeat(1_000);
        let groups = ["*", "billing-*", "*\0", "billing\0", "", &long].map(Resource::group);
        let others =
            [Resource::topic("*"), Resource::topic("a b"), Resource::transactional_id("*")];
        for resource in groups.into_iter().chain(others) {
            let message = message("User:ann", resource);
            assert!(!message.contains("waymark") && !message.contains(is_unprintable), "{message}");
        }
    }
}
