//! Fuzz targets: any client input is parsed or refused with a message, and never causes a panic.

use prost::Message;
use tokio::time::Instant;
use waymark_fake_broker::orders;
use waymark_fuzzing::check;
use waymark_node_broker::admin::Topic;
use waymark_node_broker::groups::coordinator::Actor;
use waymark_proto::ids::{PartitionId, TopicId, TopicPartition};
use waymark_proto::v1;

use super::{fetch, groups, offsets, produce, records, shares, topics};

const AT: TopicPartition = TopicPartition { topic: TopicId([7; 16]), partition: PartitionId(3) };

/// Decodes a message and runs a conversion on it.
fn read<M: Message + Default, T>(bytes: &[u8], made: impl Fn(M) -> T) {
    if let Ok(message) = M::decode(bytes) {
        let _ = made(message);
    }
}

#[test]
fn no_record_and_no_fetch_makes_a_node_panic() {
    // The clock's value does not affect the outcome.
    let deadline = Instant::now();
    check!().for_each(|bytes: &[u8]| {
        read(bytes, |message: v1::ProduceRequest| produce::request_timeout(&message));
        read(bytes, |batch| produce::append(batch, deadline).map(drop));
        read(bytes, |message: v1::InitProducerRequest| produce::init_producer(&message));
        read(bytes, |message: v1::AppendRequest| records::append_head(&message));
        read(bytes, |message: v1::ProducerRef| records::producer(Some(&message)).map(drop));
        read(bytes, |message: v1::LogRecord| records::plain(&message, 1).map(drop));
        read(bytes, |message: v1::FetchRequest| fetch::request_limits(&message).map(drop));
        read(bytes, |message: v1::FetchControl| fetch::stream_limits(&message).map(drop));
        read(bytes, |message: v1::FetchPosition| fetch::position(&message).map(drop));
        read(bytes, |message| fetch::control(message).map(drop));
        read(bytes, |message: v1::Consistency| fetch::consistency(Some(&message)));
    });
}

#[test]
fn no_offset_and_no_member_makes_a_node_panic() {
    check!().for_each(|bytes: &[u8]| {
        read(bytes, |message: v1::OffsetQuery| offsets::offset_spec(&message).map(drop));
        read(bytes, |message: v1::CommitOffsetsRequest| offsets::commit_head(&message));
        read(bytes, |message: v1::CommitOffsetsRequest| {
            offsets::commit(&message, Vec::new(), Actor::default())
        });
        read(bytes, |message: v1::OffsetCommit| offsets::commit_item(AT, &message).map(drop));
        read(bytes, |message| groups::update(message, Vec::new(), Actor::default()).map(drop));
        read(bytes, |message| shares::heartbeat(message, Actor::default()).map(drop));
        read(bytes, |message: v1::ReceiveRequest| shares::receive_limits(&message));
        read(bytes, |settlement| shares::acknowledged_ranges(&[settlement]));
        read(bytes, |message: v1::RedriveRequest| shares::redrive_offsets(&message.offsets));
        read(bytes, shares::config_change);
    });
}

#[test]
fn no_topic_and_no_setting_makes_a_node_panic() {
    let lists = [("cleanup.policy".to_owned(), "delete".to_owned())];
    let topic = Topic { configs: lists.into(), ..orders() };
    check!().for_each(|bytes: &[u8]| {
        read(bytes, |new| topics::new_topic(new).map(drop));
        read(bytes, |wanted: v1::ConfigChange| topics::config_op(&wanted, &topic));
        if let Ok(text) = std::str::from_utf8(bytes) {
            let _ = topics::page_after(text);
            let _ = topics::config_entries(&topic, &[text.to_owned()]);
        }
    });
}
