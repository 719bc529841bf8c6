//! Asks the cluster what the caller may do, and converts between the two types of ACLs.

use waymark_client::cli::Failure;
use waymark_client::{AclOperation, AclResource, AclTest, Admin};
use waymark_node::state::access::{
    Acl, CLUSTER_NAME, OPERATIONS_NAME, OWNED, Operation, Resource, ResourceType,
};

/// The rights of whoever runs the command.
#[derive(Debug)]
pub(in super::super) struct CallerRights {
    admin: Admin,
    pub(in super::super) principal: String,
    /// No ACL applies: it is a super user, or the node enforces none.
    pub(in super::super) is_exempt: bool,
}

impl CallerRights {
    pub(in super::super) async fn of(admin: &Admin) -> Result<Self, Failure> {
        let test = admin.test_acls("", AclOperation::Describe, AclResource::Cluster).await?;
        let is_exempt = test.is_super_user || test.mode != "enforce";
        Ok(Self { admin: admin.clone(), principal: test.principal, is_exempt })
    }

    async fn test(&self, operation: Operation, on: Resource<'_>) -> Result<AclTest, Failure> {
        Ok(self.admin.test_acls("", client_operation(operation), client_resource(on)).await?)
    }

    pub(in super::super) async fn may(
        &self,
        operation: Operation,
        on: Resource<'_>,
    ) -> Result<bool, Failure> {
        Ok(self.is_exempt || self.test(operation, on).await?.is_allowed)
    }

    /// Returns the ACL that gives the caller a right, if one does.
    pub(in super::super) async fn allowing(
        &self,
        operation: Operation,
        on: Resource<'_>,
    ) -> Result<Option<Acl>, Failure> {
        let test = self.test(operation, on).await?;
        Ok(test.deciding.as_ref().filter(|_| test.is_allowed).and_then(stored_acl))
    }

    /// Returns a sentence if the caller lacks a right.
    pub(in super::super) async fn lack(
        &self,
        operation: Operation,
        on: Resource<'_>,
    ) -> Result<Option<String>, Failure> {
        let is_allowed = self.may(operation, on).await?;
        Ok((!is_allowed).then(|| format!("{} may not {operation} {on}", self.principal)))
    }

    /// Returns whether the caller owns the ACLs of the names that begin with this one.
    pub(in super::super) async fn owns(&self, name: &str) -> Result<bool, Failure> {
        let name = &[OWNED, name].concat();
        self.may(Operation::Alter, Resource { kind: ResourceType::Cluster, name }).await
    }
}

/// Returns a name that only an ACL for the whole prefix matches.
pub(in super::super) fn any_name_below(prefix: &str) -> String {
    format!("{prefix}\0")
}

/// Returns the topic whose ACLs hold for a subject.
pub(in super::super) fn topic_of(subject: &str) -> Resource<'_> {
    let topic = subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key"));
    Resource::topic(topic.unwrap_or(subject))
}

/// Both have Kafka's numbers.
fn client_operation(operation: Operation) -> AclOperation {
    AclOperation::try_from(operation as i32).unwrap_or_default()
}

fn client_resource(Resource { kind, name }: Resource<'_>) -> AclResource {
    match (kind, name.strip_prefix(OWNED)) {
        (ResourceType::Topic, _) => AclResource::Topic(name.to_owned()),
        (ResourceType::Group, _) => AclResource::Group(name.to_owned()),
        (ResourceType::TransactionalId, _) => AclResource::TransactionalId(name.to_owned()),
        (ResourceType::Cluster, Some(prefix)) => AclResource::Acls(prefix.to_owned()),
        (ResourceType::Cluster, None) if name == OPERATIONS_NAME => AclResource::ClusterOperations,
        (ResourceType::Cluster, None) => AclResource::Cluster,
    }
}

pub(in super::super) fn client_acl(acl: &Acl) -> waymark_client::Acl {
    let resource = client_resource(Resource { kind: acl.kind, name: &acl.name });
    let operation = client_operation(acl.operation);
    let mut converted = waymark_client::Acl::allow(acl.principal.as_str(), operation, resource);
    converted.denies = acl.denies;
    converted.is_prefixed = acl.is_prefixed;
    converted
}

/// Returns `None` for an ACL that only a later release knows.
pub(super) fn stored_acl(acl: &waymark_client::Acl) -> Option<Acl> {
    let (kind, name) = match &acl.resource {
        AclResource::Topic(name) => (ResourceType::Topic, name.clone()),
        AclResource::Group(name) => (ResourceType::Group, name.clone()),
        AclResource::TransactionalId(name) => (ResourceType::TransactionalId, name.clone()),
        AclResource::Cluster => (ResourceType::Cluster, CLUSTER_NAME.to_owned()),
        AclResource::ClusterOperations => (ResourceType::Cluster, OPERATIONS_NAME.to_owned()),
        AclResource::Acls(prefix) => (ResourceType::Cluster, [OWNED, prefix].concat()),
        _ => return None,
    };
    Some(Acl {
        principal: acl.principal.clone(),
        kind,
        is_prefixed: acl.is_prefixed,
        name,
        operation: Operation::numbered(acl.operation)?,
        denies: acl.denies,
    })
}
