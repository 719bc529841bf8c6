//! `cluster history`: who has changed users, ACLs, quotas and topics, and when.

use clap::Args;
use serde::Serialize;

use super::Context;
use super::exit::{EXIT_CODES, Exit, Failure};
use super::output::{rendered, table};
use crate::admin::words::rfc3339;
use crate::admin::{Admin, HistoryEntry};

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct ClusterHistoryArguments {
    /// Only the last N changes [default: all 4,096 that are kept]
    #[arg(long, value_name = "N")]
    limit: Option<usize>,
}

#[derive(Debug, Serialize)]
struct HistoryReport {
    changes: Vec<HistoryEntry>,
}

pub(super) async fn run(
    admin: &Admin,
    arguments: &ClusterHistoryArguments,
    context: &mut Context<'_>,
) -> Result<Exit, Failure> {
    let mut changes = admin.history().await?;
    changes.drain(..changes.len().saturating_sub(arguments.limit.unwrap_or(usize::MAX)));
    context.out.either(&HistoryReport { changes }, |HistoryReport { changes }| {
        let mut rows = table(["time", "principal", "client", "address", "change"]);
        for it in changes {
            let texts =
                [&rfc3339(it.time_ms), &it.principal, &it.client_id, &it.address, &it.change];
            rows.add_row(texts);
        }
        if changes.is_empty() { "no change is recorded".to_owned() } else { rendered(&rows) }
    })?;
    Ok(Exit::Done)
}
