//! Reports the status of offsets in the partitions that this node leads and serves. Segment reads
//! hit the disk and run a few at a time. Lookups that miss the deadline are omitted. Never reports
//! a partition that this node does not lead.

use futures::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};
use waymark_macros::boxed;
use waymark_node_storage::shard_store::{SegmentInfo, StoreError};
use waymark_proto::ids::{NodeId, TopicPartition};

use crate::network::{OffsetStatus, PeerError, RemovalForecast};
use crate::node::context::Consensus;
use crate::node::replicas::Replicas;
use crate::replica::shard::Shard;
use crate::replica::write_rate::WriteRates;

/// Maximum concurrent lookups. More would only queue at the disk.
const AT_ONCE: usize = 16;

impl Consensus {
    /// Requests the status of offsets from this node or a peer. A peer accepts at most
    /// [`crate::MOST_POSITIONS`] offsets. The response omits partitions that the node
    /// does not lead or cannot look up in time.
    ///
    /// # Errors
    /// When the node does not answer in time.
    #[boxed]
    pub async fn positions(
        &self,
        node: NodeId,
        asked: &[(TopicPartition, i64)],
        deadline: Instant,
    ) -> Result<Vec<OffsetStatus>, PeerError> {
        if node == self.context.node {
            let (replicas, rates) = (&self.context.replicas, &self.context.diagnostics.write_rates);
            return Ok(answer(replicas, rates, asked, deadline).await);
        }
        self.context.network.positions(node, asked, deadline).await
    }
}

/// Handles a request from a peer or from this node.
pub(crate) async fn answer(
    replicas: &Replicas,
    rates: &Mutex<WriteRates>,
    asked: &[(TopicPartition, i64)],
    deadline: Instant,
) -> Vec<OffsetStatus> {
    rates.lock().forget(Instant::now());
    let each = hosts(replicas, asked).into_iter().filter(|(shard, ..)| shard.leadership().ready);
    let statuses = each.map(|(shard, at, offset)| async move {
        let segments = shard.segments(at);
        let growth = rates.lock().measure(at, &segments, Instant::now());
        offset_status(&shard, at, offset, &segments, growth).await
    });
    let statuses = stream::iter(statuses).buffer_unordered(AT_ONCE);
    statuses.take_until(sleep_until(deadline)).filter_map(futures::future::ready).collect().await
}

/// Returns the local replica of each requested partition.
fn hosts(
    replicas: &Replicas,
    asked: &[(TopicPartition, i64)],
) -> Vec<(Shard, TopicPartition, i64)> {
    let hosting = replicas.read_catalog(|catalog| {
        let with_shard = |(at, offset): &(TopicPartition, i64)| {
            Some((catalog.topic(at.topic)?.shard_of(at.partition)?, *at, *offset))
        };
        Some(asked.iter().filter_map(with_shard).collect::<Vec<_>>())
    });
    let here = |(shard, at, offset)| Some((replicas.get(shard)?, at, offset));
    hosting.into_iter().flatten().filter_map(here).collect()
}

async fn offset_status(
    shard: &Shard,
    at: TopicPartition,
    offset: i64,
    segments: &[SegmentInfo],
    growth: Option<u64>,
) -> Option<OffsetStatus> {
    let (status, first) = shard.read(|state| {
        let view = state.partition(at)?;
        let from = offset.max(view.log_start);
        let (first, hidden, hidden_below_start) = view.transactions.map_or((from, 0, 0), |it| {
            let hidden = (view.next_offset - from).max(0) - it.records_from(from);
            let below_start = view.log_start - offset.max(it.committed_end());
            (it.after_markers(from), hidden, below_start.max(0))
        });
        let status = OffsetStatus {
            at,
            offset,
            leader_epoch: view.leader_epoch,
            log_start: view.log_start,
            high_watermark: view.next_offset,
            append_time_ms: None,
            outlook: None,
            held: view.hold_floor.is_some_and(|floor| floor <= from),
            hidden,
            hidden_below_start,
            epoch_of_offset: state.epoch_of(at, offset),
        };
        Some((status, first))
    })?;
    // Retention may have emptied the log, so that no record is left to look up.
    if offset.max(status.log_start) >= status.high_watermark {
        return Some(status);
    }
    let appended = match shard.append_time(at, first).await {
        // A group that is stuck at corrupt records still has a lag, although its age is unknown.
        Err(StoreError::Damaged { .. }) => Ok(None),
        appended => appended,
    };
    match appended {
        Ok(append_time_ms) => {
            // Segments below the log start await removal, and do not affect the forecast.
            let below = segments.partition_point(|segment| segment.next_offset <= status.log_start);
            let outlook = outlook(&segments[below..], first, growth);
            Some(OffsetStatus { append_time_ms, outlook, ..status })
        }
        Err(error) => {
            tracing::debug!(shard = %shard.id(), %at, offset, %error, "cannot read when a record was appended");
            None
        }
    }
}

/// Collects the inputs for predicting when the record at `offset` is removed.
fn outlook(segments: &[SegmentInfo], offset: i64, growth: Option<u64>) -> Option<RemovalForecast> {
    let before = segments.partition_point(|segment| segment.next_offset <= offset);
    let (held, after) = segments.split_at(segments.len().min(before + 1));
    let own = held.get(before)?;
    // Segments are removed oldest first, so none expires before all earlier ones have.
    let newest_ms = held.iter().map(|segment| segment.max_timestamp).max()?;
    let bytes_after: u64 = after.iter().map(|segment| segment.bytes).sum();
    Some(RemovalForecast {
        newest_ms,
        newest_segment: after.is_empty(),
        segment_bytes: own.bytes,
        bytes_from: own.bytes + bytes_after,
        growth,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn segments() -> Vec<SegmentInfo> {
        let segment = |base_offset, bytes, max_timestamp| SegmentInfo {
            base_offset,
            generation: 0,
            next_offset: base_offset + 10,
            bytes,
            max_timestamp,
            sealed: base_offset < 20,
        };
        vec![segment(0, 100, 7), segment(10, 30, 5), segment(20, 4, 6)]
    }

    fn reported(offset: i64) -> Option<(i64, bool, u64, u64)> {
        let outlook = outlook(&segments(), offset, None)?;
        let RemovalForecast { newest_ms, newest_segment, segment_bytes, bytes_from, growth: _ } =
            outlook;
        Some((newest_ms, newest_segment, segment_bytes, bytes_from))
    }

    #[test]
    fn a_record_goes_with_its_segment_and_after_all_older_ones() {
        assert_eq!(reported(0), Some((7, false, 100, 134)));
        assert_eq!(reported(9), Some((7, false, 100, 134)));
        assert_eq!(
            reported(10),
            Some((7, false, 30, 34)),
            "an older segment is newer by its records"
        );
        assert_eq!(reported(29), Some((7, true, 4, 4)));
        assert_eq!(reported(30), None);
    }
}
