//! Turns a record into JSON, straight from its bytes. Fields that the schema lacks are skipped.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost::Message;
use prost_reflect::{
    ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind, MessageDescriptor,
};
use prost_types::{Duration, Timestamp};

use super::field::{declared_fields, type_name};
use super::record::{
    FieldLayout, NUMBER_BRANCH, ProtobufBudget, ProtobufShape, RecordResult, UNSET_BRANCH, is_null,
    shape, take_indexes, too_large,
};
use super::similar_names::declared_name;
use super::wire::{ProtobufWireField, WireType, take_field, take_value, take_varint, unzigzag};
use crate::branches::{FoundBranches, NOT_FINITE};
use crate::model::{
    DecodeOptions, DecodedValue, HIDDEN_BYTES, MAX_RECORD_BYTES, SchemaError, SchemaResult,
};

/// The most values of a record, where a packed list is one. Each takes 24 bytes while it waits.
const MAX_VALUES: usize = 1 << 20;
/// From the year 1 to the year 9999.
const TIMESTAMP_SECONDS: std::ops::Range<i64> = -62_135_596_800..253_402_300_800;

pub(super) fn decode(
    file: &FileDescriptor,
    mut payload: &[u8],
    options: DecodeOptions,
) -> SchemaResult<DecodedValue> {
    let (message, other) = take_indexes(file, &mut payload, options.map_entries)?;
    let other_message = other.map(|other| other.full_name().to_owned());
    let mut decoder = ProtobufDecoder { options, ..ProtobufDecoder::default() };
    let whole = ProtobufWireField { number: 1, wire: WireType::LengthDelimited, bytes: payload };
    decoder.message(&message, &[whole]).map_err(|fault| match &other_message {
        Some(other) => SchemaError::new(format!(
            "{}. It is a {other} if its writer has skipped map entries",
            fault.in_record(&message)
        )),
        None => fault.in_record(&message),
    })?;
    let is_first = file.messages().next().is_some_and(|first| first == message);
    let message = (!is_first).then(|| message.full_name().to_owned());
    Ok(DecodedValue {
        json: decoder.json,
        branches: decoder.found.into_branches(),
        message,
        other_message,
    })
}

#[derive(Default)]
struct ProtobufDecoder {
    json: String,
    budget: ProtobufBudget,
    values: usize,
    options: DecodeOptions,
    found: FoundBranches,
    /// By message and number. The library would search all of a message's for each value.
    extensions: BTreeMap<String, BTreeMap<u32, ExtensionDescriptor>>,
}

impl ProtobufDecoder {
    fn put(&mut self, text: &str) -> RecordResult {
        if self.json.len() + text.len() > MAX_RECORD_BYTES || self.found.is_too_large() {
            return Err(too_large().into());
        }
        self.json.push_str(text);
        Ok(())
    }

    /// Puts a comma, unless an object or an array has just begun.
    fn separate(&mut self) -> RecordResult {
        if self.json.ends_with(['{', '[']) { Ok(()) } else { self.put(",") }
    }

    fn extension(
        &mut self,
        message: &MessageDescriptor,
        number: u32,
    ) -> Option<ExtensionDescriptor> {
        message.extensions().next()?;
        let all = || message.extensions().map(|own| (own.number(), own)).collect();
        let known = self.extensions.entry(message.full_name().to_owned()).or_insert_with(all);
        known.get(&number).cloned()
    }

    /// The values of a message, ordered by field. A message that came in parts is their sum.
    fn split<'a>(
        &mut self,
        message: &MessageDescriptor,
        parts: &[ProtobufWireField<'a>],
    ) -> RecordResult<Vec<ProtobufWireField<'a>>> {
        let mut values = Vec::new();
        // Of each oneof: the field that came last, and where its run of values begins.
        let mut chosen = BTreeMap::new();
        let oneof = |field: FieldDescriptor| field.field_descriptor_proto().oneof_index;
        for mut bytes in parts.iter().map(|part| part.bytes) {
            while !bytes.is_empty() {
                let value = take_field(&mut bytes)?;
                let field = message.get_field(value.number);
                if field.is_none() && self.extension(message, value.number).is_none() {
                    continue;
                }
                self.values += 1;
                if self.values > MAX_VALUES {
                    return Err(format!("the record has more than {MAX_VALUES} values").into());
                }
                if let Some(oneof) = field.and_then(oneof) {
                    let run = chosen.entry(oneof).or_insert((value.number, values.len()));
                    if run.0 != value.number {
                        *run = (value.number, values.len());
                    }
                }
                values.push(value);
            }
        }
        if !chosen.is_empty() {
            let mut positions = 0..;
            values.retain(|value| {
                let run = message.get_field(value.number).and_then(oneof);
                positions.next() >= run.and_then(|oneof| chosen.get(&oneof)).map(|run| run.1)
            });
        }
        values.sort_by_key(|value| value.number);
        Ok(values)
    }

    fn message(
        &mut self,
        message: &MessageDescriptor,
        parts: &[ProtobufWireField<'_>],
    ) -> RecordResult {
        self.budget.enter(message)?;
        let values = self.split(message, parts)?;
        let shape = shape(message);
        let only = match shape {
            ProtobufShape::Wrapper => message.get_field(1),
            ProtobufShape::AnyJson => message.get_field(values.first().map_or(1, |set| set.number)),
            _ => None,
        };
        if let Some(field) = only {
            let start = self.json.len();
            self.field(&(&field).into(), &values)?;
            if shape == ProtobufShape::AnyJson && self.options.names_branches {
                if values.is_empty() {
                    self.found.name(UNSET_BRANCH);
                } else if field.name() == NUMBER_BRANCH && NOT_FINITE.contains(&&self.json[start..])
                {
                    self.found.name(NUMBER_BRANCH);
                }
            }
        } else if let Some(time) = time(shape, parts) {
            self.put(&time)?;
        } else {
            self.object(message, &values)?;
        }
        self.budget.leave();
        Ok(())
    }

    fn object(
        &mut self,
        message: &MessageDescriptor,
        values: &[ProtobufWireField<'_>],
    ) -> RecordResult {
        self.put("{")?;
        for field in declared_fields(message) {
            let values = values_of(field.number(), values);
            if !values.is_empty() || !field.supports_presence() {
                self.member(declared_name(field.name()), &(&field).into(), values)?;
            }
        }
        for values in values.chunk_by(|one, next| one.number == next.number) {
            let Some(extension) = self.extension(message, values[0].number) else { continue };
            let name = format!("[{}]", extension.full_name());
            if self.options.hides_bytes {
                self.key(&name)?;
                self.string(HIDDEN_BYTES)?;
            } else {
                self.member(&name, &(&extension).into(), values)?;
            }
        }
        self.put("}")
    }

    fn key(&mut self, name: &str) -> RecordResult {
        self.separate()?;
        ["\"", name, "\":"].into_iter().try_for_each(|text| self.put(text))
    }

    fn member(
        &mut self,
        name: &str,
        field: &FieldLayout,
        values: &[ProtobufWireField<'_>],
    ) -> RecordResult {
        self.key(name)?;
        let first = self.found.count();
        self.field(field, values).map_err(|fault| fault.in_field(name))?;
        self.found.nest(first, name);
        Ok(())
    }

    fn field(&mut self, field: &FieldLayout, values: &[ProtobufWireField<'_>]) -> RecordResult {
        match &field.kind {
            Kind::Message(entry) if field.is_map => {
                check_wire_types(field, values)?;
                self.map(entry, values)
            }
            _ if field.is_list => self.list(field, values),
            _ => self.single(field, values),
        }
    }

    fn list(&mut self, field: &FieldLayout, values: &[ProtobufWireField<'_>]) -> RecordResult {
        let (wire, mut index) = (field.wire, 0);
        let is_number = !matches!(wire, WireType::LengthDelimited | WireType::StartGroup);
        self.put("[")?;
        let mut item = |value| -> RecordResult {
            self.separate()?;
            let first = self.found.count();
            self.single(field, &[value]).map_err(|fault| fault.in_item(index))?;
            self.found.nest(first, index);
            index += 1;
            Ok(())
        };
        for &value in values {
            if is_number && value.wire == WireType::LengthDelimited {
                let mut packed = value.bytes;
                while !packed.is_empty() {
                    let bytes = take_value(&mut packed, wire)?;
                    item(ProtobufWireField { wire, bytes, ..value })?;
                }
            } else {
                item(value)?;
            }
        }
        self.put("]")
    }

    /// Keys keep their order, and a repeated key has its last value.
    fn map(
        &mut self,
        entry: &MessageDescriptor,
        entries: &[ProtobufWireField<'_>],
    ) -> RecordResult {
        let key_field = FieldLayout::from(&entry.map_entry_key_field());
        let value_field = FieldLayout::from(&entry.map_entry_value_field());
        let (mut latest, mut key_bytes) = (BTreeMap::new(), 0);
        for (position, part) in entries.iter().enumerate() {
            let values = self.split(entry, &[*part])?;
            let mut key = Self::default();
            key.single(&key_field, values_of(key_field.number, &values))?;
            key_bytes += key.json.len();
            if key_bytes > MAX_RECORD_BYTES {
                return Err(too_large().into());
            }
            latest.insert(key.json, (position, values_of(value_field.number, &values).to_vec()));
        }
        let mut latest: Vec<_> = latest.into_iter().collect();
        latest.sort_unstable_by_key(|(_, (position, _))| *position);
        self.put("{")?;
        for (key, (_, values)) in latest {
            self.separate()?;
            let quote = if key.starts_with('"') { "" } else { "\"" };
            [quote, &key, quote, ":"].into_iter().try_for_each(|text| self.put(text))?;
            let first = self.found.count();
            let value = self.single(&value_field, &values);
            value.map_err(|fault| fault.in_field(key.trim_matches('"')))?;
            if self.found.count() > first {
                self.found.nest(first, serde_json::from_str::<String>(&key).unwrap_or(key));
            }
        }
        self.put("}")
    }

    /// Puts one value: the last of a scalar, or else its default.
    fn single(&mut self, field: &FieldLayout, values: &[ProtobufWireField<'_>]) -> RecordResult {
        check_wire_types(field, values)?;
        let bytes = values.last().map_or(&[][..], |value| value.bytes);
        match &field.kind {
            Kind::Message(message) => self.message(message, values),
            _ if bytes.len() > MAX_RECORD_BYTES => Err(too_large().into()),
            Kind::String => self.string(str::from_utf8(bytes).map_err(|_| "it is not UTF-8")?),
            Kind::Bytes if self.options.hides_bytes => self.string(HIDDEN_BYTES),
            Kind::Bytes => self.string(&BASE64_STANDARD.encode(bytes)),
            kind => self.put(&number(kind, bytes)?),
        }
    }

    /// Escapes piece by piece, because that can make a text six times as long.
    fn string(&mut self, mut text: &str) -> RecordResult {
        self.put("\"")?;
        while !text.is_empty() {
            let end = (1 << 16..text.len()).find(|end| text.is_char_boundary(*end));
            let (piece, rest) = text.split_at(end.unwrap_or(text.len()));
            let quoted = serde_json::to_string(piece)?;
            self.put(&quoted[1..quoted.len() - 1])?;
            text = rest;
        }
        self.put("\"")
    }
}

fn values_of<'a, 'b>(
    number: u32,
    values: &'a [ProtobufWireField<'b>],
) -> &'a [ProtobufWireField<'b>] {
    let values = &values[values.partition_point(|value| value.number < number)..];
    &values[..values.partition_point(|value| value.number == number)]
}

fn check_wire_types(field: &FieldLayout, values: &[ProtobufWireField<'_>]) -> RecordResult {
    let wire = field.wire;
    let Some(other) = values.iter().find(|value| value.wire != wire) else { return Ok(()) };
    let kind = type_name(&field.kind);
    Err(format!("the schema has {kind}, but the record has the wire type {:?}", other.wire).into())
}

/// A number, a bool or an enum's value. No bytes are 0.
#[allow(clippy::cast_possible_truncation, reason = "a type of 32 bits reads the low ones")]
fn number(kind: &Kind, mut bytes: &[u8]) -> RecordResult<String> {
    let long = if kind.wire_type() == WireType::Varint && !bytes.is_empty() {
        take_varint(&mut bytes)?
    } else {
        bytes.iter().rev().fold(0, |bits, byte| bits << 8 | u64::from(*byte))
    };
    let short = long as u32;
    Ok(match kind {
        Kind::Bool => (long != 0).to_string(),
        Kind::Int32 | Kind::Sfixed32 => short.cast_signed().to_string(),
        Kind::Int64 | Kind::Sfixed64 => long.cast_signed().to_string(),
        Kind::Uint32 | Kind::Fixed32 => short.to_string(),
        Kind::Sint32 => unzigzag(short.into()).to_string(),
        Kind::Sint64 => unzigzag(long).to_string(),
        Kind::Float => float(&format!("{:?}", f32::from_bits(short))),
        Kind::Double => float(&format!("{:?}", f64::from_bits(long))),
        _ if is_null(kind) => "null".to_owned(),
        Kind::Enum(declared) => match declared.get_value(short.cast_signed()) {
            Some(value) => format!("\"{}\"", value.name()),
            None => short.cast_signed().to_string(),
        },
        _ => long.to_string(),
    })
}

fn float(printed: &str) -> String {
    let json = match printed {
        "NaN" => "\"NaN\"",
        "inf" => "\"Infinity\"",
        "-inf" => "\"-Infinity\"",
        finite => finite,
    };
    json.to_owned()
}

/// A timestamp or a duration as a string. One that is out of range shows its fields instead.
fn time(shape: ProtobufShape, parts: &[ProtobufWireField<'_>]) -> Option<String> {
    if !matches!(shape, ProtobufShape::Timestamp | ProtobufShape::Duration) {
        return None;
    }
    // Both have the same fields.
    let mut time = Timestamp::default();
    parts.iter().try_for_each(|part| time.merge(part.bytes)).ok()?;
    let Timestamp { seconds, nanos } = time;
    if nanos.unsigned_abs() > 999_999_999 {
        None
    } else if shape == ProtobufShape::Timestamp {
        (TIMESTAMP_SECONDS.contains(&seconds) && nanos >= 0).then(|| format!("\"{time}\""))
    } else {
        let is_valid = seconds.unsigned_abs() <= 315_576_000_000
            && seconds.signum() * i64::from(nanos.signum()) >= 0;
        is_valid.then(|| format!("\"{}\"", Duration { seconds, nanos }))
    }
}
