//! Lists the replicas assigned to this node, according to catalog and disk. Never starts one.

use waymark_node_state::catalog::Catalog;
use waymark_node_state::command::ShardEntry;
use waymark_node_storage::journal::Journal;
use waymark_proto::ids::{NodeId, ReplicaId, ReplicaKey, ShardId};

use crate::node::context::NodeContext;

/// A shard with a replica on this node.
#[derive(Debug, Clone)]
pub(crate) struct ReplicaAssignment {
    pub(crate) entry: ShardEntry,
    pub(crate) replica: ReplicaId,
    /// Whether the replica replaces an earlier one on this node.
    pub(crate) is_new: bool,
}

/// Returns the assignment for shard 0. No catalog lists it, so it comes from the disk's identity.
pub(crate) fn of_catalog(context: &NodeContext) -> ReplicaAssignment {
    let first = |node| ReplicaId { node, incarnation: 0 };
    let nodes = context.directory().members();
    // A cluster that has a list of nodes was initialized long ago. No node has the id 0.
    let entry = ShardEntry {
        shard: ShardId::CATALOG,
        replication: u32::try_from(nodes.len()).unwrap_or(u32::MAX),
        replicas: nodes.into_iter().map(first).collect(),
        initializer: context.bootstrap_node().unwrap_or_default(),
        initialized: context.directory().version().is_some(),
    };
    let incarnation = context.identity.least_incarnation(ShardId::CATALOG);
    let replica = ReplicaId { node: context.node, incarnation };
    ReplicaAssignment { entry, replica, is_new: incarnation > 0 }
}

/// Returns the replicas found in the journal, for use while the local catalog is unavailable.
pub(crate) fn of_journal(journal: &Journal, node: NodeId) -> Vec<ReplicaAssignment> {
    let keys = journal.keys();
    // The keys are sorted, so each shard's highest incarnation comes last.
    let newest = keys.chunk_by(|one, next| one.shard == next.shard).filter_map(<[_]>::last);
    let assignment = |key: &ReplicaKey| {
        let replica = ReplicaId { node, incarnation: key.incarnation };
        let entry = ShardEntry {
            shard: key.shard,
            replicas: vec![replica],
            initializer: node,
            initialized: true,
            replication: 1,
        };
        ReplicaAssignment { entry, replica, is_new: false }
    };
    newest.filter(|key| key.shard != ShardId::CATALOG).map(assignment).collect()
}

/// Returns the replicas that the catalog assigns to a node.
pub(crate) fn of_node(catalog: &Catalog, node: NodeId) -> Vec<ReplicaAssignment> {
    let assignments = catalog.shards().filter_map(|entry| {
        let replica = catalog.replica_on(entry.shard, node)?;
        let is_new = catalog.swap(entry.shard, node).is_some();
        Some(ReplicaAssignment { entry: entry.clone(), replica, is_new })
    });
    assignments.collect()
}
