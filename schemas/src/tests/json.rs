//! Draws JSON with numbers that no float holds, and with keys in any order.

use super::*;
use crate::SchemaType;

const SCHEMA: &str = r##"{"items":{"$ref":"#"},"additionalProperties":{"$ref":"#"},
    "properties":{"absent":{"default":1}}}"##;

fn draw_value(random: &mut StdRng, depth: usize) -> String {
    let quoted = |text: &str| serde_json::to_string(text).unwrap();
    match random.random_range(0..if depth == 0 { 4 } else { 8 }) {
        0 => pick(random, &["null", "true", "-0", "1.10", "1E+2", r#""\u00e9 \/""#]).to_owned(),
        1 => long(random).to_string(),
        2 => format!("{}.{}e-7", random.random::<i128>(), random.random::<u64>()),
        3 => quoted(pick(random, &TEXTS)),
        4..6 => {
            let items = keys(random).into_iter().map(|_| draw_value(random, depth - 1));
            format!("[{}]", Vec::from_iter(items).join(","))
        }
        _ => {
            let keys = keys(random).into_iter().map(quoted);
            let members = keys.map(|key| format!("{key}:{}", draw_value(random, depth - 1)));
            format!("{{{}}}", Vec::from_iter(members).join(","))
        }
    }
}

#[test]
fn decoding_and_encoding_keeps_every_value_of_json_schema() {
    let schema = Schema::parse(SchemaType::Json, SCHEMA, &[]).unwrap();
    for mut random in seeds(3_000) {
        assert_eq!(change_of(&schema, draw_value(&mut random, 4).as_bytes(), <[u8]>::to_vec), None);
    }
}
