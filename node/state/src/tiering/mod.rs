//! The part of a partition's log that lies in the bucket. An offset lives in one tier, and one
//! entry moves it (S36). Never names an object that a leader has not read back, and deletes none.

mod command;
#[cfg(test)]
mod tests;

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use rangemap::RangeSet;
use waymark_node_base::mutants;

pub use self::command::{
    BucketClaim, Bundle, LocalRetention, TieringEntry, TieringSettings, TieringStep, UploadId,
};
use super::partition::Partition;
use super::reply::Refusal;
use super::transactions::PartitionTransactions;

/// The most separate ranges of damage that a partition's row holds.
const MOST_DAMAGED_RANGES: usize = 64;

/// The bundles of one partition.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemoteLog {
    /// Counts what outdates an upload: changes of bundles, segments and settings, and fences.
    pub revision: u64,
    /// No segment holds a lower offset.
    pub(crate) local_start: i64,
    /// A new bundle's generation is this plus the index of its entry. Each move raises it above
    /// the generations that the source has given out.
    pub(crate) generation_base: u64,
    /// Oldest first, without gaps, from the log start to `local_start`.
    pub(crate) bundles: VecDeque<Bundle>,
    /// The offsets of the bundles that a leader could not read.
    pub(crate) damaged: RangeSet<i64>,
    /// Ranges in which repairs have given records up. An earlier backup may have their last copy.
    pub(crate) given_up: RangeSet<i64>,
    /// The base offsets of the bundles whose rows have changed since the last drain.
    pub(crate) dirty: BTreeSet<i64>,
}

fn invalid(why: &str) -> Refusal {
    Refusal::Invalid(why.to_owned())
}

impl RemoteLog {
    /// Returns the bundles, oldest first.
    #[must_use]
    pub fn bundles(&self) -> &VecDeque<Bundle> {
        &self.bundles
    }

    /// Returns the bundle that holds an offset.
    #[must_use]
    pub fn holding(&self, offset: i64) -> Option<&Bundle> {
        let position = self.bundles.partition_point(|bundle| bundle.next_offset <= offset);
        self.bundles.get(position).filter(|bundle| bundle.base_offset <= offset)
    }

    /// Returns the offsets that a leader could not read. They may lie below the log start.
    #[must_use]
    pub fn damaged(&self) -> &RangeSet<i64> {
        &self.damaged
    }

    /// Returns whether [`TieringStep::MarkDamage`] would change what is known of these offsets.
    #[must_use]
    pub fn takes_mark(&self, generation: u64, offsets: &Range<i64>, is_damaged: bool) -> bool {
        let is_current = self.holding(offsets.start).is_some_and(|bundle| {
            bundle.generation == generation && offsets.end <= bundle.next_offset
        });
        is_current && !offsets.is_empty() && {
            let marked = self.marked(offsets.clone(), is_damaged);
            marked != self.damaged && marked.len() <= MOST_DAMAGED_RANGES.max(self.damaged.len())
        }
    }

    fn marked(&self, offsets: Range<i64>, is_damaged: bool) -> RangeSet<i64> {
        let mut marked = self.damaged.clone();
        match is_damaged {
            true => marked.insert(offsets),
            false => marked.remove(offsets),
        }
        marked
    }

    fn give_up(&mut self, mut lost: Range<i64>) {
        if lost.is_empty() {
            return;
        }
        // A range that is too wide only makes a backup more careful.
        if self.given_up.len() >= MOST_DAMAGED_RANGES
            && let Some(last) = self.given_up.last()
        {
            lost = lost.start.min(last.start)..lost.end.max(last.end);
        }
        self.given_up.insert(lost);
    }

    /// Forgets the damage of bundles that leave the log.
    fn forget_damage(&mut self, positions: Range<usize>) {
        for bundle in self.bundles.range(positions).filter(|bundle| !bundle.offsets().is_empty()) {
            self.damaged.remove(bundle.offsets());
        }
    }

    /// Returns the size of all bundles.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.bundles.iter().fold(0, |sum, bundle| sum.saturating_add(bundle.bytes))
    }

    /// Outdates every upload that has begun.
    pub(super) fn revise(&mut self) {
        self.revision = self.revision.wrapping_add(1);
    }

    /// Drops the bundles that end at or below a new log start.
    pub(super) fn expire_below(&mut self, log_start: i64) {
        self.given_up.remove(i64::MIN..log_start.max(0));
        let expired = self.bundles.partition_point(|bundle| bundle.next_offset <= log_start);
        if expired > 0 {
            self.forget_damage(0..expired);
            self.remove(0..expired);
            self.revise();
        }
    }

    fn check_revision(&self, seen: u64) -> Result<(), Refusal> {
        let is_current = seen == self.revision || mutants::planted!("stale-offload");
        if is_current { Ok(()) } else { Err(Refusal::Outdated) }
    }

    fn remove(&mut self, positions: Range<usize>) {
        self.dirty.extend(self.bundles.drain(positions).map(|bundle| bundle.base_offset));
    }

    fn replace(&mut self, positions: Range<usize>, bundle: Bundle) {
        self.remove(positions.clone());
        self.bundles.insert(positions.start, bundle);
        self.dirty.insert(bundle.base_offset);
        self.revise();
    }

    /// Adds a bundle that continues the last one, extends it, or else covers the log start.
    fn add(&mut self, bundle: Bundle, log_start: i64) -> Result<(), Refusal> {
        let count = self.bundles.len();
        if bundle.next_offset <= self.local_start.max(log_start) {
            return Err(Refusal::Outdated);
        }
        match self.bundles.back().copied() {
            Some(last) if last.base_offset == bundle.base_offset => {
                self.replace(count - 1..count, Bundle { generation: last.generation, ..bundle });
            }
            Some(last) if last.next_offset == bundle.base_offset => {
                self.replace(count..count, bundle);
            }
            None if (0..=log_start).contains(&bundle.base_offset) => self.replace(0..0, bundle),
            _ => return Err(invalid("the bundle does not continue the remote log")),
        }
        self.local_start = bundle.next_offset;
        Ok(())
    }

    /// Returns the positions of the bundles that have exactly the offsets of `bundle`.
    fn covered_by(&self, bundle: &Bundle) -> Option<Range<usize>> {
        let first = self.bundles.binary_search_by_key(&bundle.base_offset, |old| old.base_offset);
        let last = self.bundles.binary_search_by_key(&bundle.next_offset, |old| old.next_offset);
        Some(first.ok()?..last.ok()? + 1).filter(|positions| !positions.is_empty())
    }
}

impl Partition {
    /// Returns the first offset that segments hold.
    pub(super) fn local_start(&self) -> i64 {
        self.remote.as_ref().map_or(0, |remote| remote.local_start).max(self.log_start)
    }

    /// Follows new settings. A topic that is no longer tiered loses its offloaded records.
    pub(super) fn follow_tiering(&mut self) {
        match &mut self.remote {
            Some(remote) => remote.revise(),
            None => self.remote = self.settings.tiering.map(|_| Box::default()),
        }
        if self.settings.tiering.is_none() {
            self.raise_log_start(self.local_start());
        }
    }

    fn follow_repair(&mut self, lost_tail: Option<Range<i64>>) {
        // A running pass must not remove a key's value for a newer one that is lost now.
        if let Some(compaction) = &mut self.compaction {
            compaction.revise();
        }
        let Some(lost_tail) = lost_tail else { return };
        // Reads hide markers only in a partition with transactions.
        let first = PartitionTransactions { committed_end: self.next_offset, ..Default::default() };
        let transactions = self.transactions.get_or_insert_with(|| Box::new(first));
        // Otherwise a group that has read all records would keep a lag.
        if lost_tail.contains(&(transactions.committed_end - 1)) {
            transactions.committed_end = lost_tail.start.max(0);
        }
    }

    /// Applies the step of the entry at `index`. A refused step changes nothing.
    pub(super) fn change_tiers(&mut self, step: &TieringStep, index: u64) -> Result<(), Refusal> {
        let (log_start, sealed_end) = (self.log_start, self.sealed_end());
        let remote = self.remote.as_mut().ok_or(Refusal::Outdated)?;
        let generation = remote.generation_base.saturating_add(index);
        match *step {
            TieringStep::Fence => remote.revise(),
            _ if self.settings.tiering.is_none() => return Err(Refusal::Outdated),
            TieringStep::SealSegment { below } if sealed_end < below => self.segment.bytes = 0,
            TieringStep::SealSegment { .. } => {}
            TieringStep::Offload { revision, bundle } => {
                remote.check_revision(revision)?;
                if bundle.next_offset > sealed_end {
                    return Err(invalid("only sealed segments can be offloaded"));
                }
                remote.add(Bundle { generation, ..bundle }, log_start)?;
                // A rewrite would bring these offsets back to the disks.
                if let Some(compaction) = &mut self.compaction
                    && !mutants::planted!("offload-keeps-rewrite")
                {
                    compaction.revise();
                }
            }
            TieringStep::ReplaceBundles { revision, compaction_revision, bundle } => {
                remote.check_revision(revision)?;
                let compaction = self.compaction.as_mut().ok_or(Refusal::Outdated)?;
                compaction.check_revision(compaction_revision)?;
                let replaced = remote.covered_by(&bundle).ok_or(Refusal::Outdated)?;
                remote.forget_damage(replaced.clone());
                remote.replace(replaced, Bundle { generation, ..bundle });
                compaction.revise();
                // A pass goes upward, and leaves no aborted record behind it.
                if let Some(transactions) = &mut self.transactions {
                    transactions.forget_below(bundle.next_offset);
                }
            }
            TieringStep::MarkDamage { generation, base_offset, next_offset, is_damaged } => {
                if !remote.takes_mark(generation, &(base_offset..next_offset), is_damaged) {
                    return Err(Refusal::Outdated);
                }
                remote.damaged = remote.marked(base_offset..next_offset, is_damaged);
            }
            TieringStep::RepairBundle { revision, bundle, records_end, ref lost } => {
                remote.check_revision(revision)?;
                let replaced = remote.covered_by(&bundle).ok_or(Refusal::Outdated)?;
                remote.forget_damage(replaced.clone());
                remote.replace(replaced, Bundle { generation, ..bundle });
                lost.iter().for_each(|gap| remote.give_up(gap.clone()));
                self.follow_repair(records_end.map(|end| end..bundle.next_offset));
            }
        }
        Ok(())
    }
}
