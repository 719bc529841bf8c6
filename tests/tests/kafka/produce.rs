//! Produce requests: accepted and rejected batches, and duplicate detection.

use bytes::Bytes;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::{DescribeProducersRequest, MetadataRequest};
use waymark_proto::batch::header::{HEADER_LEN, seal};

use crate::requester::{
    Requester, Sequenced, WITHOUT_SEQUENCE, batch, from_offset, produce, topic_name,
};
use crate::shared_cluster::on_one_node_and_on_three;

const MAGIC: usize = 16;
/// The position of the low byte of a batch's attributes.
const ATTRIBUTES: usize = 22;
const TRANSACTIONAL: u8 = 1 << 4;

async fn end(client: &mut Requester, topic: &str) -> i64 {
    client.fetch(topic, from_offset(0, 0)).await.high_watermark
}

#[test]
fn a_batch_that_is_sent_twice_is_stored_once_and_told_the_same_offset() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("twice", 1, &[]).await;
        client.write("twice", 0, "first").await;
        let sent = batch(client.new_producer().await, &["a", "b"]);
        for _ in 0..2 {
            let told = client.produce("twice", 0, sent.clone()).await;
            assert_eq!((told.error_code, told.base_offset), (0, 1));
        }
        assert_eq!(end(&mut client, "twice").await, 3);
    });
}

#[test]
fn a_batch_of_a_transaction_is_refused_without_a_transactional_id() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("transactions", 1, &[]).await;
        let mut sent = batch(client.new_producer().await, &["a"]).to_vec();
        sent[ATTRIBUTES] |= TRANSACTIONAL;
        assert_eq!(client.produce("transactions", 0, sent.into()).await.error_code, 42);
    });
}

#[test]
fn a_batch_after_a_gap_is_refused_and_not_stored() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("gap", 1, &[]).await;
        let producer = client.new_producer().await;
        client.produce("gap", 0, batch(producer, &["0"])).await;
        let late = batch(Sequenced { sequence: 2, ..producer }, &["2"]);
        assert_eq!(client.produce("gap", 0, late).await.error_code, 45);
        assert_eq!(end(&mut client, "gap").await, 1);
    });
}

#[test]
fn a_producer_that_the_partition_does_not_know_hears_where_the_log_begins() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("unknown-producer", 1, &[]).await;
        let unknown = Sequenced { sequence: 7, ..client.new_producer().await };
        let told = client.produce("unknown-producer", 0, batch(unknown, &["7"])).await;
        assert_eq!((told.error_code, told.log_start_offset), (59, 0));
    });
}

#[test]
fn an_older_epoch_of_a_producer_is_refused() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("epochs", 1, &[]).await;
        let producer = client.new_producer().await;
        let newer = Sequenced { epoch: 1, ..producer };
        assert_eq!(client.produce("epochs", 0, batch(newer, &["new"])).await.error_code, 0);
        assert_eq!(client.produce("epochs", 0, batch(producer, &["old"])).await.error_code, 47);
    });
}

#[test]
fn a_partition_takes_one_sound_batch_at_a_time() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("sound", 1, &[]).await;
        let sound = batch(WITHOUT_SEQUENCE, &["sound"]);
        let two = Bytes::from([&sound[..], &sound[..]].concat());
        assert_eq!(client.produce("sound", 0, two).await.error_code, 87);
        let mut older = sound.to_vec();
        older[MAGIC] = 1;
        assert_eq!(client.produce("sound", 0, older.into()).await.error_code, 87);
        let mut damaged = sound.to_vec();
        *damaged.last_mut().unwrap() ^= 1;
        assert_eq!(client.produce("sound", 0, damaged.into()).await.error_code, 2);
        assert_eq!(end(&mut client, "sound").await, 0);
    });
}

#[test]
fn a_batch_above_the_topics_limit_is_refused_so_that_clients_divide_it() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("small", 1, &[("max.message.bytes", "200")]).await;
        let large = batch(WITHOUT_SEQUENCE, &["x"; 50]);
        assert_eq!(client.produce("small", 0, large).await.error_code, 10);
    });
}

#[test]
fn answers_carry_the_time_of_the_append_where_records_do() {
    on_one_node_and_on_three(async |mut client| {
        for (topic, kind) in [("by-producer", "CreateTime"), ("by-log", "LogAppendTime")] {
            client.create_topic(topic, 1, &[("message.timestamp.type", kind)]).await;
            let told = client.produce(topic, 0, batch(WITHOUT_SEQUENCE, &["it"])).await;
            let is_by_log = kind == "LogAppendTime";
            assert_eq!(told.log_append_time_ms > 0, is_by_log, "{kind}: {told:?}");
            assert!(is_by_log || told.log_append_time_ms == -1);
        }
    });
}

#[test]
fn every_producer_has_an_id_of_its_own() {
    on_one_node_and_on_three(async |mut client| {
        let (first, second) = (client.new_producer().await, client.new_producer().await);
        assert!(first.id != second.id && first.epoch == 0, "{first:?}, {second:?}");
    });
}

#[test]
fn a_partition_tells_which_producers_it_remembers() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("remembered", 1, &[]).await;
        let producer = client.new_producer().await;
        client.produce("remembered", 0, batch(producer, &["0", "1"])).await;
        let (leader, _) = client.leader("remembered", 0).await;
        let asked = TopicRequest::default()
            .with_name(topic_name("remembered"))
            .with_partition_indexes(vec![0, 9]);
        let request = DescribeProducersRequest::default().with_topics(vec![asked]);
        let told = client.ask(leader, request, 0).await.topics.remove(0).partitions;
        let known = &told[0].active_producers;
        assert_eq!((known.len(), known[0].producer_id.0), (1, producer.id));
        assert_eq!((known[0].producer_epoch, known[0].last_sequence), (0, 1));
        assert_eq!(told[1].error_code, 3, "there is no such partition");
    });
}

#[test]
fn a_follower_refuses_a_batch_and_names_the_leader_with_its_epoch_and_address() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("redirected", 1, &[]).await;
        client.write("redirected", 0, "first").await;
        let (leader, epoch) = client.leader("redirected", 0).await;
        let id = i32::try_from(leader).unwrap();
        let brokers = client.ask(leader, MetadataRequest::default(), 12).await.brokers;
        let broker = brokers.iter().find(|broker| broker.node_id.0 == id).unwrap();
        let request = produce("redirected", 0, batch(WITHOUT_SEQUENCE, &["second"]));
        for follower in (1..=client.nodes).filter(|node| *node != leader) {
            // The follower may learn of the topic later than the leader.
            client.entry_node = follower;
            client.leader("redirected", 0).await;
            let answer = client.ask(follower, request.clone(), 10).await;
            let refused = &answer.responses[0].partition_responses[0];
            let hint = &refused.current_leader;
            assert_eq!((refused.error_code, hint.leader_id.0, hint.leader_epoch), (6, id, epoch));
            let at = &answer.node_endpoints[0];
            assert_eq!((at.node_id.0, &at.host, at.port), (id, &broker.host, broker.port));
        }
        let answer = client.ask(leader, request, 10).await;
        assert_eq!(answer.responses[0].partition_responses[0].base_offset, 1);
        assert_eq!(answer.node_endpoints, []);
    });
}

#[test]
fn a_batch_that_no_consumer_can_read_is_refused_despite_its_checksum() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("malformed", 1, &[]).await;
        let mut sent = batch(WITHOUT_SEQUENCE, &["a"]).to_vec();
        sent[HEADER_LEN] += 2;
        seal(&mut sent);
        assert_eq!(client.produce("malformed", 0, sent.into()).await.error_code, 87);
        assert_eq!(end(&mut client, "malformed").await, 0);
    });
}

#[test]
fn a_producer_goes_on_in_a_topic_that_was_made_anew_and_an_earlier_batch_is_refused() {
    on_one_node_and_on_three(async |mut client| {
        client.create_topic("reborn", 1, &[]).await;
        let producer = client.new_producer().await;
        let numbered = |sequence| batch(Sequenced { sequence, ..producer }, &["a"]);
        assert_eq!(client.produce("reborn", 0, numbered(0)).await.error_code, 0);
        client.delete_topic("reborn").await;
        client.create_topic("reborn", 1, &[]).await;
        for (sequence, outcome) in [(1, (0, 0)), (1, (0, 0)), (0, (45, -1)), (2, (0, 1))] {
            let told = client.produce("reborn", 0, numbered(sequence)).await;
            assert_eq!((told.error_code, told.base_offset), outcome, "sequence {sequence}");
        }
    });
}
