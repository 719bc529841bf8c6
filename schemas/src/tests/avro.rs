//! Draws Avro schemas whose unions overlap, and records of them.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::*;
use crate::SchemaType;

fn draw_type(random: &mut StdRng, depth: usize) -> Value {
    if depth == 0 || random.random_bool(0.3) {
        return draw_branch(random, depth);
    }
    let mut labels = BTreeSet::new();
    let all = (0..random.random_range(1..7)).map(|_| draw_branch(random, depth));
    all.filter(|own| labels.insert(own.get("name").unwrap_or(&own["type"]).to_string())).collect()
}

fn draw_branch(random: &mut StdRng, depth: usize) -> Value {
    let name = format!("n{}.T{}", random.random::<u64>(), random.random_range(0..2));
    let plain = ["null", "boolean", "int", "long", "float", "double", "bytes", "string"];
    match random.random_range(0..if depth == 0 { 13 } else { 21 }) {
        index @ 0..8 => json!({"type": plain[index]}),
        8 => json!({"type": "enum", "name": name, "symbols": ["A", "NaN", "AAAA"]}),
        9 => json!({"type": "fixed", "name": name, "size": random.random_range(0..4)}),
        10 => json!({"type": "fixed", "name": name, "size": 16, "logicalType": "uuid"}),
        11 => json!({"type": "bytes", "logicalType": "decimal", "precision": 30, "scale": 2}),
        12 => json!({"type": "long", "logicalType": "timestamp-millis"}),
        13..15 => json!({"type": "array", "items": draw_type(random, depth - 1)}),
        15..17 => json!({"type": "map", "values": draw_type(random, depth - 1)}),
        _ => {
            let names = &["a", "int"][..random.random_range(0..3)];
            let field = |name| json!({"name": name, "type": draw_type(random, depth - 1)});
            json!({"type": "record", "name": name, "fields": Value::from_iter(names.iter().map(field))})
        }
    }
}

fn put_long(out: &mut Vec<u8>, number: impl TryInto<i64>) {
    let number: i64 = number.try_into().ok().unwrap();
    prost::encoding::encode_varint(((number << 1) ^ (number >> 63)).cast_unsigned(), out);
}

fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_long(out, bytes.len());
    out.extend(bytes);
}

fn draw_value(random: &mut StdRng, schema: &Value, out: &mut Vec<u8>) {
    if let Some(branches) = schema.as_array() {
        let index = random.random_range(0..branches.len());
        put_long(out, index);
        return draw_value(random, &branches[index], out);
    }
    match schema["type"].as_str().unwrap() {
        "null" => {}
        "boolean" => out.push(random.random_range(0..2)),
        "int" => put_long(out, int(random)),
        "long" => put_long(out, long(random)),
        "float" => out.extend(float(random).to_le_bytes()),
        "double" => out.extend(double(random).to_le_bytes()),
        // No byte only repeats the sign, so a decimal has its shortest form.
        "bytes" => {
            let bytes = (0..random.random_range(1..12)).map(|_| random.random_range(1..255));
            put_bytes(out, &Vec::from_iter(bytes));
        }
        "string" => put_bytes(out, pick(random, &TEXTS).as_bytes()),
        "enum" => put_long(out, random.random_range(0..3)),
        "fixed" => out.extend((0..schema["size"].as_u64().unwrap()).map(|_| random.random::<u8>())),
        "record" => {
            for field in schema["fields"].as_array().unwrap() {
                draw_value(random, &field["type"], out);
            }
        }
        collection => {
            let keys = keys(random);
            put_long(out, keys.len());
            for key in &keys {
                if collection == "map" {
                    put_bytes(out, key.as_bytes());
                }
                draw_value(random, schema.get("items").unwrap_or(&schema["values"]), out);
            }
            out.extend(keys.first().map(|_| 0));
        }
    }
}

fn first_change(schemas: u64) -> Option<String> {
    seeds(schemas).find_map(|mut random| {
        let drawn = draw_type(&mut random, 3);
        let schema = Schema::parse(SchemaType::Avro, &drawn.to_string(), &[]).unwrap();
        (0..30).find_map(|_| {
            let mut payload = Vec::new();
            draw_value(&mut random, &drawn, &mut payload);
            change_of(&schema, &payload, <[u8]>::to_vec).map(|change| format!("{drawn}: {change}"))
        })
    })
}

#[test]
fn decoding_and_encoding_keeps_every_value_of_avro() {
    assert_eq!(first_change(1_000), None);
}
