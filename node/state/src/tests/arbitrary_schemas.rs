//! Generates entries of the schema registry, from so few values that many of them apply.

use std::sync::Arc;

use proptest::prelude::*;
use proptest::{option, sample};
use waymark_proto::schemas::{
    CompatibilityLevel, RegistryMode, SchemaContract, SchemaDefinition, SchemaReference, SchemaType,
};

use crate::command::CatalogCommand;
use crate::schemas::{
    ImportedVersion, NewVersion, Revisions, SchemaChange, SchemaEntry, StoredSchema,
    SubjectSettings,
};

fn subject() -> impl Strategy<Value = String> {
    sample::select(&["a", "a", "b", ""][..]).prop_map(str::to_owned)
}

fn version() -> impl Strategy<Value = NewVersion> {
    let imported = (1..4, option::of(1..3), any::<bool>())
        .prop_map(|(id, version, is_deleted)| ImportedVersion { id, version, is_deleted });
    let reference = option::weighted(0.2, (subject(), 1..3, 1..3));
    let parts =
        (0..3_u8, sample::select(SchemaType::ALL), reference, option::weighted(0.2, imported));
    parts.prop_map(|(content, schema_type, reference, imported)| {
        let referenced_ids = reference.iter().map(|(.., id)| *id).collect();
        let reference =
            reference.map(|(subject, number, _)| SchemaReference::new("r", subject, number));
        let part = |text: &str| (content == 2).then(|| text.to_owned());
        let definition =
            SchemaDefinition::new(schema_type, "text", reference.into_iter().collect())
                .with_contract(SchemaContract::new(part("metadata"), part("rules")));
        let schema = StoredSchema { definition, fingerprint: [content; 32], guid: [content; 16] };
        let (schema, author) = (Arc::new(schema), "User:a".to_owned());
        NewVersion { schema, referenced_ids, author, time_ms: 5, max_bytes: 2_000, imported }
    })
}

pub(super) fn schema_entry() -> impl Strategy<Value = CatalogCommand> {
    let level = option::of(sample::select(CompatibilityLevel::ALL));
    let change = prop_oneof![
        version().prop_map(SchemaChange::Register),
        (1..3, any::<bool>()).prop_map(|(number, is_permanent)| SchemaChange::Delete {
            versions: vec![number],
            is_permanent
        }),
        (level, option::of(sample::select(RegistryMode::ALL))).prop_map(|(compatibility, mode)| {
            SchemaChange::Settings(SubjectSettings { compatibility, mode })
        }),
    ];
    let seen = (0..2_u64, prop_oneof![4 => Just(0), 1 => Just(1)])
        .prop_map(|(subject, registry)| Revisions { subject, registry });
    (subject(), seen, change).prop_map(|(subject, seen, change)| {
        CatalogCommand::Schema(SchemaEntry { subject, seen, change })
    })
}
