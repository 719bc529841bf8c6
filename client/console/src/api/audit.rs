//! The page Audit.

use serde::Deserialize;
use serde_json::{Value, json};
use waymark_client::{AuditEntry, AuditSearch, ErrorCode};

use super::ApiCall;
use crate::response::ApiResult;

const MOST_ROWS: usize = 200;
/// The page polls, so it looks at only so many of each partition's newest records.
const DEPTH: i64 = 10_000;
/// The longest text of a row, in characters.
const LONGEST_TEXT: usize = 2_000;

#[derive(Deserialize)]
struct ListQuery {
    #[serde(default)]
    types: String,
    #[serde(default)]
    filter: String,
}

#[derive(Deserialize)]
struct NewState {
    enabled: bool,
}

fn row(entry: &AuditEntry) -> Value {
    let mut summary = entry.summary();
    if let Some((end, _)) = summary.char_indices().nth(LONGEST_TEXT) {
        summary.replace_range(end.., "…");
    }
    json!({
        "id": format!("{}/{}", entry.partition, entry.offset),
        "time_ms": entry.time_ms,
        "type": entry.text("type"),
        "principal": entry.text("principal"),
        "address": entry.text("address"),
        "browser": entry.text("browser"),
        "count": entry.fields["count"].as_u64(),
        "summary": summary,
    })
}

/// `enabled` is null without the right to describe the cluster, and `rows` without a topic.
pub(super) async fn list(call: &ApiCall) -> ApiResult {
    let ListQuery { types, filter } = call.input()?;
    let (admin, mask) = (call.session.reader().await?, &call.site.mask);
    let status = match admin.audit_status().await {
        Err(error) if error.is(ErrorCode::PermissionDenied) => None,
        status => Some(status?),
    };
    let enabled = status.as_ref().map(|status| status.enabled);
    if status.is_some_and(|status| !status.has_topic) {
        return Ok(json!({ "enabled": enabled, "rows": null, "has_more": false }));
    }
    mask.check_shows_records("search")?;
    let mut search = AuditSearch::default();
    (search.limit, search.depth, search.text) = (MOST_ROWS, Some(DEPTH), filter);
    search.types = types.split_terminator(',').map(str::to_owned).collect();
    let found = admin.search_audit(&search, |value| mask.apply(value).bytes().cloned()).await?;
    let rows = found.as_ref().map(|found| Vec::from_iter(found.entries.iter().rev().map(row)));
    let has_more = found.is_some_and(|found| found.has_more);
    Ok(json!({ "enabled": enabled, "rows": rows, "has_more": has_more }))
}

pub(super) async fn set(call: &ApiCall) -> ApiResult {
    let NewState { enabled } = call.input()?;
    let admin = call.session.writer().await?.admin();
    let changed = if enabled { admin.enable_audit().await } else { admin.disable_audit().await };
    Ok(json!(changed?))
}
