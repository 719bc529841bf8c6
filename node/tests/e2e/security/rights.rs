//! Turns the rights in a row of the permission table into users: those that have exactly these
//! rights, and those that have all others.

use std::collections::BTreeMap;
use std::path::PathBuf;

use waymark_client::{
    Acl, AclOperation, AclResource, Admin, Grant, ProducerConfig, ProducerRecord,
};

use super::calls::{GrpcCall, wire};
use super::nodes::Nodes;
use crate::cluster::TOPIC;

pub(super) const GROUP: &str = "billing";
/// The value of the topic's only record.
pub(super) const RECORD: &str = "a secret order";

/// How an answer in Kafka's protocol names another node as the coordinator.
const NOT_COORDINATOR: &str = "error_code: 16,";
/// The transactional id, which [`Users::new`] takes.
pub(super) const WRITER: &str = "payroll";

/// One call and what it needs.
pub(super) struct Row<C> {
    /// Such as "read group, read topic": a comma means and, and a bar or. Empty: only a login.
    pub(super) needs: &'static str,
    pub(super) call: C,
    /// Words in some node's answer. A caller without a right must not see them.
    pub(super) shows: &'static str,
}

impl<C> Row<C> {
    pub(super) fn new(needs: &'static str, call: C) -> Self {
        Self { needs, call, shows: "" }
    }

    /// For a list, which omits what the caller may not see, and for records.
    pub(super) fn showing(self, shows: &'static str) -> Self {
        Self { shows, ..self }
    }

    /// Checks what all nodes answer each user. `is_denial` gets an answer and a lacking right.
    pub(super) async fn check(
        &self,
        users: &mut Users<'_>,
        ask: impl AsyncFn(&C, PathBuf) -> [String; 3],
        is_denial: impl Fn(&str, &str) -> bool,
    ) -> Result<(), String> {
        let (refused, allowed) = users.for_row(self.needs).await;
        for (right, user) in refused {
            let answers = ask(&self.call, user.clone()).await;
            // Kafka too looks at the topics of a group only at its coordinator.
            let served: Vec<_> =
                answers.iter().filter(|it| !it.contains(NOT_COORDINATOR)).collect();
            let is_refused = |answer: &&String| match self.shows {
                "" => is_denial(answer, right),
                shown => !answer.contains(shown),
            };
            if served.is_empty() || !served.iter().all(is_refused) {
                return Err(format!("{user:?}, without {right}, got {answers:?}"));
            }
        }
        for user in allowed {
            let answers = ask(&self.call, user.clone()).await;
            let is_denied = answers
                .iter()
                .any(|answer| is_denial(answer, "topic group transactional-id cluster"));
            if is_denied || !answers.iter().any(|answer| answer.contains(self.shows)) {
                return Err(format!("{user:?}, with its rights, got {answers:?}"));
            }
        }
        Ok(())
    }
}

/// How the users of a table get their rights.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Granting {
    ToUsers,
    /// Each user has a role, which all of its ACLs name.
    ToRoles,
    /// By the ready-made grants of an operator and of two owners.
    ByDuties,
}

/// A user with ready-made grants, and whether it should have a right.
type Duty = (&'static str, Vec<Grant>, fn(&str) -> bool);

fn duties() -> [Duty; 3] {
    let owning = |names: &[&str]| names.iter().map(|name| Grant::Owner(name.to_string())).collect();
    [
        ("operator", vec![Grant::Operator], |right| {
            right.ends_with(" operations") || right == "describe topic"
        }),
        // Whoever may write any topic gets a producer id.
        ("other owner", owning(&["zoo"]), |right| {
            ["alter some-acls", "idempotent-write cluster"].contains(&right)
        }),
        ("owner", owning(&[TOPIC, GROUP, WRITER]), |right| {
            !right.ends_with(" cluster") && !right.ends_with(" operations")
        }),
    ]
}

/// The users that have been made, with the folders of their certificates.
pub(super) struct Users<'a> {
    nodes: &'a Nodes,
    admin: &'a Admin,
    folders: BTreeMap<String, PathBuf>,
    granting: Granting,
}

/// Reads a right such as "read topic", for the test's topic and group or for every name.
pub(super) fn acl(user: &str, right: &str, every_name: bool) -> Acl {
    let (operation, kind) = right.split_once(' ').unwrap();
    let operation = format!("ACL_OPERATION_{}", operation.to_uppercase().replace('-', "_"));
    let name = |own: &str| if every_name { "*" } else { own }.to_owned();
    let resource = match kind {
        "topic" => AclResource::Topic(name(TOPIC)),
        "group" => AclResource::Group(name(GROUP)),
        "transactional-id" => AclResource::TransactionalId(name(WRITER)),
        "operations" => AclResource::ClusterOperations,
        "acls" | "some-acls" => AclResource::Acls(TOPIC.to_owned()),
        _ => AclResource::Cluster,
    };
    let operation = AclOperation::from_str_name(&operation).unwrap();
    let acl = Acl::allow(format!("User:{user}"), operation, resource);
    if kind.ends_with("acls") { acl.prefixed() } else { acl }
}

impl<'a> Users<'a> {
    /// Also gives the topic a record and the group a committed offset.
    pub(super) async fn new(nodes: &'a Nodes, admin: &'a Admin) -> Self {
        let client = nodes.client_of(&nodes.certificates.admin()).await;
        let producer = client.producer(ProducerConfig::default()).await.unwrap();
        producer.send(ProducerRecord::new(TOPIC).value(RECORD)).await.unwrap().await.unwrap();
        client.atomic_writer(WRITER).await.unwrap();
        commit(&[TOPIC]).answer(nodes.channel_of(1, &nodes.certificates.admin())).await;
        Self { nodes, admin, folders: BTreeMap::new(), granting: Granting::ToUsers }
    }

    pub(super) fn granting(self, granting: Granting) -> Self {
        Self { granting, ..self }
    }

    /// Returns the users whom a call must refuse, each with a right that it lacks, and those whom
    /// it must serve.
    async fn for_row(
        &mut self,
        needs: &'static str,
    ) -> (Vec<(&'static str, PathBuf)>, Vec<PathBuf>) {
        let (mut refused, mut allowed) = (Vec::new(), Vec::new());
        let rights = needs.split(", ").filter(|right| !right.is_empty());
        if self.granting == Granting::ByDuties {
            for (name, grants, has) in duties() {
                let acls = grants.iter().flat_map(|grant| grant.acls(&format!("User:{name}")));
                let user = self.made(name.to_owned(), acls.collect()).await;
                match rights.clone().all(|right| right.split('|').any(has)) {
                    true => allowed.push(user),
                    false => refused.push((needs, user)),
                }
            }
        } else {
            for right in rights {
                refused.push((right, self.lacking(right).await));
            }
        }
        // Later rows rely on the effect of the call.
        if allowed.is_empty() {
            for rights in needs.split('|') {
                allowed.push(self.with_only(rights).await);
            }
        }
        (refused, allowed)
    }

    async fn made(&mut self, name: String, mut acls: Vec<Acl>) -> PathBuf {
        if !self.folders.contains_key(&name) && !acls.is_empty() {
            if self.granting == Granting::ToRoles {
                acls.iter_mut().for_each(|acl| acl.principal = format!("Role:{name}"));
                self.admin.give_role(&name, [&name]).await.unwrap();
            }
            assert_eq!(self.admin.add_acls(acls).await.unwrap().unconfirmed_nodes, [0; 0]);
        }
        self.folders
            .entry(name)
            .or_insert_with_key(|name| self.nodes.certificates.user(name))
            .clone()
    }

    pub(super) async fn with_only(&mut self, rights: &str) -> PathBuf {
        let name = format!("only {rights}");
        let acls = rights
            .split(", ")
            .filter(|it| !it.is_empty())
            .map(|it| acl(&name, it, false))
            .collect();
        self.made(name, acls).await
    }

    pub(super) async fn lacking(&mut self, right: &str) -> PathBuf {
        let name = format!("all but {right}");
        let allowed = ["all topic", "all group", "all transactional-id", "all cluster"]
            .map(|it| acl(&name, it, true));
        let denied = right.split('|').map(|right| {
            let mut denial = acl(&name, right, true);
            denial.denies = true;
            denial
        });
        let acls = denied.chain(allowed).collect();
        self.made(name, acls).await
    }
}

pub(super) fn named(topic: &str) -> Option<waymark_proto::v1::TopicRef> {
    Some(wire!(TopicRef, name: topic.to_owned()))
}

/// Returns a call that commits the offset 1 of each topic for the group.
pub(super) fn commit(topics: &[&str]) -> GrpcCall {
    let offset = |topic: &&str| wire!(OffsetCommit, topic: named(topic), partition: Some(0), offset: Some(1));
    let offsets = topics.iter().map(offset).collect();
    let request = wire!(CommitOffsetsRequest, group_id: GROUP.into(), offsets: offsets, all_or_nothing: Some(false));
    GrpcCall::new("OffsetService/CommitOffsets", &request)
}
