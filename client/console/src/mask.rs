//! Hides fields of JSON values. What cannot be read as JSON cannot be masked, so it is hidden
//! whole. JSON within a string is masked like JSON in that place. Searches see only what is left,
//! or their results would tell what is hidden.

use bytes::Bytes;
use regex::{Regex, RegexBuilder};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::json_fields::{JsonLevel, MOST_DEPTH, document, level};
use crate::response::{ApiError, ApiResult};

const HIDDEN_FIELD: &str = "\"••••\"";

/// What may be shown of keys, values and headers.
#[derive(Debug, Clone)]
pub(crate) enum Mask {
    Nothing,
    /// Matches the paths of the hidden fields.
    Fields(Regex),
    Everything,
}

/// What is left of some bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Masked {
    Whole(Bytes),
    Partly(Bytes),
    Hidden,
}

impl Masked {
    pub(crate) fn bytes(&self) -> Option<&Bytes> {
        match self {
            Self::Whole(bytes) | Self::Partly(bytes) => Some(bytes),
            Self::Hidden => None,
        }
    }
}

impl Mask {
    /// In a path, `*` stands for any text, and a leading `*.` also for none. Case does not matter.
    pub(crate) fn new(hides_records: bool, paths: &[String]) -> Result<Self, regex::Error> {
        if hides_records || paths.is_empty() {
            return Ok(if hides_records { Self::Everything } else { Self::Nothing });
        }
        let pattern = |path: &String| {
            let (start, rest) =
                path.strip_prefix("*.").map_or(("", &**path), |it| (r"(.*\.)?", it));
            format!("{start}{}", rest.split('*').map(regex::escape).collect::<Vec<_>>().join(".*"))
        };
        let any = paths.iter().map(pattern).collect::<Vec<_>>().join("|");
        RegexBuilder::new(&format!("(?s)^({any})$"))
            .case_insensitive(true)
            .build()
            .map(Self::Fields)
    }

    /// Refuses to `verb` records if all of them are hidden.
    pub(crate) fn check_shows_records(&self, verb: &str) -> ApiResult<()> {
        let Self::Everything = self else { return Ok(()) };
        let why = format!("this console hides records, so it cannot {verb} them");
        Err(ApiError::forbidden("RECORDS_HIDDEN", why))
    }

    pub(crate) fn apply(&self, bytes: &Bytes) -> Masked {
        let paths = match self {
            Self::Nothing => return Masked::Whole(bytes.clone()),
            Self::Fields(paths) => paths,
            Self::Everything => return Masked::Hidden,
        };
        let mut copy =
            MaskedCopy { paths, path: String::new(), text: String::new(), has_hidden: false };
        match document(bytes).and_then(|json| copy.write(json, 0)) {
            None => Masked::Hidden,
            Some(()) if copy.has_hidden => Masked::Partly(copy.text.into()),
            Some(()) => Masked::Whole(bytes.clone()),
        }
    }
}

/// Returns whether a text that is no JSON may hold a piece of it, as a line of a log does.
fn may_have_key(text: &str) -> bool {
    text.split('"').skip(1).any(|after_quote| after_quote.trim_start().starts_with(':'))
}

struct MaskedCopy<'a> {
    paths: &'a Regex,
    /// The keys that lead to the present value, each after a dot.
    path: String,
    text: String,
    has_hidden: bool,
}

impl MaskedCopy<'_> {
    fn write(&mut self, value: &RawValue, depth: usize) -> Option<()> {
        let (brackets, members): (_, Vec<_>) = match level(value).filter(|_| depth < MOST_DEPTH)? {
            JsonLevel::Scalar => return self.write_scalar(value.get(), depth),
            JsonLevel::Array(items) => {
                (['[', ']'], items.into_iter().map(|it| (None, it)).collect())
            }
            JsonLevel::Object(all) => {
                (['{', '}'], all.into_iter().map(|(key, it)| (Some(key), it)).collect())
            }
        };
        self.text.push(brackets[0]);
        for (at, (key, member)) in members.into_iter().enumerate() {
            self.text.extend((at > 0).then_some(','));
            match key {
                Some(key) => self.write_member(key, member, depth)?,
                None => self.write(member, depth + 1)?,
            }
        }
        self.text.push(brackets[1]);
        Some(())
    }

    fn write_scalar(&mut self, scalar: &str, depth: usize) -> Option<()> {
        // The quotation marks of a key within a string are escaped.
        if !scalar.contains('\\') {
            self.text.push_str(scalar);
            return Some(());
        }
        let content = serde_json::from_str::<String>(scalar).ok();
        let Some(json) = content.as_deref().and_then(|text| serde_json::from_str(text).ok()) else {
            let is_hidden = content.as_deref().is_none_or(may_have_key);
            self.has_hidden |= is_hidden;
            self.text.push_str(if is_hidden { HIDDEN_FIELD } else { scalar });
            return Some(());
        };
        let path = self.path.clone();
        let mut within =
            MaskedCopy { paths: self.paths, path, text: String::new(), has_hidden: false };
        within.write(json, depth + 1)?;
        if within.has_hidden {
            self.has_hidden = true;
            self.text.push_str(&Value::from(within.text).to_string());
        } else {
            self.text.push_str(scalar);
        }
        Some(())
    }

    fn write_member(&mut self, key: String, value: &RawValue, depth: usize) -> Option<()> {
        let parent = self.path.len();
        self.path.extend([".", &key]);
        self.text.extend([&Value::from(key).to_string(), ":"]);
        if self.paths.is_match(&self.path[1..]) {
            self.has_hidden = true;
            self.text.push_str(HIDDEN_FIELD);
        } else {
            self.write(value, depth + 1)?;
        }
        self.path.truncate(parent);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn masked(text: &str) -> Option<String> {
        let mask = Mask::new(false, &["*.iban".to_owned(), "card.*".to_owned()]).unwrap();
        let left = mask.apply(&Bytes::copy_from_slice(text.as_bytes()));
        left.bytes().map(|it| String::from_utf8(it.to_vec()).unwrap().replace(HIDDEN_FIELD, "X"))
    }

    #[test]
    fn a_field_is_hidden_at_any_depth_however_it_is_spelled_or_repeated() {
        let value = r#"{"iban":1,"a":[{"\u0069ban":{"b":2},"IBAN":3,"iban":4}],"card":{"no":5},"id":18446744073709551615}"#;
        let left = r#"{"iban":X,"a":[{"iban":X,"IBAN":X,"iban":X}],"card":{"no":X},"id":18446744073709551615}"#;
        assert_eq!(masked(value).unwrap(), left);
        assert_eq!(masked("{ \"urban\": 1.10 }").unwrap(), "{ \"urban\": 1.10 }");
    }

    #[test]
    fn a_field_is_hidden_in_json_within_strings() {
        let quoted = |text: &str| Value::from(text).to_string();
        let wrapped = |value: &str| format!("{{\"body\":{}}}", quoted(value));
        let of_secret = r#"[{"iban":"DE02","id":1}]"#;
        let left = format!(r#"[{{"iban":{HIDDEN_FIELD},"id":1}}]"#);
        assert_eq!(masked(&wrapped(of_secret)), Some(wrapped(&left)));
        assert_eq!(masked(&wrapped(&wrapped(of_secret))), Some(wrapped(&wrapped(&left))));
        assert_eq!(masked(&wrapped(&quoted(of_secret))), Some(wrapped(&quoted(&left))));
        assert!(!masked(r#"{"card":"{\u0022no\u0022:4111}"}"#).unwrap().contains("4111"));
        for piece in [r#"got {"iban": "DE02"}"#, r#"{"iban" :"DE02"#] {
            assert_eq!(masked(&wrapped(piece)).unwrap(), r#"{"body":X}"#);
        }
        for harmless in [r#"{ "id": 1.10 }"#, "[INFO] say \"hi\"\n"] {
            assert_eq!(masked(&wrapped(harmless)), Some(wrapped(harmless)));
        }
    }

    #[test]
    fn what_cannot_be_masked_is_hidden_whole() {
        let deep = format!("{}{{\"iban\":1}}{}", "[".repeat(40), "]".repeat(40));
        for text in
            ["iban=1", "\"DE02\"", "{\"iban\":1", "{} {\"iban\":1}", r#"{"\ud800":1}"#, &deep]
        {
            assert_eq!(masked(text), None, "{text}");
        }
    }
}
