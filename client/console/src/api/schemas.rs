//! The pages Schemas and Subject, and their dialog that registers a schema.

use serde::Deserialize;
use serde_json::{Value, json};
use waymark_client::cli::reading::{RecordEncoder, SchemaChoice};
use waymark_client::{
    RegistrySettings, SchemaDefinition, SchemaKey, SchemaReference, SchemaType, SchemaVersion,
};

use super::ApiCall;
use super::table::TableQuery;
use crate::response::{ApiError, ApiResult};

/// The page names so many versions, the newest.
const NAMED_VERSIONS: usize = 1_000;

#[derive(Deserialize)]
struct SubjectQuery {
    subject: String,
}

#[derive(Deserialize)]
struct SchemaQuery {
    id: i32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TypedSchema {
    subject: String,
    r#type: String,
    text: String,
    /// The name in the text, the subject and the version of each.
    #[serde(default)]
    references: Vec<(String, String, i32)>,
}

impl TypedSchema {
    fn split(self) -> ApiResult<(String, SchemaDefinition)> {
        let schema_type = self.r#type.parse::<SchemaType>();
        let schema_type = schema_type.map_err(|why| ApiError::invalid(why.to_string()))?;
        let each = self.references.into_iter();
        let references =
            each.map(|(name, subject, version)| SchemaReference::new(name, subject, version));
        Ok((self.subject, SchemaDefinition::new(schema_type, self.text, references.collect())))
    }
}

fn version_row(version: &SchemaVersion) -> Value {
    json!({
        "version": version.version, "id": version.id, "type": version.schema_type.name(),
        "deleted": version.is_deleted, "author": version.author, "time_ms": version.time_ms,
    })
}

fn rules(own: RegistrySettings, registry: RegistrySettings) -> Value {
    let (level, mode) = own.within(registry);
    json!({ "level": level.name(), "own_level": own.compatibility.is_some(), "mode": mode.name() })
}

pub(super) async fn list(call: &ApiCall) -> ApiResult {
    let query: TableQuery = call.input()?;
    let listed = call.session.subjects().await?;
    let matches = query.matcher();
    let mut subjects = Vec::from_iter(listed.subjects.iter().filter(|one| matches(&one.name)));
    query.sort(&mut subjects, |subject, column| match column {
        "versions" => Some(subject.live_versions.into()),
        "time_ms" => Some(subject.latest.as_ref()?.time_ms as f64),
        _ => None,
    });
    let rows = query.page(&subjects).iter().map(|subject| {
        json!({
            "name": subject.name, "latest": subject.latest.as_ref().map(version_row),
            "versions": subject.live_versions, "deleted_versions": subject.deleted_versions,
            "rules": rules(subject.settings, listed.registry),
        })
    });
    let usual = rules(RegistrySettings::default(), listed.registry);
    Ok(json!({ "total": subjects.len(), "rows": Vec::from_iter(rows), "rules": usual }))
}

pub(super) async fn describe(call: &ApiCall) -> ApiResult {
    let SubjectQuery { subject } = call.input()?;
    let described = call.session.reader().await?.describe_subject(&subject).await?;
    if described.versions.is_empty() && described.settings == RegistrySettings::default() {
        return Err(ApiError::not_found(format!("the registry has no subject {subject:?}")));
    }
    let versions = described.versions.iter().rev().take(NAMED_VERSIONS).map(version_row);
    Ok(json!({
        "total": described.versions.len(), "rows": Vec::from_iter(versions),
        "rules": rules(described.settings, described.registry),
    }))
}

pub(super) async fn text(call: &ApiCall) -> ApiResult {
    let SchemaQuery { id } = call.input()?;
    let schema = call.session.reader().await?.schema(SchemaKey::Id(id)).await?.definition;
    let references = schema.references.iter().map(|reference| {
        json!({ "name": reference.name, "subject": reference.subject, "version": reference.version })
    });
    Ok(json!({
        "id": id, "text": schema.text, "references": Vec::from_iter(references),
        "metadata": schema.contract.metadata, "rule_set": schema.contract.rule_set,
    }))
}

/// Says whether a subject has a version, and gives a record for it unless none can be written.
pub(super) async fn example(call: &ApiCall) -> ApiResult {
    let SubjectQuery { subject } = call.input()?;
    let admin = call.session.reader().await?;
    if admin.describe_subject(&subject).await?.version(None).is_none() {
        return Ok(json!({ "has_version": false, "text": null }));
    }
    let newest = SchemaChoice::new(&format!("{subject}:latest"), None);
    let encoder = RecordEncoder::new(&admin, None, Some(newest)).await.ok();
    Ok(json!({ "has_version": true, "text": encoder.and_then(|encoder| encoder.example_value()) }))
}

pub(super) async fn check(call: &ApiCall) -> ApiResult {
    let (subject, schema) = call.input::<TypedSchema>()?.split()?;
    let admin = call.session.reader().await?;
    let found = admin.check_schema(&subject, &schema).await?;
    let is_first = admin.describe_subject(&subject).await?.version(None).is_none();
    Ok(json!({ "incompatibilities": found, "first_version": is_first }))
}

pub(super) async fn register(call: &ApiCall) -> ApiResult {
    let (subject, schema) = call.input::<TypedSchema>()?.split()?;
    let admin = call.session.writer().await?.admin();
    Ok(version_row(&admin.register_schema(&subject, &schema).await?))
}
