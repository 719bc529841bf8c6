//! Turns the rights in a row of the permission table into users: those that have exactly these
//! rights, and those that have all others.

use std::collections::BTreeMap;
use std::path::PathBuf;

use waymark_client::{Acl, AclOperation, AclResource, Admin, ProducerConfig, ProducerRecord};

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
        for right in self.needs.split(", ").filter(|right| !right.is_empty()) {
            let answers = ask(&self.call, users.lacking(right).await).await;
            // Kafka too looks at the topics of a group only at its coordinator.
            let served: Vec<_> =
                answers.iter().filter(|it| !it.contains(NOT_COORDINATOR)).collect();
            let is_refused = |answer: &&String| match self.shows {
                "" => is_denial(answer, right),
                shown => !answer.contains(shown),
            };
            if served.is_empty() || !served.iter().all(is_refused) {
                return Err(format!("a user without {right} got {answers:?}"));
            }
        }
        for rights in self.needs.split('|') {
            let answers = ask(&self.call, users.with_only(rights).await).await;
            let is_denied = answers
                .iter()
                .any(|answer| is_denial(answer, "topic group transactional-id cluster"));
            if is_denied || !answers.iter().any(|answer| answer.contains(self.shows)) {
                return Err(format!("a user with only {rights:?} got {answers:?}"));
            }
        }
        Ok(())
    }
}

/// The users that have been made, with the folders of their certificates.
pub(super) struct Users<'a> {
    nodes: &'a Nodes,
    admin: &'a Admin,
    folders: BTreeMap<String, PathBuf>,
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
        _ => AclResource::Cluster,
    };
    Acl::allow(format!("User:{user}"), AclOperation::from_str_name(&operation).unwrap(), resource)
}

impl<'a> Users<'a> {
    /// Also gives the topic a record and the group a committed offset.
    pub(super) async fn new(nodes: &'a Nodes, admin: &'a Admin) -> Self {
        let client = nodes.client_of(&nodes.certificates.admin()).await;
        let producer = client.producer(ProducerConfig::default()).await.unwrap();
        producer.send(ProducerRecord::new(TOPIC).value(RECORD)).await.unwrap().await.unwrap();
        client.atomic_writer(WRITER).await.unwrap();
        commit(&[TOPIC]).answer(nodes.channel_of(1, &nodes.certificates.admin())).await;
        Self { nodes, admin, folders: BTreeMap::new() }
    }

    async fn made(&mut self, name: String, acls: Vec<Acl>) -> PathBuf {
        if !self.folders.contains_key(&name) && !acls.is_empty() {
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
        let denied = right.split('|').map(|it| acl(&name, it, true));
        let denied = denied.map(|it| Acl::deny(it.principal, it.operation, it.resource));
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
