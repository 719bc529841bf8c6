//! Raw produce and fetch calls on one partition. A caller stays with a node for as long as it
//! answers, so it also believes a deposed leader.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{sleep, timeout};
use tonic::transport::Channel;
use tonic::{Request, Response, Status};
use waymark_proto::ids::TopicId;
use waymark_proto::v1::fetch_service_client::FetchServiceClient;
use waymark_proto::v1::produce_service_client::ProduceServiceClient;
use waymark_proto::v1::{self, FailureCode};

use crate::sim_cluster::single_calls::SingleCalls;

const ATTEMPT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(15);
/// How long a fetch waits for the bucket.
const COLD_WAIT_MS: i32 = 300;

/// A caller of one partition.
#[derive(Debug)]
pub(crate) struct PartitionCaller {
    topic: TopicId,
    pub(super) partition: i32,
    /// One for each node, the current one first.
    pub(crate) nodes: Vec<SingleCalls>,
    /// A fetch may have to wait for the bucket.
    is_tiered: bool,
    /// The time for one call.
    attempt: Duration,
}

/// The answer to a fetch.
#[derive(Debug)]
pub(crate) enum Fetched {
    Batches {
        batches: Bytes,
        high_watermark: i64,
    },
    BelowStart(i64),
    /// The offset is refused, though it is not below the log start.
    OutOfRange,
    /// The records are still on their way from the bucket.
    Loading,
}

impl PartitionCaller {
    pub(crate) fn new(topic: TopicId, partition: i32, nodes: Vec<SingleCalls>) -> Self {
        Self { topic, partition, nodes, is_tiered: false, attempt: ATTEMPT }
    }

    pub(crate) fn of_tiers(self, is_tiered: bool) -> Self {
        Self { is_tiered, ..self }
    }

    pub(crate) fn waiting_up_to(self, attempt: Duration) -> Self {
        Self { attempt, ..self }
    }

    fn timed<M>(&self, message: M) -> Request<M> {
        let mut request = Request::new(message);
        request.set_timeout(self.attempt);
        request
    }

    /// Makes one call, and moves on to the next node unless `read` accepts the answer.
    async fn call<A, T>(
        &mut self,
        call: impl AsyncFnOnce(Channel) -> Result<Response<A>, Status>,
        read: impl FnOnce(A) -> Option<T>,
    ) -> Option<T> {
        let (location, channel) = self.nodes[0].take_any();
        let answer = timeout(self.attempt, call(channel.clone())).await.ok().and_then(Result::ok);
        if answer.is_some() {
            self.nodes[0].keep(location, channel);
        }
        let outcome = answer.and_then(|answer| read(answer.into_inner()));
        if outcome.is_none() {
            self.nodes.rotate_left(1);
            sleep(PAUSE).await;
        }
        outcome
    }

    /// Sends a batch for one offset alone. Returns whether this or an earlier attempt stored it.
    pub(crate) async fn produce(&mut self, offset: i64, batch: Bytes) -> bool {
        let batch = v1::ProduceBatch {
            topic_id: self.topic.0.to_vec().into(),
            partition: Some(self.partition),
            expected_base_offset: Some(offset),
            batch,
            ..v1::ProduceBatch::default()
        };
        let request = self.timed(v1::ProduceRequest { batches: vec![batch], ..Default::default() });
        let stored = |answer: v1::ProduceResponse| match &answer.receipts.first()?.failure {
            None => Some(()),
            Some(failure) => (failure.code() == FailureCode::ConditionFailed
                && failure.actual > Some(offset))
            .then_some(()),
        };
        let call = async |channel| ProduceServiceClient::new(channel).produce(request).await;
        self.call(call, stored).await.is_some()
    }

    pub(crate) async fn fetch(&mut self, offset: i64, max_bytes: i32) -> Option<Fetched> {
        let position = v1::FetchPosition {
            topic_id: self.topic.0.to_vec().into(),
            partition: Some(self.partition),
            offset: Some(offset),
            max_bytes,
            ..v1::FetchPosition::default()
        };
        let positions = vec![position];
        let is_tiered = self.is_tiered;
        let max_wait_ms = Some(if is_tiered { COLD_WAIT_MS } else { 0 });
        let request = self.timed(v1::FetchRequest { positions, max_wait_ms, ..Default::default() });
        let read = |answer: v1::FetchResponse| {
            let v1::CursorData { failure, batches, high_watermark, .. } =
                answer.data.into_iter().next()?;
            let Some(failure) = failure else {
                if is_tiered && batches.is_empty() && offset < high_watermark {
                    return Some(Fetched::Loading);
                }
                return Some(Fetched::Batches { batches, high_watermark });
            };
            let start = failure.log_start_offset.filter(|start| *start > offset);
            let is_refused = is_tiered && failure.code() == FailureCode::OffsetOutOfRange;
            start.map(Fetched::BelowStart).or(is_refused.then_some(Fetched::OutOfRange))
        };
        self.call(async |channel| FetchServiceClient::new(channel).fetch(request).await, read).await
    }
}
