//! The rows of access control, on shard 0: tags 16 to 19, 32 to 37 and 40. An ACL is a key
//! without a value.

use prost::Message as _;
use waymark_proto::stored::UserRow;
use waymark_proto::stored::{AllowancesRow, RolesRow};

use super::key::{ACL, AUDIT_RECORD, KeyWriter, QUOTA, USER, read_key};
use super::key::{ALLOWANCES, LIMIT};
use super::key::{OLD_PASSWORDS, REVOKED_CERTIFICATE};
use super::key::{OWNERS_DENIAL, ROLES};
use super::rotation;
use super::{RowError, read, row};
use crate::access::{AccessRow, AccessState, AllowanceSettings};
use crate::codec::access::{
    acl, credentials, entity, rates, record, stored_acl, stored_credentials, stored_entity,
    stored_rates, stored_record,
};
use crate::codec::access::{amounts, limit, stored_amounts, stored_limit, stored_team, team};
use crate::codec::audit_topic;
use crate::reply::Row;

const FAMILY: &str = "access";

pub(super) fn drain(state: &mut AccessState, rows: &mut Vec<Row>) {
    let first = rows.len();
    rows.extend(std::mem::take(&mut state.dirty).into_iter().map(|dirty| row_of(state, dirty)));
    rows[first..].sort_by(|one, other| one.key.cmp(&other.key));
}

pub(super) fn row_of(state: &AccessState, about: AccessRow) -> Row {
    let tagged = |tag: u8, key: Vec<u8>| [vec![tag], key].concat();
    match about {
        AccessRow::Acl(acl) => {
            let key = tagged(ACL, stored_acl(&acl).encode_to_vec());
            row(key, state.acls.0.contains(&acl).then_some(()))
        }
        AccessRow::OwnersDenial(acl) => {
            let key = tagged(OWNERS_DENIAL, stored_acl(&acl).encode_to_vec());
            row(key, state.owners_denials.contains(&acl).then_some(()))
        }
        AccessRow::Roles(user) => {
            let roles = state.roles.0.get(&user).map(|roles| roles.iter().cloned().collect());
            row(KeyWriter::new(ROLES).text(&user).finish(), roles.map(|roles| RolesRow { roles }))
        }
        AccessRow::User(name) => {
            let user = state.users.get(&name).map(stored_credentials);
            let user = user.map(|credentials| UserRow { credentials });
            row(KeyWriter::new(USER).text(&name).finish(), user)
        }
        AccessRow::Limit(prefix) => {
            let key = KeyWriter::new(LIMIT).text(&prefix).finish();
            row(key, state.limits.0.get(&prefix).copied().map(stored_limit))
        }
        AccessRow::Allowances(team) => {
            let value = state.allowances.get(&team).map(|set| AllowancesRow {
                only_warns: set.only_warns,
                amounts: stored_amounts(&set.amounts),
            });
            row(tagged(ALLOWANCES, stored_team(&team).encode_to_vec()), value)
        }
        AccessRow::OldPasswords(user) => rotation::of_old_passwords(state, &user),
        AccessRow::Revoked(id) => rotation::of_revoked(state, id),
        AccessRow::Quota(entity) => {
            let key = tagged(QUOTA, stored_entity(&entity).encode_to_vec());
            row(key, state.quotas.0.get(&entity).map(stored_rates))
        }
        AccessRow::AuditTopic => {
            row(vec![super::key::AUDIT_TOPIC], state.audit_topic.map(audit_topic::stored_row))
        }
        AccessRow::Record(number) => {
            let key = KeyWriter::new(AUDIT_RECORD).uint64(number).finish();
            row(key, state.history.get(&number).map(stored_record))
        }
    }
}

pub(super) fn load(
    state: &mut AccessState,
    tag: u8,
    key: &[u8],
    value: &[u8],
) -> Result<(), RowError> {
    let malformed = |source| RowError::Value { family: FAMILY, source };
    match tag {
        ACL => state.acls.0.extend([acl(read(FAMILY, key)?).map_err(malformed)?]),
        OWNERS_DENIAL => state.owners_denials.extend([acl(read(FAMILY, key)?).map_err(malformed)?]),
        ROLES => {
            let user = read_key(FAMILY, key, |key| key.text())?.to_owned();
            let RolesRow { roles } = read(FAMILY, value)?;
            state.roles.0.insert(user, roles.into_iter().collect());
        }
        USER => {
            let name = read_key(FAMILY, key, |key| key.text())?.to_owned();
            let user: UserRow = read(FAMILY, value)?;
            state.users.insert(name, credentials(user.credentials).map_err(malformed)?);
        }
        LIMIT => {
            let prefix = read_key(FAMILY, key, |key| key.text())?.to_owned();
            state.limits.0.insert(prefix, limit(read(FAMILY, value)?));
        }
        ALLOWANCES => {
            let stored: AllowancesRow = read(FAMILY, value)?;
            let amounts = amounts(&stored.amounts).map_err(malformed)?;
            let set = AllowanceSettings { only_warns: stored.only_warns, amounts };
            state.allowances.insert(team(read(FAMILY, key)?), set);
        }
        OLD_PASSWORDS | REVOKED_CERTIFICATE => rotation::load(state, tag, key, value)?,
        super::key::AUDIT_TOPIC => {
            let topic = audit_topic::of_row(&read(FAMILY, value)?);
            state.audit_topic = Some(topic.map_err(malformed)?);
        }
        QUOTA => state.quotas.0.extend([(entity(read(FAMILY, key)?), rates(read(FAMILY, value)?))]),
        _ => {
            let number = read_key(FAMILY, key, |key| key.uint64())?;
            state.history.insert(number, record(read(FAMILY, value)?));
        }
    }
    Ok(())
}
