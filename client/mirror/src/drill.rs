//! Says what a failover would lose or repeat now. Writes nothing.

use std::collections::BTreeSet;
use std::time::Duration;

use kafka_protocol::error::ResponseError;
use waymark_client_core::internal::words::span;
use waymark_client_core::{Admin, MirrorGroupState, MirrorState, MirrorTopic};
use waymark_macros::boxed;
use waymark_proto::mirror_words::{FOLLOW_DELETIONS, LOST_START};
use waymark_proto::v1 as wire;

use crate::context::{Mirror, name_of};
use crate::cuts::SourceEnds;
use crate::deletions::has_lost_source;
use crate::drill_counts::{count_records, count_work};
use crate::error::Result;
use crate::findings::FindingKind;
use crate::options::MirrorOptions;
use crate::source::PartitionOffsets;

/// A mirror refreshes the figures of an idle partition well within this time.
const OUTDATED_MS: i64 = 45_000;
const OUTDATED: &str = "more records may be missing than are counted";

/// The records of a topic that only the source has.
#[derive(Debug, Clone, serde::Serialize)]
#[non_exhaustive]
pub struct UncopiedRecords {
    /// The topic.
    pub topic: String,
    /// The number of their offsets.
    pub records: i64,
    /// For how long the source may have had them.
    pub lag_ms: Option<i64>,
}

/// The records that a group has finished at the source, and would get again.
#[derive(Debug, Clone, serde::Serialize)]
#[non_exhaustive]
pub struct RepeatedWork {
    /// The group.
    pub group: String,
    /// The number of their offsets. In a pair, also of a queue above its start offset.
    pub records: i64,
}

/// What a failover would lose or repeat.
#[derive(Debug, Clone, Default, serde::Serialize)]
#[non_exhaustive]
pub struct Drill {
    /// The role and the term of each cluster of a pair, for people.
    pub roles: Vec<String>,
    /// Whether the source was asked. Otherwise all is as the mirror last reported it.
    pub asked_source: bool,
    /// The age of that report.
    pub report_age_ms: Option<i64>,
    /// The age of the last cut; `None` before the first.
    pub offsets_age_ms: Option<i64>,
    /// The topics that a failover promotes, and those that it lacks.
    pub topics: Vec<UncopiedRecords>,
    /// The groups with offsets in them.
    pub groups: Vec<RepeatedWork>,
    /// What the standby has yet to take of the main cluster's rights, schemas and settings.
    pub catalog_changes: Vec<String>,
    /// The topics that may still have a value which the main cluster has erased.
    pub pending_erasures: Vec<String>,
    /// What is wrong or unknown, each with its cure.
    pub problems: BTreeSet<String>,
    /// What is left out on purpose, and what the next cut waits for.
    pub notes: BTreeSet<String>,
    /// The topics whose copies start above their source.
    #[serde(skip)]
    pub(crate) lost_starts: BTreeSet<String>,
}

/// No failover or switch loses such records again, and nothing brings them back.
pub(crate) fn missed_note(topic: &MirrorTopic) -> Option<String> {
    let MirrorTopic { name, missed_records: missed, .. } = topic;
    let why = "were skipped, or removed at the source before they were copied";
    (*missed > 0).then(|| format!("topic {name}: {missed} offsets {why}"))
}

fn topic_problems(topic: &MirrorTopic) -> impl Iterator<Item = String> {
    let unknown = (topic.state == MirrorState::Unknown).then(|| {
        "the leader of a partition did not respond: see `waymark cluster health`".to_owned()
    });
    let all = topic.warnings.iter().cloned().chain(unknown);
    all.map(|problem| format!("topic {}: {problem}", topic.name))
}

/// A mirror that still reports may have stopped reading one topic long before.
fn outdated_figures(topics: &[MirrorTopic]) -> Option<String> {
    let outdated = topics.iter().filter(|topic| topic.silent_ms > Some(OUTDATED_MS));
    let oldest = outdated.max_by_key(|topic| topic.silent_ms)?;
    let (name, age) = (&oldest.name, span(oldest.silent_ms?));
    Some(format!("{OUTDATED}: the oldest figure, that of topic {name}, is from {age} ago"))
}

fn no_cut(options: &MirrorOptions) -> String {
    let cure = match options.consistent_offsets {
        true => "keep `waymark mirror run` running",
        false => "set consistent_offsets = true in the mirror's file",
    };
    format!(
        "no consistency point is complete, so committed offsets may be missing, or ahead of the \
         output records that were copied: {cure}"
    )
}

/// A node lists the groups of the shards that it leads, so one that leads none may be silent.
async fn unlisted_groups(admin: &Admin, silent_nodes: &[i32]) -> Option<String> {
    let node = silent_nodes.first()?;
    let has_listed = |leader: Option<i32>| leader.is_some_and(|node| !silent_nodes.contains(&node));
    let layout = admin.describe_layout().await;
    let is_complete =
        layout.is_ok_and(|layout| layout.shards.iter().all(|shard| has_listed(shard.leader)));
    let cure = "see `waymark cluster health` there";
    (!is_complete).then(|| format!("node {node} of the standby has not listed its groups: {cure}"))
}

impl Drill {
    /// Reads what the destination knows of the topics that a mirror fills.
    ///
    /// # Errors
    /// If the destination does not answer.
    #[boxed]
    pub async fn of_last_report(admin: &Admin, options: &MirrorOptions) -> Result<Self> {
        let (mut status, described) =
            (admin.mirror_status().await?, admin.standby_calls().describe().await?);
        let is_paired = status.pair.is_some();
        status.topics.retain(|topic| {
            topic.state != MirrorState::Promoted
                && (is_paired
                    || (topic.mirror == options.name && options.selects_topic(&topic.name)))
        });
        let is_own = |one: &&wire::DescribedReport| {
            one.report
                .as_ref()
                .is_some_and(|report| is_paired || report.mirror_name == options.name)
        };
        let own = described.reports.iter().find(is_own);
        let report = own.and_then(|own| own.report.clone()).unwrap_or_default();
        let mut drill = Self {
            report_age_ms: own.map(|own| own.age_ms),
            offsets_age_ms: report.cut_age_ms,
            pending_erasures: status.pair.map(|pair| pair.pending_erasures).unwrap_or_default(),
            problems: status
                .problems
                .into_iter()
                .chain(status.topics.iter().flat_map(topic_problems))
                .collect(),
            notes: status.topics.iter().filter_map(missed_note).chain(status.notes).collect(),
            ..Self::default()
        };
        drill.problems.extend(Box::pin(unlisted_groups(admin, &status.silent_nodes)).await);
        drill.notes.extend(outdated_figures(&status.topics));
        drill.problems.extend(report.cut_age_ms.is_none().then(|| no_cut(options)));
        let lost = report.findings.iter().filter(|finding| finding.text.contains(LOST_START));
        drill.lost_starts = lost.map(|finding| finding.topic.clone()).collect();
        let delays =
            report.findings.into_iter().filter(|finding| finding.kind() == FindingKind::Delay);
        drill
            .notes
            .extend(delays.map(|delay| delay.text).filter(|text| !drill.problems.contains(text)));
        let topics = status.topics.into_iter();
        drill.topics = topics
            .map(|one| UncopiedRecords {
                topic: one.name,
                records: one.lag_records,
                lag_ms: one.lag_ms,
            })
            .collect();
        let copied = status
            .groups
            .into_iter()
            .filter(|group| is_paired || group.state != MirrorGroupState::Moved);
        drill.groups = copied
            .map(|one| RepeatedWork { group: one.group, records: one.behind_records })
            .collect();
        Ok(drill)
    }

    pub(crate) fn add_repeats(&mut self, group: String, records: i64) {
        match self.groups.iter_mut().find(|known| known.group == group) {
            Some(known) => known.records += records,
            None => self.groups.push(RepeatedWork { group, records }),
        }
    }

    /// Notes that the source could not be asked.
    pub fn note_unknown_source(&mut self, why: impl std::fmt::Display) {
        self.problems.insert(format!(
            "it is unknown what was written to the source since the last report: {why}"
        ));
    }

    /// Adds a problem if records or offsets are older than this.
    pub fn limit_lag(&mut self, most: Duration) {
        let is_above =
            |ms: Option<i64>| ms.is_some_and(|ms| u128::from(ms.unsigned_abs()) > most.as_millis());
        let lagging = self.topics.iter().filter(|topic| is_above(topic.lag_ms));
        self.problems.extend(
            lagging.map(|one| format!("topic {}: it lags by more than {most:?}", one.topic)),
        );
        if is_above(self.offsets_age_ms) {
            self.problems.insert(format!(
                "the offsets are older than {most:?}: start `waymark mirror run`, or fix what \
                 blocks the consistency point"
            ));
        }
    }
}

impl Mirror {
    /// Replaces the figures of the last report by what the source has now.
    ///
    /// # Errors
    /// If a side does not answer. The figures are then as they were.
    #[boxed]
    pub async fn ask_source(&self, drill: &mut Drill) -> Result<()> {
        let mut topics = self.filled_topics().await?;
        let survey = Box::pin(self.survey_groups(&topics)).await;
        let starts = Box::pin(self.read_starts()).await?;
        let mut ends = Box::pin(self.read_ends(|_| true)).await?;
        let uncopied = Box::pin(self.uncopied_topics()).await?;
        let omitted = Box::pin(self.omissions()).await?;
        if let Some(catalog) = &self.catalog {
            drill.catalog_changes = catalog.uncopied().await?;
            // Read afterwards, or an erasure that was copied meanwhile would be in neither list.
            let pending = Box::pin(self.standby.describe()).await?.pending_erasures;
            drill.pending_erasures = pending.into_iter().map(|erasure| erasure.topic).collect();
            drill.notes.extend(catalog.own_revocations().await);
            drill.notes.extend(Box::pin(self.lacking_settings()).await?);
        } else if let Err(error) = self.source.sizes().await
            && error.source_code() == Some(ResponseError::ClusterAuthorizationFailed)
        {
            let why = "the source lists only the groups that the mirror's user may describe, so \
                others may be missing: grant it DESCRIBE on the cluster there";
            drill.problems.insert(why.to_owned());
        }
        drill.asked_source = true;
        drill.notes.retain(|note| !note.starts_with(OUTDATED));
        drill.problems.extend(uncopied.iter().map(|(topic, why)| format!("topic {topic}: {why}")));
        drill.notes.extend(omitted);
        let is_known = |name: &str| {
            topics.iter().any(|own| name_of(own) == name)
                || uncopied.iter().any(|(other, _)| other == name)
        };
        ends.ends.retain(|at, _| is_known(&at.topic));
        count_records(drill, &starts, &ends, &topics, &self.options);
        topics.retain(|topic| !ends.replaces(topic));
        self.judge_copies(drill, &starts, &ends, &topics);
        count_work(drill, survey, &topics);
        Ok(())
    }

    /// Adds the problems of these copies that the mirror may not have reported yet.
    fn judge_copies(
        &self,
        drill: &mut Drill,
        starts: &PartitionOffsets,
        ends: &SourceEnds,
        topics: &[wire::MirrorTopic],
    ) {
        for topic in topics {
            let name = name_of(topic);
            if let Some(lost) = self.lost_start(topic, starts) {
                drill.problems.insert(lost.text);
                drill.lost_starts.insert(lost.topic);
            }
            if !ends.ids.contains_key(name) && !topic.partitions.iter().any(has_lost_source) {
                drill.problems.insert(format!(
                    "topic {name}: the source has deleted it, or hides it from the mirror's user{}",
                    self.advice_to_follow_deletions()
                ));
            }
        }
    }

    /// Returns a further sentence, if the setting is available and not set yet.
    pub(crate) fn advice_to_follow_deletions(&self) -> String {
        let would_help = self.catalog.is_some() && !self.options.follow_deletions;
        if would_help { format!(". {FOLLOW_DELETIONS}") } else { String::new() }
    }

    /// Words the topics and groups that the mirror's settings leave out.
    async fn omissions(&self) -> Result<Vec<String>> {
        let mut omissions = Vec::new();
        for name in self
            .source
            .metadata(None)
            .await?
            .topics
            .keys()
            .filter(|name| !self.options.internal_topics.contains(&name.as_str()))
        {
            if !self.options.selects_topic(name) {
                omissions.push(format!("topic {name}: it is excluded, so a failover loses it"));
            } else if self.options.ignores_output(name) {
                omissions.push(format!(
                    "topic {name}: consistency points do not wait for it, so committed offsets \
                     may be ahead of its records"
                ));
            }
        }
        omissions.extend(self.excluded_groups().await);
        Ok(omissions)
    }

    pub(crate) async fn excluded_groups(&self) -> Vec<String> {
        let groups = self.source.groups().await.into_iter().flatten().flatten();
        let excluded = groups.filter(|group| !self.options.groups.has(&group.name));
        let why = "it is excluded, so its offsets are not copied";
        excluded.map(|group| format!("group {:?}: {why}", group.name)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn silent_for(silent_ms: i64) -> MirrorTopic {
        let partition = wire::MirrorPartition { silent_ms: Some(silent_ms), ..Default::default() };
        MirrorTopic::of(&wire::MirrorTopic { partitions: vec![partition], ..Default::default() })
    }

    #[test]
    fn the_oldest_figure_is_named_only_if_it_is_outdated() {
        assert_eq!(outdated_figures(&[silent_for(1_000)]), None);
        let note = outdated_figures(&[1_000, 600_000, 50_000].map(silent_for)).unwrap();
        assert!(note.starts_with(OUTDATED) && note.contains(&span(600_000)), "{note}");
    }
}
