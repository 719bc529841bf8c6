//! JSON Schema, drafts 4 to 2020-12.
//!
//! | file | job |
//! |---|---|
//! | `text.rs` | JSON text: its bounds, its tree and its canonical form |
//! | `number.rs` | exact decimal numbers |
//! | `pattern.rs` | regular expressions |
//! | `steps.rs` | the bound on work |
//! | `graph.rs` | a schema as a graph, the same for every draft |
//! | `keywords.rs` | the keywords of each draft, and their values |
//! | `read.rs` | builds the graph |
//! | `links.rs` | resolves `$ref` |
//! | `compare.rs` | compatibility: the walk, and combined schemas |
//! | `rules.rs` | compatibility: keyword by keyword |
//! | `members.rs` | compatibility: properties and items |
//! | `validate.rs` | validates a record with `boon` |
//! | `fault.rs` | says why a record is invalid |
//! | `example.rs` | makes a record up |

mod compare;
mod example;
mod fault;
mod graph;
mod keywords;
mod links;
mod members;
mod number;
mod pattern;
mod read;
mod rules;
mod steps;
#[cfg(test)]
mod tests;
mod text;
mod validate;

use std::sync::OnceLock;

use self::graph::JsonGraph;
use self::text::JsonTree;
use self::validate::JsonValidator;
use crate::model::{
    Incompatibility, MAX_RECORD_BYTES, Referenced, SchemaError, SchemaResult, Sides,
};

/// A checked schema, with all that it refers to.
#[derive(Debug)]
pub(crate) struct JsonSchema {
    canonical: String,
    graph: JsonGraph,
    /// Compiled for the first record, because that takes quadratic time.
    validator: OnceLock<SchemaResult<JsonValidator>>,
}

impl JsonSchema {
    /// Checks the keywords, and that every `$ref` leads into the text or into a reference.
    pub(crate) fn parse(text: &str, references: &[Referenced<'_>]) -> SchemaResult<Self> {
        let tree = JsonTree::parse(text)?;
        let graph = read::graph(text, &tree, references)?;
        Ok(Self { canonical: tree.canonical(), graph, validator: OnceLock::new() })
    }

    /// The text without layout, and with sorted keys. It is hashed, so it must never change.
    pub(crate) fn canonical(&self) -> String {
        self.canonical.clone()
    }

    /// The canonical form with one spelling for each number.
    pub(crate) fn loose_form(&self) -> String {
        JsonTree::parse(&self.canonical).map_or_else(|_| self.canonical(), |tree| tree.comparable())
    }

    pub(crate) fn example(&self) -> Option<String> {
        example::example(&self.canonical)
    }

    /// Why this schema cannot read what `writer` wrote.
    pub(crate) fn incompatibilities(
        &self,
        writer: &Self,
        sides: Sides<'_>,
    ) -> SchemaResult<Vec<Incompatibility>> {
        compare::incompatibilities(self.graph.root(), writer.graph.root(), sides)
    }

    /// Returns the payload on one line, without validating it.
    pub(crate) fn decode(&self, payload: &[u8]) -> SchemaResult<String> {
        check_size(payload)?;
        let json = str::from_utf8(payload).map_err(|error| {
            SchemaError::new(format!("byte {} of the record is not UTF-8", error.valid_up_to()))
        })?;
        text::one_line(json)
    }

    /// Validates a record, and returns it on one line.
    pub(crate) fn encode(&self, json: &str) -> SchemaResult<Vec<u8>> {
        check_size(json.as_bytes())?;
        let record = JsonTree::parse(json)?.to_value()?;
        let validator = self.validator.get_or_init(|| JsonValidator::compile(self.graph.root()));
        validator.as_ref().map_err(Clone::clone)?.validate(self.graph.root(), &record)?;
        text::one_line(json).map(String::into_bytes)
    }
}

fn check_size(record: &[u8]) -> SchemaResult<()> {
    if record.len() > MAX_RECORD_BYTES {
        let most = MAX_RECORD_BYTES >> 20;
        return Err(SchemaError::new(format!("the record is larger than {most} MiB")));
    }
    Ok(())
}
