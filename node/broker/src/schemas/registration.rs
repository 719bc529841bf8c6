//! Finds a schema among the versions of a subject, checks its compatibility with them, and
//! registers it.

use std::sync::Arc;

use tokio::time::Instant;
use waymark_node_state::schemas::{
    ImportedVersion, NewVersion, Revisions, SchemaChange, SchemaEntry, SchemaRegistry, StoredSchema,
};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::schemas::RegistryError::{
    Incompatible, InvalidSchema, NotPermitted, SchemaNotFound, VersionNotFound,
};
use waymark_proto::schemas::{CompatibilityLevel, RegistryMode, SchemaDefinition};
use waymark_schemas::{MAX_REFERENCES, MAX_TEXT_BYTES, Schema, SchemaError, Sides};

use super::parsing::{Dependencies, dependencies, parse, with_fingerprint};
use super::{Schemas, SubjectVersion, SubjectView};

/// The version in a reference that stands for the newest.
const LATEST: i32 = -1;
/// The longest name in a reference, in bytes.
const LONGEST_NAME: usize = 1_000;

/// A request for a new version.
#[derive(Debug, Clone)]
pub struct NewSchema {
    /// Its subject.
    pub subject: String,
    /// Its schema.
    pub schema: SchemaDefinition,
    /// The number that a new version must get.
    pub expected_number: Option<i32>,
    /// Its place in another registry.
    pub imported: Option<ImportedVersion>,
    /// Its GUID there.
    pub guid: Option<[u8; 16]>,
}

/// What a check of a schema covers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CheckScope {
    /// One version, or else the newest.
    Version(Option<i32>),
    /// The versions that the subject's level names.
    Level,
    /// Those, and every other reason to refuse a registration, such as the mode.
    Registration,
}

/// A caller's schema, and all that the registry had at one moment to judge it by.
struct OfferedSchema {
    subject: SubjectView,
    seen: Revisions,
    level: CompatibilityLevel,
    referenced_ids: Vec<i32>,
    schema: StoredSchema,
    parsed: Result<Arc<Schema>, Failure>,
}

impl OfferedSchema {
    fn parsed(&self) -> Result<Arc<Schema>, Failure> {
        self.parsed.clone()
    }

    fn equal_version(&self, with_deleted: bool) -> Option<&SubjectVersion> {
        let listed = self.subject.listed(with_deleted).unwrap_or_default();
        listed.into_iter().rfind(|one| one.schema.fingerprint == self.schema.fingerprint)
    }
}

/// Gives each reference its number, and returns the ids of all with their dependencies.
fn resolve(
    registry: &SchemaRegistry,
    schema: &mut SchemaDefinition,
) -> Result<(Vec<i32>, Dependencies), Failure> {
    let mut ids = Vec::new();
    for reference in &mut schema.references {
        let subject = &reference.subject;
        if reference.version == LATEST {
            let newest = registry.subject(subject).and_then(|subject| subject.live().next_back());
            reference.version = newest.map_or(LATEST, |(number, _)| number);
        }
        let found = registry.version(subject, reference.version).ok_or_else(|| {
            let missing = match reference.version {
                LATEST => format!("subject {subject:?}, which has no version"),
                number => format!("version {number} of subject {subject:?}"),
            };
            InvalidSchema
                .because(format_args!("the schema refers to {missing}: register that first"))
        });
        ids.push(found?.id);
    }
    Ok((ids, dependencies(registry, &schema.references)))
}

/// Also keeps the ids of an import from an owner whose subject was `READWRITE` before. The entry
/// names the revision of the registry's settings, so an import that begins later makes it stale.
fn check_change(
    registry: &SchemaRegistry,
    subject: &str,
    change: &SchemaChange,
    may_import: bool,
) -> Result<(), Failure> {
    registry.check(subject, change)?;
    let takes_id = matches!(change, SchemaChange::Register(new) if new.imported.is_none());
    if takes_id && !may_import && registry.settings().mode == Some(RegistryMode::Import) {
        return Err(NotPermitted.because(
            "the registry is in the mode IMPORT, and a new schema could take an id that the \
             import needs: wait for its end, or ask an administrator to register the schema",
        ));
    }
    Ok(())
}

fn check_size(schema: &SchemaDefinition) -> Result<(), Failure> {
    let references = &schema.references;
    let is_long = references.iter().any(|one| one.name.len().max(one.subject.len()) > LONGEST_NAME);
    if schema.text.len() > MAX_TEXT_BYTES || references.len() > MAX_REFERENCES || is_long {
        let why = "a schema has at most 1 MiB, and 100 references with names of 1,000 bytes";
        return Err(InvalidSchema.because(why));
    }
    Ok(())
}

fn compare(
    new: &Schema,
    old: &Schema,
    number: i32,
    level: CompatibilityLevel,
) -> Result<Vec<String>, SchemaError> {
    let (ours, theirs) = ("the new schema", &format!("version {number}"));
    let mut found = Vec::new();
    if level.is_backward() {
        found.extend(new.incompatibilities(old, Sides { reader: ours, writer: theirs })?);
    }
    if level.is_forward() {
        found.extend(old.incompatibilities(new, Sides { reader: theirs, writer: ours })?);
    }
    Ok(found.iter().map(ToString::to_string).collect())
}

impl Schemas {
    async fn offered(
        &self,
        subject: &str,
        schema: &SchemaDefinition,
        deadline: Instant,
    ) -> Result<OfferedSchema, Failure> {
        check_size(schema)?;
        let mut definition = schema.clone();
        let look = |registry: &SchemaRegistry| {
            let (view, seen) = (SubjectView::of(registry, subject), registry.revisions(subject));
            (view, seen, registry.in_effect(subject).0, resolve(registry, &mut definition))
        };
        let (subject, seen, level, resolved) = self.read_newest(deadline, look).await?;
        let (referenced_ids, needed) = resolved?;
        let work = move || {
            let parsed = parse(&definition, &needed);
            // An import keeps a text that only another parser takes.
            let canonical =
                parsed.as_ref().map_or_else(|_| definition.text.clone(), Schema::canonical);
            let invalid = |why| InvalidSchema.because(format_args!("Invalid schema: {why}"));
            (with_fingerprint(definition, &canonical), parsed.map(Arc::new).map_err(invalid))
        };
        let (schema, parsed) = self.compute(deadline, work).await?;
        Ok(OfferedSchema { subject, seen, level, referenced_ids, schema, parsed })
    }

    /// Parses a version, and runs `work` on it.
    async fn with_parsed<T: Send + 'static>(
        &self,
        version: &SubjectVersion,
        deadline: Instant,
        work: impl FnOnce(Schema) -> Result<T, SchemaError> + Send + 'static,
    ) -> Result<Result<T, SchemaError>, Failure> {
        let (needed, schema) = (self.dependencies(&version.schema)?, Arc::clone(&version.schema));
        self.compute(deadline, move || work(parse(&schema.definition, &needed)?)).await
    }

    /// Returns the version of a subject that has a schema.
    pub(crate) async fn look_up(
        &self,
        subject: &str,
        schema: &SchemaDefinition,
        with_deleted: bool,
        deadline: Instant,
    ) -> Result<SubjectVersion, Failure> {
        let offered = self.offered(subject, schema, deadline).await?;
        let listed = offered.subject.listed(with_deleted)?;
        if let Some(equal) = offered.equal_version(false).or(offered.equal_version(with_deleted)) {
            return Ok(equal.clone());
        }
        // A serializer of Avro knows its schema only with all references written out.
        let parsed = offered.parsed()?;
        let expand = move || parsed.expanded();
        let expanded =
            self.compute(deadline, expand).await?.filter(|_| schema.references.is_empty());
        let referring =
            listed.into_iter().rev().filter(|one| !one.schema.definition.references.is_empty());
        for version in referring.filter(|_| expanded.is_some()) {
            let own = self.with_parsed(version, deadline, |own| Ok(own.expanded())).await?;
            if own.is_ok_and(|own| own == expanded) {
                return Ok(version.clone());
            }
        }
        Err(SchemaNotFound.because(format_args!("Schema not found in subject '{subject}'.")))
    }

    /// Returns why a subject would refuse a schema.
    pub(crate) async fn check(
        &self,
        subject: &str,
        schema: &SchemaDefinition,
        scope: CheckScope,
        may_import: bool,
        deadline: Instant,
    ) -> Result<Vec<String>, Failure> {
        let offered = self.offered(subject, schema, deadline).await?;
        let has_versions = offered.subject.listed(false).is_ok();
        match scope {
            CheckScope::Version(Some(number)) if !has_versions => {
                return Err(VersionNotFound.because(format_args!("Version {number} not found.")));
            }
            CheckScope::Version(number) if has_versions => {
                let version = offered.subject.version(number, false)?;
                return self.incompatibilities(&offered, vec![version], deadline).await;
            }
            _ if offered.equal_version(false).is_some() => return Ok(Vec::new()),
            _ => {}
        }
        let mut found = self.incompatibilities_by_level(&offered, deadline).await?;
        if scope == CheckScope::Registration {
            let change = SchemaChange::Register(self.new_version(&offered, ""));
            let refusal =
                self.read(|registry| check_change(registry, subject, &change, may_import))?.err();
            found.extend(refusal.map(|refusal| refusal.message.clone()));
        }
        Ok(found)
    }

    fn new_version(&self, offered: &OfferedSchema, author: &str) -> NewVersion {
        let core = &self.0.core;
        NewVersion {
            schema: Arc::new(offered.schema.clone()),
            referenced_ids: offered.referenced_ids.clone(),
            author: author.to_owned(),
            time_ms: core.env.clock.now_ms(),
            max_bytes: core.options.registry.max_bytes.0,
            imported: None,
        }
    }

    async fn incompatibilities_by_level(
        &self,
        offered: &OfferedSchema,
        deadline: Instant,
    ) -> Result<Vec<String>, Failure> {
        let live = offered.subject.listed(false).unwrap_or_default().into_iter().rev();
        let count = if offered.level.is_transitive() { usize::MAX } else { 1 };
        self.incompatibilities(offered, live.take(count).collect(), deadline).await
    }

    /// Returns the incompatibilities with the first of these versions that has any.
    async fn incompatibilities(
        &self,
        offered: &OfferedSchema,
        versions: Vec<&SubjectVersion>,
        deadline: Instant,
    ) -> Result<Vec<String>, Failure> {
        let (parsed, level) = (offered.parsed()?, offered.level);
        for version in versions.into_iter().filter(|_| level != CompatibilityLevel::None) {
            let (new, number) = (Arc::clone(&parsed), version.number);
            let work = move |old| compare(&new, &old, number, level);
            let found = self.with_parsed(version, deadline, work).await?.unwrap_or_else(|why| {
                vec![format!(
                    "version {number} cannot be compared: {why}. The level NONE skips the check"
                )]
            });
            if !found.is_empty() {
                return Ok(found);
            }
        }
        Ok(Vec::new())
    }

    /// Returns the version that has a schema, and adds one if there is none.
    pub(crate) async fn register(
        &self,
        request: &NewSchema,
        author: &str,
        may_import: bool,
        deadline: Instant,
    ) -> Result<SubjectVersion, Failure> {
        let (subject, imported) = (&request.subject, request.imported);
        let has_it = |version: &SubjectVersion, schema: &StoredSchema| {
            let is_placed = imported.map_or(!version.stored.is_deleted, |wanted| {
                (version.stored.id, version.stored.is_deleted) == (wanted.id, wanted.is_deleted)
                    && wanted.version.is_none_or(|number| number == version.number)
            });
            is_placed && version.schema.fingerprint == schema.fingerprint
        };
        loop {
            let offered = self.offered(subject, &request.schema, deadline).await?;
            let schema = offered.schema.clone();
            if let Some(version) = offered.subject.versions.iter().rfind(|one| has_it(one, &schema))
            {
                return Ok(version.clone());
            }
            let entry = self.entry_for(request, offered, author, may_import, deadline).await?;
            match self.propose(entry, deadline).await {
                Ok(true) => {
                    let view = self.read(|registry| SubjectView::of(registry, subject))?;
                    if let Some(version) =
                        view.versions.into_iter().rfind(|one| has_it(one, &schema))
                    {
                        return Ok(version);
                    }
                }
                // The next round finds the version, or makes the earlier entry stale.
                Err(lost)
                    if lost.code == FailureCode::OutcomeUnknown && Instant::now() < deadline => {}
                outcome => drop(outcome?),
            }
        }
    }

    async fn entry_for(
        &self,
        request: &NewSchema,
        offered: OfferedSchema,
        author: &str,
        may_import: bool,
        deadline: Instant,
    ) -> Result<SchemaEntry, Failure> {
        let subject = request.subject.clone();
        let mut new =
            NewVersion { imported: request.imported, ..self.new_version(&offered, author) };
        if let Some(guid) = request.guid.filter(|_| request.imported.is_some()) {
            Arc::make_mut(&mut new.schema).guid = guid;
        }
        let change = SchemaChange::Register(new);
        self.read(|registry| check_change(registry, &subject, &change, may_import))??;
        let last = offered.subject.versions.last().map_or(0, |last| last.number);
        if request.expected_number.is_some_and(|number| number - 1 != last) {
            let why = format!("Version is not one more than previous version, which is {last}");
            return Err(InvalidSchema.because(why));
        }
        if request.imported.is_none() {
            let found = self.incompatibilities_by_level(&offered, deadline).await?;
            if !found.is_empty() {
                return Err(Incompatible.because(format_args!(
                    "Schema being registered is incompatible with an earlier schema for subject \
                     {subject:?}, under the level {}:\n{}",
                    offered.level,
                    found.join("\n")
                )));
            }
        }
        Ok(SchemaEntry { subject, seen: offered.seen, change })
    }
}
