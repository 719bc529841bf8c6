//! The produce service: submits a request's batches to the broker in order, each with its own
//! receipt. Never waits for one batch before submitting the next.

use futures::future::join_all;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};
use waymark_macros::async_impl;
use waymark_proto::v1;
use waymark_proto::v1::produce_service_server::ProduceService;

use super::Api;
use super::call::CallContext;
use super::convert::produce::{PartitionOrder, init_producer, receipt, request_timeout};
use super::produce_stream;
use super::status::whole_call;
use super::throttling::{charge_produce, throttle_ms};

#[async_impl]
impl ProduceService for Api {
    async fn produce(
        &self,
        request: Request<v1::ProduceRequest>,
    ) -> Result<Response<v1::ProduceResponse>, Status> {
        let (call, request) = CallContext::split(request);
        let timeout = request_timeout(&request).map_err(whole_call)?;
        let deadline = call.deadline_within(Some(timeout));
        let throttle_ms = throttle_ms(charge_produce(&self.guard, &request));
        let mut order = PartitionOrder::default();
        let outcomes = request.batches.into_iter().map(|batch| {
            let tag = batch.tag;
            let passed = order.pass(batch, deadline, |append| self.logs().append(append));
            async move {
                let outcome = async { passed.taken?.await };
                receipt(tag, outcome.await)
            }
        });
        // Collect before awaiting, so that all batches are submitted at once and in order.
        let outcomes: Vec<_> = outcomes.collect();
        let receipts = join_all(outcomes).await;
        Ok(Response::new(v1::ProduceResponse {
            receipts,
            throttle_ms,
            ..v1::ProduceResponse::default()
        }))
    }

    type ProduceStreamStream = ReceiverStream<Result<v1::ProduceResponse, Status>>;

    async fn produce_stream(
        &self,
        request: Request<Streaming<v1::ProduceRequest>>,
    ) -> Result<Response<Self::ProduceStreamStream>, Status> {
        Ok(Response::new(produce_stream::open(self, request.into_inner())))
    }

    async fn init_producer(
        &self,
        request: Request<v1::InitProducerRequest>,
    ) -> Result<Response<v1::InitProducerResponse>, Status> {
        let call = CallContext::of(&request);
        let known = init_producer(request.get_ref()).map_err(whole_call)?;
        let given = match known {
            Some((id, epoch)) => Ok((id, epoch.checked_add(1))),
            None => self.logs().new_producer_id(call.deadline).await.map(|id| (id, Some(0))),
        };
        let (id, epoch) = match given {
            // The last epoch is used up: a new id begins at epoch 0.
            Ok((_, None)) => self.logs().new_producer_id(call.deadline).await.map(|id| (id, 0)),
            Ok((id, Some(epoch))) => Ok((id, epoch)),
            Err(failure) => Err(failure),
        }
        .map_err(self.refused(&call))?;
        Ok(Response::new(v1::InitProducerResponse {
            producer_id: Some(id),
            producer_epoch: Some(i32::from(epoch)),
            ..v1::InitProducerResponse::default()
        }))
    }
}
