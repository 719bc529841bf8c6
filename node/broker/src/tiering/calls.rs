//! Serves an operator's calls that verify and repair the bundles of a partition, at its leader.

use std::time::Duration;

use rangemap::RangeSet;
use tokio::time::{Instant, timeout_at};
use waymark_macros::async_impl;
use waymark_proto::failure::{Failure, FailureCode, Result};
use waymark_proto::ids::TopicPartition;

use super::Tiering;
use super::claim::{self, ClaimError};
use super::damage::PartitionBundles;
use super::repair::{self, RepairError, RepairMode};
use crate::Broker;
use crate::admin::{BundleAdmin, BundleFindings, RepairedBundle};
use crate::refusal::failure;

/// A call stops reading after this time, so that its caller can show the progress.
const READ_TIME: Duration = Duration::from_secs(1);

fn unusable(cause: impl std::fmt::Display) -> Failure {
    failure(FailureCode::InvalidConfig, format!("the bucket cannot be used now: {cause}"))
}

fn too_slow() -> Failure {
    let why = "the read from the bucket timed out: check the bucket with `waymark cluster bucket`, \
               or raise bucket.read_rate";
    failure(FailureCode::Overloaded, why)
}

fn unproven(error: ClaimError) -> Failure {
    match error {
        ClaimError::Catalog(failure) => failure,
        error => unusable(error),
    }
}

/// Returns `None` if the partition has no bundles.
async fn led_bundles(
    tiering: &Tiering,
    at: TopicPartition,
) -> Result<Option<PartitionBundles<'_>>> {
    let core = &*tiering.core;
    let shard = core.serving_known(at).await?;
    core.confirm_leader(&shard).await?;
    if shard.read(|state| state.partition(at)?.remote?.bundles().front().copied()).is_none() {
        return Ok(None);
    }
    let (store, folder) = core.folder_of(at).map_err(unusable)?;
    Ok(Some(PartitionBundles { core, tiering, store, shard, folder }))
}

async fn read_from(partition: &PartitionBundles<'_>, offset: i64) -> Result<BundleFindings> {
    let PartitionBundles { tiering, store, folder, .. } = *partition;
    claim::check(tiering, store, folder.cluster, false).await.map_err(unproven)?;
    let until = Instant::now() + READ_TIME;
    let mut findings = BundleFindings { next_offset: Some(offset), ..BundleFindings::default() };
    let mut damaged = RangeSet::new();
    while let Some(offset) = findings.next_offset.filter(|_| Instant::now() < until) {
        let checks = partition.check_chunks(offset..i64::MAX).await.map_err(unusable)?;
        findings.next_offset = checks.last().map(|last| last.offsets.end);
        findings.read_bytes += checks.iter().map(|check| check.bytes).sum::<u64>();
        damaged
            .extend(checks.into_iter().filter(|check| check.is_damaged).map(|check| check.offsets));
    }
    Ok(BundleFindings { damaged: damaged.into_iter().collect(), ..findings })
}

#[async_impl]
impl BundleAdmin for Broker {
    async fn verify_bundles(
        &self,
        at: TopicPartition,
        from: Option<i64>,
        deadline: Instant,
    ) -> Result<BundleFindings> {
        let Some(partition) = led_bundles(&self.tiering, at).await? else {
            return Ok(BundleFindings::default());
        };
        if let Some(offset) = from {
            return timeout_at(deadline, read_from(&partition, offset))
                .await
                .map_err(|_| too_slow())?;
        }
        let doubt = self.tiering.status.lock().doubt();
        Ok(BundleFindings {
            damaged: partition.known_damage().into_iter().collect(),
            doubt,
            ..BundleFindings::default()
        })
    }

    async fn repair_bundle(
        &self,
        at: TopicPartition,
        from: i64,
        accepts_loss: bool,
        deadline: Instant,
    ) -> Result<Option<RepairedBundle>> {
        let Some(partition) = led_bundles(&self.tiering, at).await? else { return Ok(None) };
        let mode = if accepts_loss { RepairMode::AcceptLoss } else { RepairMode::DryRun };
        let repair = Box::pin(repair::next_bundle(&partition, from, mode));
        timeout_at(deadline, repair).await.map_err(|_| too_slow())?.map_err(|error| match error {
            RepairError::Interrupted => failure(FailureCode::Overloaded, error.to_string()),
            RepairError::Inactive(_)
            | RepairError::AbortedListLost { .. }
            | RepairError::LiveCopy { .. } => {
                failure(FailureCode::PolicyViolation, error.to_string())
            }
            RepairError::Claim(error) => unproven(error),
            RepairError::Bucket(_) | RepairError::NoUploads(_) => unusable(error),
        })
    }
}
