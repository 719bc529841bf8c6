//! `cluster moves`: polls the moves and prints them, as every change does too.

use std::time::Duration;

use indicatif::HumanBytes;
use tokio::time::sleep;

use super::super::Context;
use super::super::exit::{Exit, Failure};
use super::super::output::{listed, or_dash, rendered, table};
use crate::admin::{Admin, ClusterLayout, MoveStatus};
use crate::error::ErrorClass;

/// Nodes report their progress once a second.
const REDRAW: Duration = Duration::from_secs(1);
/// Moves the cursor home and clears the screen.
const CLEAR: &[u8] = b"\x1b[H\x1b[J";

pub(super) async fn run(
    admin: &Admin,
    watch: bool,
    context: &mut Context<'_>,
) -> Result<Exit, Failure> {
    let mut layout = admin.describe_layout().await.map_err(|error| Failure::about_nodes(&error))?;
    loop {
        if watch && context.out.is_terminal() && !context.out.is_json() {
            context.out.bytes(CLEAR)?;
        }
        context.out.either(&layout, |it| format!("{}\n{}", text(it), balance(it)))?;
        context.out.flush()?;
        if !watch || layout.settled {
            return Ok(Exit::Done);
        }
        layout = next_layout(admin, &layout, REDRAW, |note| print_note!("{note}")).await?;
    }
}

/// Asks after each pause, until a node answers or refuses for good.
pub(super) async fn next_layout(
    admin: &Admin,
    last: &ClusterLayout,
    pause: Duration,
    note: impl Fn(&str),
) -> Result<ClusterLayout, Failure> {
    // The obstacle may be that the answering node is cut off.
    if !last.obstacles.is_empty() {
        admin.prefer_another_node();
    }
    loop {
        sleep(pause).await;
        match admin.describe_layout().await {
            Err(error)
                if matches!(error.class(), ErrorClass::Retryable | ErrorClass::Ambiguous) =>
            {
                note(&format!("no answer: {error}; trying again"));
            }
            outcome => return Ok(outcome?),
        }
    }
}

/// Lists the moves, their sum, and what holds them up.
pub(super) fn text(layout: &ClusterLayout) -> String {
    let mut rows = table([
        "move", "shard", "from", "to", "reason", "step", "copied", "size", "rate", "ends in",
    ]);
    for it in &layout.moves {
        rows.add_row([
            or_dash(it.id),
            it.shard.to_string(),
            listed(&it.from),
            listed(&it.to),
            it.reason.to_string(),
            it.step.to_string(),
            HumanBytes(it.copied_bytes).to_string(),
            HumanBytes(it.bytes).to_string(),
            or_dash(it.bytes_per_second.map(|rate| format!("{}/s", HumanBytes(rate)))),
            estimate(it.time_left_ms),
        ]);
    }
    let all: Vec<&MoveStatus> = layout.moves.iter().collect();
    let moves = if all.is_empty() {
        "No replica moves.".to_owned()
    } else {
        format!("{}\n{}", rendered(&rows), summary(&all))
    };
    let notes = layout.obstacles.iter().map(|obstacle| format!("note: {obstacle}"));
    [moves].into_iter().chain(notes).collect::<Vec<_>>().join("\n")
}

pub(super) fn bytes_left(it: &MoveStatus) -> u64 {
    it.bytes.saturating_sub(it.copied_bytes)
}

pub(super) fn summary(moves: &[&MoveStatus]) -> String {
    let bytes = HumanBytes(moves.iter().copied().map(bytes_left).sum());
    let time = estimate(moves.iter().map(|it| it.time_left_ms).max().unwrap_or(0));
    let subject = if moves.len() == 1 { "move has" } else { "moves have" };
    format!("{} {subject} {bytes} to copy, in about {time}.", moves.len())
}

/// Says what the automatic balance does.
pub(super) fn balance(layout: &ClusterLayout) -> String {
    let state = match (layout.paused, layout.settled) {
        (true, _) => "The balance is paused until `waymark cluster balance --resume`",
        (_, true) => "The cluster is balanced",
        _ => "The cluster is not balanced yet",
    };
    format!("{state}. A move may copy {}/s.", HumanBytes(layout.bytes_per_second))
}

fn estimate(ms: u64) -> String {
    humantime::format_duration(Duration::from_secs(ms.div_ceil(1_000))).to_string()
}
