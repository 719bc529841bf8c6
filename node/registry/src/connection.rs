//! Serves one HTTP/1.1 connection: logs each request in, and counts its memory in the budget that
//! all clients share.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{HeaderMap, HeaderValue, Request, Response, StatusCode, header};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::time::{Instant, timeout};
use tokio_util::sync::CancellationToken;
use waymark_node_broker::access::{AccessControl, Caller, Guard, Login, Rate};
use waymark_node_budget::{Account, Budget, LOGIN_BYTES, Pool, Socket, login_over_tls};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::schemas::RegistryError;

use crate::errors::RestError;
use crate::request::{Answered, RestCall};
use crate::routes::answer;

/// The largest body: a schema of 1 MiB, however many of its characters are escaped.
const BODY_BYTES: usize = 3 << 20;
/// The time for a body to arrive, and for a call.
const PATIENCE: Duration = Duration::from_secs(10);
/// A connection without a request for so long is closed.
const IDLE_TIME: Duration = Duration::from_secs(600);
const CONTENT_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// What the registry's connections share.
#[derive(Debug, Clone)]
pub struct RegistryParts {
    /// Authenticates callers, and gives each its guard.
    pub access: Arc<AccessControl>,
    /// The connections and the memory of all clients.
    pub budget: Budget,
    /// Plaintext is refused.
    pub requires_tls: bool,
    /// A TLS client needs no credential.
    pub allows_anonymous: bool,
    /// Signals that shutdown has begun.
    pub draining: CancellationToken,
}

/// Serves a connection that is admitted and secured, until it ends or the node stops.
pub async fn serve_connection(parts: RegistryParts, socket: Socket) {
    let (account, address) = (Arc::clone(socket.account()), socket.remote());
    let connection = RestConnection { parts, account, address };
    let service = service_fn(|request| connection.respond(request));
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(IDLE_TIME).max_buf_size(LOGIN_BYTES);
    let mut serving = std::pin::pin!(http.serve_connection(TokioIo::new(socket), service));
    let served = async {
        if let Some(ended) = connection.parts.draining.run_until_cancelled(serving.as_mut()).await {
            return ended;
        }
        serving.as_mut().graceful_shutdown();
        serving.await
    };
    if let Some(Err(error)) = connection.account.closed().run_until_cancelled(served).await {
        tracing::debug!(%error, "a connection to the registry has broken");
    }
}

struct RestConnection {
    parts: RegistryParts,
    account: Arc<Account>,
    address: Option<SocketAddr>,
}

impl RestConnection {
    async fn respond(
        &self,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>, Infallible> {
        let (status, body) = match Box::pin(self.call(request)).await {
            Ok(body) => (StatusCode::OK, body),
            Err(error) => (error.status(), serde_json::to_string(&error).unwrap_or_default()),
        };
        let body = self.account.lease(Pool::Responses).hold(body.len(), body.into());
        let mut response = Response::new(Full::new(body));
        *response.status_mut() = status;
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(
                header::WWW_AUTHENTICATE,
                HeaderValue::from_static("Basic realm=\"waymark\""),
            );
        }
        Ok(response)
    }

    async fn call(&self, request: Request<Incoming>) -> Answered<String> {
        let (head, body) = request.into_parts();
        // Any page that a browser shows can send a request to loopback.
        if head.headers.contains_key(header::ORIGIN) {
            return Err(RestError::new(
                StatusCode::FORBIDDEN,
                "web pages may not call the registry: use the console",
            ));
        }
        let guard = self.log_in(&head.headers).await?;
        let too_large =
            || RegistryError::TooLarge.because("a request has at most 3 MiB, and a schema 1 MiB");
        let announced = body.size_hint().upper().map_or(Ok(BODY_BYTES), usize::try_from);
        let bytes = announced.ok().filter(|bytes| *bytes <= BODY_BYTES).ok_or_else(too_large)?;
        let mut lease = self.account.lease(Pool::Requests);
        let arrived = timeout(PATIENCE, async {
            lease.resize(bytes).await;
            Limited::new(body, BODY_BYTES).collect().await
        });
        let late =
            |_| RestError::new(StatusCode::REQUEST_TIMEOUT, "the body has not arrived in time");
        let body = arrived.await.map_err(late)?.map_err(|_| too_large())?.to_bytes();
        let query =
            serde_urlencoded::from_str(head.uri.query().unwrap_or_default()).unwrap_or_default();
        let call = RestCall { guard: &guard, query, body, deadline: Instant::now() + PATIENCE };
        answer(&call, head.method.as_str(), head.uri.path()).await
    }

    async fn log_in(&self, headers: &HeaderMap) -> Result<Arc<Guard>, Failure> {
        let RegistryParts { access, budget, requires_tls, allows_anonymous, .. } = &self.parts;
        let refused = |why| Err(Failure::new(FailureCode::Unauthenticated, why));
        if let Some(peer) = self.account.tls() {
            access.check_certificate(&peer).await?;
        }
        let login = match self.account.tls() {
            None if *requires_tls => return refused("the registry requires TLS: use https"),
            None => Login::default(),
            Some(peer) => match login_over_tls(access, headers, &peer, self.address).await? {
                login if login.is_anonymous() && !allows_anonymous => {
                    return refused(
                        "the registry needs a client certificate, a password or a token",
                    );
                }
                login => login,
            },
        };
        let guard = access.guard(Caller { login, address: self.address, ..Caller::default() });
        budget.log_in(&self.account, &guard)?;
        guard.note_request("registry");
        if !guard.pause(Rate::Requests).is_zero() {
            let why = "the quota of requests is used up: slow down, or see `waymark quota list`";
            return Err(Failure::new(FailureCode::Throttled, why));
        }
        guard.charge(Rate::Requests, 1);
        Ok(guard)
    }
}
