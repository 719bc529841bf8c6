//! Compares mirror topics with their source as a consumer sees them: records, partitions, settings
//! and committed offsets. What is only not copied yet is no difference.

use std::collections::BTreeMap;
use std::ops::Range;

use futures::{StreamExt as _, stream};
use kafka_protocol::error::ResponseError;
use ring::digest::{SHA256, digest};
use tokio::time::sleep;
use waymark_client::{ErrorCode, OffsetSpec, TopicPartition};
use waymark_proto::batch::PlainRecord;
use waymark_proto::v1 as wire;

use crate::context::{Mirror, id_of, name_of, partition_of, patiently, source_id_of};
use crate::error::{MirrorError, Result};
use crate::promotion::described;
use crate::reader::{RangeReader, Side};
use crate::source::LogBound;
use crate::topic_settings::copied;
use crate::topics::differing;

const PARTITIONS_AT_ONCE: usize = 4;
/// The most keys that one pass over a compacted partition remembers, in about 64 MB.
const MOST_KEYS: usize = 1 << 20;
/// The most differences that are named for a partition.
const NAMED_DIFFERENCES: usize = 5;
/// How often a comparison begins again because retention has overtaken it.
const ATTEMPTS: usize = 3;

/// The outcome for one topic.
#[derive(Debug, Clone, Default, serde::Serialize)]
#[non_exhaustive]
pub struct VerifiedTopic {
    /// Its name.
    pub name: String,
    /// The records that both sides have, and that were compared.
    pub records: u64,
    /// The offsets of the source that are not copied yet, and so were not compared.
    pub uncopied_records: i64,
    /// A sentence for each difference. Only the first ones of a partition are named.
    pub differences: Vec<String>,
}

/// The offset of each key's newest value at the source and here, by the key's digest.
type NewestValues = BTreeMap<u128, [Option<i64>; 2]>;

/// One pass over a range of a partition.
#[derive(Debug, Default)]
struct RangeComparison {
    records: u64,
    differences: Vec<String>,
    newest: NewestValues,
}

/// The share of the keys that a pass remembers: those whose digest leaves `rest` modulo `passes`.
#[derive(Debug, Clone, Copy)]
struct KeyShare {
    rest: u128,
    passes: u128,
}

fn key_digest(record: &PlainRecord) -> Option<u128> {
    let hash = digest(&SHA256, record.key.as_ref()?);
    hash.as_ref().first_chunk().copied().map(u128::from_be_bytes)
}

impl RangeComparison {
    fn note(&mut self, difference: String) {
        if self.differences.len() < NAMED_DIFFERENCES {
            self.differences.push(difference);
        }
    }

    /// Compares what the two sides have at one offset. `share` is `None` without compaction.
    fn add(&mut self, offset: i64, pair: &[Option<PlainRecord>; 2], share: Option<KeyShare>) {
        if let [Some(theirs), Some(ours)] = pair {
            self.records += 1;
            if theirs != ours {
                self.note(format!("offset {offset} has another record here"));
            }
        }
        for (side, record) in pair.iter().enumerate() {
            let Some(record) = record else { continue };
            match share.and_then(|share| Some((share, key_digest(record)?))) {
                Some((share, key)) if key % share.passes == share.rest => {
                    self.newest.entry(key).or_default()[side] =
                        record.value.as_ref().map(|_| offset);
                }
                None if pair[1 - side].is_none() => self.note(one_sided(offset, side == 0)),
                Some(_) | None => {}
            }
        }
    }
}

fn one_sided(offset: i64, is_at_source: bool) -> String {
    match is_at_source {
        true => format!("the record at offset {offset} is missing here"),
        false => format!("the record at offset {offset} is not at the source"),
    }
}

impl Mirror {
    /// Compares topics with their source, or else all that this mirror selects there.
    ///
    /// # Errors
    /// If a topic is no mirror of this source, or a side cannot be read.
    pub async fn verify(&self, names: &[String]) -> Result<Vec<VerifiedTopic>> {
        let mut topics = described(&self.admin, names).await?;
        let mut verified = BTreeMap::new();
        if names.is_empty() {
            for (name, why) in self.uncopied_topics().await? {
                let differences = vec![why];
                verified.insert(
                    name.clone(),
                    VerifiedTopic { name, differences, ..Default::default() },
                );
            }
            topics = self.filled_topics().await?;
        }
        for topic in &topics {
            let one = patiently(self.options.patience, || self.verify_topic(topic)).await?;
            verified.entry(one.name.clone()).or_insert(one);
        }
        let mut of_offsets =
            patiently(self.options.patience, || self.offset_differences(&topics)).await?;
        if !of_offsets.is_empty() {
            // The next copy of the offsets may be about to begin.
            sleep(2 * self.options.intervals.offsets).await;
            of_offsets =
                patiently(self.options.patience, || self.offset_differences(&topics)).await?;
        }
        for (at, difference) in of_offsets {
            verified
                .get_mut(&*at.topic)
                .into_iter()
                .for_each(|topic| topic.differences.push(difference.clone()));
        }
        Ok(verified.into_values().collect())
    }

    async fn offset_differences(
        &self,
        topics: &[wire::MirrorTopic],
    ) -> Result<Vec<(TopicPartition, String)>> {
        let mut differences = Vec::new();
        for compared in self.compare_groups(topics).await {
            let compared = compared?;
            let group = &compared.group.name;
            // The offsets of a group at work are out of date as soon as they are copied.
            for (theirs, ours) in compared.uncopied().filter(|_| !compared.group.has_members) {
                let (at, offset) = (&theirs.at, theirs.offset);
                let ours = ours.map_or("none".to_owned(), |ours| ours.to_string());
                let text = format!(
                    "group {group:?} has offset {offset} in {at} at the source, and {ours} here{}",
                    compared.obstacle()
                );
                differences.push((at.clone(), text));
            }
        }
        Ok(differences)
    }

    async fn verify_topic(&self, topic: &wire::MirrorTopic) -> Result<VerifiedTopic> {
        let name = name_of(topic);
        if !self.is_source_of(topic) {
            return Err(MirrorError::Refused(format!(
                "topic {name} copies another cluster than this source"
            )));
        }
        let mut verified = VerifiedTopic { name: name.to_owned(), ..VerifiedTopic::default() };
        let at_source = self.source.topic(name).await?;
        if at_source.error == Some(ResponseError::UnknownTopicOrPartition)
            || at_source.is_other_than(source_id_of(topic))
        {
            verified
                .differences
                .push("the source has deleted the topic that was copied".to_owned());
            return Ok(verified);
        }
        at_source.check()?;
        let (theirs, ours) = (at_source.partitions(), topic.partition_count);
        if theirs != ours {
            verified
                .differences
                .push(format!("it has {theirs} partitions at the source, and {ours} here"));
        }
        let settings = self.source.settings(&[name.to_owned()]).await?.remove(name).transpose()?;
        let settings = copied(&settings.unwrap_or_default());
        for config in differing(topic, &settings) {
            verified.differences.push(format!(
                "{} is {} at the source, but not here",
                config.key,
                config.value()
            ));
        }
        let is_compacted =
            settings.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"));
        let each = stream::iter(0..theirs.min(ours))
            .map(|number| self.verify_partition(topic, number, is_compacted));
        let mut each = each.buffered(PARTITIONS_AT_ONCE);
        while let Some(partition) = each.next().await.transpose()? {
            verified.records += partition.records;
            verified.uncopied_records += partition.uncopied_records;
            verified.differences.extend(partition.differences);
        }
        Ok(verified)
    }

    async fn verify_partition(
        &self,
        topic: &wire::MirrorTopic,
        number: i32,
        is_compacted: bool,
    ) -> Result<VerifiedTopic> {
        let at = TopicPartition::new(name_of(topic), number);
        let mut attempts = 1..ATTEMPTS;
        let (common, source_end, our_end, compared) = loop {
            // Ours first: the source then reaches at least as far, unless it has lost records.
            let ours = self.bounds(Side::Destination, &at).await?;
            let theirs = self.bounds(Side::Source, &at).await?;
            let common = theirs.start.max(ours.start)..theirs.end.min(ours.end);
            match Box::pin(self.compare_range(&at, common.clone(), is_compacted)).await {
                Err(error) if is_overtaken(&error) && attempts.next().is_some() => {}
                Err(MirrorError::Refused(why)) => {
                    break (
                        common,
                        theirs.end,
                        ours.end,
                        RangeComparison { differences: vec![why], ..Default::default() },
                    );
                }
                compared => break (common, theirs.end, ours.end, compared?),
            }
        };
        let mut differences = compared.differences;
        if topic.state() == wire::MirrorTopicState::Mirroring && source_end < our_end {
            differences
                .push(format!("the source ends at offset {source_end}, and the copy at {our_end}"));
        }
        if differences.is_empty() && partition_of(topic, number).is_ok_and(|own| own.needs_verify) {
            let request = wire::ConfirmVerifiedRequest {
                topic_id: id_of(topic),
                partition: Some(number),
                link: topic.link,
                end: common.end,
            };
            self.calls.confirm_verified(request).await?;
        }
        Ok(VerifiedTopic {
            name: String::new(),
            records: compared.records,
            uncopied_records: (source_end - our_end).max(0),
            differences: differences
                .into_iter()
                .map(|text| format!("partition {number}: {text}"))
                .collect(),
        })
    }

    /// Returns the offsets that a consumer of committed records can read.
    async fn bounds(&self, cluster: Side, at: &TopicPartition) -> Result<Range<i64>> {
        if cluster == Side::Source {
            return patiently(self.options.patience, || async {
                let topic = self.source.topic(&at.topic).await?;
                let leader = topic.leader(at.partition)?;
                let start = self.source.log_bound(leader, at, LogBound::Start).await?;
                Ok(start..self.source.log_bound(leader, at, LogBound::LastStable).await?)
            })
            .await;
        }
        let start = self.admin.list_offsets([at.clone()], OffsetSpec::Earliest).await?;
        let end = self.admin.list_offsets([at.clone()], OffsetSpec::Latest).await?;
        let [start, end] = [start, end].map(|listed| listed.first().and_then(|only| only.offset));
        Ok(start.unwrap_or(0)..end.unwrap_or(0))
    }

    /// Compares every record, and of a compacted partition also the newest value of each key. That
    /// takes several passes if it has more keys than fit the memory.
    async fn compare_range(
        &self,
        at: &TopicPartition,
        range: Range<i64>,
        is_compacted: bool,
    ) -> Result<RangeComparison> {
        let mut share = KeyShare { rest: 0, passes: 1 };
        loop {
            let mut compared =
                self.pass(at, range.clone(), Some(share).filter(|_| is_compacted)).await?;
            if compared.newest.len() > MOST_KEYS {
                share = KeyShare { rest: 0, passes: share.passes * 4 };
                continue;
            }
            let mut newest = std::mem::take(&mut compared.newest);
            newest.retain(|_, [theirs, ours]| theirs != ours);
            self.drop_superseded(at, range.end, &mut newest).await?;
            for [theirs, ours] in newest.into_values() {
                compared.note(one_sided(theirs.max(ours).unwrap_or(0), theirs > ours));
            }
            share.rest += 1;
            if share.rest == share.passes || !compared.differences.is_empty() {
                return Ok(compared);
            }
        }
    }

    /// Reads both sides once. Ends early if it meets more than [`MOST_KEYS`].
    async fn pass(
        &self,
        at: &TopicPartition,
        range: Range<i64>,
        share: Option<KeyShare>,
    ) -> Result<RangeComparison> {
        let mut theirs = RangeReader::new(self, Side::Source, at, range.clone());
        let mut ours = RangeReader::new(self, Side::Destination, at, range);
        let mut compared = RangeComparison::default();
        while compared.newest.len() <= MOST_KEYS {
            let next = [theirs.peek().await?, ours.peek().await?];
            let Some(offset) = next.into_iter().flatten().min() else { break };
            compared.add(offset, &[theirs.take_at(offset), ours.take_at(offset)], share);
        }
        Ok(compared)
    }

    /// Drops the keys that have a record from an offset on, for which either side may have
    /// compacted their earlier ones.
    async fn drop_superseded(
        &self,
        at: &TopicPartition,
        from: i64,
        keys: &mut NewestValues,
    ) -> Result<()> {
        for cluster in [Side::Source, Side::Destination] {
            if keys.is_empty() {
                break;
            }
            let bounds = self.bounds(cluster, at).await?;
            let mut later = RangeReader::new(self, cluster, at, from.max(bounds.start)..bounds.end);
            while let Some(offset) = later.peek().await? {
                if let Some(key) = later.take_at(offset).as_ref().and_then(key_digest) {
                    keys.remove(&key);
                }
            }
        }
        Ok(())
    }
}

fn is_overtaken(error: &MirrorError) -> bool {
    error.source_code() == Some(ResponseError::OffsetOutOfRange)
        || matches!(error, MirrorError::Destination(error) if error.is(ErrorCode::OffsetOutOfRange))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(offset: i64, value: Option<&'static str>) -> Option<PlainRecord> {
        let (key, value) = (Some("k".into()), value.map(Into::into));
        Some(PlainRecord { key, value, offset, ..PlainRecord::default() })
    }

    #[test]
    fn without_compaction_every_record_must_be_the_same_on_both_sides() {
        let mut compared = RangeComparison::default();
        compared.add(0, &[record(0, Some("a")), record(0, Some("a"))], None);
        compared.add(1, &[record(1, Some("a")), record(1, Some("b"))], None);
        compared.add(2, &[record(2, Some("a")), None], None);
        let expected =
            ["offset 1 has another record here", "the record at offset 2 is missing here"];
        assert_eq!(compared.differences, expected);
    }

    #[test]
    fn with_compaction_only_the_newest_value_of_a_key_counts() {
        let newest = |pairs: &[[Option<PlainRecord>; 2]]| {
            let mut compared = RangeComparison::default();
            for (offset, pair) in (0..).zip(pairs) {
                compared.add(offset, pair, Some(KeyShare { rest: 0, passes: 1 }));
            }
            assert_eq!(compared.differences, [""; 0]);
            compared.newest.into_values().next().unwrap()
        };
        let (value, tombstone) = (record(0, Some("a")), record(1, None));
        assert_eq!(newest(&[[value.clone(), None], [tombstone, None]]), [None, None]);
        assert_eq!(newest(&[[None, value]]), [None, Some(0)], "a tombstone was missed");
    }
}
