//! `group lag`: one line per group, or one per partition for named groups.

use clap::Args;
use regex::Regex;
use waymark_proto::printable::printable;

use super::super::Context;
use super::super::output::{rendered, table};
use super::rows;
use super::{EXIT_CODES, Exit, Failure, about, select_groups};
use crate::admin::{Admin, GroupLag};
use crate::error::Result;
pub(super) use crate::json::{LagOutput, lag_output};

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct LagArguments {
    /// Groups by name [default: all groups, a line each]
    #[arg(value_name = "GROUP")]
    groups: Vec<String>,
    /// Groups whose name matches this regular expression somewhere
    #[arg(long = "match", value_name = "REGEX")]
    pattern: Option<Regex>,
    /// Show each partition, also when no group is named
    #[arg(long)]
    partitions: bool,
}

impl LagOutput {
    /// Renders one line per partition.
    pub(super) fn text(&self) -> String {
        let group = printable(&self.group);
        let head = format!("group {group}  state {}  {}", self.state, self.totals.text());
        if self.partitions.is_empty() && self.totals.hidden_partitions > 0 {
            return head;
        }
        format!("{head}\n{}", rows::text(&self.partitions))
    }
}

/// Queries the lag of the named groups, or of all groups if none is named.
pub(super) async fn query_lag(
    admin: &Admin,
    groups: Vec<String>,
) -> Result<Vec<(String, Result<GroupLag>)>> {
    if groups.is_empty() {
        return admin.all_group_lag().await;
    }
    let lags = admin.group_lag(groups.iter().cloned()).await?;
    Ok(groups.into_iter().zip(lags).collect())
}

pub(super) async fn run(
    arguments: &LagArguments,
    context: &mut Context<'_>,
) -> std::result::Result<Exit, Failure> {
    let admin = context.global.connect().await?.admin();
    let named = !arguments.groups.is_empty();
    let (groups, incomplete) =
        select_groups(&admin, &arguments.groups, arguments.pattern.as_ref()).await?;
    let nothing_matches = groups.is_empty() && arguments.pattern.is_some();
    let lags = if nothing_matches { Vec::new() } else { query_lag(&admin, groups).await? };
    let mut failure = None;
    let mut all = Vec::new();
    for (group, lag) in lags {
        match lag {
            Ok(lag) => all.push(lag_output(&lag, named || arguments.partitions)),
            Err(error) => {
                failure.get_or_insert_with(|| about(&group, &error));
            }
        }
    }
    if context.out.is_json() || named || arguments.partitions {
        for lag in &all {
            context.out.either(lag, LagOutput::text)?;
        }
    } else {
        context.out.line(summary(&all))?;
    }
    context.finished(failure.or(incomplete))
}

/// Renders one line per group.
pub(super) fn summary(all: &[LagOutput]) -> String {
    let mut lines =
        table(["group", "state", "lag", "lag time", "catching up/s", "time to loss", "unknown"]);
    for lag in all {
        let mut cells = vec![printable(&lag.group), lag.state.to_owned()];
        cells.extend(lag.totals.cells());
        lines.add_row(cells);
    }
    if all.is_empty() { "no groups".to_owned() } else { rendered(&lines) }
}
