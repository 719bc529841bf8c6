//! The rows of old passwords and of revoked certificates, on shard 0: tags 35 and 36.

use waymark_proto::stored::OldPasswordsRow;
use waymark_proto::tls::CertificateId;

use super::key::{KeyWriter, OLD_PASSWORDS, REVOKED_CERTIFICATE, read_key};
use super::{RowError, read, row};
use crate::access::AccessState;
use crate::codec::rotation::{
    certificate_id, passwords, revocation, stored_password, stored_revocation,
};
use crate::reply::Row;

const FAMILY: &str = "rotation";

pub(super) fn of_old_passwords(state: &AccessState, user: &str) -> Row {
    let kept = state.old_passwords.get(user);
    let kept = kept.map(|all| OldPasswordsRow { kept: all.iter().map(stored_password).collect() });
    row(KeyWriter::new(OLD_PASSWORDS).text(user).finish(), kept)
}

pub(super) fn of_revoked(state: &AccessState, id: CertificateId) -> Row {
    let key = [&[REVOKED_CERTIFICATE], id.as_bytes()].concat();
    row(key, state.revoked.get(&id).map(stored_revocation))
}

pub(super) fn load(
    state: &mut AccessState,
    tag: u8,
    key: &[u8],
    value: &[u8],
) -> Result<(), RowError> {
    let malformed = |source| RowError::Value { family: FAMILY, source };
    if tag == OLD_PASSWORDS {
        let user = read_key(FAMILY, key, |key| key.text())?.to_owned();
        let stored: OldPasswordsRow = read(FAMILY, value)?;
        state.old_passwords.insert(user, passwords(stored.kept).map_err(malformed)?);
    } else {
        let id = certificate_id(key).map_err(malformed)?;
        state.revoked.insert(id, revocation(read(FAMILY, value)?));
    }
    Ok(())
}
