//! Refuses descriptors on which the library would panic, or need time or memory without bound.

use std::collections::BTreeSet;

use prost_reflect::DescriptorPool;
use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
};

/// The most declarations of a schema with its imports. Each costs the library about 2 kB.
pub(super) const MAX_DECLARATIONS: usize = 50_000;
/// The most bytes of a full name. The library repeats it for all that is declared within.
pub(super) const MAX_NAME_BYTES: usize = 400;
/// The most ranges of a message or an enum. The library compares each with each field.
const MAX_RANGES: usize = 1000;

/// Checks the files of one schema, one after the other.
#[derive(Default)]
pub(super) struct ProtobufLimits {
    /// Where a check has failed, as field numbers and indexes of the descriptor.
    pub(super) path: Vec<i32>,
    /// Whether a file has had its own `google.protobuf.FileOptions` or the like.
    pub(super) declares_options: bool,
    declarations: usize,
    /// The short name of each extended message, with each number.
    extensions: BTreeSet<(String, i32)>,
}

type LimitResult<T = ()> = Result<T, String>;

impl ProtobufLimits {
    pub(super) fn check(&mut self, file: &FileDescriptorProto) -> LimitResult {
        self.path = vec![2];
        let mut package = String::new();
        for part in file.package().split('.').filter(|_| !file.package().is_empty()) {
            package = self.declare(&package, part)?;
        }
        self.path.clear();
        self.each(4, &file.message_type, |limits, message| limits.message(&package, message))?;
        self.each(5, &file.enum_type, |limits, declared| limits.enumeration(&package, declared))?;
        self.each(7, &file.extension, |limits, field| limits.extension(&package, field))?;
        self.each(6, &file.service, |limits, service| {
            let name = limits.declare(&package, service.name())?;
            limits.each(2, &service.method, |limits, method| limits.declare(&name, method.name()))
        })
    }

    fn each<T, R>(
        &mut self,
        number: i32,
        items: &[T],
        check: impl Fn(&mut Self, &T) -> LimitResult<R>,
    ) -> LimitResult {
        for (index, item) in (0..).zip(items) {
            self.path.extend([number, index]);
            check(self, item)?;
            self.path.truncate(self.path.len() - 2);
        }
        Ok(())
    }

    /// Returns the full name.
    fn declare(&mut self, scope: &str, name: &str) -> LimitResult<String> {
        self.declarations += 1;
        let is_name = name.starts_with(|first: char| !first.is_ascii_digit())
            && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
        if self.declarations > MAX_DECLARATIONS {
            Err(format!("the schema and its imports have over {MAX_DECLARATIONS} declarations"))
        } else if scope.len() + name.len() >= MAX_NAME_BYTES {
            Err(format!("a full name is longer than {MAX_NAME_BYTES} bytes"))
        } else if !is_name {
            Err(format!("{name:?} is not a valid name"))
        } else if scope.is_empty() {
            Ok(name.to_owned())
        } else {
            Ok(format!("{scope}.{name}"))
        }
    }

    fn message(&mut self, scope: &str, message: &DescriptorProto) -> LimitResult {
        let name = self.declare(scope, message.name())?;
        self.declares_options |= scope == "google.protobuf"
            && name.ends_with("Options")
            && DescriptorPool::global().get_message_by_name(&name).is_some();
        let is_nested = self.path.len() > 2;
        if is_map_entry(message) && !(is_nested && has_key_and_value(message)) {
            return Err("a map's entry must be nested, and have only a key = 1 that is an \
                        integer, a bool or a string, and a value = 2"
                .to_owned());
        }
        let reserved = message.reserved_range.iter().map(|range| (range.start(), range.end()));
        let extended = message.extension_range.iter().map(|range| (range.start(), range.end()));
        check_ranges(reserved.chain(extended).map(|(start, end)| (start, end.saturating_sub(1))))?;
        if message.field.iter().any(|field| field.extendee.is_some()) {
            return Err("an extension is among its fields".to_owned());
        }
        self.each(2, &message.field, |limits, field| limits.field(&name, field))?;
        self.each(3, &message.nested_type, |limits, nested| limits.message(&name, nested))?;
        self.each(4, &message.enum_type, |limits, declared| limits.enumeration(&name, declared))?;
        self.each(6, &message.extension, |limits, field| limits.extension(&name, field))?;
        self.each(8, &message.oneof_decl, |limits, oneof| limits.declare(&name, oneof.name()))
    }

    fn field(&mut self, scope: &str, field: &FieldDescriptorProto) -> LimitResult {
        self.declare(scope, field.name())?;
        if field.r#type() == Type::Bytes && !is_escaped_well(field.default_value()) {
            return Err(format!("the default of {} is not escaped as in C", field.name()));
        }
        Ok(())
    }

    fn extension(&mut self, scope: &str, field: &FieldDescriptorProto) -> LimitResult {
        let (extended, number) = (field.extendee().rsplit('.').next(), field.number());
        let extended = extended.unwrap_or_default();
        if !self.extensions.insert((extended.to_owned(), number)) {
            return Err(format!("two extensions of {extended} have the number {number}"));
        }
        self.field(scope, field)
    }

    fn enumeration(&mut self, scope: &str, declared: &EnumDescriptorProto) -> LimitResult {
        self.declare(scope, declared.name())?;
        check_ranges(declared.reserved_range.iter().map(|range| (range.start(), range.end())))?;
        self.each(2, &declared.value, |limits, value| limits.declare(scope, value.name()))
    }
}

/// Confluent's server prints entries as messages, so text may have the option too.
fn is_map_entry(message: &DescriptorProto) -> bool {
    message.options.as_ref().is_some_and(|options| {
        options.map_entry()
            || options.uninterpreted_option.iter().any(|option| {
                option.identifier_value() == "true"
                    && option.name.iter().all(|part| part.name_part == "map_entry")
                    && option.name.iter().all(|part| !part.is_extension)
            })
    })
}

fn has_key_and_value(entry: &DescriptorProto) -> bool {
    let numbered = |number| {
        let mut singular = entry.field.iter().filter(|field| field.label() == Label::Optional);
        singular.find(|field| field.number() == number)
    };
    let is_key = |key: &FieldDescriptorProto| {
        key.type_name().is_empty()
            && !matches!(key.r#type(), Type::Double | Type::Float | Type::Bytes)
    };
    entry.field.len() == 2
        && entry.nested_type.len() + entry.enum_type.len() + entry.extension.len() == 0
        && numbered(1).is_some_and(is_key)
        && numbered(2).is_some_and(|value| value.r#type() != Type::Group)
}

fn is_escaped_well(default: &str) -> bool {
    let overflows =
        |escape: &[u8]| matches!(escape, [b'\\', b'4'..=b'7', b'0'..=b'7', b'0'..=b'7']);
    default.is_ascii()
        && !default.split(r"\\").any(|part| part.as_bytes().windows(4).any(overflows))
}

/// Takes the first and last number of each range.
fn check_ranges(ranges: impl Iterator<Item = (i32, i32)>) -> LimitResult {
    let mut ranges: Vec<_> = ranges.collect();
    ranges.sort_unstable();
    if ranges.len() > MAX_RANGES {
        Err(format!("there are more than {MAX_RANGES} ranges: join them"))
    } else if let Some((first, _)) = ranges.iter().find(|(first, last)| last < first) {
        Err(format!("the range from {first} ends before it begins"))
    } else if let Some(pair) = ranges.windows(2).find(|pair| pair[1].0 <= pair[0].1) {
        Err(format!("the number {} is in two ranges", pair[1].0))
    } else {
        Ok(())
    }
}
