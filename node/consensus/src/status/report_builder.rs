//! Reports the shards that this node leads, with their in-sync replicas and partition status. Uses
//! only the applied state and openraft's current metrics, and sends no requests.

use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_node_state::ShardState;
use waymark_node_storage::journal::Journal;
use waymark_proto::ids::{NodeId, PartitionId, ReplicaId, ReplicaKey, TopicId, TopicPartition};

use super::health_issues::{health_issues, notes};
use super::{node_condition, readiness, tier_status};
use crate::network::{
    CatchUpProgress, CompactionStatus, LedShard, NodeReport, PartitionStatus, ReplicaCondition,
    ReplicaUsage, StatusRequest,
};
use crate::node::context::NodeContext;
use crate::node::disk_identity::DiskIdentity;
use crate::node::replicas::Replicas;

use crate::replica::shard::Shard;

/// Maximum lag of an in-sync replica, in entries. Allows for the entries in flight under load.
pub(super) const IN_SYNC: u64 = 256;
const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Builds the status report for a peer or for this node.
pub(crate) async fn answer(
    context: &NodeContext,
    question: &StatusRequest,
    deadline: Instant,
) -> NodeReport {
    let NodeContext { network, identity, replicas, .. } = context;
    let journal = &context.parts.journal;
    if let Some(index) = question.catalog {
        await_catalog(replicas, index, deadline).await;
    }
    // First, so that no epoch is older than the leadership that it is reported with.
    let led = led(replicas);
    let statuses = question.topics.iter().flat_map(|topic| statuses(replicas, *topic)).collect();
    let statuses = tier_status::add_tiers(context, statuses, deadline).await;
    let version = env!("CARGO_PKG_VERSION").to_owned();
    let (issues, catching) = (health_issues(replicas, journal, network), catching(replicas));
    let condition =
        question.replica.and_then(|key| replica_condition(key, journal, identity, replicas));
    NodeReport {
        version,
        led,
        statuses,
        issues,
        catching,
        condition,
        features: context.features.known().names(),
        needed_features: identity.needed_features().names(),
        notes: notes(context),
        ready: readiness::is_ready(context.node, replicas),
        lost_disk: context.diagnostics.lost_disk.load(Ordering::Relaxed),
        kafka_listener: Some(context.options.kafka_listener),
        auth_settings: context.options.auth_settings.clone(),
        leader_racks: context.options.cluster.leader_racks.clone(),
        catalog_applied: replicas.catalog().and_then(|shard| shard.applied_index()),
        usage: usage(context),
        problems: node_condition::problems(context),
        unreached: context.diagnostics.unreached.lock().clone(),
        disk_hang: node_condition::disk_hang(context),
        unled_since_restore: node_condition::unled_since_restore(context),
        bucket: context.diagnostics.bucket_report.lock().clone(),
        team_uses: match question.with_team_uses {
            true => context.diagnostics.team_uses.lock().clone(),
            false => Vec::new(),
        },
        partition_moves: context.diagnostics.partition_moves.lock().values().cloned().collect(),
    }
}

/// Returns the size and the growth of each running replica.
pub(crate) fn usage(context: &NodeContext) -> Vec<ReplicaUsage> {
    let mut usage = context.diagnostics.usage.lock().clone();
    for (shard, bytes) in context.network.lacking() {
        usage.entry(shard).and_modify(|it| it.lacking = Some(bytes));
    }
    usage.into_values().collect()
}

/// Waits until the local catalog has applied `index`, which the caller has just committed.
async fn await_catalog(replicas: &Replicas, index: u64, deadline: Instant) {
    let seen = || replicas.catalog().and_then(|shard| shard.applied_index());
    while seen() < Some(index) && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns whether a local replica may run, regardless of whether it is running. Returns `None` for
/// a damaged replica that startup has not checked yet, because a checkpoint may cover the loss. No
/// checkpoint covers a log that is entirely missing from the journal.
fn replica_condition(
    key: ReplicaKey,
    journal: &Journal,
    identity: &DiskIdentity,
    replicas: &Replicas,
) -> Option<ReplicaCondition> {
    let log = journal.shard(key);
    let replaced = key.incarnation < identity.least_incarnation(key.shard);
    let in_doubt = log.doubt().is_some();
    let doubtful = replicas.is_barred(key) || (in_doubt && !journal.keys().contains(&key));
    let is_judged = replaced || doubtful || !in_doubt;
    let condition =
        ReplicaCondition { replaced, doubtful, last: log.last(), lost_to: log.lost_end() };
    is_judged.then_some(condition)
}

/// Returns the shards that this node leads and serves.
pub(crate) fn led(replicas: &Replicas) -> Vec<LedShard> {
    let ready = replicas.all().into_iter().filter(|shard| shard.leadership().ready);
    ready.map(|shard| led_shard(&shard)).collect()
}

fn led_shard(shard: &Shard) -> LedShard {
    let applied = shard.applied_index().unwrap_or(0);
    let close = |matched: Option<u64>| matched.is_some_and(|index| index + IN_SYNC >= applied);
    let followers = shard.progress().into_iter().filter(|(_, matched)| close(*matched));
    let mut in_sync: Vec<NodeId> = followers.map(|(id, _)| id.node).collect();
    in_sync.push(shard.replica().node);
    in_sync.sort_unstable();
    let leadership = shard.leadership();
    LedShard {
        shard: shard.id(),
        term: leadership.term,
        in_sync,
        followed: leadership.followed,
        epoch_raises: shard.read(ShardState::epoch_raises),
    }
}

/// Returns the progress of replacement replicas in the shards that this node leads.
pub(crate) fn catching(replicas: &Replicas) -> Vec<CatchUpProgress> {
    let swaps = replicas.read_catalog(|catalog| Some(catalog.swaps().collect::<Vec<_>>()));
    let each = swaps.into_iter().flatten().filter_map(|(shard, node, swap)| {
        let led = replicas.get(shard).filter(|replica| replica.leadership().ready)?;
        let (matched, last) = led.behind(ReplicaId { node, incarnation: swap.new });
        Some(CatchUpProgress { shard, node, matched: matched.unwrap_or(0), last })
    });
    each.collect()
}

/// Returns the status of each partition of `topic` that this node leads, with its replica.
fn statuses(replicas: &Replicas, topic: TopicId) -> Vec<(Shard, PartitionStatus)> {
    let hosting =
        replicas.read_catalog(|catalog| catalog.topic(topic).map(|entry| entry.by_shard()));
    let here = hosting.into_iter().flatten().filter_map(|(shard, numbers)| {
        let shard = replicas.get(shard).filter(|shard| shard.leadership().ready)?;
        Some(numbers.into_iter().filter_map(move |number| {
            let at = TopicPartition { topic, partition: PartitionId(number) };
            Some((shard.clone(), status(&shard, at)?))
        }))
    });
    here.flatten().collect()
}

fn status(shard: &Shard, at: TopicPartition) -> Option<PartitionStatus> {
    let status = shard.read(|state| {
        state.partition(at).map(|view| PartitionStatus {
            at,
            leader_epoch: view.leader_epoch,
            log_start: view.log_start,
            high_watermark: view.next_offset,
            bytes: 0,
            compaction: None,
            mirror: state.mirror_progress(at),
            tiers: None,
        })
    })?;
    let (bytes, compaction) = (shard.store().stored_bytes(at), shard.compaction_status(at));
    Some(PartitionStatus { bytes, compaction, ..status })
}

impl Shard {
    /// Returns the backlog and the last pass of a partition, if it is compacted.
    #[must_use]
    pub fn compaction_status(&self, at: TopicPartition) -> Option<CompactionStatus> {
        let (clean_to, log_start, last_pass_ms) = self.read(|state| {
            let view = state.partition(at)?;
            let compaction = view.settings.compaction.and(view.compaction)?;
            Some((compaction.clean_to, view.log_start, compaction.last_pass_ms))
        })?;
        let segments = self.segments(at).into_iter();
        let dirty = segments.filter(|segment| segment.next_offset > clean_to.max(log_start));
        let dirty_bytes = dirty.map(|segment| segment.bytes).sum();
        Some(CompactionStatus { clean_to, dirty_bytes, last_pass_ms })
    }
}
