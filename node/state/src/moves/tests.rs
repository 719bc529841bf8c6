//! Tests of a move between two shards: one for each hazard, and a model in which every entry may
//! come again at any later time.

use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use waymark_proto::ids::{PartitionId, ReplicaId, ShardId};

use super::PartitionMoveStep::{Copy, Drop, Freeze, Hold, Leave, Receive, Release, Reopen, Stay};
use super::*;
use crate::batch::tests::{SequenceStart, batch};
use crate::command::{Command, LogStartRise, PartitionSettings, Produce, ProduceItem};
use crate::compaction::{CompactionEntry, CompactionStep, RewrittenBatch};
use crate::producer::SequenceRule;
use crate::reply::{Receipt, Reply, StampedBatch};
use crate::share::{ShareEntry, ShareKey, ShareOpening, ShareStart};
use crate::tests::arbitrary::{bootstrap, create, pool, topic};
use crate::tiering::{Bundle, TieringEntry, TieringStep};
use crate::topic_config::TopicConfig;
use crate::transactions::{ProducerIdAndEpoch, TransactionalWrite};

fn at() -> TopicPartition {
    TopicPartition { topic: topic(1), partition: PartitionId(0) }
}

fn open(configs: &[(&str, &str)]) -> Command {
    let settings = TopicConfig::parse(configs.iter().copied()).unwrap().settings(1);
    let settings = PartitionSettings { segment_bytes: 300, ..settings };
    Command::OpenPartitions { topic: topic(1), settings, partitions: vec![0], inheritance: None }
}

/// A shard's state with the batches of its segments.
#[derive(Debug, Clone)]
struct TestShard {
    state: ShardState,
    index: u64,
    stored: Vec<StampedBatch>,
}

impl TestShard {
    fn empty(id: u32) -> Self {
        Self { state: ShardState::new(ShardId(id)), index: 0, stored: Vec::new() }
    }

    /// Has three batches of one producer, in two segments.
    fn source(configs: &[(&str, &str)]) -> Self {
        let mut source = Self { index: 100, ..Self::empty(1) };
        source.apply(open(configs));
        (0..3).for_each(|sequence| _ = source.produce(7, sequence, false).unwrap());
        source
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.index += 1;
        let entry = EntryAt { index: self.index, term: 1, leader: ReplicaId::default() };
        let applied = self.state.apply(entry, command);
        for effect in applied.effects {
            match effect {
                Effect::Append(batch) | Effect::Copied(batch) => self.stored.push(batch),
                Effect::Dropped { .. } | Effect::Closed(_) => self.stored.clear(),
                _ => {}
            }
        }
        applied.reply
    }

    fn step(&mut self, id: u64, step: PartitionMoveStep) -> bool {
        self.apply(Command::PartitionMove(PartitionMoveEntry { at: at(), id, step })) == Reply::Done
    }

    fn produce(&mut self, id: i64, first: i32, is_transactional: bool) -> Result<Receipt, Refusal> {
        let write = TransactionalWrite {
            id: id.to_string().into(),
            producer: ProducerIdAndEpoch { id, epoch: 0 },
            number: 1,
            is_first_of_epoch: true,
            as_of: 0,
        };
        let item = ProduceItem {
            at: at(),
            expected_base_offset: None,
            batch: batch(Some(SequenceStart { producer: id, epoch: 0, first }), 1, 100),
            sequence_rule: SequenceRule::Strict,
            transaction: is_transactional.then(|| Arc::new(write)),
        };
        let produce = Produce { append_time_ms: first.into(), items: vec![item] };
        let Reply::Produced(mut verdicts) = self.apply(Command::Produce(produce)) else { panic!() };
        verdicts.remove(0)
    }

    fn is_open(&self) -> bool {
        self.state.partition(at()).is_some()
    }

    /// Returns what a copy must keep of each batch.
    fn contents(&self) -> Vec<(Bytes, i64, bool)> {
        let whole = |own: &StampedBatch| [&own.stamp[..], &own.body].concat().into();
        self.stored.iter().map(|own| (whole(own), own.append_time_ms, own.starts_segment)).collect()
    }

    /// Returns an entry for each batch from this position on.
    fn copies(&self, first: usize, mut expected_end: i64) -> Vec<PartitionMoveStep> {
        let each = self.contents().into_iter().zip(&self.stored).skip(first);
        let copies = each.map(|((batch, append_time_ms, starts_segment), stored)| {
            let expected_end = std::mem::replace(&mut expected_end, stored.next_offset);
            let batches = vec![RewrittenBatch { append_time_ms, batch }];
            Copy(SegmentPart { expected_end, local_start: 0, starts_segment, batches })
        });
        copies.collect()
    }

    /// Returns the entries that carry a frozen partition's rows.
    fn installs(&self) -> [PartitionMoveStep; 2] {
        let mut rows = Vec::from_iter(self.state.move_record(at()).unwrap().rows());
        let (row_count, last) = (rows.len() as u64, rows.split_off(1));
        [PartitionMoveStep::Rows(rows), PartitionMoveStep::Install { rows: last, row_count }]
    }

    /// Moves the partition, and returns the entries of the source and of the target.
    fn move_to(&mut self, target: &mut Self, id: u64) -> [Vec<PartitionMoveStep>; 2] {
        assert!(self.step(id, Leave) && self.step(id, Freeze));
        let arrival = [vec![Receive], self.copies(0, 0), self.installs().into()].concat();
        assert!(arrival.iter().all(|step| target.step(id, step.clone())) && self.step(id, Drop));
        [vec![Leave, Hold, Release, Stay, Freeze, Reopen, Drop], [arrival, vec![Drop]].concat()]
    }

    fn moved(mut self) -> (Self, Self) {
        let mut target = Self::empty(2);
        self.move_to(&mut target, 1);
        (self, target)
    }
}

#[test]
fn a_moved_partition_has_the_same_batches_and_goes_on_in_the_same_segment() {
    let mut unmoved = TestShard::source(&[]);
    let (source, mut target) = unmoved.clone().moved();
    assert_eq!((target.contents(), source.contents()), (unmoved.contents(), Vec::new()));
    let offsets =
        [&mut target, &mut unmoved].map(|shard| shard.produce(7, 3, false).unwrap().base_offset);
    assert!(offsets == [3, 3] && !target.stored[3].starts_segment);
    assert_eq!((source.state.active_producers(), target.state.active_producers()), (0, 1));
}

#[test]
fn a_retry_after_a_move_is_a_duplicate() {
    let (_, mut target) = TestShard::source(&[]).moved();
    assert!(
        target.produce(7, 2, false).is_ok_and(|receipt| receipt.duplicate),
        "the target has forgotten the producer"
    );
}

#[test]
fn the_epoch_rises_above_any_that_the_source_has_announced() {
    let source = TestShard::source(&[]);
    let announced = source.state.partition(at()).unwrap().leader_epoch + 1;
    let (_, target) = source.moved();
    assert!(
        target.state.partition(at()).unwrap().leader_epoch > announced,
        "the source may have announced epoch {announced}"
    );
}

#[test]
fn a_queue_moves_with_its_partition_and_a_late_reset_is_refused() {
    let (mut source, key) = (TestShard::source(&[]), ShareKey { at: at(), group: "jobs".into() });
    let start = Some(ShareStart { epoch: 4, offset: 2 });
    let opening = ShareOpening { key: key.clone(), dropped_epoch: None, start };
    let reset = Command::Share(ShareEntry::Open(vec![opening]));
    source.apply(reset.clone());
    let (mut source, target) = source.moved();
    assert_eq!(source.apply(reset), Reply::Refused(Refusal::Moving(at())));
    assert_eq!(source.state.share_partitions().count(), 0);
    assert_eq!(target.state.share_partition(&key).map(|share| share.start()), start);
}

#[test]
fn a_bundle_of_the_target_has_a_higher_generation_than_those_of_the_source() {
    fn offload(shard: &mut TestShard, base_offset: i64, next_offset: i64) -> u64 {
        let mut change = |step| shard.apply(Command::Tiering(TieringEntry { at: at(), step }));
        change(TieringStep::SealSegment { below: next_offset });
        let revision = shard.state.partition(at()).unwrap().remote.unwrap().revision;
        let bundle = Bundle { base_offset, next_offset, ..Bundle::default() };
        let step = TieringStep::Offload { revision, bundle };
        assert_eq!(shard.apply(Command::Tiering(TieringEntry { at: at(), step })), Reply::Done);
        shard.state.partition(at()).unwrap().remote.unwrap().bundles().back().unwrap().generation
    }
    let mut source = TestShard::source(&[("remote.storage.enable", "true")]);
    let first = offload(&mut source, 0, 2);
    source.stored.drain(..2);
    assert!(offload(&mut source.moved().1, 2, 3) > first, "the source has used generation {first}");
}

#[test]
fn of_a_stay_and_a_freeze_the_first_one_wins() {
    let (mut stays, mut leaves) = (TestShard::source(&[]), TestShard::source(&[]));
    assert!(stays.step(1, Leave) && stays.step(1, Stay) && !stays.step(1, Freeze));
    assert!(leaves.step(1, Leave) && leaves.step(1, Freeze));
    leaves.step(1, Stay);
    assert!(stays.is_open() && !leaves.is_open(), "the later step has won");
}

#[test]
fn a_partition_whose_target_is_gone_reopens_whole() {
    let mut source = TestShard::source(&[]);
    assert!(source.step(1, Leave) && source.step(1, Freeze));
    assert_eq!(source.produce(7, 3, false), Err(Refusal::Moving(at())));
    assert!(source.step(1, Reopen) && !source.step(1, Freeze) && !source.step(1, Drop));
    assert_eq!(source.produce(7, 3, false).map(|receipt| receipt.base_offset), Ok(3));
}

#[test]
fn a_held_partition_lets_its_open_transaction_go_on_and_is_not_frozen_under_it() {
    let mut source = TestShard::source(&[]);
    source.produce(8, 0, true).unwrap();
    assert!(source.step(1, Leave) && source.step(1, Hold));
    assert!(source.produce(8, 1, true).is_ok() && source.produce(7, 3, false).is_ok());
    for sequence in [0, 1] {
        assert_eq!(source.produce(9, sequence, true), Err(Refusal::Moving(at())));
    }
    assert_eq!(source.state.move_record(at()).unwrap().phase, MovePhase::Blocking);
    assert!(source.step(1, Release) && source.produce(9, 0, true).is_ok());
    assert!(!source.step(1, Freeze), "the partition is frozen under a transaction");
}

#[test]
fn a_late_opening_does_not_bring_a_moved_partition_back_empty() {
    let (mut source, _) = TestShard::source(&[]).moved();
    assert!(
        source.apply(open(&[])) == Reply::Refused(Refusal::Moving(at())) && !source.is_open(),
        "the source has opened the partition again"
    );
}

#[test]
fn a_deleted_topic_leaves_no_hidden_copy_and_gets_none() {
    let mut target = TestShard::empty(2);
    assert!(target.step(1, Receive));
    target.apply(Command::ClosePartitions { topic: topic(1) });
    target.step(1, Receive);
    assert_eq!(target.state.stored_partitions().count(), 0);
}

#[test]
fn a_partition_is_not_compacted_while_it_is_copied() {
    let mut source = TestShard::source(&[("cleanup.policy", "compact")]);
    let seal = CompactionEntry { at: at(), step: CompactionStep::SealSegment { below: 3 } };
    source.step(1, Leave);
    assert_ne!(source.apply(Command::Compaction(seal)), Reply::Done);
}

#[test]
fn a_repeated_part_is_refused_with_the_true_end() {
    let (copies, mut target) = (TestShard::source(&[]).copies(0, 0), TestShard::empty(2));
    assert!(target.step(1, Receive) && target.step(1, copies[0].clone()));
    let again = PartitionMoveEntry { at: at(), id: 1, step: copies[0].clone() };
    let refusal = Refusal::ConditionFailed { actual: Some(1) };
    assert_eq!(target.apply(Command::PartitionMove(again)), Reply::Refused(refusal));
}

#[test]
fn a_copy_that_lacks_a_batch_or_a_row_is_not_installed() {
    let (mut source, mut target) = (TestShard::source(&[]), TestShard::empty(2));
    assert!(source.step(1, Leave) && source.step(1, Freeze) && target.step(1, Receive));
    let [rows, install] = source.installs();
    assert!(source.copies(0, 0).into_iter().take(2).all(|step| target.step(1, step)));
    assert!(!target.step(1, install.clone()) && target.step(1, rows));
    assert!(!target.step(1, install), "a copy that lacks a batch is installed");
}

#[test]
fn a_copy_that_retention_overtakes_goes_on_at_the_new_start() {
    let (mut source, mut target) = (TestShard::source(&[]), TestShard::empty(2));
    assert!(source.step(1, Leave) && target.step(1, Receive));
    assert!(target.step(1, source.copies(0, 0).remove(0)));
    let items = vec![LogStartRise { at: at(), to: 2, floor_seen: None }];
    source.apply(Command::AdvanceLogStart { items });
    assert!(source.step(1, Freeze));
    let rest = [source.copies(2, 1), source.installs().into()].concat();
    assert!(rest.into_iter().all(|step| target.step(1, step)));
    let view = target.state.partition(at()).unwrap();
    assert_eq!((view.log_start, view.next_offset), (2, 3));
}

#[test]
fn a_backup_sees_a_partition_that_has_left_the_shard_of_its_catalog() {
    let mut catalog = TestShard::empty(0);
    for command in [bootstrap(3), pool(3, 3), create(topic(1), "orders", 1)] {
        catalog.apply(Command::Catalog(command));
    }
    let catalog = catalog.state.catalog().unwrap();
    let misplaced = |shard: &TestShard| shard.state.misplaced_partitions(catalog).count();
    let unmoved = TestShard::source(&[]);
    let (source, target) = unmoved.clone().moved();
    assert_eq!([&unmoved, &source, &target].map(misplaced), [0, 1, 1]);
}

proptest! {
    #[test]
    fn late_entries_change_nothing_while_a_partition_moves_to_and_fro(
        rounds in prop::collection::vec((0..3, any::<[prop::sample::Index; 8]>()), 1..5),
    ) {
        let mut shards = [TestShard::source(&[]), TestShard::empty(2)];
        let (mut sent, mut sequence): ([Vec<_>; 2], _) = (Default::default(), 3);
        for (id, (appends, late)) in (1..).zip(rounds) {
            let [source, target] = &mut shards;
            for _ in 0..appends {
                prop_assert_eq!(source.produce(7, sequence, false).unwrap().base_offset, i64::from(sequence));
                sequence += 1;
            }
            let contents = source.contents();
            for (own, steps) in sent.iter_mut().zip(source.move_to(target, id)) {
                own.extend(steps.into_iter().map(|step| (id, step)));
            }
            for (shard, own) in shards.iter_mut().zip(&sent) {
                for (id, step) in late.iter().map(|index| index.get(own).clone()) {
                    shard.step(id, step);
                }
            }
            prop_assert_eq!(shards[0].state.stored_partitions().count(), 0);
            prop_assert!(shards[1].is_open() && shards[1].contents() == contents);
            shards.swap(0, 1);
            sent.swap(0, 1);
        }
    }
}
