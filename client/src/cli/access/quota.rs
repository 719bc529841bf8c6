//! `quota set|list`.

use clap::{ArgGroup, Args, Subcommand};
use serde_json::json;
use waymark_proto::printable::printable;

use super::changed::report;
use super::user::user_name;
use crate::admin::{Admin, Quota};
use crate::cli::exit::{EXIT_CODES, Exit, Failure};
use crate::cli::output::{Output, or_dash, rendered, table};
use crate::cli::size_arg::bytes;

/// The name that stands for the default on the command line.
const DEFAULT: &str = "*";

#[derive(Debug, Clone, Subcommand)]
pub(in crate::cli) enum QuotaCommand {
    /// Set the limits of a user, a client id or both, for each second and node; 0 removes a limit
    Set(QuotaArguments),
    /// List all quotas
    #[command(after_help = EXIT_CODES)]
    List,
}

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
#[command(group = ArgGroup::new("entity").required(true).multiple(true))]
#[command(group = ArgGroup::new("rates").required(true).multiple(true))]
pub(in crate::cli) struct QuotaArguments {
    /// The user; '*' gives each user without a quota one of its own
    #[arg(long, group = "entity", value_name = "NAME", value_parser = user_name)]
    user: Option<String>,
    /// The client id; '*' is the default
    #[arg(long, group = "entity", value_name = "ID", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    client_id: Option<String>,
    /// Bytes that it may send, such as 10MiB
    #[arg(long, group = "rates", value_name = "BYTES", value_parser = bytes)]
    producer_byte_rate: Option<i64>,
    /// Bytes that it may read
    #[arg(long, group = "rates", value_name = "BYTES", value_parser = bytes)]
    consumer_byte_rate: Option<i64>,
    /// Requests that it may make, apart from heartbeats and commits
    #[arg(long, group = "rates", value_name = "COUNT", value_parser = clap::value_parser!(i64).range(0..))]
    request_rate: Option<i64>,
}

fn rows(quotas: &[Quota]) -> String {
    let name = |it: &Option<String>| {
        or_dash(it.as_deref().map(|it| printable(if it.is_empty() { DEFAULT } else { it })))
    };
    let mut rows =
        table(["user", "client id", "producer_byte_rate", "consumer_byte_rate", "request_rate"]);
    for it in quotas {
        let rates = [it.producer_byte_rate, it.consumer_byte_rate, it.request_rate].map(or_dash);
        rows.add_row([name(&it.user), name(&it.client_id)].into_iter().chain(rates));
    }
    if quotas.is_empty() { "there are no quotas".to_owned() } else { rendered(&rows) }
}

pub(super) async fn run(
    command: QuotaCommand,
    admin: &Admin,
    out: &mut Output,
) -> Result<Exit, Failure> {
    let QuotaCommand::Set(given) = command else {
        let quotas = admin.list_quotas().await?;
        return out.either(&json!({ "quotas": quotas }), |_| rows(&quotas)).map(|()| Exit::Done);
    };
    let QuotaArguments { user, client_id, producer_byte_rate, consumer_byte_rate, request_rate } =
        given;
    let [user, client_id] =
        [user, client_id].map(|name| name.map(|it| if it == DEFAULT { String::new() } else { it }));
    let quota = Quota { user, client_id, producer_byte_rate, consumer_byte_rate, request_rate };
    let changed = admin.set_quota(quota.clone()).await?;
    let mut now = admin.list_quotas().await?;
    now.retain(|it| (&it.user, &it.client_id) == (&quota.user, &quota.client_id));
    let text = if now.is_empty() { "it has no quota now".to_owned() } else { rows(&now) };
    report(out, &changed, json!({ "quotas": now }), &text)
}
