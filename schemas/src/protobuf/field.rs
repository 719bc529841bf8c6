//! Shows fields and extensions alike, as a `.proto` file declares them.

use prost_reflect::{
    DynamicMessage, ExtensionDescriptor, FieldDescriptor, Kind, MessageDescriptor, OneofDescriptor,
    Syntax, Value,
};
use prost_types::FieldDescriptorProto;
use prost_types::field_descriptor_proto::Label;

use super::similar_names::{camel_case, declared_name};

/// The declaration of a field or an extension in the schema's own file.
pub(super) struct ProtobufField<'a> {
    pub(super) declared: &'a FieldDescriptorProto,
    pub(super) label: &'static str,
    pub(super) kind: Kind,
    pub(super) is_group: bool,
    pub(super) default: Option<Value>,
    /// Only if it is not the one that follows from the name.
    pub(super) json_name: Option<&'a str>,
    pub(super) options: DynamicMessage,
}

impl<'a> ProtobufField<'a> {
    pub(super) fn of(field: &'a FieldDescriptor) -> Self {
        let declared = field.field_descriptor_proto();
        Self {
            declared,
            label: label(field),
            kind: field.kind(),
            is_group: field.is_group(),
            default: declared.default_value.as_ref().map(|_| field.default_value()),
            json_name: Some(field.json_name()).filter(|name| *name != camel_case(field.name())),
            options: field.options(),
        }
    }

    pub(super) fn of_extension(field: &'a ExtensionDescriptor) -> Self {
        let declared = field.field_descriptor_proto();
        Self {
            declared,
            label: label_in(field.parent_file().syntax(), declared),
            kind: field.kind(),
            is_group: field.is_group(),
            default: declared.default_value.as_ref().map(|_| field.default_value()),
            json_name: None,
            options: field.options(),
        }
    }

    pub(super) fn name(&self) -> &str {
        declared_name(self.declared.name())
    }

    /// The types of key and value, if its type is a map's entry.
    pub(super) fn entry(&self) -> Option<(Kind, Kind)> {
        let entry = self.kind.as_message().filter(|message| message.is_map_entry())?;
        Some((entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind()))
    }
}

/// The label as text has it: none in a oneof, and none for a plain field of proto3.
pub(super) fn label(field: &FieldDescriptor) -> &'static str {
    match label_in(field.parent_file().syntax(), field.field_descriptor_proto()) {
        "optional" if oneof(field).is_some() => "",
        label => label,
    }
}

fn label_in(syntax: Syntax, field: &FieldDescriptorProto) -> &'static str {
    match field.label() {
        Label::Repeated => "repeated",
        Label::Required => "required",
        Label::Optional if syntax == Syntax::Proto2 || field.proto3_optional() => "optional",
        Label::Optional => "",
    }
}

/// The field's oneof, unless that only stands for proto3's `optional`.
pub(super) fn oneof(field: &FieldDescriptor) -> Option<OneofDescriptor> {
    field.containing_oneof().filter(|oneof| !oneof.is_synthetic())
}

/// The fields in the order of their declaration.
pub(super) fn declared_fields(
    message: &MessageDescriptor,
) -> impl Iterator<Item = FieldDescriptor> {
    let fields = message.descriptor_proto().field.iter();
    fields.filter_map(|field| message.get_field(field.number().cast_unsigned()))
}

/// A message's name without its package.
pub(super) fn local_name(message: &MessageDescriptor) -> &str {
    message.full_name()[message.package_name().len()..].trim_start_matches('.')
}

/// A scalar's keyword, or a full name after a dot. The canonical form holds it.
pub(super) fn type_name(kind: &Kind) -> String {
    let keyword = match kind {
        Kind::Message(message) => return format!(".{}", message.full_name()),
        Kind::Enum(declared) => return format!(".{}", declared.full_name()),
        Kind::Double => "double",
        Kind::Float => "float",
        Kind::Int32 => "int32",
        Kind::Int64 => "int64",
        Kind::Uint32 => "uint32",
        Kind::Uint64 => "uint64",
        Kind::Sint32 => "sint32",
        Kind::Sint64 => "sint64",
        Kind::Fixed32 => "fixed32",
        Kind::Fixed64 => "fixed64",
        Kind::Sfixed32 => "sfixed32",
        Kind::Sfixed64 => "sfixed64",
        Kind::Bool => "bool",
        Kind::String => "string",
        Kind::Bytes => "bytes",
    };
    keyword.to_owned()
}
