//! The routes under `/subjects` and `/compatibility`.

use std::collections::BTreeSet;

use serde_json::json;
use uuid::Uuid;
use waymark_node_broker::schemas::{CheckScope, NewSchema, SubjectSummary, SubjectVersion};
use waymark_node_state::schemas::ImportedVersion;
use waymark_proto::schemas::RegistryError::{
    InvalidSchema, SubjectNotSoftDeleted, SubjectSoftDeleted, VersionSoftDeleted,
};
use waymark_proto::schemas::SchemaDefinition;

use crate::request::{Answered, RestCall, SchemaBody, subject, version};
use crate::schemas::guid_text;

impl RestCall<'_> {
    /// Returns whether a list shows what is live, and whether it shows what is deleted.
    fn shown(&self) -> (bool, bool) {
        let only_deleted = self.has_flag("deletedOnly");
        (!only_deleted, only_deleted || self.has_flag("deleted"))
    }

    pub(crate) async fn list_subjects(&self) -> Answered {
        let prefix = subject(self.text("subjectPrefix"))?;
        let (subjects, _) = self.guard.subjects(prefix, self.deadline).await?;
        let (live, deleted) = self.shown();
        let is_shown = |one: &SubjectSummary| {
            if one.live_versions > 0 { live } else { deleted && one.deleted_versions > 0 }
        };
        Ok(self.page(subjects.into_iter().filter(is_shown).map(|one| one.name)).into())
    }

    pub(crate) async fn list_versions(&self, name: &str) -> Answered {
        let view = self.guard.subject(name, self.deadline).await?;
        let (live, deleted) = self.shown();
        let listed = view.listed(deleted)?.into_iter().filter(|one| live || one.stored.is_deleted);
        Ok(self.page(listed.map(|one| one.number)).into())
    }

    pub(crate) async fn version_of(&self, name: &str, number: &str) -> Answered<SubjectVersion> {
        let number = version(number)?;
        let view = self.guard.subject(name, self.deadline).await?;
        Ok(view.version(number, self.has_flag("deleted"))?.clone())
    }

    pub(crate) async fn list_referrers(&self, name: &str, number: &str) -> Answered {
        let number = version(number)?;
        let view = self.guard.subject(name, self.deadline).await?;
        let referrers = self.guard.referrers(view.version(number, number.is_some())?)?;
        let shown =
            referrers.iter().filter(|one| !one.stored.is_deleted || self.has_flag("deleted"));
        Ok(self.page(BTreeSet::from_iter(shown.map(|one| one.stored.id))).into())
    }

    pub(crate) async fn look_up(&self, name: &str) -> Answered {
        let schema = self.json::<SchemaBody>()?.definition()?;
        let found =
            self.guard.look_up_schema(name, &schema, self.has_flag("deleted"), self.deadline);
        self.version_json(&found.await?).await
    }

    pub(crate) async fn version_with_properties(&self, name: &str) -> Answered {
        let wanted = Vec::from_iter(self.texts("key").zip(self.texts("value")));
        let view = self.guard.subject(name, self.deadline).await?;
        self.version_json(view.with_properties(&wanted, self.has_flag("deleted"))?).await
    }

    async fn schema_to_register(
        &self,
        name: &str,
        body: &SchemaBody,
    ) -> Answered<SchemaDefinition> {
        if !body.has_only_contract() {
            return body.definition();
        }
        let view = self.guard.subject(name, self.deadline).await?;
        Ok(view.version(None, false)?.schema.definition.clone().with_contract(body.contract()))
    }

    pub(crate) async fn register(&self, name: &str) -> Answered {
        let body: SchemaBody = self.json()?;
        let [id, number] = [body.id, body.version].map(|given| given.filter(|given| *given > 0));
        let guid =
            body.guid.as_deref().filter(|guid| !guid.is_empty()).map(Uuid::parse_str).transpose();
        let registration = NewSchema {
            subject: name.to_owned(),
            schema: self.schema_to_register(name, &body).await?,
            expected_number: number.filter(|_| id.is_none()),
            imported: id.map(|id| ImportedVersion { id, version: number, is_deleted: false }),
            guid: guid
                .map_err(|_| InvalidSchema.because("a GUID is a UUID"))?
                .map(Uuid::into_bytes),
        };
        let new = self.guard.register_schema(&registration, self.deadline).await?;
        let (given, stored) = (body.contract(), &new.schema.definition.contract);
        if body.has_only_contract() || given.clone().or(stored) != given {
            // The client learns what the version has inherited.
            return self.version_json(&new).await;
        }
        // Without the text, which a client would cache in place of the form that it has sent.
        Ok(json!({ "id": new.stored.id, "guid": guid_text(&new.schema), "version": new.number }))
    }

    pub(crate) async fn check(&self, name: &str, number: Option<&str>) -> Answered {
        let scope = number.map(version).transpose()?.map_or(CheckScope::Level, CheckScope::Version);
        let schema = self.json::<SchemaBody>()?.definition()?;
        let found = match self.guard.check_schema(name, &schema, scope, self.deadline).await {
            Err(why) if self.has_flag("verbose") && why.actual == Some(InvalidSchema as i64) => {
                vec![why.message.clone()]
            }
            found => found?,
        };
        let mut verdict = json!({ "is_compatible": found.is_empty() });
        if self.has_flag("verbose") {
            verdict["messages"] = found.into();
        }
        Ok(verdict)
    }

    pub(crate) async fn delete_subject(&self, name: &str) -> Answered {
        let is_permanent = self.has_flag("permanent");
        let view = self.guard.subject(name, self.deadline).await?;
        view.listed(true)?;
        let refusal = match (view.listed(false).is_ok(), is_permanent) {
            (true, true) => Some((
                SubjectNotSoftDeleted,
                "was not deleted first before being permanently deleted",
            )),
            (false, false) => Some((
                SubjectSoftDeleted,
                "was soft deleted. Set permanent=true to delete permanently",
            )),
            _ => None,
        };
        if let Some((code, why)) = refusal {
            return Err(code.because(format_args!("Subject '{name}' {why}")).into());
        }
        let numbers = Vec::from_iter(view.listed(is_permanent)?.iter().map(|one| one.number));
        self.guard.delete_versions(name, numbers.clone(), is_permanent, self.deadline).await?;
        Ok(numbers.into())
    }

    pub(crate) async fn delete_version(&self, name: &str, number: &str) -> Answered {
        let (number, is_permanent) = (version(number)?, self.has_flag("permanent"));
        let view = self.guard.subject(name, self.deadline).await?;
        let found = view.version(number, is_permanent || number.is_some())?;
        if found.stored.is_deleted && !is_permanent {
            let why = format!(
                "Subject '{name}' Version {} was soft deleted. Set permanent=true to delete permanently",
                found.number
            );
            return Err(VersionSoftDeleted.because(why).into());
        }
        self.guard.delete_versions(name, vec![found.number], is_permanent, self.deadline).await?;
        Ok(found.number.into())
    }
}
