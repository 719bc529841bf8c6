//! Lets a message have fields such as `id` and `_id`. protoc demands only different JSON names, but
//! the library refuses names that differ only in case and underscores. So it gets the later ones
//! with a suffix, which no name can have, and which `declared_name` takes off again.

use std::collections::BTreeSet;

use prost::Message as _;
use prost_types::{DescriptorProto, FieldDescriptorProto, FileDescriptorProto};

use super::wire::{WireType, put_field, take_field};

const SUFFIX: char = '\'';
/// The numbers of fields in a descriptor.
const MESSAGES_OF_FILE: u32 = 4;
const FIELDS_OF_MESSAGE: u32 = 2;
const MESSAGES_OF_MESSAGE: u32 = 3;
const NAME: u32 = 1;
const JSON_NAME: u32 = 10;

/// Returns a field's name as its schema has it.
pub(super) fn declared_name(name: &str) -> &str {
    name.split(SUFFIX).next().unwrap_or(name)
}

/// The JSON name that follows from a field's name.
pub(super) fn camel_case(name: &str) -> String {
    let mut words = declared_name(name).split('_');
    let mut joined = words.next().unwrap_or_default().to_owned();
    for mut letters in words.map(str::chars) {
        joined.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        joined.extend(letters);
    }
    joined
}

fn folded(name: &str) -> String {
    name.replace('_', "").to_ascii_lowercase()
}

pub(super) fn has_similar_names(file: &FileDescriptorProto) -> bool {
    fn in_message(message: &DescriptorProto) -> bool {
        let names = BTreeSet::from_iter(message.field.iter().map(|field| folded(field.name())));
        names.len() < message.field.len() || message.nested_type.iter().any(in_message)
    }
    file.syntax() == "proto3" && file.message_type.iter().any(in_message)
}

/// The names of a message's earlier fields, as they are and folded.
#[derive(Default)]
struct EarlierNames {
    exact: BTreeSet<String>,
    folded: BTreeSet<String>,
}

/// Returns the new name of a field, if it gets one.
type Renaming = fn(&FieldDescriptorProto, &mut EarlierNames) -> Option<String>;

/// Takes and returns an encoded file. Two equal names stay so, and the library refuses them.
pub(super) fn with_suffixes(file: &[u8]) -> Option<Vec<u8>> {
    renamed(file, MESSAGES_OF_FILE, |field, earlier| {
        let name = field.name();
        let is_new = earlier.exact.insert(name.to_owned());
        let is_similar = !earlier.folded.insert(folded(name));
        (is_new && is_similar).then(|| format!("{name}{SUFFIX}{}", field.number()))
    })
}

pub(super) fn without_suffixes(file: &[u8]) -> Option<Vec<u8>> {
    renamed(file, MESSAGES_OF_FILE, |field, _| Some(field.name().split_once(SUFFIX)?.0.to_owned()))
}

/// Copies a file or a message byte by byte, which keeps custom options. Its depth is bounded.
fn renamed(mut scope: &[u8], messages: u32, rename: Renaming) -> Option<Vec<u8>> {
    let (mut copy, mut earlier) = (Vec::new(), EarlierNames::default());
    while !scope.is_empty() {
        let part = take_field(&mut scope).ok()?;
        let changed = match part.number {
            number if number == messages => Some(renamed(part.bytes, MESSAGES_OF_MESSAGE, rename)?),
            FIELDS_OF_MESSAGE if messages == MESSAGES_OF_MESSAGE => {
                let field = FieldDescriptorProto::decode(part.bytes).ok()?;
                rename(&field, &mut earlier).map(|name| with_name(part.bytes, &field, &name))
            }
            _ => None,
        };
        put_field(&mut copy, part.number, part.wire, changed.as_deref().unwrap_or(part.bytes));
    }
    Some(copy)
}

fn with_name(mut encoded: &[u8], field: &FieldDescriptorProto, name: &str) -> Vec<u8> {
    let mut copy = Vec::new();
    put_field(&mut copy, NAME, WireType::LengthDelimited, name.as_bytes());
    if field.json_name.is_none() {
        put_field(&mut copy, JSON_NAME, WireType::LengthDelimited, camel_case(name).as_bytes());
    }
    while let Ok(part) = take_field(&mut encoded) {
        if part.number != NAME {
            put_field(&mut copy, part.number, part.wire, part.bytes);
        }
    }
    copy
}
