//! The groups of a source: the committed offsets of consumer groups, and the start offsets of share
//! groups.

use futures::future::join_all;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use kafka_protocol::messages::{
    DescribeGroupsRequest, DescribeShareGroupOffsetsRequest, FindCoordinatorRequest, GroupId,
    ListGroupsRequest, OffsetFetchRequest,
};
use kafka_protocol::protocol::StrBytes;
use waymark_client_core::TopicPartition;

use super::metadata::address_of;
use super::pool::SourceCluster;
use crate::error::{MirrorError, Result};

/// A group, as its coordinator lists it.
#[derive(Debug, Clone)]
pub(crate) struct SourceGroup {
    pub(crate) name: String,
    pub(crate) has_members: bool,
    /// A share group finishes records in any order, so it has only start offsets.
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

    /// Finds a group that no broker has listed. Only its coordinator can tell whether it is gone,
    /// hidden from the mirror's user, or on its way to another broker.
    pub(crate) async fn unlisted_group(&self, name: String, is_share: bool) -> Result<SourceGroup> {
        let request =
            FindCoordinatorRequest::default().with_key(StrBytes::from_string(name.clone()));
        let found = self.call_any(&request, 1..=3).await?;
        MirrorError::check(found.error_code, || format!("read the offsets of group {name:?}"))?;
        Ok(SourceGroup {
            name,
            has_members: false,
            is_share,
            coordinator: address_of(&found.host, found.port),
        })
    }

    async fn start_offsets(&self, id: GroupId, group: &SourceGroup) -> Result<Vec<SourceOffset>> {
        let wanted =
            DescribeShareGroupOffsetsRequestGroup::default().with_group_id(id).with_topics(None);
        let request = DescribeShareGroupOffsetsRequest::default().with_groups(vec![wanted]);
        let answer = self.call(&group.coordinator, &request, 0..=0).await?;
        let what = || format!("read the offsets of group {:?}", group.name);
        let omitted = || MirrorError::NotYet(format!("the source did not {}", what()));
        let found = answer.groups.first().ok_or_else(omitted)?;
        self.drop_if_misdirected(&group.coordinator, found.error_code);
        MirrorError::check(found.error_code, what)?;
        let mut offsets = Vec::new();
        for topic in &found.topics {
            for partition in &topic.partitions {
                MirrorError::check(partition.error_code, what)?;
                let at = TopicPartition::new(topic.topic_name.as_str(), partition.partition_index);
                offsets.push(SourceOffset { at, offset: partition.start_offset, metadata: None });
            }
        }
        Ok(offsets)
    }

    /// Returns all offsets of a group that are positions in a log.
    pub(crate) async fn committed(&self, group: &SourceGroup) -> Result<Vec<SourceOffset>> {
        let id = GroupId(StrBytes::from_string(group.name.clone()));
        let offsets = match group.is_share {
            true => self.start_offsets(id, group).await,
            false => self.consumer_offsets(id, group).await,
        };
        let mut offsets = match offsets {
            // A group of the other kind has taken the name.
            Err(error) if error.source_code() == Some(ResponseError::GroupIdNotFound) => Vec::new(),
            offsets => offsets?,
        };
        offsets.retain(|committed| committed.offset >= 0);
        Ok(offsets)
    }

    async fn consumer_offsets(
        &self,
        id: GroupId,
        group: &SourceGroup,
    ) -> Result<Vec<SourceOffset>> {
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
        Ok(offsets)
    }
}
