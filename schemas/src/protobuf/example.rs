//! Writes an example of a schema's first message as JSON.

use std::collections::BTreeSet;

use prost_reflect::{Cardinality, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use super::field::{declared_fields, oneof};
use super::record::{ProtobufShape, shape};
use super::similar_names::declared_name;
use crate::model::{EXAMPLE_DEPTH, EXAMPLE_VALUES, MAX_DEPTH};

pub(super) fn example(file: &FileDescriptor) -> Option<String> {
    ProtobufExample { values_left: EXAMPLE_VALUES }.message(&file.messages().next()?, 0)
}

struct ProtobufExample {
    values_left: usize,
}

impl ProtobufExample {
    fn message(&mut self, message: &MessageDescriptor, depth: usize) -> Option<String> {
        match shape(message) {
            ProtobufShape::Timestamp => return Some("\"2024-01-31T10:15:30Z\"".to_owned()),
            ProtobufShape::Duration => return Some("\"1s\"".to_owned()),
            ProtobufShape::AnyJson => return Some("\"text\"".to_owned()),
            ProtobufShape::Wrapper => return self.field(&message.fields().next()?, depth),
            ProtobufShape::Object => {}
        }
        let mut oneofs = BTreeSet::new();
        let is_shown = |field: &FieldDescriptor| {
            let is_too_deep = depth >= EXAMPLE_DEPTH && field.kind().as_message().is_some();
            (!is_too_deep || field.cardinality() == Cardinality::Required)
                && oneof(field).is_none_or(|oneof| oneofs.insert(oneof.name().to_owned()))
        };
        let each = declared_fields(message).filter(is_shown).map(|field| {
            Some(format!("\"{}\":{}", declared_name(field.name()), self.field(&field, depth + 1)?))
        });
        Some(format!("{{{}}}", each.collect::<Option<Vec<_>>>()?.join(",")))
    }

    fn field(&mut self, field: &FieldDescriptor, depth: usize) -> Option<String> {
        self.values_left = self.values_left.checked_sub(1).filter(|_| depth < MAX_DEPTH)?;
        let value = match field.kind() {
            _ if field.is_map() => "{}".to_owned(),
            Kind::Message(message) => self.message(&message, depth)?,
            Kind::Enum(declared) => format!("\"{}\"", declared.default_value().name()),
            Kind::String => "\"text\"".to_owned(),
            Kind::Bytes => "\"\"".to_owned(),
            Kind::Bool => "false".to_owned(),
            _ => "0".to_owned(),
        };
        Some(if field.is_list() { format!("[{value}]") } else { value })
    }
}
