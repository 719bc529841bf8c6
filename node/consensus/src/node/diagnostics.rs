//! Node-level diagnostics for operators: repair counters, notes, and partition growth rates.
//! Safety never depends on them.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use waymark_node_base::metrics::Counter;
use waymark_node_state::access::{SharedResource, Team};
use waymark_node_state::share::ShareKey;
use waymark_proto::ids::{NodeId, ShardId};

use crate::network::{BucketReport, Note, PartitionMoveReport, ReplicaUsage, ShareCounts};
use crate::replica::write_rate::WriteRates;

/// Counters and notes for operators, since this node started.
#[derive(Debug, Default)]
pub(crate) struct Diagnostics {
    /// Replica replacements completed in shards that this node leads.
    pub(crate) replaced: Counter,
    /// Followers that lost acknowledged entries, in shards that this node leads.
    pub(crate) reversions: Counter,
    /// Whether this node has lost its disk, and waits for the catalog to admit the new one.
    pub(crate) lost_disk: AtomicBool,
    /// Since when this node has waited for a cluster, and the latest reason.
    pub(crate) cluster_wait: Mutex<Option<(Instant, String)>>,
    /// Since when the journal's latest probe has waited, unless it has ended.
    pub(crate) journal_wait: Mutex<Option<Instant>>,
    /// The nodes that have long answered none of this node's calls.
    pub(crate) unreached: Mutex<Vec<NodeId>>,
    /// The nodes that report the same of their calls to this node.
    pub(crate) unable_to_call: Mutex<Vec<NodeId>>,
    /// Notes for operators by their source, included in this node's status report.
    pub(crate) notes: Mutex<BTreeMap<&'static str, Vec<Note>>>,
    /// What teams use at this node, as the broker has last counted it.
    pub(crate) team_uses: Mutex<Vec<(Team, SharedResource, u64)>>,
    /// Growth rates of the partitions that were queried.
    pub(crate) write_rates: Mutex<WriteRates>,
    /// The latest size and growth of each running replica.
    pub(crate) usage: Mutex<BTreeMap<ShardId, ReplicaUsage>>,
    /// The moves of partitions that this node drives, by id.
    pub(crate) partition_moves: Mutex<BTreeMap<u64, PartitionMoveReport>>,
    /// The locked and waiting records of the share partitions that this node leads.
    pub(crate) share_counts: Mutex<BTreeMap<ShareKey, ShareCounts>>,
    /// What stops those share partitions.
    pub(crate) share_problems: Mutex<Vec<Note>>,
    /// The state of this node's bucket, if it has one.
    pub(crate) bucket_report: Mutex<Option<BucketReport>>,
    /// What stops this node's use of the bucket.
    pub(crate) bucket_problems: Mutex<Vec<Note>>,
}

impl Diagnostics {
    /// Returns for how long the journal has left its latest probe waiting.
    pub(crate) fn journal_wait(&self) -> Duration {
        self.journal_wait.lock().map(|since| since.elapsed()).unwrap_or_default()
    }

    /// Records why this node has no cluster yet.
    pub(crate) fn wait_for_cluster(&self, reason: &str) {
        let mut wait = self.cluster_wait.lock();
        let since = wait.as_ref().map_or_else(Instant::now, |(since, _)| *since);
        *wait = Some((since, reason.to_owned()));
    }
}
