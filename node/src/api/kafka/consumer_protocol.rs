//! Kafka's embedded consumer protocol, in which members exchange subscriptions and assignments.
//! Here the cluster assigns partitions; besides members, only tools read the encoded bytes.

use std::collections::BTreeMap;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition as NamedPartitions;
use kafka_protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicName,
};
use kafka_protocol::protocol::{Encodable as _, Message as _, StrBytes};

use super::decoding::{self, Lengths};
use crate::broker::groups::coordinator::{Assigned, MemberState};

/// The only protocol type for which the cluster assigns partitions.
pub(super) const CONSUMER: &str = "consumer";

/// Decodes the subscription that a member sends with an assignor's name.
pub(super) fn subscription(metadata: &Bytes) -> Option<ConsumerProtocolSubscription> {
    let mut metadata = metadata.clone();
    if metadata.len() < size_of::<i16>() {
        return None;
    }
    let known = ConsumerProtocolSubscription::VERSIONS;
    let version = metadata.get_i16().clamp(known.min, known.max);
    decoding::read(&mut metadata, version, Lengths::Fixed).ok()
}

/// Encodes a member's subscription as a Kafka client would.
pub(super) fn subscribed(member: &MemberState) -> Bytes {
    let names = member.subscription.names.iter();
    let topics = names.map(|name| StrBytes::from_string(name.clone())).collect();
    let said = ConsumerProtocolSubscription::default().with_topics(topics);
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    // Every library reads version 0, and encoding topic names cannot fail.
    if let Err(error) = said.encode(&mut bytes, 0) {
        tracing::error!(%error, "a subscription cannot be written");
    }
    bytes.freeze()
}

/// Encodes a member's assignment for its client library.
pub(super) fn assignment<'a>(all: impl Iterator<Item = &'a Assigned>) -> Bytes {
    let mut by_topic: BTreeMap<&str, Vec<i32>> = BTreeMap::new();
    for it in all {
        by_topic.entry(&it.topic).or_default().push(it.at.partition.0);
    }
    let topics = by_topic.into_iter().map(|(topic, partitions)| {
        let topic = TopicName(StrBytes::from_string(topic.to_owned()));
        NamedPartitions::default().with_topic(topic).with_partitions(partitions)
    });
    let given = ConsumerProtocolAssignment::default().with_assigned_partitions(topics.collect());
    let mut bytes = BytesMut::new();
    bytes.put_i16(0);
    // Every library reads version 0, and encoding an assignment in it cannot fail.
    if let Err(error) = given.encode(&mut bytes, 0) {
        tracing::error!(%error, "an assignment cannot be written");
    }
    bytes.freeze()
}
