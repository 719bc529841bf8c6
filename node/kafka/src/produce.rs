//! Produce: submits each partition's batch to the broker, in the connection's request
//! order. Every non-zero `acks` waits for a quorum of disks; 0 means that the client expects no
//! response.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::join_all;
use kafka_protocol::messages::produce_request::TopicProduceData;
use kafka_protocol::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
    TopicProduceResponse,
};
use kafka_protocol::messages::{ProduceRequest, ProduceResponse, TopicName, TransactionalId};
use kafka_protocol::protocol::StrBytes;
use tokio::time::{Duration, Instant, timeout_at};
use uuid::Uuid;
use waymark_node_broker::access::Rate;
use waymark_node_broker::logs::PreparedWrite;
use waymark_node_broker::logs::{Append, AppendReceipt, Appending};
use waymark_node_state::batch::BatchHeader;
use waymark_proto::batch::Compression;
use waymark_proto::batch::header::{
    CODEC_BITS, LENGTH_EXCLUDES, LOG_APPEND_TIME, MAGIC, TRANSACTIONAL, checksum, field, seal,
};
use waymark_proto::failure::{Failure, FailureCode, Result};
use waymark_proto::ids::{NodeId, PartitionId, TopicId, TopicPartition};

use super::error_codes::{
    Family, INVALID_RECORD, INVALID_REQUEST, INVALID_REQUIRED_ACKS, KAFKA_STORAGE_ERROR, NONE,
    NOT_LEADER_OR_FOLLOWER, UNKNOWN_TOPIC_ID, UNSUPPORTED_COMPRESSION_TYPE, code_of, message_of,
};
use super::metadata::broker;
use super::pipelined_batches::BatchLink;
use super::response::{Response, encoded};
use super::topic_names::from_uuid;
use super::transactions::{WITHIN, producer};
use super::{Answering, KafkaService, Unanswerable, deadline};

/// First version whose clients retry after `KAFKA_STORAGE_ERROR`.
const STORAGE_ERROR: i16 = 4;
/// First version that supports zstd.
const ZSTD: i16 = 7;
/// First version with leader hints.
const HINTS: i16 = 10;
/// First version that adds its partitions to the transaction by itself.
const ADDS_PARTITIONS: i16 = 12;
/// First version that addresses topics by id.
const BY_ID: i16 = 13;

/// A batch that waits for room is offered again this often, since a leader that has lost its quorum
/// never frees any.
const LEADERSHIP_CHECK: Duration = Duration::from_millis(500);

/// What the transactional batches of a request need, by partition.
type PreparedWrites = BTreeMap<TopicPartition, Result<PreparedWrite>>;

/// One partition's batch, either submitted to the broker or refused.
struct SubmittedBatch {
    index: i32,
    appending: Result<Appending, Box<PartitionProduceResponse>>,
    link: Option<BatchLink>,
}

impl SubmittedBatch {
    async fn outcome(self, version: i16) -> PartitionProduceResponse {
        let mut may_start_later = false;
        let answer = match self.appending {
            Ok(appending) => match appending.await {
                Ok(receipt) => appended(self.index, &receipt),
                Err(failure) => {
                    may_start_later = failure.retry_after_ms > 0;
                    failed(self.index, &failure, version)
                }
            },
            Err(refused) => *refused,
        };
        let Some(link) = self.link else { return answer };
        let code = link.resolve(answer.error_code, may_start_later).await;
        if code == answer.error_code {
            return answer;
        }
        let why = StrBytes::from_static_str("send the batch again after the batches before it");
        answer.with_error_code(code).with_error_message(Some(why))
    }
}

/// Returns the outcomes of batches. Waits for one after the other, since thousands that wait at
/// once each need a timer and a waker. After a failure the rest wait at once: each may be slow.
async fn in_order(batches: Vec<SubmittedBatch>, version: i16) -> Vec<PartitionProduceResponse> {
    let mut answers: Vec<PartitionProduceResponse> = Vec::with_capacity(batches.len());
    let mut outcomes = batches.into_iter().map(|batch| batch.outcome(version));
    while answers.last().is_none_or(|last| last.error_code == NONE)
        && let Some(outcome) = outcomes.next()
    {
        answers.push(outcome.await);
    }
    answers.extend(join_all(outcomes).await);
    answers
}

impl KafkaService {
    /// Submits all batches in order. The response is ready once every batch has an outcome.
    pub(super) async fn produce(
        &self,
        asked: ProduceRequest,
        version: i16,
    ) -> Result<Answering, Unanswerable> {
        // As in Kafka, only a batch's own flag makes it transactional, not the request's id.
        let ProduceRequest { acks, timeout_ms, topic_data, transactional_id, .. } = asked;
        let whole = (!(-1..=1).contains(&acks)).then_some(INVALID_REQUIRED_ACKS);
        let batches = topic_data.iter().flat_map(|topic| &topic.partition_data);
        let bytes = batches.filter_map(|data| data.records.as_ref().map(Bytes::len)).sum();
        let answer = ProduceResponse::default()
            .with_throttle_time_ms(self.charge_bytes(Rate::Produce, bytes));
        let deadline = deadline(timeout_ms);
        let mut ids = Vec::with_capacity(topic_data.len());
        for topic in &topic_data {
            ids.push(match from_uuid(topic.topic_id).filter(|_| version >= BY_ID) {
                Some(id) => Ok(id),
                None => self.names.id(&self.guard, &topic.name).await,
            });
        }
        let of_request = transactional_id.filter(|_| whole.is_none());
        let writes = self.prepared_writes(of_request, &topic_data, &ids, version, deadline).await;
        let mut topics = Vec::with_capacity(topic_data.len());
        for (topic, id) in topic_data.into_iter().zip(ids) {
            let mut submitted = Vec::with_capacity(topic.partition_data.len());
            for data in topic.partition_data {
                let (index, batch) = (data.index, data.records.unwrap_or_default());
                let link =
                    self.connection.batches.link((&topic.name, topic.topic_id), index, &batch);
                let appending = match (whole, &id) {
                    (Some(code), _) => Err(refusal(index, code)),
                    (None, Err(failure)) => Err(failed(index, failure, version)),
                    (None, Ok(topic)) => {
                        let append = Append {
                            at: TopicPartition { topic: *topic, partition: PartitionId(index) },
                            leader_epoch: None,
                            expected_base_offset: None,
                            deadline,
                            batch,
                            sequence_rule: link
                                .as_ref()
                                .map(BatchLink::sequence_rule)
                                .unwrap_or_default(),
                            transaction: None,
                        };
                        self.hand_over(append, &writes, version).await
                    }
                };
                submitted.push(SubmittedBatch {
                    index,
                    appending: appending.map_err(Box::new),
                    link,
                });
            }
            topics.push((topic.name, topic.topic_id, submitted));
        }
        let this = self.clone();
        Ok(async move { this.outcomes(answer, topics, acks, version).await }.boxed())
    }

    /// Ties the transactional batches of a request to their transaction, with one question to its
    /// coordinator. The connection reads no request meanwhile, so no later batch overtakes them.
    async fn prepared_writes(
        &self,
        id: Option<TransactionalId>,
        topics: &[TopicProduceData],
        ids: &[Result<TopicId>],
        version: i16,
        deadline: Instant,
    ) -> PreparedWrites {
        let Some(id) = id else { return PreparedWrites::new() };
        let (mut first, mut partitions) = (None, Vec::new());
        for (data, topic) in topics.iter().zip(ids) {
            for it in &data.partition_data {
                let batch = it.records.as_deref().filter(|it| attributes(it) & TRANSACTIONAL != 0);
                let sequence = batch.and_then(BatchHeader::read).and_then(|header| header.sequence);
                let (Some(sequence), Ok(topic)) = (sequence, topic) else { continue };
                first.get_or_insert(sequence);
                partitions.push(TopicPartition { topic: *topic, partition: PartitionId(it.index) });
            }
        }
        let Some(first) = first else { return PreparedWrites::new() };
        let producer = producer(&id, first.producer_id.into(), first.epoch);
        let deadline = deadline.min(Instant::now() + WITHIN);
        let writes = self
            .admin()
            .prepare_writes(&producer, &partitions, version >= ADDS_PARTITIONS, deadline)
            .await;
        partitions.into_iter().zip(writes).collect()
    }

    /// Waits for the outcome of every batch, and builds the response if the client expects one.
    async fn outcomes(
        &self,
        mut answer: ProduceResponse,
        topics: Vec<(TopicName, Uuid, Vec<SubmittedBatch>)>,
        acks: i16,
        version: i16,
    ) -> Result<Option<Response>, Unanswerable> {
        for (name, topic_id, submitted) in topics {
            let partitions = in_order(submitted, version).await;
            let topic = TopicProduceResponse::default().with_name(name).with_topic_id(topic_id);
            answer.responses.push(topic.with_partition_responses(partitions));
        }
        let all = || answer.responses.iter().flat_map(|topic| &topic.partition_responses);
        if acks == 0 {
            // Closing the connection is the only way to report a failure.
            let failed = all().find(|partition| partition.error_code != NONE);
            let why = |refused: &PartitionProduceResponse| {
                Unanswerable::NotNow(format!(
                    "a batch sent with acks=0 was refused: error {}",
                    refused.error_code
                ))
            };
            return failed.map_or(Ok(None), |partition| Err(why(partition)));
        }
        let leaders = all().map(|partition| {
            NodeId(u32::try_from(partition.current_leader.leader_id.0).unwrap_or(0))
        });
        let endpoints = self.endpoints(leaders.collect());
        encoded(&answer.with_node_endpoints(endpoints), version).map(Some)
    }

    #[allow(clippy::result_large_err, reason = "a refusal is the response itself")]
    async fn hand_over(
        &self,
        mut append: Append,
        writes: &PreparedWrites,
        version: i16,
    ) -> Result<Appending, PartitionProduceResponse> {
        append.batch = without_append_time(append.batch);
        let (index, batch) = (append.at.partition.0, &append.batch);
        if batch.len() < field::ATTRIBUTES.end || !is_one_batch(batch) {
            return Err(refusal(index, INVALID_RECORD));
        }
        if attributes(batch) & TRANSACTIONAL != 0 {
            let write = writes.get(&append.at).ok_or_else(|| refusal(index, INVALID_REQUEST))?;
            let refused =
                |failure| failed_as(Family::TransactionalProduce, index, failure, version);
            append.transaction = Some(write.as_ref().map_err(refused)?.clone());
        }
        if version < ZSTD && is_zstd(batch) {
            return Err(refusal(index, UNSUPPORTED_COMPRESSION_TYPE));
        }
        self.append_when_room(append).await.map_err(|failure| failed(index, &failure, version))
    }

    /// Waits for room until the deadline, and for the end of one planned move of the leadership or
    /// of the partition. The connection reads no request meanwhile, so no later batch overtakes
    /// this one.
    async fn append_when_room(&self, append: Append) -> Result<Appending> {
        let logs = self.logs();
        let mut has_moved = false;
        loop {
            let overloaded = match logs.append(append.clone()) {
                Err(failure) if failure.code == FailureCode::Overloaded => failure,
                Err(failure) if lacks_leader_hint(&failure) && !has_moved => {
                    has_moved =
                        timeout_at(append.deadline, logs.until_moved(append.at)).await == Ok(true);
                    if has_moved {
                        continue;
                    }
                    return Err(failure);
                }
                other => return other,
            };
            let again = append.deadline.min(Instant::now() + LEADERSHIP_CHECK);
            let room = timeout_at(again, logs.until_room(append.batch.len())).await;
            if room.is_err() && again == append.deadline {
                return Err(overloaded);
            }
        }
    }

    /// Returns the leaders named in a response as Metadata describes them, rack included. Java's
    /// consumer would otherwise count one node as two, and discard all that it fetches there.
    pub(super) fn endpoints(&self, mut leaders: Vec<NodeId>) -> Vec<NodeEndpoint> {
        leaders.sort_unstable();
        leaders.dedup();
        let known = leaders.iter().filter_map(|node| Some((node, self.listener.address(*node)?)));
        let endpoint = known.map(|(node, at)| {
            let rack = self.listener.directory.info(*node, |info| info.rack.clone());
            NodeEndpoint::default()
                .with_node_id(broker(*node))
                .with_host(StrBytes::from_string(at.host))
                .with_port(at.port)
                .with_rack(rack.filter(|rack| !rack.is_empty()).map(StrBytes::from_string))
        });
        endpoint.collect()
    }
}

/// Returns whether a failure leaves the client without a node to try next. No client changes nodes
/// for a hint without an epoch.
fn lacks_leader_hint(failure: &Failure) -> bool {
    match failure.code {
        FailureCode::NoLeader => failure.leader.is_none(),
        FailureCode::NotLeader => failure.leader.as_ref().is_none_or(|hint| hint.leader_epoch == 0),
        _ => false,
    }
}

/// Whether `batch` is a single batch in the current format. Checked separately because clients
/// retry corrupt batches, and these must not be retried. `batch` begins with a whole header.
fn is_one_batch(batch: &[u8]) -> bool {
    let length = batch[field::LENGTH].try_into().map(u32::from_be_bytes).unwrap_or(0);
    batch[field::MAGIC] == MAGIC && length as usize + LENGTH_EXCLUDES >= batch.len()
}

fn attributes(batch: &[u8]) -> i16 {
    let bytes = batch.get(field::ATTRIBUTES).and_then(|bytes| bytes.try_into().ok());
    bytes.map_or(0, i16::from_be_bytes)
}

fn is_zstd(batch: &[u8]) -> bool {
    Compression::from_bits(attributes(batch) & CODEC_BITS) == Some(Compression::Zstd)
}

/// Clears the flag for a leader's time, which a batch has if it was copied from another log. As in
/// Kafka, this topic's setting decides. A damaged batch keeps its checksum, so that it is refused.
fn without_append_time(batch: Bytes) -> Bytes {
    let attributes = attributes(&batch);
    if attributes & LOG_APPEND_TIME == 0 || checksum(&batch).to_be_bytes() != batch[field::CRC] {
        return batch;
    }
    let mut cleared = batch.to_vec();
    cleared[field::ATTRIBUTES].copy_from_slice(&(attributes & !LOG_APPEND_TIME).to_be_bytes());
    seal(&mut cleared);
    cleared.into()
}

fn refusal(index: i32, code: i16) -> PartitionProduceResponse {
    PartitionProduceResponse::default().with_index(index).with_error_code(code).with_base_offset(-1)
}

fn failed(index: i32, failure: &Failure, version: i16) -> PartitionProduceResponse {
    failed_as(Family::Produce, index, failure, version)
}

fn failed_as(
    family: Family,
    index: i32,
    failure: &Failure,
    version: i16,
) -> PartitionProduceResponse {
    let code = match failure.code {
        FailureCode::TopicNotFound if version >= BY_ID => UNKNOWN_TOPIC_ID,
        _ => code_of(failure, family),
    };
    let is_unknown = code == KAFKA_STORAGE_ERROR && version < STORAGE_ERROR;
    let code = if is_unknown { NOT_LEADER_OR_FOLLOWER } else { code };
    // Java and librdkafka give the other records of the batch an error of their own.
    let culprits = failure.records.iter().map(|(record, _)| {
        BatchIndexAndErrorMessage::default()
            .with_batch_index(*record)
            .with_batch_index_error_message(message_of(failure))
    });
    let refused = refusal(index, code)
        .with_record_errors(culprits.collect())
        .with_error_message(Some(StrBytes::from_string(failure.message.clone())))
        // Without the log start, clients retry the batch of an unknown producer forever.
        .with_log_start_offset(failure.log_start_offset.unwrap_or(-1));
    match &failure.leader {
        Some(leader) if code == NOT_LEADER_OR_FOLLOWER && version >= HINTS => refused
            .with_current_leader(
                LeaderIdAndEpoch::default()
                    .with_leader_id(broker(leader.node))
                    .with_leader_epoch(leader.leader_epoch),
            ),
        _ => refused,
    }
}

fn appended(index: i32, receipt: &AppendReceipt) -> PartitionProduceResponse {
    let time = if receipt.log_append_time { receipt.receipt.append_time_ms } else { -1 };
    PartitionProduceResponse::default()
        .with_index(index)
        .with_base_offset(receipt.receipt.base_offset)
        .with_log_append_time_ms(time)
        .with_log_start_offset(receipt.receipt.log_start_offset)
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn batches_that_fail_slowly_wait_at_once_and_keep_their_order() {
        let failing = |index| {
            let outcome = async {
                sleep(Duration::from_secs(1)).await;
                Err(Failure::new(FailureCode::PartitionNotFound, "no such partition"))
            };
            SubmittedBatch { index, appending: Ok(outcome.boxed()), link: None }
        };
        let began = Instant::now();
        let answers = in_order((0..50).map(failing).collect(), BY_ID).await;
        assert!(answers.iter().map(|answer| answer.index).eq(0..50));
        assert_eq!(began.elapsed(), Duration::from_secs(2));
    }
}
