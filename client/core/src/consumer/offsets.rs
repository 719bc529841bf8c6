//! The consumer's offset methods: positions, seeks, pauses, commits and offset lookups.

use std::collections::BTreeMap;

use super::Consumer;
use super::commit::{CommitCause, CommitFuture};
use super::start_offsets::{self, StartAt};
use crate::error::Result;
use crate::record::{OffsetAndMetadata, OffsetAndTimestamp, OffsetSpec, TopicPartition};

impl Consumer {
    /// Returns the offset of the next record to be delivered.
    ///
    /// # Errors
    /// When the partition is not assigned.
    pub fn position(&self, at: impl Into<TopicPartition>) -> Result<i64> {
        self.core.position(&at.into())
    }

    /// Returns the number of undelivered records in a partition, based on the latest high watermark
    /// seen. `None` before the leader's first response.
    ///
    /// # Errors
    /// When the partition is not assigned.
    pub fn lag(&self, at: impl Into<TopicPartition>) -> Result<Option<i64>> {
        let mut state = self.core.shared.lock();
        let slot = state.slot(&at.into())?;
        Ok(slot.high_watermark.map(|watermark| (watermark - slot.position).max(0)))
    }

    /// Seeks to an offset. If the offset is out of range, `auto.offset.reset` applies at the next
    /// fetch.
    ///
    /// # Errors
    /// When the partition is not assigned.
    pub fn seek(&self, at: impl Into<TopicPartition>, offset: i64) -> Result<()> {
        self.core.seek(&at.into(), offset)
    }

    /// Seeks to the first record that the log still has.
    ///
    /// # Errors
    /// When the partition is not assigned or the offset lookup times out.
    pub async fn seek_to_beginning(&self, at: impl Into<TopicPartition>) -> Result<i64> {
        self.seek_to(at.into(), StartAt::Beginning).await
    }

    /// Seeks past the last record.
    ///
    /// # Errors
    /// When the partition is not assigned or the offset lookup times out.
    pub async fn seek_to_end(&self, at: impl Into<TopicPartition>) -> Result<i64> {
        self.seek_to(at.into(), StartAt::End).await
    }

    /// Seeks to the first record, in offset order, whose timestamp is at or after `time_ms` (Unix
    /// ms), or to the end if there is none.
    ///
    /// # Errors
    /// When the partition is not assigned or the offset lookup times out.
    pub async fn seek_to_time(&self, at: impl Into<TopicPartition>, time_ms: i64) -> Result<i64> {
        self.seek_to(at.into(), StartAt::Time(time_ms)).await
    }

    async fn seek_to(&self, at: TopicPartition, start: StartAt) -> Result<i64> {
        self.core.shared.lock().slot(&at)?;
        let (client, config) = (&self.core.client, &self.core.config);
        let only = std::slice::from_ref(&at);
        let found = start_offsets::resolve(client, config, only, start).await?;
        let offset = found.get(&at).copied().unwrap_or(0);
        self.seek(at, offset)?;
        Ok(offset)
    }

    /// Stops returning a partition's records until it is resumed.
    ///
    /// # Errors
    /// When the partition is not assigned.
    pub fn pause(&self, at: impl Into<TopicPartition>) -> Result<()> {
        self.core.set_paused(&at.into(), true)
    }

    /// Resumes a paused partition.
    ///
    /// # Errors
    /// When the partition is not assigned.
    pub fn resume(&self, at: impl Into<TopicPartition>) -> Result<()> {
        self.core.set_paused(&at.into(), false)
    }

    /// Returns the paused partitions.
    #[must_use]
    pub fn paused(&self) -> Vec<TopicPartition> {
        let state = self.core.shared.lock();
        state.slots().iter().filter(|slot| slot.paused).map(|slot| slot.at.clone()).collect()
    }

    /// Commits the position of every assigned partition: everything handed out so far counts as
    /// processed.
    ///
    /// # Errors
    /// When there is no group, or the commit was refused or not confirmed in time.
    /// [`crate::Error::PartitionLost`] if another member now owns a partition (all others are
    /// committed); [`crate::Error::MemberFenced`] if all partitions are lost.
    pub async fn commit_sync(&self) -> Result<()> {
        self.core.commit_positions(CommitCause::Sync).await
    }

    /// As [`Self::commit_sync`], without waiting: the future may be dropped. Commits are sent
    /// sequentially, and queued commits are merged.
    pub fn commit_async(&self) -> CommitFuture {
        self.core.commit_positions(CommitCause::Async)
    }

    /// Commits the given offsets. Each is the next offset to read, as returned by
    /// [`ConsumerRecord::next_position`].
    ///
    /// [`ConsumerRecord::next_position`]: crate::ConsumerRecord::next_position
    ///
    /// # Errors
    /// As [`Self::commit_sync`].
    pub async fn commit_offsets<P: Into<TopicPartition>, O: Into<OffsetAndMetadata>>(
        &self,
        offsets: impl IntoIterator<Item = (P, O)>,
    ) -> Result<()> {
        let offsets = offsets.into_iter().map(|(at, offset)| (at.into(), offset.into())).collect();
        self.core.commit_offsets(offsets, CommitCause::Sync).await
    }

    /// Returns the group's committed offsets for these partitions, omitting those without a commit.
    ///
    /// # Errors
    /// When there is no group, or the offsets cannot be read in time.
    pub async fn committed<P: Into<TopicPartition>>(
        &self,
        partitions: impl IntoIterator<Item = P>,
    ) -> Result<BTreeMap<TopicPartition, OffsetAndMetadata>> {
        self.core.committed(partitions.into_iter().map(Into::into).collect()).await
    }

    /// Looks up each partition's first record, in offset order, whose timestamp is at or after the
    /// given time (Unix ms); `None` if there is none. The partitions need not be assigned.
    ///
    /// # Errors
    /// When the lookup times out.
    pub async fn offsets_for_times<P: Into<TopicPartition>>(
        &self,
        times: impl IntoIterator<Item = (P, i64)>,
    ) -> Result<BTreeMap<TopicPartition, Option<OffsetAndTimestamp>>> {
        let times = times.into_iter().map(|(at, time_ms)| (at.into(), time_ms)).collect();
        start_offsets::at_times(&self.core.client, &times).await
    }

    /// Returns each partition's log start offset. The partitions need not be assigned.
    ///
    /// # Errors
    /// When the lookup times out.
    pub async fn beginning_offsets<P: Into<TopicPartition>>(
        &self,
        partitions: impl IntoIterator<Item = P>,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        let partitions: Vec<_> = partitions.into_iter().map(Into::into).collect();
        start_offsets::list(&self.core.client, &self.core.config, &partitions, OffsetSpec::Earliest)
            .await
    }

    /// Returns the offset after each partition's last record. The partitions need not be assigned.
    ///
    /// # Errors
    /// When the lookup times out.
    pub async fn end_offsets<P: Into<TopicPartition>>(
        &self,
        partitions: impl IntoIterator<Item = P>,
    ) -> Result<BTreeMap<TopicPartition, i64>> {
        let partitions: Vec<_> = partitions.into_iter().map(Into::into).collect();
        start_offsets::list(&self.core.client, &self.core.config, &partitions, OffsetSpec::Latest)
            .await
    }
}
