//! The arguments of a rebalance listener: the affected partitions and a restricted view of the
//! consumer. Never calls the listener.

use std::collections::BTreeMap;

use crate::consumer::commit::CommitCause;
use crate::consumer::core::ConsumerCore;
use crate::error::Result;
use crate::record::{OffsetAndMetadata, TopicPartition};

/// A partition that the group has given to this member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OwnedPartition {
    /// The partition.
    pub at: TopicPartition,
    /// Increases with every new owner and every reset, and never restarts. Every record delivered
    /// under this ownership carries it.
    pub fencing_epoch: i64,
}

/// The consumer operations available to a rebalance listener.
#[derive(Debug, Clone)]
pub struct RebalanceContext {
    core: ConsumerCore,
    /// Set for [`crate::RebalanceListener::revoked`], whose commits set the next owner's start
    /// offsets.
    revoked: bool,
}

impl RebalanceContext {
    /// Creates a context. `revoked` is set for the listener's `revoked` call.
    pub(super) fn new(core: ConsumerCore, revoked: bool) -> Self {
        Self { core, revoked }
    }

    fn cause(&self, otherwise: CommitCause) -> CommitCause {
        if self.revoked { CommitCause::Revoke } else { otherwise }
    }

    /// As [`crate::Consumer::assignment`].
    #[must_use]
    pub fn assignment(&self) -> Vec<TopicPartition> {
        self.core.assignment()
    }

    /// As [`crate::Consumer::position`].
    ///
    /// # Errors
    /// When the partition is not assigned.
    pub fn position(&self, at: impl Into<TopicPartition>) -> Result<i64> {
        self.core.position(&at.into())
    }

    /// As [`crate::Consumer::seek`]. In [`crate::RebalanceListener::assigned`], the seek takes
    /// effect before the first record is delivered.
    ///
    /// # Errors
    /// When the partition is not assigned.
    pub fn seek(&self, at: impl Into<TopicPartition>, offset: i64) -> Result<()> {
        self.core.seek(&at.into(), offset)
    }

    /// As [`crate::Consumer::pause`].
    ///
    /// # Errors
    /// When the partition is not assigned.
    pub fn pause(&self, at: impl Into<TopicPartition>) -> Result<()> {
        self.core.set_paused(&at.into(), true)
    }

    /// As [`crate::Consumer::resume`].
    ///
    /// # Errors
    /// When the partition is not assigned.
    pub fn resume(&self, at: impl Into<TopicPartition>) -> Result<()> {
        self.core.set_paused(&at.into(), false)
    }

    /// As [`crate::Consumer::commit_sync`].
    ///
    /// # Errors
    /// When the commit was refused or not confirmed in time.
    pub async fn commit_sync(&self) -> Result<()> {
        self.core.commit_positions(self.cause(CommitCause::Sync)).await
    }

    /// As [`crate::Consumer::commit_offsets`].
    ///
    /// # Errors
    /// When the commit was refused or not confirmed in time.
    pub async fn commit_offsets<P: Into<TopicPartition>, O: Into<OffsetAndMetadata>>(
        &self,
        offsets: impl IntoIterator<Item = (P, O)>,
    ) -> Result<()> {
        let offsets = offsets.into_iter().map(|(at, offset)| (at.into(), offset.into())).collect();
        self.core.commit_offsets(offsets, self.cause(CommitCause::Sync)).await
    }

    /// As [`crate::Consumer::committed`].
    ///
    /// # Errors
    /// When the offsets cannot be read in time.
    pub async fn committed<P: Into<TopicPartition>>(
        &self,
        partitions: impl IntoIterator<Item = P>,
    ) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>> {
        self.core.committed(partitions.into_iter().map(Into::into).collect()).await
    }
}
