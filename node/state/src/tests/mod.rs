//! Checks random logs against the client guarantees: contiguous offsets, each producer's records
//! once and in order, equal states from equal logs. Planted bugs prove the checks of guarantees.

use std::collections::BTreeMap;

use proptest::prelude::*;
use proptest::test_runner::{Config, TestCaseResult, TestError, TestRng, TestRunner};
use waymark_proto::ids::{ShardId, TopicPartition};

pub(crate) mod arbitrary;
mod arbitrary_audit;
mod arbitrary_defaults;
mod arbitrary_mirror;
mod arbitrary_moves;
mod arbitrary_schemas;
mod arbitrary_shares;
mod arbitrary_standby;
mod arbitrary_tiering;
mod arbitrary_topology;
mod arbitrary_transactions;
mod effects;
mod eviction;
mod kafka_compatibility;
mod shares;
mod transactions;

use waymark_node_base::mutants;

use crate::batch::BatchHeader;
use crate::command::{CatalogCommand, Command, CommitOffsets, Committer, OffsetCommit};
use crate::feature::Features;
use crate::mirror::MirrorEntry;
use crate::reply::{Effect, Refusal, Reply};
use crate::shard::{EntryAt, ShardState};

type LogEntries = Vec<(EntryAt, Command)>;

/// Checks that each producer epoch's appends to a partition start at sequence 0 and have no gap or
/// duplicate, and that the partition's offsets are contiguous.
fn appends_are_once_and_in_order(log: LogEntries) -> TestCaseResult {
    let mut state = ShardState::new(ShardId::CATALOG);
    let mut next_offsets: BTreeMap<TopicPartition, i64> = BTreeMap::new();
    let mut next_sequences: BTreeMap<(TopicPartition, i64, i16), i32> = BTreeMap::new();
    for (at, command) in log {
        for effect in state.apply(at, command).effects {
            let Effect::Append(batch) = effect else { continue };
            let next = next_offsets.insert(batch.at, batch.next_offset).unwrap_or(0);
            prop_assert_eq!(batch.base_offset, next);
            let whole = [batch.stamp.as_slice(), &batch.body].concat();
            let header = BatchHeader::read(&whole).expect("only batches are appended");
            prop_assert_eq!(batch.next_offset - next, i64::from(header.record_count));
            if let Some(sent) = header.sequence {
                let key = (batch.at, sent.producer_id, sent.epoch);
                let next = next_sequences.insert(key, sent.first + sent.count).unwrap_or(0);
                prop_assert_eq!(sent.first, next);
            }
        }
        for (at, view) in state.partitions() {
            prop_assert_eq!(view.next_offset, next_offsets.get(&at).copied().unwrap_or(0));
        }
    }
    Ok(())
}

/// Checks that a sole committer's offset is only replaced by a commit with an equal or higher
/// sequence.
fn commits_of_a_member_never_go_back(sequences: Vec<i64>) -> TestCaseResult {
    let mut state = ShardState::new(ShardId(1));
    let at = EntryAt { index: 1, term: 1, leader: Default::default() };
    let mut newest = 0;
    for commit_seq in sequences {
        let item = OffsetCommit { offset: commit_seq * 10, ..OffsetCommit::default() };
        let commit = CommitOffsets {
            group: "g".to_owned(),
            committer: Committer::Outside { name: "m".to_owned(), in_line: false },
            items: vec![item],
            commit_seq,
            ..CommitOffsets::default()
        };
        let applied = state.apply(at, Command::CommitOffsets(commit));
        let late = commit_seq < newest;
        let verdict = if late { Err(Refusal::Superseded) } else { Ok(()) };
        prop_assert_eq!(applied.reply, Reply::Committed(vec![verdict]));
        newest = newest.max(commit_seq);
        prop_assert_eq!(
            state.committed("g", TopicPartition::default()).map(|stored| stored.offset),
            Some(newest * 10)
        );
    }
    Ok(())
}

/// Scales a test's own number of cases by the factor that `PROPTEST_CASES` applies to all others.
pub(crate) fn scaled_cases(usual: u32) -> u32 {
    const USUAL_CASES: u32 = 256;
    usual.saturating_mul(Config::default().cases).div_ceil(USUAL_CASES)
}

fn runner() -> TestRunner {
    TestRunner::new(Config { failure_persistence: None, ..Config::default() })
}

/// Searches for a case that shows a planted bug. It tries no more cases than a check does, and
/// always the same ones, so that chance cannot fail the test.
pub(crate) fn some_case_fails<S: Strategy>(
    cases: &S,
    check: impl Fn(S::Value) -> TestCaseResult,
) -> bool {
    let config = Config { failure_persistence: None, max_shrink_iters: 0, ..Config::default() };
    let rng = TestRng::deterministic_rng(config.rng_algorithm);
    matches!(TestRunner::new_with_rng(config, rng).run(cases, check), Err(TestError::Fail(..)))
}

#[test]
fn a_random_log_appends_once_and_in_order() {
    let logs = arbitrary::log(arbitrary::produce());
    runner().run(&logs, appends_are_once_and_in_order).unwrap();
}

#[test]
fn random_commits_of_one_member_never_go_back() {
    let sequences = prop::collection::vec(1_i64..9, 0..20);
    runner().run(&sequences, commits_of_a_member_never_go_back).unwrap();
}

/// Checks that no delayed command reopens the partitions of a closed topic.
fn closed_topics_stay_closed(log: LogEntries) -> TestCaseResult {
    let mut state = ShardState::new(ShardId(1));
    let mut closed = std::collections::BTreeSet::new();
    for (at, command) in log {
        if let Command::ClosePartitions { topic } = &command {
            closed.insert(*topic);
        }
        state.apply(at, command);
        prop_assert!(state.partitions().all(|(at, _)| !closed.contains(&at.topic)));
    }
    Ok(())
}

/// A group's floor rises unless it is lowered on purpose, and retention that saw a higher one
/// removes nothing.
fn what_is_held_stays(log: LogEntries) -> TestCaseResult {
    let mut state = ShardState::new(ShardId::CATALOG);
    for (at, command) in log {
        let before: BTreeMap<TopicPartition, (i64, Option<i64>)> =
            state.partitions().map(|(at, view)| (at, (view.log_start, view.hold_floor))).collect();
        state.apply(at, command.clone());
        for (at, view) in state.partitions() {
            let Some((log_start, floor)) = before.get(&at) else { continue };
            match &command {
                Command::SetHolds { lower: false, .. } => prop_assert!(view.hold_floor >= *floor),
                Command::SetHolds { lower: true, .. } => prop_assert!(view.hold_floor <= *floor),
                Command::AdvanceLogStart { items } => {
                    let held = floor.unwrap_or(i64::MAX);
                    let mut rises =
                        items.iter().filter(|rise| rise.at == at && rise.to > *log_start);
                    let may = rises.any(|rise| rise.floor_seen.is_none_or(|seen| seen <= held));
                    prop_assert!(may || view.log_start == *log_start);
                }
                Command::OpenPartitions { .. } | Command::AlterPartitions { .. } => {}
                // A floor is never below the log start, which an import raises.
                Command::Mirror(_) => prop_assert!(view.hold_floor >= *floor),
                _ => prop_assert_eq!(view.hold_floor, *floor),
            }
        }
    }
    Ok(())
}

#[test]
fn in_a_random_log_what_is_held_stays() {
    runner().run(&arbitrary::log(arbitrary::command()), what_is_held_stays).unwrap();
}

#[test]
fn a_topic_that_was_deleted_is_neither_opened_late_nor_created_again() {
    let mut state = ShardState::new(ShardId::CATALOG);
    let at = |index| EntryAt { index, term: 1, leader: Default::default() };
    let create = || arbitrary::create(arbitrary::topic(1), "a", 1);
    let delete = CatalogCommand::DeleteTopic { topic: arbitrary::topic(1), successor_epoch: None };
    let gone = CatalogCommand::TopicStep { topic: arbitrary::topic(1), version: 2 };
    for (index, command) in
        (1..).zip([arbitrary::bootstrap(3), arbitrary::pool(3, 1), create(), delete, gone])
    {
        let applied = state.apply(at(index), Command::Catalog(command));
        assert!(!matches!(applied.reply, Reply::Refused(_)), "{:?}", applied.reply);
    }
    let again = state.apply(at(9), Command::Catalog(create()));
    assert!(matches!(again.reply, Reply::Refused(Refusal::Invalid(_))), "{:?}", again.reply);
    assert!(runner().run(&arbitrary::log(arbitrary::command()), closed_topics_stay_closed).is_ok());
}

proptest! {
    #[test]
    fn equal_logs_give_equal_states_effects_and_rows(log in arbitrary::log(arbitrary::command())) {
        let mut states = [ShardState::new(ShardId::CATALOG), ShardState::new(ShardId::CATALOG)];
        for (at, command) in log {
            // One replica has the command at hand, the other reads it from its log.
            let encoded = command.encode(Features::all()).unwrap();
            let [first, second] = &mut states;
            let mut read = second.apply_encoded(at, encoded, Features::all()).unwrap();
            let has_batches =
                matches!(command, Command::Produce(_) | Command::Mirror(MirrorEntry::Import(_)));
            for effect in &mut read.effects {
                // Only the replica that decodes the entry can know where a batch lies in it.
                match effect {
                    Effect::Append(batch) => prop_assert_eq!(batch.payload_at.take().is_some(), has_batches, "a marker is no part of its entry"),
                    Effect::Copied(batch) => prop_assert!(batch.payload_at.take().is_some(), "a copied batch is part of its entry"),
                    _ => {}
                }
            }
            prop_assert_eq!(first.apply(at, command), read);
        }
        let [first, second] = &mut states;
        prop_assert_eq!(first.drain_rows(), second.drain_rows());
        prop_assert_eq!(first, second);
    }

    #[test]
    fn a_leader_epoch_rises_with_each_leadership(log in arbitrary::log(arbitrary::command())) {
        let mut state = ShardState::new(ShardId(1));
        let mut last = None;
        let mut leaders = 0;
        for (at, _) in log {
            let changed = last.replace((at.term, at.leader)) != Some((at.term, at.leader));
            leaders += i64::from(changed);
            prop_assert_eq!(state.observe(at).effects.contains(&Effect::LeaderChanged), changed);
            prop_assert_eq!(state.leaders.seen, leaders);
        }
    }
}

#[test]
fn an_entry_that_is_no_command_is_refused_and_counts_its_leader() {
    let mut state = ShardState::new(ShardId(1));
    let at = EntryAt { index: 1, term: 7, leader: Default::default() };
    let damaged = bytes::Bytes::from_static(b"\x01?");
    let applied = state.apply_encoded(at, damaged, Features::all()).unwrap();
    assert!(matches!(applied.reply, Reply::Refused(Refusal::Invalid(_))));
    assert_eq!(applied.effects, [Effect::LeaderChanged]);
}

/// Returns entries from newer releases: an unknown format, an unknown kind, an unknown feature.
fn later_entries() -> [bytes::Bytes; 3] {
    // Field 45 of the command: one name, "x".
    let feature: &[u8] = &[1, 0xea, 0x02, 3, 0x0a, 1, b'x'];
    [&[2_u8, 0xa2, 0x1f, 0], &[1_u8, 0xa2, 0x1f, 0][..], feature].map(bytes::Bytes::from_static)
}

fn is_stopped_by_later_entries() -> bool {
    later_entries().into_iter().all(|entry| {
        let mut state = ShardState::new(ShardId::CATALOG);
        let at = EntryAt { index: 5, term: 7, leader: Default::default() };
        let stopped = state.apply_encoded(at, entry, Features::all());
        matches!(stopped, Err(crate::NotApplied::Later(later)) if later.index == 5)
            && state == ShardState::new(ShardId::CATALOG)
    })
}

#[test]
fn an_entry_of_a_later_program_changes_nothing_and_is_no_verdict() {
    assert!(is_stopped_by_later_entries());
}

mod planted_bugs {
    use super::*;

    #[test]
    fn appending_a_repeat_again_is_caught() {
        let _bug = mutants::plant("dup-appends");
        let logs = arbitrary::log(arbitrary::produce());
        assert!(some_case_fails(&logs, appends_are_once_and_in_order));
    }

    #[test]
    fn using_an_offset_twice_is_caught() {
        let _bug = mutants::plant("offset-reused");
        let logs = arbitrary::log(arbitrary::produce());
        assert!(some_case_fails(&logs, appends_are_once_and_in_order));
    }

    #[test]
    fn letting_a_late_commit_win_is_caught() {
        let _bug = mutants::plant("superseded-ignored");
        let sequences = prop::collection::vec(1_i64..9, 0..20);
        assert!(some_case_fails(&sequences, commits_of_a_member_never_go_back));
    }
}
