//! What only the page of a share group has: its settings, and the redrive of its dead letters.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Deserialize;
use serde_json::json;
use waymark_client::{ConfigChange, RedriveOptions};

use super::ApiCall;
use super::groups::GroupQuery;
use crate::response::ApiResult;

/// The dialog rather reports letters as left than waits longer for room in a partition.
const REDRIVE_PATIENCE: Duration = Duration::from_secs(5);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct SettingsChange {
    group: String,
    #[serde(default)]
    set: BTreeMap<String, String>,
    #[serde(default)]
    unset: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RedriveQuery {
    group: String,
    dry_run: bool,
}

pub(super) async fn settings(call: &ApiCall) -> ApiResult {
    let GroupQuery { group } = call.input()?;
    Ok(json!(call.session.reader().await?.group_settings(&group).await?))
}

pub(super) async fn alter(call: &ApiCall) -> ApiResult {
    let SettingsChange { group, set, unset } = call.input()?;
    let set = set.into_iter().map(|(key, value)| ConfigChange::Set(key, value));
    let changes = set.chain(unset.into_iter().map(ConfigChange::Delete));
    let admin = call.session.writer().await?.admin();
    Ok(json!(admin.alter_group_settings(&group, changes, false).await?))
}

pub(super) async fn redrive(call: &ApiCall) -> ApiResult {
    let RedriveQuery { group, dry_run } = call.input()?;
    let options = RedriveOptions::default().dry_run(dry_run).patience(REDRIVE_PATIENCE);
    Ok(json!(call.session.writer().await?.admin().redrive_in_steps(&group, options).await?))
}
