//! Prints a descriptor as `.proto` text that compiles to it again.
//!
//! Names of types are full, so that no scope hides them. Left out are options that no import
//! declares, and those of ranges of extensions.

use std::collections::{BTreeSet, VecDeque};

use prost_reflect::{
    DynamicMessage, EnumDescriptor, ExtensionDescriptor, FieldDescriptor, FileDescriptor, Kind,
    MessageDescriptor, OneofDescriptor, ServiceDescriptor, Syntax, Value,
};

use super::field::{ProtobufField, declared_fields, oneof, type_name};
use super::similar_names::declared_name;

const MAX_FIELD_NUMBER: i64 = (1 << 29) - 1;

pub(super) fn print(file: &FileDescriptor) -> String {
    let mut printer = ProtobufPrinter::default();
    let syntax = if file.syntax() == Syntax::Proto3 { "proto3" } else { "proto2" };
    printer.line(&format!("syntax = \"{syntax}\";"));
    if !file.package_name().is_empty() {
        printer.line(&format!("package {};", file.package_name()));
    }
    let declared = file.file_descriptor_proto();
    for (index, path) in (0..).zip(&declared.dependency) {
        let public = if declared.public_dependency.contains(&index) { "public " } else { "" };
        let weak = if declared.weak_dependency.contains(&index) { "weak " } else { "" };
        printer.line(&format!("import {public}{weak}{};", quoted(path.as_bytes())));
    }
    printer.options(&file.options());
    let extensions: Vec<_> = file.extensions().collect();
    let scope = ProtobufScope::new(file.messages(), &[], &extensions);
    printer.rest_of_scope(scope, &extensions, file.enums());
    file.services().for_each(|service| printer.service(&service));
    printer.text
}

/// The messages of a file or a message that are not printed yet. Records name a message by its
/// position, and maps and groups take positions too, so messages go between those fields.
struct ProtobufScope {
    /// `None` is a position that a map or a group takes.
    waiting: VecDeque<Option<MessageDescriptor>>,
    /// The full names of the groups that are declared here.
    groups: BTreeSet<String>,
}

impl ProtobufScope {
    fn new(
        messages: impl Iterator<Item = MessageDescriptor>,
        fields: &[FieldDescriptor],
        extensions: &[ExtensionDescriptor],
    ) -> Self {
        let fields = fields.iter().filter(|field| field.is_group()).map(FieldDescriptor::kind);
        let extensions = extensions.iter().filter(|field| field.is_group());
        let kinds = fields.chain(extensions.map(ExtensionDescriptor::kind));
        let used: BTreeSet<_> =
            kinds.filter_map(|kind| Some(kind.as_message()?.full_name().to_owned())).collect();
        let mut scope = Self { waiting: VecDeque::new(), groups: BTreeSet::new() };
        for message in messages {
            let is_group = used.contains(message.full_name());
            scope.groups.extend(is_group.then(|| message.full_name().to_owned()));
            scope.waiting.push_back((!is_group && !message.is_map_entry()).then_some(message));
        }
        scope
    }
}

#[derive(Default)]
struct ProtobufPrinter {
    text: String,
    depth: usize,
}

impl ProtobufPrinter {
    fn line(&mut self, line: &str) {
        self.text.extend(std::iter::repeat_n("  ", self.depth).chain([line, "\n"]));
    }

    fn block(&mut self, head: &str, body: impl FnOnce(&mut Self)) {
        if self.depth == 0 {
            self.text.push('\n');
        }
        self.line(&format!("{head} {{"));
        self.depth += 1;
        body(self);
        self.depth -= 1;
        self.line("}");
    }

    fn options(&mut self, set: &DynamicMessage) {
        options(set).iter().for_each(|option| self.line(&format!("option {option};")));
    }

    fn message(&mut self, head: &str, message: &MessageDescriptor) {
        self.block(head, |printer| {
            printer.options(&message.options());
            let fields: Vec<_> = declared_fields(message).collect();
            let extensions: Vec<_> = message.child_extensions().collect();
            let mut scope = ProtobufScope::new(message.child_messages(), &fields, &extensions);
            for field in &fields {
                match oneof(field) {
                    Some(oneof) if oneof.fields().next().as_ref() == Some(field) => {
                        printer.oneof(&oneof, &mut scope);
                    }
                    Some(_) => {}
                    None => {
                        if field.is_map() || field.is_group() {
                            printer.messages(&mut scope);
                        }
                        printer.field(&ProtobufField::of(field), &mut scope);
                    }
                }
            }
            printer.rest_of_scope(scope, &extensions, message.child_enums());
            let numbers = |range: std::ops::Range<u32>| {
                numbers(range.start.into(), i64::from(range.end) - 1, MAX_FIELD_NUMBER)
            };
            printer.list("reserved", message.reserved_ranges().map(numbers));
            printer.list("reserved", message.reserved_names().map(|name| quoted(name.as_bytes())));
            printer.list("extensions", message.extension_ranges().map(numbers));
        });
    }

    /// Prints the messages that precede the next map or group.
    fn messages(&mut self, scope: &mut ProtobufScope) {
        while let Some(message) = scope.waiting.front_mut().and_then(Option::take) {
            scope.waiting.pop_front();
            self.message(&format!("message {}", message.name()), &message);
        }
    }

    fn rest_of_scope(
        &mut self,
        mut scope: ProtobufScope,
        extensions: &[ExtensionDescriptor],
        enums: impl Iterator<Item = EnumDescriptor>,
    ) {
        for extension in extensions {
            self.messages(&mut scope);
            let head = format!("extend .{}", extension.containing_message().full_name());
            let field = ProtobufField::of_extension(extension);
            self.block(&head, |printer| printer.field(&field, &mut scope));
        }
        self.messages(&mut scope);
        enums.for_each(|declared| self.enumeration(&declared));
    }

    fn oneof(&mut self, oneof: &OneofDescriptor, scope: &mut ProtobufScope) {
        if oneof.fields().any(|field| field.is_group()) {
            self.messages(scope);
        }
        self.block(&format!("oneof {}", oneof.name()), |printer| {
            printer.options(&oneof.options());
            oneof.fields().for_each(|field| printer.field(&ProtobufField::of(&field), scope));
        });
    }

    fn field(&mut self, field: &ProtobufField<'_>, scope: &mut ProtobufScope) {
        let default = field.default.iter().map(|set| literal(set, &field.kind));
        let json_name = field.json_name.map(|name| quoted(name.as_bytes()));
        let mut set: Vec<_> = default.map(|default| format!("default = {default}")).collect();
        set.extend(json_name.map(|name| format!("json_name = {name}")));
        set.extend(options(&field.options));
        let end = format!("= {}{}", field.declared.number(), bracketed(&set));
        let (label, name) = (field.label, field.name());
        // Each group is printed once, even if a descriptor makes it contain itself.
        let group = field.kind.as_message().filter(|_| field.is_group);
        if let Some(group) = group.filter(|group| scope.groups.remove(group.full_name())) {
            scope.waiting.pop_front();
            self.message(format!("{label} group {} {end}", group.name()).trim_start(), group);
        } else if let Some((key, value)) = field.entry().filter(|_| label == "repeated") {
            scope.waiting.pop_front();
            self.line(&format!("map<{}, {}> {name} {end};", type_name(&key), type_name(&value)));
        } else {
            self.line(format!("{label} {} {name} {end};", type_name(&field.kind)).trim_start());
        }
    }

    fn enumeration(&mut self, declared: &EnumDescriptor) {
        self.block(&format!("enum {}", declared.name()), |printer| {
            printer.options(&declared.options());
            let values = declared.enum_descriptor_proto().value.iter();
            for value in values.filter_map(|value| declared.get_value_by_name(value.name())) {
                let set = bracketed(&options(&value.options()));
                printer.line(&format!("{} = {}{set};", value.name(), value.number()));
            }
            let ranges = declared.reserved_ranges().map(|range| range.into_inner());
            let numbers =
                |(first, last): (i32, i32)| numbers(first.into(), last.into(), i32::MAX.into());
            printer.list("reserved", ranges.map(numbers));
            printer.list("reserved", declared.reserved_names().map(|name| quoted(name.as_bytes())));
        });
    }

    fn list(&mut self, keyword: &str, items: impl Iterator<Item = String>) {
        let items: Vec<_> = items.collect();
        if !items.is_empty() {
            self.line(&format!("{keyword} {};", items.join(", ")));
        }
    }

    fn service(&mut self, service: &ServiceDescriptor) {
        let side = |is_stream, message: MessageDescriptor| {
            format!("({}.{})", if is_stream { "stream " } else { "" }, message.full_name())
        };
        self.block(&format!("service {}", service.name()), |printer| {
            printer.options(&service.options());
            for method in service.methods() {
                let input = side(method.is_client_streaming(), method.input());
                let output = side(method.is_server_streaming(), method.output());
                let head = format!("rpc {}{input} returns {output}", method.name());
                if method.method_descriptor_proto().options.is_some() {
                    printer.block(&head, |printer| printer.options(&method.options()));
                } else {
                    printer.line(&format!("{head};"));
                }
            }
        });
    }
}

fn numbers(first: i64, last: i64, max: i64) -> String {
    if first == last {
        first.to_string()
    } else if last == max || last == i64::from(i32::MAX - 1) && max == MAX_FIELD_NUMBER {
        // The second is the `max` of a message set.
        format!("{first} to max")
    } else {
        format!("{first} to {last}")
    }
}

fn bracketed(options: &[String]) -> String {
    if options.is_empty() { String::new() } else { format!(" [{}]", options.join(", ")) }
}

fn options(set: &DynamicMessage) -> Vec<String> {
    assignments(set, " = ", |extension| format!("(.{extension})"))
}

/// One assignment for each value that is set, and for each item of a list or a map.
fn assignments(set: &DynamicMessage, sign: &str, bracket: fn(&str) -> String) -> Vec<String> {
    let fields = set.fields().map(|(field, value)| match field.kind() {
        Kind::Message(group) if field.is_group() => (group.name().to_owned(), field.kind(), value),
        kind => (declared_name(field.name()).to_owned(), kind, value),
    });
    let extensions =
        set.extensions().map(|(field, value)| (bracket(field.full_name()), field.kind(), value));
    let mut assignments = Vec::new();
    for (name, kind, value) in fields.chain(extensions) {
        let literals = literals(value, &kind);
        assignments.extend(literals.iter().map(|literal| format!("{name}{sign}{literal}")));
    }
    assignments
}

fn literals(value: &Value, kind: &Kind) -> Vec<String> {
    match (value, kind) {
        (Value::List(items), _) => items.iter().map(|item| literal(item, kind)).collect(),
        (Value::Map(entries), Kind::Message(entry)) => {
            let kind = entry.map_entry_value_field().kind();
            let entries = entries.iter().map(|(key, value)| {
                let key = literal(&key.clone().into(), &kind);
                format!("{{ key: {key} value: {} }}", literal(value, &kind))
            });
            entries.collect::<BTreeSet<_>>().into_iter().collect()
        }
        _ => vec![literal(value, kind)],
    }
}

fn literal(value: &Value, kind: &Kind) -> String {
    match value {
        Value::Bool(flag) => flag.to_string(),
        Value::I32(number) => number.to_string(),
        Value::I64(number) => number.to_string(),
        Value::U32(number) => number.to_string(),
        Value::U64(number) => number.to_string(),
        Value::F32(number) => format!("{number:?}").to_ascii_lowercase(),
        Value::F64(number) => format!("{number:?}").to_ascii_lowercase(),
        Value::String(text) => quoted(text.as_bytes()),
        Value::Bytes(bytes) => quoted(bytes),
        Value::EnumNumber(number) => {
            let named = kind.as_enum().and_then(|declared| declared.get_value(*number));
            named.map_or_else(|| number.to_string(), |value| value.name().to_owned())
        }
        Value::Message(message) => {
            format!("{{ {} }}", assignments(message, ": ", |name| format!("[{name}]")).join(" "))
        }
        // Neither can be an item of the other.
        Value::List(_) | Value::Map(_) => String::new(),
    }
}

fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from('"');
    let octal = |byte: &u8| format!("\\{byte:03o}");
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match letter {
                '"' | '\\' => text.extend(['\\', letter]),
                _ if letter.is_control() => {
                    text.extend(letter.to_string().as_bytes().iter().map(octal))
                }
                _ => text.push(letter),
            }
        }
        text.extend(chunk.invalid().iter().map(octal));
    }
    text + "\""
}
