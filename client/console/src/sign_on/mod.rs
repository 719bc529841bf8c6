//! Single sign-on: OIDC's authorization code with PKCE. The browser keeps the whole login in
//! cookies, so any console with the same settings can serve its next request.
//!
//! The provider sends the browser back to the page, which posts the code here. The page also asks
//! for each renewal, one at a time, because two consoles must not use the same refresh token.

mod checks;
mod cookies;

use std::rc::Rc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::{HeaderMap, StatusCode};
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use waymark_client::oidc::{OidcError, OidcProvider, OidcSettings};
use waymark_client::{Clock as _, SystemClock};

use self::checks::{check_callback, check_id_token, check_redirect};
pub(crate) use self::cookies::SealedLogin;
use self::cookies::{CookieKey, PendingLogin, SignOnCookies};
use crate::cache::Cached;
use crate::options::ConsoleOptions;
use crate::response::{ApiError, ApiResult};
use crate::secrets::random_secret;

const DISCOVERY_TIME: Duration = Duration::from_secs(600);
/// The client's secret is read again after this time, as certificates are.
const KEY_TIME: Duration = Duration::from_secs(10);
/// A page sends this header if it would repeat the request after a renewal.
const RENEWS: &str = "waymark-renews";

/// The values of `Set-Cookie`, without the attributes that all cookies of a console have.
pub(crate) type NewCookies = Vec<String>;

/// What the page posts. It alone knows its own URL, whatever proxies are in between.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct SignOnRequest {
    redirect_uri: String,
    // The rest is the provider's answer.
    state: String,
    code: String,
    iss: Option<String>,
    error: Option<String>,
    error_description: String,
}

pub(crate) struct SignOn {
    settings: OidcSettings,
    cookies: SignOnCookies,
    provider: Cached<OidcProvider>,
    key: Cached<CookieKey>,
}

impl From<OidcError> for ApiError {
    fn from(error: OidcError) -> Self {
        match error {
            OidcError::Unavailable(why) => {
                Self::new(StatusCode::SERVICE_UNAVAILABLE, "UNAVAILABLE", why)
            }
            error => Self::unauthenticated(error.to_string()),
        }
    }
}

fn ended(cause: &str) -> ApiError {
    ApiError::unauthenticated(format!("the login has ended, because {cause}"))
}

impl SignOn {
    pub(crate) fn new(settings: OidcSettings) -> Self {
        let cookies = SignOnCookies::of(&settings);
        Self { settings, cookies, provider: Cached::default(), key: Cached::default() }
    }

    async fn provider(&self) -> ApiResult<Rc<OidcProvider>> {
        let load = async || Ok((OidcProvider::discover(&self.settings).await?, DISCOVERY_TIME));
        self.provider.get(load).await
    }

    async fn key(&self) -> ApiResult<Rc<CookieKey>> {
        let load = async || {
            // No login ends because the file is missing for a moment.
            let secret = self.settings.secret().await;
            let secret = secret.map_err(|error| OidcError::Unavailable(error.to_string()))?;
            Ok((CookieKey::of(&self.settings, secret.as_ref()), KEY_TIME))
        };
        self.key.get(load).await
    }

    /// Returns the URL at the provider to which the browser goes.
    pub(crate) async fn begin(
        &self,
        request: &SignOnRequest,
        headers: &HeaderMap,
        options: &ConsoleOptions,
    ) -> ApiResult<(String, NewCookies)> {
        check_redirect(&request.redirect_uri, headers, options)?;
        let pending = PendingLogin::new();
        let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, pending.verifier.as_bytes()));
        let url = self.provider().await?.authorization_url(&[
            ("redirect_uri", &request.redirect_uri),
            ("state", &pending.state),
            ("nonce", &pending.nonce),
            ("code_challenge", &challenge),
            ("code_challenge_method", "S256"),
        ])?;
        Ok((url, vec![self.cookies.keep_pending(&pending)]))
    }

    /// Trades the provider's code for a login, whose access token the cluster has yet to check.
    pub(crate) async fn finish(
        &self,
        request: &SignOnRequest,
        headers: &HeaderMap,
        options: &ConsoleOptions,
    ) -> ApiResult<SealedLogin> {
        check_redirect(&request.redirect_uri, headers, options)?;
        let pending = self.cookies.pending(headers).ok_or_else(|| {
            ApiError::unauthenticated(
                "no sign-on is in progress in this browser: it has already finished, or it \
                 started more than ten minutes ago. Sign in again",
            )
        })?;
        check_callback(request, &pending, &self.settings)?;
        let grant = [
            ("grant_type", "authorization_code"),
            ("code", &request.code),
            ("redirect_uri", &request.redirect_uri),
            ("code_verifier", &pending.verifier),
        ];
        let (tokens, id_token) = self.provider().await?.redeem(&grant).await?;
        let now_ms = SystemClock.now_ms();
        check_id_token(id_token.as_deref(), &pending, &self.settings, now_ms)?;
        Ok(SealedLogin { id: random_secret(), began_ms: now_ms, tokens, renewal_failure: None })
    }

    /// Returns the cookies with which the browser keeps a login.
    pub(crate) async fn keep(
        &self,
        login: &SealedLogin,
        headers: &HeaderMap,
    ) -> ApiResult<NewCookies> {
        self.cookies.keep(login, &*self.key().await?, headers)
    }

    /// Returns the cookies that end a sign-on which has begun.
    pub(crate) fn without_pending(&self) -> String {
        self.cookies.without_pending()
    }

    /// Returns the cookies that remove the browser's login.
    pub(crate) fn without_login(&self, headers: &HeaderMap) -> NewCookies {
        self.cookies.without_login(headers, 0)
    }

    /// Returns the browser's login, whatever its age.
    pub(crate) async fn sent(&self, headers: &HeaderMap) -> ApiResult<Option<SealedLogin>> {
        let Some(sealed) = self.cookies.sealed(headers) else { return Ok(None) };
        let why = "this console cannot read your login, because it has a different client secret: \
                   sign in again";
        self.key().await?.open(&sealed).map(Some).ok_or_else(|| ApiError::unauthenticated(why))
    }

    /// Returns the browser's login if it may call the cluster now.
    pub(crate) async fn current(&self, headers: &HeaderMap) -> ApiResult<Option<SealedLogin>> {
        let Some(login) = self.sent(headers).await? else { return Ok(None) };
        let now_ms = SystemClock.now_ms();
        if headers.contains_key(RENEWS) && login.tokens.is_due(now_ms) {
            let why = "the token must be renewed first";
            return Err(ApiError::new(StatusCode::PRECONDITION_REQUIRED, "RENEWAL_DUE", why));
        }
        login.check_age(now_ms)?;
        if login.tokens.has_expired(now_ms) {
            return Err(ApiError::unauthenticated("the token has expired: load the page again"));
        }
        Ok(Some(login))
    }

    /// Renews the token if that is due; another tab may just have done it. An error of status 401
    /// ends the login.
    pub(crate) async fn renew(&self, headers: &HeaderMap) -> ApiResult<NewCookies> {
        let login = self.sent(headers).await?;
        let Some(mut login) = login.filter(|login| login.tokens.is_due(SystemClock.now_ms()))
        else {
            return Ok(Vec::new());
        };
        login.check_age(SystemClock.now_ms())?;
        // Nothing may fail between the rotation of the refresh token and its cookie.
        let key = self.key().await?;
        let renewed = async {
            // Only the provider's own refusal ends a login whose token is still valid.
            let provider =
                self.provider().await.map_err(|it| OidcError::Unavailable(it.message))?;
            ApiResult::Ok(provider.renew(&login.tokens).await?)
        };
        match (renewed.await, SystemClock.now_ms()) {
            (Ok(tokens), _) => login = SealedLogin { tokens, renewal_failure: None, ..login },
            (Err(error), now_ms)
                if error.status.is_server_error() && !login.tokens.has_expired(now_ms) =>
            {
                login.tokens.postpone(now_ms);
                login.renewal_failure = Some(error.message);
            }
            (Err(error), _) => return Err(ended(&error.message)),
        }
        self.cookies.keep(&login, &key, headers)
    }

    /// Returns the error for a refused token that the provider has failed to renew. The nodes judge
    /// by the token's claims, so they may refuse it before the console sees it expire.
    pub(crate) async fn failed_renewal(&self, headers: &HeaderMap) -> Option<ApiError> {
        self.sent(headers).await.ok()??.renewal_failure.as_deref().map(ended)
    }

    /// Makes sure that no copy of the cookies outlasts its access token.
    pub(crate) async fn revoke(&self, login: &SealedLogin) {
        let revoked = async { ApiResult::Ok(self.provider().await?.revoke(&login.tokens).await?) };
        if let Err(ApiError { message: error, .. }) = revoked.await {
            tracing::info!(%error, "the refresh token could not be revoked at logout");
        }
    }
}
