//! Turns the errors of a handshake into sentences with the cause and the cure.

use std::io;
use std::time::{Duration, UNIX_EPOCH};

use rustls::pki_types::UnixTime;
use rustls::{AlertDescription, CertificateError, Error};

use super::CertificateFlaw;

/// The end of a connection that reports an error.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Side {
    /// The end that has dialled.
    Client,
    /// The end that has accepted.
    Server,
}

/// A failure of TLS that a retry does not mend.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{}{message}", Self::PREFIX)]
pub struct TlsError {
    message: String,
}

const NO_TLS: &str = "the other end does not speak TLS on this port: set \
                      security.protocol=PLAINTEXT, or set tls.dir on the node";
const REVOKED: &str = "issue a new one with `waymark cert user` or `waymark cert node`, or undo a \
                       mistaken revocation with `waymark cert unrevoke`";

impl TlsError {
    /// The words with which every such error begins.
    pub const PREFIX: &str = "TLS failed: ";

    /// Creates an error from a sentence.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into() }
    }

    /// Returns the sentence alone.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.message
    }

    /// Returns the failure of TLS in an error, if it has one.
    #[must_use]
    pub fn within(error: &io::Error) -> Option<&Self> {
        error.get_ref()?.downcast_ref()
    }

    /// Returns whether the other end has answered in plaintext.
    #[must_use]
    pub fn is_plaintext_answer(&self) -> bool {
        self.message == NO_TLS
    }

    /// Returns the cause alone, worded for a server that is not a node, such as an object store.
    /// The usual advice is left out, because it concerns the cluster's own certificates.
    #[must_use]
    pub fn of_other_server(&self) -> String {
        self.message.split(": ").next().unwrap_or_default().replace("the node's", "its")
    }

    /// Explains the error of a handshake. An error of the network stays as it is.
    #[must_use]
    pub fn explain(error: io::Error, side: Side) -> io::Error {
        match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
            Some(Error::InvalidMessage(_)) if side == Side::Client => Self::new(NO_TLS).into(),
            Some(Error::AlertReceived(alert)) => Self::new(of_alert(*alert, side)).into(),
            Some(other) if side == Side::Client => Self::of("the node's certificate", other).into(),
            Some(other) => Self::of("the client's certificate", other).into(),
            None => error,
        }
    }

    /// Explains why `certificate`, the subject of the sentence, is not accepted here.
    #[must_use]
    pub fn of(certificate: &str, error: &Error) -> Self {
        Self::new(match error {
            Error::InvalidCertificate(fault) => format!("{certificate} {}", of_fault(fault)),
            Error::NoCertificatesPresented => {
                "the client presented no certificate, which also happens if its key is P-521: \
                 give it a certificate from `waymark cert user`"
                    .to_owned()
            }
            other => format!(
                "the handshake has failed ({}): both ends must speak TLS 1.2 or later, and nodes \
                 TLS 1.3",
                in_words(other)
            ),
        })
    }
}

impl From<TlsError> for io::Error {
    fn from(error: TlsError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

fn shown(time: UnixTime) -> impl std::fmt::Display {
    humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(time.as_secs()))
}

/// Spells out the library's name for an error: `A(BadDer)` becomes `a bad der`.
fn in_words(error: &impl std::fmt::Debug) -> String {
    let (mut words, mut previous) = (String::new(), ' ');
    for character in format!("{error:?}").chars() {
        if character.is_ascii_alphanumeric() {
            let begins_word = !previous.is_ascii_alphanumeric()
                || (character.is_ascii_uppercase() && !previous.is_ascii_uppercase());
            words.extend((begins_word && !words.is_empty()).then_some(' '));
            words.push(character.to_ascii_lowercase());
        }
        previous = character;
    }
    words
}

/// Explains a fault that rustls passes on from its verifier, by the verifier's name for it.
fn of_named_fault(name: &str) -> String {
    match name {
        "unsupported cert version" => CertificateFlaw::Version.to_string(),
        "ca used as end entity" => CertificateFlaw::IsCa.to_string(),
        "end entity used as ca" | "path len constraint violated" => {
            "was issued by a certificate that is not allowed to issue it: have a CA issue it"
                .to_owned()
        }
        "unsupported critical extension" => {
            "has a critical extension that nodes do not know: issue it without that".to_owned()
        }
        _ => format!(
            "is not valid ({name}): inspect it with `waymark cert show`, and issue it again"
        ),
    }
}

fn of_fault(fault: &CertificateError) -> String {
    use CertificateError as Is;
    match fault {
        Is::UnknownIssuer | Is::BadSignature => {
            "was not issued by a CA that is trusted here: give \
            both ends the cluster's ca.crt (ssl.ca.location of a client, tls.dir of a node)"
                .to_owned()
        }
        Is::Revoked => format!("is revoked: {REVOKED}"),
        Is::ExpiredContext { time, not_after } => format!(
            "expired at {}, and the clock here says {}: renew it with `waymark cert renew`",
            shown(*not_after),
            shown(*time)
        ),
        Is::NotValidYetContext { time, not_before } => format!(
            "is valid only from {}, and the clock here says {}: synchronise the clocks",
            shown(*not_before),
            shown(*time)
        ),
        Is::NotValidForNameContext { expected, presented } if presented.is_empty() => format!(
            "is not for the host name {}, because it has no subjectAltName, and a common name \
             does not count: issue it again with its host names",
            expected.to_str()
        ),
        Is::NotValidForNameContext { expected, presented } => {
            let names = presented.iter().map(|name| name.split_once('(').unwrap_or_default().1);
            let names: Vec<&str> = names.map(|name| name.trim_matches(['"', ')'])).collect();
            format!(
                "is not for the host name {}, but for {}: connect with one of those names, or add \
                 the name with `waymark cert node --host`",
                expected.to_str(),
                names.join(", ")
            )
        }
        Is::InvalidPurpose | Is::InvalidPurposeContext { .. } => {
            "lacks an extended key usage: a user certificate needs client auth, and a node \
             certificate needs both client auth and server auth"
                .to_owned()
        }
        Is::UnsupportedSignatureAlgorithmContext { .. }
        | Is::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            CertificateFlaw::Algorithm.to_string()
        }
        Is::Other(other) => of_named_fault(&in_words(&other.0)),
        other => of_named_fault(&in_words(other)),
    }
}

/// Explains why the other end has refused this one.
fn of_alert(alert: AlertDescription, side: Side) -> String {
    let (other, own) = match side {
        Side::Client => ("the node", "this client's certificate"),
        Side::Server => ("the client", "this node's certificate"),
    };
    match alert {
        AlertDescription::DecryptError => format!(
            "{other} does not trust the CA of {own}, or cannot check its signature: issue the \
             certificate from the cluster's CA. `waymark cert show` reports an unsupported \
             algorithm"
        ),
        AlertDescription::UnknownCA => format!(
            "{other} does not trust the CA of {own}: add that CA to its trusted CAs, or issue the \
             certificate from the cluster's CA"
        ),
        AlertDescription::CertificateExpired => format!(
            "{other} finds {own} expired or not valid yet: renew it with `waymark cert renew`, or \
             synchronise the clocks"
        ),
        AlertDescription::CertificateRevoked => {
            format!("{other} says that {own} is revoked: {REVOKED}")
        }
        AlertDescription::CertificateRequired => format!(
            "{other} requires a certificate: set ssl.certificate.location and ssl.key.location"
        ),
        AlertDescription::UnsupportedCertificate => {
            format!("{other} finds that {own} lacks the usage client auth or server auth")
        }
        AlertDescription::CertificateUnknown if side == Side::Client => format!(
            "{other} has rejected {own}, which happens if a certificate is marked as a CA or has \
             X.509 version 1: issue another with `waymark cert user`. The node's log shows the \
             cause"
        ),
        AlertDescription::BadCertificate | AlertDescription::CertificateUnknown => format!(
            "{other} has rejected {own}: check that it trusts the cluster's ca.crt, and that the \
             certificate has the host name that was dialled"
        ),
        alert => {
            format!("{other} has ended the handshake ({}): see its log", in_words(&alert))
        }
    }
}

#[cfg(test)]
mod tests {
    use rustls::PeerIncompatible;

    use super::*;

    #[test]
    fn another_server_is_not_called_a_node_and_gets_no_advice_for_nodes() {
        let error = TlsError::of("the node's certificate", &CertificateError::UnknownIssuer.into());
        let cause = "its certificate was not issued by a CA that is trusted here";
        assert_eq!(error.of_other_server(), cause);
    }

    #[test]
    fn an_error_without_a_sentence_of_its_own_is_spelled_out() {
        let message = |error: Error| TlsError::of("the certificate", &error).message;
        let of_version = message(PeerIncompatible::Tls12NotOffered.into());
        assert!(of_version.contains("(peer incompatible tls12 not offered)"), "{of_version}");
        let of_encoding = message(CertificateError::BadEncoding.into());
        assert!(of_encoding.contains("is not valid (bad encoding): inspect"), "{of_encoding}");
    }
}
