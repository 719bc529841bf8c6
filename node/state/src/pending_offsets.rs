//! The offsets that open transactions will commit. The later entry wins: whatever changes a
//! committed offset drops those that became pending before it.

use std::collections::{BTreeMap, BTreeSet};

use waymark_proto::ids::TopicPartition;

use super::command::OffsetCommit;
use super::groups::Actor;

/// An offset that its transaction's marker commits or drops.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PendingOffset {
    pub(crate) producer_id: i64,
    pub(crate) number: u64,
    /// The group's generation when it became pending.
    pub(crate) generation: i32,
    /// Without a condition, which was checked then.
    pub(crate) commit: OffsetCommit,
    pub(crate) actor: Actor,
}

/// By group and partition, the oldest first. No list is empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct PendingOffsets {
    pub(crate) groups: BTreeMap<String, BTreeMap<TopicPartition, Vec<PendingOffset>>>,
    /// Derived.
    count: usize,
    pub(crate) dirty: BTreeSet<(String, TopicPartition)>,
}

impl PendingOffsets {
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    pub(crate) fn of_group(
        &self,
        group: &str,
    ) -> impl Iterator<Item = (&TopicPartition, &Vec<PendingOffset>)> + use<'_> {
        self.groups.get(group).into_iter().flatten()
    }

    pub(crate) fn of(&self, group: &str, at: TopicPartition) -> &[PendingOffset] {
        self.groups.get(group).and_then(|it| it.get(&at)).map_or(&[], Vec::as_slice)
    }

    /// Removes the list of a partition.
    pub(crate) fn take(&mut self, group: &str, at: TopicPartition) -> Vec<PendingOffset> {
        let Some(partitions) = self.groups.get_mut(group) else { return Vec::new() };
        let Some(taken) = partitions.remove(&at) else { return Vec::new() };
        if partitions.is_empty() {
            self.groups.remove(group);
        }
        self.count -= taken.len();
        self.dirty.insert((group.to_owned(), at));
        taken
    }

    /// Sets the list of a partition that has none.
    pub(crate) fn put(&mut self, group: &str, at: TopicPartition, all: Vec<PendingOffset>) {
        if !all.is_empty() {
            self.count += all.len();
            self.dirty.insert((group.to_owned(), at));
            self.groups.entry(group.to_owned()).or_default().insert(at, all);
        }
    }

    /// Drops a group's offsets of the partitions that `goes` selects.
    pub(crate) fn drop_where(&mut self, group: &str, goes: impl Fn(&TopicPartition) -> bool) {
        let gone: Vec<TopicPartition> = self.of_group(group).map(|it| *it.0).filter(goes).collect();
        for at in gone {
            self.take(group, at);
        }
    }
}
