//! Tests the steps of compaction on one partition.

mod guards;

use waymark_node_base::mutants;
use waymark_proto::batch::filler;

use super::*;
use crate::SequenceRule;
use crate::batch::tests::batch;
use crate::command::{PartitionSettings, ProduceItem};
use crate::partition::AppendAt;
use crate::retention_holds::Hold;
use crate::topic_config::TopicConfig;

const GENERATION: u64 = 7;

fn settings(policy: &str, version: u64) -> PartitionSettings {
    let keys = [("cleanup.policy", policy), ("retention.hold.groups", "g")];
    TopicConfig::parse(keys).unwrap().settings(version)
}

fn step(partition: &mut Partition, step: CompactionStep) -> Result<Vec<Effect>, Refusal> {
    partition.compact(step, StepAt { at: TopicPartition::default(), index: GENERATION, term: 1 })
}

/// Appends a thousand records, and returns whether they began a segment.
fn append(partition: &mut Partition) -> bool {
    let item = ProduceItem {
        at: TopicPartition::default(),
        expected_base_offset: None,
        batch: batch(None, 1000, 100),
        sequence_rule: SequenceRule::Strict,
        transaction: None,
    };
    let at = AppendAt { index: 1, term: 1, append_time_ms: 0, leaders_seen: 0 };
    partition.append(&item, &at).unwrap().stored.unwrap().starts_segment
}

/// Returns a partition of a thousand records in a sealed segment.
fn sealed(policy: &str) -> Partition {
    let mut partition = Partition::new(settings(policy, 1), 0);
    append(&mut partition);
    step(&mut partition, CompactionStep::SealSegment { below: 1000 }).unwrap();
    partition
}

fn fillers(ranges: &[(i64, i32)]) -> CompactionStep {
    let one = |(base, offsets): &(i64, i32)| RewrittenBatch {
        append_time_ms: 0,
        batch: filler(*base, *offsets),
    };
    let batches = ranges.iter().map(one).collect();
    CompactionStep::RewriteBatches { generation: GENERATION, batches }
}

const BEGIN: CompactionStep = CompactionStep::BeginRewrite { revision: 0, base: 0, next: 1000 };
const SWAP: CompactionStep = CompactionStep::SwapSegments { generation: GENERATION };

fn pass(next: i64, time_ms: i64) -> FinishedPass {
    FinishedPass { next, time_ms, first_tombstone: Some(0), first_unreadable: None }
}

#[test]
fn a_late_seal_leaves_the_next_segment_open() {
    let mut partition = sealed("compact");
    assert!(append(&mut partition));
    step(&mut partition, CompactionStep::SealSegment { below: 1000 }).unwrap();
    assert!(!append(&mut partition));
    let begin = CompactionStep::BeginRewrite { revision: 0, base: 0, next: 3000 };
    assert!(matches!(step(&mut partition, begin), Err(Refusal::Invalid(_))));
}

#[test]
fn a_rewrite_replaces_its_segments_only_once_it_covers_them_without_a_gap() {
    let mut partition = sealed("compact");
    step(&mut partition, BEGIN).unwrap();
    let before = partition.clone();
    for wrong in [&[(1, 5)][..], &[(0, 5), (6, 5)], &[(0, 1001)], &[(0, 0)]] {
        assert!(step(&mut partition, fillers(wrong)).is_err(), "{wrong:?}");
        assert_eq!(partition, before);
    }
    assert_eq!(step(&mut partition, fillers(&[(0, 5), (5, 990)])).unwrap().len(), 2);
    assert!(step(&mut partition, SWAP).is_err());
    step(&mut partition, fillers(&[(995, 5)])).unwrap();
    assert!(matches!(step(&mut partition, SWAP).unwrap()[..], [Effect::Swap { .. }]));
    assert_eq!(step(&mut partition, SWAP), Err(Refusal::Outdated));
    assert_eq!(step(&mut partition, BEGIN), Err(Refusal::Outdated), "its segments are gone");
}

/// Returns whether a complete rewrite is swapped in after a change.
fn swaps_after(change: fn(&mut Partition)) -> bool {
    let mut partition = sealed("compact,delete");
    partition.set_floor(&hold(900), false).unwrap();
    step(&mut partition, BEGIN).unwrap();
    step(&mut partition, fillers(&[(0, 1000)])).unwrap();
    change(&mut partition);
    step(&mut partition, SWAP).is_ok()
}

fn hold(floor: i64) -> Hold {
    Hold { group: "g".to_owned(), at: TopicPartition::default(), floor, term: 1 }
}

fn lower_the_floor(partition: &mut Partition) {
    partition.set_floor(&hold(5), true).unwrap();
}

#[test]
fn a_plan_is_outdated_by_new_settings_a_lower_floor_and_the_removal_of_its_records() {
    assert!(swaps_after(|it| drop(it.set_floor(&hold(950), false))));
    assert!(swaps_after(|it| drop(it.advance_log_start(999))));
    assert!(!swaps_after(|it| drop(it.advance_log_start(1000))));
    assert!(!swaps_after(|it| assert!(it.take_settings(&settings("compact", 2)))));
    assert!(!swaps_after(|it| assert!(it.take_settings(&settings("delete", 2)))));
    assert!(!swaps_after(lower_the_floor));
}

#[test]
fn the_log_start_of_a_topic_that_is_only_compacted_stays() {
    assert_eq!(sealed("compact").advance_log_start(5), Err(Refusal::OnlyCompacted));
    assert_eq!(sealed("delete , compact").advance_log_start(5), Ok(5));
}

#[test]
fn late_retention_in_a_compacted_topic_is_caught() {
    let _bug = mutants::plant("late-retention-deletes");
    assert_eq!(sealed("compact").advance_log_start(5), Ok(5));
}

#[test]
fn a_tombstone_never_expires_early_however_many_passes_follow() {
    let mut compaction = Compaction::default();
    for number in 1..=1000 {
        compaction.mark_clean(pass(number, number * 10));
    }
    assert_eq!(compaction.marks.len(), MOST_MARKS);
    for number in 1..=1000 {
        let expired = compaction.expired_below(number * 10 + 500, 500);
        assert!((number - 40..=number).contains(&expired), "{expired} after pass {number}");
    }
}

#[test]
fn a_pass_that_ends_early_forgets_no_tombstone() {
    let mut compaction = Compaction::default();
    compaction.mark_clean(FinishedPass { first_tombstone: Some(70), ..pass(100, 1) });
    compaction.mark_clean(FinishedPass { first_tombstone: None, ..pass(50, 2) });
    assert_eq!((compaction.first_tombstone, compaction.expired_below(1, 0)), (Some(70), 100));
}

fn expired_despite_an_unreadable_batch() -> i64 {
    let mut compaction = Compaction::default();
    compaction.mark_clean(FinishedPass { first_unreadable: Some(30), ..pass(100, 1) });
    compaction.expired_below(i64::MAX, 0)
}

#[test]
fn no_tombstone_above_an_unreadable_batch_expires() {
    assert_eq!(expired_despite_an_unreadable_batch(), 30);
}
