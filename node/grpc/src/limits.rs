//! The limit service: the limits of tenants, and their use. The caller's guard checks each right.

use tonic::{Request, Response, Status};
use waymark_macros::async_impl;
use waymark_node_broker::TenantUse;
use waymark_node_broker::access::{AccessChange, AccessOutcome, TenantLimit};
use waymark_proto::failure::Failure;
use waymark_proto::v1;
use waymark_proto::v1::limit_service_server::LimitService;

use super::Api;
use super::call::CallContext;
use super::convert::cluster::node_number;
use super::refusal::invalid;
use super::status::whole_call;

fn usage(tenant: TenantUse) -> v1::TenantUsage {
    let signed = |number: u64| i64::try_from(number).unwrap_or(i64::MAX);
    v1::TenantUsage {
        prefix: tenant.prefix,
        partitions: signed(tenant.partitions),
        max_partitions: tenant.limit.partitions.map(signed),
        stored_bytes: signed(tenant.stored_bytes),
        max_stored_bytes: tenant.limit.stored_bytes.map(signed),
        unmeasured_partitions: signed(tenant.unmeasured_partitions),
    }
}

fn limit_change(request: v1::SetLimitRequest) -> Result<AccessChange, Failure> {
    let unsigned = |field, value: Option<i64>| {
        value.map(u64::try_from).transpose().map_err(|_| invalid(field, "0 or more"))
    };
    let limit = TenantLimit {
        partitions: unsigned("max_partitions", request.max_partitions)?,
        stored_bytes: unsigned("max_stored_bytes", request.max_stored_bytes)?,
    };
    Ok(AccessChange::Limit { prefix: request.prefix, limit })
}

#[async_impl]
impl LimitService for Api {
    async fn list_limits(
        &self,
        _: Request<v1::ListLimitsRequest>,
    ) -> Result<Response<v1::ListLimitsResponse>, Status> {
        let tenants = self.guard.tenant_uses().await.map_err(whole_call)?;
        let tenants = tenants.into_iter().map(usage).collect();
        Ok(Response::new(v1::ListLimitsResponse { tenants, ..Default::default() }))
    }

    async fn set_limit(
        &self,
        request: Request<v1::SetLimitRequest>,
    ) -> Result<Response<v1::AccessChanged>, Status> {
        let (call, request) = CallContext::split(request);
        let change = limit_change(request).map_err(whole_call)?;
        let outcome = self.guard.change_access(change, call.deadline).await;
        let AccessOutcome { unconfirmed_nodes, warnings } = outcome.map_err(whole_call)?;
        let unconfirmed_nodes = unconfirmed_nodes.into_iter().map(node_number).collect();
        Ok(Response::new(v1::AccessChanged { unconfirmed_nodes, warnings, ..Default::default() }))
    }
}
