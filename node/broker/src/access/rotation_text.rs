//! Words the changes of old passwords and of revoked certificates, for the history and the log.

use std::time::{Duration, UNIX_EPOCH};

use waymark_node_state::access::{CertificateChange, OldPasswordChange};

/// The last second that RFC 3339 can write.
const LAST_SECOND: i64 = 253_402_300_799;

pub(super) fn of_old_password(change: &OldPasswordChange) -> String {
    match change {
        OldPasswordChange::Keep { name, replaced, .. } => {
            let seconds = (replaced.until_ms / 1_000).clamp(0, LAST_SECOND).cast_unsigned();
            let end = humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(seconds));
            format!("set the password of user {name:?}, and keep the old one until {end}")
        }
        OldPasswordChange::End { name, .. } => format!("end the old passwords of user {name:?}"),
    }
}

pub(super) fn of_certificate(change: &CertificateChange) -> String {
    match change {
        CertificateChange::Revoke(id, revocation) if revocation.subject.is_empty() => {
            format!("revoke certificate {id}")
        }
        CertificateChange::Revoke(id, revocation) => {
            format!("revoke certificate {id} of {:?}", revocation.subject)
        }
        CertificateChange::Unrevoke(id, _) => format!("unrevoke certificate {id}"),
    }
}
