//! Watches the replicas for a write that is open although its coordinator has finished its
//! transaction. Nobody owes it a marker, so it would block readers for ever.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;
use waymark_node_consensus::Shard;
use waymark_node_state::transactions::OpenWrites;
use waymark_proto::ids::ShardId;

use super::shared::Workload;
use crate::sim_cluster::SimCluster;
use crate::transaction_history::TransactionEvent;

const INTERVAL: Duration = Duration::from_millis(2);

/// Returns a replica that has applied every committed entry: all replicas run, and it has applied
/// the whole log of the newest leader.
fn current_replica(cluster: &SimCluster, shard: ShardId, replicas: usize) -> Option<Shard> {
    let running: Vec<Shard> = cluster.replicas_of(shard).collect();
    let term = running
        .iter()
        .map(|it| it.leadership().term)
        .max()
        .filter(|_| running.len() >= replicas)?;
    let leader =
        running.into_iter().find(|it| it.leadership().ready && it.leadership().term == term)?;
    let status = leader.raft_status();
    (status.leads && status.applied == status.last).then_some(leader)
}

fn is_finished(all: &[Shard], writes: &OpenWrites) -> bool {
    all.iter().any(|replica| {
        replica.read(|state| {
            let Some(known) = state.transactional_id(&writes.id) else { return false };
            let latest = known.last.as_ref().map_or(0, |it| it.number);
            latest > writes.number || (latest == writes.number && known.unfinished().is_none())
        })
    })
}

fn orphan(cluster: &SimCluster) -> Option<String> {
    let catalog = cluster.catalog();
    let current =
        catalog.shards().filter_map(|it| current_replica(cluster, it.shard, it.replicas.len()));
    let current: Vec<Shard> = current.collect();
    current.iter().find_map(|replica| {
        let open: Vec<OpenWrites> =
            replica.read(|state| state.all_open_writes().cloned().collect());
        let OpenWrites { id, number, .. } =
            open.into_iter().find(|it| is_finished(&current, it))?;
        Some(format!(
            "transaction {number} of {id} is finished, and open in shard {}",
            replica.id()
        ))
    })
}

pub(super) async fn watch(workload: Arc<Workload>, cluster: Arc<SimCluster>) {
    loop {
        if let Some(what) = orphan(&cluster) {
            return workload.note(TransactionEvent::Stuck { what });
        }
        sleep(INTERVAL).await;
    }
}
