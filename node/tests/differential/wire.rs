//! Turns JSON into the bytes of a message and back, by Kafka's own schemas. It shares no code with
//! the listener, so it also notices an answer that is encoded wrongly.

use bytes::{Buf as _, BufMut as _, Bytes};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use crate::batches;
use crate::schema::{Schema, SchemaField, schema, with_defaults};

/// The encoding of one version of a message.
#[derive(Debug, Clone, Copy)]
pub(crate) struct WireFormat {
    fields: &'static [SchemaField],
    version: i16,
    /// Whether lengths are varints and structs end with tagged fields.
    pub(crate) is_flexible: bool,
}

impl WireFormat {
    pub(crate) fn of(schema: &'static Schema, version: i16) -> Self {
        Self { fields: &schema.fields, version, is_flexible: schema.flexible_versions.has(version) }
    }

    pub(crate) fn encode(self, message: &Value) -> Vec<u8> {
        let mut out = Vec::new();
        self.put_struct(&mut out, self.fields, &with_defaults(self.fields, message));
        out
    }

    /// Returns `None` if the bytes end too early.
    pub(crate) fn decode(self, bytes: &mut Bytes) -> Option<Value> {
        self.take_struct(bytes, self.fields)
    }

    fn put_struct(self, out: &mut Vec<u8>, fields: &[SchemaField], value: &Value) {
        let mut tagged = Vec::new();
        for field in fields.iter().filter(|field| field.versions.has(self.version)) {
            let value = &value[&field.name];
            match field.tag {
                None => self.put(out, field, &field.kind, value),
                Some(_) if *value == field.default_value() => {}
                Some(tag) => {
                    let mut bytes = Vec::new();
                    self.put(&mut bytes, field, &field.kind, value);
                    tagged.push((tag, bytes));
                }
            }
        }
        if self.is_flexible {
            put_unsigned(out, tagged.len());
            for (tag, bytes) in tagged {
                put_unsigned(out, tag);
                put_unsigned(out, bytes.len());
                out.extend(bytes);
            }
        }
    }

    fn put(self, out: &mut Vec<u8>, field: &SchemaField, kind: &str, value: &Value) {
        match kind {
            _ if kind.starts_with("[]") => {
                self.put_length(out, kind, value.as_array().map(Vec::len));
                for element in value.as_array().into_iter().flatten() {
                    self.put(out, field, field.element(), element);
                }
            }
            "string" | "bytes" | "records" => {
                let bytes = match value {
                    Value::Null => None,
                    Value::String(text) => Some(not_quite_utf_8(text)),
                    _ if kind == "records" => Some(batches::encode(value)),
                    _ => Some(encode_embedded(&field.name, value)),
                };
                self.put_length(out, kind, bytes.as_ref().map(Vec::len));
                out.extend(bytes.unwrap_or_default());
            }
            "bool" => out.push(value.as_bool().unwrap().into()),
            "float64" => out.put_f64(value.as_f64().unwrap()),
            "uuid" => out.extend(Uuid::parse_str(value.as_str().unwrap()).unwrap().as_bytes()),
            _ if field.fields.is_empty() => {
                let number = value.as_i64().unwrap_or_else(|| panic!("{}: {value}", field.name));
                out.put_int(number, width(kind));
            }
            _ if value.is_null() => out.put_i8(-1),
            _ => {
                if self.has_null_marker(field) {
                    out.put_i8(1);
                }
                self.put_struct(out, &field.fields, value);
            }
        }
    }

    fn put_length(self, out: &mut Vec<u8>, kind: &str, length: Option<usize>) {
        if self.is_flexible {
            put_unsigned(out, length.map_or(0, |length| length + 1));
        } else {
            out.put_int(length.map_or(-1, |length| length.try_into().unwrap()), width(kind));
        }
    }

    fn has_null_marker(self, field: &SchemaField) -> bool {
        !field.is_array() && field.nullable_versions.has(self.version)
    }

    fn take_struct(self, bytes: &mut Bytes, fields: &[SchemaField]) -> Option<Value> {
        let mut all = Map::new();
        for field in fields.iter().filter(|field| field.versions.has(self.version)) {
            let value = match field.tag {
                None => self.take(bytes, field, &field.kind)?,
                Some(_) => field.default_value(),
            };
            all.insert(field.name.clone(), value);
        }
        for _ in 0..if self.is_flexible { take_unsigned(bytes)? } else { 0 } {
            let (tag, length) = (take_unsigned(bytes)?, take_unsigned(bytes)?);
            let mut content = take_bytes(bytes, length)?;
            let field = fields.iter().find(|field| field.tag == Some(tag))?;
            all.insert(field.name.clone(), self.take(&mut content, field, &field.kind)?);
        }
        Some(all.into())
    }

    fn take(self, bytes: &mut Bytes, field: &SchemaField, kind: &str) -> Option<Value> {
        if kind.starts_with("[]") || matches!(kind, "string" | "bytes" | "records") {
            let length = match self.is_flexible {
                true => take_unsigned(bytes)?.checked_sub(1),
                false => usize::try_from(take_int(bytes, kind)?).ok(),
            };
            return match (kind, length) {
                // Kafka's clients cannot read a null that the schema does not allow.
                (_, None) => field.nullable_versions.has(self.version).then_some(Value::Null),
                ("string", Some(length)) => Some(text(&take_bytes(bytes, length)?)),
                ("records", Some(length)) => Some(batches::decode(take_bytes(bytes, length)?)),
                ("bytes", Some(length)) => {
                    let content = take_bytes(bytes, length)?;
                    Some(decode_embedded(&field.name, content.clone()).unwrap_or(text(&content)))
                }
                (_, Some(count)) => {
                    (0..count).map(|_| self.take(bytes, field, field.element())).collect()
                }
            };
        }
        match kind {
            "bool" => Some(json!(bytes.try_get_u8().ok()? != 0)),
            "uint16" => Some(json!(bytes.try_get_u16().ok()?)),
            "float64" => Some(json!(bytes.try_get_f64().ok()?)),
            "uuid" => Some(json!(Uuid::from_u128(bytes.try_get_u128().ok()?).to_string())),
            _ if field.fields.is_empty() => take_int(bytes, kind).map(Value::from),
            _ if self.has_null_marker(field) && bytes.try_get_i8().ok()? < 0 => Some(Value::Null),
            _ => self.take_struct(bytes, &field.fields),
        }
    }
}

/// The bytes of a number, or of the length in front of anything else.
fn width(kind: &str) -> usize {
    match kind {
        "int8" => 1,
        "int16" | "string" => 2,
        "int64" => 8,
        _ => 4,
    }
}

/// The schema of the consumer protocol's message in a field of bytes.
fn embedded_schema(field: &str) -> &'static Schema {
    let message = if field.ends_with("Assignment") { "Assignment" } else { "Subscription" };
    schema(&format!("ConsumerProtocol{message}"))
}

/// Encodes a subscription or an assignment. It says that it has `Version`, and is written in
/// `WrittenAs`, by default the same.
fn encode_embedded(field: &str, value: &Value) -> Vec<u8> {
    let mut message = value.as_object().unwrap().clone();
    let mut version = |name| message.remove(name).map(|it| serde_json::from_value(it).unwrap());
    let said: i16 = version("Version").unwrap_or(0);
    let format = WireFormat::of(embedded_schema(field), version("WrittenAs").unwrap_or(said));
    [said.to_be_bytes().to_vec(), format.encode(&message.into())].concat()
}

/// Decodes the fields that every version has.
fn decode_embedded(field: &str, mut bytes: Bytes) -> Option<Value> {
    bytes.try_get_i16().ok()?;
    WireFormat::of(embedded_schema(field), 0).decode(&mut bytes)
}

/// Writes the replacement character as a byte that UTF-8 does not have.
fn not_quite_utf_8(text: &str) -> Vec<u8> {
    text.split(char::REPLACEMENT_CHARACTER).map(str::as_bytes).collect::<Vec<_>>().join(&0xff)
}

pub(crate) fn text(bytes: &[u8]) -> Value {
    json!(String::from_utf8_lossy(bytes))
}

fn take_int(bytes: &mut Bytes, kind: &str) -> Option<i64> {
    let unused = 64 - 8 * width(kind);
    Some((bytes.try_get_uint(width(kind)).ok()? << unused).cast_signed() >> unused)
}

fn take_bytes(bytes: &mut Bytes, length: usize) -> Option<Bytes> {
    (length <= bytes.len()).then(|| bytes.split_to(length))
}

fn put_unsigned(out: &mut Vec<u8>, number: usize) {
    prost::encoding::encode_varint(number as u64, out);
}

fn take_unsigned(bytes: &mut Bytes) -> Option<usize> {
    prost::encoding::decode_varint(bytes).ok()?.try_into().ok()
}
