//! Reads everything back and checks that each record appears once, in partition order and
//! unchanged. `producer` defines the expected records.

use std::collections::BTreeSet;
use std::fmt;
use std::io;
use std::time::Duration;

use indicatif::ProgressBar;
use waymark_client_core::{Client, ConsumerConfig, OffsetReset, OffsetSpec, StartAt};

use super::producer::{TOPIC, VALUE, number, value};

/// Reading fails after this long without a record.
const PATIENCE: Duration = Duration::from_secs(60);

/// The comparison of the records read with the records acknowledged.
#[derive(Debug, Default)]
pub(super) struct ReadOutcome {
    pub(super) records: u64,
    lost: u64,
    duplicated: u64,
    /// Records read out of order.
    late: u64,
    /// Records whose content was never written.
    wrong: u64,
    /// Skipped offsets.
    gaps: u64,
    /// A description of the first violation.
    first: Option<String>,
}

impl ReadOutcome {
    pub(super) fn is_sound(&self) -> bool {
        self.first.is_none()
    }

    fn blame(&mut self, what: impl FnOnce() -> String) {
        self.first.get_or_insert_with(what);
    }
}

impl fmt::Display for ReadOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { records, lost, duplicated, late, wrong, gaps, first } = self;
        write!(
            f,
            "{records} records read: lost {lost}, duplicated {duplicated}, out of order {late}, \
             changed {wrong}, offsets skipped {gaps}"
        )?;
        first.as_ref().map_or(Ok(()), |first| write!(f, "; the first: {first}"))
    }
}

/// The read progress of a partition.
#[derive(Debug, Default)]
struct Seen {
    /// The highest record number seen, plus one.
    next: u64,
    /// The numbers below `next` that have not been seen.
    missing: BTreeSet<u64>,
    offset: i64,
}

/// Checks records as they are read.
#[derive(Debug)]
pub(super) struct Judge {
    seed: u64,
    /// The number of records sent to each partition.
    given: Vec<u64>,
    seen: Vec<Seen>,
    verdict: ReadOutcome,
}

impl Judge {
    pub(super) fn new(seed: u64, given: Vec<u64>) -> Self {
        let seen = given.iter().map(|_| Seen::default()).collect();
        Self { seed, given, seen, verdict: ReadOutcome::default() }
    }

    fn note_record(&mut self, partition: u32, offset: i64, found: &[u8]) {
        let verdict = &mut self.verdict;
        let at = || format!("partition {partition}, offset {offset}");
        verdict.records += 1;
        let Some(seen) = self.seen.get_mut(partition as usize) else { return };
        if offset != seen.offset {
            verdict.gaps += offset.abs_diff(seen.offset);
            verdict.blame(|| format!("{}, read where offset {} was to be", at(), seen.offset));
        }
        seen.offset = offset + 1;
        let reported = found.first_chunk().map(|bytes| u64::from_be_bytes(*bytes));
        let written = |number: &u64| {
            *number < self.given[partition as usize]
                && found == value(self.seed, partition, *number)
        };
        let Some(number) = reported.filter(written) else {
            verdict.wrong += 1;
            verdict.blame(|| format!("{}, which nobody wrote so", at()));
            return;
        };
        if number >= seen.next {
            seen.missing.extend(seen.next..number);
            seen.next = number + 1;
        } else if seen.missing.remove(&number) {
            verdict.late += 1;
            verdict.blame(|| format!("{}, number {number}, after {}", at(), seen.next - 1));
        } else {
            verdict.duplicated += 1;
            verdict.blame(|| format!("{}, number {number}, for the second time", at()));
        }
    }

    fn finish(mut self) -> ReadOutcome {
        for (partition, (seen, given)) in self.seen.iter().zip(&self.given).enumerate() {
            let lost = seen.missing.len() as u64 + (given - seen.next);
            self.verdict.lost += lost;
            if lost > 0 {
                let first = seen.missing.first().unwrap_or(&seen.next);
                self.verdict.blame(|| format!("partition {partition}, number {first}, is lost"));
            }
        }
        self.verdict
    }

    /// Reads and checks every partition up to its end offset.
    ///
    /// # Errors
    /// When a partition cannot be read.
    pub(super) async fn read(
        mut self,
        client: &Client,
        bar: &ProgressBar,
    ) -> io::Result<ReadOutcome> {
        let config = ConsumerConfig::default().enable_auto_commit(false).group_id("judges");
        let consumer = client.consumer(config.auto_offset_reset(OffsetReset::Earliest));
        let consumer = consumer.map_err(io::Error::other)?;
        let all = (0..).zip(&self.given).map(|(partition, _)| (TOPIC, number(partition)));
        let admin = client.admin();
        let ends =
            admin.list_offsets(all.clone(), OffsetSpec::Latest).await.map_err(io::Error::other)?;
        let total: i64 = ends.iter().filter_map(|end| end.offset).sum();
        consumer.assign_from(all, StartAt::Beginning).await.map_err(io::Error::other)?;
        let total = u64::try_from(total).unwrap_or(0);
        while self.verdict.records < total {
            let records = consumer.poll(PATIENCE).await.map_err(io::Error::other)?;
            if records.is_empty() {
                let read = self.verdict.records;
                let why = format!("{read} of {total} records read, then none in {PATIENCE:?}");
                return Err(io::Error::other(why));
            }
            for record in &records {
                let partition = u32::try_from(record.partition).unwrap_or(u32::MAX);
                let value = record.value.as_deref().unwrap_or(&[]);
                self.note_record(partition, record.offset, value);
            }
            bar.inc(records.len() as u64 * VALUE as u64);
        }
        Ok(self.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks a read of `numbers` from the first of two partitions, which was sent four records.
    fn judged(numbers: &[u64]) -> ReadOutcome {
        let mut judge = Judge::new(7, vec![4, 0]);
        for (offset, number) in (0..).zip(numbers) {
            judge.note_record(0, offset, &value(7, 0, *number));
        }
        judge.finish()
    }

    #[test]
    fn everything_once_and_in_order_is_sound() {
        let verdict = judged(&[0, 1, 2, 3]);
        assert!(verdict.is_sound() && verdict.records == 4, "{verdict}");
    }

    #[test]
    fn what_is_lost_read_twice_or_too_late_is_told_apart() {
        let verdict = judged(&[0, 2, 1, 1]);
        assert_eq!((verdict.lost, verdict.duplicated, verdict.late), (1, 1, 1), "{verdict}");
        assert!(
            verdict.to_string().ends_with("the first: partition 0, offset 2, number 1, after 2"),
            "{verdict}"
        );
        assert_eq!(judged(&[]).lost, 4);
    }

    #[test]
    fn a_changed_byte_a_strange_number_and_another_partition_are_wrong() {
        let mut judge = Judge::new(7, vec![4, 4]);
        let mut changed = value(7, 0, 0);
        changed[VALUE - 1] ^= 1;
        judge.note_record(0, 0, &changed);
        judge.note_record(0, 1, &value(7, 0, 4));
        judge.note_record(1, 0, &value(7, 0, 0));
        judge.note_record(1, 1, b"short");
        let verdict = judge.finish();
        assert_eq!((verdict.wrong, verdict.lost, verdict.gaps), (4, 8, 0), "{verdict}");
    }

    #[test]
    fn an_offset_that_is_skipped_is_told() {
        let mut judge = Judge::new(7, vec![1]);
        judge.note_record(0, 3, &value(7, 0, 0));
        let verdict = judge.finish();
        assert!(verdict.gaps == 3 && !verdict.is_sound(), "{verdict}");
    }
}
