//! An idempotent producer like Kafka's, with several batches in flight to one leader. Retries a
//! batch with the same sequence number until it learns the outcome, or concludes it from the
//! receipt of a later batch, as librdkafka does.

use std::collections::BTreeMap;
use std::io;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use kafka_protocol::indexmap::IndexMap;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{ApiKey, InitProducerIdRequest, ProduceRequest};
use kafka_protocol::records::{
    Compression, NO_PARTITION_LEADER_EPOCH, Record, RecordBatchEncoder, RecordEncodeOptions,
    TimestampType,
};
use tokio::time::{Instant, sleep, timeout};
use waymark_proto::environment::Clock as _;

use super::super::translation::{bytes_of, failed, number, unsigned};
use super::connection::KafkaConnection;
use super::nodes::KafkaNodes;
use crate::log_client::AppendResult;
use crate::net::SimClock;

const PRODUCE: i16 = 9;
const INIT_PRODUCER_ID: i16 = 4;
/// Delivery timeout, longer than any profile's outages.
const DELIVERY: Duration = Duration::from_secs(15);
const PAUSE: Duration = Duration::from_millis(50);

/// A Kafka producer's interpretation of an error code.
enum Verdict {
    Written,
    /// Written earlier, at an offset that is no longer known.
    WrittenSomewhere,
    /// Rejected permanently.
    Refused,
    /// Not written by this attempt: the leader has changed, or cannot take it now.
    Again,
    /// The outcome is unknown.
    Unknown,
    /// The previous batch is missing, or the producer is unknown.
    OutOfOrder,
}

fn verdict(code: i16) -> Verdict {
    match code {
        0 => Verdict::Written,
        46 => Verdict::WrittenSomewhere,
        10 | 32 | 76 | 87 => Verdict::Refused,
        3 | 5 | 6 | 19 | 56 => Verdict::Again,
        7 => Verdict::Unknown,
        45 | 47 | 59 => Verdict::OutOfOrder,
        _ => {
            tracing::error!(code, "no producer of Kafka can do anything with this answer");
            Verdict::Unknown
        }
    }
}

/// A pending batch with one value.
#[derive(Debug)]
struct Batch {
    value: u64,
    sequence: Option<i32>,
    /// Whether an attempt with an unknown outcome may have written the batch.
    in_doubt: bool,
    outcome: Option<AppendResult>,
}

#[derive(Debug, Clone, Copy)]
struct ProducerId {
    id: i64,
    epoch: i16,
}

#[derive(Debug, Default)]
pub(super) struct KafkaProducer {
    id: Option<ProducerId>,
    /// The next sequence, by partition.
    next: BTreeMap<u32, i32>,
}

impl KafkaProducer {
    pub(super) async fn append(
        &mut self,
        nodes: &mut KafkaNodes,
        partition: u32,
        values: &[u64],
    ) -> Vec<AppendResult> {
        let new =
            |value: &u64| Batch { value: *value, sequence: None, in_doubt: false, outcome: None };
        let mut batches: Vec<Batch> = values.iter().map(new).collect();
        let until = Instant::now() + DELIVERY;
        while batches.iter().any(|batch| batch.outcome.is_none()) && Instant::now() < until {
            if self.id.is_none() {
                begin_anew(&mut batches, nodes.attempt).await;
            }
            if self.attempt(nodes, partition, &mut batches).await.is_err() {
                sleep(PAUSE).await;
            }
        }
        if batches.iter().any(|batch| batch.outcome.is_none()) {
            self.id = None;
            begin_anew(&mut batches, nodes.attempt).await;
        }
        batches.iter().map(|batch| batch.outcome.unwrap_or(AppendResult::Refused)).collect()
    }

    /// Sends all pending batches and processes the responses.
    async fn attempt(
        &mut self,
        nodes: &mut KafkaNodes,
        partition: u32,
        batches: &mut [Batch],
    ) -> io::Result<()> {
        let leader = nodes.leader(partition).await?;
        let id = self.id(nodes).await?;
        let mut connection = nodes.take(leader.node).await?;
        let mut open: Vec<&mut Batch> =
            batches.iter_mut().filter(|batch| batch.outcome.is_none()).collect();
        let next = self.next.entry(partition).or_default();
        for batch in &mut open {
            batch.sequence.get_or_insert_with(|| {
                *next += 1;
                *next - 1
            });
        }
        let patience = 2 * nodes.attempt;
        let exchanged = exchange(nodes, &mut connection, partition, id, &mut open);
        let has_lost_its_place = timeout(patience, exchanged).await;
        // A refused batch leaves a gap, even if the answers after it never come.
        if open.iter().any(|batch| batch.outcome == Some(AppendResult::Refused)) {
            self.id = None;
        }
        // Any batch without a response may have been written.
        let Ok(Ok(has_lost_its_place)) = has_lost_its_place else {
            open.iter_mut()
                .filter(|batch| batch.outcome.is_none())
                .for_each(|batch| batch.in_doubt = true);
            nodes.note_broken(leader.node);
            return Err(failed("the connection broke"));
        };
        nodes.put_back(leader.node, connection);
        if has_lost_its_place {
            self.id = None;
        }
        let is_done = open.iter().all(|batch| batch.outcome.is_some());
        if is_done { Ok(()) } else { Err(failed("not all of it was taken")) }
    }

    async fn id(&mut self, nodes: &mut KafkaNodes) -> io::Result<ProducerId> {
        if let Some(id) = self.id {
            return Ok(id);
        }
        let request = InitProducerIdRequest::default().with_transactional_id(None);
        let answer = nodes.call_any(&request, INIT_PRODUCER_ID).await?;
        if answer.error_code != 0 {
            return Err(failed(format!("no producer id: error {}", answer.error_code)));
        }
        self.next.clear();
        let id = ProducerId { id: answer.producer_id.0, epoch: answer.producer_epoch };
        Ok(*self.id.insert(id))
    }
}

/// Prepares for a new producer id, under which retries are not deduplicated. Batches in doubt must
/// not be resent, and later batches must wait until those can no longer arrive.
async fn begin_anew(batches: &mut [Batch], attempt: Duration) {
    let open = || batches.iter().filter(|batch| batch.outcome.is_none());
    if open().any(|batch| batch.in_doubt) {
        sleep(2 * attempt).await;
    }
    for batch in batches.iter_mut().filter(|batch| batch.outcome.is_none()) {
        batch.sequence = None;
        batch.outcome = batch.in_doubt.then_some(AppendResult::Unknown);
    }
}

/// Pipelines the batches and reads the responses. Returns whether the producer needs a new id.
async fn exchange(
    nodes: &mut KafkaNodes,
    connection: &mut KafkaConnection,
    partition: u32,
    id: ProducerId,
    open: &mut [&mut Batch],
) -> io::Result<bool> {
    for batch in open.iter() {
        let records = encoded(batch.value, id, batch.sequence.unwrap_or_default())?;
        let request = produce_request(nodes, partition, records)?;
        connection.send(&request, PRODUCE).await?;
    }
    let (mut has_lost_its_place, mut waits) = (false, false);
    for answered in 0..open.len() {
        let (earlier, rest) = open.split_at_mut(answered);
        let batch = &mut rest[0];
        let answer = connection.answer::<ProduceRequest>(PRODUCE).await?;
        let told = answer.responses.first().and_then(|topic| topic.partition_responses.first());
        let told = told.ok_or_else(|| failed("an answer without the partition"))?;
        nodes.note_error(ApiKey::Produce, told.error_code);
        let (code, sequence, why) = (told.error_code, batch.sequence, &told.error_message);
        tracing::debug!(id.id, partition, sequence, code, ?why, "a node answered a batch");
        match verdict(told.error_code) {
            Verdict::Written => {
                batch.outcome = Some(AppendResult::At(unsigned(told.base_offset)));
                take_for_stored(earlier);
            }
            Verdict::WrittenSomewhere => {
                batch.outcome = Some(AppendResult::Stored);
                take_for_stored(earlier);
            }
            Verdict::Refused => {
                batch.outcome = Some(AppendResult::Refused);
                has_lost_its_place = true;
            }
            Verdict::Again => waits = true,
            Verdict::Unknown => (batch.in_doubt, waits) = (true, true),
            // An earlier batch left the gap. If it will be retried, that closes the gap.
            Verdict::OutOfOrder if waits || has_lost_its_place => {}
            // Real producers lose the record here, or stop for good.
            Verdict::OutOfOrder => {
                tracing::error!(id.id, code, sequence, "a producer cannot go on with its sequence");
                has_lost_its_place = true;
            }
        }
    }
    Ok(has_lost_its_place)
}

fn produce_request(
    nodes: &KafkaNodes,
    partition: u32,
    records: Bytes,
) -> io::Result<ProduceRequest> {
    let data =
        PartitionProduceData::default().with_index(number(partition)).with_records(Some(records));
    let data =
        TopicProduceData::default().with_name(nodes.topic.clone()).with_partition_data(vec![data]);
    Ok(ProduceRequest::default()
        .with_transactional_id(None)
        .with_acks(-1)
        .with_timeout_ms(i32::try_from(nodes.attempt.as_millis()).map_err(failed)?)
        .with_topic_data(vec![data]))
}

/// Sends the first batch of a producer with this id. Returns its offset and its value, or the code
/// of a final refusal.
pub(crate) async fn first_batch_of(
    nodes: &mut KafkaNodes,
    id: i64,
) -> io::Result<Result<(i64, Bytes), i16>> {
    let request = produce_request(nodes, 0, encoded(1, ProducerId { id, epoch: 0 }, 0)?)?;
    let leader = nodes.leader(0).await?;
    let answer = nodes.call(leader.node, &request, PRODUCE).await?;
    let told = answer.responses.first().and_then(|topic| topic.partition_responses.first());
    let told = told.ok_or_else(|| failed("an answer without the partition"))?;
    nodes.note_error(ApiKey::Produce, told.error_code);
    match verdict(told.error_code) {
        Verdict::Written => Ok(Ok((told.base_offset, bytes_of(1).into()))),
        Verdict::Again | Verdict::Unknown => Err(failed("the batch must go again")),
        _ => Ok(Err(told.error_code)),
    }
}

/// Gives up the retries of batches before one that is stored, whatever they were told.
fn take_for_stored(earlier: &mut [&mut Batch]) {
    for batch in earlier {
        batch.outcome.get_or_insert(AppendResult::Stored);
    }
}

/// Encodes a batch of one record without using the product's code.
fn encoded(value: u64, id: ProducerId, sequence: i32) -> io::Result<Bytes> {
    let record = Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
        producer_id: id.id,
        producer_epoch: id.epoch,
        timestamp_type: TimestampType::Creation,
        offset: 0,
        sequence,
        timestamp: SimClock::default().now_ms(),
        key: None,
        value: Some(bytes_of(value).into()),
        headers: IndexMap::new(),
    };
    let options = RecordEncodeOptions { version: 2, compression: Compression::None };
    let mut batch = BytesMut::new();
    RecordBatchEncoder::encode(&mut batch, [&record], &options).map_err(failed)?;
    Ok(batch.freeze())
}
