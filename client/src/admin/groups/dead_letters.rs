//! Reads which original a dead letter stands for. Anybody may have written the record, so none of
//! its headers is trusted to be well formed.

use std::str::FromStr;

use waymark_proto::dead_letter;
use waymark_proto::ids::TopicId;
use waymark_proto::names::check_topic_name;

use crate::record::{ConsumerRecord, TopicPartition};

/// A dead letter, and the position of its original.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LetterOfGroup {
    pub(super) letter_offset: i64,
    pub(super) at: TopicPartition,
    pub(super) topic_id: TopicId,
    pub(super) offset: i64,
}

impl LetterOfGroup {
    /// Returns `None` unless the record is a letter of this group.
    pub(super) fn read(record: &ConsumerRecord, group: &str) -> Option<Self> {
        header(record, dead_letter::GROUP).filter(|named: &String| named == group)?;
        let topic: String = header(record, dead_letter::TOPIC)?;
        let topic_id: TopicId = header(record, dead_letter::TOPIC_ID)?;
        let partition: i32 = header(record, dead_letter::PARTITION)?;
        let offset: i64 = header(record, dead_letter::OFFSET)?;
        let is_valid = check_topic_name(&topic).is_ok()
            && !topic_id.is_reserved()
            && partition >= 0
            && (0..i64::MAX).contains(&offset);
        let at = TopicPartition::new(topic, partition);
        is_valid.then_some(Self { letter_offset: record.offset, at, topic_id, offset })
    }

    /// Returns whether the original of `next` comes later in the same partition.
    pub(super) fn precedes(&self, next: &Self) -> bool {
        self.at == next.at && self.topic_id == next.topic_id && self.offset < next.offset
    }
}

/// Parses the last header of a name: earlier ones are copies of the original's.
fn header<T: FromStr>(record: &ConsumerRecord, name: &str) -> Option<T> {
    let header = record.headers.iter().rfind(|header| header.key == name)?;
    std::str::from_utf8(header.value.as_ref()?).ok()?.parse().ok()
}
