//! The steps in the shard that a partition moves to. Its copy has the source's segments, batch by
//! batch, and no client sees it before it is installed.

use bytes::Bytes;
use waymark_proto::batch::header::ReceivedBatch;
use waymark_proto::ids::TopicPartition;

use super::carried::CarriedPartition;
use super::command::{CarriedRow, SegmentPart};
use super::record::{HiddenLog, MovePhase, MoveRecord};
use crate::FRAME_OVERHEAD;
use crate::batch::{STAMP_LEN, stamp};
use crate::compaction::{RewrittenBatch, StepAt};
use crate::partition::Partition;
use crate::reply::{Effect, Refusal, StampedBatch};
use crate::shard::ShardState;

fn invalid(why: &str) -> Refusal {
    Refusal::Invalid(why.to_owned())
}

impl HiddenLog {
    fn append(
        &mut self,
        RewrittenBatch { append_time_ms, mut batch }: RewrittenBatch,
        starts_segment: bool,
        entry: StepAt,
    ) -> Result<Effect, Refusal> {
        let parsed = ReceivedBatch::split_from(&mut batch, false).ok();
        let parsed = parsed.filter(|_| batch.is_empty()).ok_or(Refusal::BadBatch)?;
        let ReceivedBatch { base_offset, leader_epoch, header, ref whole, .. } = parsed;
        let next_offset = base_offset.checked_add(i64::from(header.last_offset_delta) + 1);
        let next_offset =
            next_offset.filter(|next| *next > base_offset).ok_or(Refusal::BadBatch)?;
        if starts_segment && base_offset >= self.end {
            let start =
                if base_offset == self.end { self.start } else { self.start.max(base_offset) };
            let generation = self.generation;
            *self = Self { generation, start, segment_base: base_offset, ..Self::default() };
        } else if base_offset != self.end || self.segment_bytes == 0 {
            return Err(invalid("the batch does not continue the copy"));
        }
        let framed = i64::try_from(whole.len() + FRAME_OVERHEAD).unwrap_or(i64::MAX);
        self.end = next_offset;
        self.segment_bytes = self.segment_bytes.saturating_add(framed);
        self.segment_max_timestamp = self.segment_max_timestamp.max(header.max_timestamp);
        Ok(Effect::Copied(StampedBatch {
            at: entry.at,
            base_offset,
            next_offset,
            max_timestamp: header.max_timestamp,
            append_time_ms,
            index: entry.index,
            term: entry.term,
            starts_segment,
            generation: self.generation,
            stamp: stamp(whole, base_offset, leader_epoch),
            body: whole.slice(STAMP_LEN..),
            payload_at: None,
        }))
    }

    /// Returns whether these are the segments that a partition's row describes.
    fn fits(&self, partition: &Partition) -> bool {
        let (segment, end) = (&partition.segment, partition.next_offset);
        if partition.local_start() == end && segment.bytes == 0 {
            return self.end <= end;
        }
        let has_active_segment = segment.bytes == 0
            || (self.segment_base, self.segment_bytes) == (segment.base_offset, segment.bytes);
        self.start <= partition.local_start() && self.end == end && has_active_segment
    }
}

impl ShardState {
    pub(super) fn receive(
        &mut self,
        id: u64,
        entry: StepAt,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        let at = entry.at;
        if self.deleted.contains(at.topic) {
            return Err(Refusal::NoTopic(at.topic));
        }
        if self.partitions.moves.knows(at, id) {
            return Ok(());
        }
        self.drop_copy(id, entry, effects)?;
        // Frames hold the indexes of their entries, so a partition that returns has other bytes.
        let log = Some(HiddenLog { generation: entry.index, ..HiddenLog::default() });
        let arriving = MoveRecord { log, ..MoveRecord::new(id, MovePhase::Arriving) };
        self.partitions.moves.set(at, Some(arriving));
        Ok(())
    }

    /// A refusal with the true end tells a new driver where to go on.
    pub(super) fn copy(
        &mut self,
        id: u64,
        SegmentPart { expected_end, local_start, starts_segment, batches }: SegmentPart,
        entry: StepAt,
    ) -> Result<Vec<Effect>, Refusal> {
        let log = self.arriving(entry.at, id).and_then(|record| record.log.as_mut());
        let log = log.ok_or(Refusal::ConditionFailed { actual: None })?;
        let mut longer = HiddenLog { start: log.start.max(local_start), ..*log };
        if expected_end != longer.end {
            return Err(Refusal::ConditionFailed { actual: Some(longer.end) });
        }
        let append = |(number, batch)| longer.append(batch, starts_segment && number == 0, entry);
        let effects = batches.into_iter().enumerate().map(append).collect::<Result<_, _>>()?;
        *log = longer;
        self.partitions.moves.dirty.insert(entry.at);
        Ok(effects)
    }

    fn arriving(&mut self, at: TopicPartition, id: u64) -> Option<&mut MoveRecord> {
        let record = self.partitions.moves.by_partition.get_mut(&at);
        record.filter(|record| record.id == id && record.phase == MovePhase::Arriving)
    }

    /// Copies the rows, because slices would keep their whole entry alive.
    pub(super) fn add_rows(&mut self, at: TopicPartition, id: u64, rows: &[CarriedRow]) {
        for (key, value) in rows {
            let Some(record) = self.arriving(at, id) else { return };
            let key = Bytes::copy_from_slice(key);
            record.rows.insert(key.clone(), Bytes::copy_from_slice(value));
            self.partitions.moves.dirty_rows.insert((at, key));
        }
    }

    pub(super) fn install(
        &mut self,
        at: TopicPartition,
        id: u64,
        (rows, row_count): (Vec<CarriedRow>, u64),
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        if self.partitions.moves.phase_of(at, id) == Some(MovePhase::Installed) {
            return Ok(());
        }
        let arriving = self.arriving(at, id).ok_or_else(|| invalid("the copy is not arriving"))?;
        let (log, mut all) = (arriving.log.unwrap_or_default(), arriving.rows.clone());
        all.extend(rows);
        if all.len() as u64 != row_count {
            return Err(invalid("the copy lacks rows of its partition"));
        }
        let mut carried = CarriedPartition::from_rows(at, &all)?;
        if !log.fits(&carried.partition) {
            return Err(invalid("the copy lacks batches of its partition"));
        }
        carried.partition.generation = log.generation;
        self.partitions.moves.enter(at, id, MovePhase::Installed);
        self.put_in(carried, effects);
        Ok(())
    }

    /// Never frees an open partition, nor one that another move has frozen: after a recovery,
    /// either may be the only copy.
    pub(super) fn drop_copy(
        &mut self,
        id: u64,
        StepAt { at, index, .. }: StepAt,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        let record = self.move_record(at);
        if record.is_some_and(|record| record.id > id) || self.deleted.contains(at.topic) {
            return Ok(());
        }
        let is_frozen =
            record.is_some_and(|record| record.id < id && record.phase == MovePhase::Frozen);
        if is_frozen || self.partitions.by_id.contains_key(&at) {
            return Err(invalid("the shard has the partition already"));
        }
        let old = self.partitions.moves.set(at, Some(MoveRecord::new(id, MovePhase::Dropped)));
        effects.extend(old.and_then(|old| old.log).map(|_| Effect::Dropped { at, index }));
        Ok(())
    }
}
