//! The interface for verifying and repairing the offloaded records of a partition.

use std::fmt::Debug;
use std::ops::Range;

use async_trait::async_trait;
use tokio::time::Instant;
use waymark_proto::failure::Failure;
use waymark_proto::ids::TopicPartition;

/// What one call has found in the bundles of a partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BundleFindings {
    /// The offsets that cannot be read.
    pub damaged: Vec<Range<i64>>,
    /// The bytes that it has checked.
    pub read_bytes: u64,
    /// Where the next call goes on, unless nothing is left.
    pub next_offset: Option<i64>,
    /// Why objects may be missing that the leader has not looked for yet.
    pub doubt: Option<String>,
}

/// A bundle that was repaired, or would be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RepairedBundle {
    /// The offset after it.
    pub next_offset: i64,
    /// Its retained offsets whose records the bucket does not have.
    pub lost: Vec<Range<i64>>,
}

/// An operator's calls about bundles. The partition's leader serves them.
#[async_trait]
pub trait BundleAdmin: Send + Sync + Debug + 'static {
    /// Reads offloaded records from an offset on, for a moment. Without one, reports what is known.
    async fn verify_bundles(
        &self,
        at: TopicPartition,
        from: Option<i64>,
        deadline: Instant,
    ) -> Result<BundleFindings, Failure>;

    /// Repairs the first damaged bundle that ends above an offset, if there is one. Replaces it
    /// only with `accepts_loss`.
    async fn repair_bundle(
        &self,
        at: TopicPartition,
        from: i64,
        accepts_loss: bool,
        deadline: Instant,
    ) -> Result<Option<RepairedBundle>, Failure>;
}
