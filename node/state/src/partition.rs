//! The state of one partition: offset assignment, segment boundaries (S8), leader epoch history and
//! producer state. Never keeps a batch: an effect passes the bytes to storage.

use std::collections::BTreeMap;

use bytes::Bytes;
use waymark_node_base::mutants;
use waymark_proto::ids::TopicPartition;

use super::FRAME_OVERHEAD;
use super::batch::{BatchHeader, BatchSequence, STAMP_LEN, stamp};
use super::command::{Inheritance, PartitionRole, PartitionSettings, ProduceItem};
use super::compaction::Compaction;
pub use super::leader::{EpochEnd, EpochStart};
use super::mirror::MirrorProgress;
use super::producer::{Producer, RememberedBatch, SequenceRule, SequenceVerdict, check, forward};
use super::reply::{Receipt, Refusal, StampedBatch};
use super::retention_holds::Floor;
use super::tiering::RemoteLog;
use super::transactions::PartitionTransactions;

/// The state of the active segment, which determines when it rolls.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OpenSegment {
    /// Its first offset.
    pub base_offset: i64,
    /// Its bytes, frames included; 0: the next batch begins a segment.
    pub bytes: i64,
    /// Append time of its first batch, Unix ms.
    pub opened_ms: i64,
    /// Its largest record timestamp; informational only (S18).
    pub max_timestamp: i64,
}

/// One partition of a shard.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Partition {
    pub(crate) settings: PartitionSettings,
    /// Only rises, and never above `next_offset`.
    pub(crate) log_start: i64,
    /// The offset after the last record. Only committed entries are applied, so this is the high
    /// watermark.
    pub(crate) next_offset: i64,
    /// Leader epoch = leaders seen by the shard − this; fixed while the partition lives here.
    pub(crate) epoch_base: i64,
    pub(crate) segment: OpenSegment,
    /// Of the segments that it appends: the index of the entry that received it, or else 0.
    pub(crate) generation: u64,
    /// Epochs with retained records, oldest first; both fields increase.
    pub(crate) epochs: Vec<EpochStart>,
    /// The largest record timestamp so far; informational only (S18).
    pub(crate) max_timestamp: i64,
    pub(crate) producers: BTreeMap<i64, Producer>,
    /// Producers with a lower id are older than the partition or than its last eviction, so their
    /// first batch here need not be their first.
    pub(crate) first_new_producer: i64,
    /// Floors of the groups in `hold_groups`. A group that never reported a floor has no entry.
    pub(crate) floors: BTreeMap<String, Floor>,
    /// `None` until the topic is first compacted. It stays, so that no revision comes back.
    pub(crate) compaction: Option<Box<Compaction>>,
    /// `None` until a transaction first writes here.
    pub(crate) transactions: Option<Box<PartitionTransactions>>,
    /// `None` unless the partition is a mirror.
    pub(crate) mirror: Option<Box<MirrorProgress>>,
    /// `None` until the topic is first tiered. It stays, so that no revision comes back.
    pub(crate) remote: Option<Box<RemoteLog>>,
}

/// A read-only view of a partition.
#[derive(Debug, Clone, Copy)]
pub struct PartitionView<'a> {
    /// The first offset held.
    pub log_start: i64,
    /// The offset after the last record: the high watermark.
    pub next_offset: i64,
    /// The first offset of the oldest open transaction, or else the high watermark.
    pub last_stable_offset: i64,
    /// Its transactions; `None` if it never had one.
    pub transactions: Option<&'a PartitionTransactions>,
    /// The current leader epoch.
    pub leader_epoch: i32,
    /// The first offset that this epoch appended, or would append.
    pub epoch_start: i64,
    /// The largest record timestamp appended so far, Unix ms.
    pub max_timestamp: i64,
    /// The lowest floor of the groups that hold back retention; `None` if there are none.
    pub hold_floor: Option<i64>,
    /// The offset after the last sealed segment.
    pub sealed_end: i64,
    /// Its compaction; `None` if the topic never had that policy.
    pub compaction: Option<&'a Compaction>,
    /// Its bundles; `None` if the topic was never tiered.
    pub remote: Option<&'a RemoteLog>,
    /// The first offset that is not offloaded, and at least the log start.
    pub local_start: i64,
    /// Differs after each move to this shard, and is 0 before the first.
    pub generation: u64,
    /// Its settings.
    pub settings: &'a PartitionSettings,
}

/// The entry that an append belongs to.
#[derive(Debug, Clone, Copy)]
pub(super) struct AppendAt {
    pub(super) index: u64,
    pub(super) term: u64,
    pub(super) append_time_ms: i64,
    pub(super) leaders_seen: i64,
}

/// A batch that was not refused.
#[derive(Debug)]
pub(super) struct Appended {
    pub(super) receipt: Receipt,
    /// `None` for a duplicate.
    pub(super) stored: Option<StampedBatch>,
    pub(super) producer_id: Option<i64>,
    /// Whether the producer was unknown or expired before.
    pub(super) activates_producer: bool,
}

impl Partition {
    pub(super) fn new(settings: PartitionSettings, leaders_seen: i64) -> Self {
        Self {
            compaction: settings.compaction.map(|_| Box::default()),
            mirror: matches!(settings.role, PartitionRole::Mirror { .. }).then(Box::default),
            remote: settings.tiering.map(|_| Box::default()),
            settings,
            log_start: 0,
            next_offset: 0,
            epoch_base: leaders_seen,
            segment: OpenSegment::default(),
            generation: 0,
            epochs: Vec::new(),
            max_timestamp: 0,
            producers: BTreeMap::new(),
            first_new_producer: 0,
            floors: BTreeMap::new(),
            transactions: None,
        }
    }

    /// Lets a new partition go on where clients left an earlier topic of the same name.
    pub(super) fn inheriting(
        self,
        Inheritance { first_epoch, first_new_producer }: Inheritance,
    ) -> Self {
        Self { epoch_base: self.epoch_base - i64::from(first_epoch), first_new_producer, ..self }
    }

    /// Adopts settings if they are newer, and returns whether they were.
    pub(super) fn take_settings(&mut self, settings: &PartitionSettings) -> bool {
        if settings.version <= self.settings.version {
            return false;
        }
        self.change_role(settings.role);
        self.settings = settings.clone();
        self.drop_floors();
        match &mut self.compaction {
            Some(compaction) => compaction.revise(),
            None => self.compaction = settings.compaction.map(|_| Box::default()),
        }
        self.follow_tiering();
        true
    }

    /// Appends one batch or refuses it. Duplicates are detected before the checks whose outcome may
    /// have changed since the first attempt: the size limit, and the expected offset, which the
    /// first attempt itself invalidated.
    pub(super) fn append(
        &mut self,
        item: &ProduceItem,
        at: &AppendAt,
    ) -> Result<Appended, Refusal> {
        let header = BatchHeader::read(&item.batch).ok_or(Refusal::BadBatch)?;
        if let Some(sequence) = header.sequence
            && let Some(receipt) = self.earlier_receipt(sequence, item.sequence_rule)?
        {
            return Ok(Appended {
                receipt,
                stored: None,
                producer_id: None,
                activates_producer: false,
            });
        }
        let producer_id = header.sequence.map(|sequence| sequence.producer_id);
        let activates_producer = producer_id.is_some_and(|id| !self.has_active_producer(id));
        let (receipt, stored) = self.append_next(item, &header, at)?;
        if mutants::planted!("offset-reused") && header.record_count > 1 {
            self.next_offset -= 1;
        }
        Ok(Appended { receipt, stored: Some(stored), producer_id, activates_producer })
    }

    pub(super) fn has_active_producer(&self, id: i64) -> bool {
        self.producers.get(&id).is_some_and(|producer| !producer.expired)
    }

    /// Appends a batch whose sequence is checked.
    pub(super) fn append_next(
        &mut self,
        item: &ProduceItem,
        header: &BatchHeader,
        at: &AppendAt,
    ) -> Result<(Receipt, StampedBatch), Refusal> {
        self.check_room(item, header.record_count)?;
        let (receipt, stored) = self.store(item.at, &item.batch, header, at);
        let is_plain = item.transaction.is_none();
        let rule = if is_plain { item.sequence_rule } else { SequenceRule::Resume };
        self.note_producer(header, &receipt, rule);
        if let Some(transactions) = self.transactions.as_mut().filter(|_| is_plain) {
            transactions.committed_end = self.next_offset;
        }
        Ok((receipt, stored))
    }

    /// Gives a batch the next offsets.
    pub(super) fn store(
        &mut self,
        at: TopicPartition,
        batch: &Bytes,
        header: &BatchHeader,
        entry: &AppendAt,
    ) -> (Receipt, StampedBatch) {
        let receipt = Receipt {
            base_offset: self.next_offset,
            record_count: header.record_count,
            append_time_ms: entry.append_time_ms,
            leader_epoch: self.leader_epoch(entry.leaders_seen),
            log_start_offset: self.log_start,
            duplicate: false,
        };
        self.note_epoch(receipt.leader_epoch);
        let stored = self.stamp_batch(at, batch, header, &receipt, entry);
        self.next_offset = stored.next_offset;
        (receipt, stored)
    }

    /// Returns the receipt of an earlier attempt to append this batch, with the current log start.
    /// Returns `None` for a first attempt.
    fn earlier_receipt(
        &self,
        batch: BatchSequence,
        rule: SequenceRule,
    ) -> Result<Option<Receipt>, Refusal> {
        let known = self.producers.get(&batch.producer_id).filter(|known| rule.knows(known));
        let is_old = batch.producer_id < self.first_new_producer;
        if known.is_none() && is_old && rule == SequenceRule::ResumeOrStart {
            return Ok(None);
        }
        let verdict = check(known, batch)?;
        let SequenceVerdict::Duplicate(original) = verdict else { return Ok(None) };
        if original.base_offset < self.log_start && mutants::planted!("trimmed-is-forgotten") {
            return Ok(None);
        }
        Ok(Some(original.receipt_again(self.log_start)))
    }

    fn check_room(&self, item: &ProduceItem, count: i32) -> Result<i64, Refusal> {
        self.settings.role.check_writable()?;
        let limit = self.settings.max_message_bytes;
        if i32::try_from(item.batch.len()).map_or(true, |size| size > limit) {
            return Err(Refusal::BatchTooLarge { limit });
        }
        let actual = self.next_offset;
        if item.expected_base_offset.is_some_and(|expected| expected != actual)
            && !mutants::planted!("expected-offset-ignored")
        {
            return Err(Refusal::ConditionFailed { actual: Some(actual) });
        }
        let full = || Refusal::Invalid("the partition has no offsets left".to_owned());
        actual.checked_add(count.into()).ok_or_else(full)
    }

    fn note_epoch(&mut self, leader_epoch: i32) {
        if self.epochs.last().is_none_or(|last| last.leader_epoch < leader_epoch) {
            self.epochs.push(EpochStart { leader_epoch, start_offset: self.next_offset });
        }
    }

    pub(super) fn note_producer(
        &mut self,
        header: &BatchHeader,
        receipt: &Receipt,
        rule: SequenceRule,
    ) {
        let Some(sequence) = header.sequence else { return };
        let batch = RememberedBatch {
            first_sequence: sequence.first,
            last_sequence: forward(sequence.first, i64::from(sequence.count) - 1),
            base_offset: receipt.base_offset,
            append_time_ms: receipt.append_time_ms,
            leader_epoch: receipt.leader_epoch,
        };
        match self.producers.get_mut(&sequence.producer_id).filter(|known| rule.knows(known)) {
            Some(known) => known.remember(sequence.epoch, batch),
            None => {
                self.producers
                    .insert(sequence.producer_id, Producer::starting_with(sequence.epoch, batch));
            }
        }
    }

    pub(super) fn stamp_batch(
        &mut self,
        at: TopicPartition,
        batch: &Bytes,
        header: &BatchHeader,
        receipt: &Receipt,
        entry: &AppendAt,
    ) -> StampedBatch {
        let base_offset = receipt.base_offset;
        let framed = i64::try_from(batch.len() + FRAME_OVERHEAD).unwrap_or(i64::MAX);
        let starts_segment = self.rolls(framed, entry.append_time_ms);
        if starts_segment {
            self.segment = OpenSegment {
                base_offset,
                bytes: 0,
                opened_ms: entry.append_time_ms,
                max_timestamp: header.max_timestamp,
            };
        }
        self.segment.bytes = self.segment.bytes.saturating_add(framed);
        self.segment.max_timestamp = self.segment.max_timestamp.max(header.max_timestamp);
        self.max_timestamp = self.max_timestamp.max(header.max_timestamp);
        StampedBatch {
            at,
            base_offset,
            next_offset: base_offset + i64::from(header.record_count),
            max_timestamp: header.max_timestamp,
            append_time_ms: entry.append_time_ms,
            index: entry.index,
            term: entry.term,
            starts_segment,
            generation: self.generation,
            stamp: stamp(batch, base_offset, receipt.leader_epoch),
            body: batch.slice(STAMP_LEN..),
            payload_at: None,
        }
    }

    /// Returns whether the next batch starts a segment. Entry times may run backwards across
    /// leaders, so age is an absolute difference: a wrong clock must not keep a segment open.
    fn rolls(&self, framed: i64, append_time_ms: i64) -> bool {
        let age = append_time_ms.abs_diff(self.segment.opened_ms);
        let oldest = u64::try_from(self.settings.segment_ms).unwrap_or(0);
        self.segment.bytes == 0
            || self.segment.bytes.saturating_add(framed) > self.settings.segment_bytes
            || age >= oldest
    }

    pub(super) fn leader_epoch(&self, leaders_seen: i64) -> i32 {
        i32::try_from(leaders_seen - self.epoch_base).unwrap_or(i32::MAX)
    }

    pub(super) fn view(&self, leaders_seen: i64) -> PartitionView<'_> {
        let leader_epoch = self.leader_epoch(leaders_seen);
        let last = self.epochs.last().filter(|last| last.leader_epoch == leader_epoch);
        PartitionView {
            log_start: self.log_start,
            next_offset: self.next_offset,
            last_stable_offset: self.last_stable_offset(),
            transactions: self.transactions.as_deref(),
            leader_epoch,
            epoch_start: last.map_or(self.next_offset, |last| last.start_offset),
            max_timestamp: self.max_timestamp,
            hold_floor: self.hold_floor(),
            sealed_end: self.sealed_end(),
            compaction: self.compaction.as_deref(),
            remote: self.remote.as_deref(),
            local_start: self.local_start(),
            generation: self.generation,
            settings: &self.settings,
        }
    }

    /// Returns the end of an epoch, or `None` if the epoch has not begun.
    pub(super) fn epoch_end(&self, asked: i32, leaders_seen: i64) -> Option<EpochEnd> {
        if asked < 0 || asked > self.leader_epoch(leaders_seen) {
            return None;
        }
        let above = self.epochs.partition_point(|epoch| epoch.leader_epoch <= asked);
        let end_offset = self.epochs.get(above).map_or(self.next_offset, |next| next.start_offset);
        let below = above.checked_sub(1).and_then(|last| self.epochs.get(last));
        let leader_epoch = below.map_or(asked, |epoch| epoch.leader_epoch);
        Some(EpochEnd { leader_epoch, end_offset })
    }
}

#[cfg(test)]
mod tests {
    use super::super::batch::tests::{SequenceStart, batch};
    use super::*;

    fn settings() -> PartitionSettings {
        PartitionSettings {
            segment_bytes: 300,
            segment_ms: 1_000,
            retention_bytes: None,
            retention_ms: None,
            max_message_bytes: 200,
            log_append_time: false,
            hold_groups: Vec::new(),
            hold_max_bytes: None,
            compaction: None,
            tiering: None,
            role: PartitionRole::Writable,
            version: 1,
        }
    }

    fn at(append_time_ms: i64, leaders_seen: i64) -> AppendAt {
        AppendAt { index: 1, term: 1, append_time_ms, leaders_seen }
    }

    fn item(batch: Bytes) -> ProduceItem {
        ProduceItem {
            at: TopicPartition::default(),
            expected_base_offset: None,
            batch,
            sequence_rule: SequenceRule::Strict,
            transaction: None,
        }
    }

    fn append(partition: &mut Partition, size: usize, time: i64) -> StampedBatch {
        partition.append(&item(batch(None, 2, size)), &at(time, 4)).unwrap().stored.unwrap()
    }

    #[test]
    fn the_first_batch_begins_a_segment_and_the_next_ones_fill_it() {
        let mut partition = Partition::new(settings(), 4);
        assert!(append(&mut partition, 100, 0).starts_segment);
        assert!(!append(&mut partition, 100, 999).starts_segment);
        assert!(append(&mut partition, 100, 999).starts_segment, "three frames exceed 300 bytes");
        assert_eq!(partition.segment.base_offset, 4);
    }

    #[test]
    fn a_segment_rolls_by_entry_time_in_either_direction() {
        let mut partition = Partition::new(settings(), 4);
        append(&mut partition, 61, 5_000);
        assert!(append(&mut partition, 61, 6_000).starts_segment);
        assert!(append(&mut partition, 61, 4_000).starts_segment);
        assert!(!append(&mut partition, 61, 4_100).starts_segment);
    }

    #[test]
    fn a_batch_over_the_limit_or_at_another_offset_is_refused() {
        let mut partition = Partition::new(settings(), 0);
        let refused = partition.append(&item(batch(None, 1, 201)), &at(0, 0)).unwrap_err();
        assert_eq!(refused, Refusal::BatchTooLarge { limit: 200 });
        let conditional = ProduceItem { expected_base_offset: Some(3), ..item(batch(None, 1, 90)) };
        let refused = partition.append(&conditional, &at(0, 0)).unwrap_err();
        assert_eq!(refused, Refusal::ConditionFailed { actual: Some(0) });
        assert_eq!(partition, Partition::new(settings(), 0), "a refusal changes nothing");
    }

    #[test]
    fn a_repeat_of_a_conditional_append_gets_the_original_receipt() {
        let mut partition = Partition::new(settings(), 0);
        let sent = batch(Some(SequenceStart { producer: 7, epoch: 0, first: 0 }), 2, 90);
        let conditional = ProduceItem { expected_base_offset: Some(0), ..item(sent) };
        let first = partition.append(&conditional, &at(50, 0)).unwrap().receipt;
        let again = partition.append(&conditional, &at(60, 1)).unwrap();
        assert_eq!(again.receipt, Receipt { duplicate: true, ..first });
        assert!(again.stored.is_none());
        assert_eq!(partition.next_offset, 2);
    }

    #[test]
    fn epochs_end_where_the_next_one_with_records_begins() {
        let mut partition = Partition::new(settings(), 10);
        for leaders in [10, 10, 12, 13] {
            partition.append(&item(batch(None, 5, 61)), &at(0, leaders)).unwrap();
        }
        let end =
            |asked| partition.epoch_end(asked, 15).map(|end| (end.leader_epoch, end.end_offset));
        assert_eq!(end(0), Some((0, 10)));
        assert_eq!(end(1), Some((0, 10)));
        assert_eq!(end(2), Some((2, 15)));
        assert_eq!(end(5), Some((3, 20)));
        assert_eq!(end(6), None);
    }

    #[test]
    fn a_log_start_only_rises_and_drops_the_epochs_below_it() {
        let mut partition = Partition::new(settings(), 0);
        for leaders in [0, 1, 2] {
            partition.append(&item(batch(None, 5, 61)), &at(0, leaders)).unwrap();
        }
        assert_eq!(partition.advance_log_start(7), Ok(7));
        assert_eq!(partition.advance_log_start(2), Ok(7));
        assert_eq!(
            partition.epochs.iter().map(|epoch| epoch.leader_epoch).collect::<Vec<_>>(),
            [1, 2]
        );
        let beyond = Refusal::OffsetOutOfRange { log_start: 7, next_offset: 15 };
        assert_eq!(partition.advance_log_start(16), Err(beyond));
        assert_eq!(partition.advance_log_start(15), Ok(15));
        let next = partition.append(&item(batch(None, 5, 61)), &at(0, 2)).unwrap().stored.unwrap();
        assert!(next.starts_segment, "an emptied partition begins anew");
    }
}
