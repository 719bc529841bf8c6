//! Gives the judge of the share groups histories that break each check, and close ones that do not.

use super::history::RequestedOutcome::{self, Accept, Reject, Release};
use super::history::{LetterOfRecord, PolledDelivery, ShareGroupHistory};
use super::judge::judge_shares;
use super::workload::DELIVERY_LIMIT;
use crate::kafka::history::{KafkaHistory, NamedPartition, PolledRecord, SendOutcome, SentRecord};
use crate::kafka::workloads::INPUTS;

const PARTITION: NamedPartition = NamedPartition { topic: INPUTS, index: 0 };
const ACCEPTED: u64 = 0;
const REJECTED: u64 = 1;
const ABORTED: u64 = 2;
const TESTED: u64 = 3;
const LATE: u64 = 4;

fn input(value: u64) -> PolledRecord {
    PolledRecord { partition: PARTITION, offset: value, value }
}

/// Returns a delivery to a client that was opened before all else.
fn confirmed(outcome: RequestedOutcome, polled: u64, confirmed: u64) -> PolledDelivery {
    PolledDelivery { confirmed: Some(confirmed), ..unconfirmed(outcome, polled) }
}

fn unconfirmed(outcome: RequestedOutcome, polled: u64) -> PolledDelivery {
    let outcome = Some(outcome);
    let record = input(TESTED);
    PolledDelivery { worker: "worker".into(), record, opened: 0, polled, outcome, confirmed: None }
}

/// Returns the broken promises of a group that has finished all inputs but [`TESTED`], and is then
/// changed.
fn broken_by(change: impl FnOnce(&mut ShareGroupHistory)) -> String {
    let mut group = ShareGroupHistory::default();
    group.deliveries.extend([
        PolledDelivery { record: input(ACCEPTED), ..confirmed(Release, 1, 2) },
        PolledDelivery { record: input(REJECTED), ..confirmed(Reject, 1, 2) },
        PolledDelivery { record: input(ACCEPTED), ..confirmed(Accept, 3, 4) },
    ]);
    group.letters.push(LetterOfRecord { original: input(REJECTED), delivery_count: 1 });
    change(&mut group);
    let sent = |_| SentRecord {
        producer: "producer".into(),
        partition: PARTITION,
        transaction: None,
        source: None,
        outcome: SendOutcome::Unknown,
    };
    let history = KafkaHistory {
        sent: (0..=LATE).map(sent).collect(),
        share_groups: [("group".into(), group)].into(),
        last_read: [ACCEPTED, REJECTED, TESTED].map(input).into(),
        ..KafkaHistory::default()
    };
    judge_shares(&history).iter().map(|violation| violation.id).collect::<Vec<_>>().join(" ")
}

/// Adds these deliveries, and letters of [`TESTED`] with these delivery counts.
fn verdict(deliveries: &[PolledDelivery], letters: &[u32]) -> String {
    let letter = |count: &u32| LetterOfRecord { original: input(TESTED), delivery_count: *count };
    broken_by(|group| {
        group.deliveries.extend_from_slice(deliveries);
        group.letters.extend(letters.iter().map(letter));
    })
}

#[test]
fn every_input_must_end_accepted_or_as_a_letter() {
    assert_eq!(verdict(&[confirmed(Accept, 1, 2)], &[]), "");
    assert_eq!(verdict(&[], &[DELIVERY_LIMIT]), "");
    assert_eq!(verdict(&[], &[]), "G12");
    assert_eq!(verdict(&[confirmed(Release, 1, 2)], &[]), "G12");
    assert_eq!(verdict(&[unconfirmed(Reject, 1)], &[]), "G12");
    assert_eq!(verdict(&[PolledDelivery { outcome: None, ..unconfirmed(Accept, 1) }], &[]), "G12");
}

#[test]
fn an_unconfirmed_acknowledgement_may_have_any_outcome() {
    assert_eq!(verdict(&[unconfirmed(Accept, 1)], &[]), "");
    assert_eq!(verdict(&[unconfirmed(Accept, 1)], &[DELIVERY_LIMIT]), "");
    assert_eq!(verdict(&[unconfirmed(Accept, 1), confirmed(Accept, 2, 3)], &[]), "");
    assert_eq!(verdict(&[unconfirmed(Reject, 1)], &[1]), "");
}

#[test]
fn only_a_client_that_may_have_prefetched_a_finished_record_may_return_it() {
    let later = |opened| PolledDelivery { opened, ..unconfirmed(Accept, 5) };
    assert_eq!(verdict(&[confirmed(Accept, 1, 3), later(2)], &[]), "");
    assert_eq!(verdict(&[confirmed(Accept, 1, 3), later(4)], &[]), "G12b");
    assert_eq!(verdict(&[confirmed(Reject, 1, 3), later(4)], &[1]), "G12b");
    assert_eq!(verdict(&[confirmed(Release, 1, 3), later(4)], &[]), "");
}

#[test]
fn a_release_may_be_confirmed_late_but_not_begin_after_the_record_is_finished() {
    assert_eq!(verdict(&[confirmed(Release, 1, 4), confirmed(Accept, 2, 3)], &[]), "");
    assert_eq!(verdict(&[confirmed(Accept, 1, 2), confirmed(Release, 3, 4)], &[]), "G12b");
}

#[test]
fn only_one_poll_may_finish_a_record() {
    assert_eq!(verdict(&[confirmed(Accept, 1, 4), confirmed(Accept, 2, 3)], &[]), "G12b");
    assert_eq!(verdict(&[confirmed(Accept, 1, 2), confirmed(Accept, 1, 2)], &[]), "");
}

#[test]
fn a_record_that_is_given_up_has_one_letter_and_any_other_has_none() {
    assert_eq!(verdict(&[confirmed(Reject, 1, 2)], &[1]), "");
    assert_eq!(verdict(&[confirmed(Reject, 1, 2)], &[1, 1]), "G12e");
    assert_eq!(verdict(&[unconfirmed(Accept, 1), confirmed(Reject, 2, 3)], &[]), "G12e");
    assert_eq!(verdict(&[confirmed(Accept, 1, 2)], &[DELIVERY_LIMIT]), "G12e");
    assert_eq!(verdict(&[confirmed(Release, 1, 2)], &[DELIVERY_LIMIT - 1]), "G12e");
    assert_eq!(verdict(&[confirmed(Release, 1, 2)], &[DELIVERY_LIMIT + 1]), "");
    assert_eq!(verdict(&[confirmed(Release, 1, 2)], &[DELIVERY_LIMIT + 2]), "G12e");
}

#[test]
fn a_delivery_or_a_letter_must_be_of_the_last_read_or_have_arrived_after_it() {
    let changed = PolledRecord { value: 99, ..input(TESTED) };
    let cases = [(input(ABORTED), "G2"), (changed, "G2"), (input(99), "G2"), (input(LATE), "")];
    for (record, expected) in cases {
        let delivery = PolledDelivery { record, ..confirmed(Release, 1, 2) };
        assert_eq!(verdict(&[delivery], &[DELIVERY_LIMIT]), expected, "{record}");
        let letter = |original| LetterOfRecord { original, delivery_count: DELIVERY_LIMIT };
        let letters = [input(TESTED), record].map(letter);
        assert_eq!(broken_by(|group| group.letters.extend(letters)), expected, "{record}");
    }
}

#[test]
fn a_library_must_confirm_every_kind_of_outcome() {
    for index in 0..RequestedOutcome::ALL.len() {
        let without_one = |group: &mut ShareGroupHistory| {
            group.deliveries[index].confirmed = None;
            group.deliveries.push(unconfirmed(Accept, 5));
        };
        assert_eq!(broken_by(without_one), "G1c");
    }
}

#[test]
fn the_totals_count_each_input_once_and_a_late_one_perhaps() {
    for (accepted, given_up, expected) in
        [(2, 1, ""), (3, 1, ""), (1, 1, "G12h"), (4, 1, "G12h"), (2, 0, "G12h")]
    {
        let broken = broken_by(|group| {
            let late = PolledDelivery { record: input(LATE), ..unconfirmed(Accept, 1) };
            group.deliveries.extend([unconfirmed(Accept, 1), late]);
            let outcomes = group.outcomes.get_or_insert_default();
            outcomes.accepted = accepted;
            outcomes.given_up = given_up;
        });
        assert_eq!(broken, expected);
    }
}
