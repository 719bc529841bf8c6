//! Logins. The cluster checks each password. It stays in this process, and the browser gets a
//! random cookie.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use http::HeaderMap;
use http::header::COOKIE;
use ring::rand::{SecureRandom as _, SystemRandom};
use serde::Deserialize;
use subtle::ConstantTimeEq as _;
use tokio::time::Instant;
use waymark_client::{AclOperation, AclResource, ErrorCode};

use crate::options::{ConsoleOptions, Credentials};
use crate::response::{ApiError, ApiResult};
use crate::session::Session;

const MOST_LOGINS: usize = 64;
const LOGIN_TIME: Duration = Duration::from_secs(12 * 3600);
/// A login that was not used for so long yields its room to a new one.
const IDLE_TIME: Duration = Duration::from_secs(300);
const FREE_ATTEMPTS: u32 = 5;
const LONGEST_DELAY: Duration = Duration::from_secs(60);
const FAILURES_KEPT: Duration = Duration::from_secs(900);
const MOST_ADDRESSES: usize = 4_096;

#[derive(Deserialize)]
#[serde(untagged)]
pub(crate) enum LoginRequest {
    Password { user: String, password: String },
    Token { token: String },
}

struct BrowserLogin {
    cookie: String,
    session: Rc<Session>,
    began: Instant,
    used: Cell<Instant>,
}

pub(crate) struct Logins {
    /// Cookies ignore ports, so the name has the console's.
    cookie_name: String,
    /// The session of every browser, if the console has no login.
    shared: Option<Rc<Session>>,
    /// Admits one browser with the console's own credentials.
    token: RefCell<Option<String>>,
    active: RefCell<Vec<BrowserLogin>>,
    failures: RefCell<FailedLogins>,
}

pub(crate) fn random_secret() -> String {
    let mut bytes = [0; 32];
    SystemRandom::new().fill(&mut bytes).expect("the system has random bytes");
    URL_SAFE_NO_PAD.encode(bytes)
}

fn is_same(secret: &str, given: &str) -> bool {
    secret.as_bytes().ct_eq(given.as_bytes()).into()
}

impl Logins {
    pub(crate) fn new(options: &ConsoleOptions, port: u16, token: Option<String>) -> Self {
        let is_open = options.credentials == Credentials::None;
        Self {
            cookie_name: format!("waymark-console-{port}"),
            shared: is_open.then(|| Rc::new(Session::new(options.client.clone()))),
            token: RefCell::new(token),
            active: RefCell::default(),
            failures: RefCell::default(),
        }
    }

    fn is_sent(&self, login: &BrowserLogin, headers: &HeaderMap) -> bool {
        let cookies = headers.get_all(COOKIE).iter().filter_map(|it| it.to_str().ok());
        let mut pairs =
            cookies.flat_map(|it| it.split(';')).filter_map(|it| it.trim().split_once('='));
        pairs.any(|(name, value)| name == self.cookie_name && is_same(&login.cookie, value))
    }

    /// Returns the session of the browser that has sent these headers.
    pub(crate) fn session(&self, headers: &HeaderMap) -> ApiResult<Rc<Session>> {
        let active = self.active.borrow();
        let own =
            active.iter().find(|it| it.began.elapsed() < LOGIN_TIME && self.is_sent(it, headers));
        let own = own.inspect(|it| it.used.set(Instant::now())).map(|it| &it.session);
        own.or(self.shared.as_ref())
            .cloned()
            .ok_or_else(|| ApiError::unauthenticated("log in first"))
    }

    /// Returns the value of `Set-Cookie`. It names no path, so that it works behind any proxy.
    pub(crate) async fn log_in(
        &self,
        request: LoginRequest,
        from: IpAddr,
        options: &ConsoleOptions,
    ) -> ApiResult<String> {
        self.failures.borrow_mut().begin_attempt(from)?;
        let checked = self.check(request, options).await;
        if !checked.as_ref().is_err_and(|error| error.status.is_client_error()) {
            self.failures.borrow_mut().forgive_attempt(from);
        }
        let (session, cookie, now) = (Rc::new(checked?), random_secret(), Instant::now());
        let mut active = self.active.borrow_mut();
        if active.len() >= MOST_LOGINS {
            let idle = (0..active.len()).min_by_key(|at| active[*at].used.get());
            let idle = idle.filter(|at| active[*at].used.get().elapsed() > IDLE_TIME);
            let full = || {
                ApiError::busy(format!(
                    "this console has {MOST_LOGINS} logins in use: try another node's"
                ))
            };
            active.swap_remove(idle.ok_or_else(full)?);
        }
        let header = format!("{}={cookie}; HttpOnly; SameSite=Strict", self.cookie_name);
        active.push(BrowserLogin { cookie, session, began: now, used: Cell::new(now) });
        Ok(header)
    }

    async fn check(&self, request: LoginRequest, options: &ConsoleOptions) -> ApiResult<Session> {
        let mut settings = options.client.clone();
        match (request, options.credentials) {
            (LoginRequest::Token { token }, _) => {
                let used = self.token.borrow_mut().take_if(|own| is_same(own, &token));
                let why =
                    "this link is wrong or was used: start `waymark console` again for a new one";
                used.map(|_| Session::new(settings)).ok_or_else(|| ApiError::unauthenticated(why))
            }
            // Basic ends the name at its first colon.
            (LoginRequest::Password { user, password }, Credentials::Passwords)
                if !user.contains(':') =>
            {
                let login = [
                    ("security.protocol", "SASL_SSL".to_owned()),
                    ("sasl.username", user),
                    ("sasl.password", password),
                ];
                settings.extend(login.map(|(key, value)| (key.to_owned(), value)));
                let session = Session::new(settings);
                // Every user may make this call, and none without the right password.
                match session
                    .reader()
                    .await?
                    .test_acls("", AclOperation::Describe, AclResource::Cluster)
                    .await
                {
                    Err(error) if !error.is(ErrorCode::PermissionDenied) => Err(error.into()),
                    _ => Ok(session),
                }
            }
            _ => Err(ApiError::unauthenticated("this console takes no such name and password")),
        }
    }

    pub(crate) fn log_out(&self, headers: &HeaderMap) {
        self.active.borrow_mut().retain(|it| !self.is_sent(it, headers));
    }

    /// Frees what nobody uses any more.
    pub(crate) fn sweep(&self) {
        let mut active = self.active.borrow_mut();
        active.retain(|it| it.began.elapsed() < LOGIN_TIME);
        active
            .iter()
            .map(|it| &it.session)
            .chain(&self.shared)
            .for_each(|it| it.forget_expired_lists());
        self.failures.borrow_mut().0.retain(|_, (_, last)| last.elapsed() < FAILURES_KEPT);
    }
}

/// The failures of each address, with the time of the last. The cluster cannot delay guesses
/// itself, because it sees only the console's address.
#[derive(Default)]
struct FailedLogins(HashMap<IpAddr, (u32, Instant)>);

impl FailedLogins {
    /// Counts an attempt as failed before it is checked, so that concurrent guesses count too.
    fn begin_attempt(&mut self, from: IpAddr) -> ApiResult<()> {
        if self.0.len() >= MOST_ADDRESSES && !self.0.contains_key(&from) {
            return Err(ApiError::busy(
                "too many logins have failed lately: try again in some minutes",
            ));
        }
        let (count, last) = self.0.entry(from).or_insert((0, Instant::now()));
        let delay =
            count.checked_sub(FREE_ATTEMPTS).map(|over| Duration::from_secs(1 << over.min(6)));
        let left = delay.unwrap_or_default().min(LONGEST_DELAY).saturating_sub(last.elapsed());
        if !left.is_zero() {
            let seconds = left.as_secs() + 1;
            return Err(ApiError::busy(format!(
                "too many logins have failed: try again in {seconds} s"
            )));
        }
        (*count, *last) = (count.saturating_add(1), Instant::now());
        Ok(())
    }

    fn forgive_attempt(&mut self, from: IpAddr) {
        self.0.entry(from).and_modify(|(count, _)| *count = count.saturating_sub(1));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn guesses_of_one_address_are_delayed_and_a_success_does_not_undo_them() {
        let (mut failures, guesser) = (FailedLogins::default(), IpAddr::from([127, 0, 0, 2]));
        assert_eq!((0..20).filter(|_| failures.begin_attempt(guesser).is_ok()).count(), 5);
        assert!(failures.begin_attempt(IpAddr::from([127, 0, 0, 3])).is_ok());
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(failures.begin_attempt(guesser).is_ok());
        failures.forgive_attempt(guesser);
        assert!(failures.begin_attempt(guesser).is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_token_admits_one_browser_for_twelve_hours() {
        let options = ConsoleOptions { credentials: Credentials::Own, ..Default::default() };
        let logins = Logins::new(&options, 1, Some("t".to_owned()));
        let with = |token: &str| {
            logins.log_in(
                LoginRequest::Token { token: token.into() },
                [127, 0, 0, 1].into(),
                &options,
            )
        };
        assert!(with("u").await.is_err() && logins.session(&HeaderMap::new()).is_err());
        let headers =
            HeaderMap::from_iter([(COOKIE, with("t").await.unwrap().try_into().unwrap())]);
        assert!(with("t").await.is_err() && logins.session(&headers).is_ok());
        tokio::time::advance(LOGIN_TIME).await;
        assert!(logins.session(&headers).is_err());
    }
}
