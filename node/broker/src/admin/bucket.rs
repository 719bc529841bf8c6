//! The interface for checking and claiming the cluster's bucket.

use std::fmt::Debug;

use async_trait::async_trait;
use tokio::time::Instant;
pub use waymark_node_consensus::{BucketFault, BucketProbe, BucketReport, BucketStep, TierStatus};
pub use waymark_node_storage::backup::BackupVerdict;
use waymark_proto::failure::Failure;
use waymark_proto::ids::NodeId;

use super::Topic;

/// A backup in the bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketBackup {
    /// Its name.
    pub name: String,
    /// Whether a command holds its lock, or has died with it.
    pub is_locked: bool,
    /// When its last finished run began, Unix ms, if that is known.
    pub time_ms: Option<i64>,
    /// Whether it can be restored.
    pub verdict: BackupVerdict,
}

/// The bucket as all nodes see it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketCheck {
    /// The last number of the claim that the cluster has read back; 0 if it has none.
    pub claim_number: u64,
    /// Each node's probe, or why it has made none. Sorted by node.
    pub nodes: Vec<(NodeId, Result<BucketProbe, String>)>,
    /// The cluster's backups, or why they cannot be listed.
    pub backups: Result<Vec<BucketBackup>, String>,
    /// The versions that the store keeps of deleted objects, or why that is unknown.
    pub old_versions: Option<String>,
}

impl Topic {
    /// Returns whether the topic moves its old segments to the bucket.
    #[must_use]
    pub fn is_tiered(&self) -> bool {
        let value = self.configs.get("remote.storage.enable");
        value.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }
}

/// An operator's calls about the bucket.
#[async_trait]
pub trait BucketAdmin: Send + Sync + Debug + 'static {
    /// Has every node try each kind of request. A failing bucket or node is no error.
    async fn check_bucket(&self, deadline: Instant) -> Result<BucketCheck, Failure>;

    /// Claims the cluster's folder of the bucket, whoever has claimed it last.
    async fn force_claim(&self, deadline: Instant) -> Result<(), Failure>;
}
