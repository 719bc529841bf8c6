//! Mends the descriptor of a text where the library's parser differs from protoc or Confluent's.

use std::collections::BTreeSet;

use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto, UninterpretedOption};

const MOST_PREFIXES: usize = 8;

/// Makes a message, and those within it, what protoc would have made of them.
pub(super) fn follow_protoc(message: &mut DescriptorProto) {
    // The library lacks protoc's options for ranges of extensions, which mean nothing for a record.
    message.extension_range.iter_mut().for_each(|range| range.options = None);
    rename_synthetic_oneofs(message);
    message.nested_type.iter_mut().for_each(follow_protoc);
}

/// `optional id` gets a hidden oneof `_id`. protoc puts an `X` before that until the name is free.
fn rename_synthetic_oneofs(message: &mut DescriptorProto) {
    let optional = message.field.iter().filter(|field| field.proto3_optional());
    let synthetic =
        BTreeSet::from_iter(optional.filter_map(|field| usize::try_from(field.oneof_index?).ok()));
    let (hidden, declared): (Vec<_>, Vec<_>) = (message.oneof_decl.iter_mut().enumerate())
        .partition(|(index, _)| synthetic.contains(index));
    let fields = message.field.iter().map(|field| field.name().to_owned());
    let mut taken =
        BTreeSet::from_iter(fields.chain(declared.iter().map(|(_, one)| one.name().to_owned())));
    for (_, oneof) in hidden {
        let name = oneof.name.get_or_insert_default();
        // Fields of one name are refused anyway, and must not make this slow.
        for _ in 0..MOST_PREFIXES {
            if taken.insert(name.clone()) {
                break;
            }
            name.insert(0, 'X');
        }
    }
}

/// Confluent's parser knows its options and types by their text. By protoc's rules, they would mean
/// something else in a package such as `io.confluent.connect`.
pub(super) fn qualify_confluent_names(file: &mut FileDescriptorProto) {
    file.options.iter_mut().for_each(|options| qualify_options(&mut options.uninterpreted_option));
    file.message_type.iter_mut().for_each(qualify_in_message);
    file.enum_type.iter_mut().for_each(qualify_in_enum);
}

fn qualify_in_message(message: &mut DescriptorProto) {
    for field in &mut message.field {
        if let Some(options) = &mut field.options {
            qualify_options(&mut options.uninterpreted_option);
        }
        if let Some(name) = &mut field.type_name
            && name.starts_with("confluent.type.")
        {
            name.insert(0, '.');
        }
    }
    if let Some(options) = &mut message.options {
        qualify_options(&mut options.uninterpreted_option);
    }
    message.nested_type.iter_mut().for_each(qualify_in_message);
    message.enum_type.iter_mut().for_each(qualify_in_enum);
}

fn qualify_in_enum(declared: &mut EnumDescriptorProto) {
    let own = declared.options.iter_mut().map(|options| &mut options.uninterpreted_option);
    let of_values = declared.value.iter_mut().filter_map(|value| value.options.as_mut());
    for options in own.chain(of_values.map(|options| &mut options.uninterpreted_option)) {
        qualify_options(options);
    }
}

fn qualify_options(options: &mut [UninterpretedOption]) {
    for part in options.iter_mut().filter_map(|option| option.name.first_mut()) {
        if part.is_extension && part.name_part.starts_with("confluent.") {
            part.name_part.insert(0, '.');
        }
    }
}
