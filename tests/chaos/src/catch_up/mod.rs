//! A node misses a large amount of data and catches up through three interruptions: it is killed,
//! one source of its segments is killed, and another is frozen. Checks that nothing is lost and
//! that pulls resume instead of restarting. Never intervenes to help.
//!
//! | file | owns |
//! |---|---|
//! | `producer` | the writes before and during the catch-up |
//! | `progress` | the node's progress, and the bytes transferred |
//! | `catching_up` | the catch-up and its interruptions |
//! | `verification` | reading everything back and checking it |

mod catching_up;
mod producer;
mod progress;
mod verification;

use std::cell::Cell;
use std::io::{self, IsTerminal as _};
use std::path::Path;
use std::time::Duration;

use indicatif::{HumanBytes, ProgressBar, ProgressStyle};
use tokio::time::{Instant, sleep};
use waymark_node_storage::disk::Disk as _;
use waymark_node_storage::real_disk::RealDisk;

use self::catching_up::{CaughtUp, Watch};
use self::producer::{CatchUpProducer, PARTITIONS, Trickle};
use self::progress::held;
use self::verification::Judge;
use super::ChaosEnded;
use super::cluster::{ChaosCluster, Make};
use super::runner::{wait_until_whole, who_ended};

/// The node that is taken down.
const AWAY: u32 = 3;
/// The time for the other nodes to write checkpoints and purge the entries below them.
const SETTLED: Duration = Duration::from_secs(3);
/// Allows for three nodes reading all their data from one shared disk.
const WHOLE_WITHIN: Duration = Duration::from_secs(900);
/// A pull that restarts exceeds this ratio; three interruptions cost far less.
const MOST_PULLED: f64 = 1.5;
/// Below this ratio the node caught up from log entries instead, and the run proves nothing.
const LEAST_PULLED: f64 = 0.5;
/// The pull rate is set so that serving everything takes one node 40 seconds, which leaves time to
/// interrupt. The rate is clamped between the legal minimum and the default.
const PULL_SECONDS: u64 = 40;
const PULL_RATE: (u64, u64) = (1 << 20, 128 << 20);
/// A shard keeps one part in this many of the data for lagging replicas: less than each misses.
const KEPT_SHARE: u64 = 256;
const LEAST_KEPT: u64 = 64 << 10;
/// The free bytes needed beyond three copies, for journals and the nodes' reserves.
const SPARE: u64 = 4 << 30;

/// Returns the node settings: frequent checkpoints and short logs, which force segment pulls.
pub(super) fn make(bytes: u64) -> Make {
    let rate = (bytes / PULL_SECONDS).clamp(PULL_RATE.0, PULL_RATE.1);
    let kept = (bytes / KEPT_SHARE).max(LEAST_KEPT);
    let settings = format!(
        "[consensus]\ncheckpoint_interval = \"1 s\"\nkept_bytes = {kept}\n[network]\npull_rate = {rate}\n"
    );
    Make { small_disks: 0, references: false, settings }
}

/// Fails if the scenario would fill the disk.
pub(super) async fn has_room(folder: &Path, bytes: u64) -> io::Result<()> {
    let free = RealDisk::open(folder.join("room"))?.space().await?.free;
    let needed = bytes * 15 / 4 + SPARE;
    if free >= needed {
        return Ok(());
    }
    let (free, needed) = (HumanBytes(free), HumanBytes(needed));
    let location = folder.display();
    Err(io::Error::other(format!(
        "{needed} are needed at {location}, and {free} are free: ask for less, or set TMPDIR to another disk"
    )))
}

/// Runs on one thread.
pub(super) async fn run(
    cluster: &mut ChaosCluster,
    seed: u64,
    bytes: u64,
) -> io::Result<ChaosEnded> {
    cluster.nodes().try_for_each(|node| cluster.start(node))?;
    let mut producer = CatchUpProducer::open(cluster.bootstrap(), seed, bytes).await?;
    cluster.machine(AWAY).kill()?;
    println!("node {AWAY} is away");
    let mut summary = vec![write(cluster, &mut producer, bytes).await?];
    println!("{}", summary[0]);

    let is_over = Cell::new(false);
    let catching_up = async {
        let caught_up = catch_up(cluster, bytes).await;
        is_over.set(true);
        caught_up
    };
    let (caught_up, trickle) = tokio::join!(catching_up, producer.trickle(&is_over));
    let (caught_up, trickle) = (caught_up?, trickle?);
    summary.extend(reported(&caught_up, trickle));
    println!("comparing all replicas");
    wait_until_whole(cluster, WHOLE_WITHIN).await?;
    summary.push(format!("replicas of {PARTITIONS} partitions are identical"));

    let bar = progress("read", producer.given.iter().sum::<u64>() * producer::VALUE as u64);
    let verdict = Judge::new(seed, producer.given.clone()).read(&producer.client, &bar).await?;
    bar.finish_and_clear();
    who_ended(cluster)?;
    summary.push(verdict.to_string());
    let starts_over = caught_up.share() > MOST_PULLED;
    if starts_over {
        summary.push(format!("broken: more than {MOST_PULLED} times of it: a pull started over"));
    }
    Ok(ChaosEnded { summary, is_broken: starts_over || !verdict.is_sound(), events: Vec::new() })
}

async fn write(
    cluster: &mut ChaosCluster,
    producer: &mut CatchUpProducer,
    bytes: u64,
) -> io::Result<String> {
    let begun = Instant::now();
    let bar = progress("written", bytes);
    producer.write(bytes, &bar).await?;
    bar.finish_and_clear();
    let took = begun.elapsed();
    sleep(SETTLED).await;
    who_ended(cluster)?;
    let (_, segments) = held(&cluster.machine(1).data())?;
    Ok(format!(
        "{} written in {:.1} s ({}/s) while node {AWAY} was away: {PARTITIONS} partitions, {segments} segments",
        HumanBytes(bytes),
        took.as_secs_f64(),
        speed(bytes, took),
    ))
}

async fn catch_up(cluster: &mut ChaosCluster, bytes: u64) -> io::Result<CaughtUp> {
    let bar = progress("caught up", bytes);
    let caught_up = Watch::begin(cluster, AWAY, bar.clone())?.run().await?;
    bar.finish_and_clear();
    if caught_up.share() < LEAST_PULLED {
        let pulled = HumanBytes(caught_up.pulled);
        return Err(io::Error::other(format!("only {pulled} were pulled: nothing was shown")));
    }
    Ok(caught_up)
}

fn reported(caught_up: &CaughtUp, trickle: Trickle) -> Vec<String> {
    let CaughtUp { lacked, pulled, took, interruptions } = caught_up;
    let mut reported = vec![format!(
        "node {AWAY} caught up in {:.1} s ({}/s), interrupted {} times:",
        took.as_secs_f64(),
        speed(*lacked, *took),
        interruptions.len(),
    )];
    reported.extend(interruptions.iter().map(|interruption| format!("  {interruption}")));
    reported.push(format!(
        "it lacked {} and pulled {}: {:.2} times of it",
        HumanBytes(*lacked),
        HumanBytes(*pulled),
        caught_up.share()
    ));
    reported.push(format!(
        "meanwhile {} records were acknowledged, the slowest after {:.1} s: without two nodes there is no quorum",
        trickle.records,
        trickle.longest.as_secs_f64()
    ));
    reported
}

fn speed(bytes: u64, took: Duration) -> HumanBytes {
    let millis = u64::try_from(took.as_millis()).unwrap_or(u64::MAX).max(1);
    HumanBytes(bytes.saturating_mul(1000) / millis)
}

/// Creates a progress bar that is visible only on a terminal.
fn progress(what: &'static str, bytes: u64) -> ProgressBar {
    if !io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::new(bytes).with_message(what);
    let template = "{bar:30} {bytes}/{total_bytes} {msg}, {bytes_per_sec}, {eta} left";
    match ProgressStyle::with_template(template) {
        Ok(style) => bar.with_style(style),
        Err(_) => bar,
    }
}
