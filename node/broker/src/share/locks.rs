//! Why unfinished records of a share partition are not available now: who holds them, and until
//! when. It lies over the replicated state and repeats none of it, so the two cannot disagree.

use std::ops::Range;

use rangemap::RangeMap;
use tokio::time::Instant;
use waymark_node_base::mutants;
use waymark_node_consensus::ShareCounts;
use waymark_node_state::share::{
    GiveUpCause, RangeOutcome, SharePartition, Unfinished, intersection,
};
use waymark_proto::failure::{Failure, FailureCode};

use super::calls::{AcknowledgeKind, AcknowledgedRange, AcquiredRange, ShareMember};
use super::settings::GroupSettings;
use crate::refusal::failure;

/// What keeps a record from other fetches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Claim {
    /// A fetch has read it, and waits for a quorum to confirm the leader.
    Reserved,
    Locked(RecordLock),
    /// Its outcome is on its way into the log.
    Settling,
    /// Its back-off lasts until then.
    Waiting(Instant),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct RecordLock {
    holder: ShareMember,
    until: Instant,
    delivery_count: u16,
    /// Decided with the lock, so that a lowered limit gives up no records that came together.
    is_last_attempt: bool,
}

impl RecordLock {
    /// Returns what becomes of the record when this delivery fails.
    fn failed(&self, is_rejected: bool, settings: &GroupSettings) -> Option<Unfinished> {
        let at_limit = self.is_last_attempt.then_some(GiveUpCause::DeliveryLimit);
        let given_up = is_rejected.then_some(GiveUpCause::Rejected).or(at_limit);
        let stays = given_up.is_none() || settings.dead_letter_topic.is_some();
        stays.then_some(Unfinished { failures: self.delivery_count, given_up })
    }
}

/// What one leader knows of one epoch of a share partition, beyond its state.
#[derive(Debug, Default)]
pub(super) struct Locks {
    pub(super) epoch: i64,
    pub(super) claims: RangeMap<i64, Claim>,
    /// With order per key, the hashes of the unfinished keys that were read. A collision only
    /// delays a record.
    pub(super) keys: RangeMap<i64, Option<u64>>,
    /// No lock and no back-off ends before this.
    pub(super) next_timer: Option<Instant>,
}

pub(super) fn no_lock(offset: i64) -> Failure {
    let why = format!(
        "the member holds no lock on offset {offset}: it was acknowledged, has expired, or ended with a change of leader or a reset"
    );
    failure(FailureCode::NotOwner, why)
}

impl Locks {
    /// No time is stored, so each back-off starts again.
    pub(super) fn new(share: &SharePartition, settings: &GroupSettings) -> Self {
        let mut locks = Self { epoch: share.epoch, ..Self::default() };
        for (offsets, record) in share.unfinished.iter() {
            locks.back_off(offsets.clone(), *record, settings);
            if mutants::planted!("new-leader-forgets-keys") {
                locks.keys.insert(offsets.clone(), None);
            }
        }
        locks
    }

    fn claim_until(&mut self, offsets: Range<i64>, claim: Claim, until: Instant) {
        self.claims.insert(offsets, claim);
        self.next_timer = Some(self.next_timer.map_or(until, |next| next.min(until)));
    }

    fn back_off(&mut self, offsets: Range<i64>, record: Unfinished, settings: &GroupSettings) {
        let wait = settings.backoff_after(record.failures);
        if record.given_up.is_none() && !wait.is_zero() {
            let until = Instant::now() + wait;
            self.claim_until(offsets, Claim::Waiting(until), until);
        }
    }

    /// Gives reserved records to a member.
    pub(super) fn lock(
        &mut self,
        ranges: &[AcquiredRange],
        holder: &ShareMember,
        settings: &GroupSettings,
    ) {
        let until = Instant::now() + settings.lock_duration;
        for AcquiredRange { offsets, delivery_count } in ranges.iter().cloned() {
            let is_last_attempt = delivery_count >= settings.delivery_limit;
            let lock =
                RecordLock { holder: holder.clone(), until, delivery_count, is_last_attempt };
            self.claim_until(offsets, Claim::Locked(lock), until);
        }
    }

    fn locked(&self) -> impl Iterator<Item = (&Range<i64>, &RecordLock)> {
        self.claims.iter().filter_map(|(offsets, claim)| match claim {
            Claim::Locked(lock) => Some((offsets, lock)),
            _ => None,
        })
    }

    pub(super) fn holds_last_attempt(&self, member: &ShareMember) -> bool {
        self.locked().any(|(_, lock)| lock.is_last_attempt && lock.holder.id == member.id)
    }

    /// Returns the locks that an acknowledgement names, if the member holds them all.
    fn held(
        &self,
        member: &ShareMember,
        range: &AcknowledgedRange,
    ) -> Result<Vec<(Range<i64>, RecordLock)>, Failure> {
        if let Some(unclaimed) = self.claims.gaps(&range.offsets).next() {
            return Err(no_lock(unclaimed.start));
        }
        let is_meant = |lock: &RecordLock| {
            let is_same_delivery =
                range.delivery_count.is_none_or(|count| count == lock.delivery_count);
            lock.holder.id == member.id && is_same_delivery
                || mutants::planted!("late-ack-accepted")
        };
        let held = self.claims.overlapping(&range.offsets).map(|(offsets, claim)| {
            let offsets = intersection(offsets, &range.offsets);
            match claim {
                Claim::Locked(lock) if is_meant(lock) => Ok((offsets, lock.clone())),
                _ => Err(no_lock(offsets.start)),
            }
        });
        held.collect()
    }

    /// Takes all acknowledgements or none, and returns the outcomes to write.
    pub(super) fn acknowledge(
        &mut self,
        member: &ShareMember,
        ranges: &[AcknowledgedRange],
        settings: &GroupSettings,
    ) -> Result<Vec<RangeOutcome>, Failure> {
        let mut held = Vec::new();
        for range in ranges {
            if range.kind == AcknowledgeKind::Renew && !settings.allows_renewal {
                let why = "the group renews no locks: set share.renew.acknowledge.enable=true";
                return Err(failure(FailureCode::PolicyViolation, why));
            }
            held.extend(self.held(member, range)?.into_iter().map(|lock| (range.kind, lock)));
        }
        let until = Instant::now() + settings.lock_duration;
        let mut outcomes = Vec::new();
        for (kind, (offsets, lock)) in held {
            match kind {
                AcknowledgeKind::Accept => outcomes.push((offsets, None)),
                AcknowledgeKind::Release => outcomes.push((offsets, lock.failed(false, settings))),
                AcknowledgeKind::Reject => outcomes.push((offsets, lock.failed(true, settings))),
                AcknowledgeKind::Unlock => self.claims.remove(offsets),
                AcknowledgeKind::Renew => {
                    let renewed = RecordLock { until, holder: member.clone(), ..lock };
                    self.claim_until(offsets, Claim::Locked(renewed), until);
                }
            }
        }
        Ok(outcomes)
    }

    /// Returns the outcomes of the locks that a session holds at its end.
    pub(super) fn end_session(
        &self,
        member: &ShareMember,
        settings: &GroupSettings,
    ) -> Vec<RangeOutcome> {
        let held = self.locked().filter(|(_, lock)| lock.holder == *member);
        held.map(|(offsets, lock)| (offsets.clone(), lock.failed(false, settings))).collect()
    }

    /// Ends the back-offs that are over, and returns the outcomes of expired locks.
    pub(super) fn expire(&mut self, now: Instant, settings: &GroupSettings) -> Vec<RangeOutcome> {
        let mut outcomes = Vec::new();
        let mut waited = Vec::new();
        self.next_timer = None;
        for (offsets, claim) in self.claims.iter() {
            match claim {
                Claim::Locked(RecordLock { until, .. }) | Claim::Waiting(until) if *until > now => {
                    self.next_timer = Some(self.next_timer.map_or(*until, |next| next.min(*until)));
                }
                Claim::Locked(lock) => {
                    outcomes.push((offsets.clone(), lock.failed(false, settings)))
                }
                Claim::Waiting(_) => waited.push(offsets.clone()),
                Claim::Reserved | Claim::Settling => {}
            }
        }
        waited.into_iter().for_each(|offsets| self.claims.remove(offsets));
        outcomes
    }

    /// Keeps records unavailable until it is known whether their outcomes are stored.
    pub(super) fn begin_settling(&mut self, outcomes: &[RangeOutcome]) {
        for (offsets, _) in outcomes {
            match mutants::planted!("settling-is-available") {
                true => self.claims.remove(offsets.clone()),
                false => self.claims.insert(offsets.clone(), Claim::Settling),
            }
        }
    }

    /// Lets the state speak for these records again.
    pub(super) fn end_settling(&mut self, outcomes: Vec<RangeOutcome>, settings: &GroupSettings) {
        for (offsets, outcome) in outcomes {
            self.claims.remove(offsets.clone());
            match outcome {
                Some(record) => self.back_off(offsets, record, settings),
                None => self.keys.remove(offsets),
            }
        }
    }

    /// Returns how far locks reach beyond the end of the state.
    pub(super) fn locked_beyond(&self, end: i64) -> i64 {
        let mut newest_first = self.claims.iter().rev();
        let last = newest_first.find(|(_, claim)| **claim != Claim::Settling);
        last.map_or(0, |(offsets, _)| (offsets.end - end).max(0))
    }

    /// Counts the locked and the waiting records.
    pub(super) fn counts(&self) -> ShareCounts {
        let mut counts = ShareCounts::default();
        for (offsets, claim) in self.claims.iter() {
            match claim {
                Claim::Locked(_) => counts.locked += offsets.end - offsets.start,
                Claim::Waiting(_) => counts.waiting += offsets.end - offsets.start,
                Claim::Reserved | Claim::Settling => {}
            }
        }
        counts
    }
}
