//! One test for each rule of a transaction's coordinator and participants.

mod coordinator_guards;
mod forgetting;
mod participant_guards;

use std::sync::Arc;

use waymark_node_base::mutants;
use waymark_proto::ids::{PartitionId, ShardId, TopicPartition};

use super::arbitrary::topic;
use crate::batch::tests::{SequenceStart, batch};
use crate::command::{Command, Produce, ProduceItem};
use crate::groups::Actor;
use crate::producer::SequenceRule;
use crate::reply::{Refusal, Reply};
use crate::shard::{EntryAt, ShardState};
use crate::topic_config::TopicConfig;
use crate::transactions::TransactionRefusal::{
    Fenced, NotInTransaction, OtherOutcome, StillEnding, TooLate, TooMany, UnknownProducerId,
};
use crate::transactions::{
    AbortedTransaction, CoordinatorEntry, CoordinatorStep, Decision, LAST_EPOCH, Marker,
    MarkerLimits, ProducerIdAndEpoch, Scope, ScopeAddition, TransactionEntry, TransactionalWrite,
    marker,
};

const FIRST: ProducerIdAndEpoch = ProducerIdAndEpoch { id: 7, epoch: 0 };
const SECOND: ProducerIdAndEpoch = ProducerIdAndEpoch { id: 7, epoch: 1 };
const OTHER: ProducerIdAndEpoch = ProducerIdAndEpoch { id: 8, epoch: 0 };

fn at() -> TopicPartition {
    TopicPartition { topic: topic(1), partition: PartitionId(0) }
}

/// A shard that coordinates one id, and has one partition.
struct OneShard {
    state: ShardState,
    index: u64,
}

type CoordinatorAnswer = Result<ProducerIdAndEpoch, Refusal>;

impl OneShard {
    fn new() -> Self {
        let mut this = Self { state: ShardState::new(ShardId(1)), index: 0 };
        let settings = TopicConfig::default().settings(1);
        this.apply(Command::OpenPartitions {
            topic: topic(1),
            settings,
            partitions: vec![0],
            inheritance: None,
        });
        assert_eq!(this.init(None), Ok(FIRST));
        this
    }

    fn apply(&mut self, command: Command) -> Reply {
        self.index += 1;
        self.state
            .apply(EntryAt { index: self.index, term: 1, leader: Default::default() }, command)
            .reply
    }

    fn step(&mut self, step: CoordinatorStep) -> CoordinatorAnswer {
        let spare_producer_id =
            Some(if self.state.transactional_id("t").is_some() { 70 } else { 7 });
        let entry = CoordinatorEntry { id: "t".to_owned(), time_ms: 1, spare_producer_id, step };
        match self.apply(Command::Transaction(TransactionEntry::Coordinator(entry))) {
            Reply::Transaction(reply) => Ok(reply.producer),
            Reply::Refused(refusal) => Err(refusal),
            other => panic!("{other:?}"),
        }
    }

    fn init(&mut self, known: Option<ProducerIdAndEpoch>) -> CoordinatorAnswer {
        self.step(CoordinatorStep::Init { known, timeout_ms: 100, client: Actor::default() })
    }

    fn add(
        &mut self,
        producer: ProducerIdAndEpoch,
        is_implicit: bool,
        max_entries: u64,
    ) -> CoordinatorAnswer {
        let scope =
            Scope { shards: [ShardId(1)].into(), partitions: [at()].into(), ..Scope::default() };
        self.step(CoordinatorStep::Register(ScopeAddition {
            producer,
            scope,
            is_implicit,
            atomic: None,
            max_entries,
        }))
    }

    fn end(
        &mut self,
        producer: ProducerIdAndEpoch,
        commits: bool,
        raises_epoch: bool,
    ) -> CoordinatorAnswer {
        let open_number = self.state.transactional_id("t").and_then(|it| Some(it.open()?.number));
        self.step(CoordinatorStep::End { producer, open_number, commits, raises_epoch })
    }

    fn write(
        &mut self,
        producer: ProducerIdAndEpoch,
        number: u64,
        first: i32,
        as_of: u64,
    ) -> Result<i64, Refusal> {
        let write = TransactionalWrite {
            id: "t".into(),
            producer,
            number,
            is_first_of_epoch: number == 1,
            as_of,
        };
        let batch = batch(
            Some(SequenceStart { producer: producer.id, epoch: producer.epoch, first }),
            1,
            70,
        );
        let (sequence_rule, transaction) = (SequenceRule::Resume, Some(Arc::new(write)));
        let items = vec![ProduceItem {
            at: at(),
            expected_base_offset: None,
            batch,
            sequence_rule,
            transaction,
        }];
        let Reply::Produced(mut verdicts) =
            self.apply(Command::Produce(Produce { append_time_ms: 1, items }))
        else {
            panic!()
        };
        verdicts.remove(0).map(|receipt| receipt.base_offset)
    }

    fn mark(&mut self, producer: ProducerIdAndEpoch, number: u64, commits: bool) {
        let limits = MarkerLimits { page_entries: 2, marker_samples: 64, ended_rows: 1 };
        let marker = Marker { id: "t".to_owned(), producer, number, commits, time_ms: 1, limits };
        assert_eq!(self.apply(Command::Transaction(TransactionEntry::Marker(marker))), Reply::Done);
    }

    /// Returns the last stable offset and the high watermark.
    fn ends(&self) -> (i64, i64) {
        self.state.partition(at()).map(|it| (it.last_stable_offset, it.next_offset)).unwrap()
    }
}

#[test]
fn a_decision_is_repeated_but_never_changed_and_the_next_transaction_waits_for_its_markers() {
    let mut shard = OneShard::new();
    assert_eq!(shard.end(FIRST, true, false), Err(NotInTransaction.into()));
    assert_eq!(shard.add(FIRST, false, 0), Err(TooMany.into()));
    assert_eq!(shard.add(OTHER, false, 9), Err(UnknownProducerId.into()));
    shard.add(FIRST, false, 9).unwrap();
    for _ in 0..2 {
        assert_eq!(shard.end(FIRST, true, false), Ok(FIRST));
    }
    assert_eq!(shard.end(FIRST, false, false), Err(OtherOutcome.into()));
    assert_eq!(shard.add(FIRST, false, 9), Err(StillEnding.into()));
    shard.step(CoordinatorStep::Complete { number: 1 }).unwrap();
    assert_eq!(
        shard.add(FIRST, true, 9),
        Err(NotInTransaction.into()),
        "the write may be a late one"
    );
    assert_eq!(shard.add(FIRST, false, 9), Ok(FIRST));
}

#[test]
fn a_timeout_fences_a_producer_which_may_then_take_the_next_epoch() {
    let mut shard = OneShard::new();
    shard.add(FIRST, true, 9).unwrap();
    shard.step(CoordinatorStep::Abort { number: 1, outcome: Decision::TimedOut }).unwrap();
    assert_eq!(shard.end(FIRST, true, false), Err(Fenced.into()));
    assert_eq!([shard.init(Some(FIRST)), shard.init(Some(FIRST))], [Ok(SECOND), Ok(SECOND)]);
}

#[test]
fn a_replaced_process_never_learns_the_new_epoch() {
    let mut shard = OneShard::new();
    shard.add(FIRST, true, 9).unwrap();
    assert_eq!(shard.init(None), Ok(SECOND));
    assert_eq!(shard.end(FIRST, false, true), Ok(FIRST));
    assert_eq!(shard.init(Some(FIRST)), Err(Fenced.into()));
}

#[test]
fn after_the_last_epoch_an_id_gets_a_new_producer_id_which_a_retry_learns_too() {
    let mut shard = OneShard::new();
    let last = (0..LAST_EPOCH).map(|_| shard.init(None).unwrap()).last().unwrap();
    shard.add(last, true, 9).unwrap();
    for raises_epoch in [true, true, false] {
        assert_eq!(
            shard.end(last, true, raises_epoch),
            Ok(ProducerIdAndEpoch { id: 70, epoch: 0 })
        );
    }
}

#[test]
fn the_oldest_open_transaction_is_the_last_stable_offset_and_a_repeated_marker_adds_nothing() {
    let mut shard = OneShard::new();
    assert_eq!([shard.write(FIRST, 1, 0, 0), shard.write(OTHER, 1, 0, 0)], [Ok(0), Ok(1)]);
    assert_eq!(shard.write(FIRST, 1, 0, 0), Ok(0), "a retry");
    shard.mark(OTHER, 1, true);
    assert_eq!(shard.ends(), (0, 3));
    for _ in 0..2 {
        shard.mark(FIRST, 1, false);
        assert_eq!(shard.ends(), (4, 4));
    }
    let known = shard.state.partition(at()).unwrap().transactions.unwrap();
    assert_eq!([0, 1, 2].map(|offset| known.records_from(offset)), [2, 1, 0]);
    assert_eq!(shard.write(FIRST, 2, 0, 99), Err(Refusal::OutOfOrderSequence { expected: 1 }));
}

/// Returns the answers to a write that follows its marker, before and after that is forgotten.
fn late_writes() -> [Result<i64, Refusal>; 2] {
    [false, true].map(|is_forgotten| {
        let mut shard = OneShard::new();
        let as_of = shard.index;
        shard.mark(FIRST, 1, false);
        if is_forgotten {
            shard.mark(OTHER, 1, false);
        }
        shard.write(FIRST, 1, 0, as_of)
    })
}

#[test]
fn no_write_follows_its_marker() {
    assert_eq!(late_writes(), [Err(Fenced.into()), Err(TooLate.into())]);
}

#[test]
fn a_write_after_its_marker_is_caught() {
    for (bug, case) in [("write-after-marker", 0), ("forgotten-ignored", 1)] {
        let _bug = mutants::plant(bug);
        assert_eq!(late_writes()[case], Ok(0), "{bug}");
    }
}

#[test]
fn a_full_list_of_aborted_transactions_moves_into_a_marker() {
    let mut shard = OneShard::new();
    for (number, sequence) in (1..=3).zip(0..) {
        shard.write(FIRST, number, sequence, 99).unwrap();
        shard.mark(FIRST, number, false);
    }
    let known = shard.state.partition(at()).unwrap().transactions.unwrap();
    let (listed, pages) = known.aborted_in(&(0..6));
    assert_eq!(listed, [AbortedTransaction { producer_id: 7, first_offset: 4, marker_offset: 5 }]);
    assert_eq!(
        pages.iter().map(|it| (it.first_offset, it.marker_offset)).collect::<Vec<_>>(),
        [(0, 3)]
    );
}

#[test]
fn the_bytes_of_a_marker_never_change() {
    let page = [AbortedTransaction { producer_id: 7, first_offset: 4, marker_offset: 5 }];
    let [commit, abort] =
        [marker::encode(SECOND, true, 9, &[]), marker::encode(SECOND, false, 9, &page)];
    // Kafka's control record: the key has version 0 and type 1, the value six zeros.
    assert_eq!(commit[61..], *b"\x20\0\0\0\x08\0\0\0\x01\x0c\0\0\0\0\0\0\0");
    assert_eq!((marker::page_of(&commit), marker::page_of(&abort)), (None, Some(page.to_vec())));
    assert_eq!([commit, abort].map(|bytes| crc32c::crc32c(&bytes)), [1_508_336_398, 977_046_086]);
}
