//! Groups in which a member computes the assignment: who is told what, and when.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::{
    DescribeGroupsRequest, GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse,
    LeaveGroupRequest, SyncGroupRequest,
};
use kafka_protocol::protocol::StrBytes;
use tokio::time::{Instant, sleep};
use waymark_harness::deterministic_libc;
use waymark_node_base::mutants;

use crate::groups::ClassicMember;
use crate::own_cluster::OwnCluster;
use crate::requester::{Requester, text};
use crate::shared_cluster::on_one_node_and_on_three;

const SEED: u64 = 1;

/// A worker of a program that shares other things than partitions. Its metadata is its name.
#[derive(Clone)]
struct Worker {
    join: JoinGroupRequest,
    generation: i32,
}

impl Worker {
    fn new(group: &str, name: &'static str) -> Self {
        let offer = JoinGroupRequestProtocol::default().with_name(text("sessioned"));
        let join = JoinGroupRequest::default()
            .with_group_id(GroupId(text(group)))
            .with_session_timeout_ms(6_000)
            .with_rebalance_timeout_ms(10_000)
            .with_protocol_type(text("connect"))
            .with_protocols(vec![offer.with_metadata(name.into())]);
        Self { join, generation: -1 }
    }

    async fn join(&mut self, client: &mut Requester) -> JoinGroupResponse {
        loop {
            let told = client.ask_coordinator(&self.join.group_id, self.join.clone(), 9).await;
            (self.join.member_id, self.generation) = (told.member_id.clone(), told.generation_id);
            if told.error_code != 79 {
                return told;
            }
        }
    }

    /// Joins and syncs. As the leader, gives each member its own metadata back.
    async fn rebalance(&mut self, client: &mut Requester) -> Bytes {
        let joined = self.join(client).await;
        assert_eq!(joined.error_code, 0);
        let shares = joined.members.into_iter().map(|member| {
            let share = SyncGroupRequestAssignment::default().with_member_id(member.member_id);
            share.with_assignment(member.metadata)
        });
        let request = SyncGroupRequest::default()
            .with_group_id(self.join.group_id.clone())
            .with_generation_id(self.generation)
            .with_member_id(self.join.member_id.clone())
            .with_assignments(shares.collect());
        client.ask_coordinator(&self.join.group_id, request, 5).await.assignment
    }

    async fn heartbeat(&self, client: &mut Requester) -> i16 {
        let request = HeartbeatRequest::default()
            .with_group_id(self.join.group_id.clone())
            .with_generation_id(self.generation)
            .with_member_id(self.join.member_id.clone());
        client.ask_coordinator(&self.join.group_id, request, 4).await.error_code
    }

    /// Sends heartbeats, and never joins again, until it is expelled.
    async fn ignore_rebalances(&self, client: &mut Requester) {
        while self.heartbeat(client).await != 25 {
            sleep(Duration::from_millis(500)).await;
        }
    }
}

#[test]
fn workers_that_start_together_get_what_their_leader_sends_and_tools_see_it() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("workers", 1, &[]).await;
        let (mut a, mut b) = (Worker::new("workers", "a"), Worker::new("workers", "b"));
        let mut other = client.another();
        let shares = tokio::join!(a.rebalance(&mut client), b.rebalance(&mut other));
        assert_eq!((shares, a.generation), (("a".into(), "b".into()), b.generation));
        let describe = DescribeGroupsRequest::default().with_groups(vec![a.join.group_id.clone()]);
        let coordinator = client.coordinator("workers").await;
        let group = client.ask(coordinator, describe, 5).await.groups.remove(0);
        let shown = [&group.group_state, &group.protocol_type, &group.protocol_data];
        assert_eq!(shown.map(StrBytes::as_str), ["Stable", "connect", "sessioned"]);
        let own = group.members.iter().find(|it| it.member_id == a.join.member_id).unwrap();
        assert_eq!((&*own.member_metadata, &*own.member_assignment), (&b"a"[..], &b"a"[..]));
        let consumer = ClassicMember::new("workers").join_request();
        assert_eq!(client.ask_coordinator("workers", consumer, 3).await.error_code, 23);
        let long = Worker::new("long", "c").join.with_protocol_type(text(&"x".repeat(2_000)));
        assert_eq!(client.ask_coordinator("long", long, 9).await.error_code, 23);
        let leave = LeaveGroupRequest::default()
            .with_group_id(a.join.group_id)
            .with_member_id(a.join.member_id);
        assert_eq!(client.ask(coordinator, leave, 2).await.error_code, 0);
        assert_eq!(b.heartbeat(&mut client).await, 27);
    });
}

#[test]
fn the_favourite_assignor_of_the_first_member_decides_who_assigns() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("own", 1, &[]).await;
        let offers = |group: &'static str, names: &[&str]| {
            let request = ClassicMember::new(group).join_request();
            let offer = |name: &&str| request.protocols[0].clone().with_name(text(name));
            request.clone().with_protocols(names.iter().map(offer).collect())
        };
        let told = client.ask_coordinator("own", offers("own", &["custom", "range"]), 3).await;
        assert_eq!((told.protocol_name.as_deref(), told.members.len()), (Some("custom"), 1));
        for names in [["range", "custom"], ["custom", "range"]] {
            let told = client.ask_coordinator("known", offers("known", &names), 3).await;
            assert_eq!((told.protocol_name.as_deref(), told.members.len()), (Some("range"), 0));
        }
        let told = client.ask_coordinator("known", offers("known", &["custom"]), 3).await;
        assert_eq!(told.error_code, 23);
    });
}

/// Returns the code and the seconds after which a second worker is answered.
fn join_beside_a_worker_that_does_not() -> (i16, u64) {
    OwnCluster::start(SEED).ask(async |mut client| {
        client.create_topic("late", 1, &[]).await;
        let (mut late, mut waiting) = (Worker::new("late", "a"), Worker::new("late", "b"));
        late.rebalance(&mut client).await;
        let (mut other, began) = (client.another(), Instant::now());
        let joined =
            async { (waiting.join(&mut other).await.error_code, began.elapsed().as_secs()) };
        let (answer, ()) = tokio::join!(joined, late.ignore_rebalances(&mut client));
        assert_eq!(late.join(&mut client).await.error_code, 25, "it must learn of its loss");
        answer
    })
}

#[test]
fn a_waiting_member_outlives_its_session_and_one_that_does_not_join_is_expelled() {
    // The clock is simulated, so the speed of the machine does not matter.
    assert_eq!(deterministic_libc::run(SEED, join_beside_a_worker_that_does_not), (0, 10));
}

#[test]
fn a_waiting_member_that_expires_is_caught() {
    deterministic_libc::run(SEED, || {
        let _planted = mutants::plant("waiting-member-expires");
        assert_eq!(join_beside_a_worker_that_does_not().0, 25);
    });
}

#[test]
fn the_next_coordinator_keeps_the_generation_and_its_assignment() {
    deterministic_libc::run(SEED, || {
        let mut own = OwnCluster::start(SEED);
        let (mut follower, coordinator) = own.ask(async |mut client| {
            client.create_topic("kept", 1, &[]).await;
            let (mut a, mut b) = (Worker::new("kept", "a"), Worker::new("kept", "b"));
            let mut other = client.another();
            let second = async {
                sleep(Duration::from_secs(1)).await;
                b.rebalance(&mut client).await
            };
            tokio::join!(a.rebalance(&mut other), second);
            (b, client.coordinator("kept").await)
        });
        own.hosts.crash(coordinator);
        own.hosts.run_for(Duration::from_secs(2)).unwrap();
        own.ask(async move |mut client| {
            client.entry_node = coordinator % 3 + 1;
            let generation = follower.generation;
            assert_eq!(follower.heartbeat(&mut client).await, 0);
            assert_eq!(
                (follower.rebalance(&mut client).await, follower.generation),
                ("b".into(), generation)
            );
        });
    });
}
