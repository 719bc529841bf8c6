//! Asks a shard's leader, here or one hop away, for the index that a linearizable read has to wait
//! for (S14). Writes nothing, so it may be repeated as often as the deadline allows.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use waymark_proto::ids::{NodeId, ShardId};

use super::leader_client::LeaderClient;
use super::replicas::Replicas;
use crate::raft::proposal::ProposeError;

const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// Timeout per attempt, so that a partitioned leader does not use up the whole deadline.
const ATTEMPT: Duration = Duration::from_millis(1_000);

impl LeaderClient {
    /// Waits until the local catalog includes everything that was committed before the call.
    pub(crate) async fn catalog_barrier(&self, deadline: Instant) -> Result<(), ProposeError> {
        let index = self.read_index(ShardId::CATALOG, deadline).await?;
        while self.replicas.catalog().and_then(|shard| shard.applied_index()) < Some(index) {
            if Instant::now() >= deadline {
                return Err(ProposeError::NoQuorum(ShardId::CATALOG));
            }
            sleep_until(Instant::now() + RETRY_PAUSE).await;
        }
        Ok(())
    }

    /// Gets the read index from the shard's leader, local or remote.
    pub(crate) async fn read_index(
        &self,
        shard: ShardId,
        deadline: Instant,
    ) -> Result<u64, ProposeError> {
        let mut hint: Option<NodeId> = None;
        let mut round = 0;
        loop {
            let attempt = deadline.min(Instant::now() + ATTEMPT);
            let asked = match self.target(shard, hint.take(), round) {
                Some(node) if node == self.node => local(&self.replicas, shard, attempt).await,
                Some(node) => match self.network.read_index(node, shard, attempt).await {
                    Ok(asked) => asked,
                    Err(_) => Err(ProposeError::NoQuorum(shard)),
                },
                None => Err(ProposeError::NoQuorum(shard)),
            };
            let refused = match asked {
                Ok(index) => return Ok(index),
                Err(refused) => refused,
            };
            if let ProposeError::NotLeader { leader, .. } = &refused {
                hint = *leader;
            }
            round += 1;
            let next = Instant::now() + RETRY_PAUSE;
            if next >= deadline {
                return Err(refused);
            }
            sleep_until(next).await;
        }
    }
}

/// Gets the read index from the local replica.
pub(crate) async fn local(
    replicas: &Replicas,
    shard: ShardId,
    deadline: Instant,
) -> Result<u64, ProposeError> {
    let replica = replicas.get(shard).ok_or(ProposeError::NotHere(shard))?;
    replica.read_index(deadline).await
}
