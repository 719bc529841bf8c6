//! G10: a reader of committed records sees all of a committed transaction and nothing of any other,
//! offsets commit with the records, and no transaction hangs.

use std::collections::{BTreeMap, BTreeSet};

use crate::history::Event;
use crate::transaction_history::{OutputRecord, TransactionEvent as Of};

fn own(events: &[Event]) -> impl Iterator<Item = &Of> {
    events.iter().filter_map(|event| match event {
        Event::Transaction(event) => Some(event),
        _ => None,
    })
}

fn asked(events: &[Event]) -> BTreeMap<u64, &[OutputRecord]> {
    let asked = own(events).filter_map(|event| match event {
        Of::CommitAsked { transaction, outputs } => Some((*transaction, &outputs[..])),
        _ => None,
    });
    asked.collect()
}

fn final_reads(events: &[Event]) -> impl Iterator<Item = (&[OutputRecord], &BTreeMap<u32, i64>)> {
    own(events).filter_map(|event| match event {
        Of::Settled { outputs, offsets } => Some((&outputs[..], offsets)),
        _ => None,
    })
}

/// Aborted read: a record is seen before its commit was asked for, or although that has failed.
pub(super) fn check_reads(events: &[Event]) -> Vec<String> {
    let (mut asked, mut read, mut wrong) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    let mut aborted = BTreeSet::new();
    for event in own(events) {
        let outputs = match event {
            Of::Read { output } => std::slice::from_ref(output),
            Of::Settled { outputs, .. } => outputs,
            Of::CommitAsked { transaction, .. } => {
                asked.insert(*transaction);
                continue;
            }
            Of::Aborted { transaction } => {
                aborted.insert(*transaction);
                continue;
            }
            _ => continue,
        };
        for OutputRecord { transaction, .. } in outputs {
            read.insert(*transaction);
            wrong.extend((!asked.contains(transaction)).then_some(*transaction));
        }
    }
    wrong.extend(read.intersection(&aborted));
    for (outputs, _) in final_reads(events) {
        wrong.extend(&read - &outputs.iter().map(|it| it.transaction).collect());
    }
    wrong.iter().map(|it| format!("transaction {it} was read, and was not committed")).collect()
}

/// Torn: only a part of the records is visible, or the offsets disagree with the records.
pub(super) fn check_wholeness(events: &[Event]) -> Vec<String> {
    let mut evidence = Vec::new();
    for (outputs, offsets) in final_reads(events) {
        let visible: BTreeSet<&OutputRecord> = outputs.iter().collect();
        for (transaction, all) in asked(events) {
            let shown = all.iter().filter(|it| visible.contains(it)).count();
            if shown != 0 && shown != all.len() {
                evidence.push(format!(
                    "transaction {transaction} shows {shown} of {} records",
                    all.len()
                ));
            }
        }
        for (source, offset) in offsets {
            let done = outputs.iter().filter(|it| it.source == *source).map(|it| it.input);
            let done: BTreeSet<i64> = done.collect();
            if !done.iter().copied().eq(0..*offset) {
                let (count, last) = (done.len(), done.last());
                evidence.push(format!("source {source} is committed at {offset}, with outputs for {count} inputs up to {last:?}"));
            }
        }
    }
    evidence
}

/// Lost write: an acknowledged commit is missing from a later read of offsets or records.
pub(super) fn check_commits(events: &[Event]) -> Vec<String> {
    let (asked, mut evidence) = (asked(events), Vec::new());
    let outputs_of = |transaction| asked.get(transaction).copied().unwrap_or_default();
    let reads: Vec<BTreeSet<&OutputRecord>> =
        final_reads(events).map(|(all, _)| all.iter().collect()).collect();
    for event in own(events) {
        match event {
            Of::Committed { transaction }
                if !reads
                    .iter()
                    .all(|read| outputs_of(transaction).iter().all(|it| read.contains(it))) =>
            {
                evidence.push(format!(
                    "transaction {transaction} was acknowledged, and records of it are lost"
                ));
            }
            Of::OffsetRead { after, source, offset }
                if outputs_of(after)
                    .iter()
                    .any(|it| it.source == *source && it.input >= *offset) =>
            {
                evidence.push(format!(
                    "after the commit of transaction {after}, source {source} is still at {offset}"
                ));
            }
            _ => {}
        }
    }
    evidence
}

/// Duplicates: an input has two committed outputs.
pub(super) fn check_repeats(events: &[Event]) -> Vec<String> {
    let mut evidence = BTreeSet::new();
    for (outputs, _) in final_reads(events) {
        let mut writers = BTreeMap::new();
        for OutputRecord { transaction, source, input } in outputs {
            if let Some(other) = writers.insert((source, input), transaction) {
                evidence.insert(format!("transactions {other} and {transaction} both have an output for {source}/{input}"));
            }
        }
    }
    evidence.into_iter().collect()
}

/// Stuck: a write is open although its coordinator has finished, or a transaction does not end.
pub(super) fn check_endings(events: &[Event]) -> Vec<String> {
    let stuck = own(events).filter_map(|event| match event {
        Of::Stuck { what } => Some(what.clone()),
        _ => None,
    });
    stuck.collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oracle::judge;

    fn outputs(transaction: u64, inputs: std::ops::Range<i64>) -> Vec<OutputRecord> {
        inputs.map(|input| OutputRecord { transaction, source: 0, input }).collect()
    }

    fn asks(transaction: u64) -> Of {
        Of::CommitAsked { transaction, outputs: outputs(transaction, 0..2) }
    }

    fn end(outputs: Vec<OutputRecord>, offset: i64) -> Of {
        Of::Settled { outputs, offsets: [(0, offset)].into() }
    }

    fn broken<const N: usize>(history: [Of; N]) -> Vec<&'static str> {
        let ids: BTreeSet<_> = judge(&history.map(Event::from)).iter().map(|it| it.id).collect();
        ids.into_iter().collect()
    }

    #[test]
    fn a_transaction_with_an_unknown_outcome_may_show_whole_or_not_at_all() {
        assert_eq!(broken([asks(1), end(outputs(1, 0..2), 2)]), [""; 0]);
        assert_eq!(broken([asks(1), end(Vec::new(), 0)]), [""; 0]);
        assert_eq!(broken([asks(1), end(outputs(1, 0..1), 1)]), ["G10b"]);
        assert_eq!(broken([asks(1), end(outputs(1, 0..2), 0)]), ["G10b"]);
    }

    #[test]
    fn a_read_of_an_open_or_aborted_transaction_is_found() {
        let read = || Of::Read { output: outputs(1, 0..1)[0] };
        assert_eq!(broken([read(), asks(1)]), ["G10"]);
        assert_eq!(broken([asks(1), read(), Of::Aborted { transaction: 1 }]), ["G10"]);
        assert_eq!(broken([asks(1), read(), end(Vec::new(), 0)]), ["G10"]);
    }

    #[test]
    fn a_lost_commit_a_stale_offset_and_a_repeat_are_found() {
        assert_eq!(
            broken([asks(1), Of::Committed { transaction: 1 }, end(Vec::new(), 0)]),
            ["G10c"]
        );
        assert_eq!(broken([asks(1), Of::OffsetRead { after: 1, source: 0, offset: 1 }]), ["G10c"]);
        let twice = [outputs(1, 0..2), outputs(2, 0..2)].concat();
        assert_eq!(broken([asks(1), asks(2), end(twice, 2)]), ["G10d"]);
    }
}
