//! The access service: users, ACLs, quotas and the history. The caller's guard checks each right.

use tonic::{Request, Response, Status};
use waymark_node_broker::access::{
    AccessChange, AccessOutcome, AccessState, Acl, AclVerdict, CLUSTER_NAME, Credentials,
    Mechanism, Operation, QuotaEntity, Rate, Rates, Resource, ResourceType,
};
use waymark_proto::failure::Failure;
use waymark_proto::v1;
use waymark_proto::v1::access_service_server::AccessService;

use super::Api;
use super::call::CallContext;
use super::convert::cluster::node_number;
use super::refusal::{invalid, missing};
use super::status::whole_call;
use super::topic_refs::bounded;

#[async_trait::async_trait]
impl AccessService for Api {
    async fn list_users(
        &self,
        _: Request<v1::ListUsersRequest>,
    ) -> Result<Response<v1::ListUsersResponse>, Status> {
        let user = |(name, all): (&String, &Credentials)| v1::User {
            name: name.clone(),
            mechanisms: all.keys().map(ToString::to_string).collect(),
        };
        let users = self.guard.read_access(|state| state.users.iter().map(user).collect()).await;
        Ok(Response::new(v1::ListUsersResponse {
            users: users.map_err(whole_call)?,
            ..Default::default()
        }))
    }

    async fn set_password(
        &self,
        request: Request<v1::SetPasswordRequest>,
    ) -> Result<Response<v1::AccessChanged>, Status> {
        let (call, v1::SetPasswordRequest { name, password, must_exist }) =
            CallContext::split(request);
        changed(self.guard.set_password(name, password.into(), must_exist, call.deadline).await)
    }

    async fn delete_user(
        &self,
        request: Request<v1::DeleteUserRequest>,
    ) -> Result<Response<v1::AccessChanged>, Status> {
        let (call, v1::DeleteUserRequest { name }) = CallContext::split(request);
        let (set, delete) = (Credentials::new(), Mechanism::VALUES.to_vec());
        let change = AccessChange::User { name, set, delete, must_exist: None };
        changed(self.guard.change_access(change, call.deadline).await)
    }

    async fn list_acls(
        &self,
        _: Request<v1::ListAclsRequest>,
    ) -> Result<Response<v1::ListAclsResponse>, Status> {
        let acls = self.guard.read_access(|state| state.acls.iter().map(wire_acl).collect()).await;
        let (acls, mode) = (acls.map_err(whole_call)?, self.guard.mode().to_string());
        Ok(Response::new(v1::ListAclsResponse { acls, mode, ..Default::default() }))
    }

    async fn alter_acls(
        &self,
        request: Request<v1::AlterAclsRequest>,
    ) -> Result<Response<v1::AccessChanged>, Status> {
        let (call, request) = CallContext::split(request);
        bounded(request.add.len() + request.remove.len())?;
        let read =
            |all: Vec<_>| all.into_iter().map(acl).collect::<Result<_, _>>().map_err(whole_call);
        let change = AccessChange::Acls { add: read(request.add)?, remove: read(request.remove)? };
        changed(self.guard.change_access(change, call.deadline).await)
    }

    async fn test_acls(
        &self,
        request: Request<v1::TestAclsRequest>,
    ) -> Result<Response<v1::TestAclsResponse>, Status> {
        let mut asked = request.into_inner();
        if asked.principal.is_empty() {
            asked.principal = self.guard.caller().login.principal().to_string();
        }
        let verdict = async {
            let resource = resource(asked.resource_type, &asked.name)?;
            self.guard.test_acls(&asked.principal, operation(asked.operation)?, resource).await
        };
        let (allowed, deciding) = match verdict.await.map_err(whole_call)? {
            AclVerdict::SuperUser => (true, None),
            AclVerdict::Decided(acl) => (!acl.denies, Some(wire_acl(&acl))),
            AclVerdict::Unmatched => (false, None),
        };
        let (super_user, mode) = (allowed && deciding.is_none(), self.guard.mode().to_string());
        Ok(Response::new(v1::TestAclsResponse {
            allowed,
            deciding,
            super_user,
            mode,
            principal: asked.principal,
            ..Default::default()
        }))
    }

    async fn list_quotas(
        &self,
        _: Request<v1::ListQuotasRequest>,
    ) -> Result<Response<v1::ListQuotasResponse>, Status> {
        let quotas = self.guard.quotas().await.map_err(whole_call)?.into_iter();
        let quotas = quotas.map(|(entity, rates)| wire_quota(entity, &rates)).collect();
        Ok(Response::new(v1::ListQuotasResponse { quotas, ..Default::default() }))
    }

    async fn set_quota(
        &self,
        request: Request<v1::SetQuotaRequest>,
    ) -> Result<Response<v1::AccessChanged>, Status> {
        let (call, request) = CallContext::split(request);
        let change = request.quota.ok_or_else(|| missing("quota")).and_then(quota_change);
        changed(self.guard.change_access(change.map_err(whole_call)?, call.deadline).await)
    }

    async fn list_history(
        &self,
        _: Request<v1::ListHistoryRequest>,
    ) -> Result<Response<v1::ListHistoryResponse>, Status> {
        let entries = self.guard.read_access(history).await.map_err(whole_call)?;
        Ok(Response::new(v1::ListHistoryResponse { entries, ..Default::default() }))
    }
}

fn changed(outcome: Result<AccessOutcome, Failure>) -> Result<Response<v1::AccessChanged>, Status> {
    let AccessOutcome { unconfirmed_nodes, warnings } = outcome.map_err(whole_call)?;
    let unconfirmed_nodes = unconfirmed_nodes.into_iter().map(node_number).collect();
    Ok(Response::new(v1::AccessChanged { unconfirmed_nodes, warnings, ..Default::default() }))
}

fn operation(number: i32) -> Result<Operation, Failure> {
    Operation::numbered(number).ok_or_else(|| invalid("operation", "a known operation"))
}

fn resource(kind: i32, name: &str) -> Result<Resource<'_>, Failure> {
    let kind =
        ResourceType::numbered(kind).ok_or_else(|| invalid("resource_type", "a known type"))?;
    Ok(Resource { kind, name: if kind == ResourceType::Cluster { CLUSTER_NAME } else { name } })
}

fn acl(given: v1::Acl) -> Result<Acl, Failure> {
    let Resource { kind, name } = resource(given.resource_type, &given.name)?;
    Ok(Acl {
        kind,
        name: name.to_owned(),
        is_prefixed: given.prefixed,
        operation: operation(given.operation)?,
        denies: given.deny,
        principal: given.principal,
    })
}

fn wire_acl(acl: &Acl) -> v1::Acl {
    v1::Acl {
        principal: acl.principal.clone(),
        deny: acl.denies,
        operation: acl.operation as i32,
        resource_type: acl.kind as i32,
        name: acl.name.clone(),
        prefixed: acl.is_prefixed,
    }
}

fn quota_change(given: v1::Quota) -> Result<AccessChange, Failure> {
    let limits = [
        (Rate::Produce, given.producer_byte_rate),
        (Rate::Consume, given.consumer_byte_rate),
        (Rate::Requests, given.request_rate),
    ];
    let rates = limits.into_iter().filter_map(|(rate, limit)| {
        let limit = u64::try_from(limit?).map_err(|_| invalid(rate.word(), "at least 0"));
        Some(limit.map(|limit| (rate, limit)))
    });
    let entity = QuotaEntity { user: given.user, client_id: given.client_id };
    Ok(AccessChange::Quota { entity, rates: rates.collect::<Result<_, _>>()? })
}

fn wire_quota(QuotaEntity { user, client_id }: QuotaEntity, rates: &Rates) -> v1::Quota {
    let limit = |rate| rates.get(&rate).map(|limit| i64::try_from(*limit).unwrap_or(i64::MAX));
    v1::Quota {
        user,
        client_id,
        producer_byte_rate: limit(Rate::Produce),
        consumer_byte_rate: limit(Rate::Consume),
        request_rate: limit(Rate::Requests),
    }
}

fn history(state: &AccessState) -> Vec<v1::HistoryEntry> {
    let entries = state.history.iter().map(|(number, record)| v1::HistoryEntry {
        sequence: number.cast_signed(),
        time_ms: record.time_ms,
        principal: record.principal.clone(),
        client_id: record.client_id.clone(),
        address: record.address.clone(),
        change: record.change.clone(),
    });
    entries.collect()
}
