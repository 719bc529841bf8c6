//! Promotes mirror topics: planned, once nothing is left to copy, or forced, without the source.

use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use tokio::time::{Instant, sleep};
use waymark_client_core::{Admin, MirrorTopic, TopicPartition};
use waymark_macros::boxed;
use waymark_proto::mirror_words::{DAMAGED_COPY, LOST_START, loss_in};
use waymark_proto::suggested_command::SuggestedCommand;
use waymark_proto::v1 as wire;

use crate::context::{Mirror, name_of, partition_of, patiently, source_id_of};
use crate::error::{MirrorError, Result};
use crate::lost_starts::KnownStarts;
use crate::options::Selection;
use crate::promotion_calls::promote_all;
use crate::source::{LogBound, SourceTopic};
use crate::topic_settings::copied;
use crate::topics::differing;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The calls of one kind that are in flight at a time.
const AT_ONCE: usize = 8;

/// The outcome of a planned promotion.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Promotion {
    /// What was last known of each topic.
    pub topics: Vec<MirrorTopic>,
    /// A sentence for each partition that has grown at the source since.
    pub grown: Vec<String>,
    /// A sentence for each thing at the source that may be lost, and was not checked.
    pub unchecked: Vec<String>,
}

/// Returns the selected topics that are mirrors now. With a name, only those of that mirror.
///
/// # Errors
/// If the cluster does not answer.
#[boxed]
pub async fn mirror_topics(
    admin: &Admin,
    selection: &Selection,
    mirror: Option<&str>,
) -> Result<Vec<String>> {
    let described = admin.mirror_calls().describe(&[]).await?;
    let mirroring = described.iter().filter(|topic| is_mirroring(topic)).map(MirrorTopic::of);
    let own = mirroring.filter(|topic| mirror.is_none_or(|name| name == topic.mirror));
    Ok(own.map(|topic| topic.name).filter(|name| selection.has(name)).collect())
}

pub(crate) fn is_mirroring(topic: &wire::MirrorTopic) -> bool {
    topic.state() == wire::MirrorTopicState::Mirroring
}

/// Describes topics, all of which must be mirrors or have been.
pub(crate) async fn described(admin: &Admin, names: &[String]) -> Result<Vec<wire::MirrorTopic>> {
    let topics =
        if names.is_empty() { Vec::new() } else { admin.mirror_calls().describe(names).await? };
    match topics.iter().find(|topic| topic.source.is_none()) {
        Some(own) => Err(MirrorError::Refused(format!(
            "topic {} is not a mirror: `waymark mirror status` lists the mirror topics",
            name_of(own)
        ))),
        None => Ok(topics),
    }
}

/// Promotes topics at once, and returns what was last known of each.
///
/// # Errors
/// If a topic is no mirror, or the cluster does not answer. The call may be repeated.
#[boxed]
pub async fn force_promotion(admin: &Admin, names: &[String]) -> Result<Vec<MirrorTopic>> {
    let topics = described(admin, names).await?;
    // Read first, because the mirror's report ends with the promotion. A disaster must not wait.
    let reports = admin.standby_calls().describe().await.map(|pair| pair.reports);
    let reports = reports.into_iter().flatten().filter_map(|described| described.report);
    let mut losses = Vec::from_iter(reports.flat_map(|report| report.findings));
    losses.retain(|finding| finding.text.contains(LOST_START));
    promote_all(admin, &topics).await?;
    let with_losses = |described| {
        let mut topic = MirrorTopic::of(described);
        let own = losses.iter().filter(|finding| finding.topic == topic.name);
        topic.warnings.extend(own.map(|finding| loss_in(&finding.text).to_owned()));
        topic
    };
    Ok(topics.iter().map(with_losses).collect())
}

/// Returns whether a copy cannot become complete until an operator acts.
pub(crate) fn needs_an_operator(copy: &wire::MirrorPartition) -> bool {
    copy.problem.is_some() || copy.needs_verify || copy.warning.contains(DAMAGED_COPY)
}

fn waits(why: String) -> MirrorError {
    MirrorError::NotYet(why)
}

impl Mirror {
    /// Returns the topics that this mirror fills, if they are all that it selects at the source.
    ///
    /// # Errors
    /// If a selected topic is not being copied: a move would leave it behind.
    #[boxed]
    pub async fn promotable_topics(&self) -> Result<Vec<String>> {
        if let Some((topic, why)) = self.uncopied_topics().await?.first() {
            return Err(MirrorError::Refused(format!(
                "nothing was promoted, because topic {topic} would be left behind: {why}"
            )));
        }
        Ok(self.filled_topics().await?.iter().map(|topic| name_of(topic).to_owned()).collect())
    }

    /// Waits until the source has rested and everything is copied, and then promotes the topics.
    /// `waiting` hears what the promotion waits for.
    ///
    /// # Errors
    /// If a topic has a problem, or is still in use at the source after `within`.
    #[boxed(?Send)]
    pub async fn promote(
        &self,
        names: &[String],
        within: Duration,
        waiting: &mut dyn FnMut(&str),
    ) -> Result<Promotion> {
        let (deadline, quiet) = (Instant::now() + within, self.options.intervals.quiet);
        let mut rest: Option<(Instant, Vec<(TopicPartition, i64)>)> = None;
        let (topics, ends) = loop {
            let topics = described(&self.admin, names).await?;
            match Box::pin(self.copied_ends(&topics)).await {
                Ok(ends) => {
                    let (since, ends) = rest
                        .take()
                        .filter(|(_, seen)| *seen == ends)
                        .unwrap_or((Instant::now(), ends));
                    if since.elapsed() >= quiet || ends.is_empty() {
                        break (topics, ends);
                    }
                    // A slow producer lets the mirror catch up between two records.
                    if since > deadline {
                        return Err(gave_up("the source is still receiving records"));
                    }
                    waiting("everything is copied, but the source must stay idle a little longer");
                    rest = Some((since, ends));
                }
                Err(error) if error.may_pass() && Instant::now() < deadline => {
                    waiting(&error.to_string());
                    rest = None;
                }
                Err(error) if error.may_pass() => {
                    let lasting = Box::pin(self.lasting_obstacle(&topics)).await;
                    let refused =
                        |why| MirrorError::Refused(format!("nothing was promoted: {why}"));
                    return Err(lasting.map_or_else(|| gave_up(error), refused));
                }
                Err(error) => return Err(error),
            }
            sleep(POLL_INTERVAL).await;
        };
        let unchecked = Box::pin(self.uncopied_groups(&topics)).await;
        promote_all(&self.admin, &topics).await?;
        let grown = patiently(self.options.patience, || self.grown_since(&topics, &ends)).await;
        let unknown = |error| vec![format!("the source may have grown meanwhile: {error}")];
        let topics = topics.iter().map(MirrorTopic::of).collect();
        Ok(Promotion { topics, grown: grown.unwrap_or_else(unknown), unchecked })
    }

    /// Returns the ends of all partitions, if records, settings and offsets are copied.
    async fn copied_ends(
        &self,
        topics: &[wire::MirrorTopic],
    ) -> Result<Vec<(TopicPartition, i64)>> {
        let topics: Vec<_> = topics.iter().filter(|topic| is_mirroring(topic)).cloned().collect();
        let mut ends = Vec::new();
        for topic in &topics {
            let name = name_of(topic);
            let at_source = self.checked_source(topic).await?;
            for (at, theirs) in self.high_watermarks(&at_source).await? {
                let ours = partition_of(topic, at.partition)?.high_watermark;
                if ours != theirs {
                    return Err(waits(format!(
                        "{at} ends at {theirs} at the source, and at {ours} here"
                    )));
                }
                ends.push((at, ours));
            }
            let settings =
                self.source.settings(&[name.to_owned()]).await?.remove(name).transpose()?;
            if let Some(config) = differing(topic, &copied(&settings.unwrap_or_default())).first() {
                return Err(waits(format!(
                    "the setting {} of {name} is not copied yet",
                    config.key
                )));
            }
        }
        for compared in self.compare_groups(&topics).await {
            let compared = compared?;
            let group = &compared.group.name;
            if compared.group.has_members {
                return Err(waits(format!("group {group:?} has members at the source")));
            }
            if let Some((theirs, _)) = compared.uncopied().next() {
                return Err(waits(format!(
                    "the offset of group {group:?} in {} is not copied yet{}",
                    theirs.at,
                    compared.obstacle()
                )));
            }
        }
        Ok(ends)
    }

    /// Returns the source of a topic that has no problem, and all of its partitions.
    async fn checked_source(&self, topic: &wire::MirrorTopic) -> Result<SourceTopic> {
        let name = name_of(topic);
        let force = SuggestedCommand::new("mirror promote").operand(name).flag("force");
        let refused = |why: &str| {
            MirrorError::Refused(format!(
                "topic {name}: {why}. To promote it anyway, run `{force}`"
            ))
        };
        if !self.is_source_of(topic) {
            return Err(refused("it mirrors a different cluster than this source"));
        }
        if let Some(stopped) = topic.partitions.iter().find(|own| needs_an_operator(own)) {
            return Err(MirrorError::Refused(format!(
                "{name}/{}: {}",
                stopped.partition, stopped.warning
            )));
        }
        let at_source = self.source.topic(name).await?;
        at_source.check()?;
        if at_source.is_other_than(source_id_of(topic)) {
            return Err(refused("the source's topic was recreated"));
        }
        let lost = self.lost_starts(std::slice::from_ref(topic), &mut KnownStarts::new()).await?;
        if let Some(lost) = lost.first() {
            let why = format!("{}. To promote it anyway, run `{force}`", lost.text);
            return Err(MirrorError::Refused(why));
        }
        if at_source.partitions() != topic.partition_count {
            return Err(waits(format!(
                "{name} has partitions at the source that are not here yet"
            )));
        }
        Ok(at_source)
    }

    async fn high_watermarks(&self, topic: &SourceTopic) -> Result<Vec<(TopicPartition, i64)>> {
        let each = stream::iter(0..topic.partitions()).map(|number| async move {
            let at = TopicPartition::new(topic.name.as_str(), number);
            let end =
                self.source.log_bound(topic.leader(number)?, &at, LogBound::HighWatermark).await?;
            Ok((at, end))
        });
        each.buffered(AT_ONCE).try_collect().await
    }

    async fn grown_since(
        &self,
        topics: &[wire::MirrorTopic],
        ends: &[(TopicPartition, i64)],
    ) -> Result<Vec<String>> {
        let ends = std::collections::BTreeMap::from_iter(ends.iter().cloned());
        let mut grown = Vec::new();
        for topic in topics.iter().filter(|topic| is_mirroring(topic)) {
            let at_source = self.source.topic(name_of(topic)).await?;
            at_source.check()?;
            for (at, now) in self.high_watermarks(&at_source).await? {
                let before = ends.get(&at).copied().unwrap_or(0);
                if now > before {
                    grown.push(format!(
                        "{at} has grown at the source from offset {before} to {now}"
                    ));
                }
            }
        }
        Ok(grown)
    }
}

fn gave_up(why: impl std::fmt::Display) -> MirrorError {
    MirrorError::Refused(format!(
        "nothing was promoted: {why}. Stop the producers and the consumers at the source, keep \
         `waymark mirror run` running, and try again"
    ))
}
