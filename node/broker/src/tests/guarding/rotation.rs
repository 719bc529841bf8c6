//! An old password holds for its time and gives no power over its successor, and the revocation of
//! the caller's own certificate needs force.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ring::{hmac, pbkdf2};
use tokio::time::{sleep, timeout};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::tls::CertificateId;
use waymark_proto::transport::TlsPeer;

use super::{GuardedNode, deadline};
use crate::access::{
    AccessChange, Acl, CLUSTER_NAME, Caller, Credentials, Guard, Login, Mechanism, Operation,
    ResourceType, RevocationRequest, credential_from_salted,
};
use crate::tests::fixture::NOON;

const FIRST: &str = "the first password";
const SECOND: &str = "the second password";
const THIRD: &str = "the third password";
const KEEP: Duration = Duration::from_secs(60);
const END: i64 = NOON + 60_000;

async fn rotate(by: &Guard, password: &str) -> Result<Option<i64>, Failure> {
    Ok(by.rotate_password("ann", password.into(), KEEP, deadline()).await?.1)
}

fn code<T>(outcome: Result<T, Failure>) -> Option<FailureCode> {
    outcome.err().map(|failure| failure.code)
}

fn salted(mechanism: Mechanism, password: &str, salt: &[u8], rounds: u32) -> Vec<u8> {
    let (algorithm, length) = match mechanism {
        Mechanism::Sha256 => (pbkdf2::PBKDF2_HMAC_SHA256, 32),
        Mechanism::Sha512 => (pbkdf2::PBKDF2_HMAC_SHA512, 64),
    };
    let mut salted = vec![0; length];
    pbkdf2::derive(algorithm, rounds.try_into().unwrap(), salt, password.as_bytes(), &mut salted);
    salted
}

impl GuardedNode {
    async fn rotated() -> Self {
        let node = Self::start().await;
        node.set_password(FIRST).await;
        assert_eq!(rotate(&node.admin(), SECOND).await, Ok(Some(END)));
        node
    }

    async fn login(&self, password: &str) -> Login {
        self.access.check_password("ann", password.into(), None).await.unwrap()
    }

    async fn ann(&self, password: &str) -> Arc<Guard> {
        self.access.guard(Caller { login: self.login(password).await, ..Caller::default() })
    }

    async fn ends(&self, login: &Login) -> bool {
        timeout(KEEP, self.access.until_revoked(login)).await.is_ok()
    }

    /// Logs in as a client does, which also checks the server's signature.
    async fn admits_by_scram(&self, mechanism: Mechanism, password: &str) -> bool {
        let exchange = self.access.begin_scram(mechanism, b"n,,n=ann,r=own").unwrap();
        let challenge = exchange.challenge();
        let fields: Vec<&str> = challenge.split(',').map(|field| &field[2..]).collect();
        let (salt, rounds) = (STANDARD.decode(fields[1]).unwrap(), fields[2].parse().unwrap());
        let salted = salted(mechanism, password, &salt, rounds);
        let keys = credential_from_salted(mechanism, &salted, &salt, rounds);
        let algorithm = match mechanism {
            Mechanism::Sha256 => hmac::HMAC_SHA256,
            Mechanism::Sha512 => hmac::HMAC_SHA512,
        };
        let sign =
            |key: &[u8], text: &str| hmac::sign(&hmac::Key::new(algorithm, key), text.as_bytes());
        let signed = format!("c=biws,r={}", fields[0]);
        let exchanged = format!("n=ann,r=own,{challenge},{signed}");
        let (key, signature) = (sign(&salted, "Client Key"), sign(&keys.stored_key, &exchanged));
        let proof: Vec<u8> =
            key.as_ref().iter().zip(signature.as_ref()).map(|(a, b)| a ^ b).collect();
        let last = format!("{signed},p={}", STANDARD.encode(proof));
        let expected = format!("v={}", STANDARD.encode(sign(&keys.server_key, &exchanged)));
        let answer = self.access.finish_scram(&exchange, last.as_bytes(), None).await;
        answer.is_ok_and(|(_, answer)| answer == expected)
    }

    /// Returns whether a password passes as it is, and by each mechanism.
    async fn ways_in(&self, password: &str) -> [bool; 3] {
        [
            self.admits(password).await,
            self.admits_by_scram(Mechanism::Sha256, password).await,
            self.admits_by_scram(Mechanism::Sha512, password).await,
        ]
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn an_old_password_and_its_logins_hold_until_their_time_ends() {
    let node = GuardedNode::start().await;
    node.set_password(FIRST).await;
    let old = node.login(FIRST).await;
    rotate(&node.admin(), SECOND).await.unwrap();
    node.fixture.clock.set(END - 1_000);
    assert_eq!([node.ways_in(FIRST).await, node.ways_in(SECOND).await], [[true; 3]; 2]);
    assert_eq!(node.access.stats().old_password_logins.get(), 3);
    assert_eq!(node.admin().old_passwords().await, Ok(vec![("ann".to_owned(), END)]));
    assert!(!node.ends(&old).await);

    let ends_with_the_time = async {
        node.fixture.clock.set(END - 1_000);
        let time_passes = async {
            sleep(Duration::from_secs(1)).await;
            node.fixture.clock.set(END);
        };
        futures::join!(node.ends(&old), time_passes).0
    };
    assert!(ends_with_the_time.await && !node.ends(&node.login(SECOND).await).await);
    assert_eq!([node.ways_in(FIRST).await, node.ways_in(SECOND).await], [[false; 3], [true; 3]]);
    assert_eq!(node.admin().old_passwords().await, Ok(Vec::new()));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn a_retry_prolongs_nothing_and_does_not_undo_the_next_rotation() {
    let node = GuardedNode::rotated().await;
    node.fixture.clock.set(NOON + 1_000);
    assert_eq!(rotate(&node.admin(), SECOND).await, Ok(Some(END)));
    assert_eq!(rotate(&node.admin(), THIRD).await, Ok(Some(END + 1_000)));
    assert_eq!(code(rotate(&node.admin(), SECOND).await), Some(FailureCode::InvalidArgument));
    for password in [FIRST, SECOND, THIRD] {
        assert_eq!(node.ways_in(password).await, [true; 3], "{password}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn rotations_at_the_same_time_both_take_effect_and_bad_ones_are_refused() {
    let node = GuardedNode::start().await;
    let admin = node.admin();
    assert_eq!(code(rotate(&admin, FIRST).await), Some(FailureCode::ConditionFailed));
    node.set_password(FIRST).await;
    assert_eq!(rotate(&admin, FIRST).await, Ok(None));
    for (password, keep) in [("short", KEEP), (SECOND, Duration::ZERO), (SECOND, 50_000 * KEEP)] {
        let refused = admin.rotate_password("ann", password.into(), keep, deadline()).await;
        assert_eq!(code(refused), Some(FailureCode::InvalidArgument));
    }
    futures::try_join!(rotate(&admin, SECOND), rotate(&admin, THIRD)).unwrap();
    assert!(node.admits(FIRST).await && node.admits(SECOND).await && node.admits(THIRD).await);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn a_plain_change_or_an_early_end_cuts_an_old_password_off() {
    let node = GuardedNode::rotated().await;
    let (old, new) = (node.login(FIRST).await, node.login(SECOND).await);
    node.set_password(SECOND).await;
    assert!(node.ends(&old).await && !node.admits(FIRST).await && !node.ends(&new).await);
    rotate(&node.admin(), THIRD).await.unwrap();
    node.ann(THIRD).await.end_old_passwords("ann".to_owned(), deadline()).await.unwrap();
    assert!(node.ends(&new).await && !node.admits(SECOND).await && node.admits(THIRD).await);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow; tests/cluster.sh runs it"]
async fn an_old_password_does_not_change_its_user_even_with_every_right() {
    let node = GuardedNode::start().await;
    node.set_password(FIRST).await;
    let ann = node.ann(FIRST).await;
    assert_eq!(
        [rotate(&ann, SECOND).await, rotate(&ann, SECOND).await],
        [Ok(Some(END)), Ok(Some(END))]
    );
    let all = Acl {
        principal: "User:ann".to_owned(),
        kind: ResourceType::Cluster,
        is_prefixed: false,
        name: CLUSTER_NAME.to_owned(),
        operation: Operation::All,
        denies: false,
    };
    let grant = AccessChange::Acls { add: vec![all], remove: Vec::new() };
    node.admin().change_access(grant, deadline()).await.unwrap();
    let (name, delete) = (|| "ann".to_owned(), vec![Mechanism::Sha256]);
    let of_kafka =
        AccessChange::User { name: name(), set: Credentials::new(), delete, must_exist: None };
    let refusals = [
        code(rotate(&ann, THIRD).await),
        code(rotate(&ann, FIRST).await),
        code(ann.set_password(name(), FIRST.into(), None, deadline()).await),
        code(ann.change_access(of_kafka, deadline()).await),
        code(ann.end_old_passwords(name(), deadline()).await),
    ];
    assert_eq!(refusals, [Some(FailureCode::PermissionDenied); 5]);
}

#[tokio::test(start_paused = true)]
async fn imported_keys_are_kept_and_their_successors_count_as_a_nodes() {
    let node = GuardedNode::start().await;
    let import = async |mechanism, password| {
        let keys = credential_from_salted(
            mechanism,
            &salted(mechanism, password, b"s", 4_096),
            b"s",
            4_096,
        );
        let (name, set) = ("ann".to_owned(), [(mechanism, keys)].into());
        let change = AccessChange::User { name, set, delete: Vec::new(), must_exist: None };
        node.admin().change_access(change, deadline()).await.unwrap();
    };
    import(Mechanism::Sha256, FIRST).await;
    rotate(&node.admin(), SECOND).await.unwrap();
    assert_eq!(
        [node.ways_in(FIRST).await, node.ways_in(SECOND).await],
        [[true, true, false], [true; 3]]
    );
    import(Mechanism::Sha512, THIRD).await;
    assert!(!node.admits(FIRST).await && !node.admits(SECOND).await);
}

#[tokio::test(start_paused = true)]
async fn the_callers_own_certificate_needs_force_and_a_revocation_can_be_taken_back() {
    let (node, id) = (GuardedNode::start().await, CertificateId::of_signed_part(b"own"));
    let (admin, peer) = (node.admin(), TlsPeer::user("admin").with_certificate(id));
    let revoke = async |is_forced| {
        let request = RevocationRequest { id, is_forced, own: Some(id), ..Default::default() };
        code(admin.revoke_certificate(request, deadline()).await)
    };
    let refusal = async || code(node.access.check_certificate(&peer).await);
    assert_eq!([revoke(false).await, refusal().await], [Some(FailureCode::ConditionFailed), None]);
    assert_eq!([revoke(true).await, refusal().await], [None, Some(FailureCode::Unauthenticated)]);
    admin.unrevoke_certificate(id, deadline()).await.unwrap();
    assert_eq!(refusal().await, None);
}
