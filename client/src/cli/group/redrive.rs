//! `group redrive`: its arguments and its report. The client reads the letters.

use clap::Args;
use serde::Serialize;
use waymark_proto::suggested_command::SuggestedCommand;

use super::super::Context;
use super::super::output::{printable, rendered, table};
use super::{EXIT_CODES, Exit, Failure, about};
use crate::admin::words::count;
use crate::error::Error;
use crate::{RedriveOptions, RedriveReport};

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct RedriveArguments {
    /// The share group's name. No other group gets the records again
    #[arg(value_name = "GROUP")]
    group: String,
    /// Read the dead letters of this topic [default: the group's errors.deadletterqueue.topic.name]
    #[arg(long, value_name = "TOPIC")]
    from_topic: Option<String>,
    /// Count the records without changing anything
    #[arg(long)]
    dry_run: bool,
}

#[derive(Debug, Serialize)]
struct RedriveOutput {
    group: String,
    dry_run: bool,
    #[serde(flatten)]
    report: RedriveReport,
}

pub(super) async fn run(
    arguments: RedriveArguments,
    context: &mut Context<'_>,
) -> Result<Exit, Failure> {
    let RedriveArguments { group, from_topic, dry_run } = arguments;
    let admin = context.global.connect().await?.admin();
    let options = RedriveOptions::default().dry_run(dry_run).patience(context.global.timeout);
    let options = from_topic.into_iter().fold(options, RedriveOptions::topic);
    let report = admin.redrive_in_steps(&group, options).await;
    let report = report.map_err(|failed| refused(&group, &failed.error).after(failed.done))?;
    let failure = (report.remaining > 0).then(|| {
        let letters = count(report.remaining, "letter");
        let why = format!("{letters} left, because a partition has as many unfinished records as share.partition.max.record.locks allows; let the group's members work, and repeat this command");
        Failure::new(Exit::Refused, why)
    });
    context.out.either(&RedriveOutput { group, dry_run, report }, text)?;
    context.finished(failure)
}

fn refused(group: &str, error: &Error) -> Failure {
    if !matches!(error, Error::Config(_)) {
        return about(group, error);
    }
    let alter = SuggestedCommand::new("group alter").operand(group);
    let alter = alter.option("set", "errors.deadletterqueue.topic.name=TOPIC");
    let why = format!(
        "group {group:?} has no topic for dead letters; name a former one with --from-topic, or keep letters from now on with: {alter}"
    );
    Failure::new(Exit::Refused, why)
}

fn text(RedriveOutput { group, dry_run, report }: &RedriveOutput) -> String {
    let done = if *dry_run { "dry run, would redrive" } else { "redrove" };
    let records = count(report.reopened, "record");
    let mut lines = vec![printable(format_args!(
        "{done} {records} of group {group}, by the letters in {}",
        report.topic
    ))];
    let others = [
        (report.unfinished, "that the group will get anyway"),
        (report.gone + report.topic_gone, "NOT redriven, because the original is gone"),
        (report.skipped, "passed over there: no letter of this group and its present topics"),
    ];
    let others = others.into_iter().filter(|(number, _)| *number > 0);
    lines.extend(others.map(|(number, what)| format!("{} {what}", count(number, "record"))));
    if !report.missing.is_empty() {
        let mut missing = table(["topic", "partition", "offset", "cause"]);
        for one in &report.missing {
            let cause =
                if one.is_topic_gone { "the topic was deleted" } else { "retention or compaction" };
            missing.add_row([
                one.topic.as_str(),
                &one.partition.to_string(),
                &one.offset.to_string(),
                cause,
            ]);
        }
        lines.push(rendered(&missing));
    }
    lines.join("\n")
}
