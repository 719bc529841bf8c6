//! Finds the records that a fetch may get: unfinished, unclaimed, due, within the partition's
//! limit and, with order per key, first of their key. Never reads a record.

use std::collections::BTreeSet;
use std::ops::Range;

use tokio::time::Instant;
use waymark_node_base::mutants;
use waymark_node_state::share::{SharePartition, Unfinished, intersection};
use waymark_proto::ids::TopicPartition;

use super::calls::{AcquiredRange, ShareMember};
use super::locks::{Claim, Locks};
use super::pauses::{DeliveryPauses, Eligible};
use super::settings::GroupSettings;
use crate::logs::Watermarks;

/// All that a leader knows of a share partition at one moment.
#[derive(Debug)]
pub(super) struct ShareView<'a> {
    pub(super) at: TopicPartition,
    pub(super) locks: &'a mut Locks,
    pub(super) share: &'a SharePartition,
    pub(super) settings: &'a GroupSettings,
    pub(super) marks: Watermarks,
    pub(super) is_compacted: bool,
    pub(super) pauses: &'a DeliveryPauses,
    /// Whether the leadership is about to move.
    pub(super) is_paused: bool,
    /// Whether the node has reached its own limit of unfinished records.
    pub(super) is_node_full: bool,
}

/// The oldest available offsets. Only a read tells which of them have records.
#[derive(Debug, Default)]
pub(super) struct Available {
    pub(super) ranges: Vec<AcquiredRange>,
    count: i64,
    /// The offset at which the search ended because its key is not read yet.
    pub(super) unread_key: Option<i64>,
    /// Whether the search passed over a record that another member may get.
    pub(super) has_more_for_others: bool,
    /// Whether it passed over one that this member could get in isolation.
    pub(super) needs_isolation: bool,
}

/// Appends a range, and joins it with the last one if possible.
pub(super) fn push_range(ranges: &mut Vec<AcquiredRange>, next: AcquiredRange) {
    match ranges.last_mut() {
        Some(last)
            if last.offsets.end == next.offsets.start
                && last.delivery_count == next.delivery_count =>
        {
            last.offsets.end = next.offsets.end;
        }
        _ => ranges.push(next),
    }
}

impl ShareView<'_> {
    /// Returns the offset at which new records would exceed the limit. Each outcome moves the end
    /// of the state, so only unfinished records use up the room.
    pub(super) fn limit(&self) -> i64 {
        if mutants::planted!("locks-unbounded") {
            return i64::MAX;
        }
        let used = match mutants::planted!("slow-record-blocks") {
            true => self.share.end - self.share.start().offset,
            false => self.share.unfinished_count(),
        };
        let room = if self.is_node_full { 0 } else { self.settings.max_unfinished - used };
        self.share.end.saturating_add(room.max(0))
    }

    /// Returns the end of the records that the group can read.
    pub(super) fn log_end(&self) -> i64 {
        self.marks.end_for(self.settings.isolation)
    }

    /// Returns the first offset whose delay is not known to be over.
    pub(super) fn due_end(&self) -> i64 {
        if self.settings.delay.is_zero() {
            return i64::MAX;
        }
        self.locks.due.for_delay(self.settings.delay).end.max(self.share.end)
    }

    /// Returns when the record at [`Self::due_end`] is due, if that is known and still ahead.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.locks.due.for_delay(self.settings.delay).next_at.filter(|time| *time > Instant::now())
    }

    /// Returns the offsets that may have become due since the last search.
    pub(super) fn maybe_due(&self) -> Option<Range<i64>> {
        let offsets = self.due_end()..self.log_end();
        (!offsets.is_empty() && offsets.start < self.limit() && self.next_due().is_none())
            .then_some(offsets)
    }

    /// Returns whether the limit keeps back every record that could be appended.
    pub(super) fn is_at_limit(&self) -> bool {
        self.limit() <= self.log_end()
    }

    /// Returns the unfinished offsets of a range that the group can read, also those beyond the
    /// end of the state.
    pub(super) fn unfinished_in(
        &self,
        offsets: &Range<i64>,
    ) -> impl Iterator<Item = (Range<i64>, Unfinished)> + use<'_> {
        let readable = self.marks.log_start..self.log_end();
        let offsets = intersection(offsets, &readable);
        let stored = self.share.unfinished.overlapping(offsets.clone());
        stored
            .map(|(range, record)| (range.clone(), *record))
            .chain([(self.share.end..i64::MAX, Unfinished::default())])
            .map(move |(range, record)| (intersection(&range, &offsets), record))
            .filter(|(range, _)| !range.is_empty())
    }

    pub(super) fn eligible(&self, member: &ShareMember) -> Eligible {
        let is_chosen = self.locks.isolated.as_ref() == Some(&member.id);
        match self.pauses.eligible(member, self.at) {
            _ if self.is_paused => Eligible::Nothing,
            Eligible::Isolated if !is_chosen || self.locks.holds_any(&member.id) => {
                Eligible::Nothing
            }
            eligible => eligible,
        }
    }

    /// Returns whether a member without locks may get such a record.
    pub(super) fn has_available(&self, eligible: Eligible) -> bool {
        let found = self.search(eligible, false, &(0..i64::MAX), 1);
        !found.ranges.is_empty() || eligible == Eligible::Ordinary && found.unread_key.is_some()
    }

    /// Returns the first offsets of a range that a member may get, up to a number.
    pub(super) fn available(
        &self,
        member: &ShareMember,
        within: &Range<i64>,
        most: i64,
    ) -> Available {
        // A client that fetches ahead would otherwise lose two last attempts in one crash.
        let holds_last_attempt = self.locks.holds_last_attempt(member);
        match self.eligible(member) {
            Eligible::Nothing => Available { has_more_for_others: true, ..Available::default() },
            eligible => self.search(eligible, holds_last_attempt, within, most),
        }
    }

    fn search(
        &self,
        eligible: Eligible,
        holds_last_attempt: bool,
        within: &Range<i64>,
        most: i64,
    ) -> Available {
        let mut found = Available::default();
        let mut offer = |offsets: Range<i64>, record: Unfinished| {
            let offsets = intersection(&offsets, within);
            if offsets.is_empty() || record.given_up.is_some() {
                return true;
            }
            let delivery_count = record.failures.saturating_add(1);
            let needs_isolation = self.settings.is_isolated(delivery_count);
            for free in self.locks.claims.gaps(&offsets) {
                if needs_isolation != (eligible == Eligible::Isolated) {
                    found.needs_isolation |= needs_isolation;
                    found.has_more_for_others = true;
                } else if holds_last_attempt && self.settings.is_delivered_alone(delivery_count) {
                    found.has_more_for_others = true;
                } else if found.count < most {
                    let count = (free.end - free.start).min(most - found.count);
                    let offsets = free.start..free.start + count;
                    push_range(&mut found.ranges, AcquiredRange { offsets, delivery_count });
                    found.count += count;
                }
            }
            found.count < most
        };
        let end = self.limit().min(self.due_end()).min(within.end);
        if self.settings.orders_keys {
            found.unread_key = self.offer_first_of_each_key(end, offer);
        } else {
            self.unfinished_in(&(within.start..end))
                .all(|(offsets, record)| offer(offsets, record));
        }
        found
    }

    /// Offers records until `offer` wants no more. Returns the offset of an unread key, which
    /// could be that of any later record.
    fn offer_first_of_each_key(
        &self,
        end: i64,
        mut offer: impl FnMut(Range<i64>, Unfinished) -> bool,
    ) -> Option<i64> {
        let Locks { claims, keys, .. } = &*self.locks;
        // After a redrive, the record that a member works on may be a later one.
        let in_work =
            claims.iter().filter(|(_, claim)| matches!(claim, Claim::Reserved | Claim::Locked(_)));
        let in_work = in_work.flat_map(|(offsets, _)| keys.overlapping(offsets));
        let mut blocked: BTreeSet<u64> = in_work.filter_map(|(_, key)| *key).collect();
        for (offsets, record) in self.unfinished_in(&(0..end)) {
            let unread = keys.gaps(&offsets).next().map(|gap| gap.start);
            let known = offsets.start..unread.unwrap_or(offsets.end);
            for (run, key) in keys.overlapping(&known) {
                let run = intersection(run, &known);
                let offered = match key {
                    _ if record.failures > 0 && mutants::planted!("release-overtaken") => run,
                    None => run,
                    Some(key) if blocked.insert(*key) => run.start..run.start + 1,
                    Some(_) => continue,
                };
                if !offer(offered, record) {
                    return None;
                }
            }
            if unread.is_some() {
                return unread;
            }
        }
        None
    }

    /// Remembers the keys that a read of these offsets has found. The others have no order.
    pub(super) fn learn_keys(&mut self, offsets: &Range<i64>, keys: &[(i64, u64)]) {
        let unfinished: Vec<_> =
            self.unfinished_in(offsets).map(|(range, _)| (range, None)).collect();
        self.locks.keys.extend(unfinished);
        let keys = keys.iter().filter(|(offset, _)| !self.share.is_finished(*offset));
        self.locks.keys.extend(keys.map(|(offset, key)| (*offset..offset + 1, Some(*key))));
        self.locks.keys.remove(i64::MIN..self.marks.log_start);
    }

    /// Returns the parts of gaps that can be finished. A gap beyond the limit has to wait, because
    /// its entry would make all records before it unfinished, and due.
    pub(super) fn finishable(&self, gaps: &[Range<i64>]) -> Vec<Range<i64>> {
        let limit = self.limit().min(self.due_end());
        let reached = gaps.iter().take_while(|gap| gap.start <= limit);
        let mut free = Vec::new();
        for (offsets, record) in reached.flat_map(|gap| self.unfinished_in(gap)) {
            if record.given_up.is_none() {
                free.extend(self.locks.claims.gaps(&offsets));
            }
        }
        free
    }
}
