//! Judges the share groups by what their members were told, and by their dead letters.

use std::collections::{BTreeMap, BTreeSet};

use waymark_harness::oracle::Violation;

use super::history::{LetterOfRecord, PolledDelivery, RequestedOutcome, ShareGroupHistory};
use super::workload::DELIVERY_LIMIT;
use crate::kafka::history::{KafkaHistory, PolledRecord};
use crate::kafka::judge::violation;
use crate::kafka::workloads::INPUTS;

/// Describes how a record breaks one promise.
type RecordCheck = fn(&RecordInGroup<'_>) -> Option<String>;

const CHECKS: [(&str, RecordCheck); 4] = [
    ("G2", is_an_input),
    ("G12", ends_accepted_or_as_a_letter),
    ("G12b", never_returns),
    ("G12e", has_one_letter_only_if_given_up),
];

/// All that one group has done with one record.
#[derive(Default)]
struct RecordInGroup<'a> {
    is_in_last_read: bool,
    deliveries: Vec<&'a PolledDelivery>,
    letters: Vec<&'a LetterOfRecord>,
}

/// Returns one violation for each promise that a group breaks.
pub(in crate::kafka) fn judge_shares(history: &KafkaHistory) -> Vec<Violation> {
    let mut violations = Vec::new();
    for (name, group) in &history.share_groups {
        let records = by_record(history, group);
        for (id, check) in CHECKS {
            let case = |(record, fate)| Some(format!("in {name}, {record} {}", check(fate)?));
            violations.extend(violation(id, &records.iter().filter_map(case).collect::<Vec<_>>()));
        }
        if let Some(wrong) = wrong_totals(group, &records) {
            violations.push(Violation { id: "G12h", evidence: format!("{name} {wrong}") });
        }
        // A library that confirms nothing would pass all other checks.
        if RequestedOutcome::ALL.iter().any(|outcome| group.count_confirmed(*outcome) == 0) {
            let evidence = format!("{name} has not confirmed every kind of outcome: {group}");
            violations.push(Violation { id: "G1c", evidence });
        }
    }
    violations
}

/// Each input counts once. One that arrived after the last read may have ended or not.
fn wrong_totals(
    group: &ShareGroupHistory,
    records: &BTreeMap<PolledRecord, RecordInGroup<'_>>,
) -> Option<String> {
    let outcomes = group.outcomes?;
    let polled = group.deliveries.iter().map(|delivery| delivery.record);
    let seen = polled.chain(group.letters.iter().map(|letter| letter.original));
    let late: BTreeSet<_> = seen.filter(|record| !records.contains_key(record)).collect();
    let given_up = records.values().filter(|record| !record.letters.is_empty()).count();
    let accepted = records.len() - given_up;
    let fits = |total: i64, least: usize| {
        usize::try_from(total).is_ok_and(|total| (least..=least + late.len()).contains(&total))
    };
    let agree = fits(outcomes.accepted, accepted) && fits(outcomes.given_up, given_up);
    (!agree).then(|| format!("counts {outcomes:?} for {accepted} accepted and {given_up} letters"))
}

fn by_record<'a>(
    history: &KafkaHistory,
    group: &'a ShareGroupHistory,
) -> BTreeMap<PolledRecord, RecordInGroup<'a>> {
    let mut records = BTreeMap::<_, RecordInGroup<'_>>::new();
    for input in history.last_read.iter().filter(|record| record.partition.topic == INPUTS) {
        records.entry(*input).or_default().is_in_last_read = true;
    }
    for delivery in &group.deliveries {
        records.entry(delivery.record).or_default().deliveries.push(delivery);
    }
    for letter in &group.letters {
        records.entry(letter.original).or_default().letters.push(letter);
    }
    // The groups outlive the last read, and a send that has failed may arrive even later.
    let last_offsets = history.last_input_offsets();
    let is_late = |record: &PolledRecord| {
        last_offsets.get(&record.partition.index).is_some_and(|last| record.offset > *last)
            && history.record(record.value).is_some_and(|sent| sent.partition == record.partition)
    };
    records.retain(|record, _| !is_late(record));
    records
}

impl RecordInGroup<'_> {
    fn was_requested(&self, outcome: RequestedOutcome) -> bool {
        self.deliveries.iter().any(|delivery| delivery.outcome == Some(outcome))
    }

    fn was_confirmed(&self, outcome: RequestedOutcome) -> bool {
        self.deliveries.iter().any(|delivery| delivery.is_confirmed_as(outcome))
    }
}

fn is_an_input(record: &RecordInGroup<'_>) -> Option<String> {
    (!record.is_in_last_read).then(|| "appears, and the last read lacks it".to_owned())
}

fn ends_accepted_or_as_a_letter(record: &RecordInGroup<'_>) -> Option<String> {
    let has_ended = record.was_requested(RequestedOutcome::Accept) || !record.letters.is_empty();
    (record.is_in_last_read && !has_ended).then(|| {
        format!("is neither accepted nor a letter after {} deliveries", record.deliveries.len())
    })
}

/// A later poll alone proves nothing: a library may return what it fetched under a lock that it
/// has lost since. But a new client has fetched nothing, and only a lock gets a confirmation.
fn never_returns(record: &RecordInGroup<'_>) -> Option<String> {
    let finishes = record.deliveries.iter().filter_map(|one| Some((one.finished()?, one)));
    let (finished, first) = finishes.min_by_key(|(step, _)| *step)?;
    let again = record.deliveries.iter().find(|other| {
        other.opened > finished
            || (other.polled > finished && other.confirmed.is_some())
            || (other.polled != first.polled && other.finished().is_some())
    })?;
    Some(format!("was finished by {}, and returned to {}", first.worker, again.worker))
}

/// Members do not see every failed delivery, so the letter's own count must do. An abandoned last
/// attempt may be repeated once.
fn has_one_letter_only_if_given_up(record: &RecordInGroup<'_>) -> Option<String> {
    match record.letters[..] {
        [] => record
            .was_confirmed(RequestedOutcome::Reject)
            .then(|| "was rejected, and has no letter".to_owned()),
        [_] if record.was_confirmed(RequestedOutcome::Accept) => {
            Some("was accepted, and has a letter".to_owned())
        }
        [_] if record.was_requested(RequestedOutcome::Reject) => None,
        [LetterOfRecord { delivery_count, .. }] => (!(DELIVERY_LIMIT..=DELIVERY_LIMIT + 1)
            .contains(delivery_count))
        .then(|| format!("has a letter after {delivery_count} of {DELIVERY_LIMIT} deliveries")),
        _ => Some(format!("has {} letters", record.letters.len())),
    }
}
