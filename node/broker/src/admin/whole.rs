//! All of the broker's administrative interfaces as one.

use std::sync::Arc;

use super::{
    BackupAdmin, BucketAdmin, BundleAdmin, ClusterAdmin, ErasureAdmin, MetricAdmin, MirrorAdmin,
    NodeAdmin, OffsetAdmin, TopicAdmin, TransactionAdmin,
};

/// All operations needed by the topic, offset, cluster and compaction services.
pub trait Admin:
    TopicAdmin
    + OffsetAdmin
    + ClusterAdmin
    + ErasureAdmin
    + BackupAdmin
    + BucketAdmin
    + BundleAdmin
    + NodeAdmin
    + MirrorAdmin
    + MetricAdmin
    + TransactionAdmin
{
}

impl<
    T: TopicAdmin
        + OffsetAdmin
        + ClusterAdmin
        + ErasureAdmin
        + BackupAdmin
        + BucketAdmin
        + BundleAdmin
        + NodeAdmin
        + MirrorAdmin
        + MetricAdmin
        + TransactionAdmin,
> Admin for T
{
}

/// A shared handle to [`Admin`].
pub type SharedAdmin = Arc<dyn Admin>;
