//! The delivery state of share groups, which lives in the shard of each partition (S35). Members
//! and start offsets belong to `groups`, and locks to the leader's memory.
//!
//! | file | owns |
//! |---|---|
//! | `command` | the entries |
//! | `letter_fence` | the end of an attempt to store dead letters |
//! | `partition` | the finished and unfinished records of one group and partition |

mod command;
mod letter_fence;
mod partition;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub use command::{
    CountedOutcome, GiveUpCause, LetterBatch, RangeOutcome, RecordOutcome, Settlement, ShareChange,
    ShareEntry, ShareKey, ShareOpening, ShareReport, ShareStart, Unfinished,
};
pub use partition::{SharePartition, ShareTotals, intersection};
use waymark_node_base::mutants;
use waymark_proto::ids::TopicPartition;

use crate::leader::LeaderId;
use crate::reply::{Effect, Refusal, Reply};
use crate::shard::{EntryAt, ShardState};

/// The share partitions of a shard.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct SharePartitions {
    pub(crate) by_key: BTreeMap<ShareKey, SharePartition>,
    /// Rows changed since the last drain.
    pub(crate) dirty: BTreeSet<ShareKey>,
}

impl SharePartitions {
    /// Follows what an entry has done to the partitions.
    pub(crate) fn follow(&mut self, effects: &[Effect]) {
        for effect in effects {
            match effect {
                Effect::LogStart { at, offset } => {
                    self.change_all_of(*at, |share| share.trim(*offset));
                }
                Effect::Closed(at) => drop(self.take_all_of(*at)),
                _ => {}
            }
        }
    }

    /// Makes dead letters take new producer ids, after a restore or a recovery. Their destinations
    /// may have seen later producer epochs, and would refuse the known ids for ever.
    pub(crate) fn forget_producer_ids(&mut self) {
        for (key, share) in &mut self.by_key {
            if share.letters.take().is_some() {
                self.dirty.insert(key.clone());
            }
        }
    }

    /// Changes every group's progress in a partition.
    pub(crate) fn change_all_of(
        &mut self,
        at: TopicPartition,
        change: impl Fn(&mut SharePartition),
    ) {
        for key in self.mark_all_of(at) {
            self.by_key.entry(key).and_modify(&change);
        }
    }

    /// Removes every group's progress in a partition, and returns it.
    pub(crate) fn take_all_of(&mut self, at: TopicPartition) -> BTreeMap<ShareKey, SharePartition> {
        self.mark_all_of(at).iter().filter_map(|key| self.by_key.remove_entry(key)).collect()
    }

    /// Marks the share partitions of a partition as changed, and returns them.
    fn mark_all_of(&mut self, at: TopicPartition) -> Vec<ShareKey> {
        let from_there = self.by_key.range(ShareKey { at, group: Arc::default() }..);
        let keys = from_there.map(|(key, _)| key).take_while(|key| key.at == at);
        let keys: Vec<ShareKey> = keys.cloned().collect();
        self.dirty.extend(keys.iter().cloned());
        keys
    }
}

impl ShardState {
    /// Returns a share group's progress in a partition of this shard.
    #[must_use]
    pub fn share_partition(&self, key: &ShareKey) -> Option<&SharePartition> {
        self.shares.by_key.get(key)
    }

    /// Returns all share partitions of this shard.
    pub fn share_partitions(&self) -> impl Iterator<Item = (&ShareKey, &SharePartition)> {
        self.shares.by_key.iter()
    }

    pub(crate) fn apply_share(&mut self, at: EntryAt, entry: ShareEntry) -> Reply {
        match entry {
            ShareEntry::Open(items) => {
                let mut partitions = items.iter().map(|opening| opening.key.at);
                let moving = partitions
                    .find(|at| self.partition(*at).is_none() && self.move_record(*at).is_some());
                items.into_iter().for_each(|opening| self.open_share(opening));
                moving.map_or(Reply::Done, |at| Reply::Refused(Refusal::Moving(at)))
            }
            ShareEntry::Settle(items) => {
                let settle = |settlement| self.settle_share(at.leader_id(), settlement);
                Reply::Committed(items.into_iter().map(settle).collect())
            }
            ShareEntry::Report { time_ms, items } => {
                let report = |item: &ShareReport| match self.deleted.contains(item.key.at.topic) {
                    true => None,
                    false => self.groups.report_share(item, time_ms),
                };
                Reply::ShareStarts(items.iter().map(report).collect())
            }
            ShareEntry::FenceLetters { time_ms, batch } => {
                self.fence_letters(&batch, time_ms).map_or_else(Reply::Refused, |()| Reply::Done)
            }
            ShareEntry::TopicSizes { group, sizes } => {
                self.groups.note_topic_sizes(&group, &sizes);
                Reply::Done
            }
        }
    }

    fn open_share(&mut self, ShareOpening { key, dropped_epoch, start }: ShareOpening) {
        let Some(partition) = self.partitions.by_id.get(&key.at) else { return };
        let shares = &mut self.shares;
        let mut epoch = shares.by_key.get(&key).map(|share| share.epoch);
        let is_dropped = |own: &mut i64| {
            dropped_epoch
                .is_some_and(|named| named == *own || mutants::planted!("drop-ignores-epoch"))
        };
        if epoch.take_if(is_dropped).is_some() {
            shares.by_key.remove(&key);
            shares.dirty.insert(key.clone());
        }
        let Some(start) = start else { return };
        if epoch < Some(start.epoch) || mutants::planted!("repeated-open-rewinds") {
            // A start beyond the end would skip records that are yet to come.
            let end = start.offset.min(partition.next_offset).max(partition.log_start);
            let share = SharePartition { epoch: start.epoch, end, ..SharePartition::default() };
            shares.by_key.insert(key.clone(), share);
            shares.dirty.insert(key);
        }
    }

    fn settle_share(&mut self, leader: LeaderId, settlement: Settlement) -> Result<(), Refusal> {
        let key = settlement.key;
        let partition = self
            .partitions
            .by_id
            .get(&key.at)
            .ok_or_else(|| self.partitions.moves.missing(key.at))?;
        // Locks end with their leader and with their epoch, and others may hold the records now.
        let is_same_leader = settlement.leader == leader || mutants::planted!("old-term-settles");
        let share = self.shares.by_key.get_mut(&key);
        let share = share.filter(|share| is_same_leader && share.epoch == settlement.epoch);
        let log = partition.log_start..partition.next_offset;
        share.ok_or(Refusal::NotOwner(key.at))?.change(settlement.change, &log)?;
        self.shares.dirty.insert(key);
        Ok(())
    }
}
