//! Shows a record as JSON. Text stays text, and other bytes become base64.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use serde_json::{Value, json};
use waymark_client::DeadLetter;
use waymark_client::cli::reading::{Conversion, RecordField, ShownPart, ShownRecord};
use waymark_proto::dead_letter;

/// How much of a record is shown.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Extent {
    key_bytes: usize,
    value_bytes: usize,
    headers: usize,
    /// Whether a converted key or value comes with its stored bytes.
    has_stored: bool,
}

/// A page of fifty rows stays below 100 KB.
pub(crate) const PREVIEW: Extent =
    Extent { key_bytes: 128, value_bytes: 1_024, headers: 0, has_stored: false };
pub(crate) const WHOLE: Extent = Extent {
    key_bytes: usize::MAX,
    value_bytes: usize::MAX,
    headers: usize::MAX,
    has_stored: true,
};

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

fn content(bytes: &[u8], is_binary: bool, most: usize) -> Value {
    let (format, shown, is_cut) = match str::from_utf8(bytes).ok().filter(|_| !is_binary) {
        Some(text) => {
            let start = start_of(text, most);
            ("text", start.to_owned(), start.len() < text.len())
        }
        None => {
            let start = &bytes[..bytes.len().min(most / 2)];
            ("base64", STANDARD.encode(start), start.len() < bytes.len())
        }
    };
    json!({ format: shown, "size": bytes.len(), "truncated": is_cut })
}

fn part(part: Option<&ShownPart>, most: usize) -> Value {
    let Some(part) = part else { return Value::Null };
    let problem = part.problem();
    let mut shown = json!({ "hidden": true });
    if let Some(bytes) = &part.bytes {
        // The bytes of an id are valid text, but say nothing as such.
        shown = content(bytes, problem.is_some() && bytes.contains(&0), most);
        shown["masked"] = part.is_masked.into();
    }
    if let Some(problem) = problem {
        shown["problem"] = start_of(&problem, most.max(PREVIEW.value_bytes)).into();
    }
    shown
}

/// Shows the key or the value. `usual` is the subject that is named after the topic.
fn converted(shown: Option<&ShownPart>, stored: Option<&Bytes>, usual: &str, most: usize) -> Value {
    let mut json = part(shown, most);
    if let Some(schema) = shown.and_then(ShownPart::schema) {
        let own = schema.versions.iter().find(|(subject, _)| subject == usual);
        let (subject, version) = own.or(schema.versions.first()).cloned().unzip();
        let message = shown.and_then(|part| part.message.as_deref());
        json["schema"] =
            json!({ "id": schema.id, "subject": subject, "version": version, "message": message });
        if let Some(other) = shown.and_then(|part| part.other_message.as_deref()) {
            json["schema"]["other_message"] = other.into();
        }
        let branches = shown.map(|part| &part.branches).filter(|named| !named.is_empty());
        if let Some(branches) = branches.filter(|_| most == WHOLE.value_bytes) {
            json["schema"]["branches"] = json!(branches);
        }
    }
    let conversion = shown.map(|shown| &shown.conversion);
    if let (Some(Conversion::Schema(_) | Conversion::Simple(_)), Some(stored)) =
        (conversion, stored)
    {
        json["stored"] = content(stored, true, most);
    }
    json
}

/// Shows what a dead letter says of its original.
pub(crate) fn letter(letter: &DeadLetter) -> Value {
    json!({
        "group": start_of(&letter.group, PREVIEW.value_bytes), "topic": &*letter.at.topic, "partition": letter.at.partition,
        "offset": letter.offset, "cause": letter.cause.description(), "attempts": letter.attempts, "has_copy": letter.has_copy,
    })
}

/// Shows a record after its mask, which has taken the stored bytes away.
pub(crate) fn record(
    record: &ShownRecord,
    hides_names: bool,
    extent: Extent,
    columns: &[RecordField],
) -> Value {
    let stored = &record.stored;
    let headers = record.headers().take(extent.headers).map(|(name, value)| {
        let name =
            if hides_names { json!({ "hidden": true }) } else { content(name, false, usize::MAX) };
        json!({ "key": name, "value": part(value, usize::MAX) })
    });
    let cells = columns.iter().map(|column| {
        column.cell_with_times(record).map(|cell| content(&cell, false, extent.key_bytes))
    });
    let [key, value] = [
        ("key", &record.key, &stored.key, extent.key_bytes),
        ("value", &record.value, &stored.value, extent.value_bytes),
    ]
    .map(|(what, shown, bytes, most)| {
        let bytes = bytes.as_ref().filter(|_| extent.has_stored);
        converted(
            shown.as_ref().map(ShownPart::times_as_text),
            bytes,
            &format!("{}-{what}", stored.topic),
            most,
        )
    });
    // A mask takes the values of the headers, but may leave their names.
    let is_letter =
        !hides_names && stored.headers.iter().any(|header| header.key == dead_letter::TOPIC_ID);
    json!({
        "partition": stored.partition,
        "offset": stored.offset,
        // A producer may give any 64 bits, which a number of JavaScript would round.
        "timestamp": stored.timestamp_ms.to_string(),
        "key": key,
        "value": value,
        "cells": Vec::from_iter(cells),
        "headers": Vec::from_iter(headers),
        "header_count": stored.headers.len(),
        "is_letter": is_letter,
        "letter": DeadLetter::read(stored).as_ref().map(letter),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_preview_ends_between_characters_and_stays_small_whatever_it_escapes() {
        let shown = |bytes: Vec<u8>| part(Some(&ShownPart::new(bytes.into(), Conversion::None)), 5);
        assert_eq!(
            shown("äää".into()),
            json!({ "text": "ää", "size": 6, "truncated": true, "masked": false })
        );
        assert_eq!(shown(b"a\0b".into())["text"], "a");
        assert_eq!(shown(vec![0xff, 0])["base64"], "/wA=");
        assert_eq!(shown(Vec::new())["text"], "");
    }
}
