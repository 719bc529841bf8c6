//! One HTTP request to a provider, bounded in time and in size. Follows no redirect.

use std::error::Error;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Full, Limited};
use hyper_util::rt::TokioIo;
use serde_json::Value;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use waymark_proto::secret::Secret;
use waymark_proto::tls::{client_config, connect, read_roots, system_roots};
use waymark_proto::transport::{BoxedIo, Dial as _, TcpDial};

use super::error::{OidcError, quoted};

const WITHIN: Duration = Duration::from_secs(10);
const MOST_BYTES: usize = 1 << 20;

type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// The body of a POST, and the client's credential.
pub(super) struct PostedForm {
    pub(super) body: String,
    pub(super) authorization: Option<Secret>,
}

/// Returns the status and the JSON of the answer, which is null if the answer is no JSON.
pub(super) async fn send(
    url: &str,
    form: Option<PostedForm>,
    ca_file: Option<&Path>,
) -> Result<(StatusCode, Value), OidcError> {
    let why = match timeout(WITHIN, Box::pin(exchange(url, form, ca_file))).await {
        Ok(Ok((status, _)))
            if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS =>
        {
            format!("it answers {status}")
        }
        Ok(Ok((status, body))) => {
            return Ok((status, serde_json::from_slice(&body).unwrap_or_default()));
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer came within {WITHIN:?}"),
    };
    Err(OidcError::Unavailable(format!("the provider at {} is unavailable: {why}", quoted(url))))
}

async fn exchange(
    url: &str,
    form: Option<PostedForm>,
    ca_file: Option<&Path>,
) -> Fallible<(StatusCode, Bytes)> {
    let url: Uri = url.parse()?;
    let stream = TokioIo::new(open(&url, ca_file).await?);
    let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
    let _serving = AbortOnDropHandle::new(tokio::spawn(connection));
    let mut request = Request::get(url.path_and_query().map_or("/", |path| path.as_str()))
        .header(header::HOST, url.authority().map_or("", |authority| authority.as_str()))
        .header(header::ACCEPT, "application/json")
        .header(header::USER_AGENT, "waymark");
    if let Some(form) = &form {
        request = request
            .method(Method::POST)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        if let Some(credential) = &form.authorization {
            request = request.header(header::AUTHORIZATION, credential.expose());
        }
    }
    let body = Full::<Bytes>::from(form.map(|form| form.body).unwrap_or_default());
    let (head, body) = sender.send_request(request.body(body)?).await?.into_parts();
    Ok((head.status, Limited::new(body, MOST_BYTES).collect().await?.to_bytes()))
}

#[allow(clippy::disallowed_methods, reason = "a simulation has no provider")]
async fn open(url: &Uri, ca_file: Option<&Path>) -> Fallible<BoxedIo> {
    let (host, is_secure) = (url.host().unwrap_or_default(), url.scheme_str() == Some("https"));
    let port = url.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
    let stream = TcpDial.connect(&format!("{host}:{port}")).await?;
    if !is_secure {
        return Ok(stream);
    }
    let ca_file = ca_file.map(Path::to_owned);
    let read = || ca_file.map_or_else(|| Ok(system_roots()), |file| read_roots(&file));
    let mut config = client_config(tokio::task::spawn_blocking(read).await??, None);
    config.alpn_protocols.clear();
    let cure = "the provider's CAs are those of auth.oidc_ca_file, --oidc-ca-file or \
                oidc.ca.location";
    let secured = connect(Arc::new(config), host, stream).await;
    Ok(BoxedIo::new(secured.map_err(|error| format!("{error}; {cure}"))?, None))
}
