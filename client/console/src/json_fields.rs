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

/// Returns whether a field at this path is the text `wanted`, or is written so. An array stands
/// for each of its items.
pub(crate) fn has_field(value: &RawValue, path: &[String], wanted: &str, depth: usize) -> bool {
    match (level(value).filter(|_| depth < MOST_DEPTH), path.split_first()) {
        (Some(JsonLevel::Array(items)), _) => {
            items.iter().any(|it| has_field(it, path, wanted, depth + 1))
        }
        (Some(JsonLevel::Object(members)), Some((name, rest))) => {
            members.iter().any(|(key, it)| key == name && has_field(it, rest, wanted, depth + 1))
        }
        (Some(JsonLevel::Scalar), None) => {
            value.get() == wanted
                || serde_json::from_str::<String>(value.get()).is_ok_and(|it| it == wanted)
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_field_is_found_by_its_text_or_its_exact_number() {
        let json =
            document(br#" {"id": 9007199254740993, "items": [{"sku": "\u00e4"}, {"sku": 7}]}"#);
        let has = |path: &str, wanted| {
            has_field(
                json.unwrap(),
                &path.split('.').map(str::to_owned).collect::<Vec<_>>(),
                wanted,
                0,
            )
        };
        assert!(has("id", "9007199254740993") && has("items.sku", "ä") && has("items.sku", "7"));
        assert!(!has("id", "9007199254740992") && !has("sku", "7") && !has("items", "7"));
    }
}
