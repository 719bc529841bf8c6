//! The keys that SCRAM (RFC 5802) derives from a password, and from which nobody gets it back.

use std::collections::BTreeMap;
use std::fmt;

use bytes::Bytes;

numbered! {
    /// A variant of SCRAM.
    Mechanism { Sha256 = 1 "SCRAM-SHA-256", Sha512 = 2 "SCRAM-SHA-512", }
}

/// The credentials of one user.
pub type Credentials = BTreeMap<Mechanism, Credential>;

/// The keys of one password for one mechanism.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    /// The rounds of PBKDF2.
    pub iterations: u32,
    /// The salt.
    pub salt: Bytes,
    /// Verifies the client's proof.
    pub stored_key: Bytes,
    /// Signs the server's last message.
    pub server_key: Bytes,
}

/// Omits the keys, against which passwords could be guessed.
impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Credential").field("iterations", &self.iterations).finish_non_exhaustive()
    }
}
