//! Names the field at which decoding or encoding fails. The path is built only after a failure.

use std::fmt;

use crate::model::{MAX_DEPTH, MAX_RECORD_BYTES, SchemaError};

pub(super) type AvroOutcome<T = ()> = Result<T, Box<AvroFailure>>;

#[derive(Debug)]
pub(super) struct AvroFailure {
    /// Such as `.price`, `[2]` and `.items`: the innermost first.
    pub(super) path: Vec<String>,
    pub(super) why: String,
    /// Whether a limit is exceeded, so that no other branch of a union is tried.
    pub(super) is_limit: bool,
}

impl AvroFailure {
    #[cold]
    pub(super) fn because(why: impl fmt::Display) -> Box<Self> {
        Box::new(Self { path: Vec::new(), why: why.to_string(), is_limit: false })
    }

    #[cold]
    pub(super) fn limit(why: String) -> Box<Self> {
        Box::new(Self { path: Vec::new(), why, is_limit: true })
    }

    pub(super) fn too_deep() -> Box<Self> {
        Self::limit(format!("the record is nested more than {MAX_DEPTH} deep"))
    }

    pub(super) fn too_large() -> Box<Self> {
        Self::limit(format!("the record would take more than {MAX_RECORD_BYTES} bytes"))
    }

    pub(super) fn in_field(mut self: Box<Self>, name: &str) -> Box<Self> {
        self.path.push(format!(".{name}"));
        self
    }

    pub(super) fn in_item(mut self: Box<Self>, key: impl fmt::Debug) -> Box<Self> {
        self.path.push(format!("[{key:?}]"));
        self
    }
}

impl fmt::Display for AvroFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path: String = self.path.iter().rev().map(String::as_str).collect();
        if !path.is_empty() {
            write!(f, "field `{}`: ", path.trim_start_matches('.'))?;
        }
        f.write_str(&self.why)
    }
}

impl From<Box<AvroFailure>> for SchemaError {
    fn from(failure: Box<AvroFailure>) -> Self {
        Self::new(failure)
    }
}
