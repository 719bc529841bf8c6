//! Fetches the public keys of the OIDC issuer over HTTP, or reads them from a file.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Request, StatusCode, Uri, header};
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper_util::rt::TokioIo;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use waymark_node_broker::access::KeySource;
use waymark_node_config::AuthSection;
use waymark_node_consensus::env::Compute;
use waymark_proto::tls::{client_config, connect, read_key_set, read_roots, system_roots};
use waymark_proto::transport::{BoxedIo, Dial};

/// The time for one fetch, and the largest answer.
const WITHIN: Duration = Duration::from_secs(5);
const MOST_BYTES: usize = 1 << 20;

type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// The server or the file at `auth.oidc_jwks_url`.
#[derive(Debug)]
pub(super) struct IssuerKeys {
    pub(super) settings: AuthSection,
    pub(super) dial: Arc<dyn Dial>,
    pub(super) compute: Compute,
}

#[async_trait]
impl KeySource for IssuerKeys {
    async fn fetch(&self) -> Result<Vec<u8>, String> {
        let fetched = timeout(WITHIN, self.get()).await;
        fetched
            .map_err(|_| format!("no answer came within {WITHIN:?}"))?
            .map_err(|it| it.to_string())
    }
}

impl IssuerKeys {
    async fn get(&self) -> Fallible<Vec<u8>> {
        if let Some(file) = self.settings.oidc_jwks_file() {
            let read = self.compute.run(move || read_key_set(&file)).await;
            return read.map_err(|error| error.message().into());
        }
        let url: Uri = self.settings.oidc_jwks_url.parse()?;
        let stream = TokioIo::new(self.connect(&url).await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
        let _serving = AbortOnDropHandle::new(tokio::spawn(connection));
        let request = Request::get(url.path_and_query().map_or("/", |path| path.as_str()))
            .header(header::HOST, url.authority().map_or("", |it| it.as_str()))
            .header(header::USER_AGENT, "waymark")
            .body(Empty::<Bytes>::new())?;
        let response = sender.send_request(request).await?;
        if response.status() != StatusCode::OK {
            return Err(
                format!("it answers {}: give the issuer's jwks_uri", response.status()).into()
            );
        }
        Ok(Limited::new(response.into_body(), MOST_BYTES).collect().await?.to_bytes().into())
    }

    async fn connect(&self, url: &Uri) -> Fallible<BoxedIo> {
        let (host, is_secure) = (url.host().unwrap_or_default(), url.scheme_str() == Some("https"));
        let port = url.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
        let stream = self.dial.connect(&format!("{host}:{port}")).await?;
        if !is_secure {
            return Ok(stream);
        }
        let file = Some(&self.settings.oidc_ca_file).filter(|it| !it.is_empty()).map(PathBuf::from);
        let roots =
            self.compute.run(|| file.map_or_else(|| Ok(system_roots()), |it| read_roots(&it)));
        let mut config = client_config(roots.await?, None);
        config.alpn_protocols.clear();
        let secured = connect(Arc::new(config), host, stream).await;
        let secured =
            secured.map_err(|error| format!("{error}; auth.oidc_ca_file names its CAs"))?;
        Ok(BoxedIo::new(secured, None))
    }
}
