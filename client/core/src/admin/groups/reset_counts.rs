//! Counts what a reset of a share group replays and skips. The coordinator counts from the start
//! offset, and only the partitions' leaders know which later records are finished.

use std::ops::Range;

use super::protocols::GroupType;
use super::share_partitions::{DeliveryStatus, DeliveryStatuses};
use super::shares::ShareGroupLag;
use crate::admin::Admin;
use crate::error::{Error, Result};
use crate::record::TopicPartition;

/// A share group just before a reset.
#[derive(Debug)]
pub(super) struct QueueBeforeReset {
    share: ShareGroupLag,
    statuses: DeliveryStatuses,
}

impl QueueBeforeReset {
    /// Returns `None` unless it is a share group.
    pub(super) async fn read(admin: &Admin, group: &str) -> Result<Option<Self>> {
        let names = [group.to_owned()];
        let found = Box::pin(admin.group_protocols(&names)).await;
        match found.and_then(|mut found| found.pop().transpose()) {
            Ok(Some(known)) if known.group_type == GroupType::Share => {}
            Err(error @ Error::Timeout { .. }) => return Err(error),
            // The reset creates a missing group, and reports any refusal itself.
            _ => return Ok(None),
        }
        let share = Box::pin(admin.share_group_lag(group)).await?;
        let statuses = admin.delivery_statuses(&share).await;
        Ok(Some(Self { share, statuses }))
    }

    /// Returns the replayed and the skipped records, or `None` where the coordinator is right.
    pub(super) fn counts(
        &self,
        at: &TopicPartition,
        after: Option<i64>,
    ) -> Option<Result<(i64, i64)>> {
        let status = self.statuses.get(at)?.as_ref().map_err(Error::clone);
        let lag = self.share.lag.partitions.iter().find(|lag| lag.at == *at)?;
        Some(status.map(|status| count(status, lag.log_start.unwrap_or(0), after.unwrap_or(0))))
    }
}

fn count(status: &DeliveryStatus, log_start: i64, after: i64) -> (i64, i64) {
    let after = after.max(log_start);
    let end = status.end_offset.max(log_start);
    let pending = |from: i64, to: i64| -> i64 {
        let overlap = |range: &Range<i64>| (range.end.min(to) - range.start.max(from)).max(0);
        status.pending.iter().map(overlap).sum()
    };
    let replayed = (end - after).max(0) - pending(after, end);
    (replayed, pending(log_start, after) + (after - end).max(0))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reset_replays_only_finished_records_and_skips_only_unfinished_ones() {
        let pending = vec![10..11, 50..53];
        let status = DeliveryStatus { end_offset: 100, pending, ..DeliveryStatus::default() };
        assert_eq!(count(&status, 0, 11), (86, 1));
        assert_eq!(count(&status, 0, 51), (47, 2));
        assert_eq!(count(&status, 0, 120), (0, 24));
        assert_eq!(count(&status, 20, 0), (77, 0), "what is gone does not count");
        assert_eq!(count(&status, 110, 120), (0, 10));
    }
}
