//! The stored form of the entries of transactions, and of the values that their rows share.

use waymark_proto::ids::{ShardId, TopicPartition};
use waymark_proto::stored::coordinator_entry::{Abort, End, Init, RecordAge, Register, Step};
use waymark_proto::stored::stored_command::Kind;
use waymark_proto::stored::{
    self, MarkerEntry, StoredAtomicWrite, StoredOutcome, StoredPartition, StoredProducer,
    StoredScope, StoredTransactionalWrite,
};

use super::DecodeError;
use super::values::{topic_bytes, topic_partition};
use crate::command::Command;
use crate::groups::Actor;
use crate::transactions::{
    AtomicWrite, CoordinatorEntry, CoordinatorStep, Decision, Marker, MarkerLimits,
    ProducerIdAndEpoch, Scope, ScopeAddition, TransactionEntry, TransactionalWrite,
};

const OUTCOMES: [(Decision, StoredOutcome); 5] = [
    (Decision::Committed, StoredOutcome::Committed),
    (Decision::Aborted, StoredOutcome::Aborted),
    (Decision::TimedOut, StoredOutcome::TimedOut),
    (Decision::Replaced, StoredOutcome::Replaced),
    (Decision::AbortedByOperator, StoredOutcome::AbortedByOperator),
];

pub(crate) fn stored_outcome(outcome: Option<Decision>) -> i32 {
    OUTCOMES.iter().find(|it| Some(it.0) == outcome).map_or(0, |it| it.1.into())
}

pub(crate) fn outcome(stored: i32) -> Option<Decision> {
    OUTCOMES.iter().find(|it| i32::from(it.1) == stored).map(|it| it.0)
}

pub(crate) fn stored_producer(producer: ProducerIdAndEpoch) -> StoredProducer {
    StoredProducer { id: producer.id, epoch: producer.epoch.into() }
}

pub(crate) fn producer(stored: Option<StoredProducer>) -> Result<ProducerIdAndEpoch, DecodeError> {
    let StoredProducer { id, epoch } = stored.ok_or(DecodeError::Missing("producer"))?;
    let epoch = epoch.try_into().map_err(|_| DecodeError::OutOfRange("the producer's epoch"))?;
    Ok(ProducerIdAndEpoch { id, epoch })
}

pub(crate) fn stored_partition(at: TopicPartition) -> StoredPartition {
    StoredPartition { topic_id: topic_bytes(at.topic), partition: at.partition.0 }
}

pub(crate) fn partition(stored: &StoredPartition) -> Result<TopicPartition, DecodeError> {
    topic_partition(&stored.topic_id, stored.partition)
}

pub(crate) fn stored_scope(scope: &Scope) -> StoredScope {
    StoredScope {
        shards: scope.shards.iter().map(|shard| shard.0).collect(),
        partitions: scope.partitions.iter().copied().map(stored_partition).collect(),
        group_ids: scope.groups.iter().cloned().collect(),
    }
}

pub(crate) fn scope(stored: Option<StoredScope>) -> Result<Scope, DecodeError> {
    let StoredScope { shards, partitions, group_ids } = stored.unwrap_or_default();
    Ok(Scope {
        shards: shards.into_iter().map(ShardId).collect(),
        partitions: partitions.iter().map(partition).collect::<Result<_, _>>()?,
        groups: group_ids.into_iter().collect(),
    })
}

pub(crate) fn stored_atomic(
    AtomicWrite { checksum, timeout_ms, term }: AtomicWrite,
) -> StoredAtomicWrite {
    StoredAtomicWrite { checksum, timeout_ms, term }
}

pub(crate) fn atomic(
    StoredAtomicWrite { checksum, timeout_ms, term }: StoredAtomicWrite,
) -> AtomicWrite {
    AtomicWrite { checksum, timeout_ms, term }
}

pub(super) fn stored_write(write: &TransactionalWrite) -> StoredTransactionalWrite {
    let TransactionalWrite { number, is_first_of_epoch, as_of, .. } = *write;
    let (transactional_id, producer) =
        (write.id.to_string(), Some(stored_producer(write.producer)));
    StoredTransactionalWrite { transactional_id, producer, number, is_first_of_epoch, as_of }
}

pub(super) fn write(stored: StoredTransactionalWrite) -> Result<TransactionalWrite, DecodeError> {
    let StoredTransactionalWrite { number, is_first_of_epoch, as_of, .. } = stored;
    let (id, producer) = (stored.transactional_id.into(), producer(stored.producer)?);
    Ok(TransactionalWrite { id, producer, number, is_first_of_epoch, as_of })
}

pub(super) fn add_shards(stored: stored::AddShardsEntry) -> Result<Command, DecodeError> {
    let step = CoordinatorStep::AddShards {
        producer: producer(stored.producer)?,
        number: stored.number,
        shards: stored.shards.into_iter().map(ShardId).collect(),
    };
    let stored::AddShardsEntry { transactional_id: id, time_ms, spare_producer_id, .. } = stored;
    let entry = CoordinatorEntry { id, time_ms, spare_producer_id, step };
    Ok(Command::Transaction(TransactionEntry::Coordinator(entry)))
}

pub(super) fn stored_coordinator(entry: &CoordinatorEntry) -> Kind {
    let step = match entry.step {
        CoordinatorStep::Init { known, timeout_ms, ref client } => Step::Init(Init {
            known: known.map(stored_producer),
            timeout_ms,
            client_id: client.client_id.clone(),
            address: client.address.clone(),
        }),
        CoordinatorStep::AddShards { producer, number, ref shards } => {
            return Kind::AddShards(stored::AddShardsEntry {
                transactional_id: entry.id.clone(),
                time_ms: entry.time_ms,
                spare_producer_id: entry.spare_producer_id,
                producer: Some(stored_producer(producer)),
                number,
                shards: shards.iter().map(|shard| shard.0).collect(),
            });
        }
        CoordinatorStep::Register(ref it) => Step::Register(Register {
            producer: Some(stored_producer(it.producer)),
            scope: Some(stored_scope(&it.scope)),
            is_implicit: it.is_implicit,
            atomic: it.atomic.map(stored_atomic),
            max_entries: it.max_entries,
        }),
        CoordinatorStep::End { producer, open_number, commits, raises_epoch } => {
            let producer = Some(stored_producer(producer));
            Step::End(End { producer, open_number, commits, raises_epoch })
        }
        CoordinatorStep::Abort { number, outcome } => {
            Step::Abort(Abort { number, outcome: stored_outcome(Some(outcome)) })
        }
        CoordinatorStep::Complete { number } => Step::Complete(number),
        CoordinatorStep::RecordAge { number, age_ms } => {
            Step::RecordAge(RecordAge { number, age_ms })
        }
    };
    Kind::Coordinator(stored::CoordinatorEntry {
        transactional_id: entry.id.clone(),
        time_ms: entry.time_ms,
        spare_producer_id: entry.spare_producer_id,
        step: Some(step),
    })
}

pub(super) fn coordinator(stored: stored::CoordinatorEntry) -> Result<Command, DecodeError> {
    let stored::CoordinatorEntry { transactional_id: id, time_ms, spare_producer_id, step } =
        stored;
    let step = match step.ok_or(DecodeError::Missing("step"))? {
        Step::Init(Init { known, timeout_ms, client_id, address }) => CoordinatorStep::Init {
            known: known.map(|it| producer(Some(it))).transpose()?,
            timeout_ms,
            client: Actor { member: String::new(), client_id, address },
        },
        Step::Register(it) => CoordinatorStep::Register(ScopeAddition {
            producer: producer(it.producer)?,
            scope: scope(it.scope)?,
            is_implicit: it.is_implicit,
            atomic: it.atomic.map(atomic),
            max_entries: it.max_entries,
        }),
        Step::End(End { producer: stored, open_number, commits, raises_epoch }) => {
            CoordinatorStep::End { producer: producer(stored)?, open_number, commits, raises_epoch }
        }
        Step::Abort(Abort { number, outcome: stored }) => {
            let aborted = outcome(stored).filter(|it| *it != Decision::Committed);
            CoordinatorStep::Abort {
                number,
                outcome: aborted.ok_or(DecodeError::Missing("cause"))?,
            }
        }
        Step::Complete(number) => CoordinatorStep::Complete { number },
        Step::RecordAge(RecordAge { number, age_ms }) => {
            CoordinatorStep::RecordAge { number, age_ms }
        }
    };
    let entry = CoordinatorEntry { id, time_ms, spare_producer_id, step };
    Ok(Command::Transaction(TransactionEntry::Coordinator(entry)))
}

pub(super) fn expire_ids(stored: stored::ExpireTransactionalIds) -> Command {
    let last_used_before_ms = stored.last_used_before_ms;
    Command::Transaction(TransactionEntry::ExpireIds { last_used_before_ms })
}

pub(super) fn stored_forget_ids(ids: &[String], last_used_before_ms: i64) -> Kind {
    let transactional_ids = ids.to_vec();
    Kind::ForgetTransactionalIds(stored::ForgetTransactionalIds {
        transactional_ids,
        last_used_before_ms,
    })
}

pub(super) fn forget_ids(stored: stored::ForgetTransactionalIds) -> Command {
    let stored::ForgetTransactionalIds { transactional_ids: ids, last_used_before_ms } = stored;
    Command::ForgetTransactionalIds { ids, last_used_before_ms }
}

pub(super) fn stored_marker(marker: &Marker) -> Kind {
    let Marker { number, commits, time_ms, limits, .. } = *marker;
    Kind::Marker(MarkerEntry {
        transactional_id: marker.id.clone(),
        producer: Some(stored_producer(marker.producer)),
        number,
        commits,
        time_ms,
        page_entries: limits.page_entries,
        marker_samples: limits.marker_samples,
        ended_rows: limits.ended_rows,
    })
}

pub(super) fn marker(stored: MarkerEntry) -> Result<Command, DecodeError> {
    let MarkerEntry { number, commits, time_ms, page_entries, marker_samples, ended_rows, .. } =
        stored;
    let (id, producer) = (stored.transactional_id, producer(stored.producer)?);
    let limits = MarkerLimits { page_entries, marker_samples, ended_rows };
    let marker = Marker { id, producer, number, commits, time_ms, limits };
    Ok(Command::Transaction(TransactionEntry::Marker(marker)))
}
