//! Judges what Kafka's clients were told. It asks no node and reads no clock, so a slow machine
//! changes no verdict. The ids are those of the simulation's checks.

use std::collections::{BTreeMap, BTreeSet};

use waymark_harness::oracle::Violation;

use super::history::{
    CommitState, KafkaHistory, NamedPartition, PolledRecord, SendOutcome, SentRecord,
};

/// Describes each case that breaks one promise.
type Check = fn(&FinalLog<'_>) -> Vec<String>;

const CHECKS: [(&str, Check); 11] = [
    ("G1", acknowledged_records_are_stored),
    ("G2", consumers_agree),
    ("G2b", stored_records_were_sent),
    ("G3b", records_are_stored_once),
    ("G3c", producers_keep_their_order),
    ("G3d", readers_get_one_record_after_the_other),
    ("G5c", groups_skip_nothing),
    ("G10", nobody_reads_aborted_records),
    ("G10b", transactions_appear_whole),
    ("G10c", acknowledged_commits_are_stored),
    ("G10d", inputs_are_copied_once),
];
/// The cases that a violation shows.
const SHOWN: usize = 3;

/// The last read of a history, indexed.
struct FinalLog<'a> {
    history: &'a KafkaHistory,
    values: BTreeMap<(NamedPartition, u64), u64>,
    by_value: BTreeMap<u64, &'a PolledRecord>,
}

/// Returns one violation for each broken promise.
pub(super) fn judge(history: &KafkaHistory) -> Vec<Violation> {
    let stored = || history.last_read.iter();
    let log = FinalLog {
        history,
        values: stored().map(|record| ((record.partition, record.offset), record.value)).collect(),
        by_value: stored().map(|record| (record.value, record)).collect(),
    };
    CHECKS.into_iter().filter_map(|(id, check)| violation(id, &check(&log))).collect()
}

/// Sums up the cases that break a promise, if there are any.
pub(super) fn violation(id: &'static str, cases: &[String]) -> Option<Violation> {
    let shown = cases[..cases.len().min(SHOWN)].join("; ");
    let evidence = format!("{shown} ({} in all)", cases.len());
    (!cases.is_empty()).then_some(Violation { id, evidence })
}

impl FinalLog<'_> {
    fn sent(&self) -> impl Iterator<Item = (u64, &SentRecord)> {
        (0..).zip(&self.history.sent)
    }

    /// Describes an acknowledged record that is not where its producer was told.
    fn misplaced(&self, value: u64, record: &SentRecord) -> Option<String> {
        let SentRecord { producer, partition, outcome, .. } = record;
        match (self.by_value.get(&value), *outcome) {
            (None, _) => Some(format!("{value} of {producer} is missing in {partition}")),
            (Some(stored), SendOutcome::Acknowledged(Some(offset)))
                if self.values.get(&(*partition, offset)) != Some(&value) =>
            {
                Some(format!("{producer} was told offset {offset} for {stored}"))
            }
            _ => None,
        }
    }

    /// Returns the stored records that `handled` lacks, though it has a later one of the partition.
    fn skipped(&self, handled: impl Iterator<Item = u64>) -> Vec<&PolledRecord> {
        let handled: BTreeSet<u64> = handled.collect();
        let mut reached = BTreeMap::new();
        for record in handled.iter().filter_map(|value| self.by_value.get(value)) {
            let offset = reached.entry(record.partition).or_insert(0);
            *offset = record.offset.max(*offset);
        }
        let is_skipped = |record: &&PolledRecord| {
            reached.get(&record.partition).is_some_and(|offset| record.offset < *offset)
                && !handled.contains(&record.value)
        };
        self.history.last_read.iter().filter(is_skipped).collect()
    }
}

fn acknowledged_records_are_stored(log: &FinalLog<'_>) -> Vec<String> {
    log.sent()
        .filter(|(_, record)| {
            record.transaction.is_none() && record.outcome != SendOutcome::Unknown
        })
        .filter_map(|(value, record)| log.misplaced(value, record))
        .collect()
}

fn acknowledged_commits_are_stored(log: &FinalLog<'_>) -> Vec<String> {
    log.sent()
        .filter(|(_, record)| log.history.commit_state(record) == Some(CommitState::Acknowledged))
        .filter_map(|(value, record)| log.misplaced(value, record))
        .map(|case| format!("a commit succeeded, but {case}"))
        .collect()
}

fn consumers_agree(log: &FinalLog<'_>) -> Vec<String> {
    let mut cases = Vec::new();
    for (consumer, records) in log.history.readers.iter().chain(&log.history.groups) {
        for record in records {
            if log.values.get(&(record.partition, record.offset)) != Some(&record.value) {
                cases.push(format!("{consumer} got {record}, and the last read did not"));
            }
        }
    }
    cases
}

fn stored_records_were_sent(log: &FinalLog<'_>) -> Vec<String> {
    let is_foreign = |stored: &&PolledRecord| {
        log.history.record(stored.value).is_none_or(|sent| sent.partition != stored.partition)
    };
    let foreign = log.history.last_read.iter().filter(is_foreign);
    foreign.map(|stored| format!("nobody sent {stored}")).collect()
}

fn records_are_stored_once(log: &FinalLog<'_>) -> Vec<String> {
    let repeat = |stored: &PolledRecord| {
        let last = log.by_value[&stored.value];
        (last != stored).then(|| format!("{stored} is stored again as {last}"))
    };
    log.history.last_read.iter().filter_map(repeat).collect()
}

/// A record whose send has failed may arrive at any time.
fn producers_keep_their_order(log: &FinalLog<'_>) -> Vec<String> {
    let mut cases = Vec::new();
    let mut previous = BTreeMap::new();
    for (value, sent) in log.sent().filter(|(_, sent)| sent.outcome != SendOutcome::Unknown) {
        let Some(stored) = log.by_value.get(&value) else { continue };
        if let Some(earlier) = previous.insert((&sent.producer, sent.partition), stored)
            && earlier.offset > stored.offset
        {
            cases.push(format!("{} sent {earlier} before {stored}", sent.producer));
        }
    }
    cases
}

fn readers_get_one_record_after_the_other(log: &FinalLog<'_>) -> Vec<String> {
    let mut cases = Vec::new();
    for (reader, records) in &log.history.readers {
        let mut previous = BTreeMap::new();
        for record in records {
            if let Some(earlier) = previous.insert(record.partition, record)
                && earlier.offset >= record.offset
            {
                cases.push(format!("{reader} got {record} after {earlier}"));
            }
        }
        let skipped = log.skipped(records.iter().map(|record| record.value));
        cases.extend(skipped.iter().map(|record| format!("{reader} skipped {record}")));
    }
    cases
}

fn groups_skip_nothing(log: &FinalLog<'_>) -> Vec<String> {
    let mut cases = Vec::new();
    for (group, records) in &log.history.groups {
        let skipped = log.skipped(records.iter().map(|record| record.value));
        cases.extend(skipped.iter().map(|record| format!("no member of {group} got {record}")));
    }
    cases
}

/// What only another consumer got is left to [`consumers_agree`].
fn nobody_reads_aborted_records(log: &FinalLog<'_>) -> Vec<String> {
    log.sent()
        .filter(|(_, sent)| log.history.commit_state(sent) == Some(CommitState::NotRequested))
        .filter_map(|(value, sent)| Some((log.by_value.get(&value)?, &sent.producer)))
        .map(|(stored, producer)| format!("{stored} is read, and {producer} never committed it"))
        .collect()
}

fn transactions_appear_whole(log: &FinalLog<'_>) -> Vec<String> {
    let is_stored = |value: &u64| log.by_value.contains_key(value);
    let stored = log.sent().filter(|(value, _)| is_stored(value));
    let visible: BTreeMap<usize, u64> =
        stored.filter_map(|(value, sent)| Some((sent.transaction?, value))).collect();
    let torn = |(missing, sent): (u64, &SentRecord)| {
        let stored = visible.get(&sent.transaction?)?;
        Some(format!("a transaction of {} shows {stored}, but not {missing}", sent.producer))
    };
    log.sent().filter(|(value, _)| !is_stored(value)).filter_map(torn).collect()
}

fn inputs_are_copied_once(log: &FinalLog<'_>) -> Vec<String> {
    let mut cases = Vec::new();
    let mut copies: BTreeMap<&str, BTreeMap<u64, &PolledRecord>> = BTreeMap::new();
    for (value, sent) in log.sent() {
        let (Some(source), Some(copy)) = (&sent.source, log.by_value.get(&value)) else { continue };
        let group = &*source.group;
        if let Some(earlier) = copies.entry(group).or_default().insert(source.value, copy) {
            cases.push(format!("{group} copied {} as {earlier} and as {copy}", source.value));
        }
    }
    for (group, inputs) in copies {
        let skipped = log.skipped(inputs.into_keys());
        cases.extend(skipped.iter().map(|input| format!("{group} has no copy of {input}")));
    }
    cases
}

#[cfg(test)]
mod tests {
    use super::super::history::CopySource;
    use super::*;

    const INPUT: NamedPartition = NamedPartition { topic: "input", index: 0 };
    const OUTPUT: NamedPartition = NamedPartition { topic: "output", index: 0 };

    fn polled(partition: NamedPartition, offset: u64, value: u64) -> PolledRecord {
        PolledRecord { partition, offset, value }
    }

    /// Values 0 to 2 are plain, 3 and 4 committed, 5 is aborted, and 6 and 7 are copies of 0 and 1.
    /// Each is at the offset of its value. A reader and a group have got all inputs.
    fn sound() -> KafkaHistory {
        let transactions = [None, None, None, Some(0), Some(0), Some(1), Some(2), Some(3)];
        let record = |(value, transaction): (u64, Option<usize>)| SentRecord {
            producer: "producer".into(),
            partition: if value < 6 { INPUT } else { OUTPUT },
            transaction,
            source: value.checked_sub(6).map(|value| CopySource { group: "copiers".into(), value }),
            outcome: SendOutcome::Acknowledged(Some(value)),
        };
        let inputs: Vec<_> = (0..5).map(|value| polled(INPUT, value, value)).collect();
        let mut states = vec![CommitState::Acknowledged; 4];
        states[1] = CommitState::NotRequested;
        KafkaHistory {
            sent: (0..).zip(transactions).map(record).collect(),
            transactions: states,
            readers: [("reader".into(), inputs.clone())].into(),
            groups: [("group".into(), inputs.clone())].into(),
            share_groups: BTreeMap::new(),
            last_read: [inputs, vec![polled(OUTPUT, 6, 6), polled(OUTPUT, 7, 7)]].concat(),
        }
    }

    /// Returns the ids of the promises that a change of the sound history breaks.
    fn broken_by(change: impl FnOnce(&mut KafkaHistory)) -> String {
        let mut history = sound();
        change(&mut history);
        judge(&history).iter().map(|violation| violation.id).collect::<Vec<_>>().join(" ")
    }

    /// Removes a value from everything that consumers got.
    fn lose(history: &mut KafkaHistory, value: u64) {
        let consumers = history.readers.values_mut().chain(history.groups.values_mut());
        for records in consumers.chain([&mut history.last_read]) {
            records.retain(|record| record.value != value);
        }
    }

    fn reader(history: &mut KafkaHistory) -> &mut Vec<PolledRecord> {
        history.readers.get_mut("reader").unwrap()
    }

    fn group(history: &mut KafkaHistory) -> &mut Vec<PolledRecord> {
        history.groups.get_mut("group").unwrap()
    }

    #[test]
    fn a_sound_history_breaks_nothing() {
        assert_eq!(broken_by(|_| {}), "");
    }

    #[test]
    fn an_acknowledged_record_must_be_at_its_offset_and_a_failed_one_may_be_missing() {
        let without_2 = |outcome| {
            broken_by(|history| {
                history.sent[2].outcome = outcome;
                lose(history, 2);
            })
        };
        assert_eq!(without_2(SendOutcome::Acknowledged(Some(2))), "G1");
        assert_eq!(without_2(SendOutcome::Acknowledged(None)), "G1");
        assert_eq!(without_2(SendOutcome::Unknown), "");
        let with_2 = |outcome| broken_by(|history| history.sent[2].outcome = outcome);
        assert_eq!(with_2(SendOutcome::Acknowledged(Some(1))), "G1");
        assert_eq!(with_2(SendOutcome::Acknowledged(None)), "");
        assert_eq!(with_2(SendOutcome::Unknown), "");
    }

    #[test]
    fn no_consumer_may_get_what_the_last_read_lacks() {
        assert_eq!(broken_by(|history| reader(history).push(polled(INPUT, 5, 5))), "G2");
        assert_eq!(broken_by(|history| group(history).push(polled(INPUT, 1, 2))), "G2");
    }

    #[test]
    fn a_stored_record_must_have_been_sent_to_its_partition() {
        assert_eq!(broken_by(|history| history.last_read.push(polled(INPUT, 9, 99))), "G2b");
        let sent_elsewhere = |history: &mut KafkaHistory| {
            history.sent[2].outcome = SendOutcome::Unknown;
            history.sent[2].partition = OUTPUT;
        };
        assert_eq!(broken_by(sent_elsewhere), "G2b");
    }

    #[test]
    fn a_record_may_be_stored_only_once() {
        assert_eq!(broken_by(|history| history.last_read.push(polled(OUTPUT, 8, 7))), "G3b");
    }

    #[test]
    fn only_a_failed_record_or_one_of_another_producer_may_be_overtaken() {
        let overtaken = |producer: &str, outcome| {
            broken_by(|history| {
                history.sent[6].producer = producer.into();
                history.sent[6].outcome = outcome;
                lose(history, 6);
                history.last_read.push(polled(OUTPUT, 8, 6));
            })
        };
        assert_eq!(overtaken("producer", SendOutcome::Acknowledged(Some(8))), "G3c");
        assert_eq!(overtaken("producer", SendOutcome::Unknown), "");
        assert_eq!(overtaken("another", SendOutcome::Acknowledged(Some(8))), "");
    }

    #[test]
    fn a_reader_may_stop_early_but_neither_skip_nor_repeat() {
        assert_eq!(broken_by(|history| reader(history).truncate(2)), "");
        assert_eq!(broken_by(|history| reader(history).retain(|got| got.value != 0)), "G3d");
        assert_eq!(broken_by(|history| reader(history).push(polled(INPUT, 4, 4))), "G3d");
        assert_eq!(broken_by(|history| reader(history).swap(1, 2)), "G3d");
    }

    #[test]
    fn a_group_may_repeat_but_not_skip() {
        assert_eq!(broken_by(|history| group(history).push(polled(INPUT, 1, 1))), "");
        assert_eq!(broken_by(|history| group(history).retain(|got| got.value != 3)), "G5c");
    }

    #[test]
    fn a_transaction_may_appear_only_if_its_commit_was_requested() {
        let with_5 = |state| {
            broken_by(|history| {
                history.transactions[1] = state;
                history.last_read.push(polled(INPUT, 5, 5));
            })
        };
        assert_eq!(with_5(CommitState::NotRequested), "G10");
        assert_eq!(with_5(CommitState::Requested), "");
    }

    /// Returns the verdict if the first transaction has this state and lacks these values.
    fn without(values: &[u64], state: CommitState) -> String {
        broken_by(|history| {
            history.transactions[0] = state;
            values.iter().for_each(|value| lose(history, *value));
        })
    }

    #[test]
    fn an_unanswered_commit_may_fail_but_not_in_part() {
        assert_eq!(without(&[3, 4], CommitState::Requested), "");
        assert_eq!(without(&[4], CommitState::Requested), "G10b");
    }

    #[test]
    fn an_acknowledged_commit_must_show_every_record_at_its_offset() {
        assert_eq!(without(&[3, 4], CommitState::Acknowledged), "G10c");
        assert_eq!(without(&[3], CommitState::Acknowledged), "G10b G10c");
        let elsewhere = SendOutcome::Acknowledged(Some(9));
        assert_eq!(broken_by(|history| history.sent[3].outcome = elsewhere), "G10c");
    }

    #[test]
    fn a_group_copies_each_input_once_and_another_group_may_copy_it_too() {
        let second_copy = |group: &str, value| {
            let source = Some(CopySource { group: group.into(), value });
            broken_by(|history| history.sent[7].source = source)
        };
        assert_eq!(second_copy("copiers", 0), "G10d");
        assert_eq!(second_copy("copiers", 2), "G10d", "input 1 has no copy");
        assert_eq!(second_copy("others", 0), "");
    }

    #[test]
    fn a_violation_names_producer_and_partition() {
        let mut history = sound();
        lose(&mut history, 2);
        assert_eq!(judge(&history)[0].evidence, "2 of producer is missing in input:0 (1 in all)");
    }
}
