//! `cluster bucket repair`: shows which offloaded records are lost, and gives up only those.

use std::ops::Range;

use clap::Args;
use serde::Serialize;
use waymark_client_core::Admin;

use super::Context;
use super::exit::{EXIT_CODES, Exit, Result};
use super::offloaded::offsets_text;
use super::output::printable;

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub(super) struct RepairArguments {
    /// The topic that `cluster health` reports as corrupt
    topic: String,
    /// Accept the loss of the records that are no longer in the bucket. Without this flag, the
    /// command only lists them
    #[arg(long)]
    accept_loss: bool,
}

#[derive(Debug, Serialize)]
struct RepairOutput {
    topic: String,
    compacted: bool,
    /// Whether the bundles were replaced.
    repaired: bool,
    /// Those with damage or an error.
    partitions: Vec<PartitionRepair>,
}

#[derive(Debug, Default, Serialize)]
struct PartitionRepair {
    partition: i32,
    bundles: usize,
    lost_offsets: Vec<Range<i64>>,
    /// Why the repair has ended after those bundles.
    error: Option<String>,
}

pub(super) async fn run(
    admin: &Admin,
    arguments: &RepairArguments,
    context: &mut Context<'_>,
) -> Result<Exit> {
    let RepairArguments { ref topic, accept_loss } = *arguments;
    let compacted = admin.describe_configs(topic).await?.is_compacted();
    let mut partitions = Vec::new();
    let mut first_error = None;
    for partition in 0..admin.count_partitions(topic).await?.unwrap_or(0) {
        let mut repair = PartitionRepair { partition, ..PartitionRepair::default() };
        let note = |lost: &[Range<i64>]| {
            repair.bundles += 1;
            repair.lost_offsets = lost.to_vec();
        };
        let outcome =
            admin.repair_offloaded(&(topic.as_str(), partition).into(), accept_loss, note).await;
        repair.error = outcome.as_ref().err().map(ToString::to_string);
        first_error = first_error.or(outcome.err());
        if repair.bundles > 0 || repair.error.is_some() {
            partitions.push(repair);
        }
    }
    let has_damage = partitions.iter().any(|repair| repair.bundles > 0);
    if has_damage || first_error.is_none() {
        let output = RepairOutput {
            topic: topic.clone(),
            compacted,
            repaired: accept_loss && has_damage,
            partitions,
        };
        context.out.either(&output, repair_text)?;
        let has_loss = output.partitions.iter().any(|repair| !repair.lost_offsets.is_empty());
        if has_loss && admin.mirror_status().await.is_ok_and(|status| status.pair.is_some()) {
            print_note!(
                "The other cluster of the standby pair may still have these records, so read them \
                 there as soon as you can. After a failover, do that before `waymark standby \
                 rejoin --replace`, which deletes a diverged topic without saving them."
            );
        }
    }
    match first_error {
        Some(error) => Err(error.into()),
        None if has_damage && !accept_loss => Ok(Exit::Different),
        None => Ok(Exit::Done),
    }
}

fn repair_text(output: &RepairOutput) -> String {
    if output.partitions.is_empty() {
        return "No object is missing, truncated or known to be corrupt. To check every byte, run \
            `waymark cluster verify --offloaded`."
            .to_owned();
    }
    let mut lines = Vec::new();
    for PartitionRepair { partition, bundles, lost_offsets, error } in &output.partitions {
        let name = format!("{}/{partition}", output.topic);
        if !lost_offsets.is_empty() {
            lines.push(format!("{name}: offsets {} are LOST", offsets_text(lost_offsets)));
        } else if *bundles > 0 {
            lines.push(format!(
                "{name}: all corrupt offsets can be recovered from other objects in the bucket"
            ));
        }
        lines.extend(error.iter().map(|why| format!("{name}: NOT finished: {}", printable(why))));
    }
    if output.compacted {
        lines.push(
            "The topic is compacted, so even if no offsets are lost, a key may revert to an older \
             value or have no value, and a deleted or erased key may reappear."
                .to_owned(),
        );
    }
    if output.partitions.iter().any(|repair| !repair.lost_offsets.is_empty()) {
        let warning = "After the repair, consumers skip these offsets. Share groups count the \
            unfinished records among them as lost, but consumer groups do not. A backup that still \
            contains the records cannot be overwritten.";
        lines.push(warning.to_owned());
    }
    let verdict = match output.repaired {
        true => "The bundles were rewritten, and every remaining record keeps its offset.",
        false => {
            "Nothing has changed. If you cannot restore the objects, repeat the command with \
             --accept-loss."
        }
    };
    lines.push(verdict.to_owned());
    lines.join("\n")
}
