//! Copies a partition's segments and rows through its target's log, one entry at a time. The target
//! says where its copy ends, so a new driver goes on from there.

use std::time::Duration;

use tokio::time::Instant;
use waymark_node_state::Refusal;
use waymark_node_state::moves::{CarriedRow, PartitionMoveStep, SegmentPart};
use waymark_node_storage::shard_store::SegmentInfo;

use super::steps::{MoveObstacle, MoveSteps};

/// The segments that a partition needs, open or frozen, at one entry of its source's log.
#[derive(Debug, Default)]
pub(super) struct SourceLog {
    start: i64,
    segments: Vec<SegmentInfo>,
}

impl SourceLog {
    pub(super) fn of(steps: &MoveSteps<'_>) -> Self {
        let MoveSteps { source, at, .. } = steps;
        let log = source.read(|state| {
            let frozen = || Some(state.move_record(*at)?.log?.start);
            let start = state.partition(*at).map(|view| view.local_start).or_else(frozen)?;
            let mut segments = source.store().segments(*at);
            segments.retain(|segment| segment.next_offset > start);
            Some(Self { start, segments })
        });
        log.unwrap_or_default()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.bytes).sum()
    }

    /// Estimates the bytes below an offset, as if a segment's records had equal sizes.
    fn bytes_below(&self, offset: i64) -> u64 {
        let part = |&SegmentInfo { base_offset, next_offset, bytes, .. }| {
            let below = offset.clamp(base_offset, next_offset).abs_diff(base_offset);
            let all = next_offset.abs_diff(base_offset).max(1);
            u64::try_from(u128::from(bytes) * u128::from(below) / u128::from(all)).unwrap_or(bytes)
        };
        self.segments.iter().map(part).sum()
    }

    fn segment_after(&self, offset: i64) -> Option<&SegmentInfo> {
        self.segments.iter().find(|segment| segment.next_offset > offset)
    }
}

/// What a driver knows of the target's copy.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum TargetCopy {
    #[default]
    Unknown,
    EndsAt(i64),
    /// It takes no batches, because it is installed or dropped.
    Closed,
}

/// The copy of one move.
#[derive(Debug, Default)]
pub(super) struct Copier {
    copy: TargetCopy,
    /// The bytes that it has sent beyond its rate.
    excess: u64,
    /// When it last counted them, and the size of the log then.
    counted: Option<(Instant, u64)>,
}

impl Copier {
    pub(super) fn copied_bytes(&self, log: &SourceLog) -> u64 {
        match self.copy {
            TargetCopy::Unknown => 0,
            TargetCopy::EndsAt(end) => log.bytes_below(end),
            TargetCopy::Closed => log.bytes(),
        }
    }

    /// Returns how long the next part must wait. New records count for nothing, so that a copy
    /// ends whatever its partition is written.
    pub(super) fn delay(&mut self, log: &SourceLog, bytes_per_second: u64) -> Duration {
        let (now, bytes, rate) = (Instant::now(), log.bytes(), bytes_per_second.max(1));
        if let Some((then, before)) = self.counted.replace((now, bytes)) {
            let allowed = ((now - then).as_micros() * u128::from(rate)).div_ceil(1_000_000);
            let allowed = u64::try_from(allowed).unwrap_or(u64::MAX);
            let free = allowed.saturating_add(bytes.saturating_sub(before));
            self.excess = self.excess.saturating_sub(free);
        }
        Duration::from_millis(self.excess.saturating_mul(1_000) / rate)
    }

    /// Sends the next part of `log`, of about `most` bytes. Returns whether the copy has all of it.
    pub(super) async fn send_part(
        &mut self,
        steps: &MoveSteps<'_>,
        log: &SourceLog,
        most: u64,
    ) -> Result<bool, MoveObstacle> {
        if self.copy == TargetCopy::Unknown {
            steps.in_target(PartitionMoveStep::Receive).await?;
            self.confirm(steps).await?;
        }
        let TargetCopy::EndsAt(expected_end) = self.copy else { return Ok(true) };
        let Some(segment) = log.segment_after(expected_end) else { return Ok(true) };
        let from = expected_end.max(segment.base_offset);
        let read = steps.source.store().read_as_stored(steps.at, from, most).await?;
        let starts_segment = from == segment.base_offset;
        let part = SegmentPart {
            expected_end,
            local_start: log.start,
            starts_segment,
            batches: read.batches,
        };
        self.send(steps, part, read.next_offset).await?;
        self.excess += read.bytes;
        Ok(matches!(self.copy, TargetCopy::EndsAt(end) if log.segment_after(end).is_none()))
    }

    /// Asks the target where its copy ends, and returns whether that is as expected.
    pub(super) async fn confirm(&mut self, steps: &MoveSteps<'_>) -> Result<bool, MoveObstacle> {
        let expected_end = if let TargetCopy::EndsAt(end) = self.copy { end } else { 0 };
        self.send(steps, SegmentPart { expected_end, ..Default::default() }, expected_end).await?;
        Ok(self.copy == TargetCopy::EndsAt(expected_end))
    }

    async fn send(
        &mut self,
        steps: &MoveSteps<'_>,
        part: SegmentPart,
        end: i64,
    ) -> Result<(), MoveObstacle> {
        self.copy = match steps.in_target(PartitionMoveStep::Copy(part)).await {
            Ok(()) => TargetCopy::EndsAt(end),
            Err(MoveObstacle::Refused(_, Refusal::ConditionFailed { actual })) => {
                actual.map_or(TargetCopy::Closed, TargetCopy::EndsAt)
            }
            Err(obstacle) => return Err(obstacle),
        };
        Ok(())
    }

    /// Has the next part ask the target anew, which may have lost its copy in a recovery.
    pub(super) fn doubt(&mut self) {
        self.copy = TargetCopy::Unknown;
    }
}

/// Sends the rows of a frozen partition in entries of about `most` bytes. The last one opens it.
pub(super) async fn install(steps: &MoveSteps<'_>, most: u64) -> Result<(), MoveObstacle> {
    let all: Vec<CarriedRow> = steps.source.read(|state| {
        state.move_record(steps.at).iter().flat_map(|record| record.rows()).collect()
    });
    let (row_count, mut rows, mut bytes) = (all.len() as u64, Vec::new(), 0);
    for (key, value) in all {
        let size = (key.len() + value.len()) as u64;
        if !rows.is_empty() && bytes + size > most {
            steps.in_target(PartitionMoveStep::Rows(std::mem::take(&mut rows))).await?;
            bytes = 0;
        }
        bytes += size;
        rows.push((key, value));
    }
    steps.in_target(PartitionMoveStep::Install { rows, row_count }).await
}
