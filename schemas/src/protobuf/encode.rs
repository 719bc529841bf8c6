//! Turns JSON into a record. It reads one level at a time, so numbers keep every digit.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use base64::Engine;
use prost::Message;
use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};
use prost_types::{Duration, Timestamp};
use serde_json::value::RawValue;

use super::field::{oneof, type_name};
use super::record::{
    FieldLayout, NUMBER_BRANCH, ProtobufBudget, ProtobufFault, ProtobufShape, RecordResult,
    UNSET_BRANCH, indexes, is_null, named_message, shape, too_large,
};
use super::similar_names::{camel_case, declared_name};
use super::source::LENIENT_BASE64;
use super::wire::{WireType, encode_varint, put_field, zigzag};
use crate::branches::{GivenBranches, NOT_FINITE};
use crate::model::{MAX_RECORD_BYTES, SchemaError, SchemaResult};

pub(super) fn encode(
    file: &FileDescriptor,
    json: &str,
    name: Option<&str>,
    names: GivenBranches<'_>,
) -> SchemaResult<Vec<u8>> {
    let message = named_message(file, name)?;
    if json.len() > MAX_RECORD_BYTES {
        return Err(SchemaError::new(too_large()));
    }
    let json: &RawValue = serde_json::from_str(json)
        .map_err(|error| SchemaError::new(format!("the record is not JSON: {error}")))?;
    let bytes = ProtobufEncoder::default().message(&message, json.get(), names);
    Ok([indexes(&message), bytes.map_err(|fault| fault.in_record(&message))?].concat())
}

#[derive(Default)]
struct ProtobufEncoder {
    budget: ProtobufBudget,
}

impl ProtobufEncoder {
    fn message(
        &mut self,
        message: &MessageDescriptor,
        json: &str,
        names: GivenBranches<'_>,
    ) -> RecordResult<Vec<u8>> {
        self.budget.enter(message)?;
        let mut bytes = Vec::new();
        let only = match (shape(message), json.as_bytes().first()) {
            (ProtobufShape::Timestamp, Some(b'"')) => {
                let time = string(json)?.parse::<Timestamp>();
                let time = time.map_err(|_| expected("a time like 2030-01-31T12:00:00Z", json))?;
                self.budget.leave();
                return Ok(time.encode_to_vec());
            }
            (ProtobufShape::Duration, Some(b'"')) => {
                let time = string(json)?.parse::<Duration>();
                let time = time.map_err(|_| expected("a duration like 1.5s", json))?;
                self.budget.leave();
                return Ok(time.encode_to_vec());
            }
            (ProtobufShape::AnyJson, Some(b'n')) if names.own == Some(UNSET_BRANCH) => {
                self.budget.leave();
                return Ok(bytes);
            }
            (ProtobufShape::AnyJson, _)
                if names.own == Some(NUMBER_BRANCH) && NOT_FINITE.contains(&json) =>
            {
                Some(2)
            }
            (ProtobufShape::Wrapper, _) | (ProtobufShape::AnyJson, Some(b'n')) => Some(1),
            (ProtobufShape::AnyJson, Some(b'"')) => Some(3),
            (ProtobufShape::AnyJson, Some(b't' | b'f')) => Some(4),
            (ProtobufShape::AnyJson, Some(b'{')) => Some(5),
            (ProtobufShape::AnyJson, Some(b'[')) => Some(6),
            (ProtobufShape::AnyJson, _) => Some(2),
            _ => None,
        };
        if let Some(field) = only.and_then(|number| message.get_field(number)) {
            self.field(&(&field).into(), json, names, &mut bytes)?;
        } else {
            for GivenField { name, field, json } in members(message, json)?.into_values() {
                self.field(&field, json, names.under(&name), &mut bytes)
                    .map_err(|fault| fault.in_field(&name))?;
            }
        }
        self.budget.leave();
        Ok(bytes)
    }

    fn field(
        &mut self,
        field: &FieldLayout,
        json: &str,
        names: GivenBranches<'_>,
        out: &mut Vec<u8>,
    ) -> RecordResult {
        let FieldLayout { number, wire, .. } = *field;
        match &field.kind {
            Kind::Message(entry) if field.is_map => {
                for (key, json) in object(json)? {
                    let bytes = self.entry(entry, &key, json.get(), names.under(&key));
                    put_field(out, number, wire, &bytes.map_err(|fault| fault.in_field(&key))?);
                }
            }
            kind if field.is_list => {
                let items = serde_json::from_str::<Vec<&RawValue>>(json);
                let items = items.map_err(|_| expected("an array", json))?;
                let mut packed = Vec::new();
                for (index, item) in items.into_iter().enumerate() {
                    let bytes = self
                        .value(kind, item.get(), names.under(index))
                        .map_err(|why| why.in_item(index))?;
                    if field.is_packed {
                        packed.extend(bytes);
                    } else {
                        put_field(out, number, wire, &bytes);
                    }
                }
                if !packed.is_empty() {
                    put_field(out, number, WireType::LengthDelimited, &packed);
                }
            }
            kind => {
                let bytes = self.value(kind, json, names)?;
                let is_default = match wire {
                    WireType::LengthDelimited => bytes.is_empty(),
                    _ => bytes.iter().all(|byte| *byte == 0),
                };
                if field.has_presence || !is_default {
                    put_field(out, number, wire, &bytes);
                }
            }
        }
        Ok(())
    }

    fn entry(
        &mut self,
        entry: &MessageDescriptor,
        key: &str,
        json: &str,
        names: GivenBranches<'_>,
    ) -> RecordResult<Vec<u8>> {
        let (key_kind, mut bytes) = (entry.map_entry_key_field().kind(), Vec::new());
        let key = match key_kind {
            Kind::String => key.as_bytes().to_vec(),
            _ => scalar(&key_kind, key)?,
        };
        put_field(&mut bytes, 1, key_kind.wire_type(), &key);
        let kind = entry.map_entry_value_field().kind();
        put_field(&mut bytes, 2, kind.wire_type(), &self.value(&kind, json, names)?);
        Ok(bytes)
    }

    fn value(
        &mut self,
        kind: &Kind,
        json: &str,
        names: GivenBranches<'_>,
    ) -> RecordResult<Vec<u8>> {
        match kind {
            Kind::Message(message) => self.message(message, json, names),
            _ => scalar(kind, json),
        }
    }
}

/// A member of an object, with the name that decoding gives it.
struct GivenField<'a> {
    name: String,
    field: FieldLayout,
    json: &'a str,
}

/// Finds an extension by its key in Protobuf's own JSON: its full name in brackets.
fn extension(message: &MessageDescriptor, key: &str) -> Option<FieldLayout> {
    let name = key.strip_prefix('[')?.strip_suffix(']')?;
    let found = message.parent_pool().get_extension_by_name(name)?;
    (found.containing_message() == *message).then(|| (&found).into())
}

/// The fields that an object sets, by number.
fn members<'a>(
    message: &MessageDescriptor,
    json: &'a str,
) -> RecordResult<BTreeMap<u32, GivenField<'a>>> {
    let (mut members, mut oneofs) = (BTreeMap::new(), BTreeMap::new());
    // For a field that has a `json_name` of its own.
    let by_camel_case = LazyCell::new(|| {
        message.fields().map(|field| (camel_case(field.name()), field)).collect::<BTreeMap<_, _>>()
    });
    let by_declared_name = LazyCell::new(|| {
        let each = message.fields().map(|field| (declared_name(field.name()).to_owned(), field));
        BTreeMap::from_iter(each)
    });
    for (name, json) in object(json)? {
        let refuse = |why: &str| Err(ProtobufFault::from(why).in_field(&name));
        let field = message.get_field_by_name(&name);
        let field = field.or_else(|| by_declared_name.get(&name).cloned());
        let field = field.or_else(|| message.get_field_by_json_name(&name));
        let declared = field.or_else(|| by_camel_case.get(&name).cloned());
        let field = declared.as_ref().map(FieldLayout::from);
        let Some(field) = field.or_else(|| extension(message, &name)) else {
            return refuse(&format!("{} has no such field", message.full_name()));
        };
        let kind = &field.kind;
        let takes_null = is_null(kind)
            || kind.as_message().is_some_and(|value| shape(value) == ProtobufShape::AnyJson);
        if json.get() == "null" && (field.is_list || !takes_null) {
            continue;
        }
        if let Some(oneof) = declared.as_ref().and_then(oneof)
            && let Some(other) = oneofs.insert(oneof.name().to_owned(), name.clone())
        {
            return refuse(&format!(
                "{other} is set too, and both are in the oneof {}",
                oneof.name()
            ));
        }
        let name = declared.as_ref().map_or(&*name, |field| declared_name(field.name())).to_owned();
        if members.insert(field.number, GivenField { name, field, json: json.get() }).is_some() {
            return refuse("the field is set under two names");
        }
    }
    let mut required = message.fields().filter(FieldDescriptor::is_required);
    match required.find(|field| !members.contains_key(&field.number())) {
        Some(field) => Err(ProtobufFault::from("the field is required").in_field(field.name())),
        None => Ok(members),
    }
}

fn expected(what: &str, json: &str) -> ProtobufFault {
    format!("expected {what}, but found {json:.60}").into()
}

fn object(json: &str) -> RecordResult<BTreeMap<String, &RawValue>> {
    serde_json::from_str(json).map_err(|_| expected("an object", json))
}

fn string(json: &str) -> RecordResult<String> {
    serde_json::from_str(json).map_err(|_| expected("a string", json))
}

fn scalar(kind: &Kind, json: &str) -> RecordResult<Vec<u8>> {
    // Protobuf's own JSON has some numbers in quotes.
    let bare = json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')).unwrap_or(json);
    let is_infinity = bare.ends_with("Infinity");
    let bytes = match kind {
        Kind::String => Some(string(json)?.into_bytes()),
        Kind::Bytes => {
            let standard = string(json)?.replace('-', "+").replace('_', "/");
            Some(LENIENT_BASE64.decode(standard).map_err(|_| expected("base64", json))?)
        }
        Kind::Bool => json.parse::<bool>().ok().map(|flag| vec![u8::from(flag)]),
        Kind::Float => {
            let number = bare.parse::<f32>().ok().filter(|own| own.is_infinite() == is_infinity);
            number.map(|number| number.to_le_bytes().to_vec())
        }
        Kind::Double => {
            let number = bare.parse::<f64>().ok().filter(|own| own.is_infinite() == is_infinity);
            number.map(|number| number.to_le_bytes().to_vec())
        }
        _ if json == "null" && is_null(kind) => Some(vec![0]),
        Kind::Enum(declared) => {
            let named = declared.get_value_by_name(bare).filter(|_| bare != json);
            let number = named.map(|value| value.number().into()).or_else(|| whole(bare));
            number.and_then(|number| integer(&Kind::Int32, number))
        }
        _ => whole(bare).and_then(|number| integer(kind, number)),
    };
    bytes.ok_or_else(|| {
        expected(&format!("a value of {}", type_name(kind).trim_start_matches('.')), json)
    })
}

/// Also takes `1.0` and `1e3`, as far as they are exact.
#[allow(clippy::cast_possible_truncation, reason = "the number is whole and small")]
fn whole(text: &str) -> Option<i128> {
    let is_exact = |number: &f64| number.fract() == 0.0 && number.abs() < 2_f64.powi(53);
    text.parse().ok().or_else(|| text.parse().ok().filter(is_exact).map(|number| number as i128))
}

/// `None` if the number is out of the type's range.
fn integer(kind: &Kind, number: i128) -> Option<Vec<u8>> {
    let bits = match kind {
        Kind::Int32 | Kind::Sfixed32 => i64::from(i32::try_from(number).ok()?).cast_unsigned(),
        Kind::Int64 | Kind::Sfixed64 => i64::try_from(number).ok()?.cast_unsigned(),
        Kind::Sint32 => zigzag(i32::try_from(number).ok()?.into()),
        Kind::Sint64 => zigzag(number.try_into().ok()?),
        Kind::Uint32 | Kind::Fixed32 => u32::try_from(number).ok()?.into(),
        _ => u64::try_from(number).ok()?,
    };
    let mut bytes = Vec::new();
    match kind.wire_type() {
        WireType::ThirtyTwoBit => bytes.extend(&bits.to_le_bytes()[..4]),
        WireType::SixtyFourBit => bytes.extend(bits.to_le_bytes()),
        _ => encode_varint(bits, &mut bytes),
    }
    Some(bytes)
}
