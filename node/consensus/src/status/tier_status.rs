//! Reports how a tiered partition is split between disk and bucket, and when its next segment is
//! due for the bucket. Follows the broker's rule of retention, and never calls the bucket.

use futures::{StreamExt as _, stream};
use tokio::time::{Instant, timeout_at};
use waymark_node_state::tiering::LocalRetention;
use waymark_node_storage::shard_store::SegmentInfo;
use waymark_proto::ids::TopicPartition;

use crate::network::{PartitionStatus, TierStatus};
use crate::node::context::NodeContext;
use crate::replica::shard::Shard;

/// The most lookups of append times at once. More would only queue at the disk.
const AT_ONCE: usize = 16;
const NEVER: LocalRetention = LocalRetention { ms: None, bytes: None };

/// The tiers of a partition.
#[derive(Debug)]
struct Tiers {
    local_start: i64,
    offloaded_bytes: u64,
    /// The segments that are not offloaded.
    local: Vec<SegmentInfo>,
    retention: LocalRetention,
    segment_bytes: i64,
    is_damaged: bool,
}

impl Shard {
    /// Returns the bytes of a partition that are local and that are offloaded, if it is tiered.
    #[must_use]
    pub fn tier_bytes(&self, at: TopicPartition) -> Option<(u64, u64)> {
        self.tiers(at, 0).map(|tiers| (tiers.local_bytes(), tiers.offloaded_bytes))
    }

    fn tiers(&self, at: TopicPartition, default_ms: i64) -> Option<Tiers> {
        self.read(|state| {
            let view = state.partition(at)?;
            let tiering = view.settings.tiering?;
            let mut local = self.store().segments(at);
            local.retain(|segment| segment.next_offset > view.local_start);
            let retention = tiering.local_retention_or(default_ms);
            Some(Tiers {
                local_start: view.local_start,
                offloaded_bytes: view.remote.map_or(0, |remote| remote.bytes()),
                local,
                retention: if tiering.is_copy_disabled { NEVER } else { retention },
                segment_bytes: view.settings.segment_bytes,
                is_damaged: view.remote.is_some_and(|remote| !remote.damaged().is_empty()),
            })
        })
    }
}

impl Tiers {
    fn local_bytes(&self) -> u64 {
        self.local.iter().map(|segment| segment.bytes).sum()
    }

    /// Returns the offset whose append time dates the oldest segment, if its timestamps do not:
    /// it has none, or it is the active one and they have expired.
    fn dating_offset(&self, now_ms: i64) -> Option<i64> {
        let (oldest, keep_ms) = (self.local.first()?, self.retention.ms?);
        let has_expired = oldest.max_timestamp.saturating_add(keep_ms) < now_ms;
        let is_undated = oldest.max_timestamp <= 0 || (self.local.len() == 1 && has_expired);
        is_undated.then_some(oldest.next_offset - 1)
    }

    fn status(&self, append_time_ms: Option<i64>) -> TierStatus {
        let oldest = self.local.first();
        let date_ms = append_time_ms.or(oldest.map(|segment| segment.max_timestamp));
        let by_age = date_ms.zip(self.retention.ms);
        let by_size = oldest.zip(self.retention.bytes);
        TierStatus {
            local_start: self.local_start,
            local_bytes: self.local_bytes(),
            offloaded_bytes: self.offloaded_bytes,
            due_at_ms: by_age.map(|(date_ms, keep_ms)| date_ms.saturating_add(keep_ms)),
            due_after_bytes: by_size.map(|(oldest, limit)| self.growth_until_due(oldest, limit)),
            is_damaged: self.is_damaged,
        }
    }

    /// The segments after the oldest must reach the limit. The active one must fill up first.
    fn growth_until_due(&self, oldest: &SegmentInfo, limit: i64) -> u64 {
        let limit = u64::try_from(limit).unwrap_or(0);
        if self.local.len() > 1 {
            return limit.saturating_sub(self.local_bytes() - oldest.bytes);
        }
        let full = u64::try_from(self.segment_bytes).ok().filter(|_| !oldest.sealed).unwrap_or(0);
        full.saturating_sub(oldest.bytes).saturating_add(limit.max(1))
    }
}

/// Adds the tiers to the statuses of tiered partitions.
pub(super) async fn add_tiers(
    context: &NodeContext,
    statuses: Vec<(Shard, PartitionStatus)>,
    deadline: Instant,
) -> Vec<PartitionStatus> {
    // The report must still reach its caller. Without a lookup, the time is only too early.
    let lookups_end = deadline - deadline.saturating_duration_since(Instant::now()) / 2;
    let default_ms = context.options.bucket.local_retention_ms();
    let with_tiers = |(shard, status): (Shard, PartitionStatus)| async move {
        let Some(tiers) = shard.tiers(status.at, default_ms) else { return status };
        let appended = match tiers.dating_offset(context.parts.env.clock.now_ms()) {
            Some(offset) if Instant::now() < lookups_end => {
                let lookup = timeout_at(lookups_end, shard.append_time(status.at, offset));
                lookup.await.ok().and_then(Result::ok).flatten()
            }
            _ => None,
        };
        PartitionStatus { tiers: Some(tiers.status(appended)), ..status }
    };
    stream::iter(statuses).map(with_tiers).buffered(AT_ONCE).collect().await
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Segments of ten offsets each, with these sizes and timestamps. The last one is active.
    fn tiers(parts: &[(u64, i64)], ms: Option<i64>, bytes: Option<i64>) -> Tiers {
        let segment = |(&(bytes, max_timestamp), number): (&(u64, i64), usize)| {
            let base_offset = i64::try_from(number).unwrap() * 10;
            let (next_offset, sealed) = (base_offset + 10, number + 1 < parts.len());
            SegmentInfo { base_offset, generation: 0, next_offset, bytes, max_timestamp, sealed }
        };
        let local = parts.iter().zip(0..).map(segment).collect();
        let retention = LocalRetention { ms, bytes };
        Tiers {
            local_start: 0,
            offloaded_bytes: 0,
            local,
            retention,
            segment_bytes: 100,
            is_damaged: false,
        }
    }

    fn due(tiers: &Tiers) -> (Option<i64>, Option<u64>) {
        let status = tiers.status(None);
        (status.due_at_ms, status.due_after_bytes)
    }

    #[test]
    fn the_oldest_segment_is_due_by_its_age_and_by_the_bytes_after_it() {
        let parts = [(100, 1_000), (100, 2_000), (30, 3_000)];
        assert_eq!(due(&tiers(&parts, Some(500), None)), (Some(1_500), None));
        assert_eq!(due(&tiers(&parts, None, Some(150))), (None, Some(20)));
        assert_eq!(due(&tiers(&parts, None, Some(130))), (None, Some(0)));
        assert_eq!(due(&tiers(&[], Some(500), Some(0))), (None, None));
    }

    #[test]
    fn the_active_segment_is_never_due_by_size() {
        assert_eq!(due(&tiers(&[(30, 1)], None, Some(50))), (None, Some(120)));
        assert_eq!(due(&tiers(&[(100, 1)], None, Some(0))), (None, Some(1)));
    }

    #[test]
    fn the_last_append_dates_an_active_segment_with_old_records_and_one_without_timestamps() {
        let active = tiers(&[(30, 1_000)], Some(500), None);
        assert_eq!((active.dating_offset(1_400), active.dating_offset(1_600)), (None, Some(9)));
        assert_eq!(active.status(Some(1_550)).due_at_ms, Some(2_050));
        assert_eq!(tiers(&[(9, 1_000), (9, 1)], Some(500), None).dating_offset(1_600), None);
        assert_eq!(tiers(&[(9, 0), (9, 1)], Some(500), None).dating_offset(1), Some(9));
    }
}
