//! A producer's first batch in a partition overtakes no earlier one, however the two travel.

use bytes::Bytes;
use kafka_protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnTopic;
use kafka_protocol::messages::{
    AddPartitionsToTxnRequest, EndTxnRequest, FindCoordinatorRequest, InitProducerIdRequest,
    TransactionalId,
};
use kafka_protocol::protocol::Request;
use tokio::time::{Duration, sleep};
use waymark_proto::batch::header::{TRANSACTIONAL, field, seal};

use crate::requester::{NOT_LEADER, Requester, Sequenced, batch, produce, text, topic_name};
use crate::shared_cluster::on_one_node_and_on_three;

const OUT_OF_ORDER: i16 = 45;

/// A producer of the older protocol, whose sequences go on from one transaction to the next.
struct OlderProtocolProducer {
    id: TransactionalId,
    identity: Sequenced,
}

impl OlderProtocolProducer {
    async fn start(client: &mut Requester, id: &str) -> Self {
        let id = TransactionalId(text(id));
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(id.clone()))
            .with_transaction_timeout_ms(60_000);
        let given = coordinate(client, &id, request, |answer| answer.error_code).await;
        let identity =
            Sequenced { id: given.producer_id.0, epoch: given.producer_epoch, sequence: 0 };
        Self { id, identity }
    }

    async fn add(&self, client: &mut Requester, topic: &str) {
        let topic = AddPartitionsToTxnTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![0]);
        let request = AddPartitionsToTxnRequest::default()
            .with_v3_and_below_transactional_id(self.id.clone())
            .with_v3_and_below_producer_id(self.identity.id.into())
            .with_v3_and_below_producer_epoch(self.identity.epoch)
            .with_v3_and_below_topics(vec![topic]);
        coordinate(client, &self.id, request, |answer| {
            answer.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        })
        .await;
    }

    /// Commits a transaction of one record.
    async fn commit_one(&self, client: &mut Requester, topic: &str) {
        self.add(client, topic).await;
        assert_eq!(self.send(client, topic, 0).await, (0, 0));
        let request = EndTxnRequest::default()
            .with_transactional_id(self.id.clone())
            .with_producer_id(self.identity.id.into())
            .with_producer_epoch(self.identity.epoch)
            .with_committed(true);
        coordinate(client, &self.id, request, |answer| answer.error_code).await;
    }

    /// Sends a batch once, and returns its error code and its offset.
    async fn send(&self, client: &mut Requester, topic: &str, sequence: i32) -> (i16, i64) {
        let mut records = batch(Sequenced { sequence, ..self.identity }, &["a"]).to_vec();
        records[field::ATTRIBUTES].copy_from_slice(&TRANSACTIONAL.to_be_bytes());
        seal(&mut records);
        send_once(client, topic, records.into(), Some(self.id.clone())).await
    }
}

async fn send_once(
    client: &mut Requester,
    topic: &str,
    records: Bytes,
    id: Option<TransactionalId>,
) -> (i16, i64) {
    let (leader, _) = client.leader(topic, 0).await;
    let request = produce(topic, 0, records).with_transactional_id(id);
    let answer = client.ask(leader, request, 9).await;
    let told = &answer.responses[0].partition_responses[0];
    (told.error_code, told.base_offset)
}

/// Repeats a request at the coordinator of a transactional id until it succeeds.
async fn coordinate<R: Request + Clone>(
    client: &mut Requester,
    id: &TransactionalId,
    request: R,
    code: fn(&R::Response) -> i16,
) -> R::Response {
    loop {
        let find = FindCoordinatorRequest::default().with_key_type(1).with_key(id.0.clone());
        let found = client.ask(client.entry_node, find, 3).await;
        if found.error_code == 0 {
            let node = found.node_id.0.try_into().unwrap();
            let answer = client.ask(node, request.clone(), 3).await;
            match code(&answer) {
                0 => return answer,
                code => assert!([3, 14, 15, 16].contains(&code), "error {code}"),
            }
        }
        sleep(Duration::from_millis(20)).await;
    }
}

#[test]
fn a_later_transaction_begins_at_zero_in_a_partition_that_is_new_to_its_producer() {
    on_one_node_and_on_three(async |mut client| {
        for topic in ["written-first", "written-later"] {
            client.create_topic(topic, 1, &[]).await;
        }
        let producer = OlderProtocolProducer::start(&mut client, "younger-than-its-topics").await;
        producer.commit_one(&mut client, "written-first").await;
        producer.add(&mut client, "written-later").await;
        // Another test may have moved the leader, after which a gap is first retried.
        while producer.send(&mut client, "written-later", 1).await.0 == NOT_LEADER {
            sleep(Duration::from_secs(1)).await;
        }
        for (sequence, outcome) in
            [(1, (OUT_OF_ORDER, -1)), (1, (OUT_OF_ORDER, -1)), (0, (0, 0)), (1, (0, 1))]
        {
            assert_eq!(producer.send(&mut client, "written-later", sequence).await, outcome);
        }
    });
}

#[test]
fn a_transaction_overtakes_nothing_in_a_topic_that_is_younger_than_its_producer() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("older", 1, &[]).await;
        let producer = OlderProtocolProducer::start(&mut client, "older-than-its-topic").await;
        producer.commit_one(&mut client, "older").await;
        client.create_topic("younger", 1, &[]).await;
        producer.add(&mut client, "younger").await;
        // The first batch is still at an earlier leader, and then the connection breaks.
        assert_eq!(producer.send(&mut client, "younger", 1).await, (NOT_LEADER, -1));
        let mut client = client.another();
        for (sequence, outcome) in
            [(2, (NOT_LEADER, -1)), (3, (NOT_LEADER, -1)), (0, (0, 0)), (1, (0, 1))]
        {
            assert_eq!(producer.send(&mut client, "younger", sequence).await, outcome);
        }
    });
}

#[test]
fn a_forgotten_transactional_producer_goes_on_with_the_first_batch_of_its_retries() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("forgetting", 1, &[]).await;
        let producer = OlderProtocolProducer::start(&mut client, "forgotten").await;
        producer.commit_one(&mut client, "forgetting").await;
        client.delete_topic("forgetting").await;
        client.create_topic("forgetting", 1, &[]).await;
        producer.add(&mut client, "forgetting").await;
        for (sequence, outcome) in [(2, (NOT_LEADER, -1)), (1, (0, 0)), (2, (0, 1))] {
            assert_eq!(producer.send(&mut client, "forgetting", sequence).await, outcome);
        }
    });
}

#[test]
fn an_idempotent_producer_overtakes_nothing_in_a_topic_that_is_younger_than_it() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("before-the-producer", 1, &[]).await;
        let producer = client.new_producer().await;
        let topic = "after-the-producer";
        client.create_topic(topic, 1, &[]).await;
        for (sequence, outcome) in [(1, (NOT_LEADER, -1)), (0, (0, 0)), (1, (0, 1))] {
            let records = batch(Sequenced { sequence, ..producer }, &["a"]);
            assert_eq!(send_once(&mut client, topic, records, None).await, outcome);
        }
    });
}
