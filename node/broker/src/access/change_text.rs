//! Words the changes of users, ACLs and quotas for the history and the audit log.

use waymark_node_state::access::{AccessChange, Mechanism};

/// The longest text of a record in the history, in bytes. The whole history must fit one message.
const LONGEST_RECORD: usize = 6_000;
/// The longest line of the log, unless one step is longer. A record has room for it and its note.
const LONGEST_LINE: usize = LONGEST_RECORD - 100;
const REST: &str = "the audit log of the node that took the call has";
const SEPARATOR: &str = "; ";

/// The description of a change.
#[derive(Debug, Default)]
pub(super) struct ChangeText {
    /// All steps, as many to a line as fit.
    pub(super) lines: Vec<String>,
    steps_after_first_line: usize,
}

impl ChangeText {
    pub(super) fn of(change: &AccessChange) -> Self {
        let mut text = Self::default();
        for step in steps(change) {
            match text.lines.last_mut() {
                Some(line) if line.len() + SEPARATOR.len() + step.len() <= LONGEST_LINE => {
                    line.extend([SEPARATOR, &step]);
                }
                _ => text.lines.push(step),
            }
            text.steps_after_first_line += usize::from(text.lines.len() > 1);
        }
        text
    }

    /// Returns the text for the history, or `None` if the change has no step.
    pub(super) fn for_history(&self) -> Option<String> {
        let first = self.lines.first()?;
        Some(match self.steps_after_first_line {
            0 => first.clone(),
            more => format!("{first}{SEPARATOR}{REST} {more} more"),
        })
    }
}

/// Cuts a text to the length of a record in the history, and says so.
pub(super) fn cut_for_history(text: &str) -> String {
    if text.len() <= LONGEST_RECORD {
        return text.to_owned();
    }
    let fitting = text.char_indices().take_while(|(start, _)| *start < LONGEST_LINE);
    let kept: String = fitting.map(|(_, character)| character).collect();
    format!("{kept}…{SEPARATOR}{REST} the rest")
}

fn steps(change: &AccessChange) -> Vec<String> {
    let all_mechanisms = Mechanism::VALUES.len();
    match change {
        AccessChange::Role { role, add, remove } => {
            let given = add.iter().map(|user| format!("give {role:?} to {user:?}"));
            remove.iter().map(|user| format!("take {role:?} from {user:?}")).chain(given).collect()
        }
        AccessChange::Acls { add, remove } | AccessChange::OwnedAcls { add, remove, .. } => {
            let added = add.iter().map(|acl| format!("add ACL: {acl}"));
            remove.iter().map(|acl| format!("remove ACL: {acl}")).chain(added).collect()
        }
        AccessChange::User { name, delete, .. } if delete.len() == all_mechanisms => {
            vec![format!("remove user {name:?}")]
        }
        AccessChange::User { name, must_exist: Some(false), .. } => {
            vec![format!("add user {name:?}")]
        }
        AccessChange::User { name, set, .. } if set.len() == all_mechanisms => {
            vec![format!("set the password of user {name:?}")]
        }
        AccessChange::User { name, set, delete, .. } => {
            let step = |verb: &str, mechanism: &Mechanism| {
                format!("{verb} the password of user {name:?} for {mechanism}")
            };
            let dropped = delete.iter().map(|mechanism| step("remove", mechanism));
            set.keys().map(|mechanism| step("set", mechanism)).chain(dropped).collect()
        }
        AccessChange::Limit { prefix, limit } => super::tenant_limits::steps(prefix, *limit),
        AccessChange::Allowances(change) => super::guarded_allowances::steps(change),
        AccessChange::OldPassword(change) => vec![super::rotation_text::of_old_password(change)],
        AccessChange::Certificate(change) => vec![super::rotation_text::of_certificate(change)],
        AccessChange::Quota { entity, rates } => {
            let each = rates.iter().map(|(rate, limit)| match limit {
                0 => format!("remove {rate} of {entity}"),
                _ => format!("set {rate} of {entity} to {limit}"),
            });
            each.collect()
        }
    }
}

#[cfg(test)]
mod tests {
    use waymark_node_state::access::{Acl, HISTORY, Operation, ResourceType};
    use waymark_proto::transport::MAX_MESSAGE;

    use super::*;

    #[test]
    fn the_log_has_every_acl_of_a_large_change_and_the_history_counts_what_it_lacks() {
        let acl = |number: usize| Acl {
            principal: "User:a".to_owned(),
            kind: ResourceType::Topic,
            is_prefixed: false,
            name: format!("topic-{number}"),
            operation: Operation::Read,
            denies: false,
        };
        let add = (0..10_000).map(acl).collect();
        let text = ChangeText::of(&AccessChange::Acls { add, remove: Vec::new() });
        assert_eq!(text.lines.concat().matches("add ACL").count(), 10_000);
        let record = text.for_history().unwrap();
        let listed = record.matches("add ACL").count();
        assert!(listed >= 100 && record.ends_with(&format!(" {} more", 10_000 - listed)));
        assert_eq!(cut_for_history(&record), record);
    }

    #[test]
    fn a_history_of_the_longest_records_fits_one_message() {
        let record = cut_for_history(&"ü".repeat(LONGEST_RECORD));
        assert!(record.len() <= LONGEST_RECORD && record.ends_with("has the rest"));
        let principal_client_and_address = 2_000;
        assert!(HISTORY * (record.len() + principal_client_and_address) < MAX_MESSAGE);
    }
}
