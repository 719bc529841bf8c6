//! Translates the ACLs of a source so that nobody gains a right: what has no equal here is dropped
//! if it allows, and widened if it denies.

use std::collections::BTreeSet;

use waymark_client::{Acl, AclOperation, AclResource};
use waymark_node_base::mutants;
use waymark_proto::suggested_command::SuggestedCommand;

use crate::context::{Mirror, patiently};
use crate::error::Result;
use crate::source::SourceAcl;

/// Kafka's numbers.
const ALLOW: i8 = 3;
const PREFIXED: i8 = 4;
const TOPIC: i8 = 2;
const GROUP: i8 = 3;
const CLUSTER: i8 = 4;
const TRANSACTIONAL_ID: i8 = 5;
/// The most ACLs of one change.
const MOST_ACLS: usize = 10_000;

/// The differences between the ACLs of the two clusters.
#[derive(Debug, Clone, Default, serde::Serialize)]
#[non_exhaustive]
pub struct AclPlan {
    /// The ACLs that are missing here, the denials first.
    #[serde(serialize_with = "as_texts")]
    pub missing: Vec<Acl>,
    /// The allowances here that the source does not have, apart from the caller's own and those on
    /// the cluster.
    #[serde(serialize_with = "as_texts")]
    pub revoked: Vec<Acl>,
    /// A sentence for each ACL that does not carry over as it is.
    pub notes: Vec<String>,
    /// A command for each user that the ACLs name, and that has no password here.
    pub users_to_create: Vec<String>,
}

fn as_texts<S: serde::Serializer>(acls: &[Acl], serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(acls.iter().map(AclPlan::text_of))
}

impl AclPlan {
    /// Describes an ACL in one line.
    #[must_use]
    pub fn text_of(acl: &Acl) -> String {
        let verb = if acl.denies { "deny" } else { "allow" };
        let operation = acl.operation.as_str_name().trim_start_matches("ACL_OPERATION_");
        let operation = operation.to_lowercase().replace('_', "-");
        let resource = match acl.resource.type_and_name() {
            (kind, _) if acl.resource == AclResource::Cluster => format!("the {kind}"),
            (kind, name) if acl.is_prefixed => format!("each {kind} that begins with {name:?}"),
            (kind, name) => format!("{kind} {name:?}"),
        };
        format!("{verb} {:?} to {operation} {resource}", acl.principal)
    }

    /// Takes one ACL of the source.
    fn translate(&mut self, given: &SourceAcl) -> Option<Acl> {
        let Some(acl) = as_it_is(given) else {
            let SourceAcl { principal, operation, resource_type, name, .. } = given;
            self.notes.push(format!(
                "not copied: an ACL of {principal:?} has Kafka's operation {operation} on {name:?} \
                 of its resource type {resource_type}, which do not exist here"
            ));
            return None;
        };
        let (text, host) = (Self::text_of(&acl), &given.host);
        let why = if !acl.principal.starts_with("User:") {
            "only users exist here".to_owned()
        } else if is_starred(&acl) {
            "Kafka takes its * literally".to_owned()
        } else if acl.denies && (host == "*" || !mutants::planted!("host-denial-dropped")) {
            if host != "*" {
                self.notes.push(format!("widened from host {host:?} to every host: {text}"));
            }
            return Some(acl);
        } else if host != "*" {
            format!("it holds only for host {host:?}, and ACLs here know no hosts")
        } else if acl.resource == AclResource::Cluster {
            "a right to the cluster may open every record here. Grant it by hand".to_owned()
        } else if acl.principal == "User:ANONYMOUS" {
            "a denial for User:* does not cover anonymous callers here. Grant it by hand".to_owned()
        } else {
            return Some(acl);
        };
        self.notes.push(format!("not copied: {text}: {why}"));
        None
    }
}

/// Returns whether an ACL has a star that is no wildcard, in the name of a topic. No topic has one.
fn is_starred(acl: &Acl) -> bool {
    let AclResource::Topic(name) = &acl.resource else { return false };
    name.contains('*') && (acl.is_prefixed || name != "*")
}

fn as_it_is(given: &SourceAcl) -> Option<Acl> {
    let name = given.name.clone();
    let resource = match given.resource_type {
        TOPIC => AclResource::Topic(name),
        GROUP => AclResource::Group(name),
        CLUSTER => AclResource::Cluster,
        TRANSACTIONAL_ID => AclResource::TransactionalId(name),
        _ => return None,
    };
    let operation = AclOperation::try_from(i32::from(given.operation)).ok();
    let operation = operation.filter(|operation| *operation != AclOperation::Unspecified)?;
    let mut acl = Acl::deny(&given.principal, operation, resource);
    acl.denies = given.permission != ALLOW;
    acl.is_prefixed = given.pattern_type == PREFIXED && given.resource_type != CLUSTER;
    Some(acl)
}

/// Compares the ACLs of the source with those here. `caller` and `users` are principals here.
fn compare(
    theirs: &[SourceAcl],
    ours: Vec<Acl>,
    caller: &str,
    users: &BTreeSet<String>,
) -> AclPlan {
    let mut plan = AclPlan::default();
    let mut wanted: Vec<Acl> = theirs.iter().filter_map(|given| plan.translate(given)).collect();
    wanted.sort_by_cached_key(|acl| (!acl.denies, AclPlan::text_of(acl)));
    wanted.dedup();
    let principals: BTreeSet<&str> =
        wanted.iter().filter(|acl| !acl.denies).map(|acl| acl.principal.as_str()).collect();
    for name in principals.iter().filter_map(|principal| principal.strip_prefix("User:")) {
        if name.contains('=') {
            plan.notes.push(format!(
                "the user {name:?} is the subject of a certificate, which matches only under \
                 auth.certificate_name = \"subject\""
            ));
        } else if name != "*" && !users.contains(name) {
            plan.users_to_create.push(SuggestedCommand::new("user add").operand(name).to_string());
        }
    }
    let texts = |acls: &[Acl]| BTreeSet::from_iter(acls.iter().map(AclPlan::text_of));
    let (present, kept) = (texts(&ours), texts(&wanted));
    plan.missing =
        wanted.into_iter().filter(|acl| !present.contains(&AclPlan::text_of(acl))).collect();
    let is_revoked = |acl: &Acl| {
        let is_local =
            acl.denies || acl.resource == AclResource::Cluster || acl.principal == caller;
        !is_local && !kept.contains(&AclPlan::text_of(acl))
    };
    plan.revoked = ours.into_iter().filter(is_revoked).collect();
    plan
}

impl Mirror {
    /// Compares the ACLs of the two clusters. Changes nothing.
    ///
    /// # Errors
    /// Without the right to describe either cluster.
    pub async fn plan_acls(&self) -> Result<AclPlan> {
        let Some(theirs) = patiently(self.options.patience, || self.source.acls()).await? else {
            let notes = vec!["the source enforces no ACLs, so none are compared".to_owned()];
            return Ok(AclPlan { notes, ..AclPlan::default() });
        };
        let ours = self.admin.list_acls().await?;
        let users = self.admin.list_users().await?.into_iter().map(|user| user.name).collect();
        let caller = self.admin.test_acls("", AclOperation::Describe, AclResource::Cluster).await?;
        let mut plan = compare(&theirs, ours.acls, &caller.principal, &users);
        if ours.mode != "enforce" {
            let mode = ours.mode;
            plan.notes.push(format!("auth.mode is {mode:?} here, so no ACL has an effect yet"));
        }
        Ok(plan)
    }

    /// Adds the missing ACLs, and removes the revoked ones if `prunes` is set. No moment in between
    /// allows more than the end does.
    ///
    /// # Errors
    /// Without the right to alter the destination.
    pub async fn apply_acls(&self, plan: &AclPlan, prunes: bool) -> Result<()> {
        for some in plan.revoked.chunks(MOST_ACLS).filter(|_| prunes) {
            self.admin.remove_acls(some.to_vec()).await?;
        }
        for some in plan.missing.chunks(MOST_ACLS) {
            self.admin.add_acls(some.to_vec()).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DENY: i8 = 2;

    fn reading(permission: i8, resource_type: i8, name: &str, host: &str) -> SourceAcl {
        let (principal, host, name) = ("User:app".to_owned(), host.to_owned(), name.to_owned());
        SourceAcl {
            principal,
            host,
            permission,
            operation: 3,
            resource_type,
            pattern_type: 3,
            name,
        }
    }

    fn texts(acls: &[Acl]) -> Vec<String> {
        acls.iter().map(AclPlan::text_of).collect()
    }

    #[test]
    fn nobody_gains_a_right() {
        let theirs = [
            reading(ALLOW, TOPIC, "*", "*"),
            reading(DENY, TOPIC, "pii", "10.0.0.1"),
            reading(ALLOW, GROUP, "g", "10.0.0.1"),
            reading(ALLOW, CLUSTER, "kafka-cluster", "*"),
        ];
        let plan = || compare(&theirs, Vec::new(), "", &BTreeSet::new());
        let expected =
            [r#"deny "User:app" to read topic "pii""#, r#"allow "User:app" to read topic "*""#];
        mutants::holds_unless("host-denial-dropped", || texts(&plan().missing) == expected);
        assert_eq!(
            (plan().notes.len(), plan().users_to_create),
            (3, vec!["waymark user add app".to_owned()])
        );
    }

    #[test]
    fn pruning_spares_denials_the_cluster_and_the_caller() {
        let topic = |name: &str| AclResource::Topic(name.to_owned());
        let ours = vec![
            Acl::allow("User:app", AclOperation::Read, topic("kept")),
            Acl::allow("User:app", AclOperation::Read, topic("revoked")),
            Acl::deny("User:app", AclOperation::Read, topic("denied")),
            Acl::allow("User:app", AclOperation::Describe, AclResource::Cluster),
            Acl::allow("User:mirror", AclOperation::All, topic("*")),
        ];
        let plan =
            compare(&[reading(ALLOW, TOPIC, "kept", "*")], ours, "User:mirror", &BTreeSet::new());
        assert_eq!(texts(&plan.revoked), [r#"allow "User:app" to read topic "revoked""#]);
        assert!(plan.missing.is_empty());
    }
}
