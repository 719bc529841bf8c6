//! The stored form of the entries of share groups, and of the values that their rows use too.

use waymark_proto::ids::{NodeId, ReplicaId};
use waymark_proto::stored::settle_shares_entry::{self, item::Change};
use waymark_proto::stored::stored_command::Kind;
use waymark_proto::stored::{self, open_shares_entry, report_shares_entry};

use super::DecodeError;
use super::group_commands::{named_in, number_in};
use super::values::{topic, topic_bytes, topic_partition};
use crate::command::CatalogCommand;
use crate::leader::LeaderId;
use crate::share::{
    CountedOutcome, GiveUpCause, LetterBatch, RangeOutcome, RecordOutcome, Settlement, ShareChange,
    ShareEntry, ShareKey, ShareOpening, ShareReport, ShareStart, Unfinished,
};

/// The states of unfinished records, ordered by their stored numbers.
const STATES: [Option<GiveUpCause>; 4] = [
    None,
    Some(GiveUpCause::Rejected),
    Some(GiveUpCause::DeliveryLimit),
    Some(GiveUpCause::Operator),
];
/// The outcomes that finish records, ordered by their stored numbers.
const ENDINGS: [RecordOutcome; 4] = [
    RecordOutcome::Accepted,
    RecordOutcome::Discarded,
    RecordOutcome::Compacted,
    RecordOutcome::Skipped,
];

pub(super) fn to_stored(entry: &ShareEntry) -> Kind {
    match entry {
        ShareEntry::Open(items) => {
            let item = |opening: &ShareOpening| open_shares_entry::Item {
                key: Some(stored_key(&opening.key)),
                dropped_epoch: opening.dropped_epoch,
                start: opening.start.map(stored_start),
            };
            Kind::OpenShares(stored::OpenSharesEntry { items: items.iter().map(item).collect() })
        }
        ShareEntry::Settle(items) => {
            let items = items.iter().map(stored_settlement).collect();
            Kind::SettleShares(stored::SettleSharesEntry { items })
        }
        ShareEntry::Report { time_ms, items } => {
            let item = |report: &ShareReport| report_shares_entry::Item {
                key: Some(stored_key(&report.key)),
                first_offset: report.first_offset,
                start: report.start.map(stored_start),
                committed: report.committed,
            };
            let items = items.iter().map(item).collect();
            Kind::ReportShares(stored::ReportSharesEntry { time_ms: *time_ms, items })
        }
        ShareEntry::FenceLetters { time_ms, batch } => {
            let batch = Some(stored_letters(batch));
            Kind::FenceLetters(stored::FenceLettersEntry { time_ms: *time_ms, batch })
        }
        ShareEntry::TopicSizes { group, sizes } => {
            let topics = sizes.iter().map(|(id, size)| stored::stored_share_group::Topic {
                topic_id: topic_bytes(*id),
                partitions: *size,
            });
            Kind::ShareTopicSizes(stored::ShareTopicSizesEntry {
                group_id: group.clone(),
                topics: topics.collect(),
            })
        }
    }
}

pub(super) fn open(entry: stored::OpenSharesEntry) -> Result<ShareEntry, DecodeError> {
    let opening = |item: open_shares_entry::Item| {
        let start = item.start.map(start);
        Ok(ShareOpening { key: key(item.key)?, dropped_epoch: item.dropped_epoch, start })
    };
    entry.items.into_iter().map(opening).collect::<Result<_, _>>().map(ShareEntry::Open)
}

pub(super) fn settle(entry: stored::SettleSharesEntry) -> Result<ShareEntry, DecodeError> {
    entry.items.into_iter().map(settlement).collect::<Result<_, _>>().map(ShareEntry::Settle)
}

pub(super) fn report(entry: stored::ReportSharesEntry) -> Result<ShareEntry, DecodeError> {
    let report = |item: report_shares_entry::Item| {
        Ok(ShareReport {
            key: key(item.key)?,
            first_offset: item.first_offset,
            start: item.start.map(start),
            committed: item.committed,
        })
    };
    let items = entry.items.into_iter().map(report).collect::<Result<_, DecodeError>>()?;
    Ok(ShareEntry::Report { time_ms: entry.time_ms, items })
}

pub(super) fn topic_sizes(entry: stored::ShareTopicSizesEntry) -> Result<ShareEntry, DecodeError> {
    let sizes = entry.topics.iter().map(|size| Ok((topic(&size.topic_id)?, size.partitions)));
    let sizes = sizes.collect::<Result<_, DecodeError>>()?;
    Ok(ShareEntry::TopicSizes { group: entry.group_id, sizes })
}

pub(super) fn fence_letters(entry: stored::FenceLettersEntry) -> Result<ShareEntry, DecodeError> {
    let batch = letters(entry.batch.ok_or(DecodeError::Missing("batch of letters"))?)?;
    Ok(ShareEntry::FenceLetters { time_ms: entry.time_ms, batch })
}

pub(super) fn stored_alter_group(group: &str, ops: &[(String, Option<String>)]) -> Kind {
    let ops = ops.iter().cloned().map(|(key, value)| stored::StoredGroupConfig { key, value });
    Kind::AlterGroup(stored::AlterGroupEntry { group_id: group.to_owned(), ops: ops.collect() })
}

pub(super) fn alter_group(entry: stored::AlterGroupEntry) -> CatalogCommand {
    let ops = entry.ops.into_iter().map(|op| (op.key, op.value)).collect();
    CatalogCommand::AlterGroup { group: entry.group_id, ops }
}

fn stored_settlement(settlement: &Settlement) -> settle_shares_entry::Item {
    let change = match &settlement.change {
        ShareChange::Outcomes(outcomes) => {
            let ranges = outcomes.iter().map(stored_range).collect();
            Change::Outcomes(settle_shares_entry::Outcomes { ranges })
        }
        ShareChange::Counted(outcomes) => {
            let ranges = outcomes.iter().map(stored_counted).collect();
            Change::Counted(settle_shares_entry::Outcomes { ranges })
        }
        ShareChange::Reopen { offsets, max_unfinished } => {
            Change::Reopen(settle_shares_entry::Reopen {
                offsets: offsets.clone(),
                max_unfinished: *max_unfinished,
            })
        }
        ShareChange::Letters(batch) => Change::Letters(stored_letters(batch)),
    };
    settle_shares_entry::Item {
        key: Some(stored_key(&settlement.key)),
        epoch: settlement.epoch,
        term: settlement.leader.term,
        node: settlement.leader.replica.node.0,
        incarnation: settlement.leader.replica.incarnation,
        change: Some(change),
    }
}

fn settlement(item: settle_shares_entry::Item) -> Result<Settlement, DecodeError> {
    let change = match item.change.ok_or(DecodeError::Missing("change of a share partition"))? {
        Change::Outcomes(outcomes) => {
            ShareChange::Outcomes(outcomes.ranges.into_iter().map(range).collect::<Result<_, _>>()?)
        }
        Change::Counted(outcomes) => {
            let outcomes = outcomes.ranges.into_iter().map(counted);
            ShareChange::Counted(outcomes.collect::<Result<_, _>>()?)
        }
        Change::Reopen(settle_shares_entry::Reopen { offsets, max_unfinished }) => {
            ShareChange::Reopen { offsets, max_unfinished }
        }
        Change::Letters(batch) => ShareChange::Letters(letters(batch)?),
    };
    let replica = ReplicaId { node: NodeId(item.node), incarnation: item.incarnation };
    let leader = LeaderId { term: item.term, replica };
    Ok(Settlement { key: key(item.key)?, epoch: item.epoch, leader, change })
}

fn stored_key(key: &ShareKey) -> stored::StoredShareKey {
    stored::StoredShareKey {
        group_id: key.group.to_string(),
        topic_id: topic_bytes(key.at.topic),
        partition: key.at.partition.0,
    }
}

fn key(key: Option<stored::StoredShareKey>) -> Result<ShareKey, DecodeError> {
    let key = key.ok_or(DecodeError::Missing("share partition"))?;
    Ok(ShareKey { at: topic_partition(&key.topic_id, key.partition)?, group: key.group_id.into() })
}

fn stored_start(ShareStart { epoch, offset }: ShareStart) -> stored::StoredShareStart {
    stored::StoredShareStart { epoch, offset }
}

fn start(stored::StoredShareStart { epoch, offset }: stored::StoredShareStart) -> ShareStart {
    ShareStart { epoch, offset }
}

pub(crate) fn stored_range((offsets, outcome): &RangeOutcome) -> stored::StoredShareRange {
    stored::StoredShareRange {
        first_offset: offsets.start,
        end_offset: offsets.end,
        state: outcome.map_or(0, |record| number_in(&STATES, record.given_up)),
        failures: outcome.map_or(0, |record| record.failures.into()),
        ending: 0,
    }
}

pub(crate) fn range(range: stored::StoredShareRange) -> Result<RangeOutcome, DecodeError> {
    let offsets = range.first_offset..range.end_offset;
    if range.state == 0 {
        return Ok((offsets, None));
    }
    let given_up = named_in(&STATES, range.state).ok_or(DecodeError::OutOfRange("record state"))?;
    let failures = range.failures.try_into().map_err(|_| DecodeError::OutOfRange("failures"))?;
    Ok((offsets, Some(Unfinished { failures, given_up })))
}

fn stored_counted((offsets, outcome): &CountedOutcome) -> stored::StoredShareRange {
    let record = outcome.unfinished();
    let ending = if record.is_some() { 0 } else { number_in(&ENDINGS, *outcome) };
    stored::StoredShareRange { ending, ..stored_range(&(offsets.clone(), record)) }
}

fn counted(stored: stored::StoredShareRange) -> Result<CountedOutcome, DecodeError> {
    let (offsets, record) = range(stored)?;
    let outcome = record.map(RecordOutcome::Failed).or(named_in(&ENDINGS, stored.ending));
    Ok((offsets, outcome.ok_or(DecodeError::OutOfRange("ending of a record"))?))
}

pub(crate) fn stored_letters(batch: &LetterBatch) -> stored::StoredLetterBatch {
    stored::StoredLetterBatch {
        offsets: batch.offsets.clone(),
        topic_id: topic_bytes(batch.destination.topic),
        partition: batch.destination.partition.0,
        producer_id: batch.producer_id,
        producer_epoch: batch.producer_epoch.into(),
    }
}

pub(crate) fn letters(batch: stored::StoredLetterBatch) -> Result<LetterBatch, DecodeError> {
    let epoch = batch.producer_epoch.try_into();
    Ok(LetterBatch {
        destination: topic_partition(&batch.topic_id, batch.partition)?,
        offsets: batch.offsets,
        producer_id: batch.producer_id,
        producer_epoch: epoch.map_err(|_| DecodeError::OutOfRange("producer epoch"))?,
    })
}
