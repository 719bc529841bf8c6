//! The entries that change the schema registry, and the values that they store.

use std::sync::Arc;

use waymark_proto::schemas::{CompatibilityLevel, RegistryMode, SchemaDefinition};

/// A change, together with the revisions that its proposer has checked it against. It is refused
/// if they have changed, so the state needs no parser, and a late entry is harmless.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaEntry {
    /// Empty for the settings of the whole registry.
    pub subject: String,
    /// What the proposer has seen.
    pub seen: Revisions,
    /// The change.
    pub change: SchemaChange,
}

/// Counters that rise with every change of a subject, and of the registry's settings.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Revisions {
    /// The subject's.
    pub subject: u64,
    /// That of the registry's settings.
    pub registry: u64,
}

/// A change of one subject, or of the registry's settings.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SchemaChange {
    /// Adds a version.
    Register(NewVersion),
    /// Hides versions, or removes hidden ones.
    Delete {
        /// Their numbers. Those that are deleted so already are passed over.
        versions: Vec<i32>,
        /// Whether they are removed.
        is_permanent: bool,
    },
    /// Replaces the settings.
    Settings(SubjectSettings),
}

/// A version that is to be added.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewVersion {
    /// Its schema.
    pub schema: Arc<StoredSchema>,
    /// The id of each reference. A removed version's number may return with another schema.
    pub referenced_ids: Vec<i32>,
    /// The principal that registers it.
    pub author: String,
    /// When, Unix ms.
    pub time_ms: i64,
    /// The most bytes that the registry may have afterwards.
    pub max_bytes: u64,
    /// Its place in another registry.
    pub imported: Option<ImportedVersion>,
}

/// What an imported version keeps.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ImportedVersion {
    /// The id of its schema.
    pub id: i32,
    /// Its number, unless it takes the next one.
    pub version: Option<i32>,
    /// Whether it is deleted there.
    pub is_deleted: bool,
}

/// What an id names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredSchema {
    /// The schema as it was first registered.
    pub definition: SchemaDefinition,
    /// The same for all ways of writing it.
    pub fingerprint: [u8; 32],
    /// The name by which a record's header refers to it.
    pub guid: [u8; 16],
}

/// The settings of a subject or of the registry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct SubjectSettings {
    /// Which versions a new one must be compatible with.
    pub compatibility: Option<CompatibilityLevel>,
    /// Which changes are taken.
    pub mode: Option<RegistryMode>,
}

/// A version of a subject.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredVersion {
    /// The id of its schema.
    pub id: i32,
    /// The principal that has registered it.
    pub author: String,
    /// When, Unix ms.
    pub time_ms: i64,
    /// A deleted version is left out of lists and checks, but its id stays readable.
    pub is_deleted: bool,
}
