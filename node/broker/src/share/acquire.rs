//! Reads the available records of one share partition, and reserves them for a fetch.

use std::ops::Range;
use std::sync::Arc;

use waymark_node_state::share::intersection;
use waymark_proto::failure::{Failure, FailureCode, Result};

use super::ShareWork;
use super::availability::{ShareView, push_range};
use super::calls::{AcquireMode, AcquiredRange, AcquiredRecords, ShareFetch, ShareMember};
use super::leader::ShareLeader;
use super::locks::Claim;
use super::pauses::Eligible;
use super::reads::{SCAN_BYTES, ShareRead, ShareReadError};
use super::settings::GroupSettings;
use super::settlements::settle;
use crate::fetch::Patience;
use crate::refusal::no_leader;

/// The most reads in one turn, since other fetches wait for it.
const READS_PER_TURN: usize = 16;
/// One read covers available records that are at most this many offsets apart.
const NEAR: i64 = 64;
/// The offsets whose keys one read learns, so that a batch is not unpacked for each record.
const KEYS_PER_READ: i64 = 1_000;

/// What a response can still take.
#[derive(Debug)]
pub(super) struct ResponseRoom {
    records: i64,
    bytes: usize,
    mode: AcquireMode,
    has_records: bool,
}

impl ResponseRoom {
    pub(super) fn new(fetch: &ShareFetch, bytes: usize) -> Self {
        let records = i64::try_from(fetch.max_records).unwrap_or(i64::MAX);
        Self { records, bytes, mode: fetch.mode, has_records: false }
    }

    pub(super) fn is_used_up(&self) -> bool {
        self.records <= 0 || self.bytes == 0
    }

    /// Returns those of a batch's available records that the response takes.
    fn take(
        &mut self,
        available: impl Iterator<Item = AcquiredRange>,
        settings: &GroupSettings,
    ) -> Vec<AcquiredRange> {
        let mut taken = Vec::new();
        for mut range in available {
            let is_alone = settings.is_delivered_alone(range.delivery_count);
            let most = match self.mode {
                _ if is_alone => i64::from(!self.has_records),
                AcquireMode::RecordLimit => self.records,
                AcquireMode::BatchOptimized => i64::MAX,
            };
            let count = most.min(range.offsets.end - range.offsets.start);
            range.offsets.end = range.offsets.start + count;
            taken.extend((count > 0).then_some(range));
            self.has_records = true;
            self.records -= count;
            if is_alone {
                self.records = 0;
                break;
            }
        }
        taken
    }
}

/// Records that no member has got yet. Dropping this makes them available, without a failure.
#[derive(Debug)]
pub(super) struct ReservedRecords {
    pub(super) leader: Arc<ShareLeader>,
    epoch: i64,
    records: AcquiredRecords,
}

impl Drop for ReservedRecords {
    fn drop(&mut self) {
        if !self.records.ranges.is_empty() {
            let ranges = self.records.ranges.drain(..);
            self.leader.end_claims(self.epoch, |locks, _| {
                ranges.for_each(|range| locks.claims.remove(range.offsets))
            });
        }
    }
}

impl ReservedRecords {
    /// Reserves the oldest available records, if there are any. The caller has the leader's turn.
    pub(super) async fn of(
        shares: &Arc<ShareWork>,
        leader: &Arc<ShareLeader>,
        member: &ShareMember,
        room: &mut ResponseRoom,
    ) -> Result<Option<Self>, ShareReadError> {
        let epoch = leader.view(shares, |view| view.share.epoch)?;
        let mut reserved =
            Self { leader: Arc::clone(leader), epoch, records: AcquiredRecords::default() };
        let outcome = reserved.fill(shares, leader, member, room).await;
        let has_records = !reserved.records.ranges.is_empty();
        // The next fetch begins at the records that cannot be read, and reports the cause.
        let only_rest_is_unread = |error: &ShareReadError| match error {
            ShareReadError::Loading(_) => true,
            ShareReadError::Failed(failure) => failure.code == FailureCode::RangeDamaged,
        };
        match outcome {
            Err(error) if has_records && only_rest_is_unread(&error) => Ok(Some(reserved)),
            outcome => outcome.map(|()| has_records.then_some(reserved)),
        }
    }

    /// Never waits for the bucket, since the fetch has other partitions to serve.
    async fn fill(
        &mut self,
        shares: &Arc<ShareWork>,
        leader: &Arc<ShareLeader>,
        member: &ShareMember,
        room: &mut ResponseRoom,
    ) -> Result<(), ShareReadError> {
        let core = &shares.core;
        let settings = leader.settings(core)?;
        let read_at_once = |wanted, bytes| {
            ShareRead::of(shares, leader, wanted, settings.isolation, bytes, Patience::None)
        };
        if !settings.delay.is_zero() {
            Box::pin(leader.search_due(shares)).await?;
        }
        let mut rest = 0..i64::MAX;
        for step in 0..READS_PER_TURN {
            let available =
                leader.view(shares, |view| view.available(member, &rest, room.records))?;
            let wanted = offsets_to_read(&available.ranges, &settings);
            if let Some(offset) = available.unread_key.filter(|_| step == 0 || wanted.is_none()) {
                let wanted = offset..offset.saturating_add(KEYS_PER_READ);
                let read = read_at_once(wanted.clone(), SCAN_BYTES).await?;
                let (offsets, keys) = core.env.compute.run(move || read.keys(&wanted)).await;
                leader.view(shares, |view| view.learn_keys(&offsets, &keys))?;
                continue;
            }
            let Some(wanted) = wanted else { break };
            let read = read_at_once(wanted, room.bytes).await?;
            let (read, gaps) = read.with_gaps(core).await;
            rest.start = read.offsets.end;
            settle(shares, leader, |view| {
                self.check_epoch(view)?;
                let gaps = view.finishable(&gaps).into_iter();
                let finished: Vec<_> =
                    gaps.flat_map(|gap| read.outcomes_of(gap, view.is_compacted)).collect();
                view.locks.begin_settling(&finished);
                self.add(view, member, read, room);
                Ok(finished)
            })?;
            if room.is_used_up() {
                break;
            }
        }
        Ok(())
    }

    fn check_epoch(&self, view: &ShareView<'_>) -> Result<()> {
        let is_same = view.share.epoch == self.epoch;
        is_same
            .then_some(())
            .ok_or_else(|| no_leader("the group's start offset has just been reset"))
    }

    /// Reserves what is available in a read, whose gaps are claimed already.
    fn add(
        &mut self,
        view: &mut ShareView<'_>,
        member: &ShareMember,
        read: ShareRead,
        room: &mut ResponseRoom,
    ) {
        let available = view.available(member, &read.offsets, i64::MAX).ranges;
        for batch in read.batches {
            if room.has_records && batch.bytes() > room.bytes {
                room.bytes = 0;
            }
            if room.is_used_up() {
                return;
            }
            let first = available.partition_point(|range| range.offsets.end <= batch.offsets.start);
            let in_batch = available[first..].iter().map(|range| AcquiredRange {
                offsets: intersection(&range.offsets, &batch.offsets),
                delivery_count: range.delivery_count,
            });
            let taken =
                room.take(in_batch.take_while(|range| !range.offsets.is_empty()), view.settings);
            if !taken.is_empty() {
                room.bytes = room.bytes.saturating_sub(batch.bytes());
                batch.pieces.into_iter().for_each(|piece| self.records.batches.push(piece));
            }
            for range in taken {
                view.locks.claims.insert(range.offsets.clone(), Claim::Reserved);
                push_range(&mut self.records.ranges, range);
            }
        }
    }

    /// Gives the records to the member, whose lock time starts now, if it may still get them.
    pub(super) fn lock(
        mut self,
        shares: &ShareWork,
        member: &ShareMember,
    ) -> Result<Option<AcquiredRecords>> {
        let leader_epoch = self.leader.view(shares, |view| {
            self.check_epoch(view)?;
            let ranges = &self.records.ranges;
            let needed =
                match ranges.iter().any(|range| view.settings.is_isolated(range.delivery_count)) {
                    true => Eligible::Isolated,
                    false => Eligible::Ordinary,
                };
            if view.eligible(member) != needed {
                return Ok(None);
            }
            view.locks.lock(ranges, member, view.settings);
            Ok::<_, Failure>(Some(view.marks.leader_epoch))
        })??;
        let acquired =
            |leader_epoch| AcquiredRecords { leader_epoch, ..std::mem::take(&mut self.records) };
        let (topic, acquired) = (self.leader.key.at.topic, leader_epoch.map(acquired));
        if let Some(AcquiredRecords { batches, ranges, .. }) = &acquired {
            let records = ranges.iter().map(|range| range.offsets.end - range.offsets.start).sum();
            shares.core.count_fetched(topic, records, batches.len());
        }
        Ok(acquired)
    }
}

/// Returns the first available offsets that are worth one read.
fn offsets_to_read(available: &[AcquiredRange], settings: &GroupSettings) -> Option<Range<i64>> {
    let near =
        available.chunk_by(|one, next| next.offsets.start - one.offsets.end <= NEAR).next()?;
    let first = near.first()?;
    match settings.is_delivered_alone(first.delivery_count) {
        true => Some(first.offsets.start..first.offsets.start + 1),
        false => Some(first.offsets.start..near.last()?.offsets.end),
    }
}
