//! Reads as Kafka's `read_committed` consumers do, which drop the aborted batches themselves.

use std::collections::BTreeSet;
use std::io;

use kafka_protocol::messages::fetch_request::FetchTopic;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use kafka_protocol::messages::{ApiKey, GroupId, OffsetFetchRequest, TopicName};
use kafka_protocol::protocol::StrBytes;
use waymark_proto::batch::header::{ReceivedBatch, TRANSACTIONAL};
use waymark_proto::batch::{PlainRecord, decode};

use super::super::translation::{failed, unsigned};
use super::nodes::KafkaNodes;
use super::reader::{FETCH, fetch, wanted};

const OFFSET_FETCH: i16 = 8;

/// Fetches the committed records from `position` on, and advances it. Returns them, and whether the
/// position is the high watermark.
pub(crate) async fn fetch_committed(
    nodes: &mut KafkaNodes,
    partition: u32,
    position: &mut i64,
    max_bytes: i32,
) -> io::Result<(Vec<PlainRecord>, bool)> {
    let leader = nodes.leader(partition).await?;
    let wanted = wanted(partition, unsigned(*position), leader).with_partition_max_bytes(max_bytes);
    let topic = FetchTopic::default().with_topic(nodes.topic.clone()).with_partitions(vec![wanted]);
    let request = fetch().with_isolation_level(1).with_topics(vec![topic]);
    let answer = nodes.call(leader.node, &request, FETCH).await?;
    let data = answer.responses.into_iter().flat_map(|topic| topic.partitions).next();
    let data = data.ok_or_else(|| failed("an answer without the partition"))?;
    if data.error_code != 0 {
        nodes.note_error(ApiKey::Fetch, data.error_code);
        return Err(failed(format!("the partition cannot be read: error {}", data.error_code)));
    }
    let end = data.high_watermark;
    Ok((committed_in(data, position)?, *position >= end))
}

/// A listed transaction hides its producer's batches from its first offset to the next marker.
fn committed_in(data: PartitionData, position: &mut i64) -> io::Result<Vec<PlainRecord>> {
    let (mut listed, mut rest) =
        (data.aborted_transactions.unwrap_or_default(), data.records.unwrap_or_default());
    let (mut aborted, mut records) = (BTreeSet::new(), Vec::new());
    while !rest.is_empty() {
        let from_here = rest.clone();
        let batch = ReceivedBatch::split_from(&mut rest, true)
            .map_err(|error| failed(format!("{error:?}")))?;
        let begun = listed.extract_if(.., |it| it.first_offset <= batch.last_offset());
        aborted.extend(begun.map(|it| it.producer_id.0));
        if batch.is_control() {
            aborted.remove(&batch.header.producer_id);
        } else if batch.header.attributes & TRANSACTIONAL == 0
            || !aborted.contains(&batch.header.producer_id)
        {
            let own = decode(from_here.slice(..from_here.len() - rest.len())).map_err(failed)?;
            records.extend(own.into_iter().filter(|record| record.offset >= *position));
        }
        *position = (batch.last_offset() + 1).max(*position);
    }
    Ok(records)
}

/// Asks any node for a group's offset; 0 without one.
pub(crate) async fn group_offset(
    nodes: &mut KafkaNodes,
    (group, topic, partition): (&str, &'static str, i32),
    must_be_stable: bool,
) -> io::Result<i64> {
    let wanted = OffsetFetchRequestTopics::default()
        .with_name(TopicName(StrBytes::from_static_str(topic)))
        .with_partition_indexes(vec![partition]);
    let group = OffsetFetchRequestGroup::default()
        .with_group_id(GroupId(group.to_owned().into()))
        .with_topics(Some(vec![wanted]));
    let request =
        OffsetFetchRequest::default().with_groups(vec![group]).with_require_stable(must_be_stable);
    let answer = nodes.call_any(&request, OFFSET_FETCH).await?;
    let mut all = answer.groups.iter().flat_map(|it| &it.topics).flat_map(|it| &it.partitions);
    let known = all.find(|it| it.error_code == 0).map(|it| it.committed_offset.max(0));
    known.ok_or_else(|| failed("the offset is unknown or not stable"))
}
