//! The page Mirrors.

use serde_json::json;

use super::ApiCall;
use super::table::TableQuery;
use crate::response::ApiResult;

/// The page names so many groups.
const NAMED_GROUPS: usize = 200;

pub(super) async fn status(call: &ApiCall) -> ApiResult {
    let query: TableQuery = call.input()?;
    let status = call.session.reader().await?.mirror_status().await?;
    let (mut rows, matches) = (status.topics, query.matcher());
    rows.retain(|topic| matches(&topic.name));
    query.sort(&mut rows, |topic, column| match column {
        "lag_records" => Some(topic.lag_records as f64),
        "lag_ms" => Some(topic.lag_ms? as f64),
        _ => None,
    });
    Ok(json!({
        "total": rows.len(),
        "rows": query.page(&rows),
        "group_count": status.groups.len(),
        "groups": Vec::from_iter(status.groups.iter().take(NAMED_GROUPS)),
        "silent_nodes": status.silent_nodes,
        "pair": status.pair,
        "offsets_age_ms": status.offsets_age_ms,
        "problems": status.problems,
        "notes": status.notes,
    }))
}
