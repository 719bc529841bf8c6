//! The stored form of a member's timeouts, and of a group's topics and their racks.

use std::collections::{BTreeMap, BTreeSet};

use waymark_proto::ids::{TopicId, TopicPartition};
use waymark_proto::stored;

use super::DecodeError;
use super::values::{topic, topic_bytes, topic_partition};
use crate::groups::assign::PartitionRacks;
use crate::groups::{Limits, TopicFacts};

pub(crate) fn stored_limits(limits: Limits) -> stored::StoredLimits {
    let Limits { session_ms, processing_ms, drain_ms } = limits;
    stored::StoredLimits { session_ms, processing_ms, drain_ms }
}

pub(crate) fn stored_topics(
    topics: &BTreeMap<TopicId, TopicFacts>,
) -> Vec<stored::StoredGroupTopic> {
    let item = |(id, facts): (&TopicId, &TopicFacts)| stored::StoredGroupTopic {
        topic_id: topic_bytes(*id),
        name: facts.name.clone(),
        partitions: facts.partitions,
    };
    topics.iter().map(item).collect()
}

pub(crate) fn limits(it: Option<stored::StoredLimits>) -> Result<Limits, DecodeError> {
    let stored::StoredLimits { session_ms, processing_ms, drain_ms } =
        it.ok_or(DecodeError::Missing("limits"))?;
    Ok(Limits { session_ms, processing_ms, drain_ms })
}

pub(crate) fn topics(
    stored: Vec<stored::StoredGroupTopic>,
) -> Result<BTreeMap<TopicId, TopicFacts>, DecodeError> {
    let item = |item: stored::StoredGroupTopic| {
        if !(0..=MOST_PARTITIONS).contains(&item.partitions) {
            return Err(DecodeError::OutOfRange("partitions of a topic"));
        }
        Ok((topic(&item.topic_id)?, TopicFacts { name: item.name, partitions: item.partitions }))
    };
    stored.into_iter().map(item).collect()
}

pub(crate) fn stored_racks(racks: &PartitionRacks) -> Vec<stored::StoredRackSet> {
    let set = |(names, partitions): (&BTreeSet<String>, &BTreeSet<TopicPartition>)| {
        let mut by_topic: BTreeMap<TopicId, Vec<i32>> = BTreeMap::new();
        for at in partitions {
            by_topic.entry(at.topic).or_default().push(at.partition.0);
        }
        let topics = by_topic.into_iter().map(|(id, partitions)| stored::stored_rack_set::Topic {
            topic_id: topic_bytes(id),
            partitions,
        });
        stored::StoredRackSet { racks: names.iter().cloned().collect(), topics: topics.collect() }
    };
    racks.iter().map(set).collect()
}

pub(crate) fn racks(stored: Vec<stored::StoredRackSet>) -> Result<PartitionRacks, DecodeError> {
    let mut racks = PartitionRacks::new();
    for set in stored {
        let partitions = racks.entry(set.racks.into_iter().collect()).or_default();
        for of_topic in set.topics {
            for number in of_topic.partitions {
                partitions.insert(topic_partition(&of_topic.topic_id, number)?);
            }
        }
    }
    Ok(racks)
}

/// Above any topic's limit. Keeps a corrupt count from making a group assign billions of
/// partitions.
const MOST_PARTITIONS: i32 = 1 << 20;
