//! One change of a plan: what it does, when it has its turn, and its words.

use waymark_client::{CompatibilityLevel, SchemaDefinition};
use waymark_node::state::access::{Acl, ROLE};

use super::super::model::{EntryName, FileSection};

/// The turns of steps. Each comes after all that it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum StepOrder {
    /// Limits and allowances that rise.
    Room,
    WritableModes,
    Levels,
    /// Before the topics that demand them.
    Versions,
    ReadOnlyModes,
    Topics,
    /// After their topics for dead letters.
    Groups,
    /// After the topics, which may exceed a limit that was lowered once they existed.
    Bounds,
    PrunedQuotas,
    /// As late as the caller surely has its rights, because it cannot be undone.
    Losses,
    /// They may delete records too.
    Defaults,
    /// The changes of topics that would be illegal or delete records under the old defaults.
    AfterDefaults,
    /// From here on, a failure between two steps must allow nothing that a denial should prevent.
    Denials,
    GivenRoles,
    Grants,
    PrunedGrants,
    TakenRoles,
    PrunedDenials,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in super::super) enum StepEffect {
    Add,
    Alter,
    Remove,
}

/// The change of one key. `None` is the default.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in super::super) struct ValueChange {
    pub(in super::super) key: String,
    pub(in super::super) from: Option<String>,
    pub(in super::super) to: Option<String>,
}

#[derive(Debug)]
pub(in super::super) enum PlannedChange {
    Values {
        name: EntryName,
        changes: Vec<ValueChange>,
    },
    Version {
        subject: String,
        /// The number that it must get, because later steps may refer to it.
        number: i32,
        schema: SchemaDefinition,
        /// The subject has the level `NONE` meanwhile.
        skips_check: bool,
        /// The subject's own level afterwards.
        own_level: Option<CompatibilityLevel>,
    },
    Role {
        role: String,
        users: Vec<String>,
    },
    Acls(Vec<Acl>),
}

/// What one call changes.
#[derive(Debug)]
pub(in super::super) struct PlannedStep {
    pub(super) order: StepOrder,
    pub(in super::super) effect: StepEffect,
    pub(in super::super) change: PlannedChange,
    /// How it deletes records, which needs `--accept-loss`.
    pub(in super::super) losses: Vec<String>,
    /// How it takes rights away although it adds something, which needs `--prune`.
    pub(in super::super) revocations: Vec<String>,
}

impl PlannedStep {
    pub(super) fn new(order: StepOrder, effect: StepEffect, change: PlannedChange) -> Self {
        Self { order, effect, change, losses: Vec::new(), revocations: Vec::new() }
    }

    pub(in super::super) fn section(&self) -> FileSection {
        match &self.change {
            PlannedChange::Values { name, .. } => name.section(),
            PlannedChange::Version { .. } => FileSection::Subjects,
            PlannedChange::Role { .. } => FileSection::Roles,
            PlannedChange::Acls(_) => FileSection::Acls,
        }
    }

    /// Returns whether an earlier step may have raised the version of this step's topic.
    pub(in super::super) fn follows_defaults(&self) -> bool {
        self.order == StepOrder::AfterDefaults
    }

    /// Returns whether this step changes a role, and the other adds an ACL for that role.
    pub(in super::super) fn is_role_named_by(&self, other: &Self) -> bool {
        match (&self.change, &other.change, other.effect) {
            (PlannedChange::Role { role, .. }, PlannedChange::Acls(acls), StepEffect::Add) => {
                acls.iter().any(|acl| acl.principal.strip_prefix(ROLE) == Some(role))
            }
            _ => false,
        }
    }

    /// Names what it changes.
    pub(in super::super) fn title(&self) -> String {
        match &self.change {
            PlannedChange::Values { name, .. } => name.to_string(),
            PlannedChange::Version { subject, number, .. } => {
                format!("version {number} of subject {subject:?}")
            }
            PlannedChange::Role { role, .. } => format!("users of the role {role:?}"),
            PlannedChange::Acls(_) => "ACLs".to_owned(),
        }
    }

    /// Returns a line for each part of the change.
    pub(in super::super) fn details(&self) -> Vec<String> {
        match &self.change {
            PlannedChange::Values { changes, .. } => {
                changes.iter().map(|change| self.value_line(change)).collect()
            }
            PlannedChange::Version { skips_check, .. } => {
                Vec::from_iter(skips_check.then(|| "not checked for compatibility".to_owned()))
            }
            PlannedChange::Role { users, .. } => users.clone(),
            PlannedChange::Acls(acls) => acls.iter().map(ToString::to_string).collect(),
        }
    }

    fn value_line(&self, ValueChange { key, from, to }: &ValueChange) -> String {
        let [from, to] = [from, to].map(|value| match value.as_deref() {
            None => "(not set)",
            Some("") => "(empty)",
            Some(value) => value,
        });
        match self.effect {
            StepEffect::Add => format!("{key} = {to}"),
            StepEffect::Alter => format!("{key}: {from} -> {to}"),
            StepEffect::Remove => format!("{key} = {from}"),
        }
    }
}
