//! Read-only queries of a shard's state.

use std::borrow::Cow;

use waymark_proto::ids::{ShardId, TopicPartition};

use super::{NotLoaded, ShardState};
use crate::catalog::Catalog;
use crate::groups::{Group, GroupSummary, GroupView, OffsetsView};
use crate::leader::LeaderId;
#[cfg(test)]
use crate::offsets::CommittedOffset;
use crate::partition::{EpochEnd, PartitionView};
use crate::producer::Producer;

impl ShardState {
    /// Returns the shard's id.
    #[must_use]
    pub fn shard(&self) -> ShardId {
        self.shard
    }

    /// The leader whose entry was applied last: leader epochs count up to it.
    #[must_use]
    pub fn last_leader(&self) -> Option<LeaderId> {
        self.leaders.last
    }

    /// Returns the number of entries that raised leader epochs without a new leader.
    #[must_use]
    pub fn epoch_raises(&self) -> u64 {
        self.leaders.epoch_raises
    }

    /// One partition.
    #[must_use]
    pub fn partition(&self, at: TopicPartition) -> Option<PartitionView<'_>> {
        self.partitions.by_id.get(&at).map(|partition| partition.view(self.leaders.seen))
    }

    /// All partitions, in the order of their ids.
    pub fn partitions(&self) -> impl Iterator<Item = (TopicPartition, PartitionView<'_>)> {
        let seen = self.leaders.seen;
        self.partitions.by_id.iter().map(move |(at, partition)| (*at, partition.view(seen)))
    }

    /// Returns the end of a partition's leader epoch, or `None` if the epoch has not begun or the
    /// partition does not exist.
    #[must_use]
    pub fn epoch_end_offset(&self, at: TopicPartition, leader_epoch: i32) -> Option<EpochEnd> {
        self.partitions.by_id.get(&at)?.epoch_end(leader_epoch, self.leaders.seen)
    }

    /// The idempotent producers of a partition that have not expired, with their ids; `None`: no
    /// such partition.
    pub fn producers(&self, at: TopicPartition) -> Option<impl Iterator<Item = (i64, &Producer)>> {
        let partition = self.partitions.by_id.get(&at)?;
        Some(
            partition
                .producers
                .iter()
                .filter(|(_, producer)| !producer.expired)
                .map(|(id, producer)| (*id, producer)),
        )
    }

    /// The groups with pending offsets, each with their number.
    pub fn pending_offset_counts(&self) -> impl Iterator<Item = (&str, usize)> {
        let groups = self.groups.offsets.pending.groups.iter();
        groups.map(|(name, partitions)| {
            (name.as_str(), partitions.values().map(Vec::len).sum::<usize>())
        })
    }

    /// Returns a group if it has members or is a share group. Such a group is always loaded.
    #[must_use]
    pub fn active_group(&self, name: &str) -> Option<&Group> {
        self.groups.by_name.get(name).filter(|group| group.is_active())
    }

    /// Returns the committed offsets of a group that has members or is a share group.
    #[must_use]
    pub fn active_offsets(&self, name: &str) -> OffsetsView<'_> {
        self.active_group(name).map(|_| self.groups.offsets_of(name)).unwrap_or_default()
    }

    /// Returns the groups that have members or are share groups, in the order of their names.
    pub fn active_groups(&self) -> impl Iterator<Item = (&str, &Group)> {
        let loaded = self.groups.by_name.iter().map(|(name, group)| (name.as_str(), group));
        loaded.filter(|(_, group)| group.is_active())
    }

    /// Returns any group with its offsets, or `None` if it does not exist.
    ///
    /// # Errors
    /// If the group is evicted.
    pub fn loaded_group(&self, name: &str) -> Result<Option<GroupView<'_>>, NotLoaded> {
        self.not_loaded(name).map_or_else(|| Ok(self.groups.view(name)), Err)
    }

    /// Returns whether a group exists, loaded or not.
    #[must_use]
    pub fn has_group(&self, name: &str) -> bool {
        self.groups.by_name.contains_key(name) || self.groups.evicted.contains_key(name)
    }

    /// Returns the number of groups, loaded or not.
    #[must_use]
    pub fn group_count(&self) -> usize {
        self.groups.by_name.len() + self.groups.evicted.len()
    }

    /// Returns the principal that has probably created a group, loaded or not.
    #[must_use]
    pub fn group_creator(&self, name: &str) -> Option<&str> {
        let evicted = || self.groups.evicted.get(name).map(|summary| &*summary.traits.creator);
        self.groups.by_name.get(name).map(Group::creator).or_else(evicted)
    }

    /// Returns the summary of a group, loaded or not.
    #[must_use]
    pub fn group_summary(&self, name: &str) -> Option<Cow<'_, GroupSummary>> {
        self.groups.summary(name)
    }

    /// Returns the summaries of all groups whose names follow `after`, in the order of their names.
    /// A shard may have very many, so a caller that holds the state's lock takes a slice at a time.
    pub fn group_summaries<'a>(
        &'a self,
        after: Option<&str>,
    ) -> impl Iterator<Item = (&'a str, Cow<'a, GroupSummary>)> + use<'a> {
        self.groups.names(after).filter_map(|(name, evicted)| {
            Some((name, evicted.map(Cow::Borrowed).or_else(|| self.groups.summary(name))?))
        })
    }

    /// The catalog; only shard 0 has one.
    #[must_use]
    pub fn catalog(&self) -> Option<&Catalog> {
        self.catalog.as_ref()
    }
}

/// Shortcuts for tests in which no group is evicted.
#[cfg(test)]
impl ShardState {
    pub(crate) fn group(&self, name: &str) -> Option<&Group> {
        self.loaded_group(name).expect("no group is evicted").map(|view| view.group)
    }

    pub(crate) fn committed(&self, group: &str, at: TopicPartition) -> Option<&CommittedOffset> {
        self.groups.offsets_of(group).position(at)
    }

    pub(crate) fn group_offsets(
        &self,
        group: &str,
    ) -> impl Iterator<Item = (TopicPartition, &CommittedOffset)> {
        self.groups.offsets_of(group).positions()
    }
}
