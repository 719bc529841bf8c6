//! Tests of old passwords and of revoked certificates, above all of late and repeated entries.

use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;
use waymark_proto::tls::CertificateId;

use crate::access::revoked_certificates::MAX_REVOKED;
use crate::access::{
    AccessChange, AccessState, CertificateChange, CertificateRevocation, Credential, Credentials,
    KeptPassword, Mechanism, OldPasswordChange,
};
use crate::reply::Refusal;

fn keys(password: &str) -> Credentials {
    let key = Bytes::copy_from_slice(password.as_bytes());
    let (salt, stored_key, server_key) = (key.clone(), key.clone(), key);
    [(Mechanism::Sha256, Credential { iterations: 4_096, salt, stored_key, server_key })].into()
}

fn kept(password: &str, until_ms: i64) -> KeptPassword {
    KeptPassword { keys: keys(password), until_ms }
}

fn set(password: &str) -> AccessChange {
    let (name, set) = ("a".to_owned(), keys(password));
    AccessChange::User { name, set, delete: Vec::new(), must_exist: None }
}

fn rotate(from: &str, to: &str, now_ms: i64) -> AccessChange {
    let (name, replaced, set) = ("a".to_owned(), kept(from, now_ms + 10), keys(to));
    AccessChange::OldPassword(OldPasswordChange::Keep { name, replaced, set, now_ms })
}

fn end(ended: Vec<KeptPassword>) -> AccessChange {
    AccessChange::OldPassword(OldPasswordChange::End { name: "a".to_owned(), ended })
}

fn id(number: usize) -> CertificateId {
    CertificateId::from_bytes(&(number as u128).to_be_bytes()).unwrap()
}

fn revoke(number: usize, revoked_ms: i64, expires_ms: Option<i64>) -> AccessChange {
    let revocation = CertificateRevocation { subject: "CN=a".to_owned(), expires_ms, revoked_ms };
    AccessChange::Certificate(CertificateChange::Revoke(id(number), revocation))
}

fn unrevoke(number: usize, revoked_ms: i64) -> AccessChange {
    AccessChange::Certificate(CertificateChange::Unrevoke(id(number), revoked_ms))
}

/// Generates a change of old passwords or of revoked certificates.
pub(super) fn any_rotation() -> impl Strategy<Value = AccessChange> {
    let time = || 0_i64..3;
    prop_oneof![
        "[ab]".prop_map(|password| set(&password)),
        ("[ab]", "[ab]", time()).prop_map(|(from, to, now_ms)| rotate(&from, &to, now_ms)),
        vec(("[ab]", time()).prop_map(|(old, ms)| kept(&old, ms + 10)), 0..3).prop_map(end),
        (0_usize..2, time(), any::<Option<i64>>()).prop_map(|(id, ms, end)| revoke(id, ms, end)),
        (0_usize..2, time()).prop_map(|(id, ms)| unrevoke(id, ms)),
    ]
}

fn after(changes: &[AccessChange]) -> AccessState {
    let mut state = AccessState::default();
    for change in changes {
        drop(state.apply(change.clone()));
    }
    state
}

#[test]
fn a_repeated_rotation_changes_nothing_and_a_late_one_is_refused() {
    let mut state = after(&[set("1"), rotate("1", "2", 0)]);
    assert_eq!(state.apply(rotate("2", "2", 5)), Ok(false));
    assert_eq!(state.apply(rotate("1", "2", 5)), Ok(false));
    assert_eq!(state.old_passwords_of("a"), [kept("1", 10)]);
    state.apply(set("3")).unwrap();
    assert_eq!(state.apply(rotate("1", "2", 0)), Err(Refusal::UserCondition { exists: true }));
    let removed = AccessState::default().apply(rotate("1", "2", 0));
    assert_eq!(removed, Err(Refusal::UserCondition { exists: false }));
}

#[test]
fn a_second_rotation_leaves_the_first_password_its_time_up_to_a_limit() {
    let twice = [set("1"), rotate("1", "2", 0), rotate("2", "3", 1)];
    let mut state = after(&twice);
    assert_eq!(state.old_passwords_of("a"), [kept("1", 10), kept("2", 11)]);
    state.apply(rotate("3", "4", 2)).unwrap();
    state.apply(rotate("4", "5", 3)).unwrap();
    assert!(matches!(state.apply(rotate("5", "6", 9)), Err(Refusal::Invalid(_))));
    assert_eq!((&state.users["a"], state.old_passwords_of("a").len()), (&keys("5"), 4));
    state.apply(rotate("5", "6", 12)).unwrap();
    assert_eq!(state.old_passwords_of("a"), [kept("4", 13), kept("5", 22)]);
}

#[test]
fn every_other_change_of_a_user_ends_its_old_passwords() {
    let (name, delete) = ("a".to_owned(), Mechanism::VALUES.to_vec());
    let remove = AccessChange::User { name, set: Credentials::new(), delete, must_exist: None };
    let ends = |change: &AccessChange| {
        let mut state = after(&[set("1"), rotate("1", "2", 0)]);
        state.apply(change.clone()) == Ok(true) && state.old_passwords.is_empty()
    };
    let changes = [set("2"), set("3"), remove];
    assert!(changes.iter().all(ends));
}

#[test]
fn a_late_end_spares_a_later_password() {
    let first = end(vec![kept("1", 10)]);
    let changes = [set("1"), rotate("1", "2", 0), first.clone(), rotate("2", "3", 1), first];
    assert_eq!(after(&changes).old_passwords_of("a"), [kept("2", 11)]);
}

#[test]
fn a_late_entry_takes_no_later_revocation_back() {
    let changes = [revoke(1, 5, None), unrevoke(1, 5), revoke(1, 6, None), unrevoke(1, 5)];
    assert!(after(&changes[..2]).revoked.is_empty());
    let mut state = after(&changes);
    assert_eq!(state.apply(revoke(1, 7, None)), Ok(false));
    assert_eq!(state.revoked[&id(1)].revoked_ms, 6);
}

#[test]
fn a_full_list_drops_only_certificates_that_have_long_expired() {
    const DAY: i64 = 86_400_000;
    let all = (0..MAX_REVOKED).map(|number| revoke(number, 0, (number == 7).then_some(DAY)));
    let mut state = after(&all.collect::<Vec<_>>());
    assert!(matches!(state.apply(revoke(MAX_REVOKED, 2 * DAY, None)), Err(Refusal::Invalid(_))));
    assert_eq!(state.apply(revoke(MAX_REVOKED, 9 * DAY, None)), Ok(true));
    assert_eq!((state.revoked.len(), state.revoked.get(&id(7))), (MAX_REVOKED, None));
}
