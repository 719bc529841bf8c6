//! Has what decoding and encoding share: message indexes, bounds, errors and Google's types.

use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use super::field::local_name;
use super::wire::{WireType, encode_varint, take_varint, unzigzag, zigzag};
use crate::model::{MAX_DEPTH, MAX_RECORD_BYTES, SchemaError, SchemaResult};

/// What is wrong with a record. It gathers its path on the way out.
#[derive(Debug)]
pub(super) struct ProtobufFault {
    path: String,
    why: String,
}

pub(super) type RecordResult<T = ()> = Result<T, ProtobufFault>;

impl<T: std::fmt::Display> From<T> for ProtobufFault {
    fn from(why: T) -> Self {
        Self { path: String::new(), why: why.to_string() }
    }
}

impl ProtobufFault {
    pub(super) fn in_field(self, name: &str) -> Self {
        Self { path: format!(".{name:.100}{}", self.path), ..self }
    }

    pub(super) fn in_item(self, index: usize) -> Self {
        Self { path: format!("[{index}]{}", self.path), ..self }
    }

    pub(super) fn in_record(self, message: &MessageDescriptor) -> SchemaError {
        SchemaError::new(format!("{}{}: {}", local_name(message), self.path, self.why))
    }
}

/// Bounds the depth of a record, and the work on fields that take no bytes since they are unset.
#[derive(Default)]
pub(super) struct ProtobufBudget {
    depth: usize,
    fields: usize,
}

impl ProtobufBudget {
    pub(super) fn enter(&mut self, message: &MessageDescriptor) -> RecordResult {
        self.depth += 1;
        self.fields += message.fields().len();
        if self.depth > MAX_DEPTH {
            return Err(format!("the record is nested more than {MAX_DEPTH} deep").into());
        } else if self.fields > MAX_RECORD_BYTES {
            return Err(format!("the record's messages have over {MAX_RECORD_BYTES} fields").into());
        }
        Ok(())
    }

    pub(super) fn leave(&mut self) {
        self.depth -= 1;
    }
}

pub(super) fn too_large() -> String {
    format!("the record is larger than {} MiB", MAX_RECORD_BYTES >> 20)
}

/// How JSON shows a message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ProtobufShape {
    Object,
    Timestamp,
    Duration,
    /// As its only field: wrappers, `Struct` and `ListValue`.
    Wrapper,
    /// As the field that is set: `Value`.
    AnyJson,
}

pub(super) fn shape(message: &MessageDescriptor) -> ProtobufShape {
    // These files are always the built-in ones, so their fields are known.
    match (message.parent_file().name(), message.name()) {
        ("google/protobuf/timestamp.proto", _) => ProtobufShape::Timestamp,
        ("google/protobuf/duration.proto", _) => ProtobufShape::Duration,
        ("google/protobuf/struct.proto", "Value") => ProtobufShape::AnyJson,
        ("google/protobuf/wrappers.proto" | "google/protobuf/struct.proto", _) => {
            ProtobufShape::Wrapper
        }
        _ => ProtobufShape::Object,
    }
}

pub(super) fn is_null(kind: &Kind) -> bool {
    kind.as_enum().is_some_and(|declared| declared.full_name() == "google.protobuf.NullValue")
}

/// The wire type of one value of a field.
pub(super) fn wire_type(field: &FieldDescriptor) -> WireType {
    if field.is_group() { WireType::StartGroup } else { field.kind().wire_type() }
}

/// Takes the message indexes from the payload, and returns the message that they name.
pub(super) fn take_indexes(
    file: &FileDescriptor,
    payload: &mut &[u8],
) -> SchemaResult<MessageDescriptor> {
    let mut take = || {
        let number = take_varint(payload).ok().map(unzigzag);
        let number = number.and_then(|number| usize::try_from(number).ok());
        number.ok_or_else(|| SchemaError::new("the record does not begin with message indexes"))
    };
    let missing = |scope: &str, index| {
        SchemaError::new(format!("{scope} has no message with the record's index {index}"))
    };
    let count = take()?;
    let first = if count == 0 { 0 } else { take()? };
    let mut message = file.messages().nth(first).ok_or_else(|| missing("the schema", first))?;
    for _ in 1..count {
        let index = take()?;
        // No record is a map's entry, so a client that names one has not counted them.
        let is_declared = |nested: &MessageDescriptor| !nested.is_map_entry();
        let nested = message.child_messages().nth(index).filter(is_declared);
        let nested = nested.or_else(|| message.child_messages().filter(is_declared).nth(index));
        message = nested.ok_or_else(|| missing(message.full_name(), index))?;
    }
    Ok(message)
}

pub(super) fn indexes(message: &MessageDescriptor) -> Vec<u8> {
    // The path has a field number of the descriptor before each index.
    let indexes: Vec<_> = message.path().iter().skip(1).step_by(2).copied().collect();
    if indexes == [0] {
        return vec![0];
    }
    let mut bytes = Vec::new();
    encode_varint(2 * indexes.len() as u64, &mut bytes);
    indexes.into_iter().for_each(|index| encode_varint(zigzag(index.into()), &mut bytes));
    bytes
}

/// The message with a full name, a name within the package or a last part; else the first.
pub(super) fn named_message(
    file: &FileDescriptor,
    name: Option<&str>,
) -> SchemaResult<MessageDescriptor> {
    let Some(name) = name else {
        return file.messages().next().ok_or_else(|| SchemaError::new("the schema has no message"));
    };
    let all = file.parent_pool().all_messages();
    let all: Vec<_> = all.filter(|own| own.parent_file() == *file && !own.is_map_entry()).collect();
    let full = all.iter().find(|own| own.full_name() == name.trim_start_matches('.'));
    let exact = full.or_else(|| all.iter().find(|own| local_name(own) == name));
    let short: Vec<_> = all.iter().filter(|own| own.name() == name).collect();
    let (problem, choices) = match (exact, short.as_slice()) {
        (Some(message), _) | (None, &[message]) => return Ok(message.clone()),
        (None, []) => ("no message", all.iter().collect()),
        (None, _) => ("several messages", short),
    };
    let choices: Vec<_> = choices.iter().take(20).map(|own| own.full_name()).collect();
    let choices = choices.join(", ");
    Err(SchemaError::new(format!("the schema has {problem} named {name}; it has: {choices}")))
}
