//! Gives a command the token of its login, and renews it while the command runs. Providers may take
//! each refresh token only once, so one command renews at a time, and none ends in the middle.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::sleep;
use waymark_client_core::ClientConfig;
use waymark_macros::boxed;
use waymark_proto::environment::{Clock as _, SystemClock};

use super::file::{LoginFile, logged_out};
use super::keys::take_login;
use crate::exit::{Failure, Result};
use crate::oidc::{LoginHeaders, OidcError, OidcProvider, OidcTokens};

/// Timers stop while a laptop sleeps, so the wall clock is read this often.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(10);

/// Held from sending a refresh token until its successor is in the file.
static RENEWING: Mutex<()> = Mutex::const_new(());

/// Waits for a renewal that has begun. A process calls this before it ends.
#[doc(hidden)]
pub async fn finish_renewal() {
    drop(RENEWING.lock().await);
}

/// The settings of a command's client, with those of a login taken apart.
pub(crate) struct ClientSettings {
    pub(crate) pairs: Vec<(String, String)>,
    pub(super) login: Option<LoginFile>,
}

impl ClientSettings {
    pub(crate) fn of(mut pairs: Vec<(String, String)>) -> Result<Self> {
        Ok(Self { login: take_login(&mut pairs)?, pairs })
    }

    /// Lets clients of this configuration send the login's token, if the settings name a login.
    #[boxed]
    pub(crate) async fn add_login(&self, config: &mut ClientConfig) -> Result<()> {
        let Some(file) = &self.login else { return Ok(()) };
        let (tokens, headers) = (fresh_tokens(file).await?, Arc::new(LoginHeaders::default()));
        headers.present(&tokens);
        config.dial = headers.added_to(Arc::clone(&config.dial));
        tokio::spawn(keep_fresh(file.clone(), tokens, Arc::downgrade(&headers)));
        Ok(())
    }
}

/// Like [`ClientConfig::from_map`], but also takes the settings of `waymark login`.
///
/// # Errors
/// If a setting is wrong, or the login has ended.
#[doc(hidden)]
pub async fn client_config(pairs: Vec<(String, String)>) -> Result<ClientConfig> {
    let settings = ClientSettings::of(pairs)?;
    let config = ClientConfig::from_map(settings.pairs.iter().cloned());
    let mut config = config.map_err(|error| Failure::unusable(format!("setting {error}")))?;
    settings.add_login(&mut config).await?;
    Ok(config)
}

async fn fresh_tokens(file: &LoginFile) -> Result<OidcTokens> {
    let tokens = file.read().await?;
    if !tokens.is_due(SystemClock.now_ms()) {
        return Ok(tokens);
    }
    // A task of its own goes on when a signal ends the command's work.
    let renewed = tokio::spawn(renew(file.clone())).await;
    renewed.map_err(|error| logged_out(format!("the token was not renewed: {error}")))?
}

async fn renew(file: LoginFile) -> Result<OidcTokens> {
    let locked = file.lock().await?;
    // The command that had the lock may have done it.
    let mut tokens = file.read().await?;
    if !tokens.is_due(SystemClock.now_ms()) {
        return Ok(tokens);
    }
    let provider = OidcProvider::discover(&file.settings).await.map_err(OidcError::during_renewal);
    let _renewing = RENEWING.lock().await;
    let renewed = async { provider?.renew(&tokens).await }.await;
    match renewed {
        Ok(renewed) => tokens = renewed,
        Err(error @ OidcError::Unavailable(_)) if tokens.has_expired(SystemClock.now_ms()) => {
            return Err(
                OidcError::Unavailable(format!("the token has expired, and {error}")).into()
            );
        }
        Err(error @ OidcError::Unavailable(_)) => {
            print_note!("warning: the token could not be renewed yet: {error}");
            tokens.postpone(SystemClock.now_ms());
        }
        Err(error) => return Err(logged_out(format!("the login has ended, because {error}"))),
    }
    locked.write(&tokens).await?;
    Ok(tokens)
}

/// Runs for as long as a client uses the headers. The cluster ends a command whose token expires.
async fn keep_fresh(file: LoginFile, mut tokens: OidcTokens, headers: Weak<LoginHeaders>) {
    let mut last_failure = None;
    loop {
        sleep(CHECK_INTERVAL).await;
        let Some(headers) = headers.upgrade() else { return };
        if !tokens.is_due(SystemClock.now_ms()) {
            continue;
        }
        match fresh_tokens(&file).await {
            Ok(fresh) => {
                headers.present(&fresh);
                (tokens, last_failure) = (fresh, None);
            }
            Err(failure) => {
                if last_failure.as_ref() != Some(&failure) {
                    print_note!("warning: {failure}");
                }
                last_failure = Some(failure);
                sleep(PAUSE_AFTER_FAILURE).await;
            }
        }
    }
}
