//! Determines whether a cluster can lose any one disk: every replica that should vote does, and
//! every member is nearly caught up.

use std::collections::{BTreeMap, BTreeSet};

use waymark_node_consensus::{Consensus, RaftStatus, Shard};
use waymark_node_state::Catalog;
use waymark_proto::ids::{ReplicaId, ShardId};

/// Returns whether every replica's durable log lags its leader by at most `close` entries.
pub(super) fn is_whole(catalog: &Catalog, nodes: &[Consensus], close: u64) -> bool {
    if !is_complete(catalog) || !nodes.iter().all(has_complete_catalog) {
        return false;
    }
    let mut leaders: BTreeMap<ShardId, (RaftStatus, Shard)> = BTreeMap::new();
    // A replica that waits for lost data is not running, and its leader's view of it is stale.
    let mut running = BTreeSet::new();
    for replica in nodes.iter().flat_map(Consensus::shards) {
        running.insert((replica.id(), replica.replica()));
        let status = replica.raft_status();
        // An old leader may not know yet that it was deposed.
        let known = leaders.get(&replica.id()).map(|(known, _)| known.believed_vote.term);
        if status.leads && known < Some(status.believed_vote.term) {
            leaders.insert(replica.id(), (status, replica));
        }
    }
    catalog.shards().map(|entry| entry.shard).chain([ShardId::CATALOG]).all(|shard| {
        let Some((status, leader)) = leaders.get(&shard) else { return false };
        let Some(assigned) = catalog.assignment(shard) else { return false };
        let (members, last) = (leader.raft_members(), status.last.map_or(0, |it| it.index));
        let is_close = |id: &ReplicaId| {
            let has = status.believed.iter().any(|(of, at)| of == id && at.index + close >= last);
            *id == leader.replica() || (has && running.contains(&(shard, *id)))
        };
        members.voters.iter().all(|voters| voters.len() == assigned.voters.len())
            && members.all.iter().chain(assigned.replicas.values()).all(is_close)
    })
}

fn has_complete_catalog(node: &Consensus) -> bool {
    let replica = node.shard(ShardId::CATALOG);
    replica.is_some_and(|it| it.read(|state| state.catalog().is_some_and(is_complete)))
}

/// Returns false during a replacement or a bootstrap.
fn is_complete(catalog: &Catalog) -> bool {
    catalog.swaps().next().is_none()
        && catalog.shards().all(|shard| shard.initialized)
        && catalog.shards().next().is_some()
}
