//! Decides whether this node is ready, by its own replicas and its contact with the cluster: the
//! problems of a minority of other nodes must not divert its clients.

use std::time::Duration;

use waymark_node_state::majority;
use waymark_proto::ids::{NodeId, ShardId};

use crate::node::context::Consensus;
use crate::node::replicas::Replicas;

/// Longer than an election, so that none makes the nodes unready.
const CUT_OFF_AFTER: Duration = Duration::from_secs(10);

impl Consensus {
    /// Returns whether every replica on this node is running and knows its leader, and the node is
    /// not cut off.
    #[must_use]
    pub fn is_ready(&self) -> bool {
        is_ready(self.context.node, &self.context.replicas) && self.has_contact()
    }

    /// A replica names its last leader for as long as it hears of no other. A leader of the catalog
    /// counts as a majority, because a forced recovery leaves fewer voters than nodes.
    fn has_contact(&self) -> bool {
        let is_heard = |node: NodeId| self.context.peers.heard_within(node, CUT_OFF_AFTER);
        let catalog = self.shard(ShardId::CATALOG).map(|shard| shard.leadership());
        let heard = self.members().filter(|node| *node == self.context.node || is_heard(*node));
        catalog.is_some_and(|catalog| catalog.followed || catalog.leader.is_some_and(is_heard))
            || majority::is_majority(heard.count(), self.members().count())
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
