//! The rows of the schema registry, on shard 0: tag 25, its counters; 26, id; 27, subject; 28,
//! subject and version.

use waymark_proto::stored;

use super::key::{KeyReader, KeyWriter, REGISTRY, SCHEMA, SCHEMA_VERSION, SUBJECT, read_key};
use super::{RowError, read, row};
use crate::codec::schemas::{schema, settings, stored_schema, stored_settings};
use crate::reply::Row;
use crate::schemas::{RegistryRoot, RegistryRow, SchemaRegistry, StoredVersion};

const FAMILY: &str = "schema";

pub(super) fn drain(registry: &mut SchemaRegistry, rows: &mut Vec<Row>) {
    let first = rows.len();
    let dirty = std::mem::take(&mut registry.dirty);
    rows.extend(dirty.iter().map(|about| row_of(registry, about)));
    rows[first..].sort_by(|a, b| a.key.cmp(&b.key));
}

pub(super) fn row_of(registry: &SchemaRegistry, about: &RegistryRow) -> Row {
    match about {
        RegistryRow::Root => {
            let root = registry.root;
            let message = stored::RegistryRow {
                last_id: root.last_id,
                last_revision: root.last_revision,
                settings_revision: root.settings_revision,
                absent_revision: root.absent_revision,
                settings: Some(stored_settings(root.settings)),
            };
            row(KeyWriter::new(REGISTRY).finish(), Some(message))
        }
        RegistryRow::Schema(id) => {
            let message = registry.schema(*id).map(|schema| stored_schema(schema));
            row(KeyWriter::new(SCHEMA).uint32(id.cast_unsigned()).finish(), message)
        }
        RegistryRow::Subject(name) => {
            let message = registry.subject(name).map(|subject| stored::SubjectRow {
                revision: subject.revision,
                settings: Some(stored_settings(subject.settings)),
            });
            row(KeyWriter::new(SUBJECT).text(name).finish(), message)
        }
        RegistryRow::Version(name, number) => {
            let message = registry.version(name, *number).cloned().map(|version| {
                let StoredVersion { id, author, time_ms, is_deleted } = version;
                stored::SchemaVersionRow { id, author, time_ms, is_deleted }
            });
            let key = KeyWriter::new(SCHEMA_VERSION).text(name).uint32(number.cast_unsigned());
            row(key.finish(), message)
        }
    }
}

pub(super) fn load(
    registry: &mut SchemaRegistry,
    tag: u8,
    key: &[u8],
    value: &[u8],
) -> Result<(), RowError> {
    let malformed = |source| RowError::Value { family: FAMILY, source };
    match tag {
        REGISTRY => {
            read_key(FAMILY, key, |_| Ok(()))?;
            let root: stored::RegistryRow = read(FAMILY, value)?;
            registry.root = RegistryRoot {
                last_id: root.last_id,
                last_revision: root.last_revision,
                settings_revision: root.settings_revision,
                absent_revision: root.absent_revision,
                settings: settings(&root.settings.unwrap_or_default()).map_err(malformed)?,
            };
        }
        SCHEMA => {
            let id = read_key(FAMILY, key, KeyReader::uint32)?.cast_signed();
            registry.insert_schema(id, schema(read(FAMILY, value)?).map_err(malformed)?);
        }
        SUBJECT => {
            let subject = registry.subject_mut(read_key(FAMILY, key, KeyReader::text)?);
            let stored: stored::SubjectRow = read(FAMILY, value)?;
            subject.revision = stored.revision;
            subject.settings = settings(&stored.settings.unwrap_or_default()).map_err(malformed)?;
        }
        _ => {
            let (name, number) = read_key(FAMILY, key, |key| Ok((key.text()?, key.uint32()?)))?;
            let stored::SchemaVersionRow { id, author, time_ms, is_deleted } = read(FAMILY, value)?;
            if registry.schema(id).is_none() {
                return Err(RowError::Impossible {
                    family: FAMILY,
                    what: "a version has a schema",
                });
            }
            let version = StoredVersion { id, author, time_ms, is_deleted };
            registry.insert_version(name, number.cast_signed(), version);
        }
    }
    Ok(())
}
