//! The metadata and the rules of Confluent's data contracts, as JSON. Clients run the rules. Keys
//! that are unknown here stay, because a dropped rule could leave a field unencrypted.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;
use waymark_proto::schemas::SchemaContract;

use crate::model::{SchemaError, SchemaResult};

/// The most bytes of the metadata, and of the rules.
const MAX_PART_BYTES: usize = 256 << 10;
/// The property in which Confluent repeats a version's number.
const VERSION_PROPERTY: &str = "confluent:version";

type JsonObject = serde_json::Map<String, Value>;

/// Returns the one text of all ways to write each part. Its hash is stored: it must never change.
///
/// # Errors
/// If a part is too large, or has not the form that Confluent's clients read.
pub fn canonical_contract(given: &SchemaContract) -> SchemaResult<SchemaContract> {
    let part =
        |name: &str, text: &Option<String>, tidy: fn(&mut JsonObject) -> Result<(), String>| {
            let canonical = |text: &String| {
                if text.len() > MAX_PART_BYTES {
                    return Err("it has more than 256 KiB".to_owned());
                }
                let mut object: JsonObject =
                    serde_json::from_str(text).map_err(|why| why.to_string())?;
                drop_empty(&mut object);
                tidy(&mut object).map(|()| written(&object.into()))
            };
            let wrong = |why| SchemaError::new(format!("the {name} cannot be used: {why}"));
            text.as_ref().map(canonical).transpose().map_err(wrong)
        };
    Ok(SchemaContract::new(
        part("metadata", &given.metadata, tidy_metadata)?,
        part("ruleSet", &given.rule_set, tidy_rule_set)?,
    ))
}

/// Returns what the next version inherits of a stored contract: all but this version's number.
#[must_use]
pub fn inherited_contract(stored: &SchemaContract) -> SchemaContract {
    let without_version = |text: &str| {
        let mut metadata: JsonObject = serde_json::from_str(text).ok()?;
        metadata.get_mut("properties")?.as_object_mut()?.remove(VERSION_PROPERTY)?;
        drop_empty(&mut metadata);
        Some(written(&metadata.into()))
    };
    let metadata = stored.metadata.as_deref().and_then(without_version);
    SchemaContract::new(metadata, None).or(stored)
}

/// Returns whether a contract's metadata has all of these properties.
#[must_use]
pub fn has_properties(stored: &SchemaContract, wanted: &[(&str, &str)]) -> bool {
    let metadata = stored.metadata.as_deref().and_then(|text| serde_json::from_str(text).ok());
    metadata.is_some_and(|metadata: Value| {
        wanted.iter().all(|(key, value)| metadata["properties"][key] == *value)
    })
}

/// Returns the name of a rule that a producer must run, if a stored contract has one.
#[must_use]
pub fn rule_for_writing(stored: &SchemaContract) -> Option<String> {
    let Ok(rule_set) = serde_json::from_str::<JsonObject>(stored.rule_set.as_deref()?) else {
        return Some(String::new());
    };
    let lists = rule_set.iter().filter(|(phase, _)| *phase != "migrationRules");
    let mut rules = lists.filter_map(|(_, rules)| rules.as_array()).flatten();
    let rule = rules.find(|rule| rule["disabled"] != true && rule["mode"] != "READ")?;
    Some(rule["name"].as_str().unwrap_or_default().to_owned())
}

/// Some clients send each part that they know, as null or empty.
fn drop_empty(object: &mut JsonObject) {
    object.retain(|_, value| match value {
        Value::Null => false,
        Value::Array(items) => !items.is_empty(),
        Value::Object(members) => !members.is_empty(),
        _ => true,
    });
}

fn tidy_set(name: &str, list: &mut Value) -> Result<(), String> {
    let set: Result<BTreeSet<String>, _> = serde_json::from_value(list.take());
    *list = Value::from_iter(set.map_err(|_| format!("{name} must be a list of strings"))?);
    Ok(())
}

/// Java reads a number or a boolean as its text, and so do its clients send it back.
fn tidy_texts(name: &str, map: &mut Value) -> Result<(), String> {
    let wrong = || format!("{name} must be an object of strings");
    for value in map.as_object_mut().ok_or_else(wrong)?.values_mut() {
        match value {
            Value::Array(_) | Value::Object(_) => return Err(wrong()),
            Value::Bool(_) | Value::Number(_) => *value = value.to_string().into(),
            Value::Null | Value::String(_) => {}
        }
    }
    Ok(())
}

fn tidy_metadata(metadata: &mut JsonObject) -> Result<(), String> {
    metadata.iter_mut().try_for_each(|(key, value)| match key.as_str() {
        "properties" => tidy_texts(key, value),
        "sensitive" => tidy_set(key, value),
        "tags" => {
            let paths = value.as_object_mut().ok_or("tags must be an object of lists")?;
            paths.values_mut().try_for_each(|tags| tidy_set("each entry of tags", tags))
        }
        _ => Ok(()),
    })
}

fn tidy_rule_set(rule_set: &mut JsonObject) -> Result<(), String> {
    for (phase, rules) in rule_set.iter_mut().filter(|(key, _)| key.ends_with("Rules")) {
        let wrong = || format!("{phase:.40} must be a list of rules, each with a name and a type");
        for rule in rules.as_array_mut().ok_or_else(wrong)? {
            let is_rule = rule["name"].is_string() && rule["type"].is_string();
            tidy_rule(rule.as_object_mut().filter(|_| is_rule).ok_or_else(wrong)?)?;
        }
    }
    Ok(())
}

/// Writes Java's defaults out, because the clients of other languages have none.
fn tidy_rule(rule: &mut JsonObject) -> Result<(), String> {
    drop_empty(rule);
    rule.entry("kind").or_insert("TRANSFORM".into());
    rule.entry("mode").or_insert("WRITEREAD".into());
    rule.entry("disabled").or_insert(false.into());
    rule.iter_mut().try_for_each(|(key, value)| match key.as_str() {
        "tags" => tidy_set(key, value),
        "params" => tidy_texts(key, value),
        _ => Ok(()),
    })
}

/// Sorts the keys itself, because a feature of the library would keep their order.
fn written(value: &Value) -> String {
    match value {
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(written)).join(",")),
        Value::Object(members) => {
            let each = BTreeMap::from_iter(members).into_iter();
            let each =
                each.map(|(key, value)| format!("{}:{}", Value::from(&**key), written(value)));
            format!("{{{}}}", Vec::from_iter(each).join(","))
        }
        scalar => scalar.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn contract(metadata: &str, rule_set: &str) -> SchemaResult<SchemaContract> {
        canonical_contract(&SchemaContract::new(Some(metadata.into()), Some(rule_set.into())))
    }

    #[test]
    fn the_canonical_form_never_changes() {
        let metadata = r#"{"tags":{"a":["Z","PII","Z"]},"sensitive":[],"properties":{"v":2,"owner":""},"new":1}"#;
        let rules =
            r#"{"migrationRules":null,"domainRules":[{"type":"ENCRYPT","name":"e","params":{}}]}"#;
        let canonical = contract(metadata, rules).unwrap();
        assert_eq!(
            [canonical.metadata.as_deref(), canonical.rule_set.as_deref()].map(Option::unwrap),
            [
                r#"{"new":1,"properties":{"owner":"","v":"2"},"tags":{"a":["PII","Z"]}}"#,
                r#"{"domainRules":[{"disabled":false,"kind":"TRANSFORM","mode":"WRITEREAD","name":"e","type":"ENCRYPT"}]}"#
            ]
        );
        assert_eq!(canonical_contract(&canonical).unwrap(), canonical);
        assert!(contract(r#"{"tags":null}"#, "{}").unwrap().without_empty_parts().is_empty());
    }

    #[test]
    fn a_part_of_another_form_is_refused_with_its_name() {
        let large = format!("{{\"a\":\"{}\"}}", "x".repeat(MAX_PART_BYTES));
        for (metadata, rules, cause) in [
            ("[]", "{}", "the metadata cannot be used"),
            (r#"{"tags":{"a":"PII"}}"#, "{}", "list of strings"),
            ("{}", r#"{"domainRules":[{}]}"#, "a name and a type"),
            (&large, "{}", "256 KiB"),
        ] {
            assert!(contract(metadata, rules).unwrap_err().to_string().contains(cause), "{cause}");
        }
    }

    #[test]
    fn only_an_enabled_rule_that_writes_binds_a_producer() {
        let rule = |phase: &str, more: &str| {
            let rules = format!(r#"{{"{phase}Rules":[{{"name":"r","type":"T"{more}}}]}}"#);
            rule_for_writing(&contract("{}", &rules).unwrap())
        };
        assert_eq!(
            [rule("domain", ""), rule("encoding", r#","mode":"WRITE""#)],
            [(); 2].map(|()| Some("r".into()))
        );
        let harmless =
            [("domain", r#","mode":"READ""#), ("domain", r#","disabled":true"#), ("migration", "")];
        assert!(harmless.iter().all(|(phase, more)| rule(phase, more).is_none()));
    }

    #[test]
    fn the_next_version_inherits_no_number() {
        let stored = contract(r#"{"properties":{"confluent:version":"3","a":"b"}}"#, "{}").unwrap();
        assert_eq!(inherited_contract(&stored).metadata.unwrap(), r#"{"properties":{"a":"b"}}"#);
        assert!(has_properties(&stored, &[("a", "b")]) && !has_properties(&stored, &[("a", "c")]));
    }
}
