//! The producer id and epoch under which batches are numbered, and sequence arithmetic.

use std::time::Duration;

use tokio::time::Instant;

use crate::client::Client;
use crate::error::Result;
use crate::rpc;

/// The producer id and epoch that scope a partition's sequence. Each partition bumps its epoch
/// independently.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ProducerIdentity {
    pub(crate) id: i64,
    pub(crate) epoch: i16,
}

impl ProducerIdentity {
    /// The identity of a producer without idempotence.
    pub(crate) const NONE: Self = Self { id: -1, epoch: -1 };

    /// Requests a new identity from any node.
    pub(crate) async fn request(client: &Client, allowed: Duration) -> Result<Self> {
        let started = Instant::now();
        let (id, epoch) = client
            .quick_call("getting a producer id", allowed, |link, timeout| async move {
                rpc::init_producer(&link, timeout).await
            })
            .await?;
        tracing::debug!(
            target: "waymark_client::producer::identity",
            producer = id, epoch, took = ?started.elapsed(), "producer id"
        );
        Ok(Self { id, epoch })
    }
}

/// Sequences wrap from 2³¹ − 1 to 0.
pub(crate) fn next_sequence(first: i32, records: i32) -> i32 {
    first.wrapping_add(records) & i32::MAX
}
