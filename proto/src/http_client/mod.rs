//! The one HTTP/1.1 client, for buckets, OIDC providers and other registries. It is not generic and
//! boxes its futures, so hyper's client is compiled once. Timeouts, retries and the limits of
//! bodies stay with the callers.
//!
//! | file | owns |
//! |---|---|
//! | `dialer` | connections with their TLS, and the form of a request |
//! | `settings` | the proxy's URL, and which servers are reached through it |
//! | `no_proxy` | the hosts that are reached directly |
//! | `proxy` | tunnels, and the causes and cures of a proxy's refusals |

mod dialer;
mod no_proxy;
mod proxy;
mod settings;

pub use dialer::{HttpConnection, HttpDialer, HttpFuture, OutgoingBody};
pub use proxy::ProxyError;
pub use settings::ProxySettings;

#[cfg(test)]
mod tests;
