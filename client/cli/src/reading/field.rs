//! Names a part of a record, and finds it in one pass over the JSON. Numbers are never parsed, so
//! they keep every digit.

use std::borrow::Cow;
use std::fmt;

use bytes::Bytes;
use serde::de::{DeserializeSeed, Deserializer, IgnoredAny, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, de};
use serde_json::value::RawValue;

use super::shown::{ShownPart, ShownRecord};

/// `key`, `value`, `*` for both, `header.NAME`, `key.PATH`, or `value.PATH`, which is also what any
/// other text means. As in jq and JSON paths, `.PATH` and `$.PATH` are that too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordField(FieldSource);

#[derive(Debug, Clone, PartialEq, Eq)]
enum FieldSource {
    Key(Option<String>),
    Value(Option<String>),
    KeyAndValue,
    Header(String),
}

/// How Avro's dates and times appear.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TimesAs {
    Numbers,
    Text,
}

/// One value that a field has.
#[derive(Debug, Clone, Copy)]
pub(super) enum FieldValue<'a> {
    /// The key of a record without one, or the value of a tombstone.
    Absent,
    Hidden,
    Bytes(&'a [u8]),
    Json(&'a [u8]),
}

impl<'a> FieldValue<'a> {
    fn of(part: &'a ShownPart) -> Self {
        match &part.bytes {
            None => Self::Hidden,
            Some(json) if part.schema().is_some() => Self::Json(json),
            Some(bytes) => Self::Bytes(bytes),
        }
    }

    /// Returns the content of a string, and any other JSON as it is written. Null has no text.
    pub(super) fn text(self) -> Option<Cow<'a, [u8]>> {
        match self {
            Self::Absent | Self::Hidden | Self::Json(b"null") => None,
            Self::Json([b'"', content @ .., b'"']) if !content.contains(&b'\\') => {
                Some(content.into())
            }
            Self::Json(json @ [b'"', ..]) => Some(
                serde_json::from_slice(json)
                    .map_or(json.into(), |text: String| text.into_bytes().into()),
            ),
            Self::Bytes(bytes) | Self::Json(bytes) => Some(bytes.into()),
        }
    }
}

impl RecordField {
    /// Reads the name of a field.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self(match (name, name.split_once('.')) {
            ("*", _) => FieldSource::KeyAndValue,
            ("key", _) => FieldSource::Key(None),
            ("value", _) => FieldSource::Value(None),
            (_, Some(("header", name))) => FieldSource::Header(name.to_owned()),
            (_, Some(("key", path))) => FieldSource::Key(Some(path.to_owned())),
            (_, Some(("value" | "$" | "", path))) | (path, _) => {
                FieldSource::Value(Some(path.to_owned()))
            }
        })
    }

    /// Returns why the part that has this field was not decoded, as a sentence.
    pub(super) fn problem(&self, record: &ShownRecord) -> Option<String> {
        let (what, part) = match self.0 {
            FieldSource::Key(_) => ("key", &record.key),
            // Many plain keys begin like an id, so only the value counts for both.
            FieldSource::Value(_) | FieldSource::KeyAndValue => ("value", &record.value),
            FieldSource::Header(_) => return None,
        };
        Some(format!("the {what} is not decoded: {}", part.as_ref()?.problem()?))
    }

    /// Returns its values: several for a repeated header, or for a path through an array.
    pub(super) fn values<'a>(
        &self,
        record: &'a ShownRecord,
        times: TimesAs,
    ) -> Vec<FieldValue<'a>> {
        let form = |part: &'a Option<ShownPart>| {
            part.as_ref()
                .map(|part| if times == TimesAs::Text { part.times_as_text() } else { part })
        };
        let whole = |part| form(part).map_or(FieldValue::Absent, FieldValue::of);
        let within = |part, path| {
            let json = form(part).and_then(|part| part.bytes.as_deref());
            json.and_then(|json| values_at(json, path)).unwrap_or_default()
        };
        match &self.0 {
            FieldSource::Key(None) => vec![whole(&record.key)],
            FieldSource::Value(None) => vec![whole(&record.value)],
            FieldSource::KeyAndValue => vec![whole(&record.key), whole(&record.value)],
            FieldSource::Key(Some(path)) => within(&record.key, path),
            FieldSource::Value(Some(path)) => within(&record.value, path),
            FieldSource::Header(wanted) => {
                let named = record.headers().filter(|(name, _)| **name == *wanted);
                named
                    .map(|(_, value)| value.map_or(FieldValue::Json(b"null"), FieldValue::of))
                    .collect()
            }
        }
    }

    /// Returns what a column shows: the text of its values with commas between them.
    #[must_use]
    pub fn cell(&self, record: &ShownRecord) -> Option<Bytes> {
        self.joined(record, TimesAs::Numbers)
    }

    /// Like [`Self::cell`], with Avro's dates and times as text.
    #[must_use]
    pub fn cell_with_times(&self, record: &ShownRecord) -> Option<Bytes> {
        self.joined(record, TimesAs::Text)
    }

    fn joined(&self, record: &ShownRecord, times: TimesAs) -> Option<Bytes> {
        let texts =
            Vec::from_iter(self.values(record, times).into_iter().filter_map(FieldValue::text));
        (!texts.is_empty()).then(|| texts.join(&b", "[..]).into())
    }
}

/// Returns `None` unless the bytes are a JSON object or array.
fn values_at<'a>(json: &'a [u8], path: &str) -> Option<Vec<FieldValue<'a>>> {
    json.trim_ascii_start().first().filter(|first| b"{[".contains(first))?;
    let mut found = Vec::new();
    let mut reader = serde_json::Deserializer::from_slice(json);
    PathSearch { path, found: &mut found }.deserialize(&mut reader).ok()?;
    reader.end().ok().map(|()| found)
}

/// The name of a member, which is copied only if it has an escape.
#[derive(Deserialize)]
struct MemberName<'a>(#[serde(borrow)] Cow<'a, str>);

/// Collects the values at a path. A dot in the path may also be part of a name.
struct PathSearch<'s, 'a> {
    path: &'s str,
    found: &'s mut Vec<FieldValue<'a>>,
}

impl<'a> DeserializeSeed<'a> for PathSearch<'_, 'a> {
    type Value = ();

    fn deserialize<D: Deserializer<'a>>(self, json: D) -> Result<(), D::Error> {
        json.deserialize_any(self)
    }
}

/// Lets the path end without a result at each of these scalars.
macro_rules! ends_at {
    ($($visit:ident($($scalar:ty)?)),*) => {$(
        fn $visit<E: de::Error>(self $(, _: $scalar)?) -> Result<(), E> {
            Ok(())
        }
    )*};
}

impl<'a> Visitor<'a> for PathSearch<'_, 'a> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut members: A) -> Result<(), A::Error> {
        while let Some(MemberName(name)) = members.next_key()? {
            let rest = self.path.strip_prefix(&*name);
            if rest == Some("") {
                let value: &RawValue = members.next_value()?;
                self.found.push(FieldValue::Json(value.get().as_bytes()));
            } else if let Some(path) = rest.and_then(|rest| rest.strip_prefix('.')) {
                members.next_value_seed(PathSearch { path, found: self.found })?;
            } else {
                members.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'a>>(self, mut items: A) -> Result<(), A::Error> {
        let path = self.path;
        while items.next_element_seed(PathSearch { path, found: self.found })?.is_some() {}
        Ok(())
    }

    ends_at!(visit_unit(), visit_bool(bool), visit_i64(i64), visit_u64(u64));
    ends_at!(visit_f64(f64), visit_str(&str));
}

#[cfg(test)]
mod tests {
    use waymark_client_core::Header;

    use super::*;

    #[test]
    fn a_column_has_the_text_of_its_field() {
        let value = r#"{"id":18446744073709551615,"a.b":"\u00e4","a":{"b":2},"key":[1,2],
            "items":[{"sku":"x"},7,null,{"s\u006bu":"y"}],"none":null}"#;
        let headers = vec![Header::new("trace.id", "t")];
        let record = ShownRecord::plain(Some(r#"{"id":1}"#), Some(value), headers);
        for (name, cell) in [
            ("id", Some("18446744073709551615")),
            ("key.id", Some("1")),
            ("value.key", Some("[1,2]")),
            ("a.b", Some("ä, 2")),
            ("items.sku", Some("x, y")),
            ("header.trace.id", Some("t")),
            ("none", None),
            ("sku", None),
            ("id.more", None),
        ] {
            assert_eq!(RecordField::new(name).cell(&record), cell.map(Bytes::from), "{name}");
        }
    }

    #[test]
    fn what_is_no_json_or_too_deep_has_no_fields() {
        let deep = format!("{}{{\"a\":1}}{}", "[".repeat(100_000), "]".repeat(100_000));
        for value in ["a=1", r#"{"a":1"#, r#"{"a":1} x"#, "", &deep] {
            let record = ShownRecord::plain(None, Some(value), Vec::new());
            assert_eq!(RecordField::new("a").cell(&record), None);
        }
    }
}
