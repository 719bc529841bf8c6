//! The stored form of the commands that every shard knows.

use std::sync::Arc;

use waymark_proto::ids::{TopicId, TopicPartition};
use waymark_proto::stored::{self, stored_command::Kind};

use super::DecodeError;
use super::values::{
    actor, plain_settings, stored_actor, stored_settings, topic, topic_bytes, topic_partition,
};
use super::{catalog_commands, compaction, group_commands, mirror, transactions};
use crate::command::{
    Command, CommitOffsets, Committer, Inheritance, LogStartRise, OffsetCommit, PartitionRole,
    PartitionSettings, Produce, ProduceItem,
};
use crate::producer::SequenceRule;
use crate::retention_holds::Hold;
use crate::transactions::TransactionEntry;

/// The kinds of entries with batches. Each reads the fields of those before it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd)]
pub(super) enum ProduceKind {
    Original,
    Resuming,
    InTransactions,
}

pub(super) fn to_stored(command: &Command) -> Option<Kind> {
    Some(match command {
        Command::Produce(it) if it.has_transactions() => {
            Kind::ProduceInTransactions(stored_produce(it))
        }
        Command::Produce(it) if it.resumes() => Kind::ProduceResuming(stored_produce(it)),
        Command::Produce(it) => Kind::Produce(stored_produce(it)),
        Command::OpenPartitions { topic, settings, partitions, inheritance } => {
            stored_open(*topic, settings, partitions, *inheritance)
        }
        Command::AlterPartitions { topic, settings } => stored_alter(*topic, settings),
        Command::Share(entry) => super::share::to_stored(entry),
        Command::Mirror(entry) => mirror::to_stored(entry),
        Command::PartitionMove(entry) => super::partition_moves::stored_entry(entry),
        Command::ClosePartitions { topic } => {
            Kind::ClosePartitions(stored::ClosePartitions { topic_id: topic_bytes(*topic) })
        }
        Command::AdvanceLogStart { items } => Kind::AdvanceLogStart(stored_advance(items)),
        Command::Compaction(entry) => compaction::to_stored(entry),
        Command::Tiering(entry) => super::tiering::to_stored(entry),
        Command::SetHolds { items, lower } => Kind::SetHolds(stored_holds(items, *lower)),
        Command::ExpireProducers { last_append_before_ms, keeps_sequences } => {
            let kind =
                if *keeps_sequences { Kind::ExpireKeepingSequences } else { Kind::ExpireProducers };
            kind(stored::ExpireProducers { last_append_before_ms: *last_append_before_ms })
        }
        Command::CommitOffsets(it) if it.allows_negative => {
            Kind::CommitNegativeOffsets(stored_commit(it))
        }
        Command::CommitOffsets(it) => Kind::CommitOffsets(stored_commit(it)),
        Command::DeleteOffsets { group, partitions, time_ms, actor } => {
            let entry = stored_delete(group, partitions);
            let actor = Some(stored_actor(actor));
            Kind::DeleteOffsets(stored::DeleteOffsetsEntry { time_ms: *time_ms, actor, ..entry })
        }
        Command::Transaction(entry) => stored_transaction(entry),
        Command::ForgetTransactionalIds { ids, last_used_before_ms } => {
            transactions::stored_forget_ids(ids, *last_used_before_ms)
        }
        &Command::SkipLostValues { skipped } => {
            Kind::SkipLostValues(stored::SkipLostValues { skipped })
        }
        Command::Group(entry) => group_commands::to_stored(entry),
        Command::ForgetTopic { topic } => {
            Kind::ForgetTopic(stored::ForgetTopic { topic_id: topic_bytes(*topic) })
        }
        &Command::ForgetTopicInSome { topic, groups } => {
            Kind::ForgetTopicInSome(stored::ForgetTopicInSome {
                topic_id: topic_bytes(topic),
                groups,
            })
        }
        Command::Catalog(command) => catalog_commands::to_stored(command)?,
    })
}

fn stored_alter(topic: TopicId, settings: &PartitionSettings) -> Kind {
    let kind = match settings.compaction {
        _ if settings.tiering.is_some() => Kind::AlterTiered,
        _ if settings.role != PartitionRole::Writable => Kind::AlterWithRole,
        Some(_) => Kind::AlterCompacted,
        None => Kind::AlterPartitions,
    };
    let settings = Some(stored_settings(settings));
    kind(stored::AlterPartitions { topic_id: topic_bytes(topic), settings })
}

fn stored_open(
    topic: TopicId,
    settings: &PartitionSettings,
    partitions: &[i32],
    inheritance: Option<Inheritance>,
) -> Kind {
    let Inheritance { first_epoch, first_new_producer } = inheritance.unwrap_or_default();
    let has_role = settings.role != PartitionRole::Writable;
    let is_tiered = settings.tiering.is_some();
    let kind = match (settings.compaction, inheritance) {
        _ if is_tiered => Kind::OpenTiered,
        _ if has_role => Kind::OpenWithRole,
        (Some(_), _) => Kind::OpenCompacted,
        (None, Some(_)) => Kind::OpenSuccessors,
        (None, None) => Kind::OpenPartitions,
    };
    kind(stored::OpenPartitions {
        topic_id: topic_bytes(topic),
        settings: Some(stored_settings(settings)),
        partitions: partitions.to_vec(),
        first_epoch,
        first_new_producer,
        inherits: inheritance.is_some() && (is_tiered || has_role || settings.compaction.is_some()),
    })
}

fn stored_transaction(entry: &TransactionEntry) -> Kind {
    match *entry {
        TransactionEntry::Coordinator(ref it) => transactions::stored_coordinator(it),
        TransactionEntry::ExpireIds { last_used_before_ms } => {
            Kind::ExpireTransactionalIds(stored::ExpireTransactionalIds { last_used_before_ms })
        }
        TransactionEntry::CommitOffsets(ref write, ref commit) => {
            let transaction = Some(transactions::stored_write(write));
            Kind::CommitInTransaction(stored::CommitOffsetsEntry {
                transaction,
                ..stored_commit(commit)
            })
        }
        TransactionEntry::Marker(ref it) => transactions::stored_marker(it),
    }
}

fn stored_produce(command: &Produce) -> stored::ProduceEntry {
    let item = |item: &ProduceItem| stored::ProduceItem {
        topic_id: topic_bytes(item.at.topic),
        partition: item.at.partition.0,
        expected_base_offset: item.expected_base_offset,
        batch: item.batch.clone(),
        sequence_rule: match item.sequence_rule {
            SequenceRule::Strict => 0,
            SequenceRule::Resume => 1,
            SequenceRule::ResumeOrStart => 2,
        },
        transaction: item.transaction.as_deref().map(transactions::stored_write),
    };
    let items = command.items.iter().map(item).collect();
    stored::ProduceEntry { append_time_ms: command.append_time_ms, items }
}

fn stored_advance(items: &[LogStartRise]) -> stored::AdvanceLogStart {
    let item = |rise: &LogStartRise| stored::advance_log_start::Item {
        topic_id: topic_bytes(rise.at.topic),
        partition: rise.at.partition.0,
        to_offset: rise.to,
        floor_seen: rise.floor_seen,
    };
    let items = items.iter().map(item).collect();
    stored::AdvanceLogStart { items, ..stored::AdvanceLogStart::default() }
}

fn stored_holds(items: &[Hold], lower: bool) -> stored::SetHolds {
    let item = |hold: &Hold| stored::set_holds::Item {
        group_id: hold.group.clone(),
        topic_id: topic_bytes(hold.at.topic),
        partition: hold.at.partition.0,
        floor: hold.floor,
        coordinator_term: hold.term,
    };
    stored::SetHolds { items: items.iter().map(item).collect(), lower }
}

fn stored_commit(command: &CommitOffsets) -> stored::CommitOffsetsEntry {
    let (member_id, member_epoch, instance_id, in_line) = match &command.committer {
        Committer::Outside { name, in_line } => (name, None, None, *in_line),
        Committer::Member { id, epoch, instance } => (id, Some(*epoch), instance.clone(), false),
    };
    stored::CommitOffsetsEntry {
        group_id: command.group.clone(),
        member_id: (!member_id.is_empty()).then(|| member_id.clone()),
        member_epoch,
        items: command.items.iter().map(stored_position).collect(),
        all_or_nothing: command.all_or_nothing,
        commit_seq: command.commit_seq,
        commit_time_ms: command.commit_time_ms,
        cause: command.cause,
        note: command.note.clone(),
        actor: Some(stored_actor(&command.actor)),
        instance_id,
        in_line,
        transaction: None,
    }
}

pub(super) fn stored_position(item: &OffsetCommit) -> stored::commit_offsets_entry::Item {
    stored::commit_offsets_entry::Item {
        topic_id: topic_bytes(item.at.topic),
        partition: item.at.partition.0,
        offset: item.offset,
        leader_epoch: item.leader_epoch,
        metadata: item.metadata.clone(),
        expected_offset: item.expected_offset,
        fencing_epoch: item.fencing_epoch,
    }
}

fn stored_delete(group: &str, partitions: &[TopicPartition]) -> stored::DeleteOffsetsEntry {
    let item = |at: &TopicPartition| stored::delete_offsets_entry::Item {
        topic_id: topic_bytes(at.topic),
        partition: at.partition.0,
    };
    let items = partitions.iter().map(item).collect();
    let group_id = group.to_owned();
    stored::DeleteOffsetsEntry { group_id, items, ..stored::DeleteOffsetsEntry::default() }
}

pub(super) fn produce(
    entry: stored::ProduceEntry,
    kind: ProduceKind,
) -> Result<Command, DecodeError> {
    let resumes = kind >= ProduceKind::Resuming;
    let item = |item: stored::ProduceItem| {
        let transaction = item.transaction.filter(|_| kind == ProduceKind::InTransactions);
        Ok(ProduceItem {
            at: topic_partition(&item.topic_id, item.partition)?,
            expected_base_offset: item.expected_base_offset,
            batch: item.batch,
            sequence_rule: match item.sequence_rule {
                1 if resumes => SequenceRule::Resume,
                2 if resumes => SequenceRule::ResumeOrStart,
                _ => SequenceRule::Strict,
            },
            transaction: transaction.map(transactions::write).transpose()?.map(Arc::new),
        })
    };
    let items = entry.items.into_iter().map(item).collect::<Result<_, DecodeError>>()?;
    Ok(Command::Produce(Produce { append_time_ms: entry.append_time_ms, items }))
}

/// Reads the settings of an entry, as its kind understands them.
type ReadSettings =
    fn(Option<&stored::PartitionSettings>) -> Result<PartitionSettings, DecodeError>;

pub(super) fn open_partitions(
    entry: stored::OpenPartitions,
    inherits: bool,
) -> Result<Command, DecodeError> {
    open(entry, inherits, plain_settings)
}

/// Reads a kind that says itself whether the partitions inherit.
pub(super) fn open_with(
    entry: stored::OpenPartitions,
    settings: ReadSettings,
) -> Result<Command, DecodeError> {
    let inherits = entry.inherits;
    open(entry, inherits, settings)
}

fn open(
    entry: stored::OpenPartitions,
    inherits: bool,
    settings: ReadSettings,
) -> Result<Command, DecodeError> {
    let stored::OpenPartitions { first_epoch, first_new_producer, .. } = entry;
    if inherits && first_epoch < 0 {
        return Err(DecodeError::OutOfRange("the first leader epoch"));
    }
    Ok(Command::OpenPartitions {
        topic: topic(&entry.topic_id)?,
        settings: settings(entry.settings.as_ref())?,
        partitions: entry.partitions,
        inheritance: inherits.then_some(Inheritance { first_epoch, first_new_producer }),
    })
}

pub(super) fn alter_partitions(
    entry: &stored::AlterPartitions,
    settings: ReadSettings,
) -> Result<Command, DecodeError> {
    let topic = topic(&entry.topic_id)?;
    Ok(Command::AlterPartitions { topic, settings: settings(entry.settings.as_ref())? })
}

pub(super) fn close_partitions(entry: &stored::ClosePartitions) -> Result<Command, DecodeError> {
    Ok(Command::ClosePartitions { topic: topic(&entry.topic_id)? })
}

pub(super) fn advance_log_start(entry: &stored::AdvanceLogStart) -> Result<Command, DecodeError> {
    let item = |item: &stored::advance_log_start::Item| {
        let at = topic_partition(&item.topic_id, item.partition)?;
        Ok(LogStartRise { at, to: item.to_offset, floor_seen: item.floor_seen })
    };
    let items = entry.items.iter().map(item).collect::<Result<_, DecodeError>>()?;
    Ok(Command::AdvanceLogStart { items })
}

pub(super) fn expire_producers(entry: stored::ExpireProducers, keeps_sequences: bool) -> Command {
    Command::ExpireProducers { last_append_before_ms: entry.last_append_before_ms, keeps_sequences }
}

pub(super) fn set_holds(entry: stored::SetHolds) -> Result<Command, DecodeError> {
    let item = |item: stored::set_holds::Item| {
        let at = topic_partition(&item.topic_id, item.partition)?;
        Ok(Hold { group: item.group_id, at, floor: item.floor, term: item.coordinator_term })
    };
    let items = entry.items.into_iter().map(item).collect::<Result<_, DecodeError>>()?;
    Ok(Command::SetHolds { items, lower: entry.lower })
}

pub(super) fn commit_offsets(
    entry: stored::CommitOffsetsEntry,
    allows_negative: bool,
) -> Result<CommitOffsets, DecodeError> {
    let name = entry.member_id.unwrap_or_default();
    let committer = match entry.member_epoch {
        None => Committer::Outside { name, in_line: entry.in_line },
        Some(epoch) => Committer::Member { id: name, epoch, instance: entry.instance_id },
    };
    Ok(CommitOffsets {
        group: entry.group_id,
        committer,
        items: entry.items.into_iter().map(position).collect::<Result<_, DecodeError>>()?,
        all_or_nothing: entry.all_or_nothing,
        commit_seq: entry.commit_seq,
        commit_time_ms: entry.commit_time_ms,
        cause: entry.cause,
        note: entry.note,
        actor: actor(entry.actor),
        allows_negative,
    })
}

pub(super) fn commit_in_transaction(
    mut entry: stored::CommitOffsetsEntry,
) -> Result<Command, DecodeError> {
    let write = entry.transaction.take().ok_or(DecodeError::Missing("transaction"))?;
    let (write, commit) = (transactions::write(write)?, commit_offsets(entry, true)?);
    Ok(Command::Transaction(TransactionEntry::CommitOffsets(write, commit)))
}

pub(super) fn position(
    item: stored::commit_offsets_entry::Item,
) -> Result<OffsetCommit, DecodeError> {
    Ok(OffsetCommit {
        at: topic_partition(&item.topic_id, item.partition)?,
        offset: item.offset,
        leader_epoch: item.leader_epoch,
        metadata: item.metadata,
        expected_offset: item.expected_offset,
        fencing_epoch: item.fencing_epoch,
    })
}

pub(super) fn delete_offsets(entry: stored::DeleteOffsetsEntry) -> Result<Command, DecodeError> {
    let item =
        |item: &stored::delete_offsets_entry::Item| topic_partition(&item.topic_id, item.partition);
    Ok(Command::DeleteOffsets {
        partitions: entry.items.iter().map(item).collect::<Result<_, DecodeError>>()?,
        group: entry.group_id,
        time_ms: entry.time_ms,
        actor: actor(entry.actor),
    })
}
