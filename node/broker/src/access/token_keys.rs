//! Keeps the public keys of the OIDC issuer, also through its outages. A token counts as foreign
//! only after a fetch that is newer than the token's first arrival, because the issuer may have
//! changed its keys just before.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};
use waymark_proto::secret::Secret;

/// The interval at which a server's keys are fetched without a cause.
const REFRESH: Duration = Duration::from_secs(3_600);
/// The least time between two fetches. One that is due begins within twice this time.
const QUIET: Duration = Duration::from_secs(5);
/// The longest that a caller waits for keys. It gets its error before its connection times out.
const MOST_WAIT: Duration = Duration::from_secs(5);
/// The most unverified tokens that are remembered. A forgotten one waits for a further fetch.
const MOST_UNVERIFIED: usize = 1_024;

/// Fetches the issuer's JSON Web Key Set.
#[async_trait]
pub trait KeySource: Debug + Send + Sync + 'static {
    /// Returns the document, or why there is none.
    async fn fetch(&self) -> Result<Vec<u8>, String>;
}

/// Returns the keys in a JSON Web Key Set.
///
/// # Errors
/// If the document has no keys.
pub fn parse_key_set(document: &[u8]) -> Result<Vec<Value>, String> {
    let set: Value = serde_json::from_slice(document).unwrap_or_default();
    let keys = set["keys"].as_array().filter(|keys| !keys.is_empty()).cloned();
    keys.ok_or_else(|| "the document is not a JSON Web Key Set: use the issuer's jwks_uri".into())
}

#[derive(Debug, Default)]
pub(super) struct TokenKeys {
    /// The members of the key set that was fetched last.
    keys: Mutex<Arc<[Value]>>,
    /// Its holder fetches, and the others wait for the result.
    fetches: tokio::sync::Mutex<KeyFetches>,
}

#[derive(Debug, Default)]
struct KeyFetches {
    count: u64,
    last_began: Option<Instant>,
    /// Whether the last fetch has succeeded, and no new token has lacked its key since.
    is_current: bool,
    has_succeeded: bool,
    /// The failure that the log has last named, until a fetch succeeds.
    logged: Option<String>,
    /// The digests of tokens that no key has verified, with the count of fetches at their arrival.
    unverified: BTreeMap<Vec<u8>, u64>,
}

impl KeyFetches {
    fn is_older_than(&self, age: Duration) -> bool {
        self.last_began.is_none_or(|began| began.elapsed() >= age)
    }

    /// Returns the count of fetches at the token's first arrival.
    fn note_unverified(&mut self, token: &Secret) -> u64 {
        let token = digest(&SHA256, token.expose().as_bytes()).as_ref().to_vec();
        if let Some(count) = self.unverified.get(&token) {
            return *count;
        }
        if self.unverified.len() >= MOST_UNVERIFIED {
            self.unverified.clear();
        }
        self.is_current = false;
        self.unverified.insert(token, self.count);
        self.count
    }
}

impl TokenKeys {
    /// Returns whether a key of the issuer has signed a token, or `None` if that is not known yet.
    pub(super) async fn verify(
        &self,
        source: &dyn KeySource,
        token: &Secret,
        is_signed_by: impl Fn(&[Value]) -> bool,
    ) -> Option<bool> {
        let current = || Arc::clone(&self.keys.lock());
        let tried = current();
        if is_signed_by(&tried) {
            return Some(true);
        }
        let verifies_now = || {
            let keys = current();
            !Arc::ptr_eq(&keys, &tried) && is_signed_by(&keys)
        };
        let is_foreign = async {
            let mut fetches = self.fetches.lock().await;
            if verifies_now() {
                return false;
            }
            let at_arrival = fetches.note_unverified(token);
            // Retries are left to `keep_fresh`, which can wait longer for a slow issuer.
            let has_failed = fetches.count > 0 && !fetches.has_succeeded;
            if fetches.is_older_than(QUIET) && !has_failed {
                self.fetch(source, &mut fetches).await;
            }
            fetches.has_succeeded && fetches.count > at_arrival
        };
        let is_foreign = timeout(MOST_WAIT, is_foreign).await.unwrap_or(false);
        if verifies_now() {
            return Some(true);
        }
        is_foreign.then_some(false)
    }

    /// Fetches the keys whenever they are due, for as long as the future is polled.
    pub(super) async fn keep_fresh(&self, source: &dyn KeySource, is_file: bool) {
        loop {
            let mut fetches = self.fetches.lock().await;
            if fetches.is_older_than(if fetches.is_current && !is_file { REFRESH } else { QUIET }) {
                self.fetch(source, &mut fetches).await;
            }
            drop(fetches);
            sleep(QUIET).await;
        }
    }

    async fn fetch(&self, source: &dyn KeySource, fetches: &mut KeyFetches) {
        // A fetch whose caller gives up counts as failed.
        fetches.count += 1;
        fetches.last_began = Some(Instant::now());
        (fetches.is_current, fetches.has_succeeded) = (false, false);
        let fetched = source.fetch().await.and_then(|document| parse_key_set(&document));
        match fetched {
            Ok(keys) => {
                *self.keys.lock() = keys.into();
                (fetches.is_current, fetches.has_succeeded) = (true, true);
                if fetches.logged.take().is_some() {
                    tracing::info!("the keys of the OIDC issuer can be fetched again");
                }
            }
            Err(why) if fetches.logged.as_ref() == Some(&why) => {}
            Err(why) => {
                tracing::warn!(
                    why,
                    "cannot fetch the keys at auth.oidc_jwks_url, keeping the keys fetched earlier"
                );
                fetches.logged = Some(why);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    /// Publishes one key, or is down. Counts the fetches.
    #[derive(Debug, Default)]
    struct OneKey(Mutex<(Option<&'static str>, u32)>);

    #[async_trait]
    impl KeySource for OneKey {
        async fn fetch(&self) -> Result<Vec<u8>, String> {
            let (key, fetches) = &mut *self.0.lock();
            *fetches += 1;
            key.map(|key| format!(r#"{{"keys":["{key}"]}}"#).into()).ok_or_else(|| "down".into())
        }
    }

    /// Verifies a token that begins with the name of its key.
    async fn verify(keys: &TokenKeys, issuer: &dyn KeySource, token: &str) -> Option<bool> {
        let signer = token.split('.').next().unwrap();
        keys.verify(issuer, &token.into(), |keys| keys.iter().any(|key| key == signer)).await
    }

    #[tokio::test(start_paused = true)]
    async fn a_new_key_is_fetched_within_ten_seconds_of_a_failure_and_its_tokens_wait() {
        let (keys, issuer) = (TokenKeys::default(), OneKey::default());
        issuer.0.lock().0 = Some("old");
        assert_eq!(verify(&keys, &issuer, "old").await, Some(true));
        sleep(QUIET).await;
        issuer.0.lock().0 = None;
        assert_eq!(verify(&keys, &issuer, "new").await, None);
        assert_eq!(verify(&keys, &issuer, "old").await, Some(true));
        assert_eq!(verify(&keys, &issuer, "new").await, None, "the token still waits");

        issuer.0.lock().0 = Some("new");
        timeout(Duration::from_secs(10), keys.keep_fresh(&issuer, false)).await.unwrap_err();
        assert_eq!(issuer.0.lock().1, 3);
        assert_eq!(verify(&keys, &issuer, "new").await, Some(true));
    }

    /// Takes longer to respond than a caller waits.
    #[derive(Debug)]
    struct SlowIssuer;

    #[async_trait]
    impl KeySource for SlowIssuer {
        async fn fetch(&self) -> Result<Vec<u8>, String> {
            sleep(MOST_WAIT + Duration::from_secs(2)).await;
            Ok(br#"{"keys":["new"]}"#.to_vec())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn callers_do_not_queue_for_a_slow_issuer_and_its_keys_still_arrive() {
        let (keys, began) = (TokenKeys::default(), Instant::now());
        let answers = join_all((0..6).map(|_| verify(&keys, &SlowIssuer, "new"))).await;
        assert_eq!((answers, began.elapsed()), (vec![None; 6], MOST_WAIT));

        let retries = async {
            while verify(&keys, &SlowIssuer, "new").await != Some(true) {
                sleep(Duration::from_millis(100)).await;
            }
        };
        tokio::select! {
            biased;
            retried = timeout(4 * QUIET, retries) => retried.unwrap(),
            () = keys.keep_fresh(&SlowIssuer, false) => unreachable!("it runs forever"),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn foreign_tokens_cause_few_fetches_and_get_no_valid_one_refused() {
        let (keys, issuer) = (TokenKeys::default(), OneKey::default());
        issuer.0.lock().0 = Some("old");
        assert_eq!(verify(&keys, &issuer, "foreign").await, Some(false));
        issuer.0.lock().0 = Some("new");
        for number in 0..2 * MOST_UNVERIFIED {
            assert_eq!(verify(&keys, &issuer, &format!("foreign.{number}")).await, None);
        }
        assert!(keys.fetches.lock().await.unverified.len() <= MOST_UNVERIFIED);
        assert_eq!(verify(&keys, &issuer, "foreign.last").await, None);
        assert_eq!(verify(&keys, &issuer, "new").await, None);
        sleep(QUIET).await;
        assert_eq!(verify(&keys, &issuer, "new").await, Some(true));
        assert_eq!(verify(&keys, &issuer, "foreign.last").await, Some(false));
        assert_eq!(issuer.0.lock().1, 2);
    }
}
