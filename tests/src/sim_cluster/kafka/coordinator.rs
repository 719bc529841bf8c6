//! Coordinator lookup, and coordinator requests that need no group membership.

use std::collections::BTreeMap;
use std::io;

use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetFetchRequest};
use kafka_protocol::protocol::StrBytes;

use super::super::translation::{failed, number};
use super::nodes::{KafkaNodes, topic};

const FIND_COORDINATOR: i16 = 4;
const OFFSET_FETCH: i16 = 8;

/// Finds a group's coordinator.
pub(super) async fn coordinator(nodes: &mut KafkaNodes, group: &str) -> io::Result<u32> {
    let name = StrBytes::from_string(group.to_owned());
    let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![name]);
    let found = nodes.call_any(&request, FIND_COORDINATOR).await?;
    let found = found.coordinators.first().map_or(-1, |coordinator| coordinator.node_id.0);
    u32::try_from(found).map_err(|_| failed("nobody coordinates it"))
}

/// Fetches a group's committed offsets. Omits partitions that have none.
pub(super) async fn committed(
    nodes: &mut KafkaNodes,
    coordinator: u32,
    group: &str,
    partitions: &[u32],
) -> io::Result<BTreeMap<u32, u64>> {
    let wanted = OffsetFetchRequestTopics::default()
        .with_name(topic())
        .with_partition_indexes(partitions.iter().copied().map(number).collect());
    let wanted = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(StrBytes::from_string(group.to_owned())))
        .with_topics(Some(vec![wanted]));
    let request = OffsetFetchRequest::default().with_groups(vec![wanted]);
    let answer = nodes.call(coordinator, &request, OFFSET_FETCH).await?;
    let told = answer.groups.iter().flat_map(|group| &group.topics);
    let mut offsets = BTreeMap::new();
    let mut heard = 0;
    for told in told.flat_map(|topic| &topic.partitions) {
        if told.error_code != 0 {
            return Err(failed(format!("the offset is not told: error {}", told.error_code)));
        }
        heard += 1;
        let partition = u32::try_from(told.partition_index).map_err(failed)?;
        offsets.extend(u64::try_from(told.committed_offset).ok().map(|offset| (partition, offset)));
    }
    match heard == partitions.len() {
        true => Ok(offsets),
        false => Err(failed("an answer without a partition")),
    }
}
