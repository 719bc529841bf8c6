//! Says which groups an entry needs, and lets the replica load and evict groups. The state itself
//! reads nothing, so the replica loads the groups before it applies the entry (S40).

use super::ShardState;
use crate::command::Command;
use crate::groups::GroupSummary;
use crate::mirror::MirrorEntry;
use crate::rows::UnpackedGroup;
use crate::transactions::TransactionEntry;

/// A group that exists, but is only in its rows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NotLoaded {
    /// Its name.
    pub name: String,
    /// Its summary, with which its rows can be checked and decoded.
    pub summary: GroupSummary,
}

impl ShardState {
    /// Returns the summary of a group if the group is evicted.
    #[must_use]
    pub fn not_loaded(&self, name: &str) -> Option<NotLoaded> {
        let summary = self.groups.evicted.get(name)?.clone();
        Some(NotLoaded { name: name.to_owned(), summary })
    }

    /// Returns the evicted groups that a command may read or change.
    pub(super) fn missing_groups(&self, command: &Command) -> Vec<NotLoaded> {
        if self.groups.evicted.is_empty() {
            return Vec::new();
        }
        let with_topic = |topic, most| {
            self.groups.with_topic(topic, most).filter_map(|name| self.not_loaded(name)).collect()
        };
        let name = match command {
            Command::ForgetTopic { topic } => return with_topic(*topic, u32::MAX),
            Command::ForgetTopicInSome { topic, groups } => return with_topic(*topic, *groups),
            Command::CommitOffsets(commit)
            | Command::Transaction(TransactionEntry::CommitOffsets(_, commit)) => &commit.group,
            Command::DeleteOffsets { group, .. } => group,
            Command::Group(entry) => &entry.group,
            Command::Mirror(
                MirrorEntry::ImportOffsets(import) | MirrorEntry::ImportStarts(import),
            ) => &import.group,
            // The first two change only groups with pending offsets and share groups, which are
            // never evicted.
            Command::Transaction(
                TransactionEntry::Marker(_)
                | TransactionEntry::Coordinator(_)
                | TransactionEntry::ExpireIds { .. },
            )
            | Command::Share(_)
            | Command::Mirror(MirrorEntry::Import(_) | MirrorEntry::ConfirmVerified { .. })
            | Command::Produce(_)
            | Command::OpenPartitions { .. }
            | Command::AlterPartitions { .. }
            | Command::ClosePartitions { .. }
            | Command::AdvanceLogStart { .. }
            | Command::SetHolds { .. }
            | Command::Compaction(_)
            | Command::Tiering(_)
            | Command::ExpireProducers { .. }
            | Command::PartitionMove(_)
            | Command::ForgetTransactionalIds { .. }
            | Command::SkipLostValues { .. }
            | Command::Catalog(_) => return Vec::new(),
        };
        self.not_loaded(name).into_iter().collect()
    }

    /// Returns whether groups are drained as packed rows.
    #[must_use]
    pub fn packs_groups(&self) -> bool {
        self.groups.is_packed
    }

    /// Makes the next drain write all loaded groups as packed rows, and later drains their changes.
    pub fn pack_groups(&mut self) {
        let groups = &mut self.groups;
        groups.is_packed = true;
        groups.saved.clear();
        groups.dirty.groups.extend(groups.by_name.keys().cloned());
    }

    /// Returns the size at the last drain of the groups whose offsets have changed since. The next
    /// drain writes about so much at most, apart from new groups.
    #[must_use]
    pub fn changed_group_bytes(&self) -> u64 {
        let changed = self.groups.offsets.dirty.keys();
        let saved = changed.filter_map(|name| self.groups.saved.get(name));
        saved.map(|rows| rows.checksum().bytes()).sum()
    }

    /// Returns the number of loaded groups.
    #[must_use]
    pub fn loaded_group_count(&self) -> usize {
        self.groups.by_name.len()
    }

    /// Returns the groups to evict so that the idle ones take at most `most_bytes` of memory.
    #[must_use]
    pub fn surplus_groups(&self, most_bytes: usize) -> Vec<String> {
        if self.groups.is_packed { self.groups.surplus(most_bytes) } else { Vec::new() }
    }

    /// Drops a group from memory, except for its summary. The caller must be able to read back all
    /// rows that it has drained. Returns `false` if the group is needed or has changed since then.
    pub fn evict_group(&mut self, name: &str) -> bool {
        self.groups.evict(name)
    }

    /// Loads an evicted group. Does nothing if the group has changed since it was read.
    pub fn load_group(&mut self, group: UnpackedGroup) {
        self.groups.load(group);
    }

    /// Returns the state in the one form that does not depend on this replica's checkpoints and
    /// evictions. Replicas that have applied the same entries have equal ones.
    #[must_use]
    pub fn into_comparable(mut self) -> Self {
        self.pack_groups();
        self.drain_rows();
        for name in self.surplus_groups(0) {
            self.evict_group(&name);
        }
        self
    }
}
