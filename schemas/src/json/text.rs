//! JSON text: its bounds, its tree and its canonical form.
//!
//! `serde_json` judges the syntax. Its own tree would lose positions and digits.

use std::fmt::Display;

use serde_json::Value;
use serde_json::value::RawValue;

use super::number::JsonNumber;
use crate::model::{MAX_DEPTH, MAX_STEPS, SchemaError, SchemaResult};

/// The longest number in a tree, as in Confluent's parser.
const MAX_NUMBER_BYTES: usize = 1000;
/// The most characters of a name or a value that a message repeats.
const MAX_SHOWN_CHARS: usize = 100;

/// A value, and the offset at which its text begins.
#[derive(Debug)]
pub(super) struct JsonTree<'a> {
    pub(super) at: usize,
    pub(super) kind: JsonKind<'a>,
}

#[derive(Debug)]
pub(super) enum JsonKind<'a> {
    Null,
    Bool(bool),
    Number(&'a str),
    Text(String),
    List(Vec<JsonTree<'a>>),
    /// Sorted by key. Of a repeated key, the last value counts.
    Object(Vec<(String, JsonTree<'a>)>),
}

/// An error that begins with the line and column of the offset `at`.
pub(super) fn error_at(text: &str, at: usize, why: impl Display) -> SchemaError {
    let before = text.get(..at).unwrap_or(text);
    let line = before.matches('\n').count() + 1;
    let column = before.chars().rev().take_while(|&c| c != '\n').count() + 1;
    SchemaError::new(format!("line {line}, column {column}: {why}"))
}

/// The beginning of a text that may be too long for a message.
pub(super) fn shortened(text: &str) -> String {
    match text.char_indices().nth(MAX_SHOWN_CHARS) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

/// Checks syntax and depth, and removes the layout.
pub(super) fn one_line(text: &str) -> SchemaResult<String> {
    let mut line = String::new();
    let mut depth = 0_usize;
    for (at, token) in tokens(text) {
        match token.as_bytes() {
            b"[" | b"{" => depth += 1,
            b"]" | b"}" => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth > MAX_DEPTH {
            return Err(error_at(text, at, format!("nested deeper than {MAX_DEPTH} levels")));
        }
        line.push_str(token);
    }
    serde_json::from_str::<&RawValue>(text).map_err(|error| {
        let (line, column, why) = (error.line(), error.column().max(1), cause(&error));
        SchemaError::new(format!("line {line}, column {column}: not JSON: {why}"))
    })?;
    Ok(line)
}

fn cause(error: &serde_json::Error) -> String {
    error.to_string().split(" at line ").take(1).collect()
}

/// The strings, words and punctuation of any text, with their offsets.
fn tokens(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let bytes = text.as_bytes();
    let ends_word = |byte: u8| byte <= b' ' || b"[]{},:\"".contains(&byte);
    let mut end = 0;
    std::iter::from_fn(move || {
        let start = end + bytes[end..].iter().position(|byte| !byte.is_ascii_whitespace())?;
        end = start + 1;
        if bytes[start] == b'"' {
            while end < bytes.len() && bytes[end] != b'"' {
                end += if bytes[end] == b'\\' { 2 } else { 1 };
            }
            end = bytes.len().min(end + 1);
        } else if !ends_word(bytes[start]) {
            while end < bytes.len() && !ends_word(bytes[end]) {
                end += 1;
            }
        }
        Some((start, &text[start..end]))
    })
}

impl<'a> JsonTree<'a> {
    pub(super) fn parse(text: &'a str) -> SchemaResult<Self> {
        one_line(text)?;
        let mut tokens = tokens(text).filter(|(_, token)| !matches!(*token, "," | ":"));
        Self::next(text, &mut tokens, &mut 0)?.ok_or_else(|| error_at(text, 0, "no value"))
    }

    /// The next value of a valid text, or none at the end of a list or an object.
    fn next(
        text: &'a str,
        tokens: &mut impl Iterator<Item = (usize, &'a str)>,
        count: &mut usize,
    ) -> SchemaResult<Option<Self>> {
        let Some((at, token)) = tokens.next() else { return Ok(None) };
        let kind = match token {
            "]" | "}" => return Ok(None),
            _ if *count >= MAX_STEPS => {
                return Err(error_at(text, at, format!("more than {MAX_STEPS} keys and values")));
            }
            "null" => JsonKind::Null,
            "true" | "false" => JsonKind::Bool(token == "true"),
            "[" | "{" => {
                let mut items = Vec::new();
                while let Some(item) = Self::next(text, tokens, count)? {
                    items.push(item);
                }
                items.shrink_to_fit();
                if token == "[" { JsonKind::List(items) } else { object(items) }
            }
            _ if token.starts_with('"') => JsonKind::Text(
                serde_json::from_str(token).map_err(|error| error_at(text, at, cause(&error)))?,
            ),
            _ if token.len() > MAX_NUMBER_BYTES => {
                let why = format!("a number has more than {MAX_NUMBER_BYTES} digits");
                return Err(error_at(text, at, why));
            }
            _ => JsonKind::Number(token),
        };
        *count += 1;
        Ok(Some(Self { at, kind }))
    }

    pub(super) fn get(&self, key: &str) -> Option<&Self> {
        let JsonKind::Object(entries) = &self.kind else { return None };
        let index = entries.binary_search_by(|(other, _)| other.as_str().cmp(key)).ok()?;
        Some(&entries[index].1)
    }

    pub(super) fn text(&self) -> Option<&str> {
        if let JsonKind::Text(text) = &self.kind { Some(text) } else { None }
    }

    pub(super) fn is_true(&self) -> bool {
        matches!(self.kind, JsonKind::Bool(true))
    }

    /// No layout, keys in the order of their bytes, the fewest escapes, and numbers as written.
    pub(super) fn canonical(&self) -> String {
        let mut out = String::new();
        self.write(&mut out, str::to_owned);
        out
    }

    /// A text that is the same for equal values, such as `1` and `1.0`.
    pub(super) fn comparable(&self) -> String {
        let mut out = String::new();
        self.write(&mut out, |number| JsonNumber::of(number).to_string());
        out
    }

    fn write(&self, out: &mut String, spell: fn(&str) -> String) {
        match &self.kind {
            JsonKind::Null => out.push_str("null"),
            JsonKind::Bool(value) => out.push_str(if *value { "true" } else { "false" }),
            JsonKind::Number(number) => out.push_str(&spell(number)),
            JsonKind::Text(text) => write_text(out, text),
            JsonKind::List(items) => {
                out.push('[');
                for (index, item) in items.iter().enumerate() {
                    out.push_str(if index > 0 { "," } else { "" });
                    item.write(out, spell);
                }
                out.push(']');
            }
            JsonKind::Object(entries) => {
                out.push('{');
                for (index, (key, value)) in entries.iter().enumerate() {
                    out.push_str(if index > 0 { "," } else { "" });
                    write_text(out, key);
                    out.push(':');
                    value.write(out, spell);
                }
                out.push('}');
            }
        }
    }

    pub(super) fn to_value(&self) -> SchemaResult<Value> {
        Ok(match &self.kind {
            JsonKind::Null => Value::Null,
            JsonKind::Bool(value) => Value::Bool(*value),
            JsonKind::Number(number) => JsonNumber::of(number).to_value()?,
            JsonKind::Text(text) => Value::String(text.clone()),
            JsonKind::List(items) => {
                items.iter().map(Self::to_value).collect::<SchemaResult<_>>()?
            }
            JsonKind::Object(entries) => entries
                .iter()
                .map(|(key, value)| Ok((key.as_str(), value.to_value()?)))
                .collect::<SchemaResult<_>>()?,
        })
    }
}

/// The object whose keys and values alternate in `items`.
fn object(items: Vec<JsonTree<'_>>) -> JsonKind<'_> {
    let mut entries = Vec::with_capacity(items.len() / 2);
    let mut items = items.into_iter().rev();
    while let (Some(value), Some(JsonTree { kind: JsonKind::Text(key), .. })) =
        (items.next(), items.next())
    {
        entries.push((key, value));
    }
    entries.sort_by(|a, b| a.0.cmp(&b.0));
    entries.dedup_by(|a, b| a.0 == b.0);
    JsonKind::Object(entries)
}

fn write_text(out: &mut String, text: &str) {
    out.push('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            ..' ' => out.push_str(&format!("\\u{:04x}", u32::from(c))),
            _ => out.push(c),
        }
    }
    out.push('"');
}
