//! Decides which records a search shows. A filter is data: it runs no code, and takes linear time.

use bytes::Bytes;
use regex::bytes::{Regex, RegexBuilder};
use serde::Deserialize;
use waymark_client::ConsumerRecord;

use crate::json_fields::{document, has_field};
use crate::mask::Mask;
use crate::response::{ApiError, ApiResult};

const MOST_PATTERN_BYTES: usize = 1 << 20;

/// The conditions of a search, all of which must hold.
#[derive(Debug, Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Conditions {
    /// The whole key.
    key: Option<String>,
    /// A part of the key or of the value, in any case.
    text: Option<String>,
    /// Whether `text` is a regular expression.
    regex: bool,
    /// `NAME` or `NAME=VALUE`.
    header: Option<String>,
    /// `PATH=VALUE`, with dots between the keys of the path.
    field: Option<String>,
}

#[derive(Debug)]
pub(super) struct RecordFilter {
    pub(super) key: Option<String>,
    text: Option<Regex>,
    header: Option<String>,
    field: Option<(Vec<String>, String)>,
}

impl RecordFilter {
    pub(super) fn new(conditions: Conditions, mask: &Mask) -> ApiResult<Self> {
        let Conditions { key, text, regex, header, field } = conditions;
        if matches!(mask, Mask::Everything)
            && [&key, &text, &header, &field].iter().any(|it| it.is_some())
        {
            return Err(ApiError::forbidden(
                "RECORDS_HIDDEN",
                "this console hides records, so it cannot search them",
            ));
        }
        let text = text.map(|text| {
            let mut builder = RegexBuilder::new(&if regex { text } else { regex::escape(&text) });
            let built = builder.case_insensitive(!regex).size_limit(MOST_PATTERN_BYTES).build();
            built.map_err(|error| {
                ApiError::invalid(format!("the text cannot be searched for: {error}"))
            })
        });
        let field = field.map(|field| match field.split_once('=') {
            Some((path, value)) => {
                Ok((path.trim().split('.').map(str::to_owned).collect(), value.trim().to_owned()))
            }
            None => {
                Err(ApiError::invalid("write a JSON field as PATH=VALUE, such as customer.id=42"))
            }
        });
        Ok(Self { key, text: text.transpose()?, header, field: field.transpose()? })
    }

    pub(super) fn is_empty(&self) -> bool {
        self.key.is_none() && self.text.is_none() && self.header.is_none() && self.field.is_none()
    }

    pub(super) fn matches(&self, record: &ConsumerRecord, mask: &Mask) -> bool {
        let holds = |bytes: &Option<Bytes>, test: &dyn Fn(&[u8]) -> bool| {
            bytes.as_ref().is_some_and(|it| mask.apply(it).bytes().is_some_and(|left| test(left)))
        };
        let has_header = |wanted: &String| {
            let (name, value) =
                wanted.split_once('=').map_or((&**wanted, None), |(name, it)| (name, Some(it)));
            let mut named = record.headers.iter().filter(|it| it.key == name.as_bytes());
            named.any(|it| {
                value.is_none_or(|value| holds(&it.value, &|own| own == value.as_bytes()))
            })
        };
        self.key.as_ref().is_none_or(|key| holds(&record.key, &|own| own == key.as_bytes()))
            && self.header.as_ref().is_none_or(has_header)
            && self.text.as_ref().is_none_or(|text| {
                [&record.key, &record.value]
                    .iter()
                    .any(|part| holds(part, &|own| text.is_match(own)))
            })
            && self.field.as_ref().is_none_or(|(path, value)| {
                holds(&record.value, &|own| {
                    document(own).is_some_and(|json| has_field(json, path, value, 0))
                })
            })
    }
}
