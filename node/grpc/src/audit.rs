//! The audit service: the state of the audit topic. The caller's guard checks each right.

use tonic::{Request, Response, Status};
use waymark_macros::async_impl;
use waymark_proto::v1;
use waymark_proto::v1::audit_service_server::AuditService;

use super::Api;
use super::call::CallContext;
use super::convert::cluster::node_number;
use super::status::whole_call;

impl Api {
    async fn set_audit(
        &self,
        enables: bool,
        call: CallContext,
    ) -> Result<Response<v1::AccessChanged>, Status> {
        let unconfirmed = self.guard.set_audit(enables, call.deadline).await.map_err(whole_call)?;
        let unconfirmed_nodes = unconfirmed.into_iter().map(node_number).collect();
        Ok(Response::new(v1::AccessChanged { unconfirmed_nodes, ..Default::default() }))
    }
}

#[async_impl]
impl AuditService for Api {
    async fn describe_audit(
        &self,
        _: Request<v1::DescribeAuditRequest>,
    ) -> Result<Response<v1::DescribeAuditResponse>, Status> {
        let status = self.guard.audit_status().await.map_err(whole_call)?;
        Ok(Response::new(v1::DescribeAuditResponse {
            enabled: status.is_enabled,
            has_topic: status.has_topic,
            uncopied_changes: i64::try_from(status.uncopied_changes).unwrap_or(i64::MAX),
            ..Default::default()
        }))
    }

    async fn enable_audit(
        &self,
        request: Request<v1::EnableAuditRequest>,
    ) -> Result<Response<v1::AccessChanged>, Status> {
        self.set_audit(true, CallContext::split(request).0).await
    }

    async fn disable_audit(
        &self,
        request: Request<v1::DisableAuditRequest>,
    ) -> Result<Response<v1::AccessChanged>, Status> {
        self.set_audit(false, CallContext::split(request).0).await
    }
}
