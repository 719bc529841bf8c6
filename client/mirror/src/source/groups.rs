//! The groups of a source, and the committed offsets of its consumer groups.

use futures::future::join_all;
use kafka_protocol::messages::{
    DescribeGroupsRequest, GroupId, ListGroupsRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::StrBytes;
use waymark_client::TopicPartition;

use super::pool::SourceCluster;
use crate::error::{MirrorError, Result};

/// A group, as its coordinator lists it.
#[derive(Debug, Clone)]
pub(crate) struct SourceGroup {
    pub(crate) name: String,
    pub(crate) has_members: bool,
    /// A share group has no offsets that could be copied: it finishes records in any order.
    pub(crate) is_share: bool,
    coordinator: String,
}

/// A committed offset at the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SourceOffset {
    pub(crate) at: TopicPartition,
    pub(crate) offset: i64,
    pub(crate) metadata: Option<String>,
}

fn has_members(state: &str) -> bool {
    !matches!(state, "Empty" | "Dead")
}

impl SourceCluster {
    /// Lists the groups of each broker of the last metadata, or says why it has not.
    pub(crate) async fn groups(&self) -> Vec<Result<Vec<SourceGroup>>> {
        let brokers = self.brokers.lock().clone();
        join_all(brokers.iter().map(|broker| self.groups_of(broker))).await
    }

    async fn groups_of(&self, broker: &str) -> Result<Vec<SourceGroup>> {
        let answer = self.call(broker, &ListGroupsRequest::default(), 2..=5).await?;
        MirrorError::check(answer.error_code, || "list its groups".to_owned())?;
        let group = |id: &GroupId, state: &str, protocol_type: &str| SourceGroup {
            name: id.to_string(),
            has_members: has_members(state),
            is_share: protocol_type == "share",
            coordinator: broker.to_owned(),
        };
        let listed = answer.groups.iter();
        if listed.clone().all(|listed| !listed.group_state.is_empty()) {
            return Ok(listed
                .map(|listed| group(&listed.group_id, &listed.group_state, &listed.protocol_type))
                .collect());
        }
        // Before Kafka 2.6 the list has no states.
        let ids = listed.map(|listed| listed.group_id.clone()).collect();
        let described =
            self.call(broker, &DescribeGroupsRequest::default().with_groups(ids), 2..=5).await?;
        let each = described.groups.iter().map(|described| {
            let what = || format!("describe group {:?}", described.group_id.as_str());
            MirrorError::check(described.error_code, what)?;
            Ok(group(&described.group_id, &described.group_state, &described.protocol_type))
        });
        each.collect()
    }

    /// Returns all committed offsets of a group that are positions in a log.
    pub(crate) async fn committed(&self, group: &SourceGroup) -> Result<Vec<SourceOffset>> {
        let id = GroupId(StrBytes::from_string(group.name.clone()));
        let request = OffsetFetchRequest::default().with_group_id(id).with_topics(None);
        let answer = self.call(&group.coordinator, &request, 5..=7).await?;
        self.drop_if_misdirected(&group.coordinator, answer.error_code);
        let what = || format!("read the offsets of group {:?}", group.name);
        MirrorError::check(answer.error_code, what)?;
        let mut offsets = Vec::new();
        for topic in &answer.topics {
            for partition in &topic.partitions {
                MirrorError::check(partition.error_code, what)?;
                offsets.push(SourceOffset {
                    at: TopicPartition::new(topic.name.as_str(), partition.partition_index),
                    offset: partition.committed_offset,
                    metadata: partition.metadata.as_ref().map(ToString::to_string),
                });
            }
        }
        offsets.retain(|committed| committed.offset >= 0);
        Ok(offsets)
    }
}
