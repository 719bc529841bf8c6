//! Compares a reader with a writer: messages by name, and fields by number.

use std::collections::BTreeSet;

use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor, OneofDescriptor};

use super::field::{label, local_name, oneof, type_name};
use super::similar_names::declared_name;
use crate::model::{
    Incompatibility, MAX_DEPTH, MAX_INCOMPATIBILITIES, MAX_STEPS, SchemaError, SchemaResult, Sides,
};

pub(super) fn incompatibilities(
    reader: &FileDescriptor,
    writer: &FileDescriptor,
    sides: Sides<'_>,
) -> SchemaResult<Vec<Incompatibility>> {
    let (pairs, seen, found) = Default::default();
    let mut check = ProtobufCheck { sides, file: writer, pairs, seen, current: None, found };
    if reader.package_name() != writer.package_name() {
        let (read, written) = (reader.package_name(), writer.package_name());
        let both = check.both(&format!("\"{read}\""), &format!("\"{written}\""));
        let why = format!("The package is {both}. Keep the package, or use a new subject.");
        check.report("PACKAGE_CHANGED", "package", why);
    }
    check.messages(reader.package_name(), reader, writer.messages());
    let (mut next, mut steps) = (0, 0);
    while let Some(pair) = check.pairs.get(next) {
        let (reader, writer) = (pair.reader.clone(), pair.writer.clone());
        steps += 1 + reader.fields().len() + writer.fields().len() + writer.child_messages().len();
        if check.found.len() == MAX_INCOMPATIBILITIES {
            break;
        } else if pair.depth > MAX_DEPTH {
            return Err(SchemaError::new(format!("messages nest more than {MAX_DEPTH} deep")));
        } else if steps > MAX_STEPS {
            return Err(SchemaError::new(format!("the check takes more than {MAX_STEPS} steps")));
        }
        check.current = Some(next);
        check.fields(&reader, &writer);
        check.messages(reader.full_name(), &reader.parent_file(), writer.child_messages());
        next += 1;
    }
    Ok(check.found)
}

/// Two messages that must agree.
struct ProtobufPair {
    reader: MessageDescriptor,
    writer: MessageDescriptor,
    /// The pair that leads to an imported message. The schema's own go by their names.
    parent: Option<usize>,
    name: String,
    depth: usize,
}

struct ProtobufCheck<'a> {
    sides: Sides<'a>,
    /// The writer's own file.
    file: &'a FileDescriptor,
    /// In the order of their discovery, so nothing recurses.
    pairs: Vec<ProtobufPair>,
    seen: BTreeSet<(String, String)>,
    current: Option<usize>,
    found: Vec<Incompatibility>,
}

impl ProtobufCheck<'_> {
    fn report(&mut self, rule: &'static str, name: &str, why: String) {
        if self.found.len() < MAX_INCOMPATIBILITIES {
            let pairs = std::iter::successors(self.current, |index| self.pairs[*index].parent);
            let mut names: Vec<_> = pairs.map(|index| self.pairs[index].name.as_str()).collect();
            names.reverse();
            names.push(name);
            let names = Vec::from_iter(names.into_iter().map(declared_name));
            self.found.push(Incompatibility { rule, path: names.join("."), why });
        }
    }

    fn both(&self, read: &str, written: &str) -> String {
        format!("{read} in {}, but {written} in {}", self.sides.reader, self.sides.writer)
    }

    fn compare_later(&mut self, name: &str, reader: MessageDescriptor, writer: MessageDescriptor) {
        if self.seen.insert((reader.full_name().to_owned(), writer.full_name().to_owned())) {
            let parent = self.current.filter(|_| writer.parent_file() != *self.file);
            let name = parent.map_or(local_name(&writer), |_| name).to_owned();
            let depth = parent.map_or(1, |parent| self.pairs[parent].depth + 1);
            self.pairs.push(ProtobufPair { reader, writer, parent, name, depth });
        }
    }

    /// Finds each of the writer's messages in a scope of the reader's file.
    fn messages(
        &mut self,
        scope: &str,
        file: &FileDescriptor,
        written: impl Iterator<Item = MessageDescriptor>,
    ) {
        let Sides { reader, writer } = self.sides;
        for written in written.filter(|message| !message.is_map_entry()) {
            let name = written.name().to_owned();
            let read = file.parent_pool().get_message_by_name(&format!("{scope}.{name}"));
            if let Some(read) = read.filter(|read| read.parent_file() == *file) {
                self.compare_later(&name, read, written);
            } else {
                let why = format!(
                    "The message is in {writer}, but not in {reader}. Declare it in both, even \
                     if it is no longer used."
                );
                self.report("MESSAGE_REMOVED", &name, why);
            }
        }
    }

    fn fields(&mut self, reader: &MessageDescriptor, writer: &MessageDescriptor) {
        let sides = self.sides;
        let required = |field: &FieldDescriptor, has: &str, lacks: &str| {
            format!(
                "Field {} is required in {has}, but is not in {lacks}. Keep a required field, \
                 and make a new one optional.",
                field.number()
            )
        };
        for written in writer.fields() {
            match reader.get_field(written.number()) {
                Some(read) => self.field(read.name(), &read, &written),
                None if written.is_required() => {
                    let why = required(&written, sides.writer, sides.reader);
                    self.report("REQUIRED_FIELD_REMOVED", written.name(), why);
                }
                None => {}
            }
        }
        for read in reader.fields().filter(FieldDescriptor::is_required) {
            if writer.get_field(read.number()).is_none() {
                let why = required(&read, sides.reader, sides.writer);
                self.report("REQUIRED_FIELD_ADDED", read.name(), why);
            }
        }
        let oneofs: Vec<_> = reader.oneofs().filter(|oneof| !oneof.is_synthetic()).collect();
        let names: BTreeSet<_> = oneofs.iter().map(OneofDescriptor::name).collect();
        for written in writer.oneofs().filter(|oneof| !oneof.is_synthetic()) {
            self.lost_fields(reader, &written, names.contains(written.name()));
        }
        oneofs.iter().for_each(|read| self.joined_fields(read, writer));
    }

    /// A oneof may go only as a whole: with its name and all of its fields.
    fn lost_fields(&mut self, reader: &MessageDescriptor, oneof: &OneofDescriptor, is_kept: bool) {
        let (lost, kept): (Vec<_>, Vec<_>) =
            oneof.fields().partition(|field| reader.get_field(field.number()).is_none());
        for field in lost.iter().filter(|_| is_kept || !kept.is_empty()) {
            let (number, name, Sides { reader, writer }) =
                (field.number(), oneof.name(), self.sides);
            let why = format!(
                "Field {number} of the oneof {name} is in {writer}, but not in {reader}, which \
                 would find the oneof unset. Have the field in both."
            );
            self.report("ONEOF_FIELD_REMOVED", field.name(), why);
        }
    }

    fn joined_fields(&mut self, read: &OneofDescriptor, writer: &MessageDescriptor) {
        let written = read.fields().filter_map(|field| writer.get_field(field.number()));
        let (mut origins, mut names, mut independent) = (BTreeSet::new(), Vec::new(), 0);
        for field in written {
            let origin = oneof(&field);
            independent += usize::from(origin.is_none());
            // A oneof and a field of one message never share a name.
            if origins.insert(origin.as_ref().map_or(field.name(), |one| one.name()).to_owned()) {
                names.push(declared_name(field.name()).to_owned());
            }
        }
        if let [first, second, ..] = names.as_slice() {
            let Sides { reader, writer } = self.sides;
            let why = format!(
                "The fields {first} and {second} can both be set in {writer}, but are in one \
                 oneof in {reader}, which would drop one. Give the oneof fields with new numbers."
            );
            let rule = match independent {
                0 | 1 => "FIELD_MOVED_TO_EXISTING_ONEOF",
                _ => "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
            };
            self.report(rule, read.name(), why);
        }
    }

    fn field(&mut self, name: &str, read: &FieldDescriptor, written: &FieldDescriptor) {
        let rule = match (read.kind(), written.kind()) {
            _ if (read.is_map(), read.is_group()) != (written.is_map(), written.is_group()) => {
                "FIELD_KIND_CHANGED"
            }
            (Kind::Message(reader), Kind::Message(writer)) if read.is_map() => {
                for (read, written) in reader.fields().zip(writer.fields()) {
                    self.field(&format!("{name}.{}", read.name()), &read, &written);
                }
                return;
            }
            (Kind::Message(reader), Kind::Message(writer)) => {
                if local_name(&reader) == local_name(&writer) {
                    return self.compare_later(name, reader, writer);
                }
                "FIELD_NAMED_TYPE_CHANGED"
            }
            (Kind::Message(_), _) | (_, Kind::Message(_)) => "FIELD_KIND_CHANGED",
            (reader, writer) if class(&reader) != class(&writer) => "FIELD_SCALAR_KIND_CHANGED",
            (Kind::String | Kind::Bytes, _) => return,
            // As at Confluent, a field without a label may gain any.
            _ if label(read) == label(written) => return,
            _ if label(read).is_empty() || label(written).is_empty() => return,
            _ => "FIELD_NUMERIC_LABEL_CHANGED",
        };
        let (number, both) = (read.number(), self.both(&described(read), &described(written)));
        let why = if read.parent_message().is_map_entry() {
            format!("The map's {} is {both}. Keep its type, or use a new number.", read.name())
        } else {
            format!(
                "Field {number} is {both}. Keep it as it was, and add a field with a new number."
            )
        };
        self.report(rule, name, why);
    }
}

/// One type for all those that read one another.
fn class(kind: &Kind) -> Kind {
    match kind {
        Kind::Int32 | Kind::Uint32 | Kind::Uint64 | Kind::Bool | Kind::Enum(_) => Kind::Int64,
        Kind::Sint32 => Kind::Sint64,
        Kind::Sfixed32 => Kind::Fixed32,
        Kind::Sfixed64 => Kind::Fixed64,
        Kind::String => Kind::Bytes,
        other => other.clone(),
    }
}

fn described(field: &FieldDescriptor) -> String {
    if field.is_map() {
        return "a map".to_owned();
    }
    let group = if field.is_group() { "group " } else { "" };
    let kind = type_name(&field.kind());
    format!("{} {group}{}", label(field), kind.trim_start_matches('.')).trim_start().to_owned()
}
