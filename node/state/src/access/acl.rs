//! ACLs as Kafka defines them, and the search for those that cover a resource.

use std::collections::BTreeSet;
use std::fmt;

use super::duties::{OPERATIONS_NAME, OWNED};
use super::role::ROLE;

/// The principal of a caller without a credential.
pub const ANONYMOUS: &str = "User:ANONYMOUS";
/// In an ACL, every principal but [`ANONYMOUS`].
pub const EVERY_USER: &str = "User:*";
/// The literal name that matches every name.
pub const EVERY_NAME: &str = "*";
/// The name of the whole cluster. Other names of its type are parts of it.
pub const CLUSTER_NAME: &str = "kafka-cluster";

numbered! {
    /// What a principal does with a resource.
    Operation {
        All = 2 "all", Read = 3 "read", Write = 4 "write", Create = 5 "create",
        Delete = 6 "delete", Alter = 7 "alter", Describe = 8 "describe",
        ClusterAction = 9 "cluster-action", DescribeConfigs = 10 "describe-configs",
        AlterConfigs = 11 "alter-configs", IdempotentWrite = 12 "idempotent-write",
    }
}

numbered! {
    /// The kind of thing that an ACL protects.
    ResourceType {
        Topic = 2 "topic", Group = 3 "group", Cluster = 4 "cluster",
        TransactionalId = 5 "transactional-id",
    }
}

impl Operation {
    /// Returns whether allowing this operation allows `other` too.
    fn implies(self, other: Self) -> bool {
        match self {
            Self::Read | Self::Write | Self::Delete | Self::Alter => other == Self::Describe,
            Self::AlterConfigs => other == Self::DescribeConfigs,
            _ => false,
        }
    }
}

/// One thing that ACLs protect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Resource<'a> {
    /// Its type.
    pub kind: ResourceType,
    /// Its name.
    pub name: &'a str,
}

impl<'a> Resource<'a> {
    /// The cluster.
    pub const CLUSTER: Self = Self { kind: ResourceType::Cluster, name: CLUSTER_NAME };
    /// The part of the cluster that an operator needs: its nodes, moves and upgrades.
    pub const OPERATIONS: Self = Self { kind: ResourceType::Cluster, name: OPERATIONS_NAME };

    /// Returns the topic of this name.
    #[must_use]
    pub const fn topic(name: &'a str) -> Self {
        Self { kind: ResourceType::Topic, name }
    }

    /// Returns the group of this name.
    #[must_use]
    pub const fn group(name: &'a str) -> Self {
        Self { kind: ResourceType::Group, name }
    }

    /// Returns the transactional id of this name.
    #[must_use]
    pub const fn transactional_id(name: &'a str) -> Self {
        Self { kind: ResourceType::TransactionalId, name }
    }
}

impl fmt::Display for Resource<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (self.kind, self.name.strip_prefix(OWNED)) {
            _ if *self == Self::OPERATIONS => f.write_str("the cluster's operations"),
            (ResourceType::Cluster, Some(name)) => write!(f, "the ACLs of {name:?}"),
            (ResourceType::Cluster, None) => f.write_str("the cluster"),
            (kind, _) => write!(f, "{kind} {:?}", self.name),
        }
    }
}

/// Allows or denies one operation to one principal. Lookups rely on the order of the fields.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// `User:NAME`, `Role:NAME`, or [`EVERY_USER`].
    pub principal: String,
    /// The type of the resources.
    pub kind: ResourceType,
    /// Whether the ACL is for all names that begin with `name`.
    pub is_prefixed: bool,
    /// The name of the resource, its prefix, or [`EVERY_NAME`].
    pub name: String,
    /// The operation.
    pub operation: Operation,
    /// Whether the ACL denies, or else allows.
    pub denies: bool,
}

impl Acl {
    /// Returns whether the ACL is for a resource of this name.
    #[must_use]
    pub fn covers_name(&self, name: &str) -> bool {
        match self.is_prefixed {
            true => name.starts_with(&self.name),
            false => self.name == name || self.name == EVERY_NAME,
        }
    }

    /// Returns whether the ACL names a role or a part of the cluster, which older nodes ignore.
    #[must_use]
    pub fn is_for_teams(&self) -> bool {
        self.principal.starts_with(ROLE)
            || (self.kind == ResourceType::Cluster && self.name != CLUSTER_NAME)
    }

    pub(super) fn covers(&self, operation: Operation) -> bool {
        [operation, Operation::All].contains(&self.operation)
            || (!self.denies && self.operation.implies(operation))
    }

    /// Returns the first possible ACL of a principal and a name, at which a search begins.
    fn first(principal: &str, kind: ResourceType, is_prefixed: bool, name: &str) -> Self {
        let (principal, name) = (principal.to_owned(), name.to_owned());
        Self { principal, kind, is_prefixed, name, operation: Operation::All, denies: false }
    }

    fn has_pattern_type_of(&self, other: &Self) -> bool {
        (&self.principal, self.kind, self.is_prefixed)
            == (&other.principal, other.kind, other.is_prefixed)
    }
}

impl fmt::Display for Acl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { principal, operation, kind, name, .. } = self;
        let verb = if self.denies { "deny" } else { "allow" };
        if let Some(prefix) = self.owned_prefix() {
            return write!(f, "{verb} {principal} {operation} on the ACLs of prefix {prefix:?}");
        }
        match self.is_prefixed {
            true => write!(f, "{verb} {principal} {operation} on {kind} prefix {name:?}"),
            false => {
                write!(f, "{verb} {principal} {operation} on {}", Resource { kind: *kind, name })
            }
        }
    }
}

/// All ACLs of a cluster. A decision takes a few searches, however many there are.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Acls(pub(crate) BTreeSet<Acl>);

impl Acls {
    /// Returns whether this very ACL is stored.
    #[must_use]
    pub fn contains(&self, acl: &Acl) -> bool {
        self.0.contains(acl)
    }

    /// Returns all ACLs, by principal.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        self.0.iter()
    }

    /// Returns the ACLs that name a principal and a type of resource.
    pub(super) fn of<'a>(
        &'a self,
        principal: &str,
        kind: ResourceType,
    ) -> impl Iterator<Item = &'a Acl> {
        let from = self.0.range(Acl::first(principal, kind, false, "")..);
        from.take_while(move |acl| acl.principal == principal && acl.kind == kind)
    }

    /// Collects the ACLs that name a principal and cover a resource.
    pub(super) fn find<'a>(&'a self, principal: &str, on: Resource<'_>, found: &mut Vec<&'a Acl>) {
        // Most roles of a token have no ACL at all.
        if self.of(principal, on.kind).next().is_some() {
            for name in [on.name, EVERY_NAME] {
                found.extend(self.named(Acl::first(principal, on.kind, false, name)));
            }
            self.find_prefixes(Acl::first(principal, on.kind, true, on.name), found);
        }
    }

    fn named(&self, first: Acl) -> impl Iterator<Item = &Acl> {
        let from = self.0.range(&first..);
        from.take_while(move |acl| acl.has_pattern_type_of(&first) && acl.name == first.name)
    }

    /// Collects the ACLs of all prefixes of `first.name`, from the longest on. A shorter prefix
    /// that has ACLs is also a prefix of the name that sorts just before, which skips all others.
    fn find_prefixes<'a>(&'a self, mut first: Acl, found: &mut Vec<&'a Acl>) {
        loop {
            found.extend(self.named(first.clone()));
            let before = self.0.range(..&first).next_back();
            let Some(before) = before.filter(|acl| acl.has_pattern_type_of(&first)) else { return };
            let pairs = first.name.chars().zip(before.name.chars());
            let shared = pairs.take_while(|(one, other)| one == other).map(|(it, _)| it.len_utf8());
            first.name.truncate(shared.sum());
        }
    }
}
