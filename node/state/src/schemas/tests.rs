//! Tests the rules of the registry, one entry at a time.

use waymark_node_base::mutants::holds_unless;
use waymark_proto::schemas::{RegistryError, SchemaDefinition, SchemaReference, SchemaType};

use super::*;

/// Returns a version whose schema is told apart by one byte.
fn version(content: u8, references: &[(&str, i32, i32)]) -> NewVersion {
    let named =
        references.iter().map(|(subject, number, _)| SchemaReference::new("r", *subject, *number));
    let definition = SchemaDefinition::new(SchemaType::Avro, content.to_string(), named.collect());
    NewVersion {
        schema: Arc::new(StoredSchema {
            definition,
            fingerprint: [content; 32],
            guid: [content; 16],
        }),
        referenced_ids: references.iter().map(|(.., id)| *id).collect(),
        author: "User:a".to_owned(),
        time_ms: 1,
        max_bytes: 10_000,
        imported: None,
    }
}

fn imported(content: u8, id: i32, number: i32) -> SchemaChange {
    let imported = Some(ImportedVersion { id, version: Some(number), is_deleted: false });
    SchemaChange::Register(NewVersion { imported, ..version(content, &[]) })
}

fn deletion(number: i32, is_permanent: bool) -> SchemaChange {
    SchemaChange::Delete { versions: vec![number], is_permanent }
}

fn in_mode(mode: RegistryMode) -> SchemaChange {
    SchemaChange::Settings(SubjectSettings { mode: Some(mode), compatibility: None })
}

impl SchemaRegistry {
    fn entry(&self, subject: &str, change: SchemaChange) -> SchemaEntry {
        SchemaEntry { subject: subject.to_owned(), seen: self.revisions(subject), change }
    }

    /// Applies a change, or returns the code of its refusal.
    fn change(&mut self, subject: &str, change: SchemaChange) -> Option<i64> {
        let code = self.check(subject, &change).err().and_then(|failure| failure.actual);
        assert_eq!(self.apply(self.entry(subject, change)).is_err(), code.is_some());
        code
    }

    /// Registers a schema, and returns its number and its id.
    fn add(&mut self, subject: &str, content: u8) -> (i32, i32) {
        assert_eq!(self.change(subject, SchemaChange::Register(version(content, &[]))), None);
        self.subjects[subject].live().last().map(|(number, last)| (number, last.id)).unwrap()
    }

    fn remove(&mut self, subject: &str, number: i32) {
        for is_permanent in [false, true] {
            assert_eq!(self.change(subject, deletion(number, is_permanent)), None);
        }
    }
}

#[test]
fn a_schema_has_one_id_in_every_subject_and_a_new_version_lies_above_the_deleted_ones() {
    let mut registry = SchemaRegistry::default();
    assert_eq!(
        [registry.add("a", 1), registry.add("a", 2), registry.add("b", 2)],
        [(1, 1), (2, 2), (1, 2)]
    );
    registry.change("a", deletion(2, false));
    assert_eq!(registry.add("a", 2), (3, 2));
}

#[test]
fn an_id_is_never_given_to_another_schema() {
    holds_unless("id-reused-after-delete", || {
        let mut registry = SchemaRegistry::default();
        registry.add("a", 1);
        registry.remove("a", 1);
        assert_eq!((registry.bytes(), registry.rows().count()), (0, 1));
        registry.add("a", 2) == (1, 2)
    });
}

#[test]
fn a_restored_registry_skips_the_ids_that_clients_may_have_cached() {
    let mut registry = SchemaRegistry::default();
    registry.add("a", 1);
    registry.skip_ids();
    assert_eq!(registry.add("a", 2), (2, 100_002));
}

#[test]
fn an_entry_is_refused_once_its_subject_or_the_settings_have_changed() {
    let changes: [fn(&mut SchemaRegistry); 3] = [
        |registry| assert_eq!(registry.add("a", 2), (1, 1)),
        |registry| assert_eq!(registry.change("", in_mode(RegistryMode::ReadWrite)), None),
        |registry| {
            registry.add("a", 1);
            registry.remove("a", 1);
        },
    ];
    for overtake in changes {
        holds_unless("stale-check-commits", || {
            let mut registry = SchemaRegistry::default();
            let late = registry.entry("a", SchemaChange::Register(version(1, &[])));
            overtake(&mut registry);
            registry.apply(late).is_err()
        });
    }
}

#[test]
fn a_version_stays_while_another_refers_to_it() {
    holds_unless("referenced-version-removed", || {
        let (mut registry, refused) = (SchemaRegistry::default(), RegistryError::ReferenceExists);
        registry.add("a", 1);
        registry.change("b", SchemaChange::Register(version(2, &[("a", 1, 1)])));
        let steps =
            [("a", false), ("b", false), ("a", false), ("a", true), ("b", true), ("a", true)];
        let codes =
            steps.map(|(subject, for_good)| registry.change(subject, deletion(1, for_good)));
        codes == [Some(refused as i64), None, None, Some(refused as i64), None, None]
    });
}

#[test]
fn a_reference_to_a_version_that_was_replaced_meanwhile_is_refused() {
    let mut registry = SchemaRegistry::default();
    registry.add("a", 1);
    let late = registry.entry("b", SchemaChange::Register(version(2, &[("a", 1, 1)])));
    registry.remove("a", 1);
    registry.add("a", 3);
    let seen = registry.revisions("b");
    assert!(registry.apply(SchemaEntry { seen, ..late }).is_err());
}

#[test]
fn an_import_keeps_its_ids_and_overwrites_nothing() {
    let refused = Some(RegistryError::NotPermitted as i64);
    holds_unless("import-overwrites", || {
        let mut registry = SchemaRegistry::default();
        assert_eq!(registry.change("a", imported(1, 70, 5)), refused);
        registry.change("", in_mode(RegistryMode::Import));
        assert_eq!(registry.change("a", SchemaChange::Register(version(1, &[]))), refused);
        let changes =
            [imported(1, 70, 5), imported(1, 70, 5), imported(2, 71, 5), imported(2, 70, 6)];
        let codes = changes.map(|change| registry.change("a", change));
        registry.change("", in_mode(RegistryMode::ReadWrite));
        assert_eq!((registry.add("b", 1), registry.add("b", 3)), ((1, 70), (2, 100_071)));
        codes == [None, None, refused, refused]
    });
}

#[test]
fn a_subject_keeps_its_settings_until_its_last_version_is_removed() {
    let mut registry = SchemaRegistry::default();
    registry.add("a", 1);
    registry.change("a", in_mode(RegistryMode::ReadWrite));
    registry.change("a", deletion(1, false));
    assert!(registry.subjects["a"].settings.mode.is_some());
    registry.change("a", deletion(1, true));
    assert!(registry.subject("a").is_none());
}

#[test]
fn a_full_or_read_only_registry_takes_no_version() {
    let mut registry = SchemaRegistry::default();
    registry.add("a", 1);
    let beyond = NewVersion { max_bytes: registry.bytes(), ..version(2, &[]) };
    assert_eq!(registry.change("a", SchemaChange::Register(beyond)), Some(42209));
    assert_eq!(registry.change("a", deletion(1, true)), Some(40407));
    registry.change("a", in_mode(RegistryMode::ReadOnly));
    assert_eq!(registry.change("a", SchemaChange::Register(version(2, &[]))), Some(42205));
    assert_eq!(registry.change("a", deletion(1, false)), Some(42205));
}
