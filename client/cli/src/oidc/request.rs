//! One HTTP request to a provider, bounded in time and in size. Follows no redirect.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Method, Request, StatusCode, Uri, header};
use rustls::ClientConfig;
use serde_json::Value;
use tokio::time::timeout;
use waymark_proto::http_client::HttpDialer;
use waymark_proto::secret::Secret;
use waymark_proto::tls::{TlsError, client_config, read_roots, system_roots};
use waymark_proto::transport::TcpDial;

use super::error::{OidcError, quoted};
use super::settings::OidcSettings;

const WITHIN: Duration = Duration::from_secs(10);
const MOST_BYTES: usize = 1 << 20;
const CA_SETTINGS: &str = "set the provider's CAs with auth.oidc_ca_file, --oidc-ca-file or \
    oidc.ca.location";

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
    settings: &OidcSettings,
) -> Result<(StatusCode, Value), OidcError> {
    let why = match timeout(WITHIN, Box::pin(exchange(url, form, settings))).await {
        Ok(Ok((status, _)))
            if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS =>
        {
            format!("it responded with {status}")
        }
        Ok(Ok((status, body))) => {
            return Ok((status, serde_json::from_slice(&body).unwrap_or_default()));
        }
        Ok(Err(error)) => error.to_string(),
        Err(_) => {
            let route = url.parse().map(|url| settings.proxy.route_to(&url)).unwrap_or_default();
            format!("no response within {WITHIN:?}{route}")
        }
    };
    Err(OidcError::Unavailable(format!("the provider at {} is unavailable: {why}", quoted(url))))
}

async fn exchange(
    url: &str,
    form: Option<PostedForm>,
    settings: &OidcSettings,
) -> Fallible<(StatusCode, Bytes)> {
    let url: Uri = url.parse()?;
    let is_secure = url.scheme_str() == Some("https");
    let tls = if is_secure { Some(read_tls(settings.ca_file.clone()).await?) } else { None };
    let dialer = HttpDialer::new(Arc::new(TcpDial), tls, settings.proxy.clone());
    let mut connection =
        dialer.open(&url).await.map_err(|error| match TlsError::within(&error) {
            Some(tls) => format!("{}; {CA_SETTINGS}", tls.of_other_server()),
            None => error.to_string(),
        })?;
    let mut request = Request::get(url).header(header::ACCEPT, "application/json");
    if let Some(form) = &form {
        request = request
            .method(Method::POST)
            .header(header::CONTENT_TYPE, "application/x-www-form-urlencoded");
        if let Some(credential) = &form.authorization {
            request = request.header(header::AUTHORIZATION, credential.expose());
        }
    }
    let body = Bytes::from(form.map(|form| form.body).unwrap_or_default());
    Ok(connection.fetch(request.body(body)?, MOST_BYTES).await?)
}

#[allow(clippy::disallowed_methods, reason = "a simulation has no provider")]
async fn read_tls(ca_file: Option<PathBuf>) -> Fallible<ClientConfig> {
    let read = || ca_file.map_or_else(|| Ok(system_roots()), |file| read_roots(&file));
    Ok(client_config(tokio::task::spawn_blocking(read).await??, None))
}
