//! The forms of certificates that other programs make and nodes cannot use, each with its cure.

use std::fmt;

/// Why a certificate is unusable, whoever has issued it. It is shown as the predicate of a sentence
/// whose subject is the certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum CertificateFlaw {
    /// It has X.509 version 1.
    Version,
    /// It is a CA's, and a node or a client presents it.
    IsCa,
    /// Its key or its signature has an unsupported algorithm.
    Algorithm,
}

impl fmt::Display for CertificateFlaw {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Version => {
                "has X.509 version 1, and needs version 3: issue it again with an extension, such \
                 as extendedKeyUsage by the option -extfile of `openssl x509`"
            }
            Self::IsCa => {
                "is marked as a CA, as `openssl req -x509` marks a self-signed one: have a CA \
                 issue one with CA:FALSE, as `waymark cert` does"
            }
            Self::Algorithm => {
                "or its CA uses an unsupported algorithm, such as P-521, SHA-1 or ECDSA with \
                 SHA-512: use keys of P-256, P-384, Ed25519 or RSA from 2048 bits, and sign with \
                 SHA-256 or SHA-384"
            }
        })
    }
}
