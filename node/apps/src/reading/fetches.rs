//! One fetch at a leader. A fetch that may wait long has no memory, and so takes only a few bytes.
//! One that is likely to find more leases them first.

use std::time::Duration;

use futures::FutureExt as _;
use tokio::time::{Instant, timeout};
use waymark_node_budget::{Lease, RECORDS_WAIT};
use waymark_proto::failure::{Failure, FailureCode};
use waymark_proto::ids::{NodeId, TopicPartition};
use waymark_proto::v1;

use crate::caller::{AppCaller, Calling};
use crate::delivery_stream::RESPONSE_BYTES;
use crate::opaque::id_bytes;
use crate::refusal::{checked, on_wire};
use crate::retries::PATIENCE;

/// The records that a call without a lease may return.
pub(crate) const IDLE_BYTES: usize = 16 << 10;
/// The bytes of a response beside its batches, and those for each of its partitions.
const ENVELOPE_BYTES: usize = 1 << 10;
const PARTITION_BYTES: usize = 128;

/// What a partition's next fetch is likely to find, from the least to the most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outlook {
    Idle,
    /// The reader is at the end, but large batches have just arrived.
    Flowing,
    Behind,
}

/// A fetch that is not sent yet.
#[derive(Debug)]
pub(super) struct PlannedFetch {
    pub(super) positions: Vec<(TopicPartition, i64)>,
    pub(super) outlook: Outlook,
    /// The memory that one of the next batches is known to need.
    pub(super) needed_bytes: usize,
}

impl PlannedFetch {
    pub(super) fn send(
        &self,
        caller: &AppCaller,
        leader: NodeId,
    ) -> Calling<(Vec<v1::CursorData>, Lease)> {
        let position = |(at, offset): &(TopicPartition, i64)| v1::FetchPosition {
            topic_id: id_bytes(at.topic),
            partition: Some(at.partition.0),
            offset: Some(*offset),
            ..Default::default()
        };
        let positions: Vec<_> = self.positions.iter().map(position).collect();
        let Self { outlook, needed_bytes, .. } = *self;
        let caller = caller.clone();
        async move {
            let wait = Duration::from_millis(match outlook {
                Outlook::Idle => 30_000,
                Outlook::Flowing => 100,
                Outlook::Behind => 0,
            });
            let (bytes, lease) = match outlook {
                Outlook::Idle => (IDLE_BYTES, caller.lease()),
                _ => leased(&caller, needed_bytes).await?,
            };
            let envelope = ENVELOPE_BYTES + positions.len() * PARTITION_BYTES;
            let request = v1::FetchRequest {
                positions,
                max_wait_ms: Some(on_wire(wait.as_millis())),
                max_bytes: on_wire(bytes.min(RESPONSE_BYTES)),
                max_message_bytes: on_wire(bytes + envelope),
                ..Default::default()
            };
            // Records in a bucket take longer than an election.
            let deadline = Instant::now() + wait + PATIENCE * 2;
            let answer = caller.call_at(leader, &request, deadline).await?;
            checked(answer.failure).map(|()| (answer.data, lease))
        }
        .boxed()
    }
}

/// Leases the memory for a response, less of it if that is scarce, but at least `needed_bytes`.
pub(crate) async fn leased(
    caller: &AppCaller,
    needed_bytes: usize,
) -> Result<(usize, Lease), Failure> {
    let mut lease = caller.lease();
    let bytes = lease.plan(0, RESPONSE_BYTES).max(needed_bytes);
    let why = "this node has no memory for more records: see broker.pending_bytes";
    let scarce = |_| Failure::new(FailureCode::Overloaded, why);
    if bytes > lease.bytes() {
        // A lease that waits while it holds memory could wait for another such one.
        lease.set(0);
        timeout(RECORDS_WAIT, lease.resize(bytes)).await.map_err(scarce)?;
    }
    Ok((bytes, lease))
}
