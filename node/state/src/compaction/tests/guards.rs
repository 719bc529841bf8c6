//! Compaction against late and repeated entries, and at the edges of segments and of the expiry of
//! tombstones.

use super::*;
use crate::transactions::{AbortedTransaction, PartitionTransactions};

fn begin(base: i64, next: i64) -> CompactionStep {
    CompactionStep::BeginRewrite { revision: 0, base, next }
}

fn mark_clean(revision: u64, next: i64) -> CompactionStep {
    CompactionStep::MarkClean { revision, pass: pass(next, 1) }
}

fn rewritten(policy: &str) -> Partition {
    let mut partition = sealed(policy);
    step(&mut partition, BEGIN).unwrap();
    step(&mut partition, fillers(&[(0, 1000)])).unwrap();
    partition
}

#[test]
fn a_seal_ends_the_segment_that_has_the_offset_before_its_own() {
    let mut partition = sealed("compact");
    append(&mut partition);
    step(&mut partition, CompactionStep::SealSegment { below: 1001 }).unwrap();
    assert_eq!(partition.sealed_end(), 2000);
}

#[test]
fn a_topic_that_is_no_longer_compacted_takes_no_step() {
    let mut partition = sealed("compact");
    append(&mut partition);
    assert!(partition.take_settings(&settings("delete", 2)));
    let seal = CompactionStep::SealSegment { below: 2000 };
    assert_eq!(step(&mut partition, seal), Err(Refusal::Outdated));
}

#[test]
fn neither_a_rewrite_nor_a_pass_reaches_into_the_open_segment() {
    let mut partition = sealed("compact");
    append(&mut partition);
    for wrong in [begin(0, 1001), begin(-1, 1000), begin(1000, 1000), mark_clean(0, 1001)] {
        assert!(
            matches!(step(&mut partition, wrong.clone()), Err(Refusal::Invalid(_))),
            "{wrong:?}"
        );
    }
    step(&mut partition, begin(999, 1000)).unwrap();
    step(&mut partition, mark_clean(0, 1000)).unwrap();
}

#[test]
fn a_rewrite_begins_only_while_retention_has_left_one_of_its_records() {
    let mut partition = sealed("compact,delete");
    partition.advance_log_start(999).unwrap();
    step(&mut partition, BEGIN).unwrap();
    partition.advance_log_start(1000).unwrap();
    assert_eq!(step(&mut partition, BEGIN), Err(Refusal::Outdated));
}

#[test]
fn batches_and_the_swap_of_an_earlier_rewrite_do_not_enter_the_next_one() {
    let mut partition = rewritten("compact");
    let later = StepAt { at: TopicPartition::default(), index: GENERATION + 1, term: 2 };
    partition.compact(BEGIN, later).unwrap();
    for late in [fillers(&[(0, 1000)]), SWAP] {
        assert_eq!(step(&mut partition, late), Err(Refusal::Outdated));
    }
}

#[test]
fn a_repeated_batch_and_two_batches_in_one_are_refused() {
    let mut partition = sealed("compact");
    step(&mut partition, BEGIN).unwrap();
    step(&mut partition, fillers(&[(0, 5)])).unwrap();
    assert!(matches!(step(&mut partition, fillers(&[(0, 5)])), Err(Refusal::Invalid(_))));
    let batch = [filler(5, 5), filler(10, 5)].concat().into();
    let batches = vec![RewrittenBatch { append_time_ms: 0, batch }];
    let both = CompactionStep::RewriteBatches { generation: GENERATION, batches };
    assert_eq!(step(&mut partition, both), Err(Refusal::BadBatch));
}

#[test]
fn a_pass_that_was_planned_before_a_swap_marks_nothing_clean() {
    let mut partition = rewritten("compact");
    step(&mut partition, SWAP).unwrap();
    assert_eq!(step(&mut partition, mark_clean(0, 1000)), Err(Refusal::Outdated));
    step(&mut partition, mark_clean(1, 1000)).unwrap();
}

#[test]
fn the_end_of_a_pass_discards_an_unfinished_rewrite() {
    let mut partition = rewritten("compact");
    step(&mut partition, mark_clean(0, 1000)).unwrap();
    assert_eq!(step(&mut partition, SWAP), Err(Refusal::Outdated));
}

#[test]
fn a_swap_forgets_only_the_aborts_whose_markers_it_has_rewritten() {
    let aborted =
        |marker_offset| AbortedTransaction { producer_id: 7, first_offset: 0, marker_offset };
    let mut partition = rewritten("compact");
    let known =
        PartitionTransactions { aborted: vec![aborted(999), aborted(1000)], ..Default::default() };
    partition.transactions = Some(known.into());
    step(&mut partition, SWAP).unwrap();
    assert_eq!(partition.transactions.unwrap().aborted, [aborted(1000)]);
}

#[test]
fn a_tombstone_expires_exactly_after_its_retention_and_a_repeated_pass_does_not_move_that() {
    let mut compaction = Compaction::default();
    compaction.mark_clean(pass(100, 10));
    compaction.mark_clean(pass(100, 12));
    assert_eq!(compaction.marks.len(), 1);
    assert_eq!([14, 15].map(|now_ms| compaction.expired_below(now_ms, 5)), [0, 100]);
    assert_eq!(compaction.expired_below(99, i64::MAX), 0);
}

#[test]
fn a_clock_that_has_gone_back_expires_no_earlier_tombstone_sooner() {
    let mut compaction = Compaction::default();
    for (number, time_ms) in (1..).zip([50, 10]) {
        compaction.mark_clean(pass(number, time_ms));
    }
    assert_eq!(compaction.expired_below(20, 0), 0);

    compaction.marks =
        (1..).zip([1, 50, 10]).map(|(offset, time_ms)| CleanMark { offset, time_ms }).collect();
    compaction.join_closest_marks();
    assert_eq!([49, 50].map(|now_ms| compaction.expired_below(now_ms, 0)), [1, 3]);
}

#[test]
fn a_pass_that_ends_early_leaves_the_clean_end_and_a_whole_one_drops_spent_marks() {
    let mut compaction = Compaction::default();
    compaction.mark_clean(pass(100, 1));
    compaction.mark_clean(FinishedPass { first_tombstone: None, ..pass(99, 2) });
    assert_eq!((compaction.clean_to, compaction.first_tombstone), (100, Some(99)));
    compaction.mark_clean(FinishedPass { first_tombstone: None, ..pass(100, 3) });
    assert_eq!((compaction.first_tombstone, compaction.marks.len()), (None, 0));
}

#[test]
fn a_mark_stays_only_while_a_tombstone_lies_below_it() {
    for (first_tombstone, marks) in [(99, 2), (100, 1)] {
        let mut compaction = Compaction::default();
        compaction.mark_clean(pass(100, 1));
        compaction
            .mark_clean(FinishedPass { first_tombstone: Some(first_tombstone), ..pass(200, 2) });
        assert_eq!(compaction.marks.len(), marks);
    }
}

#[test]
fn an_unreadable_batch_beyond_a_pass_lets_no_dirty_tombstone_expire() {
    let mut compaction = Compaction::default();
    compaction.mark_clean(FinishedPass { first_unreadable: Some(200), ..pass(100, 1) });
    assert_eq!(compaction.expired_below(i64::MAX, 0), 100);
}

#[test]
fn only_the_first_batch_of_a_rewrite_starts_its_segment_and_all_count_with_their_frames() {
    let mut partition = sealed("compact");
    let compaction = |partition: &Partition| partition.compaction.clone().unwrap();
    assert!(!compaction(&partition).is_rewriting());
    step(&mut partition, BEGIN).unwrap();
    let effects = step(&mut partition, fillers(&[(0, 5), (5, 5)])).unwrap();
    let starts = |effect| matches!(effect, Effect::Rewritten { batch, .. } if batch.starts_segment);
    assert_eq!(effects.into_iter().map(starts).collect::<Vec<_>>(), [true, false]);
    assert!(compaction(&partition).is_rewriting());
    let framed = (filler(0, 5).len() + FRAME_OVERHEAD) as u64;
    assert_eq!(compaction(&partition).rewrite.unwrap().bytes, 2 * framed);
}
