//! What a switch waits for: before the fence, so that it is short, and after it, so that nothing is
//! lost.

use std::time::Duration;

use waymark_client_core::{AUDIT_TOPIC, GroupFilter};
use waymark_proto::v1 as wire;
use wire::change_pair_request::Change;

use super::members::SeenCluster;
use super::queues::{QueueRepeats, queue_repeats};
use super::refused;
use crate::context::{Mirror, name_of, partition_of};
use crate::cuts::SourceEnds;
use crate::deletions::has_lost_source;
use crate::drill::{Drill, missed_note};
use crate::error::{MirrorError, Result};
use crate::group_survey::{ComparedGroup, TopicsByName, by_name};
use crate::lost_starts::KnownStarts;
use crate::offset_rounds::OffsetRounds;
use crate::promotion::needs_an_operator;

/// The process counts as running while its last cut is younger than so many intervals.
const FRESH_INTERVALS: u32 = 4;

/// What an operator has decided about a switch.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct SwitchPlan {
    /// The name of the cluster that becomes the main one.
    pub to: String,
    /// The topics that are not copied, and stay behind.
    pub left_topics: Vec<String>,
    /// Whether queues may repeat the records that they have finished above their start offsets.
    pub accepts_repeats: bool,
    /// How long each step may wait.
    pub within: Duration,
}

fn waits(why: impl std::fmt::Display) -> MirrorError {
    MirrorError::NotYet(why.to_string())
}

/// Says why a fenced cluster may still take a record or a commit.
fn fence_obstacle(changing_topics: i32, unconfirmed_nodes: &[i32]) -> Option<String> {
    let of_topics = (changing_topics > 0)
        .then(|| format!("the fence has not yet reached every topic ({changing_topics} left)"));
    let of_nodes = unconfirmed_nodes
        .first()
        .map(|node| format!("node {node} has not yet confirmed the fence"));
    of_topics.or(of_nodes)
}

/// Says which offset of a group differs. A queue starts at the log start at the earliest.
fn offset_obstacle(compared: &ComparedGroup, topics: &TopicsByName<'_>) -> Option<String> {
    let differing = compared.offsets.iter().find(|(theirs, ours)| {
        let own = topics
            .get(&*theirs.at.topic)
            .and_then(|topic| partition_of(topic, theirs.at.partition).ok());
        let Some((own, ours)) = own.zip(ours.as_ref()) else { return true };
        let least = if compared.group.is_share { own.log_start_offset } else { 0 };
        ours.offset.max(least) != theirs.offset.min(own.high_watermark).max(least)
    });
    let name = &compared.group.name;
    differing.map(|(theirs, _)| {
        format!("the offset of group {name:?} in {} is not copied yet", theirs.at)
    })
}

fn check_drill(drill: &Drill) -> Result<()> {
    let erasure = drill.pending_erasures.first();
    let erasure =
        erasure.map(|topic| format!("the standby has not yet applied an erasure in topic {topic}"));
    drill.problems.first().cloned().or(erasure).map_or(Ok(()), |why| Err(waits(why)))
}

/// One switch, from the main cluster to the standby that the mirror fills.
pub(super) struct HandOver<'a> {
    pub(super) mirror: &'a Mirror,
    pub(super) plan: &'a SwitchPlan,
    pub(super) rounds: OffsetRounds,
}

impl HandOver<'_> {
    /// Fails until a fence would last only a moment.
    pub(super) async fn check_before_fence(&self, main: &SeenCluster<'_>) -> Result<()> {
        self.check_left_topics(main).await?;
        let follows_deletions = self.mirror.options.follow_deletions;
        self.check_copies_go_on(&self.mirror.filled_topics().await?, follows_deletions).await?;
        let mut drill = self.last_report().await?;
        Box::pin(self.mirror.ask_source(&mut drill)).await?;
        drill.limit_lag(FRESH_INTERVALS * self.mirror.options.intervals.offsets);
        check_drill(&drill)?;
        let listed = main
            .admin()
            .list_groups(&GroupFilter::default())
            .await
            .map_err(|error| main.failed(error))?;
        if let Some(active) = listed.groups.iter().find(|group| group.members > 0) {
            return Err(waits(format_args!(
                "group {:?} has members at {}: stop them",
                active.group,
                main.name()
            )));
        }
        self.check_repeats(main).await
    }

    /// Refuses a copy that only an operator can mend, so that no switch waits for it.
    async fn check_copies_go_on(
        &self,
        topics: &[wire::MirrorTopic],
        follows_deletions: bool,
    ) -> Result<()> {
        for topic in topics {
            let mut partitions = topic.partitions.iter();
            if let Some(own) = partitions.find(|own| needs_an_operator(own)) {
                let (name, number) = (name_of(topic), own.partition);
                return Err(match follows_deletions && has_lost_source(own) {
                    true => waits(format_args!(
                        "the mirror has not yet followed the deletion of topic {name}: `waymark \
                         standby check` shows why"
                    )),
                    false => refused(format_args!("{name}/{number}: {}", own.warning)),
                });
            }
        }
        let lost = Box::pin(self.mirror.lost_starts(topics, &mut KnownStarts::new())).await?;
        lost.first().map_or(Ok(()), |lost| Err(refused(&lost.text)))
    }

    async fn last_report(&self) -> Result<Drill> {
        Box::pin(Drill::of_last_report(&self.mirror.admin, &self.mirror.options)).await
    }

    /// Words what the standby will lack although everything is copied.
    pub(super) async fn omissions(&self) -> Result<Vec<String>> {
        let mut omissions = Box::pin(self.mirror.excluded_groups()).await;
        omissions
            .extend(self.mirror.admin.mirror_status().await?.topics.iter().filter_map(missed_note));
        Ok(omissions)
    }

    async fn check_left_topics(&self, main: &SeenCluster<'_>) -> Result<()> {
        let at_standby = self.mirror.calls.describe(&[]).await?;
        if let Some(excluded) = at_standby.iter().find_map(|own| self.mirror.excluded_copy(own)) {
            return Err(refused(&excluded.text));
        }
        let listed = main.admin().list_topics().await.map_err(|error| main.failed(error))?;
        let mut names = listed.iter().map(|topic| &topic.name).filter(|name| *name != AUDIT_TOPIC);
        let left = names.find(|name| {
            !self.mirror.options.selects_topic(name) && !self.plan.left_topics.contains(name)
        });
        left.map_or(Ok(()), |name| {
            Err(refused(format_args!(
                "topic {name} is not copied, and would be left behind: select it in the mirror's \
                 file, or pass it to --leave"
            )))
        })
    }

    /// Refuses queues that have finished records above their start offsets.
    async fn check_repeats(&self, main: &SeenCluster<'_>) -> Result<()> {
        if self.plan.accepts_repeats {
            return Ok(());
        }
        match Box::pin(queue_repeats(main, self.mirror)).await?.pop() {
            None => Ok(()),
            Some(QueueRepeats { queue, at, records }) => Err(refused(format_args!(
                "queue {queue:?} would receive up to {records} finished records of {at} again: \
                 let it finish the earlier records, or pass --accept-repeats"
            ))),
        }
    }

    /// Fences the main cluster, and fails until the standby has all that it has.
    pub(super) async fn check_after_fence(&mut self, main: &mut SeenCluster<'_>) -> Result<()> {
        let fence = Change::Step(wire::PairStep::Fence.into());
        let unconfirmed = main.admin().standby_calls().change(self.mirror.term(), fence).await;
        let unconfirmed = unconfirmed.map_err(|error| main.failed(error))?;
        main.refresh().await?;
        fence_obstacle(main.described.changing_topics, &unconfirmed)
            .map_or(Ok(()), |why| Err(waits(why)))?;
        main.check_no_transaction().await?;
        self.check_left_topics(main).await?;
        // The process would do the same, but only with its next round.
        Box::pin(self.mirror.copy_offsets(&mut self.rounds)).await?;
        Box::pin(self.check_copy()).await?;
        // A switch may begin at a cluster that was fenced by hand.
        check_drill(&self.last_report().await?)?;
        self.check_repeats(main).await
    }

    /// Fails unless each copy has the bounds of its source.
    async fn check_logs(&self, by_name: &TopicsByName<'_>) -> Result<()> {
        let SourceEnds { ids, ends } = self.mirror.read_ends(|_| true).await?;
        let starts = self.mirror.read_starts().await?;
        if let Some(deleted) = by_name.keys().find(|name| !ids.contains_key(**name)) {
            return Err(refused(format_args!(
                "only the standby still has topic {deleted}: delete it there, or exclude it"
            )));
        }
        for (at, end) in &ends {
            let topic = by_name
                .get(&*at.topic)
                .ok_or_else(|| waits(format_args!("{at} is not copied yet")))?;
            let own = partition_of(topic, at.partition)?;
            if own.high_watermark != *end {
                return Err(waits(format_args!(
                    "{at} is copied up to offset {} of {end}",
                    own.high_watermark
                )));
            }
            if starts.get(at).is_some_and(|start| own.log_start_offset < *start) {
                return Err(waits(format_args!("the log start offset of {at} is not copied yet")));
            }
        }
        Ok(())
    }

    async fn check_copy(&self) -> Result<()> {
        let mirror = self.mirror;
        let topics = mirror.filled_topics().await?;
        let by_name = by_name(&topics);
        // The mirror follows no deletion of a fenced primary.
        self.check_copies_go_on(&topics, false).await?;
        Box::pin(self.check_logs(&by_name)).await?;
        let mut survey = mirror.survey_groups(&topics).await;
        survey.failures.pop().map_or(Ok(()), Err)?;
        let of_offsets =
            survey.compared.iter().find_map(|compared| offset_obstacle(compared, &by_name));
        of_offsets
            .or(survey.hidden.pop().map(|hidden| hidden.text))
            .map_or(Ok(()), |why| Err(waits(why)))?;
        let Some(catalog) = &mirror.catalog else { return Ok(()) };
        catalog.copy().await?.pop().map_or(Ok(()), |omission| Err(refused(omission)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_standby_is_promoted_while_a_partition_or_a_node_may_lack_the_fence() {
        assert!(
            fence_obstacle(1, &[]).is_some() && fence_obstacle(0, &[2]).is_some(),
            "a topic or a node lacks the fence"
        );
        assert_eq!(fence_obstacle(0, &[]), None);
    }
}
