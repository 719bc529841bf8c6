//! Reads a proxy's URL, and decides which servers are reached through it. No error repeats the URL,
//! which may hold a password.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use http::uri::Authority;
use http::{HeaderValue, Uri};
use percent_encoding::percent_decode_str;

use super::no_proxy::BareHost;
use super::proxy::ProxyServer;

/// An HTTP proxy with its exceptions. The default is no proxy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProxySettings {
    server: Option<Arc<ProxyServer>>,
    no_proxy: String,
}

impl ProxySettings {
    /// Reads `http://[USER:PASSWORD@]HOST[:PORT]`, and curl's list. An empty URL means no proxy.
    ///
    /// # Errors
    /// The rest of a sentence that begins with the name of the URL's setting.
    pub fn parse(url: &str, no_proxy: &str) -> Result<Self, &'static str> {
        let rest = match url.trim().split_once("://") {
            None if url.trim().is_empty() => return Ok(Self::default()),
            Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => rest,
            _ => {
                return Err("must begin with http://, also for servers with https: SOCKS and TLS \
                            to the proxy itself are not supported");
            }
        };
        let server = server_of(rest)
            .ok_or("is malformed: write http://HOST:PORT or http://USER:PASSWORD@HOST:PORT")?;
        Ok(Self { server: Some(Arc::new(server)), no_proxy: no_proxy.to_owned() })
    }

    /// Reads a command's proxy from the variables that also set a node's. `HTTPS_PROXY` is not
    /// among them, because it is often set for other programs.
    ///
    /// # Errors
    /// If the URL cannot be used.
    pub fn from_environment() -> Result<Self, String> {
        const URL: &str = "WAYMARK_PROXY_URL";
        let [url, no_proxy] =
            [URL, "WAYMARK_PROXY_NO_PROXY"].map(|name| std::env::var_os(name).unwrap_or_default());
        Self::parse(&url.to_string_lossy(), &no_proxy.to_string_lossy())
            .map_err(|flaw| format!("{URL} {flaw}"))
    }

    /// Returns words for an error that either the server or the proxy may have caused. They begin
    /// with a space, and are empty if the server is reached directly.
    #[must_use]
    pub fn route_to(&self, url: &Uri) -> String {
        let address = self.server_for(url).map(|proxy| proxy.address());
        address.map(|address| format!(" (through the proxy at {address})")).unwrap_or_default()
    }

    pub(super) fn server_for(&self, url: &Uri) -> Option<&Arc<ProxyServer>> {
        let proxy = self.server.as_ref()?;
        let host = BareHost::of(url.host()?);
        // Another machine has another loopback. And tokens may go to loopback in plaintext only
        // because they stay here, which not even a local proxy promises.
        let stays_here = host.is_loopback()
            && (url.scheme_str() == Some("http") || !BareHost::of(&proxy.host).is_loopback());
        let is_direct = stays_here || host.is_link_local() || host.is_listed_in(&self.no_proxy);
        (!is_direct).then_some(proxy)
    }
}

/// Reads what follows the scheme. The last `@` ends the password, so only its `%` needs escaping.
fn server_of(text: &str) -> Option<ProxyServer> {
    let (credentials, address) = text.rsplit_once('@').unwrap_or(("", text));
    let address: Authority = address.trim_end_matches('/').parse().ok()?;
    let host = Some(address.host()).filter(|host| !host.is_empty())?;
    let port = if address.as_str() == host { 80 } else { address.port_u16()? };
    let authorization = if credentials.is_empty() { None } else { Some(basic(credentials)?) };
    Some(ProxyServer { host: host.to_owned(), port, authorization })
}

fn basic(credentials: &str) -> Option<HeaderValue> {
    let (user, password) = credentials.split_once(':').unwrap_or((credentials, ""));
    let pair: Vec<u8> = percent_decode_str(&format!("{user}:{password}")).collect();
    let mut header = HeaderValue::try_from(format!("Basic {}", STANDARD.encode(pair))).ok()?;
    header.set_sensitive(true);
    Some(header)
}
