//! Writes an example of a record. It heeds types, examples, lengths and lower bounds, but no
//! pattern and no other subject.

use serde_json::{Map, Value};

use crate::model::{EXAMPLE_DEPTH, EXAMPLE_VALUES, MAX_DEPTH};

const LONGEST_TEXT: usize = 200;

pub(super) fn example(schema: &str) -> Option<String> {
    let root = &serde_json::from_str(schema).ok()?;
    Some(JsonExample { root, values_left: EXAMPLE_VALUES }.value(root, 0)?.to_string())
}

struct JsonExample<'a> {
    root: &'a Value,
    values_left: usize,
}

fn text_in(format: Option<&str>) -> &'static str {
    match format {
        Some("date") => "2024-01-31",
        Some("time") => "10:15:30Z",
        Some("date-time") => "2024-01-31T10:15:30Z",
        Some("email") => "name@example.com",
        Some("uri") => "https://example.com/",
        Some("uuid") => "123e4567-e89b-12d3-a456-426614174000",
        _ => "text",
    }
}

fn text(schema: &Value) -> String {
    let plain = text_in(schema["format"].as_str());
    let bound = |key: &str| usize::try_from(schema[key].as_u64()?).ok();
    let longest = bound("maxLength").unwrap_or(LONGEST_TEXT).min(LONGEST_TEXT);
    let length = plain.len().max(bound("minLength").unwrap_or(0)).min(longest);
    plain.chars().cycle().take(length).collect()
}

fn number(schema: &Value) -> Value {
    let bound = &schema["exclusiveMinimum"];
    let above = bound.as_i64().map(|bound| Value::from(bound.saturating_add(1)));
    let above = above.or_else(|| Some((bound.as_f64()?.floor() + 1.0).into()));
    above.or_else(|| schema.get("minimum").cloned()).unwrap_or(0.into())
}

impl JsonExample<'_> {
    fn value(&mut self, schema: &Value, depth: usize) -> Option<Value> {
        self.values_left = self.values_left.checked_sub(1).filter(|_| depth < MAX_DEPTH)?;
        let given =
            [&schema["const"], &schema["examples"][0], &schema["default"], &schema["enum"][0]];
        if let Some(given) = given.into_iter().find(|given| !given.is_null()) {
            return Some(given.clone());
        }
        let local =
            schema["$ref"].as_str().and_then(|link| self.root.pointer(link.strip_prefix('#')?));
        let mut choices = ["oneOf", "anyOf", "allOf"]
            .into_iter()
            .filter_map(|key| schema[key].as_array())
            .flatten();
        let other = local.or_else(|| choices.find(|choice| choice["type"] != "null"));
        let mut listed = schema["type"].as_array().into_iter().flatten();
        let kind = listed.find(|kind| *kind != "null").unwrap_or(&schema["type"]);
        Some(match (kind.as_str(), other) {
            _ if schema["properties"].is_object() => self.object(schema, depth + 1)?.into(),
            _ if schema["allOf"][1].is_object() => self.merged(&schema["allOf"], depth + 1)?,
            (_, Some(other)) => self.value(other, depth + 1)?,
            (Some("object"), _) => Map::new().into(),
            (Some("array"), _) if depth >= EXAMPLE_DEPTH || !schema["items"].is_object() => {
                Value::Array(Vec::new())
            }
            (Some("array"), _) => {
                let items = 0..schema["minItems"].as_u64().unwrap_or(1).max(1);
                items.map(|_| self.value(&schema["items"], depth + 1)).collect::<Option<_>>()?
            }
            (Some("string"), _) => text(schema).into(),
            (Some("integer" | "number"), _) => number(schema),
            (Some("boolean"), _) => false.into(),
            _ => Value::Null,
        })
    }

    /// Joins the objects of an `allOf`. Of other values, the first that is not null counts.
    fn merged(&mut self, parts: &Value, depth: usize) -> Option<Value> {
        let mut merged = Value::Null;
        for part in parts.as_array()? {
            match (&mut merged, self.value(part, depth)?) {
                (Value::Object(members), Value::Object(more)) => members.extend(more),
                (Value::Null, first) => merged = first,
                _ => {}
            }
        }
        Some(merged)
    }

    fn object(&mut self, schema: &Value, depth: usize) -> Option<Map<String, Value>> {
        let is_required = |name: &str| {
            schema["required"].as_array().is_some_and(|all| all.iter().any(|one| one == name))
        };
        let shown = schema["properties"]
            .as_object()?
            .iter()
            .filter(|(name, _)| depth <= EXAMPLE_DEPTH || is_required(name));
        shown.map(|(name, property)| Some((name.clone(), self.value(property, depth)?))).collect()
    }
}
