//! Tests of assigning and revoking partitions, on real batches.

use bytes::Bytes;

use super::super::Chunk;
use super::*;
use crate::connections::StreamId;

const STREAM: StreamId = StreamId { node: 1, incarnation: 1 };
const BATCHES: &[u8] = include_bytes!("../../../../../../proto/tests/data/batches-none.log");

fn at(partition: i32) -> TopicPartition {
    TopicPartition::new("t", partition)
}

/// Returns a state with partitions 0 to 2 open under epoch 10.
fn state() -> ConsumerState {
    let mut state = ConsumerState::new(true);
    for partition in 0..3 {
        state.add_partition(at(partition), [7; 16], 10, 0);
        state.release(&at(partition), 10);
    }
    state
}

fn fetch(state: &mut ConsumerState, partition: i32, batches: &[u8], next_offset: i64) {
    let run = state.slot(&at(partition)).unwrap().run;
    let chunk = Chunk {
        batches: Bytes::copy_from_slice(batches),
        next_offset,
        stream: STREAM,
        credit: batches.len(),
    };
    state.fetched(run, chunk, next_offset);
}

fn hand_out(state: &mut ConsumerState, most: usize) -> Vec<(i32, i64, Option<i64>)> {
    let mut records = Vec::new();
    state.hand_out(most, &mut records).unwrap();
    records.iter().map(|r| (r.partition, r.offset, r.fencing_epoch)).collect()
}

#[test]
fn nothing_is_handed_out_or_fetched_before_the_application_knows() {
    let mut state = ConsumerState::new(true);
    state.add_partition(at(0), [7; 16], 10, 0);
    assert!(state.wanted().is_empty());
    assert!(state.positions(true).is_empty(), "nor committed");
    state.release(&at(0), 9);
    assert!(state.wanted().is_empty(), "released under another ownership");
    state.release(&at(0), 10);
    assert_eq!(state.wanted().len(), 1);
}

#[test]
fn draining_stops_one_partition_and_gives_its_credit_back() {
    let mut state = state();
    fetch(&mut state, 0, BATCHES, 1000);
    fetch(&mut state, 1, BATCHES, 1000);
    assert_eq!(hand_out(&mut state, 1), [(0, 0, Some(10))]);
    state.drain(&at(0));
    assert_eq!(state.returned(STREAM), i64::try_from(BATCHES.len()).unwrap());
    assert_eq!(hand_out(&mut state, 1), [(1, 0, Some(10))]);
    assert!(state.has_in_hand(&at(0)));
    state.finish_handed();
    assert!(!state.has_in_hand(&at(0)));
    assert_eq!(state.remove_partition(&at(0)).unwrap().offset, 1);
}

#[test]
fn a_frame_on_its_way_while_draining_does_not_move_the_position() {
    let mut state = state();
    fetch(&mut state, 0, BATCHES, 1000);
    assert_eq!(hand_out(&mut state, 1).len(), 1);
    let old_run = state.slot(&at(0)).unwrap().run;
    state.drain(&at(0));
    let late = Chunk { batches: Bytes::new(), next_offset: 2000, stream: STREAM, credit: 0 };
    assert!(!state.fetched(old_run, late, 2000));
    assert_eq!(state.remove_partition(&at(0)).unwrap().offset, 1);
}

#[test]
fn letting_one_go_forgets_nothing_of_what_is_in_hand_of_others() {
    let mut state = state();
    fetch(&mut state, 2, BATCHES, 1000);
    assert_eq!(hand_out(&mut state, 1), [(2, 0, Some(10))]);
    state.remove_partition(&at(0));
    assert!(state.has_in_hand(&at(2)) && !state.has_in_hand(&at(1)));
    state.finish_handed();
    assert_eq!(state.positions(true)[&at(2)].offset, 1);
    assert_eq!(hand_out(&mut state, 1), [(2, 1, Some(10))], "it goes on where it was");
}

#[test]
fn what_is_in_hand_of_a_partition_that_was_let_go_is_known_when_it_comes_back() {
    let mut state = state();
    fetch(&mut state, 0, BATCHES, 1000);
    hand_out(&mut state, 1);
    state.remove_partition(&at(0));
    state.add_partition(at(0), [7; 16], 11, 0);
    assert!(state.has_in_hand(&at(0)));
    state.finish_handed();
    assert!(!state.has_in_hand(&at(0)));
}

#[test]
fn what_is_in_hand_keeps_its_ownership_over_a_reset() {
    let mut state = state();
    fetch(&mut state, 0, BATCHES, 1000);
    hand_out(&mut state, 1);
    state.add_partition(at(0), [7; 16], 11, 50);
    state.release(&at(0), 11);
    assert_eq!(state.epoch_in_hand(&at(0)).unwrap(), Some(10));
    assert_eq!(state.positions(false)[&at(0)].fencing_epoch, Some(10));
    let finished = &state.positions(true)[&at(0)];
    assert_eq!((finished.offset, finished.fencing_epoch), (50, Some(11)));
    state.finish_handed();
    assert_eq!(state.epoch_in_hand(&at(0)).unwrap(), Some(11));
}

#[test]
fn an_idle_frame_behind_fetched_batches_does_not_skip_them_while_paused() {
    let mut state = state();
    fetch(&mut state, 0, BATCHES, 1000);
    state.set_paused(&at(0), true).unwrap();
    fetch(&mut state, 0, &[], 1500);
    state.set_paused(&at(0), false).unwrap();
    assert_eq!(hand_out(&mut state, 1), [(0, 0, Some(10))]);
}

#[test]
fn a_partition_without_a_start_has_nothing_to_commit_until_the_application_seeks() {
    let mut state = ConsumerState::new(true);
    state.add_partition(at(0), [7; 16], 10, 0);
    state.cannot_start(&at(0), Error::NoGroup);
    state.release(&at(0), 10);
    assert!(state.positions(true).is_empty() && state.wanted().is_empty());
    state.seek(&at(0), 7).unwrap();
    assert_eq!(state.positions(true)[&at(0)].offset, 7);
    assert_eq!(state.wanted().len(), 1);
}

#[test]
fn a_partition_with_a_backlog_yields_to_the_next_after_each_chunk() {
    let mut state = state();
    fetch(&mut state, 0, BATCHES, 1_000_000);
    fetch(&mut state, 0, BATCHES, 2_000_000);
    fetch(&mut state, 1, BATCHES, 1_000_000);
    while hand_out(&mut state, 1)[0].0 == 0 {}
    assert_eq!(state.slots[0].chunks.len(), 1, "the second chunk waits for its turn");
}

#[test]
fn records_before_a_corrupt_batch_count_as_handed_out() {
    let mut state = state();
    let mut batches = BATCHES.repeat(2);
    *batches.last_mut().unwrap() ^= 1;
    fetch(&mut state, 0, &batches, 1000);
    let records = hand_out(&mut state, usize::MAX);
    assert!(state.has_in_hand(&at(0)));
    assert_eq!(state.finish_handed(), u64::try_from(records.len()).unwrap());
    assert_eq!(state.positions(true)[&at(0)].offset, records.last().unwrap().1 + 1);
    assert!(matches!(state.hand_out(1, &mut Vec::new()), Err(Error::Corrupt { .. })));
}
