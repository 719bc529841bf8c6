//! Share sessions: what their end does to locked records, and how a fetch waits and is redirected.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchTopic};
use kafka_protocol::messages::{
    AlterClientQuotasRequest, GroupId, ShareFetchRequest, ShareFetchResponse,
    ShareGroupHeartbeatRequest,
};
use tokio::time::{sleep, timeout};
use waymark_harness::deterministic_libc;
use waymark_harness::sim_cluster::kafka::KafkaConnection;
use waymark_node_base::mutants;

use crate::own_cluster::OwnCluster;
use crate::requester::{NOT_LEADER, Requester, fetch, from_offset, text, topic_name};
use crate::shared_cluster::on_one_node_and_on_three;

const MOMENT: Duration = Duration::from_millis(500);

/// A member with a connection of its own. Its group has the name of its topic.
struct Worker {
    connection: KafkaConnection,
    next: ShareFetchRequest,
}

impl Worker {
    /// Joins the group, and connects to the partition's leader.
    async fn join(client: &mut Requester, name: &str, id: &str) -> Self {
        let join = ShareGroupHeartbeatRequest::default()
            .with_group_id(GroupId(text(name)))
            .with_member_id(text(id))
            .with_subscribed_topic_names(Some(vec![topic_name(name)]));
        let assigned = client.ask_coordinator(name, join, 1).await.assignment.unwrap();
        let topic = FetchTopic::default().with_topic_id(assigned.topic_partitions[0].topic_id);
        let next = ShareFetchRequest::default()
            .with_group_id(Some(GroupId(text(name))))
            .with_member_id(Some(text(id)))
            .with_max_wait_ms(2_000)
            .with_max_records(1)
            .with_topics(vec![topic.with_partitions(vec![Default::default()])]);
        let (leader, _) = client.leader(name, 0).await;
        Self { connection: client.connect(leader).await, next }
    }

    /// Creates the topic, and a first member that starts at its beginning.
    async fn first(client: &mut Requester, name: &str) -> Self {
        client.create_topic(name, 1, &[]).await;
        let mut worker = Self::join(client, name, "first").await;
        assert_eq!(worker.lock().await, None);
        worker
    }

    async fn fetch(&mut self) -> ShareFetchResponse {
        let response = self.connection.call(&self.next, 1).await.unwrap();
        assert_eq!(response.error_code, 0, "{response:?}");
        self.next.share_session_epoch += 1;
        self.next.topics[0].partitions[0].acknowledgement_batches.clear();
        response
    }

    /// Returns the offset and the delivery count of the record that a fetch locks.
    async fn lock(&mut self) -> Option<(i64, i16)> {
        let answer = self.fetch().await.responses.remove(0).partitions.remove(0);
        assert_eq!((answer.error_code, answer.acknowledge_error_code), (0, 0), "{answer:?}");
        answer.acquired_records.first().map(|range| (range.first_offset, range.delivery_count))
    }

    /// Lets the next fetch accept the record at offset 0.
    fn accept_first(&mut self) {
        let batch = AcknowledgementBatch::default().with_acknowledge_types(vec![1]);
        self.next.topics[0].partitions[0].acknowledgement_batches = vec![batch];
    }
}

#[test]
fn a_session_goes_on_over_any_connection_and_ends_with_the_one_that_opened_it() {
    on_one_node_and_on_three(async |mut client| {
        let name = "share-sessions";
        let mut first = Worker::first(&mut client, name).await;
        client.write(name, 0, "accepted").await;
        client.write(name, 0, "held").await;
        assert_eq!(first.lock().await, Some((0, 1)));
        let mut borrower = Worker::join(&mut client, name, "first").await;
        borrower.next = first.next.clone();
        borrower.accept_first();
        assert_eq!(borrower.lock().await, Some((1, 1)));
        drop(borrower);
        let mut second = Worker::join(&mut client, name, "second").await;
        assert_eq!(second.lock().await, None);
        drop(first);
        assert_eq!(second.lock().await, Some((1, 2)));
    });
}

#[test]
fn the_waiting_fetch_of_a_client_that_has_gone_locks_nothing() {
    on_one_node_and_on_three(async |mut client| {
        let name = "share-gone";
        let mut gone = Worker::first(&mut client, name).await;
        gone.next.max_wait_ms = 60_000;
        timeout(3 * MOMENT, gone.lock()).await.unwrap_err();
        drop(gone);
        sleep(MOMENT).await;
        client.write(name, 0, "job").await;
        assert_eq!(Worker::join(&mut client, name, "second").await.lock().await, Some((0, 1)));
    });
}

#[test]
fn a_follower_names_the_leader_and_sends_a_client_that_stays_to_the_metadata() {
    deterministic_libc::run(1, || {
        OwnCluster::start(1).ask(async |mut client| {
            // No hint has epoch 0, and a topic that is created anew begins above it.
            client.create_topic("jobs", 1, &[]).await;
            client.delete_topic("jobs").await;
            let mut worker = Worker::first(&mut client, "jobs").await;
            let (leader, epoch) = client.leader("jobs", 0).await;
            worker.connection = client.connect(leader % 3 + 1).await;
            worker.next.share_session_epoch = 0;
            for (hint, addresses) in [((leader.cast_signed(), epoch), 1), ((-1, -1), 0)] {
                let response = worker.fetch().await;
                let answer = &response.responses[0].partitions[0];
                assert_eq!(answer.error_code, NOT_LEADER);
                assert_eq!(
                    (answer.current_leader.leader_id, answer.current_leader.leader_epoch),
                    hint
                );
                assert_eq!(response.node_endpoints.len(), addresses);
            }
        });
    });
}

#[test]
fn a_member_above_its_quota_locks_nothing_and_still_acknowledges() {
    deterministic_libc::run(1, || {
        OwnCluster::of_one_node(1).ask(async |mut client| {
            let mut worker = Worker::first(&mut client, "jobs").await;
            let everybody =
                EntityData::default().with_entity_type(text("user")).with_entity_name(None);
            let rate = OpData::default().with_key(text("consumer_byte_rate")).with_value(1_024.0);
            let quota = EntryData::default().with_entity(vec![everybody]).with_ops(vec![rate]);
            client.ask(1, AlterClientQuotasRequest::default().with_entries(vec![quota]), 1).await;
            client.write("jobs", 0, &"x".repeat(30_000)).await;
            client.write("jobs", 0, "next").await;
            assert!(worker.fetch().await.throttle_time_ms > 0);
            worker.accept_first();
            assert_eq!(worker.lock().await, None);
        });
    });
}

#[test]
fn a_node_that_stops_counts_no_failed_delivery() {
    let delivery_after_a_stop = |is_planted: bool| {
        deterministic_libc::run(1, move || {
            let _planted = is_planted.then(|| mutants::plant("shutdown-counts"));
            // With more nodes, another one would lead before the connections close.
            let mut own = OwnCluster::of_one_node(1);
            let cluster = Arc::clone(&own.cluster);
            own.ask(async move |mut client| {
                let mut worker = Worker::first(&mut client, "jobs").await;
                client.write("jobs", 0, "job").await;
                assert_eq!(worker.lock().await, Some((0, 1)));
                // The node waits for the answer to this fetch, and writes entries meanwhile.
                let waiting = fetch("jobs", vec![from_offset(0, 1)]).with_max_wait_ms(20_000);
                let mut reader = client.connect(1).await;
                timeout(MOMENT, reader.call(&waiting, 12)).await.unwrap_err();
                cluster.stop_in_order(1);
                sleep(30 * MOMENT).await;
            });
            own.hosts.crash(1);
            own.hosts.restart(&[1]);
            own.hosts.run_for(10 * MOMENT).unwrap();
            own.ask(async |mut client| {
                Worker::join(&mut client, "jobs", "second").await.lock().await
            })
        })
    };
    assert_eq!(delivery_after_a_stop(false), Some((0, 1)));
    assert_eq!(delivery_after_a_stop(true), Some((0, 2)));
}

#[test]
fn a_node_that_stops_answers_the_acknowledgement_of_a_busy_worker_and_delivers_no_more() {
    deterministic_libc::run(1, || {
        let mut own = OwnCluster::of_one_node(1);
        let cluster = Arc::clone(&own.cluster);
        own.ask(async move |mut client| {
            let mut worker = Worker::first(&mut client, "jobs").await;
            client.write("jobs", 0, "job").await;
            client.write("jobs", 0, "next").await;
            assert_eq!(worker.lock().await, Some((0, 1)));
            cluster.stop_in_order(1);
            sleep(4 * MOMENT).await;
            worker.accept_first();
            let answer = worker.fetch().await.responses.remove(0).partitions.remove(0);
            assert_eq!(answer.acknowledge_error_code, 0, "{answer:?}");
            assert!(answer.acquired_records.is_empty(), "{answer:?}");
        });
    });
}
