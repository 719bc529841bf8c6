//! Raw produce and fetch calls on the compacted topic. A caller stays with a node for as long as it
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

/// A caller of one partition.
#[derive(Debug)]
pub(super) struct PartitionCaller {
    pub(super) topic: TopicId,
    pub(super) partition: i32,
    /// One for each node, the current one first.
    pub(super) nodes: Vec<SingleCalls>,
}

/// The answer to a fetch.
#[derive(Debug)]
pub(super) enum Fetched {
    Batches { batches: Bytes, high_watermark: i64 },
    BelowStart(i64),
}

fn timed<M>(message: M) -> Request<M> {
    let mut request = Request::new(message);
    request.set_timeout(ATTEMPT);
    request
}

impl PartitionCaller {
    /// Makes one call, and moves on to the next node unless `read` accepts the answer.
    async fn call<A, T>(
        &mut self,
        call: impl AsyncFnOnce(Channel) -> Result<Response<A>, Status>,
        read: impl FnOnce(A) -> Option<T>,
    ) -> Option<T> {
        let (location, channel) = self.nodes[0].take_any();
        let answer = timeout(ATTEMPT, call(channel.clone())).await.ok().and_then(Result::ok);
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
    pub(super) async fn produce(&mut self, offset: i64, batch: Bytes) -> bool {
        let batch = v1::ProduceBatch {
            topic_id: self.topic.0.to_vec().into(),
            partition: Some(self.partition),
            expected_base_offset: Some(offset),
            batch,
            ..v1::ProduceBatch::default()
        };
        let request = timed(v1::ProduceRequest { batches: vec![batch], ..Default::default() });
        let stored = |answer: v1::ProduceResponse| match &answer.receipts.first()?.failure {
            None => Some(()),
            Some(failure) => (failure.code() == FailureCode::ConditionFailed
                && failure.actual > Some(offset))
            .then_some(()),
        };
        let call = async |channel| ProduceServiceClient::new(channel).produce(request).await;
        self.call(call, stored).await.is_some()
    }

    pub(super) async fn fetch(&mut self, offset: i64, max_bytes: i32) -> Option<Fetched> {
        let position = v1::FetchPosition {
            topic_id: self.topic.0.to_vec().into(),
            partition: Some(self.partition),
            offset: Some(offset),
            max_bytes,
            ..v1::FetchPosition::default()
        };
        let positions = vec![position];
        let request =
            timed(v1::FetchRequest { positions, max_wait_ms: Some(0), ..Default::default() });
        let read = |answer: v1::FetchResponse| {
            let v1::CursorData { failure, batches, high_watermark, .. } =
                answer.data.into_iter().next()?;
            let Some(failure) = failure else {
                return Some(Fetched::Batches { batches, high_watermark });
            };
            failure.log_start_offset.filter(|start| *start > offset).map(Fetched::BelowStart)
        };
        self.call(async |channel| FetchServiceClient::new(channel).fetch(request).await, read).await
    }
}
