//! What all formats share: references, errors, and the bounds on their work.

use std::fmt;

use crate::branches::Branches;

/// The most bytes of one schema's text.
pub const MAX_TEXT_BYTES: usize = 1 << 20;
/// The most bytes of a schema together with all that it refers to.
pub const MAX_TOTAL_BYTES: usize = 4 << 20;
/// The most schemas that one refers to, directly or not.
pub const MAX_REFERENCES: usize = 100;
/// The deepest nesting of a schema or a record. It counts through named types.
pub(crate) const MAX_DEPTH: usize = 100;
/// The most steps of one check of compatibility.
pub(crate) const MAX_STEPS: usize = 1_000_000;
/// The most bytes of a record as JSON.
pub(crate) const MAX_RECORD_BYTES: usize = 16 << 20;
/// What stands for bytes that are not shown.
pub const HIDDEN_BYTES: &str = "••••";
/// The most values of an example record, and the depth from which it leaves out what it can.
pub(crate) const EXAMPLE_VALUES: usize = 2_000;
pub(crate) const EXAMPLE_DEPTH: usize = 4;
/// A check ends after so many incompatibilities.
pub(crate) const MAX_INCOMPATIBILITIES: usize = 20;

/// The text of a schema that another one refers to.
#[derive(Debug, Clone, Copy)]
pub struct Referenced<'a> {
    /// The name in the reference: a type's full name, the path of an import, or a `$ref`'s URL.
    pub name: &'a str,
    /// The schema as it was registered.
    pub text: &'a str,
}

/// How a record is decoded.
#[derive(Debug, Clone, Copy, Default)]
pub struct DecodeOptions {
    /// Shows [`HIDDEN_BYTES`] for Base64 and for extensions, in which no mask finds a field.
    pub hides_bytes: bool,
    /// Fills [`DecodedValue::branches`].
    pub names_branches: bool,
    /// Shows Avro's dates and times as text, and not as their numbers.
    pub shows_times: bool,
    /// How the writer has counted messages. `None` counts map entries, and reports a doubt.
    pub map_entries: Option<MapEntries>,
}

/// Whether the hidden entry of a map takes a position among Protobuf's nested messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MapEntries {
    /// It does, as in a descriptor.
    Counted,
    /// It does not, as for Confluent's client on npm.
    Skipped,
}

/// A key or a value as JSON.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct DecodedValue {
    /// One line.
    pub json: String,
    /// What encoding needs besides, to give the same value again.
    pub branches: Branches,
    /// The full name of its Protobuf message, unless that is the first.
    pub message: Option<String>,
    /// The message that it is instead, if its writer has skipped map entries.
    pub other_message: Option<String>,
}

impl DecodedValue {
    pub(crate) fn new(json: String, branches: Branches) -> Self {
        Self { json, branches, message: None, other_message: None }
    }
}

/// A key or a value as bytes.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct EncodedValue {
    /// What follows the schema's id.
    pub payload: Vec<u8>,
    /// Describes the first value that had no name for its branch, and fits several.
    pub guess: Option<String>,
}

/// Why a schema or a record cannot be used. The text names the place and the cause.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct SchemaError(pub(crate) String);

pub(crate) type SchemaResult<T, E = SchemaError> = Result<T, E>;

impl SchemaError {
    pub(crate) fn new(why: impl fmt::Display) -> Self {
        Self(why.to_string())
    }
}

/// How the texts of a refusal name the two sides, such as "the new schema" and "version 3".
#[derive(Debug, Clone, Copy)]
pub struct Sides<'a> {
    /// The schema that reads.
    pub reader: &'a str,
    /// The schema that has written.
    pub writer: &'a str,
}

/// One reason why a reader cannot read what a writer has written.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Incompatibility {
    /// Confluent's name of the rule, such as `READER_FIELD_MISSING_DEFAULT_VALUE`.
    pub rule: &'static str,
    /// The field, such as `Order.address.zip`.
    pub path: String,
    /// A sentence with the cause, and one with the cure.
    pub why: String,
}

impl fmt::Display for Incompatibility {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {} ({})", self.path, self.why, self.rule)
    }
}
