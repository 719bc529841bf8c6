//! Resets a group's offsets. Resolves "earliest", a time or a shift with each partition's leader,
//! then writes all offsets to the group's log atomically. An undo is a reset to earlier
//! offsets from the ledger.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use waymark_node_broker::access::{Operation, Resource};
use waymark_node_broker::admin::{NamedTopic, Topic, WantedOffsets};
use waymark_node_broker::groups::coordinator::{
    ChangeKind, PartitionReset, PastOffset, ResetRequest,
};
use waymark_node_broker::limits::group_id;
use waymark_proto::failure::{FailureCode, Result};
use waymark_proto::ids::{PartitionId, TopicPartition};
use waymark_proto::v1;

use super::super::Api;
use super::super::call::CallContext;
use super::super::convert::fields::{count, known, optional};
use super::super::convert::groups::offset_move;
use super::super::convert::offsets::MAX_NOTE;
use super::super::convert::topics::topic_ref;
use super::super::fan_out::{ask_other_leaders, list_offsets_elsewhere};
use super::super::refusal::{invalid, missing, refuse, too_large};
use super::reset_plan::{LogBounds, RequestedOffset, Target, as_moved, target_offset};

/// Maximum number of partitions per reset.
const MAX_PARTITIONS: usize = 10_000;

impl Api {
    pub(super) async fn reset(
        &self,
        call: &CallContext,
        request: v1::ResetOffsetsRequest,
    ) -> Result<v1::ResetOffsetsResponse> {
        let group = group_id(&request.group_id)?;
        if request.targets.is_empty() {
            return Err(missing("targets"));
        }
        let committed = self.committed_by(group, call).await?;
        let mut targets: BTreeMap<TopicPartition, Target> = BTreeMap::new();
        for given in &request.targets {
            let requested = requested(given)?;
            for (topic, at) in self.target_partitions(given, group, &committed, call).await? {
                targets.insert(at, Target { topic, at, requested });
            }
        }
        let seen = optional("seen_generation", request.seen_generation)?;
        let (kind, actor, note) = (ChangeKind::Reset, call.actor(""), request.note);
        let order = ResetRequest { kind, actor, note, seen };
        let targets = targets.into_values().collect();
        self.move_offsets(call, group, order, targets, &committed, request.dry_run).await
    }

    pub(super) async fn undo(
        &self,
        call: &CallContext,
        request: v1::UndoOffsetsRequest,
    ) -> Result<v1::ResetOffsetsResponse> {
        let group = group_id(&request.group_id)?;
        let to_ms = count("to_time_ms", request.to_time_ms)?;
        let committed = self.committed_by(group, call).await?;
        let past = self.groups().past(group, to_ms, call.deadline).await?;
        let mut wanted = Vec::new();
        for given in &request.partitions {
            wanted.push(self.named_partition(given.topic.as_ref(), given.partition).await?.1);
        }
        let has_offset = |stood: &PastOffset| {
            matches!(stood, PastOffset::Exact(Some(_)) | PastOffset::NotAfter(Some(_)))
        };
        let earlier = past.iter().filter(|(_, stood)| has_offset(stood)).map(|(at, _)| at);
        // Only these topics start anew. In the others, a partition without an offset stays so.
        let mut new_topics: BTreeSet<_> = committed.keys().map(|at| at.topic).collect();
        for at in earlier {
            new_topics.remove(&at.topic);
        }
        let mut known: BTreeSet<_> = past.iter().map(|(at, _)| *at).collect();
        known.extend(committed.keys());
        let mut targets = Vec::new();
        for (at, stood) in past {
            if !wanted.is_empty() && !wanted.contains(&at) {
                continue;
            }
            let requested = match stood {
                PastOffset::Exact(None) | PastOffset::NotAfter(None)
                    if !committed.contains_key(&at) && !new_topics.contains(&at.topic) =>
                {
                    RequestedOffset::Unused
                }
                PastOffset::Exact(offset) => RequestedOffset::Past(offset, true),
                PastOffset::NotAfter(offset) => RequestedOffset::Past(offset, false),
                PastOffset::Unknown => continue,
            };
            let named = NamedTopic { name: None, id: Some(at.topic) };
            let topic = self.admin().topic(&named).await?;
            targets.push(Target { topic, at, requested });
        }
        if targets.is_empty() {
            let message =
                "the offset history does not go back to that time: see the group's history";
            return Err(refuse(FailureCode::InvalidArgument, message));
        }
        if wanted.is_empty() {
            let topics = targets.iter().map(|target| &target.topic);
            let others =
                other_partitions(topics.filter(|topic| new_topics.contains(&topic.id)), &known);
            let requested = RequestedOffset::Past(None, true);
            targets.extend(others.into_iter().map(|(topic, at)| Target { topic, at, requested }));
        }
        let seen = optional("seen_generation", request.seen_generation)?;
        let (kind, actor, note) = (ChangeKind::Undo, call.actor(""), request.note);
        let order = ResetRequest { kind, actor, note, seen };
        self.move_offsets(call, group, order, targets, &committed, request.dry_run).await
    }

    async fn committed_by(
        &self,
        group: &str,
        call: &CallContext,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        // A dry run fails where the reset would.
        self.guard.check(Operation::Read, Resource::group(group))?;
        let stored =
            self.admin().fetch_offsets(group, WantedOffsets::All, false, call.deadline).await?;
        Ok(stored.into_iter().map(|commit| (commit.at, commit.offset)).collect())
    }

    /// Expands a target into its partitions.
    async fn target_partitions(
        &self,
        given: &v1::ResetTarget,
        group: &str,
        committed: &BTreeMap<TopicPartition, i64>,
        call: &CallContext,
    ) -> Result<Vec<(Topic, TopicPartition)>> {
        if let Some(partition) = &given.partition {
            let (topic, at) =
                self.named_partition(partition.topic.as_ref(), partition.partition).await?;
            if at.partition.0 >= topic.partitions {
                let message = format!("{} has {} partitions", topic.name, topic.partitions);
                return Err(refuse(FailureCode::PartitionNotFound, message));
            }
            return Ok(vec![(topic, at)]);
        }
        if given.topic.is_some() {
            let topic = self.newest(given.topic.as_ref()).await?;
            let at =
                |partition| TopicPartition { topic: topic.id, partition: PartitionId(partition) };
            return Ok((0..topic.partitions).map(|number| (topic.clone(), at(number))).collect());
        }
        let mut all: BTreeSet<TopicPartition> = committed.keys().copied().collect();
        let members = match self.groups().describe(group, call.deadline).await {
            Ok(described) => described.members,
            Err(failure) if failure.code == FailureCode::GroupNotFound => Vec::new(),
            Err(failure) => return Err(failure),
        };
        all.extend(members.iter().flat_map(|member| &member.assigned).map(|held| held.at));

        let mut named = Vec::with_capacity(all.len());
        for at in all {
            let id = NamedTopic { name: None, id: Some(at.topic) };
            named.push((self.admin().topic(&id).await?, at));
        }
        Ok(named)
    }

    async fn move_offsets(
        &self,
        call: &CallContext,
        group: &str,
        order: ResetRequest,
        targets: Vec<Target>,
        committed: &BTreeMap<TopicPartition, i64>,
        dry_run: bool,
    ) -> Result<v1::ResetOffsetsResponse> {
        if targets.len() > MAX_PARTITIONS {
            return Err(too_large("partitions in a reset", MAX_PARTITIONS));
        }
        if order.note.len() > MAX_NOTE {
            return Err(invalid("note", "at most 1024 bytes"));
        }
        let logs = self.logs_of(call, &targets).await;
        let mut moves = Vec::with_capacity(targets.len());
        let mut ranges = Vec::with_capacity(targets.len());
        let mut apply = Vec::with_capacity(targets.len());
        for (target, log) in targets.iter().zip(logs) {
            let before = committed.get(&target.at).copied();
            match log {
                Ok(log) => {
                    let (after, adjusted) = target_offset(target.requested, before, &log);
                    let (topic, at) = (&target.topic, target.at);
                    moves.push(offset_move(
                        topic,
                        at,
                        before,
                        after,
                        log.start..=log.end,
                        adjusted,
                    ));
                    ranges.push(log.start..=log.end);
                    apply.push(PartitionReset { at: target.at, to: after });
                }
                // All or nothing: a group half moved is worse than one not moved.
                Err(failure) if !dry_run => return Err(failure),
                Err(failure) => moves.push(v1::OffsetMove {
                    topic: Some(topic_ref(&target.topic)),
                    partition: Some(target.at.partition.0),
                    before,
                    failure: Some(failure.into()),
                    ..v1::OffsetMove::default()
                }),
            }
        }
        if dry_run {
            return Ok(v1::ResetOffsetsResponse { moves, ..Default::default() });
        }
        let moved = self.groups().reset(group, apply, order, call.deadline).await?;
        let ends = moved.before.iter().zip(&moved.after);
        let planned = moves.into_iter().zip(targets.iter().zip(ranges));
        let reported = planned.zip(ends).map(|((planned, (target, log)), (before, after))| {
            as_moved(planned, target, &log, *before, *after)
        });
        Ok(v1::ResetOffsetsResponse {
            moves: reported.collect(),
            generation: Some(moved.generation),
            members: i32::try_from(moved.members).unwrap_or(i32::MAX),
            ..v1::ResetOffsetsResponse::default()
        })
    }

    /// Fetches the log bounds of each target from its leader.
    async fn logs_of(&self, call: &CallContext, targets: &[Target]) -> Vec<Result<LogBounds>> {
        let mut queries = Vec::new();
        for target in targets {
            queries.push(query(target, v1::OffsetSpec::Earliest, None));
            queries.push(query(target, v1::OffsetSpec::Latest, None));
            if let RequestedOffset::Time(time_ms) = target.requested {
                queries.push(query(target, v1::OffsetSpec::AtTime, Some(time_ms)));
            }
        }
        let found = queries.iter().map(|query| self.found(query, call.deadline));
        let mut answers = join_all(found).await;
        ask_other_leaders(self, call, &queries, &mut answers, list_offsets_elsewhere).await;
        let mut answers = answers.into_iter().map(offset_of);
        let mut next = || answers.next().unwrap_or(Ok(None));
        let logs = targets.iter().map(|target| {
            let (start, end) = (next(), next());
            let at_time = matches!(target.requested, RequestedOffset::Time(_)).then(&mut next);
            Ok(LogBounds {
                start: start?.unwrap_or_default(),
                end: end?.unwrap_or_default(),
                at_time: at_time.transpose()?.flatten(),
            })
        });
        logs.collect()
    }
}

/// Returns the partitions of these topics that are not `known`. They need an offset too, because
/// `auto.offset.reset` could otherwise skip their records.
fn other_partitions<'a>(
    topics: impl Iterator<Item = &'a Topic>,
    known: &BTreeSet<TopicPartition>,
) -> Vec<(Topic, TopicPartition)> {
    let topics: BTreeMap<_, _> = topics.map(|topic| (topic.id, topic)).collect();
    let partitions = topics.into_values().flat_map(|topic| {
        let at = |number| TopicPartition { topic: topic.id, partition: PartitionId(number) };
        (0..topic.partitions).map(move |number| (topic, at(number)))
    });
    partitions
        .filter(|(_, at)| !known.contains(at))
        .map(|(topic, at)| (topic.clone(), at))
        .collect()
}

fn query(target: &Target, spec: v1::OffsetSpec, time_ms: Option<i64>) -> v1::OffsetQuery {
    v1::OffsetQuery {
        topic: Some(topic_ref(&target.topic)),
        partition: Some(target.at.partition.0),
        spec: spec.into(),
        time_ms,
        ..v1::OffsetQuery::default()
    }
}

fn offset_of(answer: v1::OffsetAnswer) -> Result<Option<i64>> {
    match answer.failure {
        // The caller has no use for the partition's leader: it retries, and this node finds the
        // leader.
        Some(failure) => {
            let code = match failure.code() {
                FailureCode::NotLeader => FailureCode::NoLeader,
                other => other,
            };
            Err(refuse(code, failure.message))
        }
        None => Ok(answer.offset),
    }
}

fn requested(given: &v1::ResetTarget) -> Result<RequestedOffset> {
    Ok(match known("targets.to", given.to)? {
        v1::ResetTo::Unspecified => return Err(missing("targets.to")),
        v1::ResetTo::Earliest => RequestedOffset::Earliest,
        v1::ResetTo::Latest => RequestedOffset::Latest,
        v1::ResetTo::Offset => RequestedOffset::Offset(count("targets.offset", given.offset)?),
        v1::ResetTo::Time => RequestedOffset::Time(count("targets.time_ms", given.time_ms)?),
        v1::ResetTo::Shift => {
            let _: Option<i64> = optional("targets.offset", given.offset)?;
            RequestedOffset::Shift(given.shift.ok_or_else(|| missing("targets.shift"))?)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_target_of_a_reset_makes_a_node_panic() {
        let log = LogBounds { start: 3, end: i64::MAX, at_time: None };
        waymark_fuzzing::check!().for_each(|bytes: &[u8]| {
            if let Ok(target) = <v1::ResetTarget as prost::Message>::decode(bytes)
                && let Ok(requested) = requested(&target)
            {
                let _ = target_offset(requested, Some(i64::MAX), &log);
            }
        });
    }
}
