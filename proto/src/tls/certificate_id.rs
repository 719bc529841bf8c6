//! The identifier by which a cluster revokes one certificate.

use std::fmt;
use std::str::FromStr;

use ring::digest;

/// The length of an identifier, in bytes.
const LENGTH: usize = 16;

/// The first half of the SHA-256 of the part of a certificate that its CA has signed. A usual
/// fingerprint also covers the signature, which the holder can alter without making it invalid.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CertificateId([u8; LENGTH]);

/// A text is no identifier of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error(
    "a certificate's id has 32 hexadecimal digits, as `waymark cert show` prints it: it is neither \
     a fingerprint nor a serial number"
)]
#[non_exhaustive]
pub struct InvalidCertificateId;

impl CertificateId {
    /// Returns the identifier of the certificate with this `tbsCertificate`, in DER.
    #[must_use]
    pub fn of_signed_part(der: &[u8]) -> Self {
        let mut id = [0; LENGTH];
        id.copy_from_slice(&digest::digest(&digest::SHA256, der).as_ref()[..LENGTH]);
        Self(id)
    }

    /// Reads what [`Self::as_bytes`] has returned.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        bytes.try_into().ok().map(Self)
    }

    /// Returns the bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl FromStr for CertificateId {
    type Err = InvalidCertificateId;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_hex = text.len() == 2 * LENGTH && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        let number = u128::from_str_radix(text, 16).ok().filter(|_| is_hex);
        number.map(|number| Self(number.to_be_bytes())).ok_or(InvalidCertificateId)
    }
}

impl fmt::Display for CertificateId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.0))
    }
}

impl fmt::Debug for CertificateId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_read_as_it_is_written_and_a_fingerprint_is_refused() {
        let (id, text) = (CertificateId::of_signed_part(b""), "e3b0c44298fc1c149afbf4c8996fb924");
        assert_eq!((id.to_string().as_str(), text.to_uppercase().parse()), (text, Ok(id)));
        for wrong in [text.repeat(2), text.replacen('e', "+", 1), String::new()] {
            assert_eq!(wrong.parse::<CertificateId>(), Err(InvalidCertificateId));
        }
    }
}
