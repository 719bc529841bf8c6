//! Inspects key-value pairs, such as those of a profile, without building a whole configuration.

use std::sync::Arc;

use waymark_proto::transport::{Dial, TcpDial};

use super::secure_dial::SecureDial;
use super::{
    CLIENT_KEYS, CONSUMER_KEYS, ConfigError, PRODUCER_KEYS, SECURITY_KEYS, Security, names_of,
    unsupported,
};

/// Reads the settings of security, and ignores all others. `None` stands for plaintext.
///
/// # Errors
/// If a value is invalid, or the settings conflict.
pub fn security_among(pairs: &[(String, String)]) -> Result<Option<Security>, ConfigError> {
    let mut security = Security::default();
    for (name, text) in pairs {
        if let Some(key) = SECURITY_KEYS.iter().find(|key| key.name == name) {
            key.apply(&mut security, text)?;
        }
    }
    security.checked()
}

/// Returns a dialler with the TLS of these settings that expects no HTTP/2 at the other end, or
/// `None` if they are invalid.
pub fn dial_for_any_protocol(
    pairs: &[(String, String)],
    accepts_any_host_name: bool,
) -> Option<Box<dyn Dial>> {
    let Some(security) = security_among(pairs).ok()? else { return Some(Box::new(TcpDial)) };
    let security = Security { accepts_any_host_name, ..security };
    let mut dial = SecureDial::new(security, Arc::new(TcpDial));
    dial.expects_http2 = false;
    Some(Box::new(dial))
}

/// Returns whether a client supports a key, or refuses it with a reason.
pub fn is_known(key: &str) -> bool {
    let shared = names_of(CLIENT_KEYS).chain(names_of(SECURITY_KEYS));
    let mut supported = shared.chain(names_of(PRODUCER_KEYS)).chain(names_of(CONSUMER_KEYS));
    supported.any(|name| name == key) || unsupported::find(key).is_some()
}

/// Returns whether a key's value is a file.
pub fn is_path(key: &str) -> bool {
    key.ends_with(".location")
}
