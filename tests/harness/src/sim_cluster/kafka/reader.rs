//! A reader like Kafka's: fetches from each leader with the known leader epoch, and resets to the
//! log start when its offset is out of range.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{ApiKey, BrokerId, FetchRequest, FetchResponse, ListOffsetsRequest};
use tokio::time::timeout;
use waymark_proto::batch::decode;
use waymark_proto::batch::header::{ReceivedBatch, last_leader_epoch};

use super::super::translation::{failed, number, unsigned};
use super::connection::KafkaConnection;
use super::nodes::{KafkaNodes, Leader};
use super::read_epochs::confirm_position;
use crate::log_client::Read;

pub(super) const FETCH: i16 = 12;
const LIST_OFFSETS: i16 = 7;
pub(super) const OUT_OF_RANGE: i16 = 1;
/// How long a leader waits for the next record, ms.
const WAIT_MS: i32 = 100;
const BYTES: i32 = 1 << 20;
/// Kafka's special timestamps for the end and start of a log.
pub(super) const END: i64 = -1;
pub(super) const START: i64 = -2;

/// The next offset to read, by partition.
pub(super) type Positions = BTreeMap<u32, u64>;

/// One leader's fetch result.
struct Answered {
    node: u32,
    answer: io::Result<(KafkaConnection, FetchResponse)>,
}

/// Fetches records from `positions` and advances them.
pub(super) async fn follow(
    nodes: &mut KafkaNodes,
    positions: &mut Positions,
) -> io::Result<Vec<Read>> {
    // The leaders that the client knows serve it even if nobody tells it of the others.
    drop(nodes.refresh_if_due().await);
    let mut by_leader: BTreeMap<u32, BTreeMap<i32, FetchPartition>> = BTreeMap::new();
    for (partition, offset) in &*positions {
        let Some(leader) = nodes.cached_leader(*partition) else { continue };
        if !confirm_position(nodes, *partition, *offset, leader).await {
            continue;
        }
        let wanted = wanted(*partition, *offset, leader);
        by_leader.entry(leader.node).or_default().insert(wanted.partition, wanted);
    }
    let mut asking = Vec::new();
    for (node, partitions) in by_leader {
        if let Ok(connection) = nodes.take(node).await {
            asking.push(ask(connection, node, partitions, nodes.attempt));
        }
    }
    let mut read = Vec::new();
    for Answered { node, answer } in join_all(asking).await {
        let Ok((connection, answer)) = answer else {
            nodes.note_broken(node);
            continue;
        };
        nodes.put_back(node, connection);
        for data in answer.responses.into_iter().flat_map(|topic| topic.partitions) {
            read.extend(apply_response(nodes, positions, data).await?);
        }
    }
    Ok(read)
}

async fn ask(
    mut connection: KafkaConnection,
    node: u32,
    partitions: BTreeMap<i32, FetchPartition>,
    patience: Duration,
) -> Answered {
    let request = connection.session.request(partitions, fetch());
    let answer = timeout(patience, connection.call(&request, FETCH)).await;
    let answer = answer.map_err(failed).flatten();
    let answer = answer.inspect(|answer| connection.session.note_response(answer));
    Answered { node, answer: answer.map(|answer| (connection, answer)) }
}

/// Handles one partition's fetch response and returns the records from the reader's position on.
async fn apply_response(
    nodes: &mut KafkaNodes,
    positions: &mut Positions,
    data: PartitionData,
) -> io::Result<Vec<Read>> {
    let partition = u32::try_from(data.partition_index).map_err(failed)?;
    let position = positions.entry(partition).or_default();
    match data.error_code {
        0 => {}
        OUT_OF_RANGE => {
            let Ok(start) = list_offset(nodes, partition, START).await else { return Ok(vec![]) };
            if start <= *position {
                tracing::error!(partition, position, start, "a reader was sent back");
            }
            *position = start;
            return Ok(Vec::new());
        }
        code => {
            nodes.note_error(ApiKey::Fetch, code);
            return Ok(Vec::new());
        }
    }
    let mut batches = data.records.unwrap_or_default();
    let records = records(batches.clone(), *position)?;
    // Clients go on behind the last offset of a batch, whichever of its records are left.
    let epoch = last_leader_epoch(&batches);
    while !batches.is_empty() {
        let batch = ReceivedBatch::split_from(&mut batches, false).map_err(failed)?;
        *position = unsigned(batch.last_offset() + 1).max(*position);
    }
    if let Some(epoch) = epoch {
        nodes.read_epochs.note(partition, *position, epoch);
    }
    Ok(records.into_iter().map(|(offset, value)| Read { partition, offset, value }).collect())
}

/// Fetches a partition from `offset`. Returns `None` if the offset is out of range.
pub(super) async fn read_from(
    nodes: &mut KafkaNodes,
    partition: u32,
    offset: u64,
) -> io::Result<Option<Vec<(u64, u64)>>> {
    let leader = nodes.leader(partition).await?;
    let wanted = vec![wanted(partition, offset, leader)];
    let wanted = FetchTopic::default().with_topic(nodes.topic.clone()).with_partitions(wanted);
    let request = fetch().with_topics(vec![wanted]);
    let answer = nodes.call(leader.node, &request, FETCH).await?;
    let data = answer.responses.into_iter().flat_map(|topic| topic.partitions).next();
    let data = data.ok_or_else(|| failed("an answer without the partition"))?;
    match data.error_code {
        0 => records(data.records.unwrap_or_default(), offset).map(Some),
        OUT_OF_RANGE => Ok(None),
        code => {
            nodes.note_error(ApiKey::Fetch, code);
            Err(failed(format!("the partition cannot be read: error {code}")))
        }
    }
}

/// Returns a partition's start or end offset.
pub(super) async fn list_offset(
    nodes: &mut KafkaNodes,
    partition: u32,
    which: i64,
) -> io::Result<u64> {
    let leader = nodes.leader(partition).await?;
    let wanted = ListOffsetsPartition::default()
        .with_partition_index(number(partition))
        .with_current_leader_epoch(leader.epoch)
        .with_timestamp(which);
    let wanted =
        ListOffsetsTopic::default().with_name(nodes.topic.clone()).with_partitions(vec![wanted]);
    let request =
        ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![wanted]);
    let answer = nodes.call(leader.node, &request, LIST_OFFSETS).await?;
    let told = answer.topics.iter().flat_map(|topic| &topic.partitions).next();
    let told = told.ok_or_else(|| failed("an answer without the partition"))?;
    nodes.note_error(ApiKey::ListOffsets, told.error_code);
    match told.error_code {
        0 => Ok(unsigned(told.offset)),
        code => Err(failed(format!("the offset is not told: error {code}"))),
    }
}

pub(super) fn wanted(partition: u32, offset: u64, leader: Leader) -> FetchPartition {
    FetchPartition::default()
        .with_partition(number(partition))
        .with_current_leader_epoch(leader.epoch)
        .with_fetch_offset(i64::try_from(offset).unwrap_or(i64::MAX))
        .with_partition_max_bytes(BYTES)
}

pub(super) fn fetch() -> FetchRequest {
    FetchRequest::default()
        .with_replica_id(BrokerId(-1))
        .with_max_wait_ms(WAIT_MS)
        .with_min_bytes(1)
        .with_max_bytes(BYTES)
        .with_session_epoch(-1)
}

/// Decodes the offsets and values at or after `from`. The first batch may start earlier.
fn records(batches: Bytes, from: u64) -> io::Result<Vec<(u64, u64)>> {
    let records = decode(batches);
    let records = records.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))?;
    let records = records.into_iter().map(|record| {
        let value = record.value.as_deref().and_then(|bytes| bytes.first_chunk());
        (unsigned(record.offset), value.map_or(u64::MAX, |bytes| u64::from_be_bytes(*bytes)))
    });
    Ok(records.filter(|(offset, _)| *offset >= from).collect())
}
