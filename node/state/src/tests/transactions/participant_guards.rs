//! A participant against late and repeated writes and markers, and its lists of aborted
//! transactions at the edges of reads and of retention.

use std::ops::Range;

use super::*;
use crate::command::LogStartRise;

/// An index after every marker of these tests.
const RECENT: u64 = 99;

impl OneShard {
    /// Returns the markers of the listed aborted transactions that a read needs, and of the pages.
    fn aborted(&self, range: Range<i64>) -> (Vec<i64>, Vec<i64>) {
        let known = self.state.partition(at()).unwrap().transactions.unwrap();
        let (listed, pages) = known.aborted_in(&range);
        (
            listed.iter().map(|aborted| aborted.marker_offset).collect(),
            pages.iter().map(|page| page.marker_offset).collect(),
        )
    }

    fn delete_below(&mut self, to: i64) {
        let items = vec![LogStartRise { at: at(), to, floor_seen: None }];
        assert_eq!(self.apply(Command::AdvanceLogStart { items }), Reply::LogStarts(vec![Ok(to)]));
    }

    /// Returns a shard with a page for the offsets 2 to 5, and a listed abort for 6 and 7.
    fn with_page_and_list() -> Self {
        let mut shard = Self::new();
        for (number, sequence) in (1..=4).zip(0..) {
            shard.write(FIRST, number, sequence, RECENT).unwrap();
            shard.mark(FIRST, number, number == 1);
        }
        shard
    }
}

#[test]
fn a_late_marker_leaves_the_next_transaction_open() {
    let mut shard = OneShard::new();
    shard.write(FIRST, 2, 0, RECENT).unwrap();
    shard.mark(FIRST, 1, true);
    assert_eq!(shard.ends(), (0, 1));
    assert_eq!(shard.write(FIRST, 2, 1, RECENT), Ok(1));
}

#[test]
fn a_late_marker_does_not_reopen_the_numbers_after_it() {
    let mut shard = OneShard::new();
    shard.mark(FIRST, 2, true);
    shard.mark(FIRST, 1, true);
    for number in [1, 2] {
        assert_eq!(shard.write(FIRST, number, 0, RECENT), Err(Fenced.into()));
    }
    assert_eq!(shard.write(FIRST, 3, 0, RECENT), Ok(0));
}

#[test]
fn an_open_transaction_takes_no_write_of_another_number() {
    let mut shard = OneShard::new();
    shard.write(FIRST, 2, 0, RECENT).unwrap();
    assert_eq!(shard.write(FIRST, 1, 1, RECENT), Err(Fenced.into()));
    assert_eq!(shard.write(FIRST, 3, 1, RECENT), Err(StillEnding.into()));
}

#[test]
fn the_commit_of_a_later_number_aborts_the_writes_that_have_lost_their_marker() {
    let mut shard = OneShard::new();
    shard.write(FIRST, 1, 0, RECENT).unwrap();
    shard.mark(FIRST, 2, true);
    assert_eq!(shard.ends(), (2, 2));
    assert_eq!(shard.aborted(0..2), (vec![1], vec![]));
}

#[test]
fn a_write_is_too_late_only_if_it_is_older_than_the_first_copy_of_a_forgotten_marker() {
    let mut shard = OneShard::new();
    shard.mark(FIRST, 1, false);
    let marker_index = shard.index;
    shard.mark(FIRST, 1, false);
    shard.mark(OTHER, 1, false);
    assert_eq!(shard.write(FIRST, 2, 0, marker_index - 1), Err(TooLate.into()));
    assert_eq!(shard.write(FIRST, 2, 0, marker_index), Ok(0));
    assert_eq!(shard.write(FIRST, 2, 1, 0), Ok(1), "an open transaction has no marker yet");
}

#[test]
fn a_producer_takes_one_row_however_many_transactions_it_ends() {
    let mut shard = OneShard::new();
    shard.mark(FIRST, 1, true);
    shard.mark(FIRST, 2, true);
    shard.write(FIRST, 3, 0, 0).expect("no marker is forgotten");
    shard.mark(OTHER, 1, true);
    assert_eq!(shard.write(OTHER, 2, 0, 0), Ok(1), "an open transaction has no ended row");
}

#[test]
fn a_read_gets_the_aborts_and_the_pages_that_reach_into_its_range() {
    let shard = OneShard::with_page_and_list();
    assert_eq!(shard.aborted(0..2), (vec![], vec![]));
    assert_eq!(shard.aborted(0..3), (vec![], vec![5]));
    assert_eq!(shard.aborted(5..6), (vec![], vec![5]));
    assert_eq!(shard.aborted(6..7), (vec![7], vec![]));
    assert_eq!(shard.aborted(7..8), (vec![], vec![]));
}

#[test]
fn a_page_begins_with_its_oldest_transaction_whichever_ends_first() {
    for order in [[FIRST, OTHER], [OTHER, FIRST]] {
        let mut shard = OneShard::new();
        shard.write(FIRST, 1, 0, RECENT).unwrap();
        shard.write(OTHER, 1, 0, RECENT).unwrap();
        order.into_iter().for_each(|producer| shard.mark(producer, 1, false));
        assert_eq!(shard.aborted(0..1), (vec![], vec![3]));
    }
}

#[test]
fn retention_forgets_an_abort_or_a_page_only_with_its_marker() {
    let mut shard = OneShard::with_page_and_list();
    for (log_start, listed, pages) in
        [(5, vec![7], vec![5]), (6, vec![7], vec![]), (7, vec![7], vec![]), (8, vec![], vec![])]
    {
        shard.delete_below(log_start);
        assert_eq!(shard.aborted(0..8), (listed, pages), "from offset {log_start}");
    }
}

#[test]
fn the_last_stable_offset_is_never_below_the_log_start() {
    let mut shard = OneShard::new();
    for sequence in 0..2 {
        shard.write(FIRST, 1, sequence, RECENT).unwrap();
    }
    shard.delete_below(1);
    assert_eq!(shard.ends(), (1, 2));
}

#[test]
fn the_committed_end_follows_the_last_committed_record_and_no_abort() {
    let mut shard = OneShard::new();
    let committed_end = |shard: &OneShard| {
        shard.state.partition(at()).unwrap().transactions.unwrap().committed_end()
    };
    for sequence in 0..2 {
        shard.write(FIRST, 1, sequence, RECENT).unwrap();
    }
    shard.mark(FIRST, 1, true);
    assert_eq!(committed_end(&shard), 2);
    shard.write(FIRST, 2, 2, RECENT).unwrap();
    shard.mark(FIRST, 2, false);
    assert_eq!(committed_end(&shard), 2);
}

#[test]
fn an_unknown_producer_begins_above_zero_only_after_the_first_transaction_of_its_epoch() {
    let gap = Err(Refusal::OutOfOrderSequence { expected: 0 });
    assert_eq!(OneShard::new().write(FIRST, 1, 5, 0), gap);
    assert_eq!(OneShard::new().write(FIRST, 2, 5, 0), Ok(0));
}

#[test]
fn a_write_of_an_older_epoch_is_fenced_and_a_gap_names_the_next_sequence() {
    let mut shard = OneShard::new();
    shard.write(SECOND, 1, 0, 0).unwrap();
    shard.write(SECOND, 1, 1, 0).unwrap();
    assert_eq!(shard.write(FIRST, 1, 0, 0), Err(Refusal::ProducerFenced));
    assert_eq!(shard.write(SECOND, 1, 3, 0), Err(Refusal::OutOfOrderSequence { expected: 2 }));
}

#[test]
fn a_transactional_producer_counts_once_and_its_writes_are_open_until_the_marker() {
    let mut shard = OneShard::new();
    for sequence in 0..3 {
        shard.write(FIRST, 1, sequence, 0).unwrap();
        assert_eq!(shard.state.active_producers(), 1);
    }
    assert_eq!(shard.state.open_writes(FIRST.id).unwrap().partitions, [(at(), 0)].into());
    assert_eq!(shard.state.all_open_writes().count(), 1);
    shard.mark(FIRST, 1, true);
    assert_eq!(shard.state.open_writes(FIRST.id), None);
}

#[test]
fn markers_count_as_no_records_and_a_reader_skips_them() {
    let mut shard = OneShard::new();
    for (number, sequence) in [(1, 0), (2, 1), (3, 2)] {
        shard.write(FIRST, number, sequence, 0).unwrap();
        shard.mark(FIRST, number, true);
    }
    let known = shard.state.partitions.by_id[&at()].transactions.clone().unwrap();
    assert_eq!([0, 2, 4].map(|offset| known.records_from(offset)), [3, 2, 1]);
    assert_eq!([2, 3].map(|offset| known.after_markers(offset)), [2, 4]);
}
