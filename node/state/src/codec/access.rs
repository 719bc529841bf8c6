//! The stored form of ACLs, credentials, quotas and audit records, in entries and in rows.

use std::collections::BTreeMap;

use waymark_proto::stored::{self, access_entry::Change};

use super::DecodeError;
use super::rotation;
use crate::access::{
    AccessChange, Acl, AuditRecord, Credential, Credentials, Mechanism, Operation, QuotaEntity,
    Rate, Rates, ResourceType,
};
use crate::access::{AllowanceChange, SharedResource, Team, TenantLimit};

pub(super) fn stored_change(change: &AccessChange) -> stored::AccessEntry {
    let change = match change {
        AccessChange::Acls { add, remove } => Change::Acls(stored::AlterAclsEntry {
            add: add.iter().map(stored_acl).collect(),
            remove: remove.iter().map(stored_acl).collect(),
        }),
        AccessChange::OwnedAcls { prefixes, add, remove } => {
            let [add, remove] = [add, remove].map(|all| all.iter().map(stored_acl).collect());
            Change::OwnedAcls(stored::AlterOwnedAclsEntry {
                prefixes: prefixes.clone(),
                add,
                remove,
            })
        }
        AccessChange::Role { role, add, remove } => {
            let (role, add, remove) = (role.clone(), add.clone(), remove.clone());
            Change::Role(stored::AlterRoleEntry { role, add, remove })
        }
        AccessChange::User { name, set, delete, must_exist } => {
            Change::User(stored::AlterUserEntry {
                name: name.clone(),
                set: stored_credentials(set),
                delete: delete.iter().map(|mechanism| *mechanism as i32).collect(),
                must_exist: *must_exist,
            })
        }
        AccessChange::Limit { prefix, limit } => Change::Limit(stored::AlterLimitEntry {
            prefix: prefix.clone(),
            limit: Some(stored_limit(*limit)),
        }),
        AccessChange::Allowances(change) => Change::Allowances(stored::AlterAllowancesEntry {
            team: Some(stored_team(&change.team)),
            only_warns: change.only_warns,
            amounts: stored_amounts(&change.amounts),
        }),
        AccessChange::OldPassword(change) => {
            Change::OldPassword(rotation::stored_password_change(change))
        }
        AccessChange::Certificate(change) => {
            Change::Certificate(rotation::stored_certificate_change(change))
        }
        AccessChange::Quota { entity, rates } => Change::Quota(stored::AlterQuotaEntry {
            entity: Some(stored_entity(entity)),
            rates: Some(stored_rates(rates)),
        }),
    };
    stored::AccessEntry { change: Some(change) }
}

pub(super) fn change(entry: stored::AccessEntry) -> Result<AccessChange, DecodeError> {
    let acls = |all: Vec<_>| all.into_iter().map(acl).collect::<Result<_, _>>();
    Ok(match entry.change.ok_or(DecodeError::Missing("change"))? {
        Change::Acls(it) => AccessChange::Acls { add: acls(it.add)?, remove: acls(it.remove)? },
        Change::OwnedAcls(stored::AlterOwnedAclsEntry { prefixes, add, remove }) => {
            AccessChange::OwnedAcls { prefixes, add: acls(add)?, remove: acls(remove)? }
        }
        Change::Role(stored::AlterRoleEntry { role, add, remove }) => {
            AccessChange::Role { role, add, remove }
        }
        Change::User(it) => AccessChange::User {
            name: it.name,
            set: credentials(it.set)?,
            delete: it.delete.into_iter().map(mechanism).collect::<Result<_, _>>()?,
            must_exist: it.must_exist,
        },
        Change::Limit(entry) => AccessChange::Limit {
            prefix: entry.prefix,
            limit: limit(entry.limit.unwrap_or_default()),
        },
        Change::Allowances(entry) => AccessChange::Allowances(AllowanceChange {
            team: team(entry.team.unwrap_or_default()),
            only_warns: entry.only_warns,
            amounts: amounts(&entry.amounts)?,
        }),
        Change::OldPassword(entry) => AccessChange::OldPassword(rotation::password_change(entry)?),
        Change::Certificate(entry) => {
            AccessChange::Certificate(rotation::certificate_change(entry)?)
        }
        Change::Quota(it) => AccessChange::Quota {
            entity: entity(it.entity.unwrap_or_default()),
            rates: rates(it.rates.unwrap_or_default()),
        },
    })
}

pub(crate) fn stored_acl(acl: &Acl) -> stored::StoredAcl {
    stored::StoredAcl {
        principal: acl.principal.clone(),
        resource_type: acl.kind as i32,
        prefixed: acl.is_prefixed,
        name: acl.name.clone(),
        operation: acl.operation as i32,
        deny: acl.denies,
    }
}

pub(crate) fn acl(it: stored::StoredAcl) -> Result<Acl, DecodeError> {
    Ok(Acl {
        principal: it.principal,
        kind: ResourceType::numbered(it.resource_type)
            .ok_or(DecodeError::OutOfRange("a resource type"))?,
        is_prefixed: it.prefixed,
        name: it.name,
        operation: Operation::numbered(it.operation)
            .ok_or(DecodeError::OutOfRange("an operation"))?,
        denies: it.deny,
    })
}

fn mechanism(number: i32) -> Result<Mechanism, DecodeError> {
    Mechanism::numbered(number).ok_or(DecodeError::OutOfRange("a mechanism"))
}

pub(crate) fn stored_credentials(all: &Credentials) -> Vec<stored::StoredCredential> {
    let each = all.clone().into_iter().map(|(mechanism, credential)| {
        let Credential { iterations, salt, stored_key, server_key } = credential;
        let mechanism = mechanism as i32;
        stored::StoredCredential { mechanism, iterations, salt, stored_key, server_key }
    });
    each.collect()
}

pub(crate) fn credentials(all: Vec<stored::StoredCredential>) -> Result<Credentials, DecodeError> {
    let each = all.into_iter().map(|it| {
        // Copied, so that a credential does not keep the buffer of a whole entry alive.
        let [salt, stored_key, server_key] =
            [it.salt, it.stored_key, it.server_key].map(|bytes| bytes.to_vec().into());
        let credential = Credential { iterations: it.iterations, salt, stored_key, server_key };
        Ok((mechanism(it.mechanism)?, credential))
    });
    each.collect()
}

pub(crate) fn stored_entity(entity: &QuotaEntity) -> stored::StoredQuotaEntity {
    stored::StoredQuotaEntity { user: entity.user.clone(), client_id: entity.client_id.clone() }
}

pub(crate) fn entity(it: stored::StoredQuotaEntity) -> QuotaEntity {
    QuotaEntity { user: it.user, client_id: it.client_id }
}

pub(crate) fn stored_limit(limit: TenantLimit) -> stored::StoredLimit {
    stored::StoredLimit { partitions: limit.partitions, stored_bytes: limit.stored_bytes }
}

pub(crate) fn limit(stored: stored::StoredLimit) -> TenantLimit {
    TenantLimit { partitions: stored.partitions, stored_bytes: stored.stored_bytes }
}

pub(crate) fn stored_team(team: &Team) -> stored::StoredTeam {
    stored::StoredTeam { name: team.name().to_owned(), is_user: team.is_user() }
}

pub(crate) fn team(stored: stored::StoredTeam) -> Team {
    Team::new(stored.name, stored.is_user)
}

pub(crate) fn stored_amounts(all: &BTreeMap<SharedResource, u64>) -> Vec<stored::StoredAmount> {
    let each = all.iter().map(|(resource, amount)| stored::StoredAmount {
        resource: *resource as i32,
        amount: *amount,
    });
    each.collect()
}

pub(crate) fn amounts(
    all: &[stored::StoredAmount],
) -> Result<BTreeMap<SharedResource, u64>, DecodeError> {
    let each = all.iter().map(|one| Some((SharedResource::numbered(one.resource)?, one.amount)));
    each.collect::<Option<_>>().ok_or(DecodeError::OutOfRange("a shared resource"))
}

pub(crate) fn stored_rates(rates: &Rates) -> stored::StoredRates {
    stored::StoredRates {
        producer_byte_rate: rates.get(&Rate::Produce).copied(),
        consumer_byte_rate: rates.get(&Rate::Consume).copied(),
        request_rate: rates.get(&Rate::Requests).copied(),
    }
}

pub(crate) fn rates(it: stored::StoredRates) -> Rates {
    let limits = [it.producer_byte_rate, it.consumer_byte_rate, it.request_rate];
    let all = [Rate::Produce, Rate::Consume, Rate::Requests].into_iter().zip(limits);
    all.filter_map(|(rate, limit)| Some((rate, limit?))).collect()
}

pub(crate) fn stored_record(record: &AuditRecord) -> stored::StoredAuditRecord {
    let AuditRecord { time_ms, principal, client_id, address, change, whole_change } =
        record.clone();
    stored::StoredAuditRecord { time_ms, principal, client_id, address, change, whole_change }
}

pub(crate) fn record(it: stored::StoredAuditRecord) -> AuditRecord {
    let stored::StoredAuditRecord { time_ms, principal, client_id, address, change, whole_change } =
        it;
    AuditRecord { time_ms, principal, client_id, address, change, whole_change }
}
