//! Reads a backlog from this node's own replicas, which spares the records a hop and three copies.
//! A follower serves only under its lease (S30). Whatever it cannot serve, the leader is asked.

use std::sync::Arc;

use tokio::time::timeout;
use waymark_node_base::mutants;
use waymark_node_broker::access::Rate;
use waymark_node_broker::admin::ClusterAdmin as _;
use waymark_node_broker::logs::{ReadAt, ReadView, SharedLogs};

use super::fetches::{FetchAnswer, PlannedFetch, PositionData};
use crate::caller::AppCaller;
use crate::delivery_stream::RESPONSE_BYTES;
use crate::retries::PATIENCE;

/// Returns `None` unless the replicas have served every position that the response has room for.
pub(super) async fn read_replicas(
    caller: &AppCaller,
    planned: &PlannedFetch,
) -> Option<FetchAnswer> {
    for rate in [Rate::Consume, Rate::Requests] {
        caller.guard().until_paid(rate).await;
    }
    timeout(PATIENCE, read(caller, planned)).await.ok()?
}

async fn read(caller: &AppCaller, planned: &PlannedFetch) -> Option<FetchAnswer> {
    let guard = caller.guard();
    let logs: SharedLogs = Arc::clone(&caller.delegate.guard) as _;
    // A follower serves the readers of its own rack, and this reader is on its node.
    let own = guard.nodes().into_iter().find(|view| view.node == caller.delegate.parts().node)?;
    let rack = Some(Arc::from(own.rack));
    let most = guard.fetch_limit(RESPONSE_BYTES);
    let mut lease = caller.lease();
    let mut entries = Vec::new();
    let mut bytes = 0;
    for (index, &(at, offset)) in planned.positions.iter().enumerate() {
        let wanted = ReadAt {
            at,
            offset,
            leader_epoch: None,
            last_fetched_epoch: None,
            max_bytes: most - bytes,
            rack: rack.clone(),
            view: ReadView::default(),
        };
        let Some(read) = lease.read(&logs, bytes, wanted).await.ok()? else { break };
        if read.is_loading() {
            return None;
        }
        bytes += read.bytes.len();
        let skips = mutants::planted!("replica-read-ends-the-backlog");
        let data = PositionData {
            next_offset: Some(if skips { read.marks.high_watermark } else { read.next_offset }),
            last_stable_offset: read.marks.last_stable_offset,
            batches: read.bytes.join_small().into_vec().into(),
        };
        entries.push((index, Ok(data)));
        // A read gives its first batch whatever its size, so the next could exceed the rest by far.
        if bytes * 2 >= most {
            break;
        }
    }
    guard.charge(Rate::Consume, bytes);
    guard.charge(Rate::Requests, 1);
    (!entries.is_empty()).then_some(FetchAnswer { entries, lease, is_local: true })
}
