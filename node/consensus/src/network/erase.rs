//! Asks a peer to remove the files that still have erased records. Never removes one itself.

use tokio::time::Instant;
use waymark_proto::ids::{NodeId, ShardId, TopicPartition};
use waymark_proto::peer;

use super::wire::{self, Malformed};
use super::{Network, PeerError};

/// What a node has to erase.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EraseRequest {
    /// The same in each attempt, so that the node goes on where it was.
    pub id: u64,
    /// The node's replicas that are concerned.
    pub shards: Vec<ErasedShard>,
}

/// A shard whose log has no erased value after some entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErasedShard {
    /// The shard.
    pub shard: ShardId,
    /// The index of that entry.
    pub index: u64,
    /// The partitions that had the values.
    pub partitions: Vec<TopicPartition>,
}

impl Network {
    /// Returns what the peer still waits for, if anything.
    ///
    /// # Errors
    /// When it does not answer in time.
    pub async fn erase(
        &self,
        node: NodeId,
        asked: &EraseRequest,
        deadline: Instant,
    ) -> Result<Option<String>, PeerError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let shard = |it: &ErasedShard| peer::erase_request::Shard {
            shard: it.shard.0,
            index: it.index,
            partitions: it.partitions.iter().copied().map(wire::partition_to).collect(),
        };
        let shards = asked.shards.iter().map(shard).collect();
        // The peer needs time to say what it waits for.
        let timeout_ms = wire::millis(left * 3 / 4);
        let request = peer::EraseRequest { erasure_id: asked.id, shards, timeout_ms };
        let link = self.links.get(node)?;
        let answer = link
            .call(left, request, |mut client, request| async move { client.erase(request).await });
        Ok(answer.await?.pending)
    }
}

pub(super) fn request_from(request: &peer::EraseRequest) -> Result<EraseRequest, Malformed> {
    let shard = |it: &peer::erase_request::Shard| {
        let partitions = it.partitions.iter().map(|at| wire::partition_from(Some(at)));
        let partitions = partitions.collect::<Result<_, _>>()?;
        Ok(ErasedShard { shard: ShardId(it.shard), index: it.index, partitions })
    };
    let shards = request.shards.iter().map(shard).collect::<Result<_, Malformed>>()?;
    Ok(EraseRequest { id: request.erasure_id, shards })
}
