//! The steps of a round that change its user, and that user's ACLs and quota.

use waymark_proto::v1::FailureCode::ConditionFailed;
use waymark_proto::v1::{self, AclOperation, AclResourceType};

use super::caller::{Checked, FieldCaller, same};

/// Checks that a new user does not replace an old one, and that a denied prefix wins.
pub(super) async fn grant_and_revoke(caller: &mut FieldCaller, name: &str) -> Checked {
    let add = |password: &str| {
        v1!(SetPasswordRequest { name: name, password: password, must_exist: false })
    };
    caller.send(&add("the first password")).await?;
    caller.refused(&add("the second password"), ConditionFailed).await?;
    caller.send(&v1!(DeleteUserRequest { name: name })).await?;

    let (principal, topic, read) =
        (format!("User:{name}"), AclResourceType::Topic, AclOperation::Read);
    let allow =
        v1!(Acl { principal: &principal, operation: read, resource_type: topic, name: name });
    let deny = v1::Acl { deny: true, prefixed: true, name: name[..1].to_owned(), ..allow.clone() };
    let test = v1!(TestAclsRequest {
        principal: &principal,
        operation: read,
        resource_type: topic,
        name: name
    });
    caller.send(&v1!(AlterAclsRequest { add: [allow, deny.clone()] })).await?;
    same(&caller.ask::<v1::TestAclsResponse>(&test).await?.allowed, &false, "a denial lost")?;
    caller.send(&v1!(AlterAclsRequest { remove: [deny] })).await?;
    same(&caller.ask::<v1::TestAclsResponse>(&test).await?.allowed, &true, "a denial stayed")?;
    deny_through_a_role(caller, name, &test).await
}

/// `test` asks about a right that the user has.
async fn deny_through_a_role(
    caller: &mut FieldCaller,
    name: &str,
    test: &v1::TestAclsRequest,
) -> Checked {
    let (principal, read, topic) =
        (format!("Role:{name}"), AclOperation::Read, AclResourceType::Topic);
    let deny = v1!(Acl {
        principal: &principal,
        deny: true,
        operation: read,
        resource_type: topic,
        name: name
    });
    caller.send(&v1!(AlterAclsRequest { add: [deny] })).await?;
    caller.send(&v1!(AlterRoleRequest { role: name, add: [name.to_owned()] })).await?;
    same(&caller.ask::<v1::TestAclsResponse>(test).await?.allowed, &false, "a role is not given")?;
    caller.send(&v1!(AlterRoleRequest { role: name, remove: [name.to_owned()] })).await?;
    same(&caller.ask::<v1::TestAclsResponse>(test).await?.allowed, &true, "a role stayed")
}

pub(super) async fn limit(caller: &mut FieldCaller, name: &str) -> Checked {
    let [producer, consumer, requests] = [(); 3].map(|()| i64::from(caller.draw(1..1_000)));
    let quota = v1! { Quota {
        user: name.to_owned(), client_id: name.to_owned(),
        producer_byte_rate: producer, consumer_byte_rate: consumer, request_rate: requests,
    } };
    caller.send(&v1!(SetQuotaRequest { quota: quota.clone() })).await?;
    let all: v1::ListQuotasResponse = caller.ask(&v1::ListQuotasRequest {}).await?;
    same(&all.quotas.contains(&quota), &true, "a quota is not stored")?;

    let prefix = format!("{name}-limited");
    let set = |partitions: i64, bytes: i64| {
        v1!(SetLimitRequest {
            prefix: &prefix,
            max_partitions: partitions,
            max_stored_bytes: bytes
        })
    };
    caller.send(&set(producer, consumer)).await?;
    let all: v1::ListLimitsResponse = caller.ask(&v1::ListLimitsRequest {}).await?;
    let own = all.tenants.iter().find(|tenant| tenant.prefix == prefix);
    let stored = own.and_then(|tenant| tenant.max_partitions.zip(tenant.max_stored_bytes));
    same(&stored, &Some((producer, consumer)), "a limit is not stored")?;
    let amounts = vec![v1!(AllowanceAmount { resource: "groups", amount: producer })];
    caller.send(&v1!(SetAllowancesRequest { prefix: prefix.clone(), amounts: amounts })).await?;
    caller.send(&v1!(SetAllowancesRequest { user: name.to_owned(), enforced: true })).await?;
    let all: v1::ListAllowancesResponse = caller.ask(&v1::ListAllowancesRequest {}).await?;
    let own = all.allowances.iter().find(|one| one.prefix.as_ref() == Some(&prefix));
    same(&own.map(|one| one.amount), &Some(producer), "an allowance is not stored")?;
    caller.send(&set(0, 0)).await
}
