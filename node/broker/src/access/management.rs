//! Lists and changes users, ACLs and quotas for a caller, and holds the rules for their values.

use tokio::time::Instant;
use waymark_node_config::AuthMode;
use waymark_node_state::access::Operation::{Alter, AlterConfigs, Describe, DescribeConfigs};
use waymark_node_state::access::{
    ANONYMOUS, AccessChange, AccessState, Acl, CLUSTER_NAME, EVERY_NAME, EVERY_USER, Operation,
    QuotaEntity, Rates, Resource, ResourceType,
};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::NodeId;
use waymark_proto::names::check_topic_name;
use waymark_proto::printable::printable;
use waymark_proto::secret::Secret;

use super::audit::ChangeInFlight;
use super::caller::{NAME_RULE, USER, Validity, is_user_name};
use super::change_text::ChangeText;
use super::guard::Guard;
use super::imported_keys::{mark_as_imported, obsolete_mechanisms};
use super::{is_super_user, warnings};

/// The lengths of a password that a node takes, in characters.
const PASSWORD_LENGTHS: std::ops::RangeInclusive<usize> = 12..=1_024;
/// The longest name of a resource or a client, in bytes.
const LONGEST_NAME: usize = 1_024;

/// What became of a change that the catalog has stored.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AccessOutcome {
    /// The nodes that have not confirmed it.
    pub unconfirmed_nodes: Vec<NodeId>,
    /// A sentence for each part that probably lacks the effect that its author expects.
    pub warnings: Vec<String>,
}

/// What the ACLs say about one operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AclVerdict {
    /// No ACL applies to the principal.
    SuperUser,
    /// This ACL allows or denies it.
    Decided(Acl),
    /// No ACL matches, which denies.
    Unmatched,
}

fn require(holds: bool, rule: &str) -> Result<(), Failure> {
    if holds { Ok(()) } else { Err(Failure::new(FailureCode::InvalidArgument, rule)) }
}

/// Refuses an ACL that could never match.
fn check_fields(acl: &Acl) -> Result<(), Failure> {
    let is_user = acl.principal.strip_prefix(USER).is_some_and(is_user_name);
    let is_principal = is_user || [EVERY_USER, ANONYMOUS].contains(&&*acl.principal);
    require(is_principal, "a principal is User:NAME, User:* or User:ANONYMOUS")?;
    require((1..=LONGEST_NAME).contains(&acl.name.len()), "a resource's name has 1 to 1024 bytes")?;
    let is_star_prefix = acl.is_prefixed && acl.name == EVERY_NAME;
    require(!is_star_prefix, "the prefix * matches nothing: use the literal name *")?;
    if acl.kind == ResourceType::Topic && acl.name != EVERY_NAME {
        check_topic_pattern(acl)?;
    }
    let is_cluster = acl.kind == ResourceType::Cluster;
    require(!is_cluster || acl.name == CLUSTER_NAME, "the cluster's name is kafka-cluster")
}

fn check_topic_pattern(acl: &Acl) -> Result<(), Failure> {
    let is_prefix_of_dots = acl.is_prefixed && [".", ".."].contains(&acl.name.as_str());
    let Some(rule) = check_topic_name(&acl.name).err().filter(|_| !is_prefix_of_dots) else {
        return Ok(());
    };
    let why = format!(
        "no topic matches {:?}: an ACL is for a whole name, a prefix, or * alone, and {rule}",
        acl.name
    );
    Err(Failure::new(FailureCode::InvalidArgument, why))
}

/// Refuses an entity that names nobody.
///
/// # Errors
/// The message names the rule.
pub fn check_quota(entity: &QuotaEntity) -> Result<(), Failure> {
    let names = [&entity.user, &entity.client_id];
    require(names.iter().any(|name| name.is_some()), "a quota is for a user, a client id or both")?;
    let is_short = names.into_iter().flatten().all(|name| name.len() <= LONGEST_NAME);
    require(is_short, "the name of a user or client has at most 1024 bytes")
}

impl Guard {
    /// Returns this node's `auth.mode`.
    #[must_use]
    pub fn mode(&self) -> AuthMode {
        self.control.settings().mode
    }

    /// Returns whether this node reads no ACLs.
    #[must_use]
    pub fn is_open(&self) -> bool {
        self.mode() == AuthMode::Open
    }

    /// Reads the newest users, ACLs or history.
    ///
    /// # Errors
    /// Without the right to describe the cluster, or if the catalog is not reached.
    pub async fn read_access<T>(&self, look: impl FnOnce(&AccessState) -> T) -> Result<T, Failure> {
        self.check(Describe, Resource::CLUSTER)?;
        self.control.read_newest(look).await
    }

    /// Returns the newest ACLs that `matches` selects. They are copied first, so that no filter
    /// holds the catalog up.
    ///
    /// # Errors
    /// As [`Self::read_access`].
    pub async fn acls(&self, matches: impl Fn(&Acl) -> bool) -> Result<Vec<Acl>, Failure> {
        let all: Vec<Acl> = self.read_access(|state| state.acls.iter().cloned().collect()).await?;
        Ok(all.into_iter().filter(matches).collect())
    }

    /// Returns the newest quotas.
    ///
    /// # Errors
    /// Without the right to describe the cluster's configs, or if the catalog is not reached.
    pub async fn quotas(&self) -> Result<Vec<(QuotaEntity, Rates)>, Failure> {
        self.check(DescribeConfigs, Resource::CLUSTER)?;
        let owned = |(entity, rates): (&QuotaEntity, &Rates)| (entity.clone(), rates.clone());
        self.control.read_newest(|state| state.quotas.iter().map(owned).collect()).await
    }

    /// Says what the newest ACLs decide for a principal. Everybody may ask about themselves.
    ///
    /// # Errors
    /// As [`Self::read_access`].
    pub async fn test_acls(
        &self,
        principal: &str,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Result<AclVerdict, Failure> {
        if *principal != *self.caller.login.principal {
            self.check(Describe, Resource::CLUSTER)?;
        }
        if is_super_user(self.control.settings(), principal) {
            return Ok(AclVerdict::SuperUser);
        }
        let deciding = |it: &AccessState| it.acls.deciding(principal, operation, resource).cloned();
        let deciding = self.control.read_newest(deciding).await?;
        Ok(deciding.map_or(AclVerdict::Unmatched, AclVerdict::Decided))
    }

    /// Refuses a new ACL that could never have an effect.
    ///
    /// # Errors
    /// The message names the rule. It may name a super user, so it is only for a caller that may
    /// alter the cluster.
    pub fn check_acl(&self, acl: &Acl) -> Result<(), Failure> {
        check_fields(acl)?;
        if acl.denies && is_super_user(self.control.settings(), &acl.principal) {
            let why = format!(
                "{} is a super user, to whom no ACL applies: first take it out of \
                 auth.super_users on every node, and restart them in turn",
                printable(&acl.principal)
            );
            return Err(Failure::new(FailureCode::InvalidArgument, why));
        }
        Ok(())
    }

    /// Commits a change. A user's new keys also drop those that a node has derived from the old
    /// password.
    ///
    /// # Errors
    /// If the right is missing, a value is invalid, or the catalog is not reached.
    pub async fn change_access(
        &self,
        mut change: AccessChange,
        deadline: Instant,
    ) -> Result<AccessOutcome, Failure> {
        let is_quota = matches!(change, AccessChange::Quota { .. });
        self.check(if is_quota { AlterConfigs } else { Alter }, Resource::CLUSTER)?;
        let _lock = match &mut change {
            AccessChange::User { name, set, delete, .. } if !set.is_empty() => {
                let lock = self.control.passwords.imports.lock(name).await;
                let stored =
                    self.control.read_newest(|state| state.users.get(name.as_str()).cloned());
                delete.extend(obsolete_mechanisms(&stored.await?.unwrap_or_default(), set));
                delete.dedup();
                set.values_mut().for_each(mark_as_imported);
                Some(lock)
            }
            _ => None,
        };
        self.commit(change, deadline).await
    }

    /// Stores the keys of a password for both mechanisms. Who has logged in with a password may
    /// replace it.
    ///
    /// # Errors
    /// As [`Self::change_access`].
    pub async fn set_password(
        &self,
        name: String,
        password: Secret,
        mut must_exist: Option<bool>,
        deadline: Instant,
    ) -> Result<AccessOutcome, Failure> {
        let login = &self.caller.login;
        let is_own = matches!(login.validity, Validity::Password(..)) && login.user() == name;
        if is_own && must_exist != Some(false) {
            // A user that is being removed must not add itself again.
            must_exist = Some(true);
        } else {
            self.check(Alter, Resource::CLUSTER)?;
        }
        let length = password.expose().chars().count();
        require(PASSWORD_LENGTHS.contains(&length), "a password has 12 to 1024 characters")?;
        let stored = self.control.read_newest(|state| state.users.get(&name).cloned()).await?;
        // A repeated call gets the keys of its first attempt, and so changes nothing.
        let set = self.control.credentials_for(password, stored.unwrap_or_default()).await;
        self.commit(AccessChange::User { name, set, delete: Vec::new(), must_exist }, deadline)
            .await
    }

    async fn commit(
        &self,
        change: AccessChange,
        deadline: Instant,
    ) -> Result<AccessOutcome, Failure> {
        match &change {
            AccessChange::Acls { add, .. } => add.iter().try_for_each(|acl| self.check_acl(acl))?,
            AccessChange::User { name, .. } => require(is_user_name(name), NAME_RULE)?,
            AccessChange::Quota { entity, .. } => check_quota(entity)?,
        }
        let text = ChangeText::of(&change);
        let Some(what) = text.for_history() else { return Ok(AccessOutcome::default()) };
        let lines: Vec<&str> = text.lines.iter().map(String::as_str).collect();
        let in_flight = ChangeInFlight::new(&self.caller, &lines);
        let stored = self.parts().store.change(change.clone(), self.record(&what), deadline).await;
        in_flight.end(&stored);
        Ok(AccessOutcome { unconfirmed_nodes: stored?, warnings: self.warn_of(&change) })
    }

    /// Also logs the warnings, because Kafka's protocol cannot carry them.
    fn warn_of(&self, change: &AccessChange) -> Vec<String> {
        let warnings = match change {
            AccessChange::Acls { add, .. } => {
                let of_acls =
                    |state: &AccessState| warnings::of_acls(add, &state.acls, self.mode());
                self.control.read_local(of_acls).unwrap_or_default()
            }
            AccessChange::Quota { entity, rates } if rates.values().any(|limit| *limit > 0) => {
                warnings::of_quota(entity)
            }
            AccessChange::Quota { .. } | AccessChange::User { .. } => Vec::new(),
        };
        let principal = &*self.caller.login.principal;
        for why in &warnings {
            tracing::warn!(target: "audit", principal, why, "a change may lack its intended effect");
        }
        warnings
    }
}
