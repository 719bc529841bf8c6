//! `cluster describe|health|verify|info|transfer|upgrade|history|bucket`. Only reports: the
//! cluster decides health and verdicts.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use clap::{Args, Subcommand};
use serde::Serialize;
use tokio::time::Instant;
use waymark_client_core::{Admin, Error, ErrorCode, Health, LeaderTransfer, TopicPartition};
use waymark_proto::printable::printable;

use super::Context;
use super::bucket::{self, BucketArguments};
use super::exit::{EXIT_CODES, Exit, Failure, Result};
use super::history::{self, ClusterHistoryArguments};
use super::nodes::{self, NodeCommand};
use super::output::or_dash;
use super::upgrade::{self, UpgradeArguments};
use super::verify::{self, VerifyArguments};

/// The polling interval while waiting for the cluster to become healthy.
const ASK_AGAIN: Duration = Duration::from_millis(200);

/// The commands about the cluster.
#[derive(Debug, Clone, Subcommand)]
pub enum ClusterCommand {
    /// List the nodes with their addresses, state, partition counts and disk usage
    #[command(after_help = EXIT_CODES)]
    Describe,
    /// Check that every node is reachable, and that every partition has a leader and all replicas
    /// in sync
    #[command(alias = "status")]
    Health(HealthArguments),
    /// Check that all replicas of every partition hold identical data
    Verify(VerifyArguments),
    /// Show the id, version and cluster id of the node that responds
    #[command(after_help = EXIT_CODES)]
    Info,
    /// Transfer the leadership of partitions to another node
    Transfer(TransferArguments),
    /// Show the version of each node, and the features that finishing an upgrade will activate
    Upgrade(UpgradeArguments),
    /// Show who has changed users, ACLs, quotas, topics and nodes
    History(ClusterHistoryArguments),
    /// Check the tiered storage bucket from every node, and show its ownership marker, backups and
    /// garbage collection
    Bucket(BucketArguments),
    #[command(flatten)]
    Nodes(NodeCommand),
}

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct HealthArguments {
    /// Wait up to this long for the cluster to become healthy
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    wait: Option<Duration>,
}

#[derive(Debug, Clone, Args)]
#[command(after_help = EXIT_CODES)]
pub struct TransferArguments {
    /// Partitions to transfer, as orders/0 or orders:0. Partitions in the same shard move together.
    /// With --to, an empty list is allowed and transfers nothing
    #[arg(required_unless_present_any = ["from", "to"], value_name = "TOPIC/PARTITION")]
    partitions: Vec<PartitionArg>,
    /// Move all leaderships off this node before stopping it. Each output line begins with a
    /// partition that --to can move back after the restart
    #[arg(long, value_name = "NODE", conflicts_with_all = ["partitions", "to"])]
    from: Option<i32>,
    /// The new leader; by default, the cluster chooses one
    #[arg(long, value_name = "NODE")]
    to: Option<i32>,
}

/// A partition on the command line.
#[derive(Debug, Clone)]
struct PartitionArg(TopicPartition);

impl FromStr for PartitionArg {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || {
            format!("{text:?} is not a valid partition: write TOPIC/PARTITION, such as orders/0")
        };
        let (topic, partition) = text.rsplit_once(['/', ':']).ok_or_else(wrong)?;
        let partition = partition.parse::<i32>().ok().filter(|number| *number >= 0);
        let partition = partition.filter(|_| !topic.is_empty()).ok_or_else(wrong)?;
        Ok(Self(TopicPartition::new(topic, partition)))
    }
}

pub(super) async fn run(command: ClusterCommand, context: &mut Context<'_>) -> Result<Exit> {
    let admin = context.global.connect().await?.admin();
    match command {
        ClusterCommand::Describe => nodes::describe::run(&admin, context).await,
        ClusterCommand::Nodes(command) => nodes::run(&admin, command, context).await,
        ClusterCommand::Health(arguments) => health(&admin, &arguments, context).await,
        ClusterCommand::Verify(arguments) => verify::run(&admin, &arguments, context).await,
        ClusterCommand::Bucket(arguments) => bucket::run(&admin, &arguments, context).await,
        ClusterCommand::Info => info(&admin, context).await,
        ClusterCommand::Transfer(arguments) => transfer(&admin, arguments, context).await,
        ClusterCommand::History(arguments) => history::run(&admin, &arguments, context).await,
        ClusterCommand::Upgrade(arguments) => upgrade::run(&admin, &arguments, context).await,
    }
}

#[derive(Debug, Serialize)]
struct HealthOutput {
    healthy: bool,
    problems: Vec<Problem>,
    /// For information only.
    notes: Vec<Problem>,
}

#[derive(Debug, Serialize)]
struct Problem {
    subject: String,
    message: String,
}

async fn health(
    admin: &Admin,
    arguments: &HealthArguments,
    context: &mut Context<'_>,
) -> Result<Exit> {
    let deadline = arguments.wait.map(|wait| Instant::now() + wait);
    let health: Health = loop {
        let health = admin.health().await.map_err(|error| failure_of_health(&error))?;
        let may_wait = deadline.is_some_and(|deadline| Instant::now() < deadline);
        if health.healthy || !may_wait {
            break health;
        }
        tokio::time::sleep(ASK_AGAIN).await;
    };
    let problem = |(subject, message)| Problem { subject, message };
    let reported = HealthOutput {
        healthy: health.healthy,
        problems: health.problems.into_iter().map(problem).collect(),
        notes: health.notes.into_iter().map(problem).collect(),
    };
    context.out.either(&reported, |reported| {
        let mut text = if reported.healthy { "healthy" } else { "NOT healthy" }.to_owned();
        for Problem { subject, message } in &reported.problems {
            text.push_str(&format!("\n{}: {}", printable(subject), printable(message)));
        }
        for Problem { subject, message } in &reported.notes {
            text.push_str(&format!("\nnote: {}: {}", printable(subject), printable(message)));
        }
        text
    })?;
    Ok(if reported.healthy { Exit::Done } else { Exit::Different })
}

/// Leaves out the usual advice for a node that cannot serve, which is to run this command.
fn failure_of_health(error: &Error) -> Failure {
    let failure = Failure::from(error);
    match error.code() {
        Some(ErrorCode::NoLeader | ErrorCode::NoQuorum) => {
            Failure::new(failure.exit(), error.to_string())
        }
        _ => failure,
    }
}

#[derive(Debug, Serialize)]
struct Info {
    cluster_id: Option<String>,
    node_id: i32,
    version: String,
}

async fn info(admin: &Admin, context: &mut Context<'_>) -> Result<Exit> {
    let info = admin.server_info().await?;
    let cluster_id = info.cluster_id.map(|id| id.to_string());
    let reported = Info { cluster_id, node_id: info.node_id, version: info.version };
    context.out.either(&reported, |reported| {
        let cluster = or_dash(reported.cluster_id.as_ref());
        format!("node {}  version {}  cluster {cluster}", reported.node_id, reported.version)
    })?;
    Ok(Exit::Done)
}

#[derive(Debug, Serialize)]
struct TransferOutput {
    topic: String,
    partition: i32,
    to: Option<i32>,
}

async fn transfer(
    admin: &Admin,
    arguments: TransferArguments,
    context: &mut Context<'_>,
) -> Result<Exit> {
    if let Some(node) = arguments.from {
        return transfer_from(admin, node, context).await;
    }
    let to = arguments.to;
    let locations: Vec<_> = arguments.partitions.into_iter().map(|location| location.0).collect();
    let moves = locations.iter().map(|at| LeaderTransfer { at: at.clone(), to_node: to });
    let outcomes = admin.transfer_leaders(moves).await?;
    let mut first_failure = None;
    for (at, outcome) in locations.into_iter().zip(outcomes) {
        if let Err(error) = outcome {
            first_failure.get_or_insert_with(|| Failure::about_topic(&at.topic, &error));
            continue;
        }
        report_transfer(&at, to, context)?;
    }
    first_failure.map_or(Ok(Exit::Done), Err)
}

fn report_transfer(at: &TopicPartition, to: Option<i32>, context: &mut Context<'_>) -> Result<()> {
    let reported = TransferOutput { topic: at.topic.to_string(), partition: at.partition, to };
    context.out.either(&reported, |reported| match reported.to {
        Some(node) => format!("{at} moves to node {node}"),
        None => format!("{at} moves"),
    })
}

async fn transfer_from(admin: &Admin, node: i32, context: &mut Context<'_>) -> Result<Exit> {
    let done = admin.transfer_leaders_in_steps(node).await;
    let done = done.map_err(|failed| Failure::from(failed.error).after(failed.done))?;
    for LeaderTransfer { at, to_node } in &done.moved {
        report_transfer(at, *to_node, context)?;
    }
    if done.left.is_empty() {
        return Ok(Exit::Done);
    }
    let left = by_reason(&done.left);
    let advice = "see `waymark cluster health`";
    let left = left.strip_suffix(advice).map_or(&*left, |rest| rest.trim_end_matches([':', ' ']));
    let message = format!("node {node} still leads {left}; {advice}");
    Err(Failure::new(Exit::Refused, message))
}

/// Lists the partitions, stating each reason once.
fn by_reason(left: &BTreeMap<TopicPartition, String>) -> String {
    let mut grouped: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for (at, reason) in left {
        grouped.entry(reason.as_str()).or_default().push(at.to_string());
    }
    let parts = grouped.iter().map(|(reason, all)| format!("{}: {reason}", all.join(", ")));
    parts.collect::<Vec<_>>().join("; ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partition_is_written_as_topic_slash_number() {
        let location = "a/b/3".parse::<PartitionArg>().unwrap().0;
        assert_eq!((&*location.topic, location.partition), ("a/b", 3));
        assert_eq!("a:3".parse::<PartitionArg>().unwrap().0, TopicPartition::new("a", 3));
        for wrong in ["", "a", "/1", "a/", "a/-1", "a/x"] {
            assert!(wrong.parse::<PartitionArg>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn partitions_that_did_not_move_are_listed_with_their_own_reasons() {
        let left = [(0, "behind"), (1, "refused"), (2, "behind")]
            .map(|(partition, reason)| (TopicPartition::new("t", partition), reason.to_owned()));
        assert_eq!(by_reason(&BTreeMap::from(left)), "t/0, t/2: behind; t/1: refused");
    }
}
