//! Reads JSON into a flat list of tokens.
//!
//! Unlike `serde_json::Value` it knows each value's line, keeps every digit of a number and the
//! order of keys, takes eight bytes for a value, and never recurses.

use std::borrow::Cow;
use std::fmt::{self, Write as _};

use serde_json::value::RawValue;

use crate::model::{MAX_DEPTH, MAX_RECORD_BYTES, SchemaError, SchemaResult};

/// A record in a union takes four levels of JSON, and the last field may have a default.
const MAX_LEVELS: usize = 5 * MAX_DEPTH;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AvroJsonKind {
    Null,
    Boolean,
    Number,
    String,
    Array,
    Object,
}

/// A key or a value.
#[derive(Debug, Clone, Copy)]
struct AvroJsonToken {
    start: u32,
    /// For an array or an object, the first token after it. Otherwise the first byte after it.
    end: u32,
}

/// A text that is valid JSON.
#[derive(Debug)]
pub(super) struct AvroJsonText<'a> {
    text: &'a str,
    tokens: Vec<AvroJsonToken>,
}

impl<'a> AvroJsonText<'a> {
    pub(super) fn parse(text: &'a str) -> SchemaResult<Self> {
        if text.len() > MAX_RECORD_BYTES {
            return Err(SchemaError(format!("the JSON has more than {MAX_RECORD_BYTES} bytes")));
        }
        // This checks the grammar, without recursion.
        if let Err(error) = serde_json::from_str::<&RawValue>(text) {
            let (line, column, why) = (error.line(), error.column(), error.to_string());
            let why = why.split(" at line ").next().unwrap_or_default();
            return Err(SchemaError(format!("line {line}, column {column}: invalid JSON: {why}")));
        }
        Ok(Self { text, tokens: tokens(text)? })
    }

    pub(super) fn root(&self) -> AvroJson<'_> {
        self.at(0)
    }

    /// Returns the value that has this [`AvroJson::position`].
    pub(super) fn at(&self, index: usize) -> AvroJson<'_> {
        AvroJson { all: self, index }
    }
}

fn tokens(text: &str) -> SchemaResult<Vec<AvroJsonToken>> {
    let narrow = |number: usize| u32::try_from(number).unwrap_or(u32::MAX);
    let (mut tokens, mut open) = (Vec::<AvroJsonToken>::new(), Vec::new());
    let (bytes, mut end) = (text.as_bytes(), 0);
    while let Some(&byte) = bytes.get(end) {
        let start = end;
        end += 1;
        match byte {
            b' ' | b'\t' | b'\r' | b'\n' | b',' | b':' => continue,
            b']' | b'}' => {
                let after = narrow(tokens.len());
                if let Some(token) = open.pop().and_then(|index: usize| tokens.get_mut(index)) {
                    token.end = after;
                }
                continue;
            }
            b'[' | b'{' if open.len() == MAX_LEVELS => {
                let why = format!("the JSON is nested more than {MAX_LEVELS} deep");
                return Err(error_at(text, start, why));
            }
            b'[' | b'{' => open.push(tokens.len()),
            b'"' => {
                end = end_of_string(bytes, start);
                if unquote(&text[start..end]).is_none() {
                    return Err(error_at(text, start, "a string has half of a surrogate pair"));
                }
            }
            _ => end += bytes[end..].iter().take_while(|b| !b" \t\r\n,]}".contains(b)).count(),
        }
        tokens.push(AvroJsonToken { start: narrow(start), end: narrow(end) });
    }
    Ok(tokens)
}

fn end_of_string(bytes: &[u8], start: usize) -> usize {
    let mut at = start + 1;
    while let Some(&byte) = bytes.get(at) {
        at += if byte == b'\\' { 2 } else { 1 };
        if byte == b'"' {
            return at;
        }
    }
    bytes.len()
}

fn unquote(quoted: &str) -> Option<Cow<'_, str>> {
    let content = quoted.strip_prefix('"')?.strip_suffix('"')?;
    if content.contains('\\') {
        return serde_json::from_str(quoted).ok().map(Cow::Owned);
    }
    Some(Cow::Borrowed(content))
}

fn error_at(text: &str, offset: usize, why: impl fmt::Display) -> SchemaError {
    let before = &text[..offset];
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|c| *c != '\n').count() + 1;
    SchemaError(format!("line {line}, column {column}: {why}"))
}

/// Replaces comments, which Java allows in a schema, by spaces, so that positions stay.
pub(super) fn without_comments(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = rest.find(['"', '/']) {
        plain.push_str(&rest[..start]);
        rest = &rest[start..];
        let comment = match rest.as_bytes() {
            [b'/', b'/', ..] => Some(rest.find(['\n', '\r']).unwrap_or(rest.len())),
            [b'/', b'*', ..] => rest[2..].find("*/").map(|length| length + 4),
            _ => None,
        };
        let length = match comment {
            Some(length) => {
                plain.extend(rest[..length].chars().map(|c| if c == '\n' { c } else { ' ' }));
                length
            }
            // A stray slash is left for the check of the grammar.
            None if rest.starts_with('/') => break,
            None => {
                let length = end_of_string(rest.as_bytes(), 0);
                plain.push_str(&rest[..length]);
                length
            }
        };
        rest = &rest[length..];
    }
    plain + rest
}

/// Appends a string of JSON. The canonical form depends on each byte of this.
pub(super) fn quote(out: &mut String, text: &str) {
    out.push('"');
    let mut rest = text;
    while let Some(at) = rest.bytes().position(is_escaped) {
        out.push_str(&rest[..at]);
        match rest.as_bytes()[at] {
            b'"' => out.push_str("\\\""),
            b'\\' => out.push_str("\\\\"),
            b'\n' => out.push_str("\\n"),
            b'\r' => out.push_str("\\r"),
            b'\t' => out.push_str("\\t"),
            byte => _ = write!(out, "\\u{byte:04x}"),
        }
        rest = &rest[at + 1..];
    }
    out.push_str(rest);
    out.push('"');
}

/// Returns how many bytes [`quote`] appends.
pub(super) fn quoted_length(text: &str) -> usize {
    let length = |byte| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        _ if is_escaped(byte) => 6,
        _ => 1,
    };
    2 + text.bytes().map(length).sum::<usize>()
}

fn is_escaped(byte: u8) -> bool {
    byte < b' ' || byte == b'"' || byte == b'\\'
}

/// Shortens a user's text for an error.
pub(super) fn excerpt(text: &str) -> String {
    match text.char_indices().nth(80) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// One value in a text.
#[derive(Debug, Clone, Copy)]
pub(super) struct AvroJson<'a> {
    all: &'a AvroJsonText<'a>,
    index: usize,
}

impl<'a> AvroJson<'a> {
    fn token(self) -> (usize, usize) {
        let token = self.all.tokens[self.index];
        (token.start as usize, token.end as usize)
    }

    pub(super) fn position(self) -> usize {
        self.index
    }

    pub(super) fn kind(self) -> AvroJsonKind {
        match self.all.text.as_bytes()[self.token().0] {
            b'n' => AvroJsonKind::Null,
            b't' | b'f' => AvroJsonKind::Boolean,
            b'"' => AvroJsonKind::String,
            b'[' => AvroJsonKind::Array,
            b'{' => AvroJsonKind::Object,
            _ => AvroJsonKind::Number,
        }
    }

    fn is_scalar(self) -> bool {
        !matches!(self.kind(), AvroJsonKind::Array | AvroJsonKind::Object)
    }

    /// Returns a scalar as it is written, and nothing for an array or an object.
    pub(super) fn literal(self) -> &'a str {
        let (start, end) = self.token();
        if self.is_scalar() { &self.all.text[start..end] } else { "" }
    }

    pub(super) fn string(self) -> Option<Cow<'a, str>> {
        unquote(self.literal())
    }

    /// Returns the index of the first token that is no part of this value.
    fn after(self) -> usize {
        if self.is_scalar() { self.index + 1 } else { self.token().1 }
    }

    /// Returns the items of an array, or the keys and values of an object in turn.
    pub(super) fn items(self) -> impl Iterator<Item = Self> {
        let end = self.after();
        let at = move |index| (index < end).then_some(Self { index, ..self });
        std::iter::successors(at(self.index + 1), move |item| at(item.after()))
    }

    pub(super) fn members(self) -> impl Iterator<Item = (Cow<'a, str>, Self)> {
        let mut items = self.items();
        std::iter::from_fn(move || Some((items.next()?.string()?, items.next()?)))
    }

    /// Returns an object's value for a key. As in Java, the last of several counts.
    pub(super) fn get(self, key: &str) -> Option<Self> {
        self.members().filter(|(name, _)| name == key).map(|(_, value)| value).last()
    }

    /// Returns an error with this value's line and column.
    pub(super) fn error(self, why: impl fmt::Display) -> SchemaError {
        error_at(self.all.text, self.token().0, why)
    }
}

/// Describes the value for an error.
impl fmt::Display for AvroJson<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.kind() {
            AvroJsonKind::Array => f.write_str("an array"),
            AvroJsonKind::Object => f.write_str("an object"),
            _ => f.write_str(&excerpt(self.literal())),
        }
    }
}
