//! Row tests: states round-trip, and corrupt or refused input leaves no trace.

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::prelude::*;
use waymark_node_base::mutants;
use waymark_proto::ids::ShardId;

use super::*;
use crate::access::AuditTopicChange;
use crate::command::{CatalogCommand, CommitOffsets, OffsetCommit};
use crate::shard::EntryAt;
use crate::standby::{PairChange, PairPeer, StandbyEntry};
use crate::tests::arbitrary;
use crate::{Command, Features};

type Table = BTreeMap<Vec<u8>, Vec<u8>>;

/// Applies drained rows to a table, as storage does.
fn keep(table: &mut Table, rows: Vec<Row>) {
    for row in rows {
        match row.value {
            Some(value) => table.insert(row.key, value),
            None => table.remove(&row.key),
        };
    }
}

fn restored(table: &Table) -> ShardState {
    let rows: Vec<(Vec<u8>, Vec<u8>)> = table.clone().into_iter().collect();
    ShardState::from_rows(ShardId::CATALOG, &rows).unwrap()
}

/// All rows of a state, as replicas compare them.
fn whole(state: ShardState) -> Table {
    state.into_rows().flatten().map(|row| (row.key, row.value.unwrap())).collect()
}

#[test]
fn a_topic_that_a_standby_creates_comes_back_from_its_rows_with_the_same_role() {
    let mut state = ShardState::new(ShardId::CATALOG);
    let peer = PairPeer { cluster_id: "other".into(), name: "east".into(), term: 1, id_ceiling: 3 };
    let change = PairChange::BecomeStandby { peer, adopted: Vec::new(), deleted: Vec::new() };
    let enable =
        AuditTopicChange::Enable { topic: arbitrary::topic(1), replication: 3, time_ms: 4 };
    let commands = [
        arbitrary::bootstrap(3),
        arbitrary::pool(3, 3),
        CatalogCommand::Standby(StandbyEntry { term: 0, time_ms: 2, change }),
        CatalogCommand::AuditTopic(enable),
    ];
    for (index, command) in (0..).zip(commands) {
        state.apply(
            EntryAt { index, term: 1, leader: Default::default() },
            Command::Catalog(command),
        );
    }
    state.drain_rows();
    assert_eq!(state.catalog().unwrap().topics().count(), 1);
    assert_eq!(restored(&whole(state.clone())), state);
}

proptest! {
    #[test]
    fn a_state_comes_back_from_all_rows_drained_so_far(
        log in arbitrary::log(arbitrary::command()),
        drain_every in 1_usize..20,
    ) {
        let mut state = ShardState::new(ShardId::CATALOG);
        let mut table = Table::new();
        for (number, (at, command)) in log.into_iter().enumerate() {
            state.apply(at, command);
            if number % drain_every == 0 {
                keep(&mut table, state.drain_rows());
                prop_assert_eq!(&restored(&table), &state);
            }
        }
        keep(&mut table, state.drain_rows());
        prop_assert_eq!(&restored(&table), &state);
        prop_assert!(state.drain_rows().is_empty(), "nothing is drained twice");
        let rows = whole(state.clone());
        prop_assert!(rows.keys().eq(table.keys()), "the whole has a row for each that was drained");
        prop_assert_eq!(&rows, &whole(restored(&table)), "replicas compare equal");
        prop_assert_eq!(&restored(&rows), &state);
    }

    #[test]
    fn a_restored_state_goes_on_as_the_original(
        log in arbitrary::log(arbitrary::command()),
        cut in any::<prop::sample::Index>(),
    ) {
        let mut original = ShardState::new(ShardId::CATALOG);
        let mut table = Table::new();
        let cut = cut.index(log.len());
        for (at, command) in &log[..cut] {
            original.apply(*at, command.clone());
        }
        keep(&mut table, original.drain_rows());
        let mut copy = restored(&table);
        for (at, command) in &log[cut..] {
            prop_assert_eq!(original.apply(*at, command.clone()), copy.apply(*at, command.clone()));
        }
        prop_assert_eq!(original.drain_rows(), copy.drain_rows());
        prop_assert_eq!(original, copy);
    }

    #[test]
    fn drained_rows_are_sorted_and_each_key_comes_once(log in arbitrary::log(arbitrary::command())) {
        let mut state = ShardState::new(ShardId::CATALOG);
        for (at, command) in log {
            state.apply(at, command);
        }
        let rows = state.drain_rows();
        prop_assert!(rows.is_sorted_by(|a, b| a.key < b.key));
    }

    #[test]
    fn rows_that_no_state_wrote_are_an_error_or_a_state(
        tag in 0_u8..16,
        key in prop::collection::vec(any::<u8>(), 0..40),
        value in prop::collection::vec(any::<u8>(), 0..40),
    ) {
        let key = [vec![tag], key].concat();
        let _ = ShardState::from_rows(ShardId::CATALOG, &[(key, value)]);
    }

    #[test]
    fn a_damaged_row_never_panics_in_load_or_in_apply(
        log in arbitrary::log(arbitrary::command()),
        row in any::<prop::sample::Index>(),
        at in any::<prop::sample::Index>(),
        byte in any::<u8>(),
    ) {
        let mut state = ShardState::new(ShardId::CATALOG);
        for (at, command) in &log {
            state.apply(*at, command.clone());
        }
        let mut table = Table::new();
        keep(&mut table, state.drain_rows());
        let mut rows: Vec<(Vec<u8>, Vec<u8>)> = table.into_iter().collect();
        let row = row.index(rows.len());
        if !rows[row].1.is_empty() {
            let at = at.index(rows[row].1.len());
            rows[row].1[at] = byte;
        }
        if let Ok(mut damaged) = ShardState::from_rows(ShardId::CATALOG, &rows) {
            for (at, command) in log {
                damaged.apply(at, command);
            }
        }
    }

    #[test]
    fn bytes_of_any_kind_apply_without_a_panic(
        entries in prop::collection::vec(prop::collection::vec(any::<u8>(), 0..60), 0..20),
    ) {
        let mut state = ShardState::new(ShardId(3));
        for bytes in entries {
            let at = EntryAt { index: 1, term: 1, leader: Default::default() };
            let bytes = Bytes::from([vec![1], bytes].concat());
            let _ = state.apply_encoded(at, bytes, Features::all());
        }
    }
}

#[test]
fn a_catalog_row_outside_of_shard_0_is_an_error() {
    let mut state = ShardState::new(ShardId::CATALOG);
    let at = EntryAt { index: 1, term: 1, leader: Default::default() };
    state.apply(at, Command::Catalog(arbitrary::bootstrap(3)));
    let rows = state.drain_rows().into_iter().map(|row| (row.key, row.value.unwrap()));
    let rows: Vec<_> = rows.collect();
    assert!(ShardState::from_rows(ShardId(1), &rows).is_err());
}

/// Returns whether the rows hold a group's last commit when they are drained after every commit.
fn later_commits_are_kept() -> bool {
    let (mut state, mut table) = (ShardState::new(ShardId::CATALOG), Table::new());
    for offset in [1, 2] {
        let items = vec![OffsetCommit { offset, ..OffsetCommit::default() }];
        let commit = CommitOffsets { group: "g".to_owned(), items, ..CommitOffsets::default() };
        let at = EntryAt { index: 1, term: 1, leader: Default::default() };
        state.apply(at, Command::CommitOffsets(commit));
        keep(&mut table, state.drain_rows());
    }
    restored(&table) == state
}

#[test]
fn each_commit_of_a_group_reaches_the_rows() {
    assert!(later_commits_are_kept());
}

#[test]
fn a_commit_that_stays_out_of_the_rows_is_caught() {
    let _planted = mutants::plant("only-first-commit-is-kept");
    assert!(!later_commits_are_kept());
}
