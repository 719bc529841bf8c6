//! Kafka's calls of share groups, in version 1. Acknowledgements travel with a fetch if there is
//! one. A session that has failed is given up with its connection.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use async_trait::async_trait;
use kafka_protocol::messages::{
    GroupId, ShareAcknowledgeRequest, ShareFetchRequest, ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse, TopicName, share_acknowledge_request as acknowledge,
    share_fetch_request as fetch,
};
use kafka_protocol::protocol::StrBytes;
use tokio::time::timeout;
use uuid::Uuid;

use super::protocol::{ATTEMPT, ShareCall, ShareProtocol, ShareReply, locked_in};
use super::queue::SimQueue;
use crate::share_history::AcknowledgeKind;
use crate::sim_cluster::kafka::KafkaConnection;

const VERSION: i16 = 1;
/// The epochs that begin and end a session or a membership.
const FIRST_EPOCH: i32 = 0;
const LAST_EPOCH: i32 = -1;
const REQUEST_TIMED_OUT: i16 = 7;
/// The partition errors after which Java's `poll` goes on. It throws on any other.
const TRANSIENT: [i16; 8] = [0, 3, 6, 56, 74, 75, 78, 100];

struct OpenShareSession {
    connection: KafkaConnection,
    epoch: i32,
    partitions: BTreeSet<u32>,
}

pub(super) struct KafkaShareCalls {
    queue: Rc<SimQueue>,
    group: GroupId,
    member: StrBytes,
    topic: Uuid,
    member_epoch: i32,
    coordinator: Option<(u32, KafkaConnection)>,
    /// By node.
    sessions: BTreeMap<u32, OpenShareSession>,
}

/// Returns the first offset, the last offset and the types of each run of consecutive offsets.
fn batches(call: &ShareCall, partition: u32) -> impl Iterator<Item = (i64, i64, Vec<i8>)> {
    let jobs = call.acknowledgements.get(&partition).map_or(&[][..], Vec::as_slice);
    jobs.chunk_by(|job, next| job.id.1 + 1 == next.id.1).map(|run| {
        let types = run.iter().map(|job| match job.kind {
            AcknowledgeKind::Accept => 1,
            AcknowledgeKind::Release => 2,
            AcknowledgeKind::Reject => 3,
            AcknowledgeKind::Renew | AcknowledgeKind::Unlock => unreachable!("not in version 1"),
        });
        (run[0].id.1, run[run.len() - 1].id.1, types.collect())
    })
}

fn outcome(partition: i32, code: i16) -> Option<(u32, bool)> {
    (code != REQUEST_TIMED_OUT).then_some((partition.unsigned_abs(), code == 0))
}

impl KafkaShareCalls {
    pub(super) fn new(queue: &Rc<SimQueue>, member: u64) -> Self {
        Self {
            queue: Rc::clone(queue),
            group: GroupId(queue.name.into()),
            member: member.to_string().into(),
            topic: Uuid::from_bytes(queue.topic.0),
            member_epoch: FIRST_EPOCH,
            coordinator: None,
            sessions: BTreeMap::new(),
        }
    }

    async fn step(&mut self, node: u32, epoch: i32) -> Option<ShareGroupHeartbeatResponse> {
        let topics = (epoch == FIRST_EPOCH).then(|| vec![TopicName(self.queue.name.into())]);
        let request = ShareGroupHeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.member.clone())
            .with_member_epoch(epoch)
            .with_subscribed_topic_names(topics);
        let mut connection = match self.coordinator.take() {
            Some((known, connection)) if known == node => connection,
            _ => self.queue.cluster.kafka_connection(node).await.ok()?,
        };
        let answer = connection.call(&request, VERSION).await.ok()?;
        self.coordinator = Some((node, connection));
        (answer.error_code == 0).then_some(answer)
    }

    async fn fetch(&self, session: &mut OpenShareSession, call: &ShareCall) -> Option<ShareReply> {
        let wanted: BTreeSet<u32> =
            call.partitions.iter().chain(call.acknowledgements.keys()).copied().collect();
        let named = wanted.iter().filter(|partition| {
            !session.partitions.contains(partition) || call.acknowledgements.contains_key(partition)
        });
        let named = named.map(|partition| {
            let batches = batches(call, *partition).map(|(first, last, types)| {
                let batch = fetch::AcknowledgementBatch::default().with_acknowledge_types(types);
                batch.with_first_offset(first).with_last_offset(last)
            });
            fetch::FetchPartition::default()
                .with_partition_index(partition.cast_signed())
                .with_acknowledgement_batches(batches.collect())
        });
        let named = fetch::FetchTopic::default().with_partitions(named.collect());
        let forgotten = session.partitions.difference(&wanted).map(|old| old.cast_signed());
        let forgotten = fetch::ForgottenTopic::default().with_partitions(forgotten.collect());
        let request = ShareFetchRequest::default()
            .with_group_id(Some(self.group.clone()))
            .with_member_id(Some(self.member.clone()))
            .with_share_session_epoch(session.epoch)
            .with_max_wait_ms(call.wait_ms)
            .with_min_bytes(1)
            .with_max_bytes(1 << 16)
            .with_max_records(call.max_records)
            .with_batch_size(call.max_records)
            .with_topics(vec![named.with_topic_id(self.topic)])
            .with_forgotten_topics_data(vec![forgotten.with_topic_id(self.topic)]);
        session.partitions = wanted;
        let answer = session.connection.call(&request, VERSION).await.ok()?;
        let mut reply = ShareReply::default();
        for data in answer.responses.into_iter().flat_map(|topic| topic.partitions) {
            if !TRANSIENT.contains(&data.error_code) {
                tracing::error!(data.error_code, "a share fetch would end Java's consumer");
            }
            reply.has_failure |= data.error_code != 0;
            reply.outcomes.extend(outcome(data.partition_index, data.acknowledge_error_code));
            let ranges = data.acquired_records.iter().map(|acquired| {
                (acquired.first_offset..=acquired.last_offset, acquired.delivery_count.into())
            });
            let partition = data.partition_index.unsigned_abs();
            reply.jobs.extend(locked_in(partition, data.records.unwrap_or_default(), ranges));
        }
        (answer.error_code == 0).then_some(reply)
    }

    async fn acknowledge(
        &self,
        session: &mut OpenShareSession,
        call: &ShareCall,
    ) -> Option<ShareReply> {
        let partitions = call.acknowledgements.keys().map(|partition| {
            let batches = batches(call, *partition).map(|(first, last, types)| {
                let batch = acknowledge::AcknowledgementBatch::default();
                batch.with_acknowledge_types(types).with_first_offset(first).with_last_offset(last)
            });
            acknowledge::AcknowledgePartition::default()
                .with_partition_index(partition.cast_signed())
                .with_acknowledgement_batches(batches.collect())
        });
        let topic = acknowledge::AcknowledgeTopic::default().with_partitions(partitions.collect());
        let request = ShareAcknowledgeRequest::default()
            .with_group_id(Some(self.group.clone()))
            .with_member_id(Some(self.member.clone()))
            .with_share_session_epoch(session.epoch)
            .with_topics(vec![topic.with_topic_id(self.topic)]);
        let answer = session.connection.call(&request, VERSION).await.ok()?;
        let results = answer.responses.iter().flat_map(|topic| &topic.partitions);
        let outcomes = results.filter_map(|data| outcome(data.partition_index, data.error_code));
        let reply = ShareReply { outcomes: outcomes.collect(), ..ShareReply::default() };
        (answer.error_code == 0).then_some(reply)
    }

    async fn call_in_session(&mut self, node: u32, call: &ShareCall) -> Option<ShareReply> {
        let mut session = match self.sessions.remove(&node) {
            Some(session) => session,
            // The first request of a session may acknowledge nothing.
            None if !call.acknowledgements.is_empty() => {
                let unsent = call.acknowledgements.keys().map(|partition| (*partition, false));
                return Some(ShareReply { outcomes: unsent.collect(), ..ShareReply::default() });
            }
            None => OpenShareSession {
                connection: self.queue.cluster.kafka_connection(node).await.ok()?,
                epoch: FIRST_EPOCH,
                partitions: BTreeSet::new(),
            },
        };
        let reply = match call.partitions.is_empty() {
            true => self.acknowledge(&mut session, call).await?,
            false => self.fetch(&mut session, call).await?,
        };
        session.epoch += 1;
        self.sessions.insert(node, session);
        Some(reply)
    }
}

#[async_trait(?Send)]
impl ShareProtocol for KafkaShareCalls {
    async fn heartbeat(&mut self, node: u32, joins: bool) -> Option<Vec<u32>> {
        let epoch = if joins { FIRST_EPOCH } else { self.member_epoch };
        let answer = timeout(ATTEMPT, self.step(node, epoch)).await.ok()??;
        self.member_epoch = answer.member_epoch;
        let topics = answer.assignment?.topic_partitions.into_iter();
        Some(topics.flat_map(|topic| topic.partitions).map(i32::unsigned_abs).collect())
    }

    async fn leave(&mut self, node: u32) {
        while let Some((_, mut session)) = self.sessions.pop_first() {
            session.epoch = LAST_EPOCH;
            drop(timeout(ATTEMPT, self.acknowledge(&mut session, &ShareCall::default())).await);
        }
        drop(timeout(ATTEMPT, self.step(node, LAST_EPOCH)).await);
    }

    async fn call(&mut self, node: u32, call: &ShareCall) -> ShareReply {
        let lost = ShareReply { has_failure: true, is_interrupted: true, ..ShareReply::default() };
        timeout(ATTEMPT, self.call_in_session(node, call)).await.ok().flatten().unwrap_or(lost)
    }
}
