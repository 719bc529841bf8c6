//! Takes JSON apart without parsing its numbers, so that 64-bit values stay exact. Repeated keys
//! and the order of fields are kept.

use std::fmt;

use serde::Deserializer as _;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;

/// Each level reads its text again, so the depth bounds the work.
pub(crate) const MOST_DEPTH: usize = 32;

/// One level of a JSON value.
pub(crate) enum JsonLevel<'a> {
    Object(Vec<(String, &'a RawValue)>),
    Array(Vec<&'a RawValue>),
    Scalar,
}

struct MemberVisitor;

impl<'a> Visitor<'a> for MemberVisitor {
    type Value = Vec<(String, &'a RawValue)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| map.next_entry().transpose()).collect()
    }
}

/// Returns the bytes as JSON, if they are an object or an array.
pub(crate) fn document(bytes: &[u8]) -> Option<&RawValue> {
    bytes.trim_ascii_start().first().filter(|first| b"{[".contains(first))?;
    serde_json::from_slice(bytes).ok()
}

/// Returns `None` if a key is no valid text.
pub(crate) fn level(value: &RawValue) -> Option<JsonLevel<'_>> {
    let text = value.get();
    Some(match text.as_bytes().first() {
        Some(b'{') => JsonLevel::Object(
            serde_json::Deserializer::from_str(text).deserialize_map(MemberVisitor).ok()?,
        ),
        Some(b'[') => JsonLevel::Array(serde_json::from_str(text).ok()?),
        _ => JsonLevel::Scalar,
    })
}
