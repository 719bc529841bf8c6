//! Shows a record as JSON. Text stays text, other bytes become base64, and nothing is parsed.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::{Value, json};
use waymark_client::ConsumerRecord;

use crate::mask::{Mask, Masked};

/// How much of a record is shown.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Extent {
    key_bytes: usize,
    value_bytes: usize,
    headers: usize,
}

/// A page of fifty rows stays below 100 KB.
pub(crate) const PREVIEW: Extent = Extent { key_bytes: 128, value_bytes: 1_024, headers: 0 };
pub(crate) const WHOLE: Extent =
    Extent { key_bytes: usize::MAX, value_bytes: usize::MAX, headers: usize::MAX };

/// Returns the longest start of a text that takes at most so many bytes in JSON.
fn start_of(text: &str, most: usize) -> &str {
    let mut left = most;
    let cost = |it: char| match it {
        '"' | '\\' => 2,
        '\0'..' ' => 6,
        _ => it.len_utf8(),
    };
    let end = text
        .char_indices()
        .find(|(_, it)| left.checked_sub(cost(*it)).map(|rest| left = rest).is_none());
    &text[..end.map_or(text.len(), |(at, _)| at)]
}

fn part(bytes: Option<&Bytes>, mask: &Mask, most: usize) -> Value {
    let Some(bytes) = bytes else { return Value::Null };
    let masked = mask.apply(bytes);
    let Some(left) = masked.bytes() else { return json!({ "hidden": true }) };
    let (format, shown, is_cut) = match str::from_utf8(left) {
        Ok(text) => {
            let start = start_of(text, most);
            ("text", start.to_owned(), start.len() < text.len())
        }
        Err(_) => {
            ("base64", STANDARD.encode(&left[..left.len().min(most / 2)]), left.len() > most / 2)
        }
    };
    json!({ format: shown, "size": left.len(), "truncated": is_cut, "masked": matches!(masked, Masked::Partly(_)) })
}

pub(crate) fn record(record: &ConsumerRecord, mask: &Mask, extent: Extent) -> Value {
    let name_mask = if matches!(mask, Mask::Everything) { mask } else { &Mask::Nothing };
    let headers = record.headers.iter().take(extent.headers).map(|it| {
        json!({ "key": part(Some(&it.key), name_mask, usize::MAX), "value": part(it.value.as_ref(), mask, usize::MAX) })
    });
    json!({
        "partition": record.partition,
        "offset": record.offset,
        // A producer may give any 64 bits, which a number of JavaScript would round.
        "timestamp": record.timestamp_ms.to_string(),
        "key": part(record.key.as_ref(), mask, extent.key_bytes),
        "value": part(record.value.as_ref(), mask, extent.value_bytes),
        "headers": headers.collect::<Vec<_>>(),
        "header_count": record.headers.len(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preview_ends_between_characters_and_stays_small_whatever_it_escapes() {
        let shown = |bytes: Vec<u8>| part(Some(&bytes.into()), &Mask::Nothing, 5);
        assert_eq!(
            shown("äää".into()),
            json!({ "text": "ää", "size": 6, "truncated": true, "masked": false })
        );
        assert_eq!(shown(b"a\0b".into())["text"], "a");
        assert_eq!(shown(vec![0xff, 0])["base64"], "/wA=");
        assert_eq!(shown(Vec::new())["text"], "");
    }
}
