//! Writes an example of a record. It heeds types, examples and lower bounds, but no pattern.

use serde_json::{Map, Value};

use crate::model::{EXAMPLE_DEPTH, EXAMPLE_VALUES, MAX_DEPTH};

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
            (_, Some(other)) => self.value(other, depth + 1)?,
            (Some("object"), _) => Map::new().into(),
            (Some("array"), _) if depth >= EXAMPLE_DEPTH || !schema["items"].is_object() => {
                Value::Array(Vec::new())
            }
            (Some("array"), _) => Value::Array(vec![self.value(&schema["items"], depth + 1)?]),
            (Some("string"), _) => text_in(schema["format"].as_str()).into(),
            (Some("integer" | "number"), _) => schema.get("minimum").cloned().unwrap_or(0.into()),
            (Some("boolean"), _) => false.into(),
            _ => Value::Null,
        })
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
