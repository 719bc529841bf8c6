//! Computes the lag of mirror partitions from what their imports have left, so that it rises when a
//! mirror's process dies.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use waymark_node_consensus::{PartitionStatus, enumerated};
use waymark_node_state::ShardState;
use waymark_node_state::catalog::{Catalog, TopicEntry};
use waymark_node_state::mirror::MirrorProgress;
use waymark_proto::failure::Result;
use waymark_proto::ids::{PartitionId, TopicId, TopicPartition};
use waymark_proto::mirror::{MirrorProblemKind, problem_text};
use waymark_proto::mirror_words::{DAMAGED_COPY, FOLLOW_DELETIONS};
use waymark_proto::suggested_command::SuggestedCommand;

use crate::admin::{DescribedMirror, DescribedMirrorPartition, Problem, Topic};
use crate::core::BrokerCore;
use crate::fetch::is_mirror;
use crate::tiering::advice_for_a_damaged_copy;

/// How long the check of health waits for the leaders of mirror partitions.
const HEALTH_PATIENCE: Duration = Duration::from_secs(1);
/// The most topics that get a note of their own.
const MOST_NOTES: usize = 10;
/// A mirror that lags by more than this gets a note.
const NOTED_LAG_MS: i64 = 60_000;

/// The metrics of a mirror partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MirrorLag {
    /// The offsets that the source had beyond the end, at the last import.
    pub records: i64,
    /// See [`MirrorProgress::lag_ms`].
    pub time_ms: i64,
    /// See [`MirrorProgress::missed`].
    pub missed: i64,
    /// Whether the copy has stopped, has not begun, or needs a verification.
    pub has_problem: bool,
}

impl MirrorLag {
    pub(crate) fn of(state: &ShardState, at: TopicPartition, now_ms: i64) -> Option<Self> {
        let progress = state.mirror_progress(at).filter(|_| is_mirror(state, at))?;
        let end = state.partition(at)?.next_offset;
        Some(Self {
            records: progress.source_end - end,
            time_ms: progress.lag_ms(end, now_ms).unwrap_or(0),
            missed: progress.missed,
            has_problem: progress.stop.is_some()
                || progress.unverified_below.is_some()
                || progress.reported_ms.is_none(),
        })
    }
}

pub(super) async fn describe(
    core: &BrokerCore,
    topics: Option<Vec<TopicId>>,
    deadline: Instant,
) -> Result<Vec<DescribedMirror>> {
    let mut described: Vec<DescribedMirror> = core.catalog(|catalog| listed(catalog, topics))?;
    let is_promoted =
        |topic: &DescribedMirror| topic.mirror.as_ref().is_some_and(|mirror| mirror.is_promoted);
    let is_passive = crate::core::is_passive(core);
    let may_be_fenced = |topic: &&DescribedMirror| {
        !is_promoted(topic)
            || is_passive
            || topic.topic.configs.contains_key(waymark_proto::mirror::READ_ONLY_KEY)
    };
    let ids: Vec<TopicId> =
        described.iter().filter(may_be_fenced).map(|one| one.topic.id).collect();
    let statuses =
        if ids.is_empty() { BTreeMap::new() } else { core.statuses(&ids, deadline).await };
    let now_ms = core.env.clock.now_ms();
    for DescribedMirror { topic, partitions, mirror } in &mut described {
        let is_copy = mirror.as_ref().is_some_and(|mirror| !mirror.is_promoted);
        let at = |number| TopicPartition { topic: topic.id, partition: PartitionId(number) };
        let own = statuses.range(at(0)..=at(i32::MAX));
        partitions
            .extend(own.filter_map(|(_, status)| partition(&topic.name, is_copy, status, now_ms)));
        if is_passive {
            for partition in partitions.iter_mut() {
                partition.warning =
                    advice_for_a_standby(&topic.name, partition).or(partition.warning.take());
            }
        }
    }
    Ok(described)
}

fn listed(catalog: &Catalog, topics: Option<Vec<TopicId>>) -> Vec<DescribedMirror> {
    let describe = |entry: &TopicEntry| DescribedMirror {
        topic: Topic::from(entry),
        mirror: entry.mirror.clone(),
        partitions: Vec::new(),
    };
    match topics {
        Some(ids) => ids.into_iter().filter_map(|id| catalog.topic(id)).map(describe).collect(),
        None => catalog.topics().filter(|entry| entry.mirror.is_some()).map(describe).collect(),
    }
}

fn partition(
    topic: &str,
    is_copy: bool,
    status: &PartitionStatus,
    now_ms: i64,
) -> Option<DescribedMirrorPartition> {
    let progress = status.mirror?;
    let is_damaged = status.tiers.is_some_and(|tiers| tiers.is_damaged);
    let is_damaged_copy = is_damaged && is_copy && progress.stop.is_none();
    let of_damage = is_damaged_copy.then(|| damage_warning(topic));
    Some(DescribedMirrorPartition {
        partition: status.at.partition.0,
        log_start: status.log_start,
        end: status.high_watermark,
        progress,
        lag_ms: progress.lag_ms(status.high_watermark, now_ms),
        silent_ms: progress.silent_ms(now_ms),
        is_damaged_copy,
        warning: of_damage.or_else(|| warning(topic, status, &progress, now_ms)),
    })
}

fn warning(
    topic: &str,
    status: &PartitionStatus,
    progress: &MirrorProgress,
    now_ms: i64,
) -> Option<String> {
    if let Some(stop) = progress.stop {
        let (partition, end) = (status.at.partition.0, status.high_watermark);
        return Some(problem_text(topic, partition, end, stop.kind, stop.offset));
    }
    if progress.is_abandoned(now_ms) {
        let what = "no data has arrived from the mirror recently. Start `waymark mirror run`, or \
                    check its log to see why it cannot read from the source";
        return Some(what.to_owned());
    }
    let verify = SuggestedCommand::new("mirror verify").operand(topic);
    progress.unverified_below.map(|_| {
        format!(
            "the mirror has lagged by more than delete.retention.ms, so it may have missed a \
             tombstone. Run `{verify}`"
        )
    })
}

fn damage_warning(topic: &str) -> String {
    format!(
        "{DAMAGED_COPY} in the bucket. Restore the objects, if you can. {}",
        advice_for_a_damaged_copy(topic)
    )
}

/// Says why only a new copy mends a topic of a standby, which promotes no single topic.
pub(crate) fn advice_for_a_standby(
    topic: &str,
    partition: &DescribedMirrorPartition,
) -> Option<String> {
    use MirrorProblemKind::{Deleted, Diverged, Recreated};
    let progress = &partition.progress;
    let kind = progress.stop.and_then(|stop| MirrorProblemKind::try_from(stop.kind).ok());
    let why = match kind {
        Some(Deleted) => {
            "the primary cluster no longer has the topic, so this is its only copy. If the topic \
             was deleted on purpose, remove the copy too"
        }
        Some(Recreated) => {
            "the topic was deleted and recreated on the primary cluster, so the standby has the \
             deleted records and none of the new ones. To copy it again"
        }
        Some(Diverged) => {
            "the primary cluster no longer has records that were copied. To copy the topic again"
        }
        None if partition.is_damaged_copy => return Some(damage_warning(topic)),
        None if progress.unverified_below.is_some() => {
            "the copy has lagged by more than delete.retention.ms, so it may have missed a \
             tombstone. If `waymark mirror verify` with the pair's --config finds a difference, \
             copy the topic again"
        }
        _ => return None,
    };
    let delete = SuggestedCommand::new("topic delete").operand(topic);
    let advice = format!("{why}: run `{delete}` on the standby, not on the primary cluster");
    Some(match kind {
        Some(Deleted | Recreated) => format!("{advice}. {FOLLOW_DELETIONS}"),
        _ => advice,
    })
}

/// Names the mirror topics that have a problem or lag. The cluster itself stays healthy.
pub(crate) async fn health_notes(core: &BrokerCore) -> Vec<Problem> {
    let described = describe(core, None, Instant::now() + HEALTH_PATIENCE).await;
    let mut by_message: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for DescribedMirror { topic, partitions, .. } in described.unwrap_or_default() {
        let lags = partitions.iter().any(|partition| partition.lag_ms > Some(NOTED_LAG_MS));
        let lag = "it lags by more than a minute. `waymark mirror status` shows its progress";
        let warning = partitions.into_iter().find_map(|partition| partition.warning);
        if let Some(message) = warning.or_else(|| lags.then(|| lag.to_owned())) {
            by_message.entry(message).or_default().push(topic.name);
        }
    }
    let note = |(message, topics): (String, Vec<String>)| Problem {
        subject: format!("mirror of {}", enumerated("topic", topics)),
        message,
    };
    by_message.into_iter().take(MOST_NOTES).map(note).collect()
}
