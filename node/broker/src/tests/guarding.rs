//! A new password leaves no old one behind, and a group's offsets and lag need the right to their
//! topics.

mod rotation;

use std::sync::Arc;
use std::time::Duration;

use ring::pbkdf2;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;
use waymark_node_base::compute::Compute;
use waymark_node_config::{AuthMode, AuthSection};

use super::fixture::{BrokerFixture, NOON, PATIENCE, at, batch, outside, position, to};
use crate::access::{
    AccessChange, AccessControl, AccessParts, Acl, Caller, Guard, ITERATIONS, Login, Mechanism,
    Operation, ResourceType, credential_from_salted,
};
use crate::admin::{MetricAdmin as _, MetricQuery, MetricSubject};
use crate::groups::coordinator::{GroupCoordinator as _, Limits, MemberUpdate, Subscription};

const GROUP: &str = "billing";

/// A node that enforces ACLs.
struct GuardedNode {
    fixture: BrokerFixture,
    access: Arc<AccessControl>,
    _upkeep: AbortOnDropHandle<((), ())>,
}

fn deadline() -> Instant {
    Instant::now() + PATIENCE
}

impl GuardedNode {
    async fn start() -> Self {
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
        let running = Arc::clone(&access);
        let sampling = fixture.broker.clone().sample_metrics();
        let upkeep = tokio::spawn(async move { futures::join!(running.run(), sampling) });
        sleep(Duration::from_secs(1)).await;
        Self { fixture, access, _upkeep: AbortOnDropHandle::new(upkeep) }
    }

    fn guard(&self, principal: &str) -> Arc<Guard> {
        self.access.guard(Caller { login: Login::vouched_for(principal), ..Caller::default() })
    }

    fn admin(&self) -> Arc<Guard> {
        self.guard("Node:1")
    }

    async fn set_password(&self, password: &str) {
        let admin = self.admin();
        admin.set_password("ann".to_owned(), password.into(), None, deadline()).await.unwrap();
    }

    /// Does what Kafka's admin call does, with the same salt length and iterations as a node.
    async fn import(&self, mechanism: Mechanism, password: &str) {
        let (algorithm, length) = match mechanism {
            Mechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, 32),
            Mechanism::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, 64),
        };
        let (salt, rounds) = ([7; 32], *ITERATIONS.end());
        let mut salted = vec![0; length];
        let count = rounds.try_into().unwrap();
        pbkdf2::derive(algorithm, count, &salt, password.as_bytes(), &mut salted);
        let set = [(mechanism, credential_from_salted(mechanism, &salted, &salt, rounds))].into();
        let name = "ann".to_owned();
        let change = AccessChange::User { name, set, delete: Vec::new(), must_exist: None };
        self.admin().change_access(change, deadline()).await.unwrap();
    }

    async fn admits(&self, password: &str) -> bool {
        self.access.check_password("ann", password.into(), None).await.is_ok()
    }

    async fn let_ann_describe(&self, kind: ResourceType, name: &str) {
        let acl = Acl {
            principal: "User:ann".to_owned(),
            kind,
            is_prefixed: false,
            name: name.to_owned(),
            operation: Operation::Describe,
            denies: false,
        };
        let change = AccessChange::Acls { add: vec![acl], remove: Vec::new() };
        self.admin().change_access(change, deadline()).await.unwrap();
    }

    /// Returns whether ann sees a committed offset in the description, and a lag in the chart.
    async fn seen_by_ann(&self) -> [bool; 2] {
        let ann = self.guard("User:ann");
        let described = ann.describe(GROUP, deadline()).await.unwrap();
        let query = MetricQuery {
            subjects: vec![MetricSubject::Group(GROUP.to_owned())],
            wants_topic_rates: false,
            range: Duration::from_secs(60),
            end_ms: Some(NOON),
        };
        let series = ann.metric_history(&query).unwrap().series;
        [
            described.members[0].assigned.iter().any(|assigned| assigned.committed.is_some()),
            series.iter().flat_map(|(.., values)| values).any(|value| !value.is_nan()),
        ]
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn an_import_drops_the_keys_that_a_node_has_derived_and_keeps_other_imports() {
    let node = GuardedNode::start().await;
    node.set_password("the old password").await;
    futures::join!(
        node.import(Mechanism::Sha256, "the first import"),
        node.import(Mechanism::Sha512, "the second import")
    );
    assert!(node.admits("the first import").await && node.admits("the second import").await);

    // The node derives its own keys, although an imported one has this password.
    node.set_password("the first import").await;
    node.import(Mechanism::Sha512, "the third import").await;
    assert!(node.admits("the third import").await && !node.admits("the first import").await);
}

#[tokio::test(start_paused = true)]
async fn the_right_to_a_group_shows_no_offset_and_no_lag_of_a_hidden_topic() {
    let node = GuardedNode::start().await;
    node.fixture.append(to(0, batch(5, None))).await.unwrap();
    node.fixture.commit(GROUP, outside(), vec![position(at(0), 2)]).await.unwrap();
    let join = MemberUpdate {
        group: GROUP.to_owned(),
        member: "a".to_owned(),
        subscription: Some(Subscription {
            names: ["orders".to_owned()].into(),
            pattern: String::new(),
        }),
        limits: Some(Limits { session_ms: 600_000, processing_ms: 600_000, drain_ms: 3_000 }),
        ..MemberUpdate::default()
    };
    node.fixture.broker.update(join, deadline()).await.unwrap();
    node.let_ann_describe(ResourceType::Group, GROUP).await;
    sleep(Duration::from_secs(15)).await;

    assert_eq!(node.seen_by_ann().await, [false, false]);
    let lag = node.guard("User:ann").lags(&[GROUP.to_owned()], deadline()).await.remove(0).unwrap();
    assert_eq!((lag.partitions.len(), lag.hidden_partitions), (0, 4));
    node.let_ann_describe(ResourceType::Topic, "orders").await;
    assert_eq!(node.seen_by_ann().await, [true, true]);
}

/// Returns the limits that ann sees, who may describe one prefix, and one topic under another.
async fn limits_seen_by_ann() -> Vec<String> {
    let node = GuardedNode::start().await;
    for prefix in ["a", "ann-", "ann-eu-", "orders"] {
        node.fixture.limit_bytes(prefix, 1).await;
    }
    node.let_ann_describe(ResourceType::Topic, "orders").await;
    let acl = Acl {
        principal: "User:ann".to_owned(),
        kind: ResourceType::Topic,
        is_prefixed: true,
        name: "ann-".to_owned(),
        operation: Operation::Write,
        denies: false,
    };
    let change = AccessChange::Acls { add: vec![acl], remove: Vec::new() };
    node.admin().change_access(change, deadline()).await.unwrap();
    let seen = node.guard("User:ann").tenant_uses().await.unwrap();
    seen.into_iter().map(|tenant| tenant.prefix).collect()
}

#[tokio::test(start_paused = true)]
async fn a_tenant_sees_the_limits_of_its_own_prefix() {
    assert_eq!(limits_seen_by_ann().await, ["ann-", "ann-eu-"]);
}
