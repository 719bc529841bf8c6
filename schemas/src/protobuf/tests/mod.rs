//! Tests of Protobuf schemas. Each `.base64` file is protoc's descriptor of the `.proto` beside it.

mod compatibility;
mod forms;
mod hostile;
mod records;

use super::ProtobufSchema;
use crate::model::Referenced;

const ORDER: &str = include_str!("order.proto");
const LEGACY: &str = include_str!("legacy.proto");
const ORDER_DESCRIPTOR: &str = include_str!("order.base64");
const LEGACY_DESCRIPTOR: &str = include_str!("legacy.base64");

fn proto3(body: &str) -> String {
    format!("syntax = \"proto3\";\n{body}")
}

fn schema(text: &str) -> ProtobufSchema {
    importing(text, &[])
}

fn importing(text: &str, references: &[(&str, &str)]) -> ProtobufSchema {
    ProtobufSchema::parse(text, &referenced(references)).unwrap()
}

fn referenced<'a>(references: &[(&'a str, &'a str)]) -> Vec<Referenced<'a>> {
    references.iter().map(|&(name, text)| Referenced { name, text }).collect()
}

#[track_caller]
fn assert_refused<T>(result: crate::model::SchemaResult<T>, cause: &str) {
    let Err(error) = result else { panic!("accepted, instead of: {cause}") };
    assert!(error.to_string().contains(cause), "`{error:.400}` lacks `{cause}`");
}
