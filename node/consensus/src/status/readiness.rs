//! Decides whether this node is ready, based only on its own replicas: problems on other nodes must
//! not divert its clients.

use waymark_proto::ids::{NodeId, ShardId};

use crate::node::context::Consensus;
use crate::node::replicas::Replicas;

impl Consensus {
    /// Returns whether every replica on this node is running and knows its leader.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        is_ready(self.context.node, &self.context.replicas)
    }
}

/// Returns whether the catalog has its first pool, and every replica assigned to this node is
/// running and knows its leader. Ignores replicas being replaced, whose shard may have been lost
/// with them. Also ignores uninitialized shards of later pools: the first topic with a new
/// replication factor creates shards, which does not affect existing topics. Nor does a shard
/// without partitions and groups count. A joining or removed node is not ready.
pub(crate) fn is_ready(node: NodeId, replicas: &Replicas) -> bool {
    let led = |shard: ShardId| {
        replicas.get(shard).is_some_and(|shard| shard.leadership().leader.is_some())
    };
    let placed: Option<Vec<ShardId>> = replicas.read_catalog(|catalog| {
        catalog.node_phase(node).filter(|phase| phase.is_member())?;
        let first_pool = catalog.pool(catalog.shards().next()?.replication)?;
        let all = catalog.shards();
        let here = all.filter(|shard| {
            let is_here = shard.replicas.iter().any(|replica| replica.node == node);
            let counts = shard.initialized || first_pool.shards.contains(&shard.shard);
            let leaves = catalog.move_of(shard.shard).is_some_and(|it| it.removing.contains(&node));
            is_here && counts && !leaves && catalog.swap(shard.shard, node).is_none()
        });
        Some(here.map(|shard| shard.shard).collect())
    });
    let is_empty = |shard| replicas.read_catalog(|catalog| Some(!catalog.is_in_use(shard)));
    let serves = |shard: ShardId| led(shard) || is_empty(shard) == Some(true);
    placed.is_some_and(|placed| led(ShardId::CATALOG) && placed.into_iter().all(serves))
}
