//! Protobuf schemas, as `.proto` text or as a `FileDescriptorProto` in base64.
//!
//! | file | job |
//! |---|---|
//! | `source` | reads either form into a descriptor whose names are not resolved yet |
//! | `parsed_text` | mends what the library parses unlike protoc or Confluent |
//! | `similar_names` | lets the library take `id` beside `_id` |
//! | `limits` | refuses descriptors on which the library would panic or work without bound |
//! | `builtin` | has the imports that clients do not register |
//! | `compile` | resolves a schema and its imports |
//! | `field` | shows fields and extensions alike |
//! | `canonical` | writes the canonical form |
//! | `print` | prints a descriptor as text |
//! | `compatibility` | compares a reader with a writer |
//! | `wire` | reads and writes the wire format |
//! | `record` | has what both directions share: message indexes, bounds and errors |
//! | `decode`, `encode` | turn a record into JSON, and back |
//! | `example` | makes a record up |

mod builtin;
mod canonical;
mod compatibility;
mod compile;
mod decode;
mod encode;
mod example;
mod field;
mod limits;
mod parsed_text;
mod print;
mod record;
mod similar_names;
mod source;
#[cfg(test)]
mod tests;
mod wire;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::FileDescriptor;

use crate::branches::GivenBranches;
use crate::model::{
    DecodeOptions, DecodedValue, Incompatibility, Referenced, SchemaError, SchemaResult, Sides,
};

/// A Protobuf schema with all that it imports.
#[derive(Debug)]
pub(crate) struct ProtobufSchema {
    file: FileDescriptor,
    registered: ProtobufForm,
}

/// A schema as it was registered.
#[derive(Debug)]
enum ProtobufForm {
    Text(String),
    Descriptor(Vec<u8>),
}

impl ProtobufSchema {
    /// Takes either form, for the schema and for each reference.
    pub(crate) fn parse(text: &str, references: &[Referenced<'_>]) -> SchemaResult<Self> {
        let file = compile::compile(text, references)?;
        let Some(bytes) = source::descriptor_bytes(text)? else {
            return Ok(Self { file, registered: ProtobufForm::Text(text.to_owned()) });
        };
        // A descriptor can say more than text can, and some clients read only text.
        let why = match compile::compile(&print::print(&file), references) {
            Ok(again) if canonical::canonical(&again) == canonical::canonical(&file) => {
                return Ok(Self { file, registered: ProtobufForm::Descriptor(bytes) });
            }
            Ok(_) => "its groups, map entries or oneofs are not arranged as protoc does".to_owned(),
            Err(error) => error.to_string(),
        };
        Err(SchemaError::new(format!(
            "the descriptor cannot be printed as .proto text, so register the text instead: {why}"
        )))
    }

    /// The canonical form, which is the same for a text and for its descriptor.
    pub(crate) fn canonical(&self) -> String {
        canonical::canonical(&self.file)
    }

    pub(crate) fn loose_form(&self) -> String {
        canonical::loose_form(&self.file)
    }

    /// A serializer sends a descriptor, or a text with the entries of its maps. Its records count
    /// them, so it must not get the id of a schema that has them elsewhere. Nor is a text Java's
    /// print if it has a nested message before a field.
    pub(crate) fn may_be_reprinted(&self) -> bool {
        matches!(&self.registered, ProtobufForm::Text(text) if !text.contains("map_entry"))
            && self.file.messages().all(|message| canonical::has_fields_first(&message))
    }

    pub(crate) fn example(&self) -> Option<String> {
        example::example(&self.file)
    }

    /// The text as registered, or the descriptor printed as text.
    pub(crate) fn text(&self) -> String {
        match &self.registered {
            ProtobufForm::Text(text) => text.clone(),
            ProtobufForm::Descriptor(_) => print::print(&self.file),
        }
    }

    /// The descriptor in base64, for `format=serialized`.
    pub(crate) fn serialized(&self) -> String {
        match &self.registered {
            ProtobufForm::Text(_) => {
                let bytes = self.file.encode_to_vec();
                BASE64_STANDARD.encode(similar_names::without_suffixes(&bytes).unwrap_or(bytes))
            }
            ProtobufForm::Descriptor(bytes) => BASE64_STANDARD.encode(bytes),
        }
    }

    /// Says why this schema cannot read what `writer` wrote.
    pub(crate) fn incompatibilities(
        &self,
        writer: &Self,
        sides: Sides<'_>,
    ) -> SchemaResult<Vec<Incompatibility>> {
        compatibility::incompatibilities(&self.file, &writer.file, sides)
    }

    /// Turns message indexes and the message after them into one line of JSON.
    pub(crate) fn decode(&self, payload: &[u8]) -> SchemaResult<String> {
        Ok(self.decode_with(payload, DecodeOptions::default())?.json)
    }

    pub(crate) fn decode_with(
        &self,
        payload: &[u8],
        options: DecodeOptions,
    ) -> SchemaResult<DecodedValue> {
        decode::decode(&self.file, payload, options)
    }

    /// Turns JSON into message indexes and a message: the named one, else the first.
    pub(crate) fn encode(&self, json: &str, message: Option<&str>) -> SchemaResult<Vec<u8>> {
        self.encode_with(json, message, GivenBranches::default())
    }

    pub(crate) fn encode_with(
        &self,
        json: &str,
        message: Option<&str>,
        names: GivenBranches<'_>,
    ) -> SchemaResult<Vec<u8>> {
        encode::encode(&self.file, json, message, names)
    }
}
