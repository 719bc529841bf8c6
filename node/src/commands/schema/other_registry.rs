//! Reads another registry over Confluent's REST API. Follows no redirect.

use std::io;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Request, StatusCode, Uri, header};
use serde::de::DeserializeOwned;
use tokio::time::{sleep, timeout};
use waymark_client::cli::{Exit, Failure, HostCommand};
use waymark_proto::http_client::{HttpConnection, HttpDialer, ProxyError};
use waymark_proto::tls::TlsError;

const UNPAIRED: &str = "the source registry is also a Waymark registry. If both accept \
    registrations, as after a disaster, they assign the same ids and versions to different \
    schemas, so records are decoded incorrectly and imports fail. For a standby, use `waymark \
    standby pair`";
/// The largest response, which may be a list of all subjects.
const MOST_BYTES: usize = 32 << 20;
/// The pauses after the status 429. Together they outlast a limit that counts by the minute.
const PAUSES_MS: [u64; 9] = [250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 32_000, 60_000];
/// Without this header, Confluent Cloud leaves the GUIDs out.
const ALL_PROPERTIES: &str = "Confluent-Accept-Unknown-Properties";

pub(super) struct OtherRegistry {
    url: Uri,
    dialer: HttpDialer,
    authorization: Option<String>,
    patience: Duration,
    connection: Option<HttpConnection>,
}

/// Escapes a subject's name for a path.
pub(super) fn in_path(subject: &str) -> String {
    percent_encoding::utf8_percent_encode(subject, percent_encoding::NON_ALPHANUMERIC).to_string()
}

impl OtherRegistry {
    /// `settings` has the names of Confluent's clients.
    pub(super) fn new(
        url: &str,
        settings: Vec<(String, String)>,
        patience: Duration,
    ) -> Result<Self, Failure> {
        let unusable = |why: &str| HostCommand::unusable(why.to_owned());
        if url.contains('@') {
            return Err(unusable(
                "do not put the password in the URL: pass --from-profile with a file that contains \
                 basic.auth.user.info=USER:PASSWORD",
            ));
        }
        let url = url
            .parse::<Uri>()
            .ok()
            .filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
        let url =
            url.ok_or_else(|| unusable("expected a registry URL such as http://registry:8081"))?;
        let value =
            |key: &str| settings.iter().rfind(|(own, _)| own == key).map(|(_, value)| value);
        let basic =
            value("basic.auth.user.info").map(|pair| format!("Basic {}", STANDARD.encode(pair)));
        let authorization =
            basic.or(value("bearer.auth.token").map(|token| format!("Bearer {token}")));
        let mut of_tls = settings;
        of_tls.retain(|(key, _)| key.starts_with("ssl."));
        let protocol = if url.scheme_str() == Some("https") { "SSL" } else { "PLAINTEXT" };
        of_tls.push(("security.protocol".to_owned(), protocol.to_owned()));
        let dialer = HostCommand::http_dialer(&of_tls)?;
        Ok(Self { url, dialer, authorization, patience, connection: None })
    }

    /// Returns what a path has, or `None` if it is not found.
    pub(super) async fn get<T: DeserializeOwned>(
        &mut self,
        path: &str,
    ) -> Result<Option<T>, Failure> {
        let url = self.url.clone();
        let route = self.dialer.proxy().route_to(&url);
        let failed = |exit, why: String| {
            HostCommand::failure(exit, format!("the registry at {url}{route}: GET {path}: {why}"))
        };
        let mut answered = self.exchange_in_time(path).await;
        for pause in PAUSES_MS {
            if !matches!(
                answered,
                Ok((StatusCode::TOO_MANY_REQUESTS | StatusCode::SERVICE_UNAVAILABLE, _))
            ) {
                break;
            }
            sleep(Duration::from_millis(pause)).await;
            answered = self.exchange_in_time(path).await;
        }
        let (status, body) = answered.map_err(|why| match ProxyError::within(&why) {
            Some(_) => HostCommand::failure(Exit::Unreachable, why.to_string()),
            None if let Some(tls) = TlsError::within(&why) => failed(
                Exit::Unreachable,
                format!(
                    "{}. Check the URL, whether it should use http or https, and ssl.ca.location \
                     in the file for --from-profile",
                    tls.of_other_server()
                ),
            ),
            None => failed(
                Exit::Unreachable,
                format!("{why}. Check the URL, and whether it should use http or https"),
            ),
        })?;
        match status {
            StatusCode::NOT_FOUND => Ok(None),
            StatusCode::OK => serde_json::from_slice(&body).map(Some).map_err(|why| {
                failed(Exit::Refused, format!("the response is not from a schema registry: {why}"))
            }),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(failed(
                Exit::Refused,
                format!(
                    "{status}. Pass --from-profile with a file that contains \
                     basic.auth.user.info=USER:PASSWORD"
                ),
            )),
            StatusCode::TOO_MANY_REQUESTS => Err(failed(
                Exit::Refused,
                format!(
                    "{status} for two minutes. Retry the import when the registry is less busy"
                ),
            )),
            _ => Err(failed(Exit::Refused, status.to_string())),
        }
    }

    /// Only Waymark's registry names its manual for a route that it lacks.
    pub(super) async fn warn_if_waymark(&mut self) {
        let answered = self.exchange_in_time("/v1/metadata/version").await;
        if answered
            .is_ok_and(|(_, body)| String::from_utf8_lossy(&body).contains("docs/schemas.md"))
        {
            print_note!("warning: {UNPAIRED}");
        }
    }

    async fn exchange_in_time(&mut self, path: &str) -> io::Result<(StatusCode, Bytes)> {
        let patience = self.patience;
        let attempts = async {
            match self.exchange(path).await {
                // The server may have closed a connection that was idle.
                Err(_) => self.exchange(path).await,
                answered => answered,
            }
        };
        timeout(patience, attempts).await?
    }

    async fn exchange(&mut self, path: &str) -> io::Result<(StatusCode, Bytes)> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => self.dialer.open(&self.url).await?,
        };
        let mut request = Request::get(format!("{}{path}", self.url.path().trim_end_matches('/')))
            .header(ALL_PROPERTIES, "true");
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        let request = request.body(Bytes::new()).map_err(io::Error::other)?;
        let answer = connection.fetch(request, MOST_BYTES).await?;
        self.connection = Some(connection);
        Ok(answer)
    }
}
