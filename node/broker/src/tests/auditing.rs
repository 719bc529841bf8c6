//! The audit topic on one node: what it gets, once each, and who may change it.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;
use waymark_node_base::compute::Compute;
use waymark_node_base::mutants;
use waymark_node_config::{AuthMode, AuthSection};
use waymark_proto::batch::decode;
use waymark_proto::failure::FailureCode;
use waymark_proto::ids::{PartitionId, TopicPartition};

use super::fixture::{BrokerFixture, NOON, PATIENCE, batch, change, from, orders, to};
use crate::access::{
    AUDIT_TOPIC, AccessChange, AccessControl, AccessParts, Acl, Caller, Guard, Login, Operation,
    ResourceType, for_browser,
};
use crate::admin::{ClusterAdmin as _, NamedTopic, OffsetAdmin as _, TopicAdmin as _};
use crate::groups::coordinator::{GroupCoordinator as _, Limits, MemberUpdate, Subscription};
use crate::logs::{Append, ReadAt, RecordLogs as _};

/// Long enough for everything that waits to be written.
const SOON: Duration = Duration::from_secs(3);
const HISTORY: i32 = 0;
pub(super) const EVENTS: i32 = 1;

pub(super) struct AuditedNode {
    pub(super) fixture: BrokerFixture,
    access: Arc<AccessControl>,
    tasks: Vec<AbortOnDropHandle<()>>,
}

pub(super) fn deadline() -> Instant {
    Instant::now() + PATIENCE
}

pub(super) fn reading(topic: String) -> Acl {
    let (kind, operation) = (ResourceType::Topic, Operation::Read);
    let principal = "User:ann".to_owned();
    Acl { principal, kind, is_prefixed: false, name: topic, operation, denies: false }
}

impl AuditedNode {
    pub(super) async fn start() -> Self {
        let fixture = BrokerFixture::start().await;
        let broker = Arc::new(fixture.broker.clone());
        let access = AccessControl::new(AccessParts {
            logs: broker.clone(),
            admin: broker.clone(),
            groups: broker.clone(),
            store: broker,
            settings: AuthSection { mode: AuthMode::Enforce, ..AuthSection::default() },
            token_keys: None,
            clock: fixture.clock.clone(),
            compute: Compute::Inline,
        });
        let mut node = Self { fixture, access, tasks: Vec::new() };
        node.add_tasks();
        sleep(SOON).await;
        node.set_audit(true).await;
        node
    }

    fn add_tasks(&mut self) {
        let access = Arc::clone(&self.access);
        let running = async move { futures::join!(access.run(), access.run_audit_topic()).0 };
        self.tasks.push(AbortOnDropHandle::new(tokio::spawn(running)));
    }

    pub(super) fn guard(&self, principal: &str) -> Arc<Guard> {
        self.access.guard(Caller { login: Login::vouched_for(principal), ..Caller::default() })
    }

    pub(super) fn admin(&self) -> Arc<Guard> {
        self.guard("Node:1")
    }

    async fn set_audit(&self, enables: bool) {
        self.admin().set_audit(enables, deadline()).await.unwrap();
        sleep(SOON).await;
    }

    async fn allow(&self, topics: impl IntoIterator<Item = String>) {
        let add = topics.into_iter().map(reading).collect();
        let change = AccessChange::Acls { add, remove: Vec::new() };
        self.admin().change_access(change, deadline()).await.unwrap();
    }

    async fn at(&self, partition: i32) -> TopicPartition {
        let named = NamedTopic { name: Some(AUDIT_TOPIC.to_owned()), id: None };
        let topic = self.fixture.broker.topic(&named).await.unwrap().id;
        TopicPartition { topic, partition: PartitionId(partition) }
    }

    async fn records(&self, partition: i32) -> Vec<Value> {
        sleep(SOON).await;
        let at = self.at(partition).await;
        let marks = self.fixture.broker.marks(at).unwrap();
        let (mut records, mut offset) = (Vec::new(), marks.log_start);
        while offset < marks.high_watermark {
            let read = self.fixture.read(ReadAt { at, ..from(0, offset) }).await.unwrap();
            let decoded = decode(read.bytes.join()).unwrap();
            let values = decoded.into_iter().filter(|record| record.offset >= offset);
            records.extend(values.map(|record| {
                serde_json::from_slice::<Value>(&record.value.unwrap_or_default())
                    .unwrap_or_default()
            }));
            offset = read.next_offset;
        }
        records
    }

    /// Returns these fields of each record that has them all.
    pub(super) async fn shown(&self, partition: i32, keys: &[&str]) -> Vec<String> {
        let text = |value: &Value| value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let line = |record: &Value| {
            let fields: Option<Vec<_>> = keys.iter().map(|key| record.get(key).map(text)).collect();
            Some(fields?.join(" "))
        };
        self.records(partition).await.iter().filter_map(line).collect()
    }
}

#[tokio::test(start_paused = true)]
async fn two_leaders_of_the_catalog_copy_each_change_once() {
    let indexes = async || {
        let mut node = AuditedNode::start().await;
        node.tasks.clear();
        node.allow(["a".to_owned()]).await;
        node.allow(["b".to_owned()]).await;
        (0..2).for_each(|_| node.add_tasks());
        assert_eq!(node.shown(EVENTS, &["change"]).await, [""; 0]);
        node.shown(HISTORY, &["index"]).await
    };
    assert_eq!(indexes().await, ["1", "2", "3"]);
    let _bug = mutants::plant("audit-copy-unconditional");
    assert!(indexes().await.len() > 3);
}

#[tokio::test(start_paused = true)]
async fn a_change_that_the_history_cuts_is_complete() {
    let node = AuditedNode::start().await;
    node.allow((0..600).map(|number| format!("{number:0>100}"))).await;
    let parts = node.shown(HISTORY, &["index", "part", "parts"]).await;
    assert_eq!(parts, ["2 1 2", "2 2 2"]);
    let text = node.shown(HISTORY, &["change"]).await.concat();
    assert_eq!(text.matches("add ACL").count(), 600);
}

#[tokio::test(start_paused = true)]
async fn a_deletion_of_records_leaves_its_own_and_repeats_no_other() {
    let node = AuditedNode::start().await;
    let (admin, at) = (node.admin(), node.at(HISTORY).await);
    let beyond = admin.delete_records(at, Some(2), deadline()).await.unwrap_err();
    assert_eq!(beyond.code, FailureCode::OffsetOutOfRange);
    node.set_audit(false).await;
    assert_eq!(admin.delete_records(at, None, deadline()).await, Ok(2));
    let left = node.shown(HISTORY, &["index", "change"]).await;
    assert_eq!(left, ["3 delete the records of __audit/0 below 2"]);
}

#[tokio::test(start_paused = true)]
async fn not_even_a_super_user_writes_the_topic() {
    let node = AuditedNode::start().await;
    let forged = Append { at: node.at(EVENTS).await, ..to(0, batch(1, None)) };
    assert!(node.admin().append(forged).is_err(), "a super user writes the audit topic");
    let refusals = node.shown(EVENTS, &["reason"]).await;
    assert!(matches!(&refusals[..], [reason] if reason.contains("only the cluster writes")));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn each_principals_first_read_and_write_in_an_hour_is_recorded() {
    let node = AuditedNode::start().await;
    node.allow(["orders".to_owned()]).await;
    let work = async || {
        for _ in 0..2 {
            node.admin().append(to(0, batch(1, None))).unwrap().await.unwrap();
            node.admin().read(from(1, 0)).await.unwrap();
            node.guard("User:ann").read(from(0, 0)).await.unwrap();
            node.guard("User:bob").read(from(0, 0)).await.unwrap_err();
        }
        node.shown(EVENTS, &["type", "principal", "topic"]).await
    };
    let first = ["write Node:1 orders", "read Node:1 orders", "read User:ann orders"];
    assert_eq!(work().await, first);
    for (hour, total) in [(1, 6), (2, 9)] {
        node.fixture.clock.set(NOON + hour * 3_600_000);
        sleep(SOON).await;
        assert_eq!(work().await.len(), total);
    }
    sleep(Duration::from_secs(60)).await;
    assert_eq!(node.shown(EVENTS, &["enforced", "count"]).await, ["true 1", "true 5"]);
}

#[tokio::test(start_paused = true)]
async fn a_failed_login_names_the_browser_and_no_unknown_user() {
    let node = AuditedNode::start().await;
    let check = node.access.check_password("a typed password", "wrong".into(), None);
    for_browser("10.0.0.8".parse().ok(), check).await.unwrap_err();
    assert_eq!(node.shown(EVENTS, &["type", "browser"]).await, ["failed_login 10.0.0.8"]);
    assert!(!format!("{:?}", node.records(EVENTS).await).contains("typed"));
}

#[tokio::test(start_paused = true)]
async fn a_disabled_topic_gets_no_event_and_the_missed_changes_later() {
    let node = AuditedNode::start().await;
    node.set_audit(false).await;
    node.allow(["orders".to_owned()]).await;
    node.admin().note_login("kafka");
    assert_eq!(node.shown(HISTORY, &["index"]).await, ["1", "2"]);
    node.set_audit(true).await;
    node.admin().finish_upgrade(deadline()).await.unwrap();
    assert_eq!(node.shown(HISTORY, &["index"]).await, ["1", "2", "3", "4"]);
    assert_eq!(node.shown(EVENTS, &["type"]).await, ["start", "stop", "start", "change"]);
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_holds_up_the_records_and_no_change() {
    let node = AuditedNode::start().await;
    node.fixture.disk.set_free(300 << 20);
    sleep(SOON).await;
    node.admin().delete_topic(&orders(), change()).await.unwrap();
    node.admin().note_login("kafka");
    assert_eq!(node.shown(HISTORY, &["index"]).await, ["1"]);
    assert!(node.access.audit_stats().is_failing);
    assert_eq!(node.admin().audit_status().await.unwrap().uncopied_changes, 1);
    node.fixture.disk.set_free(100 << 30);
    sleep(SOON).await;
    assert_eq!(node.shown(HISTORY, &["index"]).await, ["1", "2"]);
    assert_eq!(node.shown(EVENTS, &["method"]).await, ["certificate"]);
    assert!(!node.access.audit_stats().is_failing);
}

#[tokio::test(start_paused = true)]
async fn a_stopping_node_writes_its_unfinished_batch_once_and_its_counts() {
    let mut node = AuditedNode::start().await;
    node.fixture.disk.stall(true);
    (0..3).for_each(|_| node.admin().note_login("kafka"));
    sleep(Duration::from_millis(250)).await;
    node.tasks.clear();
    node.fixture.disk.stall(false);
    node.access.flush_audit_topic().await;
    let logins = node.shown(EVENTS, &["type", "count"]).await;
    assert_eq!(logins, ["start 1", "login 1", "login 2", "stop 1"]);
}

#[tokio::test(start_paused = true)]
async fn no_pattern_matches_the_topic() {
    let node = AuditedNode::start().await;
    let assigned = async |group: &str, names: &[&str]| {
        let names = names.iter().map(|name| (*name).to_owned()).collect();
        let join = MemberUpdate {
            group: group.to_owned(),
            member: "a".to_owned(),
            subscription: Some(Subscription { names, pattern: ".*".to_owned() }),
            limits: Some(Limits { session_ms: 600_000, processing_ms: 600_000, drain_ms: 3_000 }),
            ..MemberUpdate::default()
        };
        node.admin().update(join, deadline()).await.unwrap();
        sleep(Duration::from_secs(15)).await;
        node.admin().describe(group, deadline()).await.unwrap().members[0].assigned.len()
    };
    assert_eq!((assigned("a", &[]).await, assigned("b", &[AUDIT_TOPIC]).await), (4, 6));
}
