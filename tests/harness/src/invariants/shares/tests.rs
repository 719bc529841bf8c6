//! Constructed histories of a share group: wrong ones, and right ones that resemble them.

use std::collections::BTreeSet;
use std::time::Duration;

use crate::history::Event;
use crate::oracle::judge;
use crate::share_history::AcknowledgeKind::{self, Accept, Reject, Release};
use crate::share_history::{
    DrainedQueue, JobAcknowledgement, JobDelivery, JobLetter, LockedJob, QueueRules, QueuedJob,
    ShareEvent, ShareFact, ShareTotals,
};

const JOB: QueuedJob = QueuedJob { key: Some(1), value: 1 };
const PATIENT: QueueRules = QueueRules::PATIENT;
const NOTHING: [&str; 0] = [];

/// A history of partition 0, with an event every 10 ms.
#[derive(Clone)]
struct WrittenHistory {
    events: Vec<Event>,
    term: u64,
}

fn group(rules: QueueRules) -> WrittenHistory {
    let empty = WrittenHistory { events: Vec::new(), term: 1 };
    empty.then(ShareFact::Configured(rules)).then(ShareFact::Published { values: vec![JOB.value] })
}

impl WrittenHistory {
    fn now(&self) -> Duration {
        Duration::from_millis(10 * self.events.len() as u64)
    }

    fn then(mut self, fact: ShareFact) -> Self {
        self.events.push(ShareEvent { group: "g", at: self.now(), fact }.into());
        self
    }

    fn new_leader(self) -> Self {
        Self { term: self.term + 1, ..self }
    }

    fn gets(self, member: u64, offsets: &[i64], count: u16) -> Self {
        let sent = self.now() - Duration::from_millis(1);
        self.gets_since(sent, member, offsets, count)
    }

    fn gets_since(self, sent: Duration, member: u64, offsets: &[i64], count: u16) -> Self {
        let jobs = offsets.iter().map(|at| LockedJob { id: (0, *at), count, job: JOB }).collect();
        let terms = [(0, (self.term, 1))].into();
        self.then(ShareFact::Delivered(JobDelivery {
            member,
            sent,
            terms,
            has_session: false,
            jobs,
        }))
    }

    fn calls(self, fact: impl FnOnce(u64) -> ShareFact) -> Self {
        let call = self.events.len() as u64;
        self.then(fact(call))
    }

    fn says(self, member: u64, offset: i64, kind: AcknowledgeKind) -> Self {
        let jobs = vec![JobAcknowledgement { id: (0, offset), count: None, kind }];
        self.calls(|call| ShareFact::Acknowledging { call, member, jobs })
    }

    fn answered(self, is_confirmed: bool) -> Self {
        self.calls(|next| ShareFact::Answered { call: next - 1, is_confirmed })
    }

    fn settles(self, member: u64, offset: i64, kind: AcknowledgeKind) -> Self {
        self.says(member, offset, kind).answered(true)
    }

    fn drained(self, records: i64, letters: usize) -> Self {
        self.drained_with(records, letters, None)
    }

    fn drained_with(self, records: i64, letters: usize, totals: Option<ShareTotals>) -> Self {
        self.then(ShareFact::Drained(DrainedQueue {
            log_starts: [(0, 0)].into(),
            reached: [(0, records)].into(),
            retained: (0..records).map(|offset| ((0, offset), JOB)).collect(),
            letters: vec![JobLetter { id: (0, 0), count: 1, copy: Some(JOB) }; letters],
            totals: totals.into_iter().map(|totals| (0, totals)).collect(),
        }))
    }

    fn broken(self) -> Vec<&'static str> {
        let ids: BTreeSet<_> = judge(&self.events).iter().map(|violation| violation.id).collect();
        ids.into_iter().collect()
    }
}

#[test]
fn an_acceptance_with_an_unknown_outcome_may_hold_or_not() {
    let sent = || group(PATIENT).gets(1, &[0], 1).says(1, 0, Accept);
    assert_eq!(sent().drained(1, 0).broken(), NOTHING);
    assert_eq!(sent().gets(2, &[0], 1).broken(), NOTHING);
    assert_eq!(sent().answered(false).drained(1, 0).broken(), ["G12"]);
    assert_eq!(sent().answered(true).gets(2, &[0], 1).broken(), ["G12b"]);
}

#[test]
fn a_delayed_answer_of_an_earlier_leader_is_no_return() {
    let accepted = group(PATIENT).gets(1, &[0], 1).settles(1, 0, Accept);
    let earlier = WrittenHistory { term: 0, ..accepted };
    assert_eq!(earlier.gets_since(Duration::ZERO, 2, &[0], 1).broken(), NOTHING);
}

#[test]
fn a_lock_passes_on_with_a_new_leader_and_that_counts_nothing() {
    let held = || group(PATIENT).gets(1, &[0], 1);
    let passed = || held().new_leader().gets(2, &[0], 1);
    assert_eq!(passed().broken(), NOTHING);
    assert_eq!(held().gets(2, &[0], 1).broken(), ["G12c"]);
    assert_eq!(held().new_leader().gets(2, &[0], 2).broken(), ["G12c"]);
    assert_eq!(passed().settles(1, 0, Release).broken(), ["G12c"]);
    let with_a_lost_answer = passed().then(ShareFact::Interrupted { member: 1 });
    assert_eq!(with_a_lost_answer.settles(1, 0, Release).broken(), NOTHING);
}

#[test]
fn only_the_unlock_of_a_refused_call_may_free_a_record() {
    let refused = |kind| group(PATIENT).gets(1, &[0], 1).says(1, 0, kind).answered(false);
    assert_eq!(refused(AcknowledgeKind::Unlock).gets(2, &[0], 1).broken(), NOTHING);
    let without_lock =
        refused(AcknowledgeKind::Unlock).calls(|next| ShareFact::LockMissing { call: next - 2 });
    assert_eq!(without_lock.gets(2, &[0], 1).broken(), ["G12c"]);
    assert_eq!(refused(Release).gets(2, &[0], 1).broken(), ["G12c"]);
}

#[test]
fn a_retry_is_counted_waits_and_is_alone_if_it_is_the_last() {
    let released =
        |rules| group(rules).gets(1, &[0, 1], 1).settles(1, 0, Release).settles(1, 1, Release);
    assert_eq!(released(PATIENT).gets(2, &[0, 1], 2).broken(), NOTHING);
    assert_eq!(released(PATIENT).gets(2, &[0], 1).broken(), ["G12c"]);
    let waits = QueueRules { backoff: Duration::from_millis(500), ..PATIENT };
    for rules in [waits, QueueRules { delivery_limit: 2, ..PATIENT }] {
        assert_eq!(released(rules).gets(2, &[0, 1], 2).broken(), ["G12c"]);
    }
}

#[test]
fn two_unfinished_records_break_the_order_of_their_key_and_a_bound_of_one() {
    let broken = |rules| {
        let both = group(rules).gets(1, &[0], 1).gets(2, &[1], 1);
        both.settles(1, 0, Accept).settles(2, 1, Accept).drained(2, 0).broken()
    };
    assert_eq!(broken(PATIENT), NOTHING);
    assert_eq!(broken(QueueRules { is_ordered: true, ..PATIENT }), ["G12d"]);
    assert_eq!(broken(QueueRules { most_unfinished: 1, ..PATIENT }), ["G12g"]);
}

#[test]
fn a_delivered_record_that_is_not_committed_is_found() {
    assert_eq!(group(PATIENT).gets(1, &[0], 1).drained(0, 0).broken(), ["G12d"]);
}

#[test]
fn a_rejected_record_has_one_letter_and_must_end_again_after_a_redrive() {
    let rules = QueueRules { has_letters: true, ..PATIENT };
    let rejected = || group(rules).gets(1, &[0], 1).settles(1, 0, Reject);
    assert_eq!(rejected().drained(1, 0).broken(), ["G12", "G12e"]);
    assert_eq!(rejected().drained(1, 1).broken(), NOTHING);
    assert_eq!(rejected().drained(1, 2).broken(), ["G12e"]);
    let redriven =
        rejected().calls(|call| ShareFact::Redriving { call, id: (0, 0) }).answered(true);
    assert_eq!(redriven.clone().drained(1, 1).broken(), ["G12"]);
    assert_eq!(redriven.gets(2, &[0], 1).settles(2, 0, Reject).drained(1, 2).broken(), NOTHING);
}

#[test]
fn a_reset_delivers_everything_from_its_target_and_nothing_before() {
    let reset = |offset| {
        let accepted = group(PATIENT).gets(1, &[0], 1).settles(1, 0, Accept);
        accepted.calls(|call| ShareFact::Resetting { call, to: (0, offset) }).answered(true)
    };
    assert_eq!(reset(0).gets(1, &[0], 1).settles(1, 0, Accept).drained(1, 0).broken(), NOTHING);
    assert_eq!(reset(0).drained(1, 0).broken(), ["G12f"]);
    assert_eq!(reset(1).gets(1, &[0], 1).broken(), ["G12f"]);
}

#[test]
fn only_an_abandoned_last_attempt_is_repeated_and_that_once_and_alone() {
    let last = |delivery_limit: u16| {
        let begun = group(QueueRules { delivery_limit, has_true_timers: false, ..PATIENT });
        begun.gets(1, &[0], delivery_limit)
    };
    assert_eq!(last(2).gets(2, &[0], 3).broken(), NOTHING);
    assert_eq!(last(2).gets(2, &[0], 4).broken(), ["G12c"]);
    assert_eq!(last(2).gets(2, &[0, 1], 3).broken(), ["G12c"]);
    assert_eq!(last(2).settles(1, 0, Release).gets(2, &[0], 3).broken(), ["G12c"]);
    assert_eq!(last(1).gets(2, &[0], 2).broken(), ["G12c"]);
}

#[test]
fn a_lock_without_a_session_may_end_once_its_member_can_be_expelled() {
    let passed_after = |events: u32| {
        let wait = |history: WrittenHistory, _| history.then(ShareFact::Configured(PATIENT));
        (0..events).fold(group(PATIENT).gets(1, &[0], 1), wait).gets(2, &[0], 2).broken()
    };
    assert_eq!(passed_after(490), ["G12c"]);
    assert_eq!(passed_after(500), NOTHING);
}

#[test]
fn a_delay_must_be_kept_if_the_clocks_are_true() {
    let broken = |delay_ms, has_true_ages| {
        let delay = Duration::from_millis(delay_ms);
        group(QueueRules { delay, has_true_ages, ..PATIENT }).gets(1, &[0], 1).broken()
    };
    assert_eq!(broken(10, true), NOTHING);
    assert_eq!(broken(100, true), ["G12c"]);
    assert_eq!(broken(100, false), NOTHING);
}

#[test]
fn a_record_that_an_operator_has_given_up_has_one_letter_and_never_returns() {
    let rules = QueueRules { has_letters: true, ..PATIENT };
    let asked = || group(rules).calls(|call| ShareFact::GivingUp { call, id: (0, 0) });
    assert_eq!(asked().drained(1, 1).broken(), NOTHING);
    assert_eq!(asked().gets(1, &[0], 1).broken(), NOTHING);
    assert_eq!(asked().answered(false).drained(1, 1).broken(), ["G12e"]);
    assert_eq!(asked().answered(true).drained(1, 0).broken(), ["G12", "G12e"]);
    assert_eq!(asked().answered(true).gets(1, &[0], 1).broken(), ["G12b"]);
}

#[test]
fn the_totals_have_each_confirmed_outcome_since_the_last_reset() {
    let broken = |history: &WrittenHistory, [accepted, retried, given_up]: [i64; 3]| {
        let totals = ShareTotals { accepted, retried, given_up };
        history.clone().drained_with(1, 0, Some(totals)).broken()
    };
    let retried = group(PATIENT).gets(1, &[0], 1).settles(1, 0, Release).gets(1, &[0], 2);
    let accepted = retried.settles(1, 0, Accept);
    assert_eq!(broken(&accepted, [1, 1, 0]), NOTHING);
    for wrong in [[0, 1, 0], [2, 1, 0], [1, 0, 0], [1, 1, 1]] {
        assert_eq!(broken(&accepted, wrong), ["G12h"]);
    }
    let reset = accepted.calls(|call| ShareFact::Resetting { call, to: (0, 1) }).answered(true);
    assert_eq!(broken(&reset, [0, 0, 0]), NOTHING);
}
