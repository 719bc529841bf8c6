//! Consumer groups over Kafka's newer protocol (KIP-848), in which each heartbeat reports the
//! member's partitions.

use std::time::Duration;

use kafka_protocol::messages::alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::consumer_group_heartbeat_request::TopicPartitions;
use kafka_protocol::messages::{AlterConfigsRequest, ConsumerGroupHeartbeatRequest, GroupId};
use tokio::time::sleep;
use uuid::Uuid;

use crate::offset_commits::{commit, committed};
use crate::requester::{Requester, text, topic_name};
use crate::shared_cluster::on_one_node_and_on_three;

const BETWEEN: Duration = Duration::from_millis(100);
const LEAVES: i32 = -1;
const LEAVES_TO_RETURN: i32 = -2;

/// A member driven by the test.
#[derive(Debug, Clone, Default)]
struct HeartbeatingMember {
    group: &'static str,
    id: &'static str,
    instance: Option<&'static str>,
    /// The subscription: a topic name or a pattern.
    topic: &'static str,
    is_pattern: bool,
    epoch: i32,
    interval_ms: i32,
    topic_id: Uuid,
    owned: Vec<i32>,
}

impl HeartbeatingMember {
    /// Creates a member whose group and topic are both called `name`.
    fn new(name: &'static str, id: &'static str) -> Self {
        Self { group: name, id, topic: name, ..Self::default() }
    }

    fn with_instance(self) -> Self {
        Self { instance: Some("seat"), ..self }
    }

    fn with_pattern(self, pattern: &'static str) -> Self {
        Self { topic: pattern, is_pattern: true, ..self }
    }

    /// Sends the full state, applies the response, and returns its error code.
    async fn heartbeat(&mut self, client: &mut Requester) -> i16 {
        let owned = TopicPartitions::default()
            .with_topic_id(self.topic_id)
            .with_partitions(self.owned.clone());
        let owned = if self.owned.is_empty() { vec![] } else { vec![owned] };
        let names = (!self.is_pattern).then(|| vec![topic_name(self.topic)]);
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(self.group)))
            .with_member_id(text(self.id))
            .with_member_epoch(self.epoch)
            .with_instance_id(self.instance.map(text))
            .with_rebalance_timeout_ms(30_000)
            .with_subscribed_topic_names(names)
            .with_subscribed_topic_regex(self.is_pattern.then(|| text(self.topic)))
            .with_topic_partitions(Some(owned));
        let told = client.ask_coordinator(self.group, request, 1).await;
        if told.error_code == 0 {
            self.epoch = told.member_epoch;
            self.interval_ms = told.heartbeat_interval_ms;
            for topic in told.assignment.into_iter().flat_map(|given| given.topic_partitions) {
                (self.topic_id, self.owned) = (topic.topic_id, topic.partitions);
            }
        }
        told.error_code
    }

    async fn leave(&mut self, client: &mut Requester, how: i32) {
        self.epoch = how;
        assert_eq!(self.heartbeat(client).await, 0);
        (self.epoch, self.owned) = (0, Vec::new());
    }

    /// Sends heartbeats until the member owns `count` partitions.
    async fn owns(&mut self, client: &mut Requester, count: usize) {
        for _ in 0..100 {
            assert_eq!(self.heartbeat(client).await, 0);
            if self.owned.len() == count {
                // Released partitions are reassigned only after the member reports their release.
                self.heartbeat(client).await;
                return;
            }
            sleep(BETWEEN).await;
        }
        panic!("{} owns {:?}", self.id, self.owned);
    }
}

#[test]
fn partitions_of_a_member_that_leaves_move_at_once_unless_it_is_static() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("seat-848", 2, &[]).await;
        let mut stays = HeartbeatingMember::new("seat-848", "stays");
        let mut static_member = HeartbeatingMember::new("seat-848", "seated").with_instance();
        stays.owns(&mut client, 2).await;
        static_member.heartbeat(&mut client).await;
        stays.owns(&mut client, 1).await;
        static_member.owns(&mut client, 1).await;
        let its_own = static_member.owned.clone();
        static_member.leave(&mut client, LEAVES_TO_RETURN).await;
        stays.heartbeat(&mut client).await;
        assert_eq!(stays.owned.len(), 1, "nobody else moves");
        let mut again = HeartbeatingMember { id: "again", ..static_member };
        again.owns(&mut client, 1).await;
        assert_eq!(again.owned, its_own);
        again.leave(&mut client, LEAVES).await;
        stays.owns(&mut client, 2).await;
    });
}

#[test]
fn a_member_of_the_first_version_is_given_its_id_if_its_assignor_is_known() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("unnamed", 1, &[]).await;
        let join = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text("unnamed")))
            .with_rebalance_timeout_ms(30_000)
            .with_subscribed_topic_names(Some(vec![topic_name("unnamed")]))
            .with_topic_partitions(Some(vec![]));
        let custom = join.clone().with_server_assignor(Some(text("custom")));
        assert_eq!(client.ask_coordinator("unnamed", custom, 0).await.error_code, 112);
        let joined = client.ask_coordinator("unnamed", join.clone(), 0).await;
        let id = joined.member_id.unwrap();
        assert_eq!((joined.error_code, id.is_empty()), (0, false));
        let next = join.with_member_epoch(joined.member_epoch);
        assert_eq!(client.ask_coordinator("unnamed", next.clone(), 0).await.error_code, 42);
        assert_eq!(
            client.ask_coordinator("unnamed", next.with_member_id(id), 0).await.error_code,
            0
        );
    });
}

#[test]
fn an_instance_id_is_held_by_one_member_at_a_time() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("taken-848", 1, &[]).await;
        let static_member = |id| HeartbeatingMember::new("taken-848", id).with_instance();
        static_member("first").owns(&mut client, 1).await;
        assert_eq!(static_member("second").heartbeat(&mut client).await, 111);
    });
}

#[test]
fn a_topic_that_matches_later_is_read_without_a_restart() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("xpattern-1", 1, &[]).await;
        let mut member = HeartbeatingMember::new("pattern", "m").with_pattern("pattern-.*");
        assert_eq!(member.heartbeat(&mut client).await, 0);
        assert_eq!(member.owned, [0; 0], "a pattern matches whole names");
        client.create_topic("pattern-1", 2, &[]).await;
        member.owns(&mut client, 2).await;
        let mut wrong = HeartbeatingMember::new("pattern", "w").with_pattern("(");
        assert_eq!(wrong.heartbeat(&mut client).await, 128);
    });
}

#[test]
fn a_commit_of_a_partition_that_has_moved_is_refused() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("moved-848", 2, &[]).await;
        let mut first = HeartbeatingMember::new("moved-848", "first");
        let mut second = HeartbeatingMember::new("moved-848", "second");
        first.owns(&mut client, 2).await;
        let send = async |client: &mut Requester, by: &HeartbeatingMember, partition, offset| {
            let commit = commit(&text(by.id), by.epoch, partition, offset);
            client.commit_offset("moved-848", "moved-848", commit).await
        };
        for partition in [0, 1] {
            assert_eq!(send(&mut client, &first, partition, 5).await, 0);
        }
        second.heartbeat(&mut client).await;
        first.owns(&mut client, 1).await;
        second.owns(&mut client, 1).await;
        let moved = second.owned[0];
        assert_eq!(send(&mut client, &first, moved, 9).await, 25);
        assert_eq!(committed(&mut client, "moved-848", "moved-848", moved).await, 5);
    });
}

#[test]
fn the_settings_of_a_group_give_its_members_their_interval_and_their_session() {
    on_one_node_and_on_three(async |mut client| {
        let name = "own-timeouts";
        client.create_topic(name, 1, &[]).await;
        let configs =
            [("consumer.heartbeat.interval.ms", "700"), ("consumer.session.timeout.ms", "6000")];
        let configs = configs.map(|(key, value)| {
            AlterableConfig::default().with_name(text(key)).with_value(Some(text(value)))
        });
        let group =
            AlterConfigsResource::default().with_resource_type(32).with_resource_name(text(name));
        let change =
            AlterConfigsRequest::default().with_resources(vec![group.with_configs(configs.into())]);
        assert_eq!(client.ask(1, change, 2).await.responses[0].error_code, 0);
        let mut member = HeartbeatingMember::new(name, "a");
        assert_eq!((member.heartbeat(&mut client).await, member.interval_ms), (0, 700));
        sleep(Duration::from_secs(10)).await;
        assert_ne!(member.heartbeat(&mut client).await, 0);
    });
}
