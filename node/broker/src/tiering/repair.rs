//! Writes a damaged bundle again, with every batch that the bucket still has. Fillers cover the
//! lost offsets, so that all others stay. Only an operator gives a record up (S36).

use std::collections::BTreeSet;
use std::ops::Range;

use bytes::{Buf as _, Bytes};
use futures::FutureExt as _;
use tokio::time::Instant;
use waymark_node_state::compaction::RewrittenBatch;
use waymark_node_state::tiering::{Bundle, TieringEntry, TieringStep, UploadId};
use waymark_node_state::transactions::marker;
use waymark_node_state::{Command, Feature, InactiveFeature, Reply};
use waymark_node_storage::bucket::BucketError;
use waymark_node_storage::bundles::{BundleSalvage, BundleWriter, PartitionListing, SalvagedBatch};
use waymark_proto::batch::filler;
use waymark_proto::batch::header::{ReceivedBatch, TRANSACTIONAL, field};

use super::claim::{self, ClaimError};
use super::damage::{PartitionBundles, advice_for_a_damaged_copy};
use crate::admin::RepairedBundle;
use crate::core::PROPOSAL_TIME;

/// An entry joins neighbouring gaps beyond this number, and then overstates the loss.
const MOST_LOST_RANGES: usize = 1_024;

/// Why a repair has changed nothing.
#[derive(Debug, thiserror::Error)]
pub(super) enum RepairError {
    #[error("the partition's leader or its bundles have changed, or it is busy")]
    Interrupted,
    #[error(transparent)]
    Inactive(#[from] InactiveFeature),
    #[error(transparent)]
    Bucket(#[from] BucketError),
    #[error(transparent)]
    Claim(#[from] ClaimError),
    #[error("{0}")]
    NoUploads(String),
    #[error(
        "the lost transaction marker at offset {marker_offset} lists the aborted transactions from \
         offset {first_offset} on, so a repair would expose their records as committed. Restore \
         the object. Otherwise, back up the cluster and restore it, both with --accept-loss, \
         which rebuilds the list and keeps every intact record. You can also give up all records \
         up to that marker, by deleting the records before offset {}",
        marker_offset + 1
    )]
    AbortedListLost { first_offset: i64, marker_offset: i64 },
    #[error(
        "the topic is a mirror's copy, and a repair would drop records that its source may still \
         have. Restore the objects, if you can. {advice}"
    )]
    LiveCopy { advice: String },
}

/// What a repair may change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RepairMode {
    DryRun,
    /// Replaces the bundle only if no retained record is lost.
    Lossless,
    AcceptLoss,
}

/// The new bundle so far.
#[derive(Debug)]
struct RebuiltBundle {
    old: Bundle,
    /// The remote log's revision from before the first put.
    revision: u64,
    log_start: i64,
    clean_to: i64,
    /// Whether readers must get a batch at its last offset to reach the end of the log.
    ends_log: bool,
    /// `None` in a dry run.
    writer: Option<BundleWriter>,
    /// The offset after the last batch with records.
    written_to: i64,
    /// The offset after the last batch or filler that was found.
    found_to: i64,
    append_time_ms: i64,
    lost: Vec<Range<i64>>,
}

/// Repairs the first damaged bundle that ends above an offset. Returns `None` if there is none.
pub(super) async fn next_bundle(
    partition: &PartitionBundles<'_>,
    from: i64,
    mode: RepairMode,
) -> Result<Option<RepairedBundle>, RepairError> {
    let PartitionBundles { core, tiering, store, folder, .. } = *partition;
    if !core.is_active(Feature::BundleRepair) {
        return Err(InactiveFeature(Feature::BundleRepair).into());
    }
    claim::check(tiering, store, folder.cluster, false).await?;
    tiering.check_may_upload(&partition.shard).map_err(RepairError::NoUploads)?;
    let _turn = tiering.turn_of(folder.at).await.ok_or(RepairError::Interrupted)?;
    let bundles = partition.bundles();
    let (listing, check) = partition.check_sizes(bundles.clone()).await?;
    let mut damaged = partition.known_damage();
    damaged.extend(check.damaged.into_iter().map(|(_, offsets)| offsets));
    let is_next =
        |bundle: &Bundle| bundle.next_offset > from && damaged.overlaps(&bundle.offsets());
    let Some(old) = bundles.into_iter().find(is_next) else { return Ok(None) };
    let mut rebuilt = RebuiltBundle::begin(partition, old, mode).ok_or(RepairError::Interrupted)?;
    rebuilt.add_all(partition, &listing, &check.needed).boxed().await?;
    let loses_from_a_copy = !rebuilt.lost.is_empty() && partition.is_live_copy();
    if !loses_from_a_copy {
        check_aborted_lists(partition, &rebuilt.lost)?;
    }
    // A folder that was unmounted meanwhile would make every record look lost.
    claim::check(tiering, store, folder.cluster, false).await?;
    let repaired = RepairedBundle { next_offset: old.next_offset, lost: rebuilt.lost.clone() };
    if (mode == RepairMode::AcceptLoss && !loses_from_a_copy) || repaired.lost.is_empty() {
        rebuilt.replace_old(partition).boxed().await?;
    } else {
        for lost in rebuilt.lost {
            partition.mark(&old, lost, true).await;
        }
    }
    if loses_from_a_copy {
        let topic = core.topic_name(folder.at.topic).unwrap_or_default();
        return Err(RepairError::LiveCopy { advice: advice_for_a_damaged_copy(&topic) });
    }
    Ok(Some(repaired))
}

/// Repairs the first bundle if all of its damage is in records that were deleted anyway.
pub(super) async fn below_log_start(partition: &PartitionBundles<'_>) -> Result<(), RepairError> {
    let retained = partition.shard.read(|state| {
        let view = state.partition(partition.folder.at)?;
        Some(view.log_start..view.remote?.bundles().front()?.next_offset)
    });
    let damaged = partition.known_damage();
    let is_due = retained.is_some_and(|retained| {
        damaged.first().is_some_and(|first| first.end <= retained.start)
            && !damaged.overlaps(&retained)
    });
    if is_due && partition.shard.leadership().ready {
        next_bundle(partition, 0, RepairMode::Lossless).boxed().await?;
    }
    Ok(())
}

fn check_aborted_lists(
    partition: &PartitionBundles<'_>,
    lost: &[Range<i64>],
) -> Result<(), RepairError> {
    let page = partition.shard.read(|state| {
        let transactions = state.partition(partition.folder.at)?.transactions?;
        lost.iter().rev().find_map(|lost| {
            let (_, pages) = transactions.aborted_in(lost);
            pages.into_iter().rfind(|page| lost.contains(&page.marker_offset))
        })
    });
    page.map_or(Ok(()), |page| {
        Err(RepairError::AbortedListLost {
            first_offset: page.first_offset,
            marker_offset: page.marker_offset,
        })
    })
}

/// Cuts a part off where it leaves the partition's history. After a recovery, an offset may have
/// held another record, whose leader epoch ends earlier in this log.
fn of_this_log(
    partition: &PartitionBundles<'_>,
    mut batches: Vec<SalvagedBatch>,
) -> Vec<SalvagedBatch> {
    let has_diverged = |batch: &SalvagedBatch| {
        let Some(stored) = batch.stored.as_ref().filter(|_| batch.is_unnamed) else { return false };
        let epoch = (&stored.batch[field::LEADER_EPOCH]).get_i32();
        let end = partition.shard.read(|state| state.epoch_end_offset(partition.folder.at, epoch));
        epoch >= 0 && end.is_none_or(|end| end.end_offset < batch.offsets.end)
    };
    if let Some(diverged) = batches.iter().position(has_diverged) {
        // A filler has no epoch, so it may cover offsets of either log.
        let last = batches[..diverged].iter().rposition(|batch| batch.stored.is_some());
        batches.truncate(last.map_or(0, |last| last + 1));
    }
    batches
}

fn is_transactional(stored: &RewrittenBatch) -> bool {
    let batch = ReceivedBatch::split_from(&mut stored.batch.clone(), false);
    batch.is_ok_and(|batch| batch.header.attributes & TRANSACTIONAL != 0)
}

impl RebuiltBundle {
    /// Returns `None` if the bundle has left the log.
    fn begin(partition: &PartitionBundles<'_>, old: Bundle, mode: RepairMode) -> Option<Self> {
        let PartitionBundles { tiering, store, folder, .. } = *partition;
        let writer = (mode != RepairMode::DryRun)
            .then(|| store.begin(folder, tiering.new_upload(), old.base_offset));
        partition.shard.read(|state| {
            let view = state.partition(folder.at)?;
            let remote =
                view.remote.filter(|remote| remote.holding(old.base_offset) == Some(&old))?;
            Some(Self {
                old,
                revision: remote.revision,
                log_start: view.log_start,
                clean_to: view.compaction.map_or(0, |compaction| compaction.clean_to),
                ends_log: old.next_offset >= view.last_stable_offset,
                writer,
                written_to: old.base_offset,
                found_to: old.base_offset,
                append_time_ms: old.first_append_ms,
                lost: Vec::new(),
            })
        })
    }

    async fn add_all(
        &mut self,
        partition: &PartitionBundles<'_>,
        listing: &PartitionListing,
        named: &BTreeSet<UploadId>,
    ) -> Result<(), BucketError> {
        let mut salvage = BundleSalvage::plan(listing, self.old, named).await?;
        while let Some(batches) = salvage.next_batches().await? {
            for batch in of_this_log(partition, batches) {
                self.add(batch).await?;
            }
        }
        self.lose_to(self.old.next_offset);
        Ok(())
    }

    async fn add(&mut self, batch: SalvagedBatch) -> Result<(), BucketError> {
        let SalvagedBatch { offsets, stored, is_from_segment, is_unnamed } = batch;
        let new = offsets.start.max(self.found_to)..offsets.end.min(self.old.next_offset);
        // After a pass, the state no longer knows which transactions were aborted.
        let may_be_aborted = is_unnamed
            && is_from_segment
            && offsets.start < self.clean_to
            && stored.as_ref().is_some_and(is_transactional);
        if new.is_empty() || may_be_aborted || (stored.is_some() && new != offsets) {
            return Ok(());
        }
        self.lose_to(new.start);
        self.found_to = new.end;
        let Some(stored) = stored else { return Ok(()) };
        self.fill_to(offsets.start).await?;
        self.append_time_ms = stored.append_time_ms;
        self.write(stored.batch, offsets.end).await
    }

    fn lose_to(&mut self, offset: i64) {
        let lost = self.found_to.max(self.log_start)..offset;
        self.lost.extend(Some(lost).filter(|lost| !lost.is_empty()));
    }

    async fn fill_to(&mut self, offset: i64) -> Result<(), BucketError> {
        while self.written_to < offset {
            let count = i32::try_from(offset - self.written_to).unwrap_or(i32::MAX);
            self.write(filler(self.written_to, count), self.written_to + i64::from(count)).await?;
        }
        Ok(())
    }

    async fn write(&mut self, batch: Bytes, next_offset: i64) -> Result<(), BucketError> {
        self.written_to = next_offset;
        let Some(writer) = &mut self.writer else { return Ok(()) };
        writer.add_rewritten(&RewrittenBatch { append_time_ms: self.append_time_ms, batch }).await
    }

    /// Finishes the upload and proposes its entry, unless this is a dry run.
    async fn replace_old(mut self, partition: &PartitionBundles<'_>) -> Result<(), RepairError> {
        let end = self.old.next_offset;
        let records_end = Some(self.written_to).filter(|written| self.ends_log && *written < end);
        let joined = self.lost.chunks(self.lost.len().div_ceil(MOST_LOST_RANGES).max(1));
        let lost = joined.filter_map(|run| Some(run.first()?.start..run.last()?.end)).collect();
        self.append_time_ms = self.old.last_append_ms;
        if records_end.is_some() {
            self.fill_to(end - 1).await?;
            self.write(marker::without_producer(end - 1), end).await?;
        }
        self.fill_to(end).await?;
        let Some(writer) = self.writer else { return Ok(()) };
        let bundle = writer.finish(self.old.date_ms).await?;
        let step = TieringStep::RepairBundle { revision: self.revision, bundle, records_end, lost };
        let at = partition.folder.at;
        let command = Command::Tiering(TieringEntry { at, step });
        let committed = partition.shard.propose(command, Instant::now() + PROPOSAL_TIME).await;
        if !committed.is_ok_and(|committed| committed.reply == Reply::Done) {
            return Err(RepairError::Interrupted);
        }
        tracing::info!(partition = %at, lost_offsets = ?self.lost, "repaired a bundle");
        Ok(())
    }
}
