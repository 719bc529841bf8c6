//! Checks passwords, sent as they are or proved by SCRAM, and notices when one is revoked. An
//! unknown user and a wrong password get the same answer after the same time.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use ring::hmac;
use subtle::ConstantTimeEq as _;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep_until};
use waymark_node_base::mutants;
use waymark_node_state::access::{Credential, Credentials, MAX_ENTITIES, Mechanism};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::secret::{Secret, random_bytes};

use super::AccessControl;
use super::caller::{Login, Validity};
use super::imported_keys::{ImportLocks, is_derived};
use super::scram::{self, ClientFirst, ITERATIONS, ScramExchange};

/// The most passwords that are hashed at a time, so that logins leave the processors to Raft.
const CONCURRENT_HASHES: usize = 2;
/// The time after which a failure is answered, and the same after many failures.
const FAILURE_DELAY: Duration = Duration::from_millis(100);
const LONG_DELAY: Duration = Duration::from_secs(1);
/// So many failures of one name and address within the window lead to the long delay.
const FEW_FAILURES: u32 = 10;
const WINDOW: Duration = Duration::from_secs(60);
/// The most pairs of name and address whose failures are counted. Others get the long delay.
const MOST_COUNTED: usize = 10_000;
pub(super) const SALT_BYTES: usize = 32;

const WRONG: &str = "the user does not exist or the password is wrong: check sasl.username and \
    sasl.password, or set a new one with `waymark user password`";

/// The beginning of a window and the failures in it, by the tag of a name and by address.
type FailureCounts = BTreeMap<(Bytes, Option<IpAddr>), (Instant, u32)>;

#[derive(Debug)]
pub(super) struct Passwords {
    /// Lives only in this process.
    key: hmac::Key,
    /// For each user, the tag of the stored key and the password that matched last.
    verified: Mutex<BTreeMap<String, Bytes>>,
    hashing: Arc<Semaphore>,
    failures: Mutex<FailureCounts>,
    pub(super) imports: ImportLocks,
}

impl Default for Passwords {
    fn default() -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, &random_bytes::<32>());
        let hashing = Arc::new(Semaphore::new(CONCURRENT_HASHES));
        let imports = ImportLocks::default();
        Self { key, verified: Mutex::default(), hashing, failures: Mutex::default(), imports }
    }
}

impl Passwords {
    fn tag(&self, prefix: &[u8], text: &str) -> Bytes {
        Bytes::copy_from_slice(hmac::sign(&self.key, &[prefix, text.as_bytes()].concat()).as_ref())
    }

    /// Returns a credential that no password matches, and that looks the same at each attempt.
    fn invented(&self, mechanism: Mechanism, user: &str) -> Credential {
        let salt = self.tag(mechanism.word().as_bytes(), user);
        let (stored_key, server_key) = (Bytes::new(), Bytes::new());
        Credential { iterations: *ITERATIONS.end(), salt, stored_key, server_key }
    }

    fn remembered(&self, user: &str, stored: &Credentials, password: &str) -> Option<Mechanism> {
        let known = self.verified.lock().get(user)?.clone();
        let matches = |it: &Credential| self.tag(&it.stored_key, password).ct_eq(&known).into();
        stored.iter().find(|(_, credential)| matches(credential)).map(|(mechanism, _)| *mechanism)
    }

    fn remember(&self, user: &str, credential: &Credential, password: &str) {
        let (tag, mut verified) =
            (self.tag(&credential.stored_key, password), self.verified.lock());
        if verified.len() > MAX_ENTITIES {
            verified.clear();
        }
        verified.insert(user.to_owned(), tag);
    }

    /// Counts a failure, and returns the delay of its answer.
    fn delay(&self, user: &str, from: Option<SocketAddr>) -> Duration {
        let key = (self.tag(b"failure", user), from.map(|from| from.ip()));
        let (now, mut failures) = (Instant::now(), self.failures.lock());
        if failures.len() >= MOST_COUNTED {
            failures.retain(|_, (since, _)| now < *since + WINDOW);
            if failures.len() >= MOST_COUNTED {
                return LONG_DELAY;
            }
        }
        let (since, count) = failures.entry(key).or_insert((now, 0));
        if now >= *since + WINDOW {
            (*since, *count) = (now, 0);
        }
        *count = count.saturating_add(1);
        if *count > FEW_FAILURES { LONG_DELAY } else { FAILURE_DELAY }
    }
}

fn login(user: &str, mechanism: Mechanism, credential: &Credential) -> Login {
    Login::of_user(user, Validity::Password(mechanism, credential.stored_key.clone()))
}

impl AccessControl {
    /// Checks a password that a caller has sent as it is.
    ///
    /// # Errors
    /// If it is wrong; retriably, while this node does not know the users.
    pub async fn check_password(
        &self,
        user: &str,
        password: Secret,
        from: Option<SocketAddr>,
    ) -> Result<Login, Failure> {
        let (began, passwords) = (Instant::now(), &self.passwords);
        let known = self.read(|state| state.users.get(user).cloned())?;
        let exists = known.is_some();
        let invented = || Mechanism::VALUES.iter().map(|it| (*it, passwords.invented(*it, user)));
        let stored = known.unwrap_or_else(|| invented().collect());
        if mutants::planted!("password-in-log") {
            tracing::debug!(user, password = password.expose(), "a password is checked");
        }
        match self.matching(user, &stored, password).await {
            Some(mechanism) => Ok(login(user, mechanism, &stored[&mechanism])),
            None => Err(self.refuse(user, exists, from, began).await),
        }
    }

    /// Returns the mechanism whose credential the password matches.
    async fn matching(
        &self,
        user: &str,
        stored: &Credentials,
        password: Secret,
    ) -> Option<Mechanism> {
        let remembered = || self.passwords.remembered(user, stored, password.expose());
        if let Some(mechanism) = remembered() {
            return Some(mechanism);
        }
        let turn = Arc::clone(&self.passwords.hashing).acquire_owned().await;
        // Hundreds of clients of one user log in at once, and the first has just been checked.
        if let Some(mechanism) = remembered() {
            return Some(mechanism);
        }
        let (all, given) = (stored.clone(), password.clone());
        let hashed = self.parts.compute.run(move || {
            let _turn = turn;
            all.into_iter().find(|(of, stored)| scram::is_password_of(*of, stored, given.expose()))
        });
        let (mechanism, credential) = hashed.await?;
        self.passwords.remember(user, &credential, password.expose());
        Some(mechanism)
    }

    /// Returns a password's credentials for both mechanisms. Keeps each of `stored` that matches,
    /// unless it is imported: a later import would leave that in force.
    pub(super) async fn credentials_for(
        &self,
        password: Secret,
        stored: Credentials,
    ) -> Credentials {
        let turn = Arc::clone(&self.passwords.hashing).acquire_owned().await;
        let derived = self.parts.compute.run(move || {
            let (_turn, password) = (turn, password.expose());
            let each = Mechanism::VALUES.iter().map(|&of| {
                let kept = stored.get(&of).filter(|stored| {
                    is_derived(stored) && scram::is_password_of(of, stored, password)
                });
                let salt = random_bytes::<SALT_BYTES>();
                let new = || scram::derive(of, password, &salt, *ITERATIONS.end());
                (of, kept.cloned().unwrap_or_else(new))
            });
            each.collect()
        });
        derived.await
    }

    /// Begins a SCRAM exchange with the client's first message.
    ///
    /// # Errors
    /// If that is malformed; retriably, while this node does not know the users.
    pub fn begin_scram(
        &self,
        mechanism: Mechanism,
        message: &[u8],
    ) -> Result<ScramExchange, Failure> {
        let why = "SCRAM's first message is malformed, or its authorization id is another user's";
        let first = ClientFirst::read(message)
            .ok_or_else(|| Failure::new(FailureCode::Unauthenticated, why))?;
        let stored = self.read(|state| state.users.get(&first.user)?.get(&mechanism).cloned())?;
        let credential = stored.unwrap_or_else(|| self.passwords.invented(mechanism, &first.user));
        Ok(ScramExchange::new(mechanism, credential, first, Secret::generate().expose()))
    }

    /// Ends an exchange with the client's proof. Also returns the server's last message.
    ///
    /// # Errors
    /// If the proof is wrong.
    pub async fn finish_scram(
        &self,
        exchange: &ScramExchange,
        message: &[u8],
        from: Option<SocketAddr>,
    ) -> Result<(Login, String), Failure> {
        let ScramExchange { mechanism, credential, first, .. } = exchange;
        match exchange.verify(message) {
            Some(last) => Ok((login(&first.user, *mechanism, credential), last)),
            None => {
                let exists = !credential.stored_key.is_empty();
                Err(self.refuse(&first.user, exists, from, Instant::now()).await)
            }
        }
    }

    async fn refuse(
        &self,
        user: &str,
        exists: bool,
        from: Option<SocketAddr>,
        began: Instant,
    ) -> Failure {
        let why =
            if exists { "the password is wrong" } else { "no user has this name and mechanism" };
        self.audit.login_failed(from, exists.then_some(user), why);
        sleep_until(began + self.passwords.delay(user, from)).await;
        Failure::new(FailureCode::Unauthenticated, WRONG)
    }

    /// Resolves once the password of a login has been changed or deleted. Other logins never do.
    pub async fn until_revoked(&self, login: &Login) {
        let Validity::Password(mechanism, key) = &login.validity else {
            return std::future::pending().await;
        };
        let mut changes = self.parts.store.changes();
        loop {
            let is_revoked = self.read(|state| {
                let stored = state.users.get(login.user()).and_then(|all| all.get(mechanism));
                stored.is_none_or(|stored| stored.stored_key != *key)
            });
            if is_revoked == Ok(true) && !mutants::planted!("stream-keeps-rights") {
                return;
            }
            if changes.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }
}
