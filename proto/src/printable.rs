//! Escapes users' text, so that it cannot steer a terminal or forge lines of a log.

use std::borrow::Cow;
use std::fmt::{self, Write};

/// Returns whether a terminal acts on the character, or it reorders or hides its neighbours.
///
/// The joiners U+200C and U+200D are no such characters: Persian and emojis need them.
#[must_use]
pub fn is_unprintable(character: char) -> bool {
    character.is_control()
        || matches!(
            character,
            '\u{61c}'
                | '\u{200b}'
                | '\u{200e}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{2069}'
                | '\u{feff}'
        )
}

/// Shows a value on one line, with `\n`, `\t`, `\r` or `\u{1b}` for each unprintable character.
///
/// A backslash stays as it is, so text that is escaped twice reads as if it were escaped once.
pub fn printable(value: impl fmt::Display) -> String {
    let mut escaping = Escaping(String::new());
    // A string takes every write, and a value that fails has shown what it could.
    let _ = write!(escaping, "{value}");
    escaping.0
}

/// Like [`printable`], but keeps line feeds. Users' text in the lines needs [`printable`] first.
pub fn printable_lines(lines: impl fmt::Display) -> String {
    lines.to_string().split('\n').map(printable).collect::<Vec<_>>().join("\n")
}

/// Rewrites JSON with `\u009b` for each unprintable character. Its value stays the same.
#[must_use]
pub fn printable_json(json: &[u8]) -> Cow<'_, [u8]> {
    // Within strings, JSON has escaped the characters below the space already.
    let needs_escape = |character: char| character > '~' && is_unprintable(character);
    if json.is_ascii() && !json.contains(&0x7f) {
        return json.into();
    }
    let text = String::from_utf8_lossy(json);
    if !text.contains(needs_escape) {
        return json.into();
    }
    let mut escaped = String::with_capacity(json.len());
    for character in text.chars() {
        if !needs_escape(character) {
            escaped.push(character);
            continue;
        }
        for unit in character.encode_utf16(&mut [0; 2]) {
            let _ = write!(escaped, "\\u{unit:04x}");
        }
    }
    escaped.into_bytes().into()
}

/// A writer that escapes all that passes through it, as [`printable`] does.
#[derive(Debug)]
pub struct Escaping<W>(W);

impl<W: Write> Escaping<W> {
    /// Wraps a writer.
    pub fn new(writer: W) -> Self {
        Self(writer)
    }
}

impl<W: Write> Write for Escaping<W> {
    fn write_str(&mut self, mut text: &str) -> fmt::Result {
        while let Some((start, character)) =
            text.char_indices().find(|&(_, character)| is_unprintable(character))
        {
            write!(self.0, "{}{}", &text[..start], character.escape_default())?;
            text = &text[start + character.len_utf8()..];
        }
        self.0.write_str(text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escape_sequences_line_ends_and_changes_of_direction_become_text() {
        let shown = printable("a\u{1b}[2J\nb\r\u{9b}\u{202e}c\u{2028}");
        assert_eq!(shown, r"a\u{1b}[2J\nb\r\u{9b}\u{202e}c\u{2028}");
        assert_eq!(printable(&shown), shown);
    }

    #[test]
    fn lines_keep_only_their_line_feeds() {
        assert_eq!(printable_lines("a\u{1b}\r\n\nb\n"), "a\\u{1b}\\r\n\nb\n");
    }

    #[test]
    fn json_loses_its_unprintable_characters_and_keeps_its_value() {
        for name in ["a\u{7f}", "\\\u{9b}\u{1b}\n\u{202e}ü", "注文"] {
            let json = serde_json::to_vec(name).unwrap();
            let escaped = String::from_utf8(printable_json(&json).into_owned()).unwrap();
            assert!(!escaped.contains(is_unprintable), "{escaped:?}");
            assert_eq!(serde_json::from_str::<String>(&escaped).unwrap(), name);
        }
    }

    #[test]
    fn ordinary_text_of_any_language_stays_as_it_is() {
        for text in ["orders.eu-1", "Größe \"7\" C:\\data", "注文", "می\u{200c}خواهم"] {
            assert_eq!(printable(text), text);
        }
    }
}
