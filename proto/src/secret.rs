//! Secrets: a text that never shows in a log, and random bytes that nobody can predict.

use std::fmt;

use ring::rand::{SecureRandom as _, SystemRandom};

/// A password or a token. Its debug output is a placeholder.
#[derive(Clone)]
pub struct Secret(String);

impl Secret {
    /// Returns a new password of 32 letters and digits, which no shell or file format quotes.
    #[must_use]
    pub fn generate() -> Self {
        let characters = std::iter::repeat_with(random_bytes::<64>).flatten();
        Self(characters.filter(u8::is_ascii_alphanumeric).take(32).map(char::from).collect())
    }

    /// Returns the text.
    #[must_use]
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl<T: Into<String>> From<T> for Secret {
    fn from(text: T) -> Self {
        Self(text.into())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[secret]")
    }
}

/// Draws bytes for keys, salts and nonces from the operating system.
///
/// # Panics
/// If the operating system has no source of randomness.
#[must_use]
pub fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    SystemRandom::new().fill(&mut bytes).expect("every supported system has random numbers");
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_generated_password_is_new_each_time_and_never_printed() {
        let (one, other) = (Secret::generate(), Secret::generate());
        assert_eq!(one.expose().len(), 32);
        assert_ne!(one.expose(), other.expose());
        assert_eq!(format!("{one:?}"), "[secret]");
    }
}
