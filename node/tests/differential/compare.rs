//! Finds the differences between two outcomes, and checks them against the table of known ones.

use std::collections::{BTreeMap, BTreeSet};

use regex::Regex;
use serde_json::Value;

/// The fields that identify an element of a list. The protocol promises no order.
const KEYS: [&str; 18] = [
    "Name",
    "TopicName",
    "Topic",
    "GroupId",
    "ResourceName",
    "MemberId",
    "TopicId",
    "ApiKey",
    "PartitionIndex",
    "Partition",
    "PartitionId",
    "Index",
    "BatchIndex",
    "Offset",
    "BaseOffset",
    "FirstOffset",
    "Key",
    "User",
];
/// Longer values are shown by their beginning.
const SHOWN: usize = 120;

/// Returns a line for each difference: `path | Kafka's value | Waymark's value`.
pub(crate) fn differences(path: &str, kafka: &Value, waymark: &Value) -> Vec<String> {
    let (of_kafka, of_waymark) = match (parts(kafka), parts(waymark)) {
        _ if kafka == waymark => return Vec::new(),
        (Some(of_kafka), Some(of_waymark)) => (of_kafka, of_waymark),
        _ => return vec![format!("{path} | {} | {}", show(kafka), show(waymark))],
    };
    let mut names: BTreeSet<&String> = of_kafka.keys().chain(of_waymark.keys()).collect();
    // Where the codes differ, all else beside them follows from that.
    if kafka.get("ErrorCode") != waymark.get("ErrorCode") {
        names.retain(|name| *name == ".ErrorCode");
    }
    let within = names.into_iter().flat_map(|name| {
        let path = format!("{path}{name}");
        let path = path.trim_start_matches('.');
        match (of_kafka.get(name), of_waymark.get(name)) {
            (Some(kafka), Some(waymark)) => differences(path, kafka, waymark),
            (kafka, waymark) => {
                let [kafka, waymark] =
                    [kafka, waymark].map(|it| it.map_or("absent".into(), |it| show(it)));
                vec![format!("{path} | {kafka} | {waymark}")]
            }
        }
    });
    within.collect()
}

/// Returns the fields of a struct or the structs of a list, each by its step in a path.
fn parts(value: &Value) -> Option<BTreeMap<String, &Value>> {
    if let Some(fields) = value.as_object() {
        return Some(fields.iter().map(|(name, value)| (format!(".{name}"), value)).collect());
    }
    let elements = value.as_array().filter(|all| all.iter().all(Value::is_object))?;
    let mut parts = BTreeMap::new();
    for element in elements {
        let key = KEYS.iter().find_map(|key| element.get(key).filter(|key| !key.is_null()));
        let mut step = format!("[{}]", key.map(show).unwrap_or_default());
        while parts.contains_key(&step) {
            step.insert_str(step.len() - 1, " again");
        }
        parts.insert(step, element);
    }
    Some(parts)
}

/// Shows a value as JSON without quotes, and only its code if it has one.
pub(crate) fn show(value: &Value) -> String {
    let text = value.get("ErrorCode").unwrap_or(value).to_string();
    let text = text.replace("\"\"", "''").replace('"', "");
    let cut = if text.len() > SHOWN { "…" } else { "" };
    text.chars().take(SHOWN).chain(cut.chars()).collect()
}

/// The patterns of the differences that are known.
pub(crate) struct KnownDifferences(Vec<(String, Regex)>);

impl KnownDifferences {
    /// Reads the table, whose head explains its form.
    pub(crate) fn parse(table: &str) -> Self {
        let mut patterns = Vec::new();
        for paragraph in table.split("\n\n") {
            assert!(paragraph.starts_with("# "), "a difference needs its reason: {paragraph}");
            for line in paragraph.lines().filter(|line| !line.starts_with('#')) {
                let pattern = regex::escape(line).replace(r"\*", "[^|]*");
                let pattern = pattern.replace('<', "(?:").replace(';', "|").replace('>', ")");
                patterns.push((line.to_owned(), Regex::new(&format!("^{pattern}$")).unwrap()));
            }
        }
        Self(patterns)
    }

    pub(crate) fn has(&self, difference: &str) -> bool {
        self.0.iter().any(|(_, pattern)| pattern.is_match(difference))
    }

    /// Returns the patterns that match none of these differences.
    pub(crate) fn outdated(&self, found: &[String]) -> Vec<&str> {
        let unused = self.0.iter().filter(|(_, it)| !found.iter().any(|line| it.is_match(line)));
        unused.map(|(line, _)| line.as_str()).collect()
    }
}
