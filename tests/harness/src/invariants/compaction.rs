//! G9: readers of the compacted topic are compared with a reference log that nothing compacts.

use std::collections::BTreeMap;

use crate::compaction_history::{CompactionEvent, KeyedRecord};
use crate::history::Event;

/// The longest election timeout, and a heartbeat's way.
const SLACK_MS: i64 = 700;

/// A record of the reference log.
#[derive(Debug, Clone, Copy)]
struct Sent {
    record: KeyedRecord,
    at_ms: i64,
    /// The time at which the next record of its key was sent.
    replaced_ms: Option<i64>,
}

#[derive(Debug, Default)]
struct ReferenceLog {
    /// By offset.
    records: Vec<Sent>,
    newest: BTreeMap<u32, KeyedRecord>,
    trimmed_below: i64,
}

/// The reference, as of some event.
#[derive(Debug, Default)]
struct Reference {
    logs: BTreeMap<i32, ReferenceLog>,
    min_lag_ms: i64,
    delete_retention_ms: i64,
}

fn of_compaction(events: &[Event]) -> impl Iterator<Item = &CompactionEvent> {
    events.iter().filter_map(|event| match event {
        Event::Compaction(event) => Some(event),
        _ => None,
    })
}

impl Reference {
    fn add(&mut self, event: &CompactionEvent) {
        match *event {
            CompactionEvent::Promised { min_lag_ms, delete_retention_ms } => {
                (self.min_lag_ms, self.delete_retention_ms) = (min_lag_ms, delete_retention_ms);
            }
            CompactionEvent::Sent { partition, record, at_ms } => {
                let log = self.logs.entry(partition).or_default();
                let older = log.newest.insert(record.key, record);
                let older = older.and_then(|older| usize::try_from(older.offset).ok());
                if let Some(older) = older.and_then(|at| log.records.get_mut(at)) {
                    older.replaced_ms = Some(at_ms);
                }
                log.records.push(Sent { record, at_ms, replaced_ms: None });
            }
            CompactionEvent::Trimming { partition, below } => {
                let log = self.logs.entry(partition).or_default();
                log.trimmed_below = log.trimmed_below.max(below);
            }
            _ => {}
        }
    }

    fn sent(&self, partition: i32, offset: i64) -> Option<Sent> {
        self.logs.get(&partition)?.records.get(usize::try_from(offset).ok()?).copied()
    }

    fn may_be_gone(&self, partition: i32, offset: i64, now_ms: i64) -> bool {
        let Some(Sent { record, at_ms, replaced_ms }) = self.sent(partition, offset) else {
            return false;
        };
        let kept_ms = self.min_lag_ms + self.delete_retention_ms - SLACK_MS;
        replaced_ms.is_some_and(|replaced_ms| now_ms - replaced_ms >= self.min_lag_ms)
            || (record.is_tombstone && now_ms - at_ms >= kept_ms)
            || offset < self.logs[&partition].trimmed_below
    }

    fn judge_fetch(&self, event: &CompactionEvent) -> Option<String> {
        let CompactionEvent::Fetched { partition, from, ref records, at_ms, .. } = *event else {
            return None;
        };
        let mut next = from;
        for record in records {
            let sent = self.sent(partition, record.offset).map(|sent| sent.record);
            if sent != Some(*record) || record.offset < next {
                return Some(format!(
                    "partition {partition} gave {record:?} at {next}, not {sent:?}"
                ));
            }
            let mut skipped = next..record.offset;
            if let Some(lost) = skipped.find(|it| !self.may_be_gone(partition, *it, at_ms)) {
                let sent = self.sent(partition, lost);
                return Some(format!("at {at_ms} ms, partition {partition} lacks {sent:?}"));
            }
            next = record.offset + 1;
        }
        (next == from).then(|| format!("partition {partition} gave no record from offset {from}"))
    }
}

pub(super) fn check_removals(events: &[Event]) -> Vec<String> {
    let mut reference = Reference::default();
    let broken = of_compaction(events).find_map(|event| {
        reference.add(event);
        match event {
            CompactionEvent::Wrong { what } => Some(what.clone()),
            _ => reference.judge_fetch(event),
        }
    });
    broken.into_iter().collect()
}

pub(super) fn check_deletions(events: &[Event]) -> Vec<String> {
    let mut reference = Reference::default();
    let mut tables: BTreeMap<u64, BTreeMap<u32, KeyedRecord>> = BTreeMap::new();
    let broken = of_compaction(events).find_map(|event| {
        reference.add(event);
        match *event {
            CompactionEvent::Fetched { sweep, ref records, .. } => {
                tables.entry(sweep).or_default().extend(records.iter().map(|it| (it.key, *it)));
                None
            }
            CompactionEvent::Swept { sweep, partition, end, took_ms } => {
                let table = tables.remove(&sweep)?;
                let log = reference.logs.get(&partition)?;
                let is_deleted = |key| log.newest.get(key).is_some_and(|it| it.is_tombstone && it.offset < end);
                let kept = table.values().find(|it| !it.is_tombstone && is_deleted(&it.key))?;
                (took_ms + SLACK_MS <= reference.delete_retention_ms).then(|| {
                    format!("a reader of partition {partition} took {took_ms} ms to offset {end}, and kept the deleted {kept:?}")
                })
            }
            _ => None,
        }
    });
    broken.into_iter().collect()
}

pub(super) fn check_hold(events: &[Event]) -> Vec<String> {
    let mut next: BTreeMap<i32, i64> = BTreeMap::new();
    let broken = of_compaction(events).find_map(|event| {
        let CompactionEvent::Held { partition, offset } = *event else { return None };
        let expected = next.insert(partition, offset + 1).unwrap_or(0);
        (offset != expected)
            .then(|| format!("partition {partition} gave offset {offset} instead of {expected}"))
    });
    broken.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::CompactionEvent::{Fetched, Held, Promised, Sent, Swept};
    use super::*;

    /// Key 1 is written and deleted, and key 2 is written.
    const LOG: [KeyedRecord; 3] = [
        KeyedRecord { offset: 0, key: 1, is_tombstone: false },
        KeyedRecord { offset: 1, key: 1, is_tombstone: true },
        KeyedRecord { offset: 2, key: 2, is_tombstone: false },
    ];

    fn history(later: impl IntoIterator<Item = CompactionEvent>) -> Vec<Event> {
        let promised = Promised { min_lag_ms: 100, delete_retention_ms: 5_000 };
        let sent = LOG.map(|record| Sent { partition: 0, record, at_ms: 0 });
        [promised].into_iter().chain(sent).chain(later).map(Event::from).collect()
    }

    fn fetched(offsets: &[usize], at_ms: i64) -> CompactionEvent {
        let records = offsets.iter().map(|offset| LOG[*offset]).collect();
        Fetched { sweep: 1, partition: 0, from: 0, records, at_ms }
    }

    #[test]
    fn every_removal_needs_its_reason_and_its_age() {
        let violations = |offsets, at_ms| check_removals(&history([fetched(offsets, at_ms)])).len();
        assert_eq!((violations(&[1, 2], 99), violations(&[1, 2], 100)), (1, 0));
        assert_eq!((violations(&[2], 4_000), violations(&[2], 5_100)), (1, 0));
        assert_eq!((violations(&[], 9_000), violations(&[0, 0], 0)), (1, 1));
    }

    #[test]
    fn only_a_slow_reader_may_miss_a_deletion() {
        let violations = |offsets, took_ms| {
            let swept = Swept { sweep: 1, partition: 0, end: 3, took_ms };
            check_deletions(&history([fetched(offsets, 9_000), swept])).len()
        };
        assert_eq!(
            [(&[0, 2][..], 10), (&[0, 2], 5_000), (&[0, 1, 2], 10)]
                .map(|it| violations(it.0, it.1)),
            [1, 0, 0]
        );
    }

    #[test]
    fn a_holding_group_gets_every_offset() {
        let held = |offsets: [i64; 2]| history(offsets.map(|offset| Held { partition: 0, offset }));
        assert_eq!((check_hold(&held([0, 1])).len(), check_hold(&held([0, 2])).len()), (0, 1));
    }
}
