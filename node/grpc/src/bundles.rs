//! The bundle service: verifying and repairing the offloaded records of a partition.

use std::ops::Range;

use tonic::{Request, Response, Status};
use waymark_macros::async_impl;
use waymark_proto::v1;
use waymark_proto::v1::bundle_service_server::BundleService;

use super::Api;
use super::call::CallContext;

fn unreadable(offsets: Range<i64>) -> v1::UnreadableOffsets {
    v1::UnreadableOffsets { base_offset: offsets.start, next_offset: offsets.end }
}

#[async_impl]
impl BundleService for Api {
    async fn verify_bundles(
        &self,
        request: Request<v1::VerifyBundlesRequest>,
    ) -> Result<Response<v1::VerifyBundlesResponse>, Status> {
        let (call, request) = CallContext::split(request);
        let named = self.named_partition(request.topic.as_ref(), request.partition).await;
        let (_, at) = named.map_err(self.refused(&call))?;
        // The answer must still say that the bucket is slow.
        let deadline = call.deadline - call.remaining() / 8;
        let findings = self.admin().verify_bundles(at, request.read_from_offset, deadline).await;
        let findings = findings.map_err(self.refused(&call))?;
        Ok(Response::new(v1::VerifyBundlesResponse {
            damaged: findings.damaged.into_iter().map(unreadable).collect(),
            read_bytes: i64::try_from(findings.read_bytes).unwrap_or(i64::MAX),
            next_offset: findings.next_offset,
            doubt: findings.doubt.unwrap_or_default(),
            ..Default::default()
        }))
    }

    async fn repair_bundle(
        &self,
        request: Request<v1::RepairBundleRequest>,
    ) -> Result<Response<v1::RepairBundleResponse>, Status> {
        let (call, request) = CallContext::split(request);
        let named = self.named_partition(request.topic.as_ref(), request.partition).await;
        let (_, at) = named.map_err(self.refused(&call))?;
        let deadline = call.deadline - call.remaining() / 8;
        let repaired = self
            .admin()
            .repair_bundle(at, request.from_offset, request.accept_loss, deadline)
            .await;
        let repaired = repaired.map_err(self.refused(&call))?;
        Ok(Response::new(v1::RepairBundleResponse {
            next_offset: repaired.as_ref().map(|bundle| bundle.next_offset),
            lost: repaired.into_iter().flat_map(|bundle| bundle.lost).map(unreadable).collect(),
            ..Default::default()
        }))
    }
}
