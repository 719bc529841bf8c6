//! The application's callbacks for assigned, revoked and lost partitions.

use std::sync::Arc;

use async_trait::async_trait;

use super::rebalance_context::{OwnedPartition, RebalanceContext};
use crate::consumer::notice::Notice;

/// Receives assignment changes, one call at a time, in order.
///
/// Each call runs in its own task while heartbeats and all other partitions continue. A listener
/// may therefore wait for the receiving task, or share a lock with it, without a deadlock. A call
/// that exceeds `max.poll.interval.ms` is cancelled. A listener that holds its [`crate::Consumer`]
/// prevents it from being dropped: use a weak reference.
#[async_trait]
pub trait RebalanceListener: Send + Sync + 'static {
    /// Called when partitions are assigned to this member. Their records are delivered after this
    /// call returns, and respect any seek made in it. If an owned partition is assigned again with
    /// a greater epoch, it was reset: discard its unprocessed records.
    async fn assigned(&self, context: &RebalanceContext, partitions: &[OwnedPartition]) {
        let _ = (context, partitions);
    }

    /// Called before partitions move to another member, or this member leaves. The member still
    /// owns them, the application has finished their records, and offsets may be committed. Without
    /// automatic commits, the next owner starts at the offsets committed when this call returns.
    async fn revoked(&self, context: &RebalanceContext, partitions: &[OwnedPartition]) {
        let _ = (context, partitions);
    }

    /// Called when partitions were reassigned without a hand-off, because this member timed out,
    /// was too slow or was expelled. Their offsets can no longer be committed; the new owner reads
    /// their unfinished records again.
    async fn lost(&self, context: &RebalanceContext, partitions: &[OwnedPartition]) {
        let _ = (context, partitions);
    }

    /// Called for a notable event that does not stop reading. The event is also logged as a
    /// warning.
    async fn noticed(&self, notice: &Notice) {
        let _ = notice;
    }
}

#[async_trait]
impl<L: RebalanceListener + ?Sized> RebalanceListener for Arc<L> {
    async fn assigned(&self, context: &RebalanceContext, partitions: &[OwnedPartition]) {
        (**self).assigned(context, partitions).await;
    }

    async fn revoked(&self, context: &RebalanceContext, partitions: &[OwnedPartition]) {
        (**self).revoked(context, partitions).await;
    }

    async fn lost(&self, context: &RebalanceContext, partitions: &[OwnedPartition]) {
        (**self).lost(context, partitions).await;
    }

    async fn noticed(&self, notice: &Notice) {
        (**self).noticed(notice).await;
    }
}
