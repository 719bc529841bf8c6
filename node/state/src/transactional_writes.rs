//! Applies the writes and the markers of transactions, which touch the participant's rows, the
//! partitions and the groups together. A marker never fails.

use waymark_node_base::mutants;
use waymark_proto::ids::TopicPartition;

use super::batch::{BatchHeader, BatchSequence};
use super::command::{CommitOffsets, ProduceItem};
use super::partition::{AppendAt, Partition};
use super::producer::{SequenceVerdict, check};
use super::reply::{Effect, Receipt, Refusal, Reply, StampedBatch};
use super::shard::{EntryAt, ShardState};
use super::transactions::participant::EndedTransaction;
use super::transactions::partition_index::OpenRange;
use super::transactions::{
    Marker, OpenWrites, TransactionEntry, TransactionalId, TransactionalWrite, marker,
};

impl ShardState {
    pub(super) fn change_transactions(
        &mut self,
        at: EntryAt,
        entry: TransactionEntry,
        effects: &mut Vec<Effect>,
    ) -> Reply {
        let outcome = match entry {
            TransactionEntry::Coordinator(entry) => {
                self.coordinator.apply(entry).map(Reply::Transaction).map_err(Refusal::from)
            }
            TransactionEntry::ExpireIds { last_used_before_ms } => {
                self.coordinator.expire(last_used_before_ms);
                Ok(Reply::Done)
            }
            TransactionEntry::CommitOffsets(write, commit) => self.add_pending(at, &write, commit),
            TransactionEntry::Marker(marker) => {
                self.apply_marker(at, marker, effects);
                Ok(Reply::Done)
            }
        };
        outcome.unwrap_or_else(Reply::Refused)
    }

    pub(super) fn append_in_transaction(
        &mut self,
        item: &ProduceItem,
        write: &TransactionalWrite,
        entry: &AppendAt,
        effects: &mut Vec<Effect>,
    ) -> Result<Receipt, Refusal> {
        let header = BatchHeader::read(&item.batch).ok_or(Refusal::BadBatch)?;
        let producer = write.producer;
        let sequence = header.sequence;
        let sequence =
            sequence.filter(|it| (it.producer_id, it.epoch) == (producer.id, producer.epoch));
        let sequence = sequence.ok_or(Refusal::BadBatch)?;
        self.participant.check(write)?;
        let open = self.participant.open.get(&producer.id);
        let first_offset = open.and_then(|open| open.partitions.get(&item.at)).copied();
        let partition = self.partitions.by_id.get_mut(&item.at);
        let partition = partition.ok_or_else(|| self.partitions.moves.missing(item.at))?;
        // Before the sequence, or the batches behind a refused one would get an error for its gap.
        if first_offset.is_none() {
            self.partitions.moves.check_may_open(item.at)?;
        }
        if let Some(receipt) = partition.earlier_in_transaction(sequence, write, first_offset)? {
            return Ok(receipt);
        }
        let committed_end = partition.transactions.as_ref().map(|it| it.committed_end);
        let was_active = partition.has_active_producer(producer.id);
        let (receipt, stored) = partition.append_next(item, &header, entry)?;
        self.partitions.active_producers += usize::from(!was_active);
        let transactions = partition.transactions.get_or_insert_default();
        transactions.committed_end = committed_end.unwrap_or(receipt.base_offset);
        let first_offset = first_offset.unwrap_or(receipt.base_offset);
        let (next_offset, max_timestamp) = (stored.next_offset, header.max_timestamp);
        transactions.extend(
            first_offset,
            OpenRange { producer_id: producer.id, next_offset, max_timestamp },
        );
        self.participant.writes_of(write).partitions.insert(item.at, first_offset);
        self.partitions.dirty.insert(item.at);
        self.partitions.dirty_producers.insert((item.at, producer.id));
        effects.push(Effect::Append(stored));
        Ok(receipt)
    }

    fn add_pending(
        &mut self,
        at: EntryAt,
        write: &TransactionalWrite,
        commit: CommitOffsets,
    ) -> Result<Reply, Refusal> {
        self.participant.check(write)?;
        let (group, is_gone) = (commit.group.clone(), |topic| self.deleted.contains(topic));
        let verdicts = self.groups.commit(at.leader_id(), commit, Some(write), is_gone)?;
        if verdicts.iter().any(Result::is_ok) {
            self.participant.writes_of(write).groups.insert(group);
        }
        Ok(Reply::Committed(verdicts))
    }

    fn apply_marker(&mut self, at: EntryAt, marker: Marker, effects: &mut Vec<Effect>) {
        let ended = EndedTransaction { number: marker.number, marker_index: at.index };
        let open = self.participant.end(marker.producer.id, ended, marker.limits.ended_rows);
        let Some(OpenWrites { number, partitions, groups, .. }) = open else { return };
        let marker = Marker { commits: marker.commits && number == marker.number, ..marker };
        let entry = self.append_at(at, marker.time_ms);
        for (at, first_offset) in partitions {
            // The topic may be deleted by now.
            let partition = self.partitions.by_id.get_mut(&at);
            let stored =
                partition.and_then(|it| it.append_marker(at, first_offset, &marker, &entry));
            self.partitions.dirty.extend(stored.is_some().then_some(at));
            effects.extend(stored.map(Effect::Append));
        }
        for group in groups {
            if self.groups.end_pending(&group, &marker) {
                effects.push(Effect::GroupChanged(group));
            }
        }
    }
}

impl Partition {
    /// Returns the receipt of an earlier attempt in the same transaction, which begins here at
    /// `first_offset`. Every sequence error is a gap: clients answer any other by taking a new
    /// epoch, and would then commit the rest of the transaction.
    fn earlier_in_transaction(
        &self,
        batch: BatchSequence,
        write: &TransactionalWrite,
        first_offset: Option<i64>,
    ) -> Result<Option<Receipt>, Refusal> {
        let known = self.producers.get(&batch.producer_id);
        // The producer may have been evicted. Its leader says so only if the batch overtakes none.
        if known.is_none() && !write.is_first_of_epoch {
            return Ok(None);
        }
        match check(known, batch) {
            Ok(SequenceVerdict::Append) => Ok(None),
            // KafkaJS gives the sequences of a failed send to other records.
            Ok(SequenceVerdict::Duplicate(original))
                if first_offset.is_some_and(|first| first <= original.base_offset)
                    || mutants::planted!("old-sequence-acknowledged") =>
            {
                Ok(Some(original.receipt_again(self.log_start)))
            }
            Err(Refusal::ProducerFenced) => Err(Refusal::ProducerFenced),
            _ => {
                let known = known.filter(|known| known.epoch == batch.epoch);
                let expected =
                    known.map_or(0, |known| known.last_sequence().wrapping_add(1).max(0));
                Err(Refusal::OutOfOrderSequence { expected })
            }
        }
    }

    fn append_marker(
        &mut self,
        at: TopicPartition,
        first_offset: i64,
        marker: &Marker,
        entry: &AppendAt,
    ) -> Option<StampedBatch> {
        self.next_offset.checked_add(1)?;
        let (max_timestamp, page) =
            self.transactions.as_mut()?.end(first_offset, marker, self.next_offset)?;
        let batch = marker::encode(marker.producer, marker.commits, max_timestamp, &page);
        let header = BatchHeader { record_count: 1, max_timestamp, sequence: None };
        Some(self.store(at, &batch, &header, entry).1)
    }
}

/// Read-only queries.
impl ShardState {
    /// Returns a transactional id that this shard coordinates.
    #[must_use]
    pub fn transactional_id(&self, id: &str) -> Option<&TransactionalId> {
        self.coordinator.ids.get(id)
    }

    /// Returns all of them, in the order of their names.
    pub fn transactional_ids(&self) -> impl ExactSizeIterator<Item = (&str, &TransactionalId)> {
        self.coordinator.ids.iter().map(|(id, known)| (id.as_str(), known))
    }

    /// Returns those whose transaction is open, or has markers to write.
    pub fn unfinished_transactions(&self) -> impl Iterator<Item = (&str, &TransactionalId)> {
        let unfinished = self.coordinator.unfinished.iter();
        unfinished.filter_map(|id| Some((id.as_str(), self.coordinator.ids.get(id)?)))
    }

    /// Returns what a producer's open transaction has written to this shard.
    #[must_use]
    pub fn open_writes(&self, producer_id: i64) -> Option<&OpenWrites> {
        self.participant.open.get(&producer_id)
    }

    /// Returns the writes of all open transactions.
    pub fn all_open_writes(&self) -> impl Iterator<Item = &OpenWrites> {
        self.participant.open.values()
    }

    /// Returns the partitions of a group with a pending offset, each with the producer id and the
    /// number of its transaction.
    pub fn pending_offsets(&self, group: &str) -> impl Iterator<Item = (TopicPartition, i64, u64)> {
        let partitions = self.groups.offsets.pending.of_group(group);
        partitions.flat_map(|(at, all)| all.iter().map(|it| (*at, it.producer_id, it.number)))
    }

    /// Returns the number of pending offsets of all groups.
    #[must_use]
    pub fn pending_offset_count(&self) -> usize {
        self.groups.offsets.pending.count()
    }

    /// Returns whether a partition's new owner must not learn of it yet, because a transaction of
    /// an earlier owner may still move its offset.
    #[must_use]
    pub fn is_withheld(&self, group: &str, at: TopicPartition) -> bool {
        self.active_group(group).is_some_and(|it| it.withholds(group, at, &self.groups.offsets))
    }
}

impl Partition {
    /// Returns the first offset of the oldest open transaction, or else the high watermark.
    pub(super) fn last_stable_offset(&self) -> i64 {
        let oldest = self.transactions.as_deref().and_then(|it| it.open().next());
        oldest.map_or(self.next_offset, |(first_offset, _)| first_offset.max(self.log_start))
    }
}
