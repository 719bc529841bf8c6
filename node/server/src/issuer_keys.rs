//! Fetches the public keys of the OIDC issuer over HTTP, or reads them from a file.

use std::error::Error;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::{Request, StatusCode, Uri};
use rustls::ClientConfig;
use tokio::time::timeout;
use waymark_macros::async_impl;
use waymark_node_broker::access::{KeySource, parse_key_set};
use waymark_node_config::AuthSection;
use waymark_node_consensus::env::Compute;
use waymark_node_consensus::{Consensus, Note};
use waymark_proto::http_client::{HttpDialer, ProxySettings};
use waymark_proto::tls::{TlsError, client_config, read_key_set, read_roots, system_roots};
use waymark_proto::transport::Dial;

/// The time for one fetch, and the largest answer.
const WITHIN: Duration = Duration::from_secs(10);
const MOST_BYTES: usize = 1 << 20;

type Fallible<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// The server or the file at `auth.oidc_jwks_url`.
#[derive(Debug)]
pub(super) struct IssuerKeys {
    pub(super) settings: AuthSection,
    pub(super) dial: Arc<dyn Dial>,
    pub(super) proxy: ProxySettings,
    pub(super) compute: Compute,
    pub(super) node: u32,
    /// Shows the last failure in health.
    pub(super) consensus: Consensus,
}

#[async_impl]
impl KeySource for IssuerKeys {
    async fn fetch(&self) -> Result<Vec<u8>, String> {
        let fetched = self.get_in_time().await;
        let note = fetched.as_ref().err().map(|why| Note {
            subject: format!("OIDC keys of node {}", self.node),
            message: format!(
                "the keys at auth.oidc_jwks_url cannot be fetched, so a token works only if the \
                 node already has its key: {why}"
            ),
        });
        self.consensus.set_notes("issuer keys", Vec::from_iter(note));
        fetched
    }
}

impl IssuerKeys {
    async fn get_in_time(&self) -> Result<Vec<u8>, String> {
        let Ok(fetched) = timeout(WITHIN, self.get()).await else {
            let route = self.settings.oidc_jwks_url.parse().map(|url| self.proxy.route_to(&url));
            return Err(format!("no response within {WITHIN:?}{}", route.unwrap_or_default()));
        };
        let document = fetched.map_err(|error| error.to_string())?;
        // A document without keys must show in health, like any other failure.
        parse_key_set(&document)?;
        Ok(document)
    }

    async fn get(&self) -> Fallible<Vec<u8>> {
        if let Some(file) = self.settings.oidc_jwks_file() {
            let read = self.compute.run(move || read_key_set(&file)).await;
            return read.map_err(|error| error.message().into());
        }
        let url: Uri = self.settings.oidc_jwks_url.parse()?;
        let is_secure = url.scheme_str() == Some("https");
        let tls = if is_secure { Some(self.read_tls().await?) } else { None };
        let dialer = HttpDialer::new(Arc::clone(&self.dial), tls, self.proxy.clone());
        let opened = dialer.open(&url).await;
        let mut connection = opened.map_err(|error| match TlsError::within(&error) {
            Some(tls) => {
                format!("{}; set auth.oidc_ca_file to the issuer's CAs", tls.of_other_server())
            }
            None => error.to_string(),
        })?;
        match connection.fetch(Request::get(url).body(Bytes::new())?, MOST_BYTES).await? {
            (StatusCode::OK, keys) => Ok(keys.into()),
            (status, _) => {
                Err(format!("the server responded with {status}: use the issuer's jwks_uri").into())
            }
        }
    }

    async fn read_tls(&self) -> Result<ClientConfig, TlsError> {
        let file = Some(&self.settings.oidc_ca_file).filter(|it| !it.is_empty()).map(PathBuf::from);
        let roots =
            self.compute.run(|| file.map_or_else(|| Ok(system_roots()), |it| read_roots(&it)));
        Ok(client_config(roots.await?, None))
    }
}
