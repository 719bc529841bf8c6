//! Reads another registry over Confluent's REST API. Follows no redirect.

use std::error::Error;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http::{Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use serde::de::DeserializeOwned;
use tokio::time::timeout;
use waymark_client::Dial;
use waymark_client::cli::{Exit, Failure, HostCommand};

/// The largest response, which may be a list of all subjects.
const MOST_BYTES: usize = 32 << 20;

pub(super) struct OtherRegistry {
    url: Uri,
    dial: Box<dyn Dial>,
    authorization: Option<String>,
    patience: Duration,
    connection: Option<SendRequest<Empty<Bytes>>>,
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
                "keep the password out of the URL: give --from-profile a file with basic.auth.user.info=USER:PASSWORD",
            ));
        }
        let url = url
            .parse::<Uri>()
            .ok()
            .filter(|url| matches!(url.scheme_str(), Some("http" | "https")));
        let url =
            url.ok_or_else(|| unusable("write the registry's URL such as http://registry:8081"))?;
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
        let dial = HostCommand::kafka_dial(&of_tls)
            .ok_or_else(|| unusable("the profile's settings of TLS cannot be used"))?;
        Ok(Self { url, dial, authorization, patience, connection: None })
    }

    /// Returns what a path has, or `None` if it is not found.
    pub(super) async fn get<T: DeserializeOwned>(
        &mut self,
        path: &str,
    ) -> Result<Option<T>, Failure> {
        let (url, patience) = (self.url.clone(), self.patience);
        let failed = |exit, why: String| {
            HostCommand::failure(exit, format!("the registry at {url}: GET {path}: {why}"))
        };
        let attempts = async {
            match self.exchange(path).await {
                // The server may have closed a connection that was idle.
                Err(_) => self.exchange(path).await,
                answered => answered,
            }
        };
        let answered = timeout(patience, attempts).await.unwrap_or_else(|late| Err(late.into()));
        let (status, body) = answered.map_err(|why| {
            failed(
                Exit::Unreachable,
                format!("{why}. Check the URL, and whether it has http or https"),
            )
        })?;
        match status {
            StatusCode::NOT_FOUND => Ok(None),
            StatusCode::OK => serde_json::from_slice(&body).map(Some).map_err(|why| {
                failed(Exit::Refused, format!("this is no answer of a schema registry: {why}"))
            }),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => Err(failed(
                Exit::Refused,
                format!(
                    "{status}. Give --from-profile a file with basic.auth.user.info=USER:PASSWORD"
                ),
            )),
            _ => Err(failed(Exit::Refused, status.to_string())),
        }
    }

    async fn exchange(&mut self, path: &str) -> Result<(StatusCode, Bytes), Box<dyn Error>> {
        let mut sender = match self.connection.take() {
            Some(sender) => sender,
            None => self.connect().await?,
        };
        let mut request = Request::get(format!("{}{path}", self.url.path().trim_end_matches('/')))
            .header(header::HOST, self.url.authority().map_or("", |authority| authority.as_str()))
            .header(header::USER_AGENT, "waymark");
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        sender.ready().await?;
        let (head, body) = sender.send_request(request.body(Empty::new())?).await?.into_parts();
        let body = Limited::new(body, MOST_BYTES).collect().await.map_err(|why| why.to_string())?;
        self.connection = Some(sender);
        Ok((head.status, body.to_bytes()))
    }

    async fn connect(&self) -> Result<SendRequest<Empty<Bytes>>, Box<dyn Error>> {
        let usual = if self.url.scheme_str() == Some("https") { 443 } else { 80 };
        let address = format!(
            "{}:{}",
            self.url.host().unwrap_or_default(),
            self.url.port_u16().unwrap_or(usual)
        );
        self.dial.prepare().await?;
        let (sender, connection) =
            handshake(TokioIo::new(self.dial.connect(&address).await?)).await?;
        tokio::spawn(connection);
        Ok(sender)
    }
}
