//! The client's side of OIDC, which the console and `waymark login` share. It gets and renews
//! tokens, and trusts none of them: the nodes check each one.
//!
//! | file | owns |
//! |---|---|
//! | `provider` | discovery, and the requests to the provider's endpoints |
//! | `tokens` | reading the provider's tokens, and the time to renew them |
//! | `request` | one bounded HTTP request |
//! | `headers` | the token and the browser's address in calls to the cluster |
//! | `settings`, `error` | how the provider knows this client; the causes of failures |

mod error;
mod headers;
mod provider;
mod request;
mod settings;
mod tokens;

pub use error::OidcError;
pub use headers::LoginHeaders;
pub use provider::OidcProvider;
pub use settings::{OidcSettings, is_protected_url};
pub use tokens::{OidcTokens, unverified_claims};

#[cfg(test)]
mod tests;
