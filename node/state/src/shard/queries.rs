//! Read-only queries of a shard's state.

use waymark_proto::ids::{ShardId, TopicPartition};

use super::ShardState;
use crate::catalog::Catalog;
use crate::groups::Group;
use crate::leader::LeaderId;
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

    /// A group's progress in one partition; `None`: never committed.
    #[must_use]
    pub fn committed(&self, group: &str, at: TopicPartition) -> Option<&CommittedOffset> {
        self.stored_commit(group, at).filter(|stored| stored.is_position())
    }

    /// Like [`ShardState::committed`], but also a negative offset of Kafka's clients.
    #[must_use]
    pub fn stored_commit(&self, group: &str, at: TopicPartition) -> Option<&CommittedOffset> {
        self.groups.offsets.groups.get(group)?.get(&at).map(Box::as_ref)
    }

    /// The groups with pending offsets, each with their number.
    pub fn pending_offset_counts(&self) -> impl Iterator<Item = (&str, usize)> {
        let groups = self.groups.offsets.pending.groups.iter();
        groups.map(|(name, partitions)| {
            (name.as_str(), partitions.values().map(Vec::len).sum::<usize>())
        })
    }

    /// All of a group's progress, in the order of partitions.
    pub fn group_offsets(
        &self,
        group: &str,
    ) -> impl Iterator<Item = (TopicPartition, &CommittedOffset)> {
        self.group_commits(group).filter(|(_, stored)| stored.is_position())
    }

    /// Like [`ShardState::group_offsets`], but with the negative offsets of Kafka's clients.
    pub fn group_commits(
        &self,
        group: &str,
    ) -> impl Iterator<Item = (TopicPartition, &CommittedOffset)> {
        let offsets = &self.groups.offsets.groups;
        offsets.get(group).into_iter().flatten().map(|(at, offset)| (*at, &**offset))
    }

    /// Groups of this shard, in the order of their names.
    pub fn groups(&self) -> impl Iterator<Item = (&str, &Group)> {
        self.groups.by_name.iter().map(|(name, group)| (name.as_str(), group))
    }

    /// One group.
    #[must_use]
    pub fn group(&self, name: &str) -> Option<&Group> {
        self.groups.by_name.get(name)
    }

    /// The catalog; only shard 0 has one.
    #[must_use]
    pub fn catalog(&self) -> Option<&Catalog> {
        self.catalog.as_ref()
    }
}
