//! The model of a parsed schema: a flat list of types, which refer to one another by position.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Index;

use super::times::AvroTime;

/// A position in [`AvroTypes`]. A named type has only one.
pub(super) type AvroId = usize;

#[derive(Debug, Default)]
pub(super) struct AvroTypes {
    pub(super) all: Vec<AvroType>,
    pub(super) root: AvroId,
}

impl AvroTypes {
    pub(super) fn root(&self) -> &AvroType {
        &self[self.root]
    }
}

impl Index<AvroId> for AvroTypes {
    type Output = AvroType;

    fn index(&self, id: AvroId) -> &AvroType {
        &self.all[id]
    }
}

#[derive(Debug, Default)]
pub(super) struct AvroType {
    pub(super) shape: AvroShape,
    /// With its namespace. Only records, enums and fixed have one.
    pub(super) name: Option<String>,
    /// With their namespaces.
    pub(super) aliases: BTreeSet<String>,
    pub(super) logical: Option<AvroLogical>,
    /// The doc and the custom attributes in canonical form, each after a comma.
    pub(super) attributes: String,
    /// Whether the schema's own text defines it, and not only a reference.
    pub(super) is_own: bool,
}

#[derive(Debug, Default)]
pub(super) enum AvroShape {
    #[default]
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Array(AvroId),
    Map(AvroId),
    Union(Vec<AvroId>),
    Record(AvroRecord),
    Enum(AvroEnum),
    Fixed(usize),
}

/// The logical types that change how a value is shown. All others are only attributes.
#[derive(Debug, Clone, Copy)]
pub(super) enum AvroLogical {
    Decimal { precision: usize, scale: usize },
    Uuid,
    Time(AvroTime),
}

#[derive(Debug, Default)]
pub(super) struct AvroRecord {
    pub(super) fields: Vec<AvroField>,
    pub(super) positions: BTreeMap<String, usize>,
    /// Whether its type is written as `error`, which changes nothing else.
    pub(super) is_error: bool,
}

#[derive(Debug)]
pub(super) struct AvroField {
    pub(super) name: String,
    pub(super) type_id: AvroId,
    pub(super) aliases: BTreeSet<String>,
    /// As canonical JSON. It need not fit the type, because Confluent does not check that.
    pub(super) default: Option<String>,
    /// The order, the doc and the custom attributes in canonical form, each after a comma.
    pub(super) attributes: String,
}

#[derive(Debug, Default)]
pub(super) struct AvroEnum {
    pub(super) symbols: Vec<String>,
    pub(super) positions: BTreeMap<String, usize>,
    pub(super) default: Option<String>,
}

impl AvroShape {
    pub(super) fn primitive(name: &str) -> Option<Self> {
        use AvroShape::{Boolean, Bytes, Double, Float, Int, Long, Null, String};
        let all = [Null, Boolean, Int, Long, Float, Double, Bytes, String];
        all.into_iter().find(|shape| shape.keyword() == name)
    }

    pub(super) fn keyword(&self) -> &'static str {
        match self {
            Self::Null => "null",
            Self::Boolean => "boolean",
            Self::Int => "int",
            Self::Long => "long",
            Self::Float => "float",
            Self::Double => "double",
            Self::Bytes => "bytes",
            Self::String => "string",
            Self::Array(_) => "array",
            Self::Map(_) => "map",
            Self::Union(_) => "union",
            Self::Record(_) => "record",
            Self::Enum(_) => "enum",
            Self::Fixed(_) => "fixed",
        }
    }

    /// Returns how much it counts towards the limit of depth. No union holds a union, so they
    /// need not count.
    pub(super) fn levels(&self) -> usize {
        usize::from(matches!(self, Self::Array(_) | Self::Map(_) | Self::Record(_)))
    }
}

impl AvroType {
    /// Returns the full name, or else the keyword. A union has each label at most once.
    pub(super) fn label(&self) -> &str {
        self.name.as_deref().unwrap_or(self.shape.keyword())
    }

    pub(super) fn time(&self) -> Option<AvroTime> {
        if let Some(AvroLogical::Time(time)) = self.logical { Some(time) } else { None }
    }

    pub(super) fn short_name(&self) -> Option<&str> {
        self.name.as_deref().map(|name| split_name(name).1)
    }

    /// Returns how this type's `aliases` must spell a full name.
    pub(super) fn spell_alias(&self, alias: &str) -> String {
        let would_inherit = !alias.contains('.') && self.label().contains('.');
        if would_inherit { format!(".{alias}") } else { alias.to_owned() }
    }
}

/// Describes the type for an error.
impl fmt::Display for AvroType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.shape.keyword())?;
        self.name.as_ref().map_or(Ok(()), |name| write!(f, " `{name}`"))
    }
}

/// Returns the namespace, which may be empty, and the short name.
pub(super) fn split_name(name: &str) -> (&str, &str) {
    name.rsplit_once('.').unwrap_or(("", name))
}

/// Lists the first few names for an error.
pub(super) fn list<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let first: Vec<_> = names.by_ref().take(10).map(|name| format!("`{name}`")).collect();
    first.join(", ") + if names.next().is_some() { " and more" } else { "" }
}
