//! Applies the changes of the registry, and keeps its indexes.

use std::sync::Arc;

use waymark_node_base::mutants;
use waymark_proto::schemas::RegistryMode;

use super::{
    NewVersion, RegistryRow, SchemaChange, SchemaEntry, SchemaRegistry, StoredSchema,
    StoredSubject, StoredVersion, SubjectSettings, schema_bytes, subject_bytes, version_bytes,
};
use crate::reply::Refusal;

/// So many ids are skipped when records may name schemas that the registry lacks.
const SKIPPED_IDS: i32 = 100_000;

impl SchemaRegistry {
    /// Applies an entry. After a refusal its proposer checks again, and so learns the cause.
    pub(crate) fn apply(&mut self, entry: SchemaEntry) -> Result<(), Refusal> {
        let SchemaEntry { subject, seen, change } = entry;
        let present = self.revisions(&subject);
        let outdated = || Refusal::VersionMismatch { actual: present.subject };
        let is_stale = seen != present && !mutants::planted!("stale-check-commits");
        if is_stale || self.check(&subject, &change).is_err() {
            return Err(outdated());
        }
        match change {
            SchemaChange::Register(new) => {
                let (id, number) = self.place_of(&subject, &new).map_err(|_| outdated())?;
                self.register(&subject, number, id, new);
            }
            SchemaChange::Delete { versions, is_permanent } => {
                self.delete(&subject, &versions, is_permanent);
            }
            SchemaChange::Settings(settings) if subject.is_empty() => self.set_defaults(settings),
            SchemaChange::Settings(settings) => self.subject_mut(&subject).settings = settings,
        }
        self.revise(subject);
        Ok(())
    }

    fn set_defaults(&mut self, settings: SubjectSettings) {
        let old = std::mem::replace(&mut self.root.settings, settings);
        if old.mode == Some(RegistryMode::Import) && settings.mode != old.mode {
            self.skip_ids();
        }
    }

    /// Gives a subject that has changed a new revision, or removes it if nothing is left of it.
    pub(super) fn revise(&mut self, name: String) {
        self.root.last_revision += 1;
        self.dirty.insert(RegistryRow::Root);
        let revision = self.root.last_revision;
        if name.is_empty() {
            self.root.settings_revision = revision;
            return;
        }
        let subject = self.subject_mut(&name);
        subject.revision = revision;
        if subject.versions.is_empty() && subject.settings == SubjectSettings::default() {
            self.subjects.remove(&name);
            self.bytes -= subject_bytes(&name);
            self.root.absent_revision = revision;
        }
        self.dirty.insert(RegistryRow::Subject(name));
    }

    fn register(&mut self, subject: &str, number: i32, id: i32, new: NewVersion) {
        let NewVersion { schema, author, time_ms, imported, .. } = new;
        let is_deleted = imported.is_some_and(|imported| imported.is_deleted);
        if !self.schemas.contains_key(&id) || mutants::planted!("import-overwrites") {
            self.insert_schema(id, schema);
            self.dirty.insert(RegistryRow::Schema(id));
        }
        self.root.last_id = self.root.last_id.max(id);
        match self.subject_mut(subject).versions.get_mut(&number) {
            Some(imported_before) => imported_before.is_deleted = is_deleted,
            None => self.insert_version(
                subject,
                number,
                StoredVersion { id, author, time_ms, is_deleted },
            ),
        }
        self.dirty.insert(RegistryRow::Version(subject.to_owned(), number));
    }

    fn delete(&mut self, name: &str, numbers: &[i32], is_permanent: bool) {
        let had_versions = !self.subject_mut(name).versions.is_empty();
        for &number in numbers {
            let Some(version) = self.subject_mut(name).versions.get_mut(&number) else { continue };
            version.is_deleted = true;
            if is_permanent {
                self.remove_version(name, number);
            }
            self.dirty.insert(RegistryRow::Version(name.to_owned(), number));
        }
        // As at Confluent since 8.1, the settings go when the last version is removed.
        let subject = self.subject_mut(name);
        if had_versions && subject.versions.is_empty() {
            subject.settings = SubjectSettings::default();
        }
    }

    pub(crate) fn subject_mut(&mut self, name: &str) -> &mut StoredSubject {
        self.subjects.entry(name.to_owned()).or_insert_with(|| {
            self.bytes += subject_bytes(name);
            StoredSubject::default()
        })
    }

    pub(crate) fn insert_schema(&mut self, id: i32, schema: Arc<StoredSchema>) {
        self.bytes += schema_bytes(&schema);
        self.ids_by_fingerprint.insert((schema.fingerprint, id));
        self.ids_by_guid.insert((schema.guid, id));
        let references = schema.definition.references.iter();
        self.referrers.extend(references.map(|one| (one.subject.clone(), one.version, id)));
        self.schemas.insert(id, schema);
    }

    pub(crate) fn insert_version(&mut self, subject: &str, number: i32, version: StoredVersion) {
        self.bytes += version_bytes(subject, &version.author);
        self.uses.entry(version.id).or_default().insert((subject.to_owned(), number));
        self.subject_mut(subject).versions.insert(number, version);
    }

    /// Removes a version, and its schema if no other version has that.
    fn remove_version(&mut self, subject: &str, number: i32) {
        let removed = self.subject_mut(subject).versions.remove(&number);
        let Some(StoredVersion { id, author, .. }) = removed else { return };
        self.bytes -= version_bytes(subject, &author);
        let uses = self.uses.entry(id).or_default();
        uses.remove(&(subject.to_owned(), number));
        if !uses.is_empty() {
            return;
        }
        self.uses.remove(&id);
        let Some(schema) = self.schemas.remove(&id) else { return };
        self.bytes -= schema_bytes(&schema);
        self.ids_by_fingerprint.remove(&(schema.fingerprint, id));
        self.ids_by_guid.remove(&(schema.guid, id));
        for reference in &schema.definition.references {
            self.referrers.remove(&(reference.subject.clone(), reference.version, id));
        }
        self.dirty.insert(RegistryRow::Schema(id));
    }

    /// Skips the ids of schemas that a backup, a recovery or an import may have missed.
    pub(crate) fn skip_ids(&mut self) {
        self.root.last_id = self.root.last_id.saturating_add(SKIPPED_IDS);
        self.dirty.insert(RegistryRow::Root);
    }
}
