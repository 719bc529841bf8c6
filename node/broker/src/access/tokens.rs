//! Checks OIDC tokens: JSON Web Tokens signed with RS256 or ES256 by one issuer, whose public keys
//! it keeps, also through an outage of the issuer.

use std::fmt::Debug;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::Mutex;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde_json::Value;
use tokio::time::{Instant, sleep};
use waymark_node_config::AuthSection;
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::secret::Secret;

use super::AccessControl;
use super::caller::{Login, Validity, is_user_name};
use crate::refusal::no_leader;

/// The intervals at which the keys are fetched: after a success, and after a failure.
const REFRESH: Duration = Duration::from_secs(3_600);
const RETRY: Duration = Duration::from_secs(10);
/// Tokens with an unknown key id cause at most one fetch in this time.
const QUIET: Duration = Duration::from_secs(60);
/// How far the issuer's clock may be ahead for `nbf`, ms. `exp` is exact, as clients plan by it.
const SKEW_MS: i64 = 30_000;

/// Fetches the issuer's JSON Web Key Set.
#[async_trait]
pub trait KeySource: Debug + Send + Sync + 'static {
    /// Returns the document, or why there is none.
    async fn fetch(&self) -> Result<Vec<u8>, String>;
}

#[derive(Debug, Default)]
pub(super) struct Tokens {
    /// The members of the key set that was fetched last.
    keys: Mutex<Arc<[Value]>>,
    /// When a token last caused a fetch. Its holder fetches, and the others wait for the result.
    asked_at: tokio::sync::Mutex<Option<Instant>>,
}

/// A token whose signature is not checked yet.
struct Jwt<'a> {
    header: Value,
    claims: Value,
    signed: &'a str,
    signature: Vec<u8>,
}

fn decoded(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

impl<'a> Jwt<'a> {
    fn read(token: &'a str) -> Option<Self> {
        let (signed, signature) = token.rsplit_once('.')?;
        let (header, claims) = signed.split_once('.')?;
        let json = |part| serde_json::from_slice(&decoded(part)?).ok();
        Some(Self {
            header: json(header)?,
            claims: json(claims)?,
            signed,
            signature: decoded(signature)?,
        })
    }

    fn names_key(&self, key: &Value) -> bool {
        self.header["kid"].is_null() || self.header["kid"] == key["kid"]
    }

    /// The type of the key decides the algorithm, and the token must name that one.
    fn is_signed_by(&self, key: &Value) -> Option<()> {
        let part = |name: &str| decoded(key[name].as_str()?);
        let (message, signature) = (self.signed.as_bytes(), &self.signature);
        match (key["kty"].as_str()?, self.header["alg"].as_str()?) {
            ("RSA", "RS256") => {
                // Some issuers write the modulus with a sign.
                let n: Vec<u8> = part("n")?.into_iter().skip_while(|byte| *byte == 0).collect();
                let key = RsaPublicKeyComponents { n, e: part("e")? };
                key.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature).ok()
            }
            ("EC", "ES256") if key["crv"] == "P-256" => {
                let point = [vec![4], part("x")?, part("y")?].concat();
                UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point)
                    .verify(message, signature)
                    .ok()
            }
            _ => None,
        }
    }

    fn verify(&self, keys: &[Value], settings: &AuthSection, now_ms: i64) -> Result<Login, String> {
        let mut candidates = keys.iter().filter(|key| self.names_key(key) && key["use"] != "enc");
        if !self.header["crit"].is_null() || !candidates.any(|key| self.is_signed_by(key).is_some())
        {
            return Err("no key of the issuer has signed it with RS256 or ES256".to_owned());
        }
        let AuthSection { oidc_issuer: issuer, oidc_audience: audience, .. } = settings;
        let (claims, claim) = (&self.claims, &settings.oidc_principal_claim);
        let audiences =
            claims["aud"].as_array().map_or(std::slice::from_ref(&claims["aud"]), |all| all);
        #[allow(clippy::cast_possible_truncation, reason = "the cast saturates")]
        let millis = |name: &str| claims[name].as_f64().map(|seconds| (seconds * 1_000.0) as i64);
        let user = claims[claim].as_str().filter(|name| is_user_name(name));
        match (millis("exp"), user) {
            _ if claims["iss"] != *issuer => Err(format!("its claim iss is not {issuer:?}")),
            _ if !audiences.iter().any(|it| it == audience) => {
                Err(format!("its claim aud lacks {audience:?}: ask the issuer for that audience"))
            }
            _ if millis("nbf").is_some_and(|from| from > now_ms + SKEW_MS) => {
                Err("it is not valid yet: set the clocks of the issuer and the nodes".to_owned())
            }
            (None, _) => Err("it lacks the claim exp".to_owned()),
            (Some(until), _) if until <= now_ms => Err("it has expired: get a new one".to_owned()),
            (_, None) => {
                Err(format!("its claim {claim} names no user: see auth.oidc_principal_claim"))
            }
            (Some(until), Some(user)) => Ok(Login::of_user(user, Validity::Until(until))),
        }
    }
}

impl AccessControl {
    /// Checks a bearer token.
    ///
    /// # Errors
    /// If it is not valid; retriably, while this node has no keys of the issuer.
    pub async fn check_token(
        &self,
        token: &Secret,
        from: Option<SocketAddr>,
    ) -> Result<Login, Failure> {
        let verified = match Jwt::read(token.expose()) {
            _ if self.parts.token_keys.is_none() => {
                Err("auth.oidc_issuer is not set here".to_owned())
            }
            Some(jwt) => {
                jwt.verify(&self.keys_for(&jwt).await?, self.settings(), self.parts.clock.now_ms())
            }
            None => Err("it is no signed JSON Web Token".to_owned()),
        };
        verified.map_err(|why| {
            let why = format!("the token is refused, because {why}");
            self.audit.login_failed(from, None, &why);
            Failure::new(FailureCode::Unauthenticated, why)
        })
    }

    /// Returns how long a login with a token remains valid, and `None` for any other.
    #[must_use]
    pub fn remaining_life(&self, login: &Login) -> Option<Duration> {
        let Validity::Until(until) = login.validity else { return None };
        let left = until.saturating_sub(self.parts.clock.now_ms());
        Some(Duration::from_millis(u64::try_from(left).unwrap_or(0)))
    }

    async fn keys_for(&self, jwt: &Jwt<'_>) -> Result<Arc<[Value]>, Failure> {
        let current = || Arc::clone(&self.tokens.keys.lock());
        let is_known = || current().iter().any(|key| jwt.names_key(key));
        if !is_known() {
            let mut asked_at = self.tokens.asked_at.lock().await;
            if !is_known() && asked_at.is_none_or(|at| at.elapsed() >= QUIET) {
                *asked_at = Some(Instant::now());
                self.fetch_token_keys().await;
            }
        }
        let none = || no_leader("this node has no keys of the OIDC issuer yet: its log says why");
        Some(current()).filter(|keys| !keys.is_empty()).ok_or_else(none)
    }

    pub(super) async fn refresh_token_keys(&self) {
        while self.parts.token_keys.is_some() {
            sleep(if self.fetch_token_keys().await { REFRESH } else { RETRY }).await;
        }
    }

    /// Returns whether the keys have been replaced.
    async fn fetch_token_keys(&self) -> bool {
        let Some(source) = &self.parts.token_keys else { return false };
        let fetched = source.fetch().await.and_then(|document| {
            let set: Value = serde_json::from_slice(&document).unwrap_or_default();
            let keys = set["keys"].as_array().filter(|keys| !keys.is_empty()).cloned();
            keys.ok_or_else(|| "the answer is no JSON Web Key Set".to_owned())
        });
        let url = &self.settings().oidc_jwks_url;
        let kept = |why: &String| {
            tracing::warn!(
                url,
                why,
                "the keys of the OIDC issuer cannot be fetched; known ones stay"
            );
        };
        fetched.inspect_err(kept).map(|keys| *self.tokens.keys.lock() = keys.into()).is_ok()
    }
}
