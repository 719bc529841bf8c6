//! Reads the subjects within a prefix, and those that they or the file refer to.

use std::collections::BTreeSet;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use waymark_client::cli::Failure;
use waymark_client::{
    Admin, ErrorCode, RegistrySettings, SchemaDefinition, SchemaKey, SchemaVersion,
};

use super::super::model::{COMPATIBILITY, EntryName, EntryValues, MODE};
use super::{CALLS_AT_ONCE, ClusterReader, if_supported};

fn values(settings: RegistrySettings) -> EntryValues {
    let level = settings.compatibility.map(|level| (COMPATIBILITY.to_owned(), level.to_string()));
    level.into_iter().chain(settings.mode.map(|mode| (MODE.to_owned(), mode.to_string()))).collect()
}

/// Returns the versions of a subject that the caller may see. A deleted one has no schema.
async fn versions(
    admin: &Admin,
    subject: &str,
) -> Result<Vec<(SchemaVersion, Option<SchemaDefinition>)>, Failure> {
    let described = match admin.describe_subject(subject).await {
        Err(error) if error.is(ErrorCode::PermissionDenied) => return Ok(Vec::new()),
        described => described?,
    };
    let mut all = Vec::new();
    for version in described.versions {
        let schema = match version.is_deleted {
            true => None,
            false => Some(admin.schema_verbatim(SchemaKey::Id(version.id)).await?.definition),
        };
        all.push((version, schema));
    }
    Ok(all)
}

fn used_subjects(schema: &SchemaDefinition) -> impl Iterator<Item = String> {
    schema.references.iter().map(|reference| reference.subject.clone())
}

impl ClusterReader<'_> {
    pub(super) async fn read_subjects(&mut self) -> Result<(), Failure> {
        let admin = self.admin;
        let Some(listed) = if_supported(admin.list_subjects(&self.wanted.prefix).await)? else {
            return Ok(());
        };
        let entries = &mut self.view.contents.entries;
        if listed.registry != RegistrySettings::default() {
            entries.insert(EntryName::Registry, values(listed.registry));
        }
        let in_file = self.wanted.versions.values().flatten();
        let mut unread = BTreeSet::from_iter(in_file.flat_map(|one| used_subjects(&one.schema)));
        for subject in listed.subjects {
            if subject.live_versions > 0 || subject.settings != RegistrySettings::default() {
                entries.insert(EntryName::Subject(subject.name.clone()), values(subject.settings));
            }
            unread.insert(subject.name);
        }
        let mut seen = unread.clone();
        while !unread.is_empty() {
            let reads = stream::iter(&unread).map(|subject| versions(admin, subject));
            let found: Vec<_> = reads.buffered(CALLS_AT_ONCE).try_concat().await?;
            unread.clear();
            for (version, schema) in found {
                self.view.schemas.reserve(&version.subject, version.version);
                let Some(schema) = schema else { continue };
                unread.extend(used_subjects(&schema).filter(|used| seen.insert(used.clone())));
                self.view.schemas.insert(&version.subject, version.version, schema);
            }
        }
        Ok(())
    }
}
