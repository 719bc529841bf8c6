//! Finds a provider's endpoints by discovery, and calls them as the configured client.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::digest::{SHA256, digest};
use ring::rand::{SecureRandom as _, SystemRandom};
use serde_json::Value;
use tokio::time::{Instant, sleep};
use waymark_macros::boxed_body;
use waymark_proto::environment::{Clock as _, SystemClock};

use super::error::{OidcError, quoted};
use super::request::{PostedForm, send};
use super::settings::{OidcSettings, is_protected_url};
use super::tokens::{OidcTokens, seconds};

const DEVICE_GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";
/// The pause between two polls of the device flow unless the provider names one, and its step.
const POLL_SECONDS: i64 = 5;
const LONGEST_DEVICE_SECONDS: i64 = 1_800;
/// The fields of a form whose values no error may repeat.
const SECRET_FIELDS: [&str; 6] =
    ["client_secret", "code", "code_verifier", "device_code", "refresh_token", "token"];

type FormFields = Vec<(String, String)>;

/// Where a client with a secret names itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum ClientNaming {
    /// In the header or in the form, as the provider's discovery says.
    AsDiscovered,
    /// Also in the form. Dex looks only there when a device flow begins.
    InTheForm,
}

/// A provider whose endpoints are known.
#[derive(Debug)]
pub struct OidcProvider {
    settings: OidcSettings,
    document: Value,
}

fn fields(pairs: &[(&str, &str)]) -> FormFields {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn encoded(form: &FormFields) -> String {
    serde_urlencoded::to_string(form).unwrap_or_default()
}

fn bounded(value: &Value, otherwise: i64) -> Duration {
    let bounded = seconds(value).unwrap_or(otherwise).clamp(1, LONGEST_DEVICE_SECONDS);
    Duration::from_secs(bounded.unsigned_abs())
}

fn is_refusal(outcome: &Result<impl Sized, OidcError>, codes: &[&str]) -> bool {
    matches!(outcome, Err(OidcError::Refused { code, .. }) if codes.contains(&code.as_str()))
}

impl OidcProvider {
    /// Reads the provider's description of itself.
    ///
    /// # Errors
    /// If it is unavailable, or describes another issuer.
    #[boxed_body]
    pub async fn discover(settings: &OidcSettings) -> Result<Self, OidcError> {
        settings.check()?;
        let issuer = &settings.issuer;
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let (status, document) = send(&url, None, settings).await?;
        let why = match document["issuer"].as_str().filter(|_| status.is_success()) {
            Some(named) if named == issuer => {
                return Ok(Self { settings: settings.clone(), document });
            }
            Some(named) => {
                format!("reports the issuer \"{}\" instead of {issuer:?}", quoted(named))
            }
            None => format!("responded with {status}, and returned no OIDC discovery document"),
        };
        Err(OidcError::Unusable(format!("{url} {why}: check the issuer setting")))
    }

    fn endpoint(&self, name: &str) -> Result<&str, OidcError> {
        let is_secure = |url: &str| url.starts_with("https:");
        let why = match self.document[name].as_str() {
            Some(url)
                if is_protected_url(url)
                    && (is_secure(url) || !is_secure(&self.settings.issuer)) =>
            {
                return Ok(url);
            }
            Some(url) => format!("the provider's {name} is not an https URL: {}", quoted(url)),
            None => format!(
                "the provider does not advertise its {name}: enable that flow at the provider"
            ),
        };
        Err(OidcError::Unusable(why))
    }

    /// Returns the URL at which a browser begins the code flow with these parameters.
    ///
    /// # Errors
    /// If the provider names no such URL, or one without protection.
    pub fn authorization_url(&self, own: &[(&str, &str)]) -> Result<String, OidcError> {
        let endpoint = self.endpoint("authorization_endpoint")?;
        let flow = [("response_type", "code"), ("client_id", self.settings.client_id.as_str())];
        let query = [fields(&flow), fields(own), self.settings.login_parameters()].concat();
        let separator = if endpoint.contains('?') { '&' } else { '?' };
        Ok(format!("{endpoint}{separator}{}", encoded(&query)))
    }

    fn lists(&self, list: &str, item: &str) -> bool {
        self.document[list].as_array().is_some_and(|all| all.iter().any(|one| one == item))
    }

    /// Returns whether the secret goes into the form. The standard's default is Basic.
    fn puts_secret_in_form(&self, naming: ClientNaming) -> bool {
        let takes = |method| self.lists("token_endpoint_auth_methods_supported", method);
        takes("client_secret_post")
            && (naming == ClientNaming::InTheForm || !takes("client_secret_basic"))
    }

    async fn post(&self, endpoint: &str, form: FormFields) -> Result<Value, OidcError> {
        self.post_as(endpoint, form, ClientNaming::AsDiscovered).await
    }

    async fn post_as(
        &self,
        endpoint: &str,
        mut form: FormFields,
        naming: ClientNaming,
    ) -> Result<Value, OidcError> {
        let (url, id) = (self.endpoint(endpoint)?, self.settings.client_id.as_str());
        let secret = self.settings.secret().await?;
        let secret = secret.as_ref().map(|secret| secret.expose());
        let mut authorization = None;
        match secret {
            Some(secret) if self.puts_secret_in_form(naming) => {
                form.extend(fields(&[("client_id", id), ("client_secret", secret)]));
            }
            // Some providers refuse a client that names itself in the form too.
            Some(secret) => {
                let pair = encoded(&fields(&[(id, secret)])).replacen('=', ":", 1);
                authorization = Some(format!("Basic {}", STANDARD.encode(pair)).into());
                if naming == ClientNaming::InTheForm {
                    form.extend(fields(&[("client_id", id)]));
                }
            }
            None => form.extend(fields(&[("client_id", id)])),
        }
        let posted = PostedForm { body: encoded(&form), authorization };
        let (status, answer) = send(url, Some(posted), &self.settings).await?;
        if let Some(code) = answer["error"].as_str() {
            let secrets = form.iter().filter(|(name, _)| SECRET_FIELDS.contains(&name.as_str()));
            let secrets = secrets.map(|(_, value)| value.as_str()).chain(secret);
            let description = answer["error_description"].as_str().unwrap_or_default().to_owned();
            let description = secrets
                .filter(|secret| !secret.is_empty())
                .fold(description, |text, secret| text.replace(secret, "[secret]"));
            return Err(OidcError::refusal(code, &description));
        }
        let failed =
            || OidcError::Unusable(format!("the provider's {endpoint} responded with {status}"));
        status.is_success().then_some(answer).ok_or_else(failed)
    }

    /// Trades a grant for tokens. Also returns the ID token, if there is one.
    ///
    /// # Errors
    /// If the provider refuses, or gives a token that no node could take.
    #[boxed_body]
    pub async fn redeem(
        &self,
        grant: &[(&str, &str)],
    ) -> Result<(OidcTokens, Option<String>), OidcError> {
        // RFC 8707 names the resource in both requests.
        let mut form = self.settings.further_parameters();
        form.retain(|(name, _)| name == "resource");
        form.extend(fields(grant));
        let asked_ms = SystemClock.now_ms();
        let answer = self.post("token_endpoint", form).await?;
        let id_token = answer["id_token"].as_str().map(str::to_owned);
        Ok((OidcTokens::of_answer(&answer, asked_ms)?, id_token))
    }

    /// Returns the next tokens. The provider may then refuse the old refresh token for ever.
    ///
    /// # Errors
    /// As [`Self::redeem`], and without a refresh token.
    #[boxed_body]
    pub async fn renew(&self, old: &OidcTokens) -> Result<OidcTokens, OidcError> {
        let why = "the token has expired, and the provider issued no refresh token: allow the \
            refresh token grant and the offline_access scope for the client";
        let token = old.refresh_token.as_deref().ok_or_else(|| OidcError::Unusable(why.into()))?;
        let grant = [("grant_type", "refresh_token"), ("refresh_token", token)];
        // Entra ID chooses the audience by the scope. Others refuse one that they did not grant.
        let scope = self.settings.login_scope();
        let mut renewed = self.redeem(&[&grant[..], &[("scope", &*scope)]].concat()).await;
        if is_refusal(&renewed, &["invalid_scope", "invalid_request"]) {
            renewed = self.redeem(&grant).await;
        }
        let (mut new, _) = renewed.map_err(OidcError::during_renewal)?;
        new.refresh_token.get_or_insert_with(|| token.to_owned());
        Ok(new)
    }

    /// Makes the refresh token useless, if there is one.
    ///
    /// # Errors
    /// If the provider cannot do that, or is unavailable.
    #[boxed_body]
    pub async fn revoke(&self, tokens: &OidcTokens) -> Result<(), OidcError> {
        let Some(token) = tokens.refresh_token.as_deref() else { return Ok(()) };
        let form = fields(&[("token", token), ("token_type_hint", "refresh_token")]);
        self.post("revocation_endpoint", form).await.map(drop)
    }

    /// Returns a verifier for PKCE, if the provider takes one. Keycloak may demand it of a device.
    fn code_verifier(&self) -> Result<Option<String>, OidcError> {
        let mut random = [0; 32];
        let failed = |_| {
            OidcError::Unusable("the operating system's random number generator failed".to_owned())
        };
        SystemRandom::new().fill(&mut random).map_err(failed)?;
        let is_taken = self.lists("code_challenge_methods_supported", "S256");
        Ok(is_taken.then(|| URL_SAFE_NO_PAD.encode(random)))
    }

    async fn begin_device_login(&self, verifier: Option<&str>) -> Result<Value, OidcError> {
        const ENDPOINT: &str = "device_authorization_endpoint";
        let mut form = self.settings.login_parameters();
        if let Some(verifier) = verifier {
            let challenge = URL_SAFE_NO_PAD.encode(digest(&SHA256, verifier.as_bytes()));
            form.extend(fields(&[
                ("code_challenge", &challenge),
                ("code_challenge_method", "S256"),
            ]));
        }
        let begun = self.post_as(ENDPOINT, form.clone(), ClientNaming::InTheForm).await;
        let is_refused =
            is_refusal(&begun, &["invalid_client", "invalid_request", "unauthorized_client"]);
        if is_refused && self.settings.secret().await?.is_some() {
            return self.post(ENDPOINT, form).await;
        }
        begun
    }

    /// Runs the device flow of RFC 8628. `show` gets the URL and the code for the user.
    ///
    /// # Errors
    /// As [`Self::redeem`], and if the user refuses or takes too long.
    pub async fn device_login(&self, show: impl Fn(&str, &str)) -> Result<OidcTokens, OidcError> {
        let verifier = self.code_verifier()?;
        let begun = self.begin_device_login(verifier.as_deref()).await?;
        let url = ["verification_uri_complete", "verification_uri", "verification_url"]
            .into_iter()
            .find_map(|name| begun[name].as_str())
            .filter(|url| is_protected_url(url));
        let (Some(url), Some(user_code), Some(device_code)) =
            (url, begun["user_code"].as_str(), begun["device_code"].as_str())
        else {
            let why = "the provider's response lacks a code, or an https URL at which to enter it";
            return Err(OidcError::Unusable(why.to_owned()));
        };
        show(url, &quoted(user_code));
        let deadline = Instant::now() + bounded(&begun["expires_in"], LONGEST_DEVICE_SECONDS);
        let mut pause = bounded(&begun["interval"], POLL_SECONDS);
        let mut grant = vec![("grant_type", DEVICE_GRANT), ("device_code", device_code)];
        grant.extend(verifier.as_deref().map(|verifier| ("code_verifier", verifier)));
        loop {
            sleep(pause).await;
            let error = match self.redeem(&grant).await {
                Ok((tokens, _)) => return Ok(tokens),
                Err(error) => error,
            };
            let is_late = Instant::now() >= deadline;
            let code =
                if let OidcError::Refused { code, .. } = &error { code.as_str() } else { "" };
            let is_pending = ["authorization_pending", "slow_down"].contains(&code);
            let is_unavailable = matches!(error, OidcError::Unavailable(_));
            if code == "expired_token" || is_pending && is_late {
                let why = "the code was not confirmed in time: log in again";
                return Err(OidcError::Unusable(why.to_owned()));
            }
            if is_late || !(is_pending || is_unavailable) {
                return Err(error);
            }
            if code == "slow_down" || is_unavailable {
                pause += Duration::from_secs(POLL_SECONDS.unsigned_abs());
            }
        }
    }
}
