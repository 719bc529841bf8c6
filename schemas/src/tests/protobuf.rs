//! Draws Protobuf schemas with every type in every position, and records of them.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use prost::Message as _;
use prost_reflect::{DescriptorPool, DynamicMessage, Kind, MessageDescriptor, Value};

use super::*;
use crate::SchemaType;

const KEY_TYPES: [&str; 12] = [
    "int32", "int64", "uint32", "uint64", "sint32", "sint64", "fixed32", "fixed64", "sfixed32",
    "sfixed64", "bool", "string",
];
const OTHER_TYPES: [&str; 5] = ["float", "double", "bytes", "E", "M"];
const GOOGLE_TYPES: [&str; 11] = [
    "Timestamp",
    "Duration",
    "Struct",
    "Value",
    "Value",
    "ListValue",
    "NullValue",
    "Any",
    "DoubleValue",
    "BytesValue",
    "UInt64Value",
];

fn draw_schema(random: &mut StdRng) -> String {
    let syntax = random.random_range(2..4);
    let mut body = String::new();
    for number in 1..9 {
        let key = pick(random, &KEY_TYPES);
        let google = format!("google.protobuf.{}", pick(random, &GOOGLE_TYPES));
        let kinds = [pick(random, &KEY_TYPES), pick(random, &OTHER_TYPES), &google];
        let kind = pick(random, &kinds);
        let label = pick(random, &["optional", "repeated"]);
        let field = format!("f_{number} = {number};");
        body += &match (random.random_range(0..6), syntax) {
            (0, _) => format!("map<{key}, {kind}> {field}"),
            (1, _) => format!("oneof o{number} {{ {kind} {field} {kind} g{number} = 2{number}; }}"),
            (2, 2) => format!("extend M {{ {label} {kind} e{number} = 10{number}; }}"),
            (3, 2) => format!("{label} group G{number} = {number} {{ optional {kind} {field} }}"),
            (2 | 3, _) => format!("{kind} {field}"),
            _ => format!("{label} {kind} {field}"),
        };
    }
    let imports = ["any", "duration", "timestamp", "struct", "wrappers"];
    let imports = imports.map(|name| format!("import 'google/protobuf/{name}.proto';")).concat();
    let range = if syntax == 2 { "extensions 100 to 199;" } else { "" };
    format!(
        "syntax = 'proto{syntax}'; package p; {imports} message First {{}} \
         message M {{ {body} {range} }} enum E {{ A = 0; B = 1; }}"
    )
}

fn draw_value(random: &mut StdRng, kind: &Kind, depth: usize) -> Value {
    match kind {
        Kind::Double => Value::F64(double(random)),
        Kind::Float => Value::F32(float(random)),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => Value::I32(int(random)),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => Value::I64(long(random)),
        Kind::Uint32 | Kind::Fixed32 => Value::U32(int(random).cast_unsigned()),
        Kind::Uint64 | Kind::Fixed64 => Value::U64(long(random).cast_unsigned()),
        Kind::Bool => Value::Bool(random.random()),
        Kind::String => Value::String(pick(random, &TEXTS).to_owned()),
        Kind::Bytes => Value::Bytes(pick(random, &TEXTS).into()),
        Kind::Enum(declared) if declared.name() == "NullValue" => Value::EnumNumber(0),
        Kind::Enum(_) => Value::EnumNumber(random.random_range(-1..3)),
        Kind::Message(message) => Value::Message(draw_message(random, message, depth - 1)),
    }
}

fn draw_field(random: &mut StdRng, kind: &Kind, is_list: bool, depth: usize) -> Value {
    let mut draw = |kind: &Kind| draw_value(random, kind, depth);
    match kind.as_message().filter(|message| message.is_map_entry()) {
        // The library writes several entries in no fixed order.
        Some(entry) => {
            let key = draw(&entry.map_entry_key_field().kind()).into_map_key().unwrap();
            Value::Map([(key, draw(&entry.map_entry_value_field().kind()))].into())
        }
        None if is_list => Value::List(vec![draw(kind), draw(kind)]),
        None => draw(kind),
    }
}

fn draw_message(random: &mut StdRng, message: &MessageDescriptor, depth: usize) -> DynamicMessage {
    let mut drawn = DynamicMessage::new(message.clone());
    let chance = if message.name() == "Value" { 0.3 } else { 0.7 };
    for field in message.fields() {
        if depth > 0 && random.random_bool(chance) {
            drawn.set_field(&field, draw_field(random, &field.kind(), field.is_list(), depth));
        }
    }
    for field in message.extensions().filter(|_| depth > 0) {
        drawn.set_extension(&field, draw_field(random, &field.kind(), field.is_list(), depth));
    }
    drawn
}

#[test]
fn decoding_and_encoding_keeps_every_value_of_protobuf() {
    const SECOND_MESSAGE: &[u8] = &[2, 2];
    for mut random in seeds(200) {
        let text = draw_schema(&mut random);
        let schema = Schema::parse(SchemaType::Protobuf, &text, &[]).unwrap();
        let file = BASE64_STANDARD.decode(schema.protobuf_form(true).unwrap()).unwrap();
        let mut pool = DescriptorPool::global();
        pool.decode_file_descriptor_proto(&file[..]).unwrap();
        let message = pool.get_message_by_name("p.M").unwrap();
        // A value has several forms, as with a default in a map, so the library writes it again.
        let normal = |payload: &[u8]| {
            let bytes = payload.strip_prefix(SECOND_MESSAGE).unwrap();
            let read = DynamicMessage::decode(message.clone(), bytes).unwrap();
            [SECOND_MESSAGE, &read.encode_to_vec()].concat()
        };
        for _ in 0..30 {
            let drawn = draw_message(&mut random, &message, 4).encode_to_vec();
            let payload = [SECOND_MESSAGE, &drawn].concat();
            assert_eq!(change_of(&schema, &payload, normal), None, "{text}");
        }
    }
}

#[test]
fn a_mask_hides_extensions_whose_names_its_paths_would_miss() {
    let text = "message M { extensions 1; } extend M { optional string iban = 1; }";
    let schema = Schema::parse(SchemaType::Protobuf, text, &[]).unwrap();
    assert_eq!(schema.decode(b"\0\x0a\x02DE").unwrap(), r#"{"[iban]":"DE"}"#);
    let options = DecodeOptions { hides_bytes: true, ..DecodeOptions::default() };
    assert_eq!(schema.decode_with(b"\0\x0a\x02DE", options).unwrap().json, r#"{"[iban]":"••••"}"#);
}
