//! Messages that ask a coordinator for a transactional id. Never reads the state itself.

use tokio::time::Instant;
use waymark_node_state::transactions::TransactionalId;
use waymark_proto::ids::{NodeId, ShardId};
use waymark_proto::peer;

use super::wire::{self, Malformed};
use super::{Network, PeerError};
use crate::raft::proposal::ProposeError;

/// What a shard's leader knows of an id, or why the node cannot tell.
pub(crate) type TransactionRead = Result<Option<TransactionalId>, ProposeError>;

impl Network {
    /// Asks a node, which answers if it leads the shard with a quorum.
    pub(crate) async fn read_transaction(
        &self,
        node: NodeId,
        shard: ShardId,
        id: &str,
        deadline: Instant,
    ) -> Result<TransactionRead, PeerError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let (transactional_id, timeout_ms) = (id.to_owned(), wire::millis(left));
        let request = peer::ReadTransactionRequest { shard: shard.0, transactional_id, timeout_ms };
        let link = self.links.get(node)?;
        let answer = link.call_on(false, left, request, |mut client, request| async move {
            client.read_transaction(request).await
        });
        let answer = answer.await?;
        if !answer.is_confirmed {
            return Ok(Err(ProposeError::NotLeader { shard, leader: answer.leader.map(NodeId) }));
        }
        let known = answer.row.map(|row| TransactionalId::decode(&row)).transpose();
        known.map(Ok).map_err(|_| PeerError::malformed(node)(Malformed("a bad transaction")))
    }
}

pub(super) fn response_to(read: TransactionRead) -> peer::ReadTransactionResponse {
    let leader = match &read {
        Err(ProposeError::NotLeader { leader, .. }) => leader.map(|node| node.0),
        _ => None,
    };
    let is_confirmed = read.is_ok();
    let row = read.ok().flatten().map(|known| known.encode().into());
    peer::ReadTransactionResponse { is_confirmed, leader, row }
}
