//! Carries the requests of `object_store` over HTTP/1.1, and repeats those that may be repeated.
//! The library sees only whole answers of success. It never sees the text of a refusal, which may
//! hold a secret, and it has no retries of its own to log.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::{HeaderValue, StatusCode, Uri, header};
use http_body::Body as _;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use object_store::{ClientConfigKey, ClientOptions};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use tokio::time::{Instant, sleep, timeout};
use waymark_proto::http_client::{HttpConnection, HttpDialer, ProxySettings};
use waymark_proto::tls::{TlsError, client_config, read_roots, system_roots};
use waymark_proto::transport::Dial;

use super::failure::{ExchangeCause, ExchangeFailure, StoreRefusal};

/// The most connections to one server. At 50 ms for each MiB, they carry more than 1 GiB a second.
const CONNECTIONS: usize = 64;
const CONNECT_WITHIN: Duration = Duration::from_secs(5);
/// S3 closes a connection after 20 idle seconds.
const IDLE_FOR: Duration = Duration::from_secs(15);
/// The pauses before retries. They are few, because callers repeat, and health waits for the error.
const PAUSES: [Duration; 2] = [Duration::from_millis(50), Duration::from_millis(250)];
/// The largest answer, which is above the largest object; and the largest refusal that is read.
const MOST_BYTES: usize = 1 << 30;
const MOST_REFUSAL_BYTES: usize = 64 << 10;

/// Makes the library's clients: one for the store, and one for the service that gives its keys.
#[derive(Debug, Clone)]
pub(super) struct StoreConnector {
    dialer: HttpDialer,
}

impl StoreConnector {
    /// Reads the CAs of a file, or else those of the system.
    pub(super) fn new(
        dial: Arc<dyn Dial>,
        ca_file: &str,
        proxy: ProxySettings,
    ) -> Result<Self, TlsError> {
        let roots =
            if ca_file.is_empty() { system_roots() } else { read_roots(Path::new(ca_file))? };
        Ok(Self { dialer: HttpDialer::new(dial, Some(client_config(roots, None)), proxy) })
    }

    pub(super) fn client(&self, options: &ClientOptions) -> HttpClient {
        let allows_http = options.get_config_value(&ClientConfigKey::AllowHttp);
        HttpClient::new(ConnectionPool {
            dialer: self.dialer.clone(),
            allows_plaintext: allows_http.as_deref() == Some("true"),
            idle: Mutex::default(),
            exchanges: Semaphore::new(CONNECTIONS),
        })
    }
}

impl HttpConnector for StoreConnector {
    fn connect(&self, options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(self.client(options))
    }
}

/// The server of a URL.
#[derive(Debug, Clone, PartialEq, Eq)]
struct HttpOrigin {
    is_secure: bool,
    host: String,
    port: u16,
}

impl HttpOrigin {
    fn of(url: &Uri) -> Self {
        let is_secure = url.scheme_str() != Some("http");
        let port = url.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        Self { is_secure, host: url.host().unwrap_or_default().to_ascii_lowercase(), port }
    }

    fn address(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the header `Host` as signatures have it: without the scheme's usual port.
    fn host_header(&self) -> String {
        match (self.is_secure, self.port) {
            (true, 443) | (false, 80) => self.host.clone(),
            _ => self.address(),
        }
    }
}

#[derive(Debug)]
struct IdleConnection {
    origin: HttpOrigin,
    connection: HttpConnection,
    last_used: Instant,
}

#[derive(Debug)]
struct ConnectionPool {
    dialer: HttpDialer,
    allows_plaintext: bool,
    /// The most recently used one is last.
    idle: Mutex<Vec<IdleConnection>>,
    exchanges: Semaphore,
}

#[async_trait]
impl HttpService for ConnectionPool {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let url = request.uri().clone();
        let origin = HttpOrigin::of(&url);
        self.with_retries(&origin, request).await.map_err(|cause| {
            let mut address = origin.address();
            if !matches!(cause, ExchangeCause::Proxy(_)) {
                address += &self.dialer.proxy().route_to(&url);
            }
            let failure = ExchangeFailure { address, cause };
            HttpError::new(HttpErrorKind::Unknown, failure)
        })
    }
}

impl ConnectionPool {
    async fn with_retries(
        &self,
        origin: &HttpOrigin,
        mut request: HttpRequest,
    ) -> Result<HttpResponse, ExchangeCause> {
        if !origin.is_secure && !self.allows_plaintext {
            return Err(ExchangeCause::NeedsTls);
        }
        let headers = request.headers_mut();
        let host = HeaderValue::try_from(origin.host_header());
        headers.insert(header::HOST, host.map_err(|_| ExchangeCause::NoStore)?);
        // A second attempt could find the object of the first, and take it for somebody else's.
        let conditions = ["if-none-match", "x-goog-if-generation-match"];
        let is_conditional = conditions.into_iter().any(|name| headers.contains_key(name));
        let _exchange = self.exchanges.acquire().await;
        let (mut pauses, mut reuses) = (PAUSES.into_iter(), !is_conditional);
        loop {
            let outcome = self.exchange(origin, request.clone(), reuses).await;
            let may_repeat = match &outcome {
                Err(ExchangeCause::Unreachable(_)) => true,
                Err(ExchangeCause::Broken) => !is_conditional,
                Err(ExchangeCause::Proxy(failure)) => failure.is_temporary() && !is_conditional,
                Err(ExchangeCause::Refused(refusal)) => {
                    matches!(refusal.status.as_u16(), 408 | 429 | 500 | 502..=504)
                        && !is_conditional
                }
                _ => false,
            };
            let Some(pause) = pauses.next().filter(|_| may_repeat) else { return outcome };
            sleep(pause).await;
            // The other idle connections may be just as dead.
            reuses = false;
        }
    }

    async fn exchange(
        &self,
        origin: &HttpOrigin,
        request: HttpRequest,
        reuses: bool,
    ) -> Result<HttpResponse, ExchangeCause> {
        // One that is not reused is closed, so that a new one keeps the number within its limit.
        let mut connection = match self.take_idle(origin).filter(|_| reuses) {
            Some(connection) => connection,
            None => {
                let opened = timeout(CONNECT_WITHIN, self.dialer.open(request.uri())).await;
                let opened = opened.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
                opened.map_err(|error| ExchangeCause::of_connecting(&error))?
            }
        };
        let has_query = request.uri().query().is_some();
        let request = request.map(|body| body.map_err(io::Error::other).boxed());
        let response = connection.send(request).await;
        let (head, body) =
            response.map_err(|error| ExchangeCause::of_sending(&error))?.into_parts();
        let is_success = head.status.is_success();
        let body = read_body(body, if is_success { MOST_BYTES } else { MOST_REFUSAL_BYTES }).await;
        if body.is_ok() && (is_success || head.status == StatusCode::NOT_FOUND) {
            let idle =
                IdleConnection { origin: origin.clone(), connection, last_used: Instant::now() };
            self.idle.lock().push(idle);
        }
        let begins = |name: &str, start: &[u8]| {
            head.headers.get(name).is_some_and(|value| value.as_bytes().starts_with(start))
        };
        if !is_success {
            Err(ExchangeCause::Refused(StoreRefusal::read(&head, &body.unwrap_or_default())))
        } else if has_query && begins("content-type", b"text/html") {
            // The library would read a web page as an empty listing.
            Err(ExchangeCause::NoStore)
        } else if begins("x-ms-copy-status", b"pending") {
            Err(ExchangeCause::PendingCopy)
        } else {
            Ok(HttpResponse::from_parts(head, body?.into()))
        }
    }

    fn take_idle(&self, origin: &HttpOrigin) -> Option<HttpConnection> {
        let mut idle = self.idle.lock();
        idle.retain(|open| !open.connection.is_closed() && open.last_used.elapsed() < IDLE_FOR);
        let newest = idle.iter().rposition(|open| open.origin == *origin)?;
        Some(idle.remove(newest).connection)
    }
}

fn broken(error: &hyper::Error) -> ExchangeCause {
    if error.is_parse() { ExchangeCause::NoStore } else { ExchangeCause::Broken }
}

async fn read_body(mut body: Incoming, limit: usize) -> Result<Bytes, ExchangeCause> {
    let announced = usize::try_from(body.size_hint().lower()).ok().filter(|bytes| *bytes <= limit);
    let mut bytes = Vec::with_capacity(announced.ok_or(ExchangeCause::NoStore)?);
    while let Some(frame) = body.frame().await {
        let data = frame.map_err(|error| broken(&error))?.into_data().unwrap_or_default();
        if bytes.len() + data.len() > limit {
            return Err(ExchangeCause::NoStore);
        }
        bytes.extend_from_slice(&data);
    }
    Ok(bytes.into())
}
