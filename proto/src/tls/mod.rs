//! TLS as clients and nodes share it: reading PEM files, the dialling side of a handshake, and
//! errors that name cause and cure.

mod certificate_id;
mod explain;
mod files;
mod flaw;

use std::io;
use std::sync::Arc;

use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::ServerName;
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

pub use self::certificate_id::{CertificateId, InvalidCertificateId};
pub use self::explain::{Side, TlsError};
pub use self::files::{
    read_certificates, read_key_pair, read_key_set, read_roots, read_token, system_roots,
};
pub use self::flaw::CertificateFlaw;
use crate::transport::BoxedIo;

/// The name of HTTP/2 in a handshake (ALPN), without which gRPC libraries do not connect.
pub const HTTP2: &[u8] = b"h2";

/// rustls reads 4 KiB at a time, so a buffer below it saves most system calls.
const READ_AHEAD: usize = 32 << 10;

/// The stream below TLS.
pub type Buffered = BufReader<BoxedIo>;

/// Buffers the reads of a stream that may carry TLS.
#[must_use]
pub fn buffered(stream: BoxedIo) -> Buffered {
    BufReader::with_capacity(READ_AHEAD, stream)
}

/// Returns the cryptography of every connection.
#[must_use]
#[allow(deprecated, reason = "ring has no post-quantum key exchange, but needs only a C compiler")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Returns the settings of a gRPC client that trusts `roots` and presents `identity`.
///
/// # Panics
/// Never: the provider supports the default versions of TLS.
#[must_use]
pub fn client_config(roots: RootCertStore, identity: Option<Arc<CertifiedKey>>) -> ClientConfig {
    let builder = ClientConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .expect("ring supports TLS 1.2 and 1.3")
        .with_root_certificates(roots);
    let mut config = match identity {
        Some(key) => builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(key))),
        None => builder.with_no_client_auth(),
    };
    // A resumed session would keep a certificate that has been replaced.
    config.resumption = Resumption::disabled();
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config
}

/// Performs the handshake with a server whose certificate must name `host`.
///
/// # Errors
/// A failure of TLS itself contains a [`TlsError`].
pub async fn connect(
    config: Arc<ClientConfig>,
    host: &str,
    stream: BoxedIo,
) -> io::Result<TlsStream<Buffered>> {
    let host = host.trim_start_matches('[').trim_end_matches(']');
    let name = ServerName::try_from(host.to_owned());
    let name = name.map_err(|_| TlsError::new(format!("{host:?} is not a host name")))?;
    let speaks_http2 = config.alpn_protocols.iter().any(|protocol| protocol == HTTP2);
    let handshake = async {
        let mut stream = TlsConnector::from(config).connect(name, buffered(stream)).await?;
        // In TLS 1.3 a server rejects a certificate after the client's handshake has ended. An
        // HTTP/2 server speaks first, so this wait tells before any request is sent.
        if speaks_http2 && stream.fill_buf().await?.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        Ok(stream)
    };
    handshake.await.map_err(|error| TlsError::explain(error, Side::Client))
}
