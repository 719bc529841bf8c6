//! Finds a shard's leader, local or one hop away, for the calls that only a leader serves
//! (`propose`, `read_index`). Never makes a call itself.

use std::sync::Arc;

use waymark_proto::ids::{NodeId, ShardId};

use super::replicas::Replicas;
use crate::network::Network;
use crate::raft::feature_gate::FeatureGate;

/// Calls a shard's leader, wherever that is.
#[derive(Debug)]
pub(crate) struct LeaderClient {
    pub(crate) node: NodeId,

    pub(super) replicas: Arc<Replicas>,
    pub(super) network: Network,
    pub(super) features: FeatureGate,
}

impl LeaderClient {
    /// Picks the node to call: the hint from the last rejection, else the leader known to the local
    /// replica, else the replicas in round-robin order.
    pub(super) fn target(
        &self,
        shard: ShardId,
        hint: Option<NodeId>,
        round: usize,
    ) -> Option<NodeId> {
        let local = self.replicas.get(shard).and_then(|replica| replica.leadership().leader);
        if let Some(leader) = hint.or(local) {
            return Some(leader);
        }
        let replicas = self.replica_nodes(shard);
        replicas.get(round % replicas.len().max(1)).copied()
    }

    fn replica_nodes(&self, shard: ShardId) -> Vec<NodeId> {
        if shard == ShardId::CATALOG {
            return self.network.directory().nodes();
        }
        let assigned = self.replicas.read_catalog(|catalog| catalog.assignment(shard));
        assigned.unwrap_or_default().replicas.into_keys().collect()
    }
}
