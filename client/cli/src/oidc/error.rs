//! The failures of talking to a provider. A provider's own words enter them only as short text.

use waymark_proto::printable::printable;

/// The most characters of one text of a provider that an error repeats.
const LONGEST_QUOTE: usize = 300;

/// Why a provider gave no usable answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum OidcError {
    /// It is down, slow or overloaded. A later attempt may succeed.
    #[error("{0}")]
    Unavailable(String),
    /// It has answered with an error of OAuth.
    #[error("the provider returned {code}{}{}", described(.description), cure(.code))]
    Refused {
        /// Such as `invalid_grant`.
        code: String,
        /// The provider's words, if any.
        description: String,
    },
    /// A setting or its answer is wrong.
    #[error("{0}")]
    Unusable(String),
}

impl OidcError {
    /// Creates the error for a provider's `error` and `error_description`.
    #[must_use]
    pub fn refusal(code: &str, description: &str) -> Self {
        Self::Refused { code: quoted(code), description: quoted(description) }
    }

    /// Treats an unusable response as temporary. During a renewal, the settings are known to have
    /// worked, so such a response is more likely the error page of a gateway than a mistake.
    #[must_use]
    pub fn during_renewal(self) -> Self {
        match self {
            Self::Unusable(why) => Self::Unavailable(why),
            other => other,
        }
    }
}

/// Shortens a provider's text. Backticks go, because they mark the commands that we suggest.
pub(super) fn quoted(text: &str) -> String {
    printable(text.chars().take(LONGEST_QUOTE).collect::<String>().replace('`', "'"))
}

fn described(description: &str) -> String {
    if description.is_empty() { String::new() } else { format!(" (\"{description}\")") }
}

fn cure(code: &str) -> &'static str {
    match code {
        "invalid_grant" => ": the code or the login was already used, has expired, or was revoked",
        "invalid_client" => ": check the client id and the client secret file",
        "unauthorized_client" | "unsupported_grant_type" => {
            ": enable this flow for the client at the provider"
        }
        "invalid_scope" | "invalid_target" => ": check the scope and parameters settings",
        _ => "",
    }
}
