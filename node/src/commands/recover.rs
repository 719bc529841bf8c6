//! `waymark recover`: recovers shards that lost their majority from the surviving replicas. Owns
//! the operator's output and confirmation; `consensus` decides which recoveries are allowed.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use waymark_client::cli::OutputFormat;
use waymark_node::consensus::{Kept, OffloadedRecords, Recovery, RecoveryError, VoterState};
use waymark_node::node::StoppedNode;
use waymark_node::storage::bucket::BucketError;
use waymark_node::storage::raft_record::LogId;
use waymark_proto::ids::{NodeId, ShardId, TopicId, TopicPartition};

use super::{CommandFailure, node, run_async};

/// What the bucket has of a shard, or why that is unknown.
type BucketFindings = Result<OffloadedRecords, BucketError>;

/// Recover shards that have permanently lost their quorum, using the data on this stopped node.
///
/// A shard is a Raft group that holds many partitions, and it needs a majority of its replicas to
/// work. A replica is permanently lost if its disk is gone, or if corruption in its journal (the
/// write-ahead log) makes its votes or acknowledgements unknown. While a majority remains, the
/// cluster replaces a lost replica automatically. Without a majority you must run this command, and
/// any data that only the lost replicas had is lost.
///
/// The command queries the other nodes and shows which data would be kept and which would be lost.
/// It changes no shard unless you pass --accept-loss. Compare its output on each node, and recover
/// on the node that has the most data. The exit code is 0 if the command succeeds or there is
/// nothing to recover.
#[derive(Debug, clap::Args)]
pub(crate) struct RecoverArguments {
    /// Configuration file (TOML) of the node.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Shards to recover; by default, all shards on this node that have lost their majority.
    #[arg(long, value_name = "SHARD")]
    shard: Vec<u32>,
    /// A node whose disk is permanently lost. Its replicas are treated as lost even though the node
    /// cannot be queried.
    #[arg(long, value_name = "NODE", value_delimiter = ',')]
    gone: Vec<u32>,
    /// Recover the shards. Without this flag, the command only shows which data would be kept and
    /// which would be lost.
    #[arg(long)]
    accept_loss: bool,
    /// Output format; JSON is one object.
    #[arg(long, value_enum, value_name = "FORMAT", default_value = "text")]
    output: OutputFormat,
    /// The same as --output json.
    #[arg(long)]
    json: bool,
}

pub(super) fn run(arguments: &RecoverArguments) -> Result<(), CommandFailure> {
    let config = node::read(arguments.config.as_deref())?;
    run_async(1, async {
        let env = node::environment(&config)?;
        let stopped = StoppedNode::open(&config, env).await;
        let done = match stopped {
            Ok(stopped) => {
                let done = recover(&stopped, arguments).await;
                stopped.close().await;
                done
            }
            Err(error) => Err(CommandFailure(error.to_string())),
        };
        let data = Path::new(&config.node.data);
        let given_back = super::data_owner::give_back(data);
        done.and(given_back.map_err(|error| CommandFailure::because(data.display(), error)))
    })
}

async fn recover(
    stopped: &StoppedNode,
    arguments: &RecoverArguments,
) -> Result<(), CommandFailure> {
    let gone: BTreeSet<NodeId> = arguments.gone.iter().map(|node| NodeId(*node)).collect();
    let named: Vec<ShardId> = arguments.shard.iter().map(|shard| ShardId(*shard)).collect();
    let shards = if named.is_empty() { stopped.shards() } else { named.clone() };
    let (mut all, mut passed_over) = (Vec::new(), Vec::new());
    for shard in shards {
        match plan(stopped, shard, &gone).await {
            Ok(recovery) => all.push(recovery),
            // This is an error only for a shard that the operator named.
            Err(RecoveryError::HasMajority { .. }) if named.is_empty() => {}
            Err(error) if named.is_empty() && is_of_this_shard_alone(&error) => {
                passed_over.push(error.to_string());
            }
            Err(error) => return Err(CommandFailure(error.to_string())),
        }
    }
    let all = with_bucket(stopped, all, arguments.accept_loss).await;
    if arguments.accept_loss {
        for (recovery, _) in &all {
            let done = recovery.execute().await;
            done.map_err(|error| {
                let shard = recovery.shard;
                let what = format!(
                    "shard {shard} (the shards before it were recovered, and those after it were \
                     not)"
                );
                CommandFailure::because(what, error)
            })?;
        }
    }
    let names = stopped.topic_names().await;
    if arguments.json || arguments.output == OutputFormat::Json {
        let shards: Vec<Value> =
            all.iter().map(|(plan, bucket)| as_json(plan, bucket, &names)).collect();
        let (done, not) = (arguments.accept_loss, passed_over);
        print_json!(json!({ "recovered": done, "shards": shards, "not_recoverable_here": not }));
    } else {
        all.iter().for_each(|(plan, bucket)| show(plan, bucket, &names));
        passed_over.iter().for_each(|why| print_line!("Cannot recover on this node: {why}."));
        if !all.is_empty() && all.iter().all(|(plan, _)| plan.shard != ShardId::CATALOG) {
            print_line!(
                "This node's catalog may be outdated, so partitions that were created later are \
                 not listed. If one of them is lost, `waymark cluster health` will report it."
            );
        }
        print_line!("{}", verdict(all.len(), passed_over.len(), arguments.accept_loss));
    }
    Ok(())
}

/// Checks the bucket for each shard. A bucket that fails must not keep the other topics down, so it
/// prevents no recovery, and is not waited for twice.
async fn with_bucket(
    stopped: &StoppedNode,
    recoveries: Vec<Recovery>,
    protects: bool,
) -> Vec<(Recovery, BucketFindings)> {
    let mut all: Vec<(Recovery, BucketFindings)> = Vec::new();
    for recovery in recoveries {
        let findings = match all.last() {
            Some((_, Err(error))) => Err(error.clone()),
            _ => stopped.check_offloaded(&recovery, protects).await,
        };
        all.push((recovery, findings));
    }
    all
}

/// Plans a shard's recovery. A node that was declared gone may answer, because its supervisor has
/// started it on an empty disk. That contradicts the operator only if it has an intact replica.
async fn plan(
    stopped: &StoppedNode,
    shard: ShardId,
    gone: &BTreeSet<NodeId>,
) -> Result<Recovery, RecoveryError> {
    let mut silent = gone.clone();
    let recovery = loop {
        match stopped.plan_recovery(shard, &silent).await {
            Err(RecoveryError::NotGone(node)) if silent.remove(&node) => {}
            planned => break planned?,
        }
    };
    let intact = recovery.voters.iter().find(|(replica, condition)| {
        gone.contains(&replica.node) && matches!(condition, VoterState::Sound { .. })
    });
    match intact {
        Some((replica, _)) => Err(RecoveryError::NotGone(replica.node)),
        None => Ok(recovery),
    }
}

/// Returns whether the error affects only one shard, so that the others can still be recovered.
fn is_of_this_shard_alone(error: &RecoveryError) -> bool {
    matches!(
        error,
        RecoveryError::NotHere(_)
            | RecoveryError::NotSound { .. }
            | RecoveryError::OtherHasMore { .. }
            | RecoveryError::Unreadable { .. }
    )
}

fn verdict(shards: usize, passed_over: usize, done: bool) -> String {
    match (shards, done) {
        (0, _) if passed_over > 0 => "No shard was changed, because the shards above cannot be recovered on this node. If another node \
                                      has an intact replica of them, continue there. If no node has one, restore a backup."
            .to_owned(),
        (0, _) => "Nothing to do: no shard has lost its majority and can be recovered here.".to_owned(),
        (_, true) if passed_over > 0 => format!(
            "Recovered {shards} shards, but not the {passed_over} above. Start this node to serve \
             the recovered shards. For the others, continue on a node that has an intact replica \
             of them. If no node has one, restore a backup."
        ),
        (_, true) => "Done. Start this node: its shards will elect leaders among the remaining \
            replicas, and lost replicas will be replaced when their nodes are running."
            .to_owned(),
        (_, false) => "No shard was changed. Data that only the lost replicas had will be lost \
            permanently. Run this command on the other nodes first, then repeat it with \
            --accept-loss on the node that has the most data."
            .to_owned(),
    }
}

fn show(recovery: &Recovery, bucket: &BucketFindings, names: &BTreeMap<TopicId, String>) {
    print_line!("shard {}: kept up to {}", recovery.shard, entry(&recovery.last));
    for (replica, condition) in &recovery.voters {
        print_line!("  replica {replica:<8} {}", reported(condition));
    }
    let name = |TopicPartition { topic, partition }: &TopicPartition| match names.get(topic) {
        Some(name) => format!("{name}/{partition}"),
        None => format!("{topic}/{partition}"),
    };
    for kept in &recovery.kept {
        print_line!("  {} {}", name(&kept.at), fate(kept, bucket));
        if recovery.moved.all.contains(&kept.at) {
            print_line!(
                "  {} has MOVED, so another shard has a copy too. Clients use the copy that the \
                 catalog names, and the cluster deletes the other one if it is redundant",
                name(&kept.at)
            );
        }
    }
    for (folder, offsets) in bucket.iter().flat_map(|found| &found.beyond_end) {
        print_line!(
            "  LOST: offsets {} of {}. The bucket has records from this range under {}, which \
             garbage collection will not delete",
            inclusive(offsets),
            name(&folder.at),
            folder.name()
        );
    }
    if let Err(error) = bucket {
        print_line!(
            "  UNKNOWN: the contents of the bucket, which cannot be checked: {error}. Garbage \
             collection will delete objects that only the lost replicas referenced, so copy the \
             bucket before you start this node"
        );
    }
    for missing in recovery.missing.iter().map(name) {
        print_line!("  LOST: all of {missing}, which rejects writes until its topic is recreated");
    }
    match recovery.lost_up_to() {
        Some(last) => print_line!(
            "  LOST: the log that a lost replica had up to entry {last}, including acknowledged \
             writes"
        ),
        None if !recovery.missing.is_empty() || !bucket.as_ref().is_ok_and(is_as_named) => {}
        None => print_line!(
            "  lost: nothing known, but a lost disk or a corrupt log may have had more data"
        ),
    }
}

fn is_as_named(found: &OffloadedRecords) -> bool {
    found.unreadable.is_empty() && found.beyond_end.is_empty()
}

fn inclusive(offsets: &Range<i64>) -> String {
    format!("{} to {}", offsets.start, offsets.end - 1)
}

/// Returns the offsets of a partition whose objects are not in the bucket, if that is known.
fn unreadable<'a>(kept: &Kept, bucket: &'a BucketFindings) -> Option<&'a [Range<i64>]> {
    match bucket {
        Ok(found) => Some(found.unreadable.get(&kept.at).map_or(&[], Vec::as_slice)),
        Err(_) => kept.bundles.is_empty().then_some(&[]),
    }
}

fn fate(kept: &Kept, bucket: &BucketFindings) -> String {
    let end = kept.end;
    match unreadable(kept, bucket) {
        Some([]) => format!("is kept up to offset {end}, exclusive"),
        Some(ranges) => format!(
            "ends at offset {end}, but offsets {} are UNREADABLE: their objects are no longer in \
             the bucket. When the cluster is running, `waymark cluster bucket repair` recovers the \
             records that newer objects contain",
            ranges.iter().map(inclusive).collect::<Vec<_>>().join(", ")
        ),
        None => {
            format!("ends at offset {end}, and it is UNKNOWN whether its offloaded records exist")
        }
    }
}

fn entry(LogId { term, index, .. }: &LogId) -> String {
    format!("entry {index} of term {term}")
}

fn reported(condition: &VoterState) -> String {
    match condition {
        VoterState::Here => "on this node, kept".to_owned(),
        VoterState::Sound { last: None } => "intact, kept; its log is empty".to_owned(),
        VoterState::Sound { last: Some(last) } => {
            format!("intact, kept; its log reaches {}", entry(last))
        }
        VoterState::Lost { why, last, lost_to } => {
            let last = last.map(|last| format!("; the rest of its log reaches {}", entry(&last)));
            let lost = lost_to.map(|index| format!("; it had entries up to {index}"));
            format!("lost: {why}{}{}", last.unwrap_or_default(), lost.unwrap_or_default())
        }
    }
}

fn as_json(
    recovery: &Recovery,
    bucket: &BucketFindings,
    names: &BTreeMap<TopicId, String>,
) -> Value {
    let replica = |(id, condition): (&waymark_proto::ids::ReplicaId, &VoterState)| {
        let (condition, why, last, lost_to) = match condition {
            VoterState::Here => ("here", None, Some(recovery.last), None),
            VoterState::Sound { last } => ("sound", None, *last, None),
            VoterState::Lost { why, last, lost_to } => ("lost", Some(*why), *last, *lost_to),
        };
        json!({
            "replica": id.to_string(), "node": id.node.0, "fate": condition, "why": why,
            "last_entry": last.map(|id| id.index), "last_term": last.map(|id| id.term), "had_entries_to": lost_to,
        })
    };
    let partition = |kept: &Kept| {
        json!({
            "topic": names.get(&kept.at.topic), "topic_id": kept.at.topic.to_string(), "partition": kept.at.partition.0,
            "end_offset": kept.end, "unreadable_offsets": unreadable(kept, bucket),
            "moved": recovery.moved.all.contains(&kept.at),
        })
    };
    let missing = |missing: &TopicPartition| {
        json!({
            "topic": names.get(&missing.topic), "topic_id": missing.topic.to_string(), "partition": missing.partition.0,
        })
    };
    let only_in_bucket = bucket.iter().flat_map(|found| &found.beyond_end);
    let only_in_bucket = only_in_bucket
        .map(|(folder, offsets)| json!({ "folder": folder.name(), "offsets": offsets }));
    json!({
        "bucket_error": bucket.as_ref().err().map(ToString::to_string),
        "only_in_bucket": only_in_bucket.collect::<Vec<_>>(),
        "shard": recovery.shard.0,
        "kept_to_entry": recovery.last.index,
        "lost_to_entry": recovery.lost_up_to(),
        "replicas": recovery.voters.iter().map(replica).collect::<Vec<_>>(),
        "partitions": recovery.kept.iter().map(partition).collect::<Vec<_>>(),
        "lost_partitions": recovery.missing.iter().map(missing).collect::<Vec<_>>(),
    })
}
