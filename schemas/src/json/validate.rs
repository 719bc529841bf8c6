//! Validates a record with `boon`, which has no bounds of its own.
//!
//! `boon` gets the graph as one flat document, and never the user's text. So it resolves nothing,
//! and a walk over the same graph can tell beforehand how deep and how long it will run.

use std::collections::{HashMap, HashSet};
use std::error::Error;
use std::fmt;

use boon::{Compiler, SchemaIndex, Schemas, UrlLoader};
use serde_json::{Map, Value, json};

use super::fault::explain;
use super::graph::{
    ARRAY, BOOLEAN, JsonKeyword, JsonPart, NOTHING, NULL, NUMBER, OBJECT, STRING, type_names,
};
use super::number::JsonNumber;
use super::pattern::{JsonPattern, cannot_run};
use super::steps::JsonSteps;
use super::text::JsonTree;
use crate::model::{SchemaError, SchemaResult};

const DOCUMENT: &str = "schema:///flat";
/// The most uses of subschemas. `boon` compiles them in quadratic time.
const MAX_SUBSCHEMAS: usize = 5000;
/// Unoptimised, `boon` takes 21 KiB of stack for each, so `MAX_DEPTH` of them exceed 2 MiB.
const MAX_NESTED_SCHEMAS: usize = 64;

/// Replaces the default loader, which opens files.
struct JsonNoLoader;

impl UrlLoader for JsonNoLoader {
    fn load(&self, url: &str) -> Result<Value, Box<dyn Error>> {
        Err(format!("{url} is not fetched: register it as a reference").into())
    }
}

pub(super) fn compiler() -> Compiler {
    let mut compiler = Compiler::new();
    compiler.use_loader(Box::new(JsonNoLoader));
    compiler.set_default_draft(boon::Draft::V2020_12);
    compiler
}

pub(super) struct JsonValidator {
    schemas: Schemas,
    root: SchemaIndex,
    patterns: HashMap<String, Option<JsonPattern>>,
}

impl fmt::Debug for JsonValidator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JsonValidator").finish_non_exhaustive()
    }
}

impl JsonValidator {
    pub(super) fn compile(root: JsonPart<'_>) -> SchemaResult<Self> {
        let mut flat = JsonFlattener::default();
        let (mut definitions, mut seen) = (Map::new(), HashSet::new());
        flat.used.push(root.id);
        let mut done = 0;
        while let Some(&id) = flat.used.get(done) {
            if seen.insert(id) {
                definitions.insert(id.to_string(), flat.schema(root.at(id))?);
            }
            done += 1;
        }
        let failed = |error| SchemaError::new(format!("the schema cannot validate: {error:#}"));
        let (mut compiler, mut schemas) = (compiler(), Schemas::new());
        let document = Value::from_iter([("$defs", definitions)]);
        compiler.add_resource(DOCUMENT, document).map_err(failed)?;
        let root = compiler.compile(&format!("{DOCUMENT}#/$defs/{}", root.id), &mut schemas);
        Ok(Self { root: root.map_err(failed)?, schemas, patterns: flat.patterns })
    }

    pub(super) fn validate(&self, root: JsonPart<'_>, record: &Value) -> SchemaResult<()> {
        self.rehearse(root, record, 0, &mut JsonSteps::default())?;
        let Err(error) = self.schemas.validate(record, self.root) else { return Ok(()) };
        explain(root, &error).map_or(Ok(()), Err)
    }

    /// Visits every pair of a schema and a value that `boon` may visit.
    fn rehearse(
        &self,
        part: JsonPart<'_>,
        value: &Value,
        depth: usize,
        steps: &mut JsonSteps,
    ) -> SchemaResult<()> {
        if depth > MAX_NESTED_SCHEMAS {
            let why =
                format!("the record leads through more than {MAX_NESTED_SCHEMAS} nested schemas");
            return Err(SchemaError::new(why));
        }
        let (kind, size) = match value {
            Value::Null => (NULL, 0),
            Value::Bool(_) => (BOOLEAN, 0),
            Value::Number(_) => (NUMBER, 0),
            Value::String(text) => (STRING, text.len() / 16),
            Value::Array(items) => (ARRAY, items.len()),
            Value::Object(entries) => (OBJECT, entries.len()),
        };
        // Each of its errors holds a path, so depth costs memory.
        steps.take(1 + depth / 8 + (part.weight() + size) / 32)?;
        if part.has("type") && part.types() & kind == 0 {
            return Ok(());
        }
        if let (STRING, Some(pattern)) = (kind, part.pattern()) {
            self.pattern(pattern)?;
        }
        for next in part.in_place() {
            self.rehearse(next, value, depth + 1, steps)?;
        }
        for (index, item) in value.as_array().into_iter().flatten().enumerate() {
            let own = part.list("prefixItems").get(index).map(|&id| part.at(id));
            let own = own.or(part.schema("items")).or(part.schema("unevaluatedItems"));
            for next in own.into_iter().chain(part.schema("contains")) {
                self.rehearse(next, item, depth + 1, steps)?;
            }
        }
        for (name, member) in value.as_object().into_iter().flatten() {
            for next in self.schemas_of(part, name, steps)? {
                self.rehearse(next, member, depth + 1, steps)?;
            }
            if let Some(next) = part.schema("propertyNames") {
                self.rehearse(next, &Value::from(name.as_str()), depth + 1, steps)?;
            }
        }
        Ok(())
    }

    fn pattern(&self, pattern: &str) -> SchemaResult<&JsonPattern> {
        self.patterns.get(pattern).and_then(Option::as_ref).ok_or_else(|| cannot_run(pattern))
    }

    fn schemas_of<'a>(
        &self,
        object: JsonPart<'a>,
        name: &str,
        steps: &mut JsonSteps,
    ) -> SchemaResult<Vec<JsonPart<'a>>> {
        let mut parts =
            Vec::from_iter(object.by_name("properties").get(name).map(|&id| object.at(id)));
        for (pattern, &id) in object.by_name("patternProperties") {
            if self.pattern(pattern)?.matches(name, steps)? {
                parts.push(object.at(id));
            }
        }
        if parts.is_empty() && !object.other_properties().is_anything() {
            parts.push(object.other_properties());
        }
        Ok(parts)
    }
}

/// Writes nodes as schemas in which every subschema is a `$ref`.
#[derive(Default)]
struct JsonFlattener {
    used: Vec<usize>,
    patterns: HashMap<String, Option<JsonPattern>>,
    steps: JsonSteps,
}

impl JsonFlattener {
    fn link(&mut self, part: JsonPart<'_>) -> SchemaResult<Value> {
        if part.id == NOTHING {
            return Ok(Value::Bool(false));
        }
        self.used.push(part.id);
        if self.used.len() > MAX_SUBSCHEMAS {
            let why = format!("a schema of more than {MAX_SUBSCHEMAS} parts cannot validate");
            return Err(SchemaError::new(why));
        }
        Ok(json!({ "$ref": format!("#/$defs/{}", part.id) }))
    }

    /// A pattern that cannot run is left out. The rehearsal refuses the records that need it.
    fn pattern(&mut self, pattern: &str) -> SchemaResult<Option<String>> {
        // Also a repeated one costs steps, because `boon` compiles it again.
        let compiled = JsonPattern::compile(pattern, &mut self.steps)?;
        let text = compiled.as_ref().map(|compiled| compiled.as_str().to_owned());
        self.patterns.insert(pattern.to_owned(), compiled);
        Ok(text)
    }

    fn schema(&mut self, part: JsonPart<'_>) -> SchemaResult<Value> {
        let mut schema = Map::new();
        for (name, keyword) in part.keywords() {
            let value = match keyword {
                JsonKeyword::Types(0) => return Ok(Value::Bool(false)),
                JsonKeyword::Types(types) => json!(type_names(*types)),
                JsonKeyword::True => Value::Bool(true),
                // This one is implied, and an error should name what the user wrote.
                JsonKeyword::Number(n) if *name == "minContains" && *n == JsonNumber::of("1") => {
                    continue;
                }
                JsonKeyword::Number(number) => number.to_value()?,
                JsonKeyword::Names(names) => json!(names),
                JsonKeyword::NamesByName(names) => json!(names),
                JsonKeyword::Pattern(pattern) => json!(self.pattern(pattern)?.unwrap_or_default()),
                JsonKeyword::Values(texts) => {
                    let values = texts.iter().map(|text| JsonTree::parse(text)?.to_value());
                    let mut values = values.collect::<SchemaResult<Vec<_>>>()?;
                    values.pop_if(|_| *name == "const").unwrap_or(Value::Array(values))
                }
                JsonKeyword::Schema(id) => self.link(part.at(*id))?,
                JsonKeyword::Schemas(ids) if ids.is_empty() => continue,
                JsonKeyword::Schemas(ids) => {
                    ids.iter().map(|&id| self.link(part.at(id))).collect::<SchemaResult<_>>()?
                }
                JsonKeyword::SchemasByName(_) => self.by_name(part, name)?,
            };
            schema.insert((*name).to_owned(), value);
        }
        Ok(Value::Object(schema))
    }

    fn by_name(&mut self, part: JsonPart<'_>, keyword: &str) -> SchemaResult<Value> {
        let mut schemas = Map::new();
        for (key, &id) in part.by_name(keyword) {
            let is_pattern = keyword == "patternProperties";
            let key = if is_pattern { self.pattern(key)? } else { Some(key.clone()) };
            if let Some(mut key) = key {
                // Two patterns may have one translation, and an empty group changes nothing.
                while schemas.contains_key(&key) {
                    key.push_str("()");
                }
                schemas.insert(key, self.link(part.at(id))?);
            }
        }
        Ok(Value::Object(schemas))
    }
}
