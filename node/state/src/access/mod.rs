//! Access control as the catalog stores it: ACLs, the keys derived from passwords, quotas, and the
//! history of changes. Never holds a password, and never knows who calls.

/// Declares an enum with the numbers that Kafka's protocol and the stored entries give its values.
macro_rules! numbered {
    ($(#[$doc:meta])+ $name:ident { $($value:ident = $number:literal $word:literal,)+ }) => {
        $(#[$doc])+
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
        pub enum $name {
            $(#[doc = concat!("`", $word, "`")] $value = $number,)+
        }

        impl $name {
            /// Every value.
            pub const VALUES: &[Self] = &[$(Self::$value),+];

            /// Returns the value that has this number.
            pub fn numbered(number: impl Into<i32>) -> Option<Self> {
                let number = number.into();
                Self::VALUES.iter().copied().find(|value| *value as i32 == number)
            }

            /// Returns the word that commands and messages use.
            #[must_use]
            pub const fn word(self) -> &'static str {
                match self {
                    $(Self::$value => $word,)+
                }
            }
        }

        impl std::fmt::Display for $name {
            fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
                f.write_str(self.word())
            }
        }
    };
}

mod acl;
mod credential;
mod quota;
#[cfg(test)]
pub(crate) mod tests;

use std::collections::{BTreeMap, BTreeSet};

pub use self::acl::{
    ANONYMOUS, Acl, Acls, CLUSTER_NAME, EVERY_NAME, EVERY_USER, Operation, Resource, ResourceType,
};
pub use self::credential::{Credential, Credentials, Mechanism};
pub use self::quota::{QuotaEntity, Quotas, Rate, Rates};
use crate::reply::Refusal;

/// The most ACLs of a cluster.
pub const MAX_ACLS: usize = 100_000;
/// The most users, and the most entities with quotas.
pub const MAX_ENTITIES: usize = 20_000;
/// The number of changes that the history keeps.
pub const HISTORY: usize = 4_096;

/// A change of ACLs, of a user or of a quota.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AccessChange {
    /// Removes ACLs, and then adds others.
    Acls {
        /// The ACLs to add.
        add: Vec<Acl>,
        /// The ACLs to remove.
        remove: Vec<Acl>,
    },
    /// Changes a user's credentials. A user exists while it has one.
    User {
        /// The name, without `User:`.
        name: String,
        /// The new credentials.
        set: Credentials,
        /// The mechanisms whose credentials go.
        delete: Vec<Mechanism>,
        /// If given, the change is refused unless the user exists, or does not.
        must_exist: Option<bool>,
    },
    /// Changes the rates of an entity.
    Quota {
        /// The entity.
        entity: QuotaEntity,
        /// The new rates; 0 removes one.
        rates: Rates,
    },
}

/// One change in the history. The proposer writes it, so its wording may differ between releases.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AuditRecord {
    /// The proposer's time, Unix ms.
    pub time_ms: i64,
    /// Who asked for the change.
    pub principal: String,
    /// The name that the client gave itself.
    pub client_id: String,
    /// The client's network address.
    pub address: String,
    /// The change, for people.
    pub change: String,
}

/// The key of a row.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AccessRow {
    Acl(Acl),
    User(String),
    Quota(QuotaEntity),
    Record(u64),
}

/// The catalog's part in access control.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessState {
    /// The ACLs.
    pub acls: Acls,
    /// The users with passwords, by name.
    pub users: BTreeMap<String, Credentials>,
    /// The quotas.
    pub quotas: Quotas,
    /// The newest changes, by their numbers from 1.
    pub history: BTreeMap<u64, AuditRecord>,
    pub(crate) dirty: BTreeSet<AccessRow>,
}

impl AccessState {
    /// Returns the number of the newest change, which never falls.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.history.last_key_value().map_or(0, |(number, _)| *number)
    }

    /// Applies a change, and returns whether it has made a difference.
    ///
    /// # Errors
    /// If it would exceed a limit, or its condition does not hold.
    pub fn apply(&mut self, change: AccessChange) -> Result<bool, Refusal> {
        match change {
            AccessChange::Acls { add, remove } => self.alter_acls(add, remove),
            AccessChange::User { name, set, delete, must_exist } => {
                let before = self.users.get(&name);
                let mut after = before.cloned().unwrap_or_default();
                after.retain(|mechanism, _| !delete.contains(mechanism));
                after.extend(set);
                // The repetition of a change finds its own result.
                let is_repeated = before == Some(&after);
                if !is_repeated && must_exist.is_some_and(|must| must != before.is_some()) {
                    return Err(Refusal::UserCondition { exists: before.is_some() });
                }
                let row = AccessRow::User(name.clone());
                let differs = replace(&mut self.users, name, after, "users")?;
                self.dirty.extend(differs.then_some(row));
                Ok(differs)
            }
            AccessChange::Quota { entity, rates } => {
                let mut after = self.quotas.0.get(&entity).cloned().unwrap_or_default();
                after.extend(rates);
                after.retain(|_, limit| *limit > 0);
                let row = AccessRow::Quota(entity.clone());
                let differs = replace(&mut self.quotas.0, entity, after, "quotas")?;
                self.dirty.extend(differs.then_some(row));
                Ok(differs)
            }
        }
    }

    /// Appends a record to the history, and drops the oldest beyond [`HISTORY`].
    pub fn record(&mut self, record: AuditRecord) {
        let number = self.version() + 1;
        self.history.insert(number, record);
        self.dirty.insert(AccessRow::Record(number));
        if self.history.len() > HISTORY {
            self.dirty.extend(self.history.pop_first().map(|(first, _)| AccessRow::Record(first)));
        }
    }

    /// Returns the keys of all rows.
    pub(crate) fn rows(&self) -> impl Iterator<Item = AccessRow> {
        let acls = self.acls.iter().cloned().map(AccessRow::Acl);
        acls.chain(self.users.keys().cloned().map(AccessRow::User))
            .chain(self.quotas.0.keys().cloned().map(AccessRow::Quota))
            .chain(self.history.keys().copied().map(AccessRow::Record))
    }

    fn alter_acls(&mut self, add: Vec<Acl>, remove: Vec<Acl>) -> Result<bool, Refusal> {
        let new: BTreeSet<&Acl> = add.iter().filter(|acl| !self.acls.0.contains(acl)).collect();
        if self.acls.0.len() + new.len() > MAX_ACLS {
            let why = format!("a cluster has at most {MAX_ACLS} ACLs: use prefixes");
            return Err(Refusal::Invalid(why));
        }
        let mut changed: Vec<Acl> =
            remove.into_iter().filter(|it| self.acls.0.remove(it)).collect();
        changed.extend(add.into_iter().filter(|acl| self.acls.0.insert(acl.clone())));
        let differs = !changed.is_empty();
        self.dirty.extend(changed.into_iter().map(AccessRow::Acl));
        Ok(differs)
    }
}

/// Replaces the values of a key, which goes with its last value. Returns whether they differ.
fn replace<K: Ord, N: Ord, V: PartialEq>(
    all: &mut BTreeMap<K, BTreeMap<N, V>>,
    key: K,
    values: BTreeMap<N, V>,
    what: &str,
) -> Result<bool, Refusal> {
    if values.is_empty() {
        return Ok(all.remove(&key).is_some());
    }
    if all.len() >= MAX_ENTITIES && !all.contains_key(&key) {
        return Err(Refusal::Invalid(format!("a cluster has at most {MAX_ENTITIES} {what}")));
    }
    let differs = all.get(&key) != Some(&values);
    all.insert(key, values);
    Ok(differs)
}
