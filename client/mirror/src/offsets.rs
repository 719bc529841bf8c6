//! Copies the committed offsets of groups. An offset never exceeds the mirrored log, so a group
//! that moves skips nothing, and the destination refuses one that would replace local progress.

use std::collections::BTreeMap;

use futures::{StreamExt as _, stream};
use waymark_client::ErrorCode;
use waymark_node_base::mutants;
use waymark_proto::mirror::MirrorProblemKind;
use waymark_proto::v1 as wire;

use crate::context::{Mirror, id_of, name_of, partition_of, source_id_of};
use crate::error::Result;
use crate::source::{SourceGroup, SourceOffset};

/// The groups that are read or imported at a time.
pub(crate) const GROUPS_AT_ONCE: usize = 8;
/// The most offsets of one import.
pub(crate) const MOST_OFFSETS: usize = 5_000;

/// A group's offsets on both sides.
#[derive(Debug)]
pub(crate) struct ComparedGroup {
    pub(crate) group: SourceGroup,
    has_members_here: bool,
    /// Each offset of the source in the compared topics, with the one that is stored here.
    pub(crate) offsets: Vec<(SourceOffset, Option<wire::MirroredOffset>)>,
}

impl ComparedGroup {
    /// Names the cure, if the group itself keeps its offsets from being copied.
    pub(crate) fn obstacle(&self) -> &'static str {
        if self.has_members_here { ". It has members here: stop them for 10 s" } else { "" }
    }

    /// Returns the offsets that are neither copied nor replaced by local progress.
    pub(crate) fn uncopied(&self) -> impl Iterator<Item = (&SourceOffset, Option<i64>)> {
        let is_uncopied = |(theirs, ours): &&(SourceOffset, Option<wire::MirroredOffset>)| {
            let differs = |ours: &wire::MirroredOffset| {
                ours.source_offset.is_some() && ours.offset != theirs.offset
            };
            ours.as_ref().is_none_or(differs)
        };
        let uncopied = self.offsets.iter().filter(is_uncopied);
        uncopied.map(|(theirs, ours)| (theirs, ours.as_ref().map(|ours| ours.offset)))
    }
}

type TopicsByName<'a> = BTreeMap<&'a str, &'a wire::MirrorTopic>;

fn by_name(topics: &[wire::MirrorTopic]) -> TopicsByName<'_> {
    topics.iter().map(|topic| (name_of(topic), topic)).collect()
}

impl Mirror {
    /// Compares the selected groups in these topics. A broker or a group may fail alone.
    pub(crate) async fn compare_groups(
        &self,
        topics: &[wire::MirrorTopic],
    ) -> Vec<Result<ComparedGroup>> {
        let (mut groups, mut compared) = (Vec::new(), Vec::new());
        for listed in self.source.groups().await {
            match listed {
                Ok(listed) => groups.extend(listed),
                Err(error) => compared.push(Err(error)),
            }
        }
        groups.retain(|group| !group.is_share && self.options.groups.has(&group.name));
        let topics = by_name(topics);
        let each = stream::iter(groups).map(|group| self.compare_group(group, &topics));
        compared.extend(each.buffered(GROUPS_AT_ONCE).collect::<Vec<_>>().await);
        compared.retain(|group| !group.as_ref().is_ok_and(|group| group.offsets.is_empty()));
        compared
    }

    /// Reads the destination before the source, so that no import with an older offset of the
    /// source can expect what a newer import has left.
    async fn compare_group(
        &self,
        group: SourceGroup,
        topics: &TopicsByName<'_>,
    ) -> Result<ComparedGroup> {
        let stored = self.calls.offsets(&group.name).await;
        let mut theirs = self.source.committed(&group).await?;
        theirs.retain(|offset| topics.contains_key(&*offset.at.topic));
        // A group of other topics needs no right here.
        let stored = if theirs.is_empty() { stored.unwrap_or_default() } else { stored? };
        let ours = stored.offsets.into_iter();
        let mut ours: BTreeMap<_, _> =
            ours.map(|offset| ((offset.topic_id.clone(), offset.partition), offset)).collect();
        let pair = |offset: SourceOffset| {
            let key = (id_of(topics[&*offset.at.topic]), offset.at.partition);
            (offset, ours.remove(&key))
        };
        let offsets = theirs.into_iter().map(pair).collect();
        Ok(ComparedGroup { group, has_members_here: stored.has_members, offsets })
    }

    /// Returns whether these groups have stopped at the source, and have their last offsets here.
    ///
    /// # Errors
    /// If the destination does not answer.
    pub async fn has_copied_offsets(&self, groups: &[&String]) -> Result<bool> {
        let compared = self.compare_groups(&self.filled_topics().await?).await;
        let is_copied =
            |one: &&ComparedGroup| !one.group.has_members && one.uncopied().count() == 0;
        let copied = compared.iter().flatten().filter(is_copied);
        Ok(groups.iter().all(|name| copied.clone().any(|one| one.group.name == **name)))
    }

    /// Copies the offsets of all selected groups once. A group that fails gets a warning.
    pub(crate) async fn copy_offsets(&self) -> Result<()> {
        let mut topics = self.filled_topics().await?;
        if topics.is_empty() {
            return Ok(());
        }
        let compared = self.compare_groups(&topics).await;
        // Last, so that no offset is one of a topic that was created again meanwhile.
        let names: Vec<String> = topics.iter().map(|topic| name_of(topic).to_owned()).collect();
        let at_source = self.source.metadata(Some(&names)).await?.topics;
        topics.retain(|topic| {
            let now = at_source.get(name_of(topic));
            now.is_some_and(|now| now.error.is_none() && !now.is_other_than(source_id_of(topic)))
        });
        let topics = &by_name(&topics);
        let each = stream::iter(compared).for_each_concurrent(GROUPS_AT_ONCE, |group| async move {
            if let Err(error) = async { self.import_offsets(group?, topics).await }.await {
                self.warn("offsets", error);
            }
        });
        each.await;
        Ok(())
    }

    async fn import_offsets(
        &self,
        compared: ComparedGroup,
        topics: &TopicsByName<'_>,
    ) -> Result<()> {
        let source_has_members = compared.group.has_members;
        let each = compared.offsets.into_iter().filter_map(|(theirs, ours)| {
            let topic = topics.get(&*theirs.at.topic)?;
            offset_import(topic, theirs, ours, source_has_members)
        });
        let offsets: Vec<wire::OffsetImport> = each.collect();
        for some in offsets.chunks(MOST_OFFSETS).filter(|_| !compared.has_members_here) {
            let request = wire::ImportOffsetsRequest {
                group_id: compared.group.name.clone(),
                offsets: some.to_vec(),
                source_has_members,
                takes_over: false,
            };
            match self.calls.import_offsets(request).await {
                // The group has moved, or a topic was promoted.
                Err(error)
                    if error.is(ErrorCode::GroupNotEmpty)
                        || error.is(ErrorCode::PolicyViolation) => {}
                outcome => drop(outcome?),
            }
        }
        Ok(())
    }
}

/// Returns the import of an offset, unless it would change nothing or must not be made.
fn offset_import(
    topic: &wire::MirrorTopic,
    theirs: SourceOffset,
    ours: Option<wire::MirroredOffset>,
    source_has_members: bool,
) -> Option<wire::OffsetImport> {
    use MirrorProblemKind::{Deleted, Diverged, Recreated};
    let number = theirs.at.partition;
    let copied = partition_of(topic, number).ok();
    let problem = copied.and_then(|copied| copied.problem).map(|problem| problem.kind());
    let is_local = ours.as_ref().is_some_and(|ours| ours.source_offset.is_none());
    // Without topic ids, the offsets of a deleted topic's successor look like a reset.
    let is_stopped = matches!(problem, Some(Deleted | Diverged | Recreated));
    if is_local || is_stopped || number >= topic.partition_count {
        return None;
    }
    // A leader that is silent or deposed must not lower what an earlier import has reached.
    let end = copied.map_or(0, |copied| copied.high_watermark);
    let end = end.max(ours.as_ref().map_or(0, |ours| ours.offset));
    let end = if mutants::planted!("offset-beyond-log") { i64::MAX } else { end };
    let wanted = wire::MirroredOffset {
        topic_id: id_of(topic),
        partition: number,
        offset: theirs.offset.min(end),
        metadata: theirs.metadata,
        source_offset: Some(theirs.offset),
        source_has_members,
    };
    (ours.as_ref() != Some(&wanted)).then(|| wire::OffsetImport {
        topic_id: wanted.topic_id,
        partition: Some(number),
        offset: Some(wanted.offset),
        metadata: wanted.metadata,
        expected_offset: ours.map(|ours| ours.offset),
        source_offset: theirs.offset,
    })
}

#[cfg(test)]
mod tests {
    use waymark_client::TopicPartition;

    use super::*;

    /// Returns the offset that is imported into a partition of this end.
    fn imported(end: Option<i64>, theirs: i64, ours: Option<(i64, Option<i64>)>) -> Option<i64> {
        let partition =
            |high_watermark| wire::MirrorPartition { high_watermark, ..Default::default() };
        let partitions = end.map(partition).into_iter().collect();
        let topic = wire::MirrorTopic { partition_count: 1, partitions, ..Default::default() };
        let theirs =
            SourceOffset { at: TopicPartition::new("a", 0), offset: theirs, metadata: None };
        let ours = ours.map(|(offset, source_offset)| wire::MirroredOffset {
            offset,
            source_offset,
            ..Default::default()
        });
        offset_import(&topic, theirs, ours, false)?.offset
    }

    #[test]
    fn an_offset_never_exceeds_the_mirrored_log() {
        mutants::holds_unless("offset-beyond-log", || imported(Some(5), 9, None) == Some(5));
    }

    #[test]
    fn only_a_reset_at_the_source_moves_an_offset_back() {
        assert_eq!(imported(None, 9, Some((7, Some(7)))), Some(7));
        assert_eq!(imported(Some(9), 2, Some((7, Some(7)))), Some(2));
        assert_eq!(imported(Some(9), 7, Some((7, Some(7)))), None, "nothing has changed");
        assert_eq!(imported(Some(9), 2, Some((7, None))), None, "it was committed here");
    }
}
