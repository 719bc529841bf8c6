//! Puts the reasons why a reader cannot read a writer into words.
//!
//! Either side may be the version that is already registered, so each cure has a way for both.

use super::types::{AvroType, list};
use crate::model::{Incompatibility, Sides};

/// A reason that lies in a pair of types itself, and not in the types inside them.
#[derive(Debug)]
pub(super) enum AvroFlaw<'a> {
    Type,
    Name,
    Size {
        reader: usize,
        writer: usize,
    },
    /// The writer's symbols that the reader lacks.
    Symbols(Vec<&'a str>),
    NoDefault,
    /// The writer's fields that one field of the reader matches.
    SeveralFields(Vec<&'a str>),
    NoBranch,
}

impl AvroFlaw<'_> {
    pub(super) fn explain(
        &self,
        path: &str,
        (reads, written): (&AvroType, &AvroType),
        Sides { reader, writer }: Sides<'_>,
    ) -> Incompatibility {
        let why = match self {
            Self::Type => format!(
                "{reader} has the type {reads}, which cannot read the {written} of {writer}. \
                 Use the same type in both, or a union of the two in {reader}."
            ),
            Self::Name => format!(
                "{reader} has the {reads} where {writer} has the {written}. \
                 Use the same name in both, or add \"{}\" to its aliases in {reader}.",
                reads.spell_alias(written.label())
            ),
            Self::Size { reader: ours, writer: theirs } => format!(
                "the {reads} has {ours} bytes in {reader}, and {theirs} in {writer}. \
                 Use the same size in both."
            ),
            Self::Symbols(symbols) => format!(
                "the {reads} of {reader} lacks {}, which {writer} may write. \
                 Use the same symbols in both, or give the enum a default in {reader}.",
                list(symbols.iter().copied())
            ),
            Self::NoDefault => format!(
                "{reader} has this field without a default, and {writer} lacks it. \
                 Give it a default in {reader}, or have the field in both."
            ),
            Self::SeveralFields(names) => format!(
                "by its name and aliases, this field of {reader} matches {} of {writer}. \
                 Remove an alias, or one of those fields.",
                list(names.iter().copied())
            ),
            Self::NoBranch => format!(
                "the union of {reader} has no branch for the {written} that {writer} may write. \
                 Add that branch in {reader}, or do without that type in {writer}."
            ),
        };
        let path = if path.is_empty() { "(top level)" } else { path };
        Incompatibility { rule: self.rule(), path: path.to_owned(), why }
    }

    fn rule(&self) -> &'static str {
        match self {
            Self::Type => "TYPE_MISMATCH",
            Self::Name => "NAME_MISMATCH",
            Self::Size { .. } => "FIXED_SIZE_MISMATCH",
            Self::Symbols(_) => "MISSING_ENUM_SYMBOLS",
            Self::NoDefault => "READER_FIELD_MISSING_DEFAULT_VALUE",
            // Confluent has no name for this: Java throws, which counts as a refusal.
            Self::SeveralFields(_) => "READER_FIELD_AMBIGUOUS",
            Self::NoBranch => "MISSING_UNION_BRANCH",
        }
    }
}
