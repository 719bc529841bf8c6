//! The stored form of the audit topic's entries and of its row.

use waymark_proto::stored::audit_topic_entry::{
    AnnounceDeletion, Change, Disable, Enable, FixBatch,
};
use waymark_proto::stored::stored_command::Kind;
use waymark_proto::stored::{self, StoredHistoryBatch, StoredHistoryPosition};

use super::DecodeError;
use super::values::{topic, topic_bytes};
use crate::access::{AuditTopic, AuditTopicChange, HistoryBatch, HistoryPosition};

fn stored_batch(batch: HistoryBatch) -> StoredHistoryBatch {
    let [from, to] = [batch.from, batch.to]
        .map(|HistoryPosition { number, part }| Some(StoredHistoryPosition { number, part }));
    StoredHistoryBatch { offset: batch.offset, from, to }
}

fn batch(stored: Option<StoredHistoryBatch>) -> Result<HistoryBatch, DecodeError> {
    let stored = stored.ok_or(DecodeError::Missing("batch"))?;
    let [from, to] = [stored.from, stored.to]
        .map(Option::unwrap_or_default)
        .map(|StoredHistoryPosition { number, part }| HistoryPosition { number, part });
    Ok(HistoryBatch { offset: stored.offset, from, to })
}

pub(super) fn stored_change(change: AuditTopicChange) -> Kind {
    let change = match change {
        AuditTopicChange::Enable { topic, replication, time_ms } => {
            Change::Enable(Enable { topic_id: topic_bytes(topic), replication, time_ms })
        }
        AuditTopicChange::Disable => Change::Disable(Disable {}),
        AuditTopicChange::AnnounceDeletion => Change::AnnounceDeletion(AnnounceDeletion {}),
        AuditTopicChange::FixBatch { topic, after, batch } => Change::FixBatch(FixBatch {
            topic_id: topic_bytes(topic),
            after: Some(stored_batch(after)),
            batch: Some(stored_batch(batch)),
        }),
    };
    Kind::AuditTopic(stored::AuditTopicEntry { change: Some(change) })
}

pub(super) fn change(entry: stored::AuditTopicEntry) -> Result<AuditTopicChange, DecodeError> {
    Ok(match entry.change.ok_or(DecodeError::Missing("change"))? {
        Change::Enable(Enable { topic_id, replication, time_ms }) => {
            AuditTopicChange::Enable { topic: topic(&topic_id)?, replication, time_ms }
        }
        Change::Disable(_) => AuditTopicChange::Disable,
        Change::AnnounceDeletion(_) => AuditTopicChange::AnnounceDeletion,
        Change::FixBatch(fixed) => AuditTopicChange::FixBatch {
            topic: topic(&fixed.topic_id)?,
            after: batch(fixed.after)?,
            batch: batch(fixed.batch)?,
        },
    })
}

pub(crate) fn stored_row(topic: AuditTopic) -> stored::AuditTopicRow {
    stored::AuditTopicRow {
        topic_id: topic_bytes(topic.id),
        last_to_copy: topic.last_to_copy,
        batch: Some(stored_batch(topic.batch)),
    }
}

pub(crate) fn of_row(row: &stored::AuditTopicRow) -> Result<AuditTopic, DecodeError> {
    let (id, last_to_copy) = (topic(&row.topic_id)?, row.last_to_copy);
    Ok(AuditTopic { id, last_to_copy, batch: batch(row.batch)? })
}
