//! Has what decoding and encoding share: message indexes, bounds, errors and Google's types.

use prost_reflect::{
    ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, Syntax,
};

use super::field::local_name;
use super::wire::{WireType, encode_varint, take_varint, unzigzag, zigzag};
use crate::model::{MAX_DEPTH, MAX_RECORD_BYTES, MapEntries, SchemaError, SchemaResult};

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

/// The branch of a `Value` whose number JSON can show only as a string.
pub(super) const NUMBER_BRANCH: &str = "number_value";
/// The branch of a `Value` in which no field is set. It shows as null.
pub(super) const UNSET_BRANCH: &str = "unset";

/// How the values of a field or an extension lie in a record.
pub(super) struct FieldLayout {
    pub(super) number: u32,
    pub(super) kind: Kind,
    /// The wire type of one value.
    pub(super) wire: WireType,
    pub(super) is_map: bool,
    pub(super) is_list: bool,
    pub(super) is_packed: bool,
    pub(super) has_presence: bool,
}

/// The library's two descriptors have the same methods, but no common trait.
macro_rules! layout_from {
    ($($descriptor:ty),*) => {$(
        impl From<&$descriptor> for FieldLayout {
            fn from(field: &$descriptor) -> Self {
                let kind = field.kind();
                // The library's own answer misses the option when it comes from text.
                let options = field.field_descriptor_proto().options.as_ref();
                let is_packed = field.is_list()
                    && kind.wire_type() != WireType::LengthDelimited
                    && options
                        .and_then(|set| set.packed)
                        .unwrap_or_else(|| field.parent_file().syntax() == Syntax::Proto3);
                Self {
                    number: field.number(),
                    wire: if field.is_group() { WireType::StartGroup } else { kind.wire_type() },
                    kind,
                    is_map: field.is_map(),
                    is_list: field.is_list(),
                    is_packed,
                    has_presence: field.supports_presence(),
                }
            }
        }
    )*};
}

layout_from!(FieldDescriptor, ExtensionDescriptor);

/// Takes the message indexes from the payload, and returns the message that they name. Unless
/// `entries` is known, it also returns another one that they name without the entries of maps.
pub(super) fn take_indexes(
    file: &FileDescriptor,
    payload: &mut &[u8],
    entries: Option<MapEntries>,
) -> SchemaResult<(MessageDescriptor, Option<MessageDescriptor>)> {
    let mut start = *payload;
    let message = named_by_indexes(file, payload, entries.unwrap_or(MapEntries::Counted))?;
    let may_differ = entries.is_none() && message.parent_message().is_some();
    let other = may_differ.then(|| named_by_indexes(file, &mut start, MapEntries::Skipped));
    let other = other.and_then(Result::ok).filter(|other| *other != message);
    Ok((message, other))
}

fn named_by_indexes(
    file: &FileDescriptor,
    payload: &mut &[u8],
    entries: MapEntries,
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
        let nested = nested.filter(|_| entries == MapEntries::Counted);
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
