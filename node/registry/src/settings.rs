//! The routes under `/config` and `/mode`. An empty subject is the whole registry.

use serde::Deserialize;
use serde_json::json;
use waymark_node_broker::schemas::SettingsChange;
use waymark_proto::schemas::RegistryError::{
    InvalidLevel, InvalidMode, LevelNotSet, ModeNotSet, NotPermitted,
};
use waymark_proto::schemas::{CompatibilityLevel, RegistryError, RegistryMode};

use crate::request::{Answered, Contract, RestCall, refuse_contracts};

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct ConfigBody {
    compatibility: Option<String>,
    /// What a client has read, and sends back.
    compatibility_level: Option<String>,
    alias: Option<String>,
    compatibility_group: Option<String>,
    default_metadata: Option<Contract>,
    override_metadata: Option<Contract>,
    default_rule_set: Option<Contract>,
    override_rule_set: Option<Contract>,
}

#[derive(Debug, Deserialize)]
struct ModeBody {
    mode: String,
}

impl RestCall<'_> {
    /// Returns a subject's own setting, or that of the registry if the request allows it.
    fn setting<T: Default>(
        &self,
        name: &str,
        [own, registry]: [Option<T>; 2],
        unset: RegistryError,
    ) -> Answered<T> {
        let falls_back = name.is_empty() || self.has_flag("defaultToGlobal");
        let found = own.or_else(|| falls_back.then(|| registry.unwrap_or_default()));
        Ok(found.ok_or_else(|| {
            unset.because(format_args!("Subject '{name}' does not have this setting configured"))
        })?)
    }

    pub(crate) async fn get_level(&self, name: &str) -> Answered {
        let view = self.guard.subject(name, self.deadline).await?;
        let level = self.setting(
            name,
            [view.settings.compatibility, view.registry.compatibility],
            LevelNotSet,
        )?;
        Ok(json!({ "compatibilityLevel": level.name() }))
    }

    pub(crate) async fn set_level(&self, name: &str) -> Answered {
        let body: ConfigBody = self.json()?;
        refuse_contracts([
            &body.default_metadata,
            &body.override_metadata,
            &body.default_rule_set,
            &body.override_rule_set,
        ])?;
        if [body.alias, body.compatibility_group].iter().flatten().any(|text| !text.is_empty()) {
            return Err(NotPermitted
                .because("aliases and compatibility groups are not supported")
                .into());
        }
        let Some(level) = body.compatibility.or(body.compatibility_level) else {
            return Ok(json!({}));
        };
        let level: CompatibilityLevel = level.parse().map_err(|why| {
            InvalidLevel.because(format_args!("Invalid compatibility level: {why}"))
        })?;
        let change =
            SettingsChange { compatibility: Some(Some(level)), ..SettingsChange::default() };
        self.guard.alter_registry(name, change, self.deadline).await?;
        Ok(json!({ "compatibility": level.name() }))
    }

    pub(crate) async fn unset_level(&self, name: &str) -> Answered {
        let old = self.get_level(name).await?;
        let change = SettingsChange { compatibility: Some(None), ..SettingsChange::default() };
        self.guard.alter_registry(name, change, self.deadline).await?;
        Ok(old)
    }

    pub(crate) async fn get_mode(&self, name: &str) -> Answered {
        let view = self.guard.subject(name, self.deadline).await?;
        let mode = self.setting(name, [view.settings.mode, view.registry.mode], ModeNotSet)?;
        Ok(json!({ "mode": mode.name() }))
    }

    pub(crate) async fn set_mode(&self, name: &str) -> Answered {
        let mode: RegistryMode = self
            .json::<ModeBody>()?
            .mode
            .parse()
            .map_err(|why| InvalidMode.because(format_args!("Invalid mode: {why}")))?;
        let change = SettingsChange {
            mode: Some(Some(mode)),
            is_forced: self.has_flag("force"),
            ..SettingsChange::default()
        };
        self.guard.alter_registry(name, change, self.deadline).await?;
        Ok(json!({ "mode": mode.name() }))
    }

    pub(crate) async fn unset_mode(&self, name: &str) -> Answered {
        let old = self.get_mode(name).await?;
        let change = SettingsChange { mode: Some(None), ..SettingsChange::default() };
        self.guard.alter_registry(name, change, self.deadline).await?;
        Ok(old)
    }
}
