//! The steps of a round that keep an old password, and revoke a certificate.

use waymark_proto::tls::CertificateId;
use waymark_proto::v1;

use super::caller::{Checked, FieldCaller, same};

/// Checks that a repeated rotation keeps no second password.
pub(super) async fn keep_and_end(caller: &mut FieldCaller, name: &str) -> Checked {
    caller.send(&v1!(SetPasswordRequest { name: name, password: "the first password" })).await?;
    let rotate = v1!(RotatePasswordRequest {
        name: name,
        password: "the second password",
        keep_old_ms: 7 * 86_400_000
    });
    caller.send(&rotate).await?;
    caller.send(&rotate).await?;
    same(&old_passwords(caller, name).await?, &1, "a user has other old passwords")?;
    caller.send(&v1!(EndOldPasswordsRequest { name: name })).await?;
    same(&old_passwords(caller, name).await?, &0, "an old password stayed")
}

async fn old_passwords(caller: &mut FieldCaller, name: &str) -> Checked<usize> {
    let all: v1::ListOldPasswordsResponse = caller.ask(&v1::ListOldPasswordsRequest {}).await?;
    Ok(all.old_passwords.iter().filter(|old| old.name == name).count())
}

pub(super) async fn revoke_and_unrevoke(caller: &mut FieldCaller, name: &str) -> Checked {
    let id = CertificateId::of_signed_part(name.as_bytes()).to_string();
    let revoke =
        v1!(RevokeCertificateRequest { id: &id, subject: name, expires_ms: 1_i64, force: true });
    caller.send(&revoke).await?;
    let expected = Some((name.to_owned(), Some(1)));
    same(&revocation(caller, &id).await?, &expected, "a revocation is not stored")?;
    caller.send(&v1!(UnrevokeCertificateRequest { id: &id })).await?;
    same(&revocation(caller, &id).await?, &None, "a revocation stayed")
}

/// Returns the subject and the end of a revoked certificate.
async fn revocation(caller: &mut FieldCaller, id: &str) -> Checked<Option<(String, Option<i64>)>> {
    let all: v1::ListRevokedCertificatesResponse =
        caller.ask(&v1::ListRevokedCertificatesRequest {}).await?;
    let found = all.certificates.into_iter().find(|revoked| revoked.id == id);
    Ok(found.map(|revoked| (revoked.subject, revoked.expires_ms)))
}
