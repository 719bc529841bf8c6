//! Moves groups between their decoded form and their summary. Whether a group is loaded never
//! changes the outcome of an entry, a row or a summary (S40). Never reads a row: the replica does.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use waymark_proto::ids::{TopicId, TopicPartition};

use super::{Group, GroupSummary, Groups};
use crate::offsets::{CommittedOffset, OffsetMap};
use crate::partition_table::topic_range;
use crate::rows::{RowChecksum, UnpackedGroup};

/// Estimates of the memory of a decoded group without offsets, and of each offset and event.
const GROUP_BYTES: usize = 3_000;
const PARTITION_BYTES: usize = 400;
const EVENT_BYTES: usize = 400;

/// A group with its committed offsets.
#[derive(Debug, Clone, Copy)]
pub struct GroupView<'a> {
    /// Its members and its history.
    pub group: &'a Group,
    /// Its committed offsets.
    pub offsets: OffsetsView<'a>,
}

/// The committed offsets of one group, in the order of their partitions.
#[derive(Debug, Clone, Copy, Default)]
pub struct OffsetsView<'a>(pub(crate) Option<&'a OffsetMap>);

impl<'a> OffsetsView<'a> {
    /// Returns the offsets of a group that may not exist.
    #[must_use]
    pub fn of(view: Option<GroupView<'a>>) -> Self {
        view.map(|view| view.offsets).unwrap_or_default()
    }

    /// Returns the commit in one partition. It may be a negative offset of Kafka's clients.
    #[must_use]
    pub fn commit(self, at: TopicPartition) -> Option<&'a CommittedOffset> {
        self.0?.get(&at).map(Box::as_ref)
    }

    /// Returns the commit in one partition, if it is a position in the log.
    #[must_use]
    pub fn position(self, at: TopicPartition) -> Option<&'a CommittedOffset> {
        self.commit(at).filter(|commit| commit.is_position())
    }

    /// Returns all commits, including the negative offsets of Kafka's clients.
    pub fn commits(self) -> impl Iterator<Item = (TopicPartition, &'a CommittedOffset)> {
        self.0.into_iter().flatten().map(|(at, commit)| (*at, &**commit))
    }

    /// Returns the commits that are positions in a log.
    pub fn positions(self) -> impl Iterator<Item = (TopicPartition, &'a CommittedOffset)> {
        self.commits().filter(|(_, commit)| commit.is_position())
    }
}

/// The checksums of a loaded group's packed rows. With them, a drain encodes only what has changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SavedRows {
    pub(crate) head: RowChecksum,
    /// By the first partition of each page.
    pub(crate) pages: BTreeMap<TopicPartition, RowChecksum>,
}

impl SavedRows {
    pub(crate) fn checksum(&self) -> RowChecksum {
        self.pages.values().copied().chain([self.head]).sum()
    }
}

impl Groups {
    /// Returns the offsets of a loaded group.
    pub(crate) fn offsets_of(&self, name: &str) -> OffsetsView<'_> {
        OffsetsView(self.offsets.groups.get(name))
    }

    /// Returns a loaded group.
    pub(crate) fn view(&self, name: &str) -> Option<GroupView<'_>> {
        Some(GroupView { group: self.by_name.get(name)?, offsets: self.offsets_of(name) })
    }

    pub(crate) fn summary(&self, name: &str) -> Option<Cow<'_, GroupSummary>> {
        let Some(view) = self.view(name) else { return self.evicted.get(name).map(Cow::Borrowed) };
        let checksum = self.saved.get(name).map(SavedRows::checksum).unwrap_or_default();
        Some(Cow::Owned(GroupSummary::of(view, self.is_pinned(name, view.group), checksum)))
    }

    /// Returns the names that follow `after` in order, with the summaries of the evicted groups.
    pub(crate) fn names<'a>(
        &'a self,
        after: Option<&str>,
    ) -> impl Iterator<Item = (&'a str, Option<&'a GroupSummary>)> + use<'a> {
        let range = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
        let mut loaded = self.by_name.range::<str, _>(range).map(|(name, _)| &**name).peekable();
        let mut evicted = self.evicted.range::<str, _>(range).peekable();
        std::iter::from_fn(move || {
            let is_first = |name: &&str| evicted.peek().is_none_or(|(other, _)| **name < ***other);
            let loaded = loaded.next_if(is_first).map(|name| (name, None));
            loaded.or_else(|| evicted.next().map(|(name, summary)| (&**name, Some(summary))))
        })
    }

    /// Returns the first groups by name that have an offset or a history in a topic.
    pub(crate) fn with_topic(&self, topic: TopicId, most: u32) -> impl Iterator<Item = &str> {
        let is_loaded_with = move |name| {
            self.view(name).is_some_and(|GroupView { group, offsets }| {
                offsets.0.is_some_and(|all| all.range(topic_range(topic)).next().is_some())
                    || group.ledger.partitions.range(topic_range(topic)).next().is_some()
            })
        };
        let found = self.names(None).filter(move |(name, evicted)| match evicted {
            Some(summary) => summary.traits.topics.contains(&topic),
            None => is_loaded_with(name),
        });
        found.map(|(name, _)| name).take(most as usize)
    }

    fn is_pinned(&self, name: &str, group: &Group) -> bool {
        group.is_active() || self.offsets.pending.groups.contains_key(name)
    }

    /// Returns whether a loaded group may be evicted: nothing needs it, and its rows are drained.
    fn is_evictable(&self, name: &str, group: &Group) -> bool {
        self.saved.contains_key(name)
            && !self.is_pinned(name, group)
            && !self.dirty.groups.contains(name)
            && !self.dirty.events.contains_key(name)
            && !self.dirty.facts.contains_key(name)
            && !self.offsets.dirty.contains_key(name)
    }

    /// Returns the groups to evict so that the loaded ones that nothing needs take at most
    /// `most_bytes`, as far as that is possible. Those that have been idle longest come first.
    pub(crate) fn surplus(&self, most_bytes: usize) -> Vec<String> {
        let (mut bytes, mut evictable) = (0, Vec::new());
        let unpinned = self.by_name.iter().filter(|(name, group)| !self.is_pinned(name, group));
        for (name, group) in unpinned {
            let histories = group.ledger.partitions.values();
            let size = GROUP_BYTES
                + EVENT_BYTES * group.events.count()
                + histories.map(|history| PARTITION_BYTES + history.bytes().len()).sum::<usize>();
            bytes += size;
            if self.is_evictable(name, group) {
                let times = self.offsets_of(name).commits().map(|(_, it)| it.commit_time_ms);
                evictable.push((times.max().max(group.empty_since_ms), name, size));
            }
        }
        evictable.sort_unstable();
        let surplus = evictable.into_iter().take_while(|(.., size)| {
            let is_over = bytes > most_bytes;
            bytes -= size;
            is_over
        });
        surplus.map(|(_, name, _)| name.clone()).collect()
    }

    /// Replaces a group with its summary, unless it is needed or has changed since the last drain.
    pub(crate) fn evict(&mut self, name: &str) -> bool {
        if !self.by_name.get(name).is_some_and(|group| self.is_evictable(name, group)) {
            return false;
        }
        let Some(summary) = self.summary(name).map(Cow::into_owned) else { return false };
        self.by_name.remove(name);
        self.offsets.groups.remove(name);
        self.saved.remove(name);
        self.keep_summary(name, summary);
        true
    }

    /// Adds an evicted group. Groups with similar names mostly have the same traits, and share
    /// them.
    pub(crate) fn keep_summary(&mut self, name: &str, mut summary: GroupSummary) {
        let before = self.evicted.range::<str, _>((Bound::Unbounded, Bound::Excluded(name)));
        let after = self.evicted.range::<str, _>((Bound::Excluded(name), Bound::Unbounded));
        let mut neighbours = before.rev().take(1).chain(after.take(1));
        if let Some((_, same)) = neighbours.find(|(_, other)| other.traits == summary.traits) {
            summary.traits = Arc::clone(&same.traits);
        }
        self.evicted.insert(name.into(), summary);
    }

    /// Replaces a summary with its group, unless the group has changed since it was read.
    pub(crate) fn load(&mut self, unpacked: UnpackedGroup) {
        let UnpackedGroup { name, summary, group, offsets, saved } = unpacked;
        if self.evicted.get(&*name) != Some(&summary) {
            return;
        }
        self.evicted.remove(&*name);
        if !offsets.is_empty() {
            self.offsets.groups.insert(name.clone(), offsets);
        }
        self.saved.insert(name.clone(), saved);
        self.by_name.insert(name, group);
    }
}
