//! Repairs damaged segments one at a time, from any peer that has the bytes, while the replica
//! keeps voting, appending and serving other data (S11). A range that no peer has stays unreadable,
//! is reported, and is retried with backoff. Never guesses a byte: data from a peer is used only
//! once verified (`node/storage/src/segment/repair.rs`).

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::task::JoinError;
use tokio::time::{Instant, sleep};
use waymark_node_base::coverage_marks::mark;
use waymark_node_storage::shard_store::{
    DamagedRange, MissingRange, Rebuild, Rebuilt, SegmentKey, StoreError,
};
use waymark_proto::ids::{NodeId, ShardId};

use crate::network::{Network, PullError};
use crate::node::context::NodeContext;
use crate::node::peers::Peers;
use crate::replica::shard::Shard;

/// Interval between checks for damage when none is signalled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Initial backoff after a failed repair. Doubles each time.
const FIRST_PAUSE: Duration = Duration::from_millis(500);
/// Maximum backoff.
const LONGEST_PAUSE: Duration = Duration::from_secs(20);
/// A peer without a heartbeat for this long may be unreachable.
const SILENCE: Duration = Duration::from_secs(2);

/// A segment of a local replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct DamagedSegment {
    shard: ShardId,
    key: SegmentKey,
}

/// Why a segment stays damaged for now.
#[derive(Debug, thiserror::Error)]
enum SegmentRepairError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error(transparent)]
    Interrupted(#[from] JoinError),
    #[error("no peer has sent the bytes from {from_byte} on: {}", by_node(.reasons))]
    NoPeer { from_byte: u64, reasons: Vec<(NodeId, PullError)> },
    #[error("the shard has no other replica. Run `waymark cluster health` to see your options")]
    OnlyReplica,
}

fn by_node(reasons: &[(NodeId, PullError)]) -> String {
    let reason = |(node, why): &(NodeId, PullError)| match why {
        // The text of a whole status spells out gRPC's code, which tells an operator nothing.
        PullError::Call(status) => format!("node {node}: {}", status.message()),
        _ => format!("node {node}: {why}"),
    };
    reasons.iter().map(reason).collect::<Vec<_>>().join("; ")
}

/// Backoff state of a failed repair.
#[derive(Debug)]
struct Retry {
    at: Instant,
    pause: Duration,
    /// The peers that were silent when the repair failed.
    silent: Vec<NodeId>,
    /// The number of damaged ranges that were known then.
    ranges: usize,
}

impl Retry {
    fn after(
        pause: Duration,
        ranges: usize,
        others: impl Iterator<Item = NodeId>,
        peers: &Peers,
    ) -> Self {
        let silent = others.filter(|node| !peers.heard_within(*node, SILENCE)).collect();
        Self { at: Instant::now() + pause, pause, silent, ranges }
    }

    /// Whether the backoff starts again. A peer that was unreachable may have the bytes, and a new
    /// corrupt range blocks intact records until it is narrowed.
    fn is_outdated(&self, ranges: usize, peers: &Peers) -> bool {
        ranges > self.ranges || self.silent.iter().any(|node| peers.heard_within(*node, SILENCE))
    }
}

/// Repairs damaged segments until the node stops.
pub(crate) async fn repair_damage(context: &NodeContext) {
    let NodeContext { parts, network, replicas, peers, .. } = context;
    let mut later: BTreeMap<DamagedSegment, Retry> = BTreeMap::new();
    loop {
        let mut damaged: BTreeMap<DamagedSegment, Vec<DamagedRange>> = BTreeMap::new();
        for shard in replicas.all() {
            for range in shard.store().damaged() {
                let segment = DamagedSegment { shard: shard.id(), key: range.segment() };
                damaged.entry(segment).or_default().push(range);
            }
        }
        later.retain(|segment, retry| {
            damaged.get(segment).is_some_and(|ranges| !retry.is_outdated(ranges.len(), peers))
        });
        for (segment, ranges) in damaged {
            if later.get(&segment).is_some_and(|retry| retry.at > Instant::now()) {
                continue;
            }
            let Some(shard) = replicas.get(segment.shard) else { continue };
            shard.store().narrow_damage(segment.key).await;
            match repair(network, &shard, segment).await {
                Ok(Rebuilt::Whole(bytes)) => log_repaired(segment, &ranges, bytes),
                Ok(Rebuilt::Gone) => {}
                Err(error) => {
                    shard.store().abandon_rebuild(segment.key).await;
                    let file = ranges.first().map(|range| range.path.as_str()).unwrap_or_default();
                    let pause = later.get(&segment).map_or(FIRST_PAUSE, |retry| retry.pause * 2);
                    let pause = pause.min(LONGEST_PAUSE);
                    later.insert(
                        segment,
                        Retry::after(pause, ranges.len(), network.others(), peers),
                    );
                    tracing::warn!(
                        shard = %segment.shard, partition = %segment.key.at, file, %error, again_after = ?pause,
                        "corrupt records cannot be repaired yet"
                    );
                }
            }
        }
        let soon = later.values().map(|retry| retry.at).min();
        let soon = soon.map_or(POLL_INTERVAL, |at| at.saturating_duration_since(Instant::now()));
        tokio::select! {
            () = parts.store.until_damaged() => {}
            () = sleep(soon.min(POLL_INTERVAL)) => {}
        }
    }
}

fn log_repaired(segment: DamagedSegment, ranges: &[DamagedRange], bytes: u64) {
    let (shard, partition) = (segment.shard, segment.key.at);
    let file = ranges.first().map(|range| range.path.as_str()).unwrap_or_default();
    if bytes > 0 {
        mark!("repair-from-peer");
        tracing::info!(%shard, %partition, file, bytes, "corruption repaired from peers");
    } else {
        tracing::info!(%shard, %partition, file, "a corrupt file can be read again");
    }
}

async fn repair(
    network: &Network,
    shard: &Shard,
    segment: DamagedSegment,
) -> Result<Rebuilt, SegmentRepairError> {
    let Some(mut rebuild) = shard.store().rebuild(segment.key).await? else {
        return Ok(Rebuilt::Gone);
    };
    while let Some(range) = rebuild.lacking().await? {
        take_from_any_peer(network, shard, &range, &mut rebuild).await?;
    }
    // Spawned, so that it completes even if the node stops: cancelling it halfway would leave a
    // writable handle to the old file.
    let finishing = tokio::spawn(rebuild.finish());
    Ok(finishing.await??)
}

/// Requests the next bytes from each peer in turn, until one sends data that verifies.
async fn take_from_any_peer(
    network: &Network,
    shard: &Shard,
    range: &MissingRange,
    rebuild: &mut Rebuild,
) -> Result<(), SegmentRepairError> {
    let mut reasons = Vec::new();
    for node in network.others() {
        let taken = match network.pull_range(node, shard.id(), range).await {
            Ok(data) => rebuild.take(data).await.map_err(PullError::Store),
            Err(error) => Err(error),
        };
        match taken {
            Ok(()) => return Ok(()),
            Err(reason) => reasons.push((node, reason)),
        }
    }
    if shard.voters().len() == 1 {
        return Err(SegmentRepairError::OnlyReplica);
    }
    Err(SegmentRepairError::NoPeer { from_byte: range.from_byte, reasons })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::network::HeartbeatInfo;

    #[tokio::test(start_paused = true)]
    async fn a_backoff_ends_when_a_silent_peer_is_back() {
        let peers = Peers::default();
        let hear = |node| peers.record(NodeId(node), HeartbeatInfo::default());
        hear(3);
        sleep(2 * SILENCE).await;
        hear(2);
        let retry = Retry::after(LONGEST_PAUSE, 1, [2, 3].map(NodeId).into_iter(), &peers);
        hear(2);
        assert!(!retry.is_outdated(1, &peers), "node 2 has answered that it lacks the bytes");
        hear(3);
        assert!(retry.is_outdated(1, &peers));
    }

    #[tokio::test(start_paused = true)]
    async fn a_backoff_ends_when_another_corrupt_range_is_found() {
        let peers = Peers::default();
        let retry = Retry::after(LONGEST_PAUSE, 1, std::iter::empty(), &peers);
        assert_eq!([1, 2].map(|ranges| retry.is_outdated(ranges, &peers)), [false, true]);
    }
}
