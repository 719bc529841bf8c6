//! Kafka's embedded consumer protocol, in which members exchange subscriptions and assignments.

use std::collections::BTreeMap;
use waymark_kafka_decoding::{self as decoding, Lengths};

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition as NamedPartitions;
use kafka_protocol::messages::{
    ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicName,
};
use kafka_protocol::protocol::{Encodable as _, Message as _, StrBytes};
use waymark_node_broker::groups::coordinator::{Assigned, MemberState};

/// The only protocol type for which the cluster assigns partitions.
pub(super) const CONSUMER: &str = "consumer";

/// Decodes the subscription that a member sends with an assignor's name. Kafka's brokers never read
/// it, so some clients claim a newer version than they write: the missing fields take their
/// defaults.
pub(super) fn subscription(metadata: &Bytes) -> Option<ConsumerProtocolSubscription> {
    let mut metadata = metadata.clone();
    if metadata.len() < size_of::<i16>() {
        return None;
    }
    let known = ConsumerProtocolSubscription::VERSIONS;
    let version = metadata.get_i16().clamp(known.min, known.max);
    let read = |version| {
        let mut rest = metadata.clone();
        Some((decoding::read(&mut rest, version, Lengths::Fixed).ok()?, rest))
    };
    // A field that is there but damaged must not be skipped: it may list owned partitions.
    let older = || (known.min..version).filter_map(read).find(|(_, rest)| rest.is_empty());
    read(version).or_else(older).map(|(subscription, _)| subscription)
}

/// Returns the partitions in an assignment that a member has computed; none if it has another form.
pub(super) fn assigned_partitions(assignment: &Bytes) -> Vec<(String, Vec<i32>)> {
    // All versions have the same fields.
    let mut fields = assignment.slice(assignment.len().min(size_of::<i16>())..);
    let read = decoding::read::<ConsumerProtocolAssignment>(&mut fields, 0, Lengths::Fixed);
    let topics = read.unwrap_or_default().assigned_partitions.into_iter();
    let topics = topics.filter(|named| !named.partitions.is_empty());
    topics.map(|named| (named.topic.to_string(), named.partitions)).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_subscription_that_ends_before_the_fields_of_its_version_is_read() {
        let of_kafka_go = b"\0\x01\0\0\0\x01\0\x01t\xff\xff\xff\xff";
        let read = subscription(&Bytes::from_static(of_kafka_go)).unwrap();
        assert_eq!((&*read.topics[0], read.owned_partitions.len()), ("t", 0));
        let cut_within_a_field = [&of_kafka_go[..], b"\0\0\0\x01\0"].concat();
        assert_eq!(subscription(&cut_within_a_field.into()), None);
    }
}
