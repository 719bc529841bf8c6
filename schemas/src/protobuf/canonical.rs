//! Writes the canonical form: schemas that have the same one are the same schema. Its hash is
//! stored, so nothing here may ever change.
//!
//! All is sorted but messages, whose positions are in records, and the values of an enum, whose
//! first is the default. Options go by number, and strings are in hex. The options of a range of
//! extensions do not count, because protoc leaves the standard ones out of generated code.

use std::collections::BTreeSet;

use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FileDescriptor, MessageDescriptor,
    ServiceDescriptor, Syntax, Value,
};

use super::field::{ProtobufField, oneof, type_name};

pub(super) fn canonical(file: &FileDescriptor) -> String {
    whole(file, false)
}

/// Leaves open where the messages of maps and groups stand among the others, because Java prints
/// all fields first. This form is not stored.
pub(super) fn loose_form(file: &FileDescriptor) -> String {
    whole(file, true)
}

fn whole(file: &FileDescriptor, is_loose: bool) -> String {
    let declared = file.file_descriptor_proto();
    let imports = (0..).zip(&declared.dependency).map(|(index, path)| {
        let public = if declared.public_dependency.contains(&index) { " public" } else { "" };
        let weak = if declared.weak_dependency.contains(&index) { " weak" } else { "" };
        format!("import{public}{weak} {};", hex(path.as_bytes()))
    });
    let syntax = if file.syntax() == Syntax::Proto3 { "proto3" } else { "proto2" };
    [
        format!("{syntax} {}{};", file.package_name(), options(&file.options())),
        sorted(imports),
        file.messages().map(|declared| message(&declared, is_loose)).collect(),
        sorted(file.enums().map(|declared| enumeration(&declared))),
        sorted(file.extensions().map(|declared| extension(&declared))),
        sorted(file.services().map(|declared| service(&declared))),
    ]
    .concat()
}

fn sorted(parts: impl Iterator<Item = String>) -> String {
    let mut parts: Vec<_> = parts.collect();
    parts.sort_unstable();
    parts.concat()
}

/// Returns a test of whether a nested message belongs to a map or a group of this one.
fn is_of_field(declared: &MessageDescriptor) -> impl Fn(&MessageDescriptor) -> bool {
    let groups = declared.fields().filter(|field| field.is_group());
    let groups = groups.filter_map(|field| Some(field.kind().as_message()?.name().to_owned()));
    let groups = BTreeSet::from_iter(groups);
    move |nested| nested.is_map_entry() || groups.contains(nested.name())
}

/// Returns whether all maps and groups stand before the other nested messages, at any depth.
pub(super) fn has_fields_first(declared: &MessageDescriptor) -> bool {
    let is_of_field = is_of_field(declared);
    declared.child_messages().is_sorted_by_key(|nested| !is_of_field(&nested))
        && declared.child_messages().all(|nested| has_fields_first(&nested))
}

fn nested_messages(declared: &MessageDescriptor, is_loose: bool) -> String {
    let is_of_field = is_of_field(declared);
    let (of_fields, others): (Vec<_>, Vec<_>) =
        declared.child_messages().partition(|nested| is_loose && is_of_field(nested));
    let written = |nested| message(nested, is_loose);
    sorted(of_fields.iter().map(written)) + &String::from_iter(others.iter().map(written))
}

fn message(declared: &MessageDescriptor, is_loose: bool) -> String {
    if declared.is_map_entry() {
        // It takes a position. Which map it serves depends only on the order of fields.
        return "entry;".to_owned();
    }
    let fields = declared.fields().map(|member| {
        let oneof = oneof(&member).map(|oneof| format!(" in {}", oneof.name()));
        format!("{}{};", field(&ProtobufField::of(&member)), oneof.unwrap_or_default())
    });
    let oneofs = declared.oneofs().filter(|oneof| !oneof.is_synthetic());
    let oneofs =
        oneofs.map(|oneof| format!("oneof {}{};", oneof.name(), options(&oneof.options())));
    let ranges = declared.reserved_ranges().map(|range| (range.start, range.end.wrapping_sub(1)));
    let extended = declared
        .extension_ranges()
        .map(|range| format!("extensions {} to {};", range.start, range.end.wrapping_sub(1)));
    let body = [
        sorted(fields),
        sorted(oneofs),
        reserved(ranges, declared.reserved_names()),
        sorted(extended),
        nested_messages(declared, is_loose),
        sorted(declared.child_enums().map(|nested| enumeration(&nested))),
        sorted(declared.child_extensions().map(|nested| extension(&nested))),
    ];
    format!("message {}{}{{{}}}", declared.name(), options(&declared.options()), body.concat())
}

fn field(field: &ProtobufField<'_>) -> String {
    let kind = match field.entry() {
        Some((key, value)) => format!("map<{},{}>", type_name(&key), type_name(&value)),
        None if field.is_group => format!("group {}", type_name(&field.kind)),
        None => type_name(&field.kind),
    };
    let parts = [
        Some(field.declared.number().to_string()),
        Some(field.label.to_owned()).filter(|label| !label.is_empty()),
        Some(kind),
        Some(field.name().to_owned()),
        field.default.as_ref().map(|default| format!("default {}", value(default))),
        field.json_name.map(|name| format!("json {}", hex(name.as_bytes()))),
    ];
    parts.into_iter().flatten().collect::<Vec<_>>().join(" ") + &options(&field.options)
}

fn extension(declared: &ExtensionDescriptor) -> String {
    let member = field(&ProtobufField::of_extension(declared));
    format!("extend .{} {member};", declared.containing_message().full_name())
}

fn enumeration(declared: &EnumDescriptor) -> String {
    let values = declared.enum_descriptor_proto().value.iter();
    let values: String = values
        .filter_map(|value| declared.get_value_by_name(value.name()))
        .map(|value| format!("{} {}{};", value.number(), value.name(), options(&value.options())))
        .collect();
    let ranges = declared.reserved_ranges().map(|range| range.into_inner());
    let reserved = reserved(ranges, declared.reserved_names());
    format!("enum {}{}{{{values}{reserved}}}", declared.name(), options(&declared.options()))
}

fn reserved<'a, N: std::fmt::Display>(
    ranges: impl Iterator<Item = (N, N)>,
    names: impl Iterator<Item = &'a str>,
) -> String {
    sorted(ranges.map(|(first, last)| format!("reserved {first} to {last};")))
        + &sorted(names.map(|name| format!("reserved {};", hex(name.as_bytes()))))
}

fn service(declared: &ServiceDescriptor) -> String {
    let side = |is_stream, message: MessageDescriptor| {
        format!("({}.{})", if is_stream { "stream " } else { "" }, message.full_name())
    };
    let methods = sorted(declared.methods().map(|method| {
        let input = side(method.is_client_streaming(), method.input());
        let output = side(method.is_server_streaming(), method.output());
        format!("rpc {}{input}{output}{};", method.name(), options(&method.options()))
    }));
    format!("service {}{}{{{methods}}}", declared.name(), options(&declared.options()))
}

/// Leaves out options that no import declares, as the printed text must.
fn options(set: &DynamicMessage) -> String {
    let fields = set.fields().map(|(field, set)| (field.number(), set));
    let extensions = set.extensions().map(|(field, set)| (field.number(), set));
    sorted(fields.chain(extensions).map(|(number, set)| format!("[{number}={}]", value(set))))
}

fn value(set: &Value) -> String {
    match set {
        Value::Bool(flag) => u8::from(*flag).to_string(),
        Value::I32(number) | Value::EnumNumber(number) => number.to_string(),
        Value::I64(number) => number.to_string(),
        Value::U32(number) => number.to_string(),
        Value::U64(number) => number.to_string(),
        Value::F32(number) => float(f64::from(*number)),
        Value::F64(number) => float(*number),
        Value::String(text) => hex(text.as_bytes()),
        Value::Bytes(bytes) => hex(bytes),
        Value::Message(message) => format!("{{{}}}", options(message)),
        Value::List(items) => items.iter().map(|item| value(item) + ",").collect(),
        Value::Map(entries) => sorted(
            entries
                .iter()
                .map(|(key, set)| format!("{}:{},", value(&key.clone().into()), value(set))),
        ),
    }
}

fn float(number: f64) -> String {
    if number.is_nan() { "nan".to_owned() } else { hex(&number.to_be_bytes()) }
}

fn hex(bytes: &[u8]) -> String {
    let digits = bytes.iter().flat_map(|byte| [byte >> 4, byte & 15]);
    let digits = digits.map(|digit| char::from(b"0123456789abcdef"[usize::from(digit)]));
    std::iter::once('x').chain(digits).collect()
}
