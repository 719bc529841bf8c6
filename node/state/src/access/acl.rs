//! ACLs as Kafka defines them, and the decision that a set of them makes.

use std::collections::BTreeSet;
use std::fmt;

use waymark_node_base::mutants;

/// The principal of a caller without a credential.
pub const ANONYMOUS: &str = "User:ANONYMOUS";
/// In an ACL, every principal but [`ANONYMOUS`].
pub const EVERY_USER: &str = "User:*";
/// The literal name that matches every name.
pub const EVERY_NAME: &str = "*";
/// The name of the one resource of type cluster.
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
        match self.kind {
            ResourceType::Cluster => f.write_str("the cluster"),
            kind => write!(f, "{kind} {:?}", self.name),
        }
    }
}

/// Allows or denies one operation to one principal. Lookups rely on the order of the fields.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Acl {
    /// `User:NAME`, or [`EVERY_USER`].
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

    fn covers(&self, operation: Operation) -> bool {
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
    /// Returns all ACLs, by principal.
    pub fn iter(&self) -> impl Iterator<Item = &Acl> {
        self.0.iter()
    }

    /// Returns the ACL that decides: one that denies, or else one that allows. Without any, the
    /// operation is denied.
    #[must_use]
    pub fn deciding(
        &self,
        principal: &str,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Option<&Acl> {
        let mut found = Vec::new();
        for holder in holders(principal) {
            for name in [resource.name, EVERY_NAME] {
                found.extend(self.named(Acl::first(holder, resource.kind, false, name)));
            }
            self.find_prefixes(Acl::first(holder, resource.kind, true, resource.name), &mut found);
        }
        let denial_wins = !mutants::planted!("deny-loses");
        let covering = found.into_iter().filter(|acl| acl.covers(operation));
        covering.max_by_key(|acl| acl.denies == denial_wins)
    }

    /// Returns whether the principal may perform the operation on at least one resource of a type.
    #[must_use]
    pub fn allow_any(&self, principal: &str, operation: Operation, kind: ResourceType) -> bool {
        let mut allowing = holders(principal).flat_map(|holder| {
            let own = self.0.range(Acl::first(holder, kind, false, "")..);
            own.take_while(move |acl| acl.principal == holder && acl.kind == kind)
        });
        allowing.any(|acl| {
            // No literal ACL has this name, so only one for a whole prefix can deny it.
            let below = format!("{}\0", acl.name);
            let name = if acl.is_prefixed { &below } else { &acl.name };
            let deciding = || self.deciding(principal, operation, Resource { kind, name });
            !acl.denies && acl.covers(operation) && deciding().is_some_and(|acl| !acl.denies)
        })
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

/// Returns the principals whose ACLs apply to `principal`.
fn holders(principal: &str) -> impl Iterator<Item = &str> {
    [principal].into_iter().chain((principal != ANONYMOUS).then_some(EVERY_USER))
}
