//! Queries the contents of a peer's replica, for comparing replicas. Never reads one itself.

use std::time::Duration;

use tokio::time::Instant;
use waymark_node_storage::shard_store::StoreError;
use waymark_proto::ids::{NodeId, ShardId, TopicPartition};
use waymark_proto::peer;

use super::wire::{self, Malformed};
use super::{Network, PeerError};

/// A request for the status of a partition's replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ReplicaStatusRequest {
    /// The shard.
    pub shard: ShardId,
    /// The partition.
    pub at: TopicPartition,
    /// The offset range to digest, as `(from, to)`.
    pub digest_of: Option<(i64, i64)>,
}

/// The status of a partition on one replica.
#[derive(Debug, Default)]
pub struct ReplicaStatus {
    /// Whether the replica has the partition.
    pub here: bool,
    /// The partition's first offset.
    pub log_start: i64,
    /// Its high watermark.
    pub high_watermark: i64,
    /// The newest generation of the segments that were digested; `None` if it changed meanwhile.
    pub generation: Option<u64>,
    /// The digest, or the error from computing it. `None` if the replica does not have the range.
    pub digest: Option<Result<[u8; 16], DigestError>>,
}

/// Why a replica cannot digest a range that it stores.
#[derive(Debug, thiserror::Error)]
pub enum DigestError {
    /// This node's store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// A peer's store failed, with this message.
    #[error("{0}")]
    Peer(String),
}

impl From<DigestError> for String {
    fn from(error: DigestError) -> Self {
        error.to_string()
    }
}

impl Network {
    /// Requests the status of a peer's replica of a partition.
    ///
    /// # Errors
    /// When it does not answer in time.
    pub async fn replica_status(
        &self,
        node: NodeId,
        asked: ReplicaStatusRequest,
        deadline: Instant,
    ) -> Result<ReplicaStatus, PeerError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let request = request_to(asked, left);
        let link = self.links.get(node)?;
        let answer = link
            .call(left, request, |mut client, request| async move { client.inspect(request).await })
            .await?;
        Ok(response_from(answer))
    }

    /// Requests a digest of a shard's state at `index` from a peer.
    ///
    /// # Errors
    /// When it does not answer in time.
    pub async fn state_digest(
        &self,
        node: NodeId,
        shard: ShardId,
        index: u64,
        deadline: Instant,
    ) -> Result<Option<[u8; 16]>, PeerError> {
        let left = deadline.saturating_duration_since(Instant::now());
        let timeout_ms = wire::millis(left);
        let request = peer::DigestStateRequest { shard: shard.0, index, timeout_ms };
        let link = self.links.get(node)?;
        let answer = link.call(left, request, |mut client, request| async move {
            client.digest_state(request).await
        });
        Ok(answer.await?.digest.and_then(|digest| digest[..].try_into().ok()))
    }
}

fn request_to(asked: ReplicaStatusRequest, left: Duration) -> peer::InspectRequest {
    peer::InspectRequest {
        shard: asked.shard.0,
        at: Some(wire::partition_to(asked.at)),
        digest_of: asked.digest_of.map(|(from, to)| peer::DigestRange { from, to }),
        timeout_ms: wire::millis(left),
    }
}

pub(super) fn request_from(
    request: &peer::InspectRequest,
) -> Result<ReplicaStatusRequest, Malformed> {
    Ok(ReplicaStatusRequest {
        shard: ShardId(request.shard),
        at: wire::partition_from(request.at.as_ref())?,
        digest_of: request.digest_of.as_ref().map(|range| (range.from, range.to)),
    })
}

pub(super) fn response_to(seen: ReplicaStatus) -> peer::InspectResponse {
    let (digest, failed) = match seen.digest {
        Some(Ok(digest)) => (digest.to_vec(), String::new()),
        Some(Err(why)) => (Vec::new(), why.into()),
        None => (Vec::new(), String::new()),
    };
    peer::InspectResponse {
        here: seen.here,
        log_start: seen.log_start,
        high_watermark: seen.high_watermark,
        digest: digest.into(),
        failed,
        generation: seen.generation.unwrap_or(u64::MAX),
    }
}

pub(super) fn response_from(answer: peer::InspectResponse) -> ReplicaStatus {
    let digest = match <[u8; 16]>::try_from(&answer.digest[..]) {
        Ok(digest) => Some(Ok(digest)),
        Err(_) if answer.failed.is_empty() => None,
        Err(_) => Some(Err(DigestError::Peer(answer.failed))),
    };
    ReplicaStatus {
        here: answer.here,
        log_start: answer.log_start,
        high_watermark: answer.high_watermark,
        generation: Some(answer.generation).filter(|generation| *generation < u64::MAX),
        digest,
    }
}
