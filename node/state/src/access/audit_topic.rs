//! The audit topic as the catalog stores it: whether it is enabled, and how far the history is
//! copied to it. Never knows what the topic holds.
//!
//! Only copies of the history go to the partition [`HISTORY_PARTITION`]. The catalog fixes each
//! batch with its offset before it is appended on that condition. The partition's end alone then
//! tells whether the batch is stored, also after its records are gone.

use waymark_proto::ids::{PartitionId, TopicId};

use super::{AccessRow, AccessState, AuditRecord};

/// The name of the audit topic.
pub const AUDIT_TOPIC: &str = "__audit";
/// The partition of the catalog's changes.
pub const HISTORY_PARTITION: PartitionId = PartitionId(0);
/// The partition of everything that the nodes observe.
pub const EVENT_PARTITION: PartitionId = PartitionId(1);
/// The beginning of an audit topic's id. A check of a write thus needs no lookup, and cannot be
/// out of date.
const ID_PREFIX: [u8; 8] = *b"__audit\0";
/// The most bytes of a change's text in one record. Stored positions count these parts.
const PART_BYTES: usize = 64 << 10;
/// The most bytes of whole texts that wait for their copy.
const WHOLE_TEXT_BYTES: usize = 32 << 20;

/// Returns an id for an audit topic.
#[must_use]
pub fn audit_topic_id(random: u64) -> TopicId {
    let mut id = [0; 16];
    id[..8].copy_from_slice(&ID_PREFIX);
    id[8..].copy_from_slice(&random.to_be_bytes());
    TopicId(id)
}

/// Returns whether an id has the form that only audit topics get.
#[must_use]
pub fn is_audit_topic_id(topic: TopicId) -> bool {
    topic.0.starts_with(&ID_PREFIX)
}

/// A part of the text of a change in the history.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct HistoryPosition {
    /// The number of the change.
    pub number: u64,
    /// The part, from 0.
    pub part: u32,
}

/// A range of the history, and the offset of its copy. An empty one says that the partition ends
/// at that offset, and has everything before the range.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HistoryBatch {
    /// The offset of the first record.
    pub offset: i64,
    /// The first position.
    pub from: HistoryPosition,
    /// The position after the last.
    pub to: HistoryPosition,
}

/// A change of the audit topic's state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AuditTopicChange {
    /// Begins or resumes the recording, and creates the topic unless the cluster has it.
    Enable {
        /// The id of a new topic.
        topic: TopicId,
        /// Its replication factor, whose pool must exist.
        replication: u32,
        /// Unix ms.
        time_ms: i64,
    },
    /// Ends the recording after this change. The topic stays.
    Disable,
    /// Only leaves its record in the history, before records of the topic are deleted.
    AnnounceDeletion,
    /// Fixes the next batch, unless another entry has come first.
    FixBatch {
        /// The topic.
        topic: TopicId,
        /// The present batch.
        after: HistoryBatch,
        /// The next one.
        batch: HistoryBatch,
    },
}

/// The cluster's own topic of the name [`AUDIT_TOPIC`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AuditTopic {
    /// Its id.
    pub id: TopicId,
    /// While it is disabled, the number of the last change to copy.
    pub last_to_copy: Option<u64>,
    /// The batch that was fixed last.
    pub batch: HistoryBatch,
}

impl AuditTopic {
    /// Returns whether the nodes record what they observe.
    #[must_use]
    pub fn is_enabled(&self) -> bool {
        self.last_to_copy.is_none()
    }
}

impl AuditRecord {
    /// Returns the longest text that is known of the change, in parts that each fit a record.
    #[must_use]
    pub fn parts(&self) -> Vec<&str> {
        let is_cut = self.whole_change.is_empty();
        let mut rest = if is_cut { &self.change } else { &self.whole_change }.as_str();
        let mut parts = Vec::new();
        while rest.len() > PART_BYTES {
            let end = (0..=PART_BYTES).rfind(|end| rest.is_char_boundary(*end));
            let (part, after) = rest.split_at(end.unwrap_or(rest.len()));
            parts.push(part);
            rest = after;
        }
        parts.push(rest);
        parts
    }
}

impl AccessState {
    /// Returns whether the topic of the name [`AUDIT_TOPIC`] is the cluster's own.
    #[must_use]
    pub fn has_audit_topic(&self) -> bool {
        self.audit_topic.is_some()
    }

    /// Returns the number of the last change that the audit topic is to get, for now.
    #[must_use]
    pub fn last_to_copy(&self) -> u64 {
        let last = self.audit_topic.and_then(|topic| topic.last_to_copy);
        last.unwrap_or(u64::MAX).min(self.version())
    }

    /// Returns the number of changes that the audit topic is not known to have yet.
    #[must_use]
    pub fn uncopied_changes(&self) -> u64 {
        let uncopied =
            |topic: AuditTopic| (self.last_to_copy() + 1).saturating_sub(topic.batch.from.number);
        self.audit_topic.map_or(0, uncopied)
    }

    /// Also drops the whole texts that no copy needs any more.
    pub(crate) fn set_audit_topic(&mut self, topic: Option<AuditTopic>) {
        self.audit_topic = topic;
        self.dirty.insert(AccessRow::AuditTopic);
        let needed_from = topic.map_or(u64::MAX, |topic| topic.batch.from.number);
        for (number, record) in self.history.range_mut(..needed_from) {
            if !std::mem::take(&mut record.whole_change).is_empty() {
                self.dirty.insert(AccessRow::Record(*number));
            }
        }
    }

    /// Forgets the audit topic if it is the one that has been deleted.
    pub(crate) fn note_deleted_topic(&mut self, deleted: TopicId) {
        if self.audit_topic.is_some_and(|topic| topic.id == deleted) {
            self.set_audit_topic(None);
        }
    }

    /// Drops the whole text of a new record unless an audit topic is to get it, and it has room.
    pub(super) fn bounded(&self, mut record: AuditRecord) -> AuditRecord {
        let kept = || self.history.values().map(|kept| kept.whole_change.len()).sum::<usize>();
        let bytes = record.whole_change.len();
        if bytes > 0 && (!self.has_audit_topic() || kept() + bytes > WHOLE_TEXT_BYTES) {
            record.whole_change = String::new();
        }
        record
    }
}
