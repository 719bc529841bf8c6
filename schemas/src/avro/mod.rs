//! Avro, with the verdicts of its Java library.
//!
//! It uses no Avro crate: `apache-avro` refuses schemas that Java accepts, compares named types
//! only by name, and builds a tree for each record.
//!
//! | file | job |
//! |---|---|
//! | `json.rs` | reads JSON with positions and exact numbers |
//! | `logical.rs` | converts exact numbers, decimals and UUIDs |
//! | `times.rs` | converts dates and times |
//! | `types.rs` | the model of a parsed schema |
//! | `parse.rs` | builds that model |
//! | `canonical.rs` | prints it in the form that is hashed |
//! | `resolution.rs` | finds why a reader cannot read a writer |
//! | `flaws.rs` | puts those reasons into words |
//! | `decode.rs`, `encode.rs` | turn a record into JSON, and back |
//! | `unions.rs` | chooses the branch for a value of JSON |
//! | `failure.rs` | names the field at which they fail |
//! | `example.rs` | makes a record up |

mod canonical;
mod decode;
mod encode;
mod example;
mod failure;
mod flaws;
mod json;
mod logical;
mod parse;
mod resolution;
#[cfg(test)]
mod tests;
mod times;
mod types;
mod unions;

use crate::branches::GivenBranches;
use crate::model::{
    DecodeOptions, DecodedValue, EncodedValue, Incompatibility, Referenced, SchemaResult, Sides,
};
use types::AvroTypes;

/// A parsed schema, with all that it refers to.
#[derive(Debug)]
pub(crate) struct AvroSchema {
    types: AvroTypes,
    canonical: String,
    expanded: String,
    pub(crate) has_times: bool,
}

impl AvroSchema {
    /// `references` are all that it refers to, directly or not, dependencies first.
    pub(crate) fn parse(text: &str, references: &[Referenced<'_>]) -> SchemaResult<Self> {
        let types = parse::parse(text, references)?;
        let root = types.root();
        let canonical = match &root.name {
            Some(name) if !root.is_own => canonical::string(name),
            _ => canonical::print(&types, root, |named| named.is_own)?,
        };
        // Printing follows names, so it also refuses what is too deep only through them.
        let expanded = canonical::print(&types, root, |_| true)?;
        let has_times = types.all.iter().any(|one| one.time().is_some());
        Ok(Self { types, canonical, expanded, has_times })
    }

    /// Returns the canonical form of this schema's own text.
    pub(crate) fn canonical(&self) -> String {
        self.canonical.clone()
    }

    /// Returns the canonical form with each referenced type defined at its first use.
    pub(crate) fn expanded(&self) -> String {
        self.expanded.clone()
    }

    pub(crate) fn loose_form(&self) -> String {
        canonical::print_loosely(&self.types).unwrap_or_else(|_| self.expanded())
    }

    pub(crate) fn example(&self) -> Option<String> {
        example::example(&self.types)
    }

    /// Returns why this schema cannot read what `writer` wrote: nothing if it can.
    pub(crate) fn incompatibilities(
        &self,
        writer: &Self,
        sides: Sides<'_>,
    ) -> SchemaResult<Vec<Incompatibility>> {
        resolution::incompatibilities(&self.types, &writer.types, sides)
    }

    /// Returns a record as one line of JSON.
    pub(crate) fn decode(&self, payload: &[u8]) -> SchemaResult<String> {
        Ok(self.decode_with(payload, DecodeOptions::default())?.json)
    }

    pub(crate) fn decode_with(
        &self,
        payload: &[u8],
        options: DecodeOptions,
    ) -> SchemaResult<DecodedValue> {
        decode::decode(&self.types, payload, options)
    }

    /// Returns the payload of a record that is given as JSON.
    pub(crate) fn encode(&self, json: &str) -> SchemaResult<Vec<u8>> {
        Ok(self.encode_with(json, GivenBranches::default())?.payload)
    }

    pub(crate) fn encode_with(
        &self,
        json: &str,
        names: GivenBranches<'_>,
    ) -> SchemaResult<EncodedValue> {
        encode::encode(&self.types, json, names)
    }
}
