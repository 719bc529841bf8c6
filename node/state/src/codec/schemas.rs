//! The stored form of the registry's entries, and of the values that its rows share with them.

use std::str::FromStr;
use std::sync::Arc;

use bytes::Bytes;
use waymark_proto::schemas::{SchemaContract, SchemaDefinition, SchemaReference};
use waymark_proto::stored::{self, schema_entry::Change};

use super::DecodeError;
use crate::schemas::{
    ImportedVersion, NewVersion, Revisions, SchemaChange, SchemaEntry, StoredSchema,
    SubjectSettings,
};

fn named<T: FromStr>(name: &str) -> Result<T, DecodeError> {
    name.parse().map_err(|_| DecodeError::Missing("known type, level or mode of the registry"))
}

fn array<const N: usize>(bytes: &[u8]) -> Result<[u8; N], DecodeError> {
    bytes.try_into().map_err(|_| DecodeError::Missing("fingerprint or GUID of a schema"))
}

pub(crate) fn stored_settings(settings: SubjectSettings) -> stored::StoredRegistrySettings {
    stored::StoredRegistrySettings {
        compatibility: settings.compatibility.map(|level| level.to_string()),
        mode: settings.mode.map(|mode| mode.to_string()),
    }
}

pub(crate) fn settings(
    settings: &stored::StoredRegistrySettings,
) -> Result<SubjectSettings, DecodeError> {
    Ok(SubjectSettings {
        compatibility: settings.compatibility.as_deref().map(named).transpose()?,
        mode: settings.mode.as_deref().map(named).transpose()?,
    })
}

pub(crate) fn stored_schema(schema: &StoredSchema) -> stored::SchemaRow {
    let reference = |reference: &SchemaReference| stored::StoredSchemaReference {
        name: reference.name.clone(),
        subject: reference.subject.clone(),
        version: reference.version,
    };
    stored::SchemaRow {
        schema_type: schema.definition.schema_type.to_string(),
        text: schema.definition.text.clone(),
        references: schema.definition.references.iter().map(reference).collect(),
        fingerprint: Bytes::copy_from_slice(&schema.fingerprint),
        guid: Bytes::copy_from_slice(&schema.guid),
        metadata: schema.definition.contract.metadata.clone(),
        rule_set: schema.definition.contract.rule_set.clone(),
    }
}

pub(crate) fn schema(row: stored::SchemaRow) -> Result<Arc<StoredSchema>, DecodeError> {
    let each = row.references.into_iter();
    let references = each.map(|one| SchemaReference::new(one.name, one.subject, one.version));
    Ok(Arc::new(StoredSchema {
        definition: SchemaDefinition::new(named(&row.schema_type)?, row.text, references.collect())
            .with_contract(SchemaContract::new(row.metadata, row.rule_set)),
        fingerprint: array(&row.fingerprint)?,
        guid: array(&row.guid)?,
    }))
}

pub(super) fn stored_entry(entry: &SchemaEntry) -> stored::SchemaEntry {
    let change = match entry.change.clone() {
        SchemaChange::Register(new) => Change::Register(stored::RegisterSchemaEntry {
            schema: Some(stored_schema(&new.schema)),
            referenced_ids: new.referenced_ids,
            author: new.author,
            time_ms: new.time_ms,
            max_bytes: new.max_bytes,
            imported: new.imported.map(|ImportedVersion { id, version, is_deleted }| {
                stored::ImportedVersion { id, version, is_deleted }
            }),
        }),
        SchemaChange::Delete { versions, is_permanent } => {
            Change::Delete(stored::DeleteVersionsEntry { versions, is_permanent })
        }
        SchemaChange::Settings(settings) => Change::Settings(stored_settings(settings)),
    };
    stored::SchemaEntry {
        subject: entry.subject.clone(),
        subject_revision: entry.seen.subject,
        registry_revision: entry.seen.registry,
        change: Some(change),
    }
}

pub(super) fn entry(entry: stored::SchemaEntry) -> Result<SchemaEntry, DecodeError> {
    let change = match entry.change.ok_or(DecodeError::Missing("change of the registry"))? {
        Change::Register(new) => SchemaChange::Register(NewVersion {
            schema: schema(new.schema.unwrap_or_default())?,
            referenced_ids: new.referenced_ids,
            author: new.author,
            time_ms: new.time_ms,
            max_bytes: new.max_bytes,
            imported: new.imported.map(|stored::ImportedVersion { id, version, is_deleted }| {
                ImportedVersion { id, version, is_deleted }
            }),
        }),
        Change::Delete(stored::DeleteVersionsEntry { versions, is_permanent }) => {
            SchemaChange::Delete { versions, is_permanent }
        }
        Change::Settings(stored) => SchemaChange::Settings(settings(&stored)?),
    };
    let seen = Revisions { subject: entry.subject_revision, registry: entry.registry_revision };
    Ok(SchemaEntry { subject: entry.subject, seen, change })
}
