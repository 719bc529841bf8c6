//! Reaches the locks of share groups: for peers, and before a planned move of a leadership.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_macros::boxed;
use waymark_proto::ids::NodeId;

use super::context::{Consensus, NodeContext};
use crate::network::{PeerError, ShareLocks, ShareMemberCall, SpaceLevel};
use crate::replica::shard::Shard;

/// How long a planned move waits for the records that members hold.
const ACKNOWLEDGEMENTS_AWAITED: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl NodeContext {
    fn share_locks(&self) -> Option<Arc<dyn ShareLocks>> {
        self.share_locks.get()?.upgrade()
    }

    pub(crate) fn answer_share_member(&self, call: &ShareMemberCall) -> bool {
        self.share_locks().is_some_and(|locks| locks.answer(call))
    }

    /// Pauses the queues of these shards until their locks have ended, which the next leader would
    /// not know. Writes go on. A slow or full node does not wait, because producers suffer from it.
    pub(crate) async fn await_acknowledgements(&self, shards: &[Shard]) {
        let Some(locks) = self.share_locks() else { return };
        let until = Instant::now() + ACKNOWLEDGEMENTS_AWAITED;
        let has_locks =
            |shard: &&Shard| shard.leadership().followed && locks.pause_deliveries(shard.id());
        while shards.iter().filter(has_locks).count() > 0
            && Instant::now() < until
            && !self.is_slow(self.node)
            && self.free_space.own_level() == SpaceLevel::Records
        {
            sleep(POLL_INTERVAL).await;
        }
    }
}

impl Consensus {
    /// Names the keeper of this node's locks.
    pub fn register_share_locks(&self, locks: Weak<dyn ShareLocks>) {
        let _the_first_stays = self.context.share_locks.set(locks);
    }

    /// Calls this node or a peer, and returns whether the member is busy there.
    ///
    /// # Errors
    /// When the node does not answer within a second.
    #[boxed]
    pub async fn share_member(
        &self,
        node: NodeId,
        call: &ShareMemberCall,
    ) -> Result<bool, PeerError> {
        if node == self.context.node {
            return Ok(self.context.answer_share_member(call));
        }
        self.context.network.share_member(node, call).await
    }

    /// Pauses all queues that this node leads, and waits a few seconds for their acknowledgements.
    #[boxed]
    pub async fn await_acknowledgements(&self) {
        self.context.await_acknowledgements(&self.context.replicas.all()).await;
    }
}
