//! The mirror service: changes of mirror topics, imports of batches and offsets, and their
//! progress.

use tonic::{Request, Response, Status};
use waymark_macros::async_impl;
use waymark_node_broker::access::Rate;
use waymark_node_broker::limits::group_id;
use waymark_proto::v1;
use waymark_proto::v1::mirror_service_server::MirrorService;

use super::Api;
use super::call::CallContext;
use super::convert::fields::{by_id, unsigned};
use super::convert::mirror as convert;
use super::status::whole_call;
use super::throttling::throttle_ms;
use super::topic_refs::bounded;

#[async_impl]
impl MirrorService for Api {
    async fn describe_mirrors(
        &self,
        request: Request<v1::DescribeMirrorsRequest>,
    ) -> Result<Response<v1::DescribeMirrorsResponse>, Status> {
        let (call, request) = CallContext::split(request);
        let mut ids = None;
        if !request.topics.is_empty() {
            bounded(request.topics.len())?;
            self.admin().newest_catalog(call.deadline).await.map_err(whole_call)?;
            let named = self.each_named(request.topics).await.map_err(whole_call)?;
            let each = named.into_iter().map(|topic| topic.map(|topic| topic.id));
            let each: Result<_, _> = each.collect();
            ids = Some(each.map_err(|(_, failure)| whole_call(failure))?);
        }
        let described = self.admin().describe_mirrors(ids, call.deadline).await;
        let topics = described.map_err(whole_call)?.into_iter().map(convert::topic).collect();
        Ok(Response::new(v1::DescribeMirrorsResponse { topics, ..Default::default() }))
    }

    async fn change_mirror(
        &self,
        request: Request<v1::ChangeMirrorRequest>,
    ) -> Result<Response<v1::ChangeMirrorResponse>, Status> {
        let (call, request) = CallContext::split(request);
        let change = convert::change(request).map_err(whole_call)?;
        self.admin().change_mirror(change, call.deadline).await.map_err(self.refused(&call))?;
        Ok(Response::new(v1::ChangeMirrorResponse::default()))
    }

    async fn import_batches(
        &self,
        request: Request<v1::ImportBatchesRequest>,
    ) -> Result<Response<v1::ImportBatchesResponse>, Status> {
        let (call, request) = CallContext::split(request);
        let import = convert::import(request).map_err(whole_call)?;
        let bytes = import.batches.iter().map(|batch| batch.len()).sum();
        let throttle_ms = throttle_ms(self.guard.charge(Rate::Produce, bytes));
        self.admin().import_batches(import, call.deadline).await.map_err(whole_call)?;
        Ok(Response::new(v1::ImportBatchesResponse { throttle_ms, ..Default::default() }))
    }

    async fn confirm_verified(
        &self,
        request: Request<v1::ConfirmVerifiedRequest>,
    ) -> Result<Response<v1::ConfirmVerifiedResponse>, Status> {
        let (call, request) = CallContext::split(request);
        let at = by_id(&request.topic_id, request.partition).map_err(whole_call)?;
        let link = unsigned("link", request.link).map_err(whole_call)?;
        let confirmed = self.admin().confirm_verified(at, link, request.end, call.deadline).await;
        confirmed.map_err(self.refused(&call))?;
        Ok(Response::new(v1::ConfirmVerifiedResponse::default()))
    }

    async fn describe_mirrored_offsets(
        &self,
        request: Request<v1::DescribeMirroredOffsetsRequest>,
    ) -> Result<Response<v1::DescribeMirroredOffsetsResponse>, Status> {
        let (call, request) = CallContext::split(request);
        let group = group_id(&request.group_id).map_err(whole_call)?;
        let stored = self.admin().mirrored_offsets(group, call.deadline).await;
        Ok(Response::new(convert::group_offsets(stored.map_err(self.refused(&call))?)))
    }

    async fn import_offsets(
        &self,
        request: Request<v1::ImportOffsetsRequest>,
    ) -> Result<Response<v1::ImportOffsetsResponse>, Status> {
        let (call, request) = CallContext::split(request);
        bounded(request.offsets.len())?;
        let import = convert::import_offsets(request, call.actor("")).map_err(whole_call)?;
        let imported = self.admin().import_offsets(import, call.deadline).await;
        let imported = imported.map_err(self.refused(&call))?;
        Ok(Response::new(v1::ImportOffsetsResponse { imported, ..Default::default() }))
    }
}
