//! Puts a login's newest token, and its browser's address, into the calls of its clients.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use waymark_proto::secret::Secret;
use waymark_proto::transport::{Connecting, Dial};

use super::tokens::OidcTokens;

/// What the clients of one login send with each call. Both parts may change while they run.
#[derive(Debug, Default)]
pub struct LoginHeaders {
    /// The header `authorization`, and when its token expires.
    bearer: Mutex<Option<(Secret, i64)>>,
    browser: Mutex<Option<IpAddr>>,
}

impl LoginHeaders {
    /// Sends this access token from now on, unless one that lasts longer is known: requests of a
    /// browser may overtake each other.
    pub fn present(&self, tokens: &OidcTokens) {
        let mut bearer = self.bearer.lock();
        if bearer.as_ref().is_none_or(|(_, expiry)| *expiry < tokens.expires_at_ms) {
            let header = format!("Bearer {}", tokens.access_token);
            *bearer = Some((header.into(), tokens.expires_at_ms));
        }
    }

    /// Names this browser from now on.
    pub fn set_browser(&self, address: IpAddr) {
        *self.browser.lock() = Some(address);
    }

    /// Returns a dialler that connects as `inner` does, and adds these headers.
    #[must_use]
    pub fn added_to(self: &Arc<Self>, inner: Arc<dyn Dial>) -> Arc<dyn Dial> {
        Arc::new(LoginDial { inner, headers: Arc::clone(self) })
    }
}

#[derive(Debug)]
struct LoginDial {
    inner: Arc<dyn Dial>,
    headers: Arc<LoginHeaders>,
}

impl Dial for LoginDial {
    fn connect(&self, address: &str) -> Connecting {
        self.inner.connect(address)
    }

    fn prepare(&self) -> BoxFuture<'_, io::Result<()>> {
        self.inner.prepare()
    }

    fn authorization(&self) -> Option<Secret> {
        let bearer = self.headers.bearer.lock().as_ref().map(|(header, _)| header.clone());
        bearer.or_else(|| self.inner.authorization())
    }

    fn browser_address(&self) -> Option<IpAddr> {
        *self.headers.browser.lock()
    }
}
