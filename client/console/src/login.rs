//! Logins. The cluster checks each password. It stays in this process, and the browser gets a
//! random cookie.

use std::cell::{Cell, RefCell};
use std::cmp::Reverse;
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

use crate::failed_logins::{Applicant, FailedLogins};
use crate::options::{ConsoleOptions, Credentials};
use crate::response::{ApiError, ApiResult};
use crate::session::Session;

const MOST_LOGINS: usize = 64;
const LOGIN_TIME: Duration = Duration::from_secs(12 * 3600);
/// A login that was not used for so long yields its room to a new one.
const IDLE_TIME: Duration = Duration::from_secs(300);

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
        let name = match &request {
            LoginRequest::Password { user, .. } => user.as_str(),
            LoginRequest::Token { .. } => "",
        };
        let attempt = self.failures.borrow_mut().begin_attempt(Applicant::new(from, name))?;
        let checked = self.check(request, options).await;
        if !checked.as_ref().is_err_and(|error| error.status.is_client_error()) {
            self.failures.borrow_mut().forgive(attempt, checked.is_ok());
        }
        let (session, cookie, now) = (Rc::new(checked?), random_secret(), Instant::now());
        let mut active = self.active.borrow_mut();
        if active.len() >= MOST_LOGINS {
            let replaceable = replaceable_login(&active, session.user.as_deref());
            let full = || {
                ApiError::busy(format!(
                    "this console has {MOST_LOGINS} logins in use: try another node's"
                ))
            };
            active.swap_remove(replaceable.ok_or_else(full)?);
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
                    ("sasl.username", user.clone()),
                    ("sasl.password", password),
                ];
                settings.extend(login.map(|(key, value)| (key.to_owned(), value)));
                let mut session = Session::new(settings);
                // Every user may make this call, and none without the right password.
                let admin = session.reader().await?;
                let test = admin.test_acls("", AclOperation::Describe, AclResource::Cluster).await;
                session.user = Some(match test {
                    Ok(test) => test.principal,
                    Err(error) if error.is(ErrorCode::PermissionDenied) => format!("User:{user}"),
                    Err(error) => return Err(error.into()),
                });
                Ok(session)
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
        self.failures.borrow_mut().forget_old();
    }
}

/// Returns the position of the login that yields its room to one of `newcomer`: an idle one, or
/// else the least recently used of the user who would have the most. Nobody loses an only login to
/// another user.
fn replaceable_login(active: &[BrowserLogin], newcomer: Option<&str>) -> Option<usize> {
    let least_recent = active.iter().enumerate().min_by_key(|(_, login)| login.used.get());
    if let Some((position, login)) = least_recent
        && login.used.get().elapsed() > IDLE_TIME
    {
        return Some(position);
    }
    let ranked = active.iter().enumerate().map(|(position, login)| {
        let user = login.session.user.as_deref();
        let held = active.iter().filter(|other| other.session.user.as_deref() == user).count();
        let is_newcomer = user == newcomer;
        (held + usize::from(is_newcomer), is_newcomer, Reverse(login.used.get()), position)
    });
    ranked.max().filter(|(logins, ..)| *logins > 1).map(|(.., position)| position)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_user_with_the_most_logins_yields_one_and_an_only_login_stays_until_it_is_idle() {
        let mut active = Vec::new();
        for user in ["ann", "bob", "bob", "bob", "eve"] {
            let mut session = Session::new(Vec::new());
            session.user = Some(user.to_owned());
            let (session, began) = (Rc::new(session), Instant::now());
            active.push(BrowserLogin { cookie: String::new(), session, began, used: began.into() });
            tokio::time::advance(Duration::from_secs(1)).await;
        }
        assert_eq!(replaceable_login(&active, Some("new")), Some(1));
        assert_eq!(replaceable_login(&active, Some("ann")), Some(1));
        active.drain(1..3);
        assert_eq!(replaceable_login(&active, Some("eve")), Some(2));
        assert_eq!(replaceable_login(&active, Some("new")), None);
        tokio::time::advance(IDLE_TIME).await;
        assert_eq!(replaceable_login(&active, Some("new")), Some(0));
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
