//! The rows of access control, on shard 0: tags 16 to 19. An ACL is a key without a value.

use prost::Message as _;
use waymark_proto::stored::UserRow;

use super::key::{ACL, AUDIT_RECORD, KeyWriter, QUOTA, USER, read_key};
use super::{RowError, read, row};
use crate::access::{AccessRow, AccessState};
use crate::codec::access::{
    acl, credentials, entity, rates, record, stored_acl, stored_credentials, stored_entity,
    stored_rates, stored_record,
};
use crate::reply::Row;

const FAMILY: &str = "access";

pub(super) fn drain(state: &mut AccessState, rows: &mut Vec<Row>) {
    let first = rows.len();
    let tagged = |tag: u8, key: Vec<u8>| [vec![tag], key].concat();
    rows.extend(std::mem::take(&mut state.dirty).into_iter().map(|dirty| match dirty {
        AccessRow::Acl(acl) => {
            let key = tagged(ACL, stored_acl(&acl).encode_to_vec());
            row(key, state.acls.0.contains(&acl).then_some(()))
        }
        AccessRow::User(name) => {
            let user = state.users.get(&name).map(stored_credentials);
            let user = user.map(|credentials| UserRow { credentials });
            row(KeyWriter::new(USER).text(&name).finish(), user)
        }
        AccessRow::Quota(entity) => {
            let key = tagged(QUOTA, stored_entity(&entity).encode_to_vec());
            row(key, state.quotas.0.get(&entity).map(stored_rates))
        }
        AccessRow::Record(number) => {
            let key = KeyWriter::new(AUDIT_RECORD).uint64(number).finish();
            row(key, state.history.get(&number).map(stored_record))
        }
    }));
    rows[first..].sort_by(|one, other| one.key.cmp(&other.key));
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
        USER => {
            let name = read_key(FAMILY, key, |key| key.text())?.to_owned();
            let user: UserRow = read(FAMILY, value)?;
            state.users.insert(name, credentials(user.credentials).map_err(malformed)?);
        }
        QUOTA => state.quotas.0.extend([(entity(read(FAMILY, key)?), rates(read(FAMILY, value)?))]),
        _ => {
            let number = read_key(FAMILY, key, |key| key.uint64())?;
            state.history.insert(number, record(read(FAMILY, value)?));
        }
    }
    Ok(())
}
