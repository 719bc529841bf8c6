//! Decides by the ACLs of a principal, of everybody, and of the principal's roles.

use waymark_node_base::mutants;

use super::acl::{ANONYMOUS, Acl, EVERY_USER, Operation, Resource, ResourceType};
use super::{AUDIT_TOPIC, AccessState};

/// What a caller has proved to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Principals<'a> {
    /// Its own principal.
    pub own: &'a str,
    /// The roles of its token, each as `Role:NAME`.
    pub token_roles: &'a [String],
}

impl<'a> Principals<'a> {
    /// Returns a principal that has only the roles which the cluster stores.
    #[must_use]
    pub const fn of(own: &'a str) -> Self {
        Self { own, token_roles: &[] }
    }
}

impl AccessState {
    /// Returns the ACL that decides: one that denies, or else one that allows. Without any, the
    /// operation is denied. An ACL for the whole cluster holds for its parts too.
    #[must_use]
    pub fn deciding(
        &self,
        who: Principals<'_>,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Option<&Acl> {
        let mut found = Vec::new();
        for holder in self.holders(who) {
            self.acls.find(holder, resource, &mut found);
            if resource.kind == ResourceType::Cluster && resource != Resource::CLUSTER {
                self.acls.find(holder, Resource::CLUSTER, &mut found);
            }
        }
        if resource == Resource::topic(AUDIT_TOPIC) && self.has_audit_topic() {
            found.retain(|acl| acl.denies || (!acl.is_prefixed && acl.name == AUDIT_TOPIC));
        }
        let denial_wins = !mutants::planted!("deny-loses");
        let covering = found.into_iter().filter(|acl| acl.covers(operation));
        covering.max_by_key(|acl| acl.denies == denial_wins)
    }

    /// Returns whether an ACL allows the operation, and none denies it.
    #[must_use]
    pub fn allows(&self, who: Principals<'_>, operation: Operation, on: Resource<'_>) -> bool {
        self.deciding(who, operation, on).is_some_and(|acl| !acl.denies)
    }

    /// Returns whether the caller may perform the operation on at least one resource of a type.
    #[must_use]
    pub fn allow_any(&self, who: Principals<'_>, operation: Operation, kind: ResourceType) -> bool {
        self.holders(who).flat_map(|holder| self.acls.of(holder, kind)).any(|acl| {
            // No literal ACL has this name, so only one for a whole prefix can deny it.
            let below = format!("{}\0", acl.name);
            let name = if acl.is_prefixed { &below } else { &acl.name };
            !acl.denies
                && acl.covers(operation)
                && self.allows(who, operation, Resource { kind, name })
        })
    }

    /// Returns the principals whose ACLs apply to a caller.
    pub(super) fn holders<'a>(&'a self, who: Principals<'a>) -> impl Iterator<Item = &'a str> {
        let roles = self.roles.of(who.own).chain(who.token_roles.iter().map(String::as_str));
        [who.own].into_iter().chain((who.own != ANONYMOUS).then_some(EVERY_USER)).chain(roles)
    }
}
