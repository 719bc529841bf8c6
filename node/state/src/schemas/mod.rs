//! The schema registry in the catalog (S34). An id names one schema for ever. Never parses a
//! schema, so a new parser cannot make replicas differ.
//!
//! | file | owns |
//! |---|---|
//! | `command` | the entries, and the values that they store |
//! | this file | the registry, its indexes, and reading it |
//! | `rules` | which changes are refused, and why |
//! | `changes` | the effect of the others |
//! | `pair` | what a standby, a failover and a rejoin change |

mod changes;
mod command;
mod pair;
mod rules;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use waymark_proto::schemas::{CompatibilityLevel, RegistryMode, SchemaKey};

pub use self::command::{
    ImportedVersion, NewVersion, Revisions, SchemaChange, SchemaEntry, StoredSchema, StoredVersion,
    SubjectSettings,
};

/// What a row counts for besides its texts.
const ROW_BYTES: u64 = 100;

/// All schemas and subjects.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SchemaRegistry {
    pub(crate) root: RegistryRoot,
    pub(crate) schemas: BTreeMap<i32, Arc<StoredSchema>>,
    pub(crate) subjects: BTreeMap<String, StoredSubject>,
    // The rest follows from the rows.
    /// The highest id that a cluster in a pair may give.
    pub(crate) id_ceiling: Option<i32>,
    ids_by_fingerprint: BTreeSet<([u8; 32], i32)>,
    ids_by_guid: BTreeSet<([u8; 16], i32)>,
    /// The subjects and versions that have each id.
    uses: BTreeMap<i32, BTreeSet<(String, i32)>>,
    /// The ids of the schemas that refer to each subject and version.
    referrers: BTreeSet<(String, i32, i32)>,
    bytes: u64,
    pub(crate) dirty: BTreeSet<RegistryRow>,
}

/// The counters and the settings of the registry.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct RegistryRoot {
    /// The highest id ever; only rises.
    pub(crate) last_id: i32,
    pub(crate) last_revision: u64,
    pub(crate) settings_revision: u64,
    /// The revision of every subject that does not exist. It rises when one goes.
    pub(crate) absent_revision: u64,
    pub(crate) settings: SubjectSettings,
}

/// A subject, which exists while it has a version or a setting.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StoredSubject {
    /// By their numbers.
    pub versions: BTreeMap<i32, StoredVersion>,
    /// Its own settings.
    pub settings: SubjectSettings,
    pub(crate) revision: u64,
}

impl StoredSubject {
    /// Returns the versions that are not deleted, oldest first.
    pub fn live(&self) -> impl DoubleEndedIterator<Item = (i32, &StoredVersion)> {
        let each = self.versions.iter().map(|(number, version)| (*number, version));
        each.filter(|(_, version)| !version.is_deleted)
    }
}

/// Identifies a row.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RegistryRow {
    Root,
    Schema(i32),
    Subject(String),
    Version(String, i32),
}

/// Returns what a schema counts for in the registry.
#[must_use]
pub fn schema_bytes(schema: &StoredSchema) -> u64 {
    let references = schema.definition.references.iter();
    let references = references.map(|one| ROW_BYTES + (one.name.len() + one.subject.len()) as u64);
    let contract: usize = schema.definition.contract.parts().map(|(_, text)| text.len()).sum();
    ROW_BYTES + (schema.definition.text.len() + contract) as u64 + references.sum::<u64>()
}

/// Returns what a version counts for besides its schema.
#[must_use]
pub fn version_bytes(subject: &str, author: &str) -> u64 {
    ROW_BYTES + (subject.len() + author.len()) as u64
}

/// Returns what a subject counts for besides its versions.
#[must_use]
pub fn subject_bytes(subject: &str) -> u64 {
    version_bytes(subject, "")
}

fn ids_under<K: Ord + Copy>(index: &BTreeSet<(K, i32)>, key: K) -> impl Iterator<Item = i32> {
    index.range((key, i32::MIN)..=(key, i32::MAX)).map(|(_, id)| *id)
}

impl SchemaRegistry {
    /// Returns the ids that a record's name of a schema stands for, lowest first.
    pub fn ids(&self, key: SchemaKey) -> impl Iterator<Item = i32> {
        let (id, guid) = match key {
            SchemaKey::Id(id) => (Some(id).filter(|id| self.schemas.contains_key(id)), None),
            SchemaKey::Guid(guid) => (None, Some(guid.into_bytes())),
        };
        id.into_iter().chain(guid.into_iter().flat_map(|guid| ids_under(&self.ids_by_guid, guid)))
    }

    /// Returns the schema of an id.
    #[must_use]
    pub fn schema(&self, id: i32) -> Option<&Arc<StoredSchema>> {
        self.schemas.get(&id)
    }

    /// Returns a subject.
    #[must_use]
    pub fn subject(&self, name: &str) -> Option<&StoredSubject> {
        self.subjects.get(name)
    }

    /// Returns the subjects whose names begin with `prefix`, sorted.
    pub fn subjects(&self, prefix: &str) -> impl Iterator<Item = (&str, &StoredSubject)> {
        let from = self.subjects.range::<str, _>((Bound::Included(prefix), Bound::Unbounded));
        let each = from.map(|(name, subject)| (name.as_str(), subject));
        each.take_while(move |(name, _)| name.starts_with(prefix))
    }

    /// Returns a version, also if it is deleted.
    #[must_use]
    pub fn version(&self, subject: &str, number: i32) -> Option<&StoredVersion> {
        self.subject(subject)?.versions.get(&number)
    }

    /// Returns the versions that have an id, each with its subject and its number.
    pub fn uses(&self, id: i32) -> impl Iterator<Item = (&str, i32, &StoredVersion)> {
        self.uses.get(&id).into_iter().flatten().filter_map(|(subject, number)| {
            Some((subject.as_str(), *number, self.version(subject, *number)?))
        })
    }

    /// Returns the ids of the schemas that refer directly to a version.
    pub fn referrers(&self, subject: &str, number: i32) -> impl Iterator<Item = i32> + use<'_> {
        let with = |id| (subject.to_owned(), number, id);
        self.referrers.range(with(i32::MIN)..=with(i32::MAX)).map(|(.., id)| *id)
    }

    /// Returns the settings of the whole registry.
    #[must_use]
    pub fn settings(&self) -> SubjectSettings {
        self.root.settings
    }

    /// Returns the level and the mode that are in effect for a subject.
    #[must_use]
    pub fn in_effect(&self, subject: &str) -> (CompatibilityLevel, RegistryMode) {
        let own = self.subject(subject).map(|subject| subject.settings).unwrap_or_default();
        let level = own.compatibility.or(self.root.settings.compatibility);
        (level.unwrap_or_default(), own.mode.or(self.root.settings.mode).unwrap_or_default())
    }

    /// Returns what an entry for a subject must name.
    #[must_use]
    pub fn revisions(&self, subject: &str) -> Revisions {
        let own = self.subject(subject).map(|subject| subject.revision);
        let subject = own.unwrap_or(self.root.absent_revision);
        Revisions { subject, registry: self.root.settings_revision }
    }

    /// Returns the highest id that was ever given or skipped.
    #[must_use]
    pub fn last_id(&self) -> i32 {
        self.root.last_id
    }

    /// Returns about how many bytes all rows have.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the keys of all rows.
    pub(crate) fn rows(&self) -> impl Iterator<Item = RegistryRow> {
        let root = (self.root != RegistryRoot::default()).then_some(RegistryRow::Root);
        let subjects = self.subjects.iter().flat_map(|(name, subject)| {
            let numbers = subject.versions.keys();
            let versions = numbers.map(|number| RegistryRow::Version(name.clone(), *number));
            [RegistryRow::Subject(name.clone())].into_iter().chain(versions)
        });
        let schemas = self.schemas.keys().copied().map(RegistryRow::Schema);
        root.into_iter().chain(schemas).chain(subjects)
    }
}
