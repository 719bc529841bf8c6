//! Regular expressions: a schema may hold any, but only those that run in linear time are run.

use regex::{Regex, RegexBuilder};

use super::steps::JsonSteps;
use super::text::shortened;
use crate::model::{SchemaError, SchemaResult};

const MAX_PATTERN_BYTES: usize = 4096;
/// The compiler recurses.
const MAX_NESTING: u32 = 40;
/// The sizes of a compiled pattern that are tried in turn, so that a small one costs few steps.
const SIZES: [usize; 5] = [16 << 10, 64 << 10, 256 << 10, 1 << 20, 4 << 20];

/// A compiled pattern.
#[derive(Debug)]
pub(super) struct JsonPattern {
    regex: Regex,
    size: usize,
}

impl JsonPattern {
    /// None if the pattern is huge, or needs backtracking.
    pub(super) fn compile(pattern: &str, steps: &mut JsonSteps) -> SchemaResult<Option<Self>> {
        if pattern.len() > MAX_PATTERN_BYTES {
            return Ok(None);
        }
        let mut builder = RegexBuilder::new(&translated(pattern));
        for size in SIZES {
            steps.take(size / 64 + pattern.len() * 16)?;
            match builder.nest_limit(MAX_NESTING).size_limit(size).dfa_size_limit(size).build() {
                Ok(regex) => return Ok(Some(Self { regex, size })),
                Err(regex::Error::CompiledTooBig(_)) => {}
                Err(_) => break,
            }
        }
        Ok(None)
    }

    /// The pattern in the syntax of `regex`.
    pub(super) fn as_str(&self) -> &str {
        self.regex.as_str()
    }

    pub(super) fn matches(&self, name: &str, steps: &mut JsonSteps) -> SchemaResult<bool> {
        steps.take(1 + name.len().saturating_mul(self.size >> 14) / 16)?;
        Ok(self.regex.is_match(name))
    }
}

/// The error for a pattern that is needed, and did not compile.
pub(super) fn cannot_run(pattern: &str) -> SchemaError {
    SchemaError::new(format!(
        "the pattern `{}` cannot be run: write it without look-around, back references and huge \
         repetitions",
        shortened(pattern)
    ))
}

/// Whether all groups and classes are closed. Dialects disagree on nearly everything else.
pub(super) fn is_balanced(pattern: &str) -> bool {
    let (mut groups, mut in_class) = (0, false);
    let mut chars = pattern.chars();
    while let (Some(c), 0..) = (chars.next(), groups) {
        match c {
            '\\' => match chars.next() {
                None => return false,
                // Java's quotation, in which brackets mean nothing.
                Some('Q') => return true,
                Some(_) => {}
            },
            '[' | ']' => in_class = c == '[',
            '(' if !in_class => groups += 1,
            ')' if !in_class => groups -= 1,
            _ => {}
        }
    }
    groups == 0 && !in_class
}

/// In JSON Schema, digits and letters are those of ASCII.
fn translated(pattern: &str) -> String {
    let mut out = String::new();
    let mut chars = pattern.chars();
    while let Some(c) = chars.next() {
        let escaped = if c == '\\' { chars.next() } else { None };
        match escaped {
            Some('d') => out.push_str("[0-9]"),
            Some('D') => out.push_str("[^0-9]"),
            Some('w') => out.push_str("[0-9A-Za-z_]"),
            Some('W') => out.push_str("[^0-9A-Za-z_]"),
            Some('s') => out.push_str(r"[\t-\r\pZ]"),
            Some('S') => out.push_str(r"[^\t-\r\pZ]"),
            // `boon` fails an assertion on this escape, and `regex` takes the others for borders.
            Some(plain @ ('a' | '<' | '>')) => out.push(plain),
            _ => out.extend([c].into_iter().chain(escaped)),
        }
    }
    out
}
