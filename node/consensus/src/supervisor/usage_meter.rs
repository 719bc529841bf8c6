//! Measures the size and the write rate of each replica, so that a status report need not visit
//! every partition.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use tokio::time::sleep;

use crate::network::ReplicaUsage;
use crate::node::context::NodeContext;

/// Each second weighs one part in so many, so that a burst of writes moves no leader.
const SMOOTHING: u64 = 30;

/// Measures once a second, forever.
pub(crate) async fn measure(context: &NodeContext) {
    let mut totals = BTreeMap::new();
    loop {
        sleep(Duration::from_secs(1)).await;
        let (before, mut usage) = (std::mem::take(&mut totals), BTreeMap::new());
        for replica in context.replicas.all() {
            let shard = replica.id();
            let total = replica.core.applied.applied_bytes.load(Ordering::Relaxed);
            let (last_total, last_rate) = before.get(&shard).copied().unwrap_or((total, 0));
            let write_rate =
                (last_rate * (SMOOTHING - 1) + total.saturating_sub(last_total)) / SMOOTHING;
            totals.insert(shard, (total, write_rate));
            let partitions: Vec<_> = replica.read(|state| state.stored_partitions().collect());
            let bytes = partitions.into_iter().map(|at| replica.store().stored_bytes(at)).sum();
            usage.insert(shard, ReplicaUsage { shard, bytes, write_rate, lacking: None });
        }
        *context.diagnostics.usage.lock() = usage;
    }
}
