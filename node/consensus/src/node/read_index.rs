//! Asks a shard's leader, here or one hop away, for a linearizable read, or for the index that one
//! has to wait for (S14). Writes nothing, so it may be repeated until the deadline.

use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use waymark_node_state::transactions::TransactionalId;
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
        let ask = |node, attempt| async move {
            if node == self.node {
                return local(&self.replicas, shard, attempt).await;
            }
            let asked = self.network.read_index(node, shard, attempt).await;
            asked.unwrap_or(Err(ProposeError::NoQuorum(shard)))
        };
        self.ask_leader(shard, deadline, ask).await
    }

    /// Gets a transactional id from the shard's leader, local or remote.
    pub(crate) async fn read_transaction(
        &self,
        shard: ShardId,
        id: &str,
        deadline: Instant,
    ) -> Result<Option<TransactionalId>, ProposeError> {
        let ask = |node, attempt| async move {
            if node == self.node {
                return local_transaction(&self.replicas, shard, id, attempt).await;
            }
            let asked = self.network.read_transaction(node, shard, id, attempt).await;
            asked.unwrap_or(Err(ProposeError::NoQuorum(shard)))
        };
        self.ask_leader(shard, deadline, ask).await
    }

    async fn ask_leader<T, F: Future<Output = Result<T, ProposeError>>>(
        &self,
        shard: ShardId,
        deadline: Instant,
        ask: impl Fn(NodeId, Instant) -> F,
    ) -> Result<T, ProposeError> {
        let mut hint: Option<NodeId> = None;
        let mut round = 0;
        loop {
            let attempt = deadline.min(Instant::now() + ATTEMPT);
            let asked = match self.target(shard, hint.take(), round) {
                Some(node) => ask(node, attempt).await,
                None => Err(ProposeError::NoQuorum(shard)),
            };
            let refused = match asked {
                Ok(answer) => return Ok(answer),
                Err(refused) => refused,
            };
            if let ProposeError::NotLeader { leader, .. } = &refused {
                hint = *leader;
            }
            round += 1;
            // A node without a replica begins with a guess, which the first hint corrects.
            let pause = if round == 1 && hint.is_some() { Duration::ZERO } else { RETRY_PAUSE };
            let next = Instant::now() + pause;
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

/// Reads a transactional id from the local replica, after a read barrier.
pub(crate) async fn local_transaction(
    replicas: &Replicas,
    shard: ShardId,
    id: &str,
    deadline: Instant,
) -> Result<Option<TransactionalId>, ProposeError> {
    let replica = replicas.get(shard).ok_or(ProposeError::NotHere(shard))?;
    replica.read_barrier(deadline).await?;
    Ok(replica.read(|state| state.transactional_id(id).cloned()))
}
