//! The stored form of old passwords and of revoked certificates, in entries and in rows.

use waymark_proto::stored;
use waymark_proto::tls::CertificateId;

use super::DecodeError;
use super::access::{credentials, stored_credentials};
use crate::access::{CertificateChange, CertificateRevocation, KeptPassword, OldPasswordChange};

pub(super) fn stored_password_change(change: &OldPasswordChange) -> stored::OldPasswordEntry {
    match change {
        OldPasswordChange::Keep { name, replaced, set, now_ms } => stored::OldPasswordEntry {
            name: name.clone(),
            replaced: Some(stored_password(replaced)),
            set: stored_credentials(set),
            now_ms: *now_ms,
            ended: Vec::new(),
        },
        OldPasswordChange::End { name, ended } => stored::OldPasswordEntry {
            name: name.clone(),
            ended: ended.iter().map(stored_password).collect(),
            ..Default::default()
        },
    }
}

pub(super) fn password_change(
    entry: stored::OldPasswordEntry,
) -> Result<OldPasswordChange, DecodeError> {
    let stored::OldPasswordEntry { name, replaced, set, now_ms, ended } = entry;
    Ok(match replaced {
        Some(replaced) => {
            let (replaced, set) = (password(replaced)?, credentials(set)?);
            OldPasswordChange::Keep { name, replaced, set, now_ms }
        }
        None => OldPasswordChange::End { name, ended: passwords(ended)? },
    })
}

pub(crate) fn stored_password(old: &KeptPassword) -> stored::StoredOldPassword {
    stored::StoredOldPassword { keys: stored_credentials(&old.keys), until_ms: old.until_ms }
}

fn password(old: stored::StoredOldPassword) -> Result<KeptPassword, DecodeError> {
    Ok(KeptPassword { keys: credentials(old.keys)?, until_ms: old.until_ms })
}

pub(crate) fn passwords(
    all: Vec<stored::StoredOldPassword>,
) -> Result<Vec<KeptPassword>, DecodeError> {
    all.into_iter().map(password).collect()
}

pub(super) fn stored_certificate_change(change: &CertificateChange) -> stored::CertificateEntry {
    let (id, revoke, unrevoke_ms) = match change {
        CertificateChange::Revoke(id, revocation) => (id, Some(stored_revocation(revocation)), 0),
        CertificateChange::Unrevoke(id, revoked_ms) => (id, None, *revoked_ms),
    };
    stored::CertificateEntry { id: id.as_bytes().to_vec().into(), revoke, unrevoke_ms }
}

pub(super) fn certificate_change(
    entry: stored::CertificateEntry,
) -> Result<CertificateChange, DecodeError> {
    let id = certificate_id(&entry.id)?;
    Ok(match entry.revoke {
        Some(revoke) => CertificateChange::Revoke(id, revocation(revoke)),
        None => CertificateChange::Unrevoke(id, entry.unrevoke_ms),
    })
}

pub(crate) fn certificate_id(bytes: &[u8]) -> Result<CertificateId, DecodeError> {
    CertificateId::from_bytes(bytes).ok_or(DecodeError::OutOfRange("a certificate's id"))
}

pub(crate) fn stored_revocation(revocation: &CertificateRevocation) -> stored::StoredRevocation {
    let CertificateRevocation { subject, expires_ms, revoked_ms } = revocation.clone();
    stored::StoredRevocation { subject, expires_ms, revoked_ms }
}

pub(crate) fn revocation(stored: stored::StoredRevocation) -> CertificateRevocation {
    let stored::StoredRevocation { subject, expires_ms, revoked_ms } = stored;
    CertificateRevocation { subject, expires_ms, revoked_ms }
}
