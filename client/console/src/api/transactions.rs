//! The page Transactions.

use serde::Deserialize;
use serde_json::json;
use waymark_client::json::transaction_row;

use super::ApiCall;
use super::table::TableQuery;
use crate::response::ApiResult;

/// A row names so many of its partitions and groups.
const NAMED_ITEMS: usize = 3;

#[derive(Deserialize)]
struct ListQuery {
    #[serde(default)]
    all: bool,
}

#[derive(Deserialize)]
struct TransactionToAbort {
    id: String,
    number: i64,
}

pub(super) async fn list(call: &ApiCall) -> ApiResult {
    let (ListQuery { all }, query): (_, TableQuery) = (call.input()?, call.input()?);
    let listed = call.session.reader().await?.list_transactions(all).await?;
    let (mut rows, matches) = (listed.transactions, query.matcher());
    rows.retain(|it| matches(&it.transactional_id));
    rows.sort_by(|one, other| one.transactional_id.cmp(&other.transactional_id));
    query.sort(&mut rows, |it, column| match column {
        "age_ms" => Some(it.age_ms? as f64),
        "time_left_ms" => Some(it.time_left_ms()? as f64),
        _ => None,
    });
    for row in &mut rows {
        row.partitions.truncate(NAMED_ITEMS);
        row.groups.truncate(NAMED_ITEMS);
    }
    let page: Vec<_> = query.page(&rows).iter().map(transaction_row).collect();
    Ok(json!({ "total": rows.len(), "rows": page, "silent_nodes": listed.silent_nodes }))
}

pub(super) async fn abort(call: &ApiCall) -> ApiResult {
    let TransactionToAbort { id, number } = call.input()?;
    call.session.writer().await?.admin().abort_transaction(&id, number).await?;
    Ok(json!({}))
}
