//! The entries of the feature `kafka-compatibility`, and that older kinds keep their effect.

use waymark_proto::ids::{PartitionId, ShardId, TopicPartition};

use super::arbitrary::{bootstrap, create, pool, topic};
use crate::batch::tests::{SequenceStart, batch};
use crate::command::{
    CatalogCommand, Command, CommitOffsets, Inheritance, OffsetCommit, Produce, ProduceItem,
};
use crate::groups::{ChangeKind, PastOffset};
use crate::partition_table::EXPIRED_PRODUCERS;
use crate::producer::SequenceRule::{self, Resume, ResumeOrStart, Strict};
use crate::topic_config::TopicConfig;
use crate::{EntryAt, Features, Refusal, Reply, ShardState};

/// The first producer id that is younger than the partition.
const NEW: i64 = 100;

fn at() -> TopicPartition {
    TopicPartition { topic: topic(1), partition: PartitionId(0) }
}

/// Applies a command as a replica does, and goes on from the rows as after a restart.
fn apply(state: &mut ShardState, command: &Command) -> Reply {
    let entry = EntryAt { index: 1, term: 1, leader: Default::default() };
    let encoded = command.encode(Features::all()).unwrap();
    let reply = state.apply_encoded(entry, encoded, Features::all()).unwrap().reply;
    let rows = state.clone().into_rows().flatten();
    let rows: Vec<_> = rows.filter_map(|row| Some((row.key, row.value?))).collect();
    *state = ShardState::from_rows(state.shard(), &rows).unwrap();
    reply
}

fn with_partition() -> ShardState {
    let mut state = ShardState::new(ShardId(1));
    let open = Command::OpenPartitions {
        topic: topic(1),
        settings: TopicConfig::default().settings(1),
        partitions: vec![0],
        inheritance: Some(Inheritance { first_epoch: 20, first_new_producer: NEW }),
    };
    apply(&mut state, &open);
    state
}

fn item(producer: i64, first: i32, sequence_rule: SequenceRule) -> ProduceItem {
    let batch = batch(Some(SequenceStart { producer, epoch: 0, first }), 1, 61);
    ProduceItem { at: at(), expected_base_offset: None, batch, sequence_rule, transaction: None }
}

/// Sends one record, and returns its offset.
fn send(
    state: &mut ShardState,
    producer: i64,
    first: i32,
    rule: SequenceRule,
) -> Result<i64, Refusal> {
    let produce = Produce { append_time_ms: 5, items: vec![item(producer, first, rule)] };
    let Reply::Produced(mut verdicts) = apply(state, &Command::Produce(produce)) else {
        panic!("batches get verdicts");
    };
    verdicts.remove(0).map(|receipt| receipt.base_offset)
}

fn expire(state: &mut ShardState) {
    apply(state, &Command::ExpireProducers { last_append_before_ms: 9, keeps_sequences: true });
}

fn with_expired_producer() -> ShardState {
    let mut state = with_partition();
    assert_eq!(
        (send(&mut state, NEW, 0, Resume), send(&mut state, NEW, 1, Resume)),
        (Ok(0), Ok(1))
    );
    expire(&mut state);
    state
}

#[test]
fn an_expired_producer_of_kafka_goes_on_without_a_gap_or_a_duplicate() {
    let mut state = with_expired_producer();
    assert_eq!(state.producers(at()).unwrap().count(), 0);
    assert_eq!(send(&mut state, NEW, 1, ResumeOrStart), Ok(1), "a retry gets its receipt");
    let gap = Err(Refusal::OutOfOrderSequence { expected: 2 });
    assert_eq!(send(&mut state, NEW, 3, ResumeOrStart), gap);
    assert_eq!(send(&mut state, NEW, 2, Resume), Ok(2));
    assert_eq!(state.producers(at()).unwrap().count(), 1);
}

#[test]
fn an_expired_producer_of_grpc_begins_anew() {
    let mut state = with_expired_producer();
    assert_eq!(send(&mut state, NEW, 2, Strict), Err(Refusal::UnknownProducer));
    assert_eq!(
        (send(&mut state, NEW, 0, Strict), send(&mut state, NEW, 1, Strict)),
        (Ok(2), Ok(3))
    );
}

#[test]
fn only_a_producer_older_than_the_partition_begins_in_the_middle() {
    let mut state = with_partition();
    for (producer, rule) in [(NEW, ResumeOrStart), (NEW - 1, Resume), (NEW - 1, Strict)] {
        assert_eq!(send(&mut state, producer, 7, rule), Err(Refusal::UnknownProducer));
    }
    for first in 7..20 {
        assert_eq!(send(&mut state, NEW - 1, first, ResumeOrStart), Ok(i64::from(first) - 7));
    }
    for earlier in [6, 0] {
        let error = Err(Refusal::OutOfOrderSequence { expected: 20 });
        assert_eq!(send(&mut state, NEW - 1, earlier, ResumeOrStart), error, "it was never stored");
    }
}

#[test]
fn expired_producers_are_bounded_and_an_evicted_one_goes_on() {
    let mut state = with_partition();
    let last = NEW + i64::try_from(EXPIRED_PRODUCERS).unwrap();
    let items = (NEW..=last).map(|producer| item(producer, 0, Resume)).collect();
    apply(&mut state, &Command::Produce(Produce { append_time_ms: 5, items }));
    expire(&mut state);
    assert_eq!(state.partitions.by_id[&at()].producers.len(), EXPIRED_PRODUCERS);
    assert_eq!(send(&mut state, last + 1, 1, ResumeOrStart), Err(Refusal::UnknownProducer));
    assert!(send(&mut state, NEW, 1, ResumeOrStart).is_ok());
}

fn commit(state: &mut ShardState, offset: i64, time_ms: i64, allows_negative: bool) -> bool {
    let commit = CommitOffsets {
        group: "g".to_owned(),
        items: vec![OffsetCommit { at: at(), offset, ..OffsetCommit::default() }],
        commit_time_ms: time_ms,
        allows_negative,
        ..CommitOffsets::default()
    };
    apply(state, &Command::CommitOffsets(commit)) == Reply::Committed(vec![Ok(())])
}

fn after_a_negative_commit() -> ShardState {
    let mut state = ShardState::new(ShardId(1));
    assert!(commit(&mut state, 10, 1, false));
    assert!(!commit(&mut state, -2, 2, false), "the older kind of entry refuses it");
    assert!(commit(&mut state, -2, 3, true));
    state
}

#[test]
fn a_negative_commit_is_stored_and_counts_as_none() {
    let state = after_a_negative_commit();
    let stored: Vec<i64> =
        state.groups.offsets_of("g").commits().map(|(_, commit)| commit.offset).collect();
    assert_eq!(stored, [-2]);
    assert_eq!((state.committed("g", at()), state.group_offsets("g").count()), (None, 0));
    let group = state.group("g").unwrap();
    assert_eq!(group.undo_plan(2), [(at(), PastOffset::Exact(Some(10)))]);
    let last = group.ledger.of(at()).last().unwrap();
    assert_eq!((last.kind, last.before, last.after), (ChangeKind::Delete, Some(10), None));
}

/// Deletes the topic "a", creates "a" and "b", and returns their first leader epochs.
fn first_epochs() -> Vec<i32> {
    let (mut catalog, mut shard) = (ShardState::new(ShardId::CATALOG), ShardState::new(ShardId(1)));
    for command in [
        bootstrap(3),
        CatalogCommand::ActivateFeatures { features: Features::all() },
        pool(3, 1),
        create(topic(1), "a", 1),
        CatalogCommand::DeleteTopic { topic: topic(1), successor_epoch: Some(20) },
        create(topic(2), "a", 1),
        create(topic(3), "b", 1),
    ] {
        apply(&mut catalog, &Command::Catalog(command));
    }
    for (_, command) in catalog.catalog().unwrap().unfinished_steps().flat_map(|step| step.commands)
    {
        apply(&mut shard, &command);
    }
    shard.partitions().map(|(_, view)| view.leader_epoch).collect()
}

#[test]
fn a_topic_begins_above_the_epochs_of_its_predecessor_and_another_at_zero() {
    assert_eq!(first_epochs(), [20, 0]);
}
