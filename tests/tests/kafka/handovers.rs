//! Calls that reach a coordinator's old and new node just after a planned move (S31).

use std::time::Duration;

use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, ApiVersionsRequest, DescribeTransactionsRequest, EndTxnRequest,
    GroupId, InitProducerIdRequest, ListGroupsRequest, ListTransactionsRequest, TransactionalId,
    TxnOffsetCommitRequest,
};
use tokio::time::{sleep, timeout};
use waymark_harness::deterministic_libc;
use waymark_node_base::mutants;
use waymark_proto::v1::ChangeClusterRequest;
use waymark_proto::v1::node_service_client::NodeServiceClient;

use crate::own_cluster::OwnCluster;
use crate::requester::{Requester, text, topic_name};

const SEED: u64 = 1;
/// The topic, the group and the transactional id. The last two have one coordinator.
const NAME: &str = "moving";
/// Longer than a node relays calls to its successor.
const SETTLING: Duration = Duration::from_secs(5);
const NOT_COORDINATOR: i16 = 16;

/// A producer of the old protocol in its second transaction, with a connection to each node.
struct MovingProducer {
    client: Requester,
    producer_id: i64,
    /// The coordinator that has opened the transaction.
    first: u32,
    nodes: NodeServiceClient<tonic::transport::Channel>,
}

fn id() -> TransactionalId {
    TransactionalId(text(NAME))
}

impl MovingProducer {
    async fn add(&mut self, node: u32) -> i16 {
        let request = AddOffsetsToTxnRequest::default()
            .with_transactional_id(id())
            .with_producer_id(self.producer_id.into())
            .with_group_id(GroupId(text(NAME)));
        self.client.ask(node, request, 1).await.error_code
    }

    async fn send_offset(&mut self, node: u32) -> i16 {
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(topic_name(NAME))
            .with_partitions(vec![TxnOffsetCommitRequestPartition::default()]);
        let request = TxnOffsetCommitRequest::default()
            .with_transactional_id(id())
            .with_producer_id(self.producer_id.into())
            .with_group_id(GroupId(text(NAME)))
            .with_topics(vec![topic]);
        self.client.ask(node, request, 1).await.topics[0].partitions[0].error_code
    }

    fn commit(&self) -> EndTxnRequest {
        EndTxnRequest::default()
            .with_transactional_id(id())
            .with_producer_id(self.producer_id.into())
            .with_committed(true)
    }

    async fn state(&mut self) -> String {
        sleep(SETTLING).await;
        let node = self.client.coordinator(NAME).await;
        let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id()]);
        self.client.ask(node, request, 0).await.transaction_states[0].transaction_state.to_string()
    }

    /// Returns the numbers of groups and of transactional ids that a node lists.
    async fn listed(&mut self, node: u32) -> (usize, usize) {
        let groups = self.client.ask(node, ListGroupsRequest::default(), 4).await;
        let ids = self.client.ask(node, ListTransactionsRequest::default(), 0).await;
        assert_eq!((groups.error_code, ids.error_code), (0, 0));
        (groups.groups.len(), ids.transaction_states.len())
    }

    /// Drains the first coordinator, and returns the next one as soon as there is one.
    async fn move_coordinator(&mut self) -> u32 {
        let drain = Some(self.first.cast_signed());
        let request = ChangeClusterRequest { drain, ..ChangeClusterRequest::default() };
        self.nodes.change_cluster(request).await.unwrap();
        loop {
            let node = self.client.coordinator(NAME).await;
            if node != self.first {
                return node;
            }
            sleep(Duration::from_millis(10)).await;
        }
    }
}

fn with_open_transaction<T: Send + 'static>(
    test: impl AsyncFnOnce(MovingProducer) -> T + Send + 'static,
) -> T {
    deterministic_libc::run(SEED, || {
        let mut own = OwnCluster::start(SEED);
        let cluster = own.cluster.clone();
        own.ask(async move |mut client| {
            client.create_topic(NAME, 1, &[]).await;
            sleep(SETTLING).await;
            for node in 1..=3 {
                client.ask(node, ApiVersionsRequest::default(), 2).await;
            }
            let first = client.coordinator(NAME).await;
            let init = InitProducerIdRequest::default()
                .with_transactional_id(Some(id()))
                .with_transaction_timeout_ms(60_000);
            let producer_id = client.ask(first, init, 1).await.producer_id.0;
            let nodes = NodeServiceClient::new(cluster.caller_at(1).take_any().1);
            let mut producer = MovingProducer { client, producer_id, first, nodes };
            assert_eq!((producer.add(first).await, producer.send_offset(first).await), (0, 0));
            assert_eq!(producer.client.ask(first, producer.commit(), 1).await.error_code, 0);
            assert_eq!(producer.add(first).await, 0);
            test(producer).await
        })
    })
}

#[test]
fn a_node_that_has_just_handed_over_still_takes_the_calls_of_a_transaction() {
    with_open_transaction(async |mut producer| {
        let old = producer.first;
        producer.move_coordinator().await;
        assert_eq!((producer.add(old).await, producer.send_offset(old).await), (0, 0));
        assert_eq!(producer.client.ask(old, producer.commit(), 1).await.error_code, 0);
        assert_eq!(producer.state().await, "CompleteCommit");
        assert_eq!(producer.add(old).await, NOT_COORDINATOR);
    });
}

#[test]
fn a_list_is_whole_although_the_new_coordinator_was_asked_before_the_move() {
    let listed_by_old = |is_planted: bool| {
        with_open_transaction(async move |mut producer| {
            let _planted = is_planted.then(|| mutants::plant("handed-over-is-forgotten"));
            let new = producer.move_coordinator().await;
            let at_once = producer.listed(producer.first).await;
            sleep(SETTLING).await;
            assert_eq!(producer.listed(producer.first).await, (0, 0));
            assert_eq!(producer.listed(new).await, (1, 1));
            at_once
        })
    };
    assert_eq!(listed_by_old(false), (1, 1));
    assert_eq!(listed_by_old(true), (0, 0));
}

#[test]
fn a_client_that_never_retries_commits_on_its_old_connection_to_the_new_coordinator() {
    with_open_transaction(async |mut producer| {
        let new = producer.move_coordinator().await;
        sleep(SETTLING).await;
        assert_eq!(producer.client.ask(new, producer.commit(), 1).await.error_code, 0);
        assert_eq!(producer.state().await, "CompleteCommit");
    });
}

#[test]
fn a_connection_that_is_younger_than_its_transaction_ends_it_on_either_side_of_a_move() {
    for asks_the_old in [true, false] {
        with_open_transaction(async move |mut producer| {
            sleep(Duration::from_secs(1)).await;
            let mut younger = producer.client.another();
            for node in 1..=3 {
                younger.ask(node, ApiVersionsRequest::default(), 2).await;
            }
            let new = producer.move_coordinator().await;
            sleep(Duration::from_secs(1)).await;
            let node = if asks_the_old { producer.first } else { new };
            assert_eq!(younger.ask(node, producer.commit(), 2).await.error_code, 0);
        });
    }
}

#[test]
fn an_end_that_may_have_been_retried_decides_nothing_at_the_new_coordinator() {
    with_open_transaction(async |mut producer| {
        let mut older = Vec::new();
        for (node, name) in
            (1..=3).flat_map(|node| ["librdkafka", "", "", ""].map(|name| (node, name)))
        {
            let versions = ApiVersionsRequest::default()
                .with_client_software_name(text(name))
                .with_client_software_version(text("2"));
            let mut connection = producer.client.connect(node).await;
            connection.call(&versions, 3).await.unwrap();
            older.push((node, connection));
        }
        assert_eq!(producer.client.ask(producer.first, producer.commit(), 1).await.error_code, 0);
        assert_eq!(producer.add(producer.first).await, 0);
        let new = producer.move_coordinator().await;
        sleep(SETTLING).await;
        let mut older =
            older.into_iter().filter(|(node, _)| *node == new).map(|(_, to_new)| to_new);
        let mut next = || older.next().unwrap();
        let commit = producer.commit();

        assert!(next().call(&commit, 1).await.is_err(), "this library retries");
        assert!(next().call(&commit, 2).await.is_err(), "KafkaJS does not speak this version");
        let abandoned =
            timeout(Duration::from_millis(100), async { next().call(&commit, 1).await });
        assert!(abandoned.await.is_err());
        assert_eq!(producer.state().await, "Ongoing");

        producer.client = producer.client.another();
        assert_eq!(producer.add(new).await, 0);
        assert!(next().call(&commit, 1).await.is_err(), "a newer connection has added");
    });
}
