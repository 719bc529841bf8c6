//! A coordinator against late and repeated entries, and at the edges of its limits.

use super::*;
use crate::transactions::{AtomicWrite, TransactionPhase, TransactionalId};

const THIRD: ProducerIdAndEpoch = ProducerIdAndEpoch { id: 7, epoch: 2 };
const ATOMIC: AtomicWrite = AtomicWrite { checksum: 1, timeout_ms: 1, term: 1 };

fn time_out(number: u64) -> CoordinatorStep {
    CoordinatorStep::Abort { number, outcome: Decision::TimedOut }
}

fn adding(group: &str, max_entries: u64) -> ScopeAddition {
    let scope = Scope { groups: [group.to_owned()].into(), ..Scope::default() };
    ScopeAddition { producer: FIRST, scope, is_implicit: false, atomic: None, max_entries }
}

impl OneShard {
    pub(super) fn known(&self) -> TransactionalId {
        self.state.transactional_id("t").unwrap().clone()
    }

    fn phase(&self) -> TransactionPhase {
        self.known().last.unwrap().phase
    }

    /// Returns a shard whose first transaction is complete, and whose second one is open.
    fn in_second_transaction() -> Self {
        let mut shard = Self::new();
        shard.add(FIRST, false, 9).unwrap();
        shard.end(FIRST, true, false).unwrap();
        shard.step(CoordinatorStep::Complete { number: 1 }).unwrap();
        shard.add(FIRST, false, 9).unwrap();
        shard
    }

    fn step_of(&mut self, id: &str, time_ms: i64, step: CoordinatorStep) -> Reply {
        let spare_producer_id = Some(FIRST.id);
        let entry = CoordinatorEntry { id: id.to_owned(), time_ms, spare_producer_id, step };
        self.apply(Command::Transaction(TransactionEntry::Coordinator(entry)))
    }

    /// Returns whether the id outlives an expiry.
    fn outlives(&mut self, last_used_before_ms: i64) -> bool {
        self.apply(Command::Transaction(TransactionEntry::ExpireIds { last_used_before_ms }));
        self.state.transactional_id("t").is_some()
    }
}

#[test]
fn late_entries_of_one_transaction_leave_the_next_one_alone() {
    let mut shard = OneShard::in_second_transaction();
    let before = shard.known();
    assert_eq!(shard.step(time_out(1)), Err(NotInTransaction.into()));
    shard.step(CoordinatorStep::RecordAge { number: 1, age_ms: 99 }).unwrap();
    for open_number in [None, Some(1)] {
        let end = CoordinatorStep::End {
            producer: FIRST,
            open_number,
            commits: true,
            raises_epoch: false,
        };
        assert_eq!(shard.step(end), Err(StillEnding.into()));
    }
    assert_eq!(shard.known(), before);

    shard.end(FIRST, true, false).unwrap();
    shard.step(CoordinatorStep::Complete { number: 1 }).unwrap();
    assert_eq!(shard.phase(), TransactionPhase::Ending(Decision::Committed));
}

#[test]
fn an_open_transaction_is_not_completed_and_a_decided_one_does_not_time_out() {
    let mut shard = OneShard::in_second_transaction();
    shard.step(CoordinatorStep::Complete { number: 2 }).unwrap();
    assert_eq!(shard.phase(), TransactionPhase::Open);
    shard.end(FIRST, true, false).unwrap();
    assert_eq!(shard.step(time_out(2)), Err(NotInTransaction.into()));
    assert_eq!(shard.known().producer, FIRST);
}

#[test]
fn a_new_process_changes_no_decision_and_ends_nothing_before_the_markers() {
    let mut shard = OneShard::in_second_transaction();
    shard.end(FIRST, true, false).unwrap();
    assert_eq!(shard.init(None), Ok(SECOND));
    assert_eq!(shard.end(SECOND, false, false), Err(StillEnding.into()));
    assert_eq!(shard.end(SECOND, true, false), Err(NotInTransaction.into()));
    assert_eq!(shard.phase(), TransactionPhase::Ending(Decision::Committed));
}

#[test]
fn an_aborted_transaction_is_never_committed() {
    let mut shard = OneShard::in_second_transaction();
    shard.end(FIRST, false, false).unwrap();
    assert_eq!(shard.end(FIRST, true, false), Err(OtherOutcome.into()));
    assert_eq!(shard.end(FIRST, false, false), Ok(FIRST));
}

#[test]
fn an_abort_without_a_transaction_counts_as_one() {
    let mut shard = OneShard::new();
    shard.end(FIRST, false, false).unwrap();
    shard.add(FIRST, false, 9).unwrap();
    let open = shard.known().last.unwrap();
    assert_eq!((open.number, open.is_first_of_epoch), (2, false));
}

#[test]
fn a_late_record_of_the_age_does_not_lower_it() {
    let mut shard = OneShard::in_second_transaction();
    for age_ms in [20, 10] {
        shard.step(CoordinatorStep::RecordAge { number: 2, age_ms }).unwrap();
    }
    assert_eq!(shard.known().last.unwrap().age_ms, 20);
}

#[test]
fn a_repeated_init_aborts_nothing_and_an_older_one_is_fenced() {
    let mut shard = OneShard::new();
    assert_eq!(shard.init(Some(FIRST)), Ok(SECOND));
    shard.add(SECOND, true, 9).unwrap();
    assert_eq!(shard.init(Some(FIRST)), Ok(SECOND));
    assert_eq!(shard.phase(), TransactionPhase::Open);
    assert_eq!(shard.init(Some(SECOND)), Ok(THIRD));
    for stranger in [FIRST, OTHER] {
        assert_eq!(shard.init(Some(stranger)), Err(Fenced.into()));
    }
}

#[test]
fn an_earlier_epoch_neither_adds_to_the_open_transaction_nor_ends_it() {
    let mut shard = OneShard::new();
    shard.init(None).unwrap();
    shard.add(SECOND, true, 9).unwrap();
    assert_eq!(shard.add(FIRST, false, 9), Err(Fenced.into()));
    assert_eq!(shard.end(FIRST, true, false), Err(Fenced.into()));
    assert_eq!(shard.known().check_added(FIRST, &Scope::default()), Err(Fenced));
}

#[test]
fn the_last_producer_id_is_fenced_and_a_new_one_needs_a_spare() {
    let mut shard = OneShard::new();
    shard.state.coordinator.ids.get_mut("t").unwrap().producer.epoch = LAST_EPOCH;
    let last = shard.known().producer;
    shard.add(last, true, 9).unwrap();
    for id in ["t", "new"] {
        let step = CoordinatorStep::Init { known: None, timeout_ms: 1, client: Actor::default() };
        let entry =
            CoordinatorEntry { id: id.to_owned(), time_ms: 1, spare_producer_id: None, step };
        let reply = shard.apply(Command::Transaction(TransactionEntry::Coordinator(entry)));
        assert_eq!(reply, Reply::Refused(StillEnding.into()));
    }
    assert_eq!(shard.phase(), TransactionPhase::Open);
    shard.init(None).unwrap();
    assert_eq!(shard.add(last, true, 9), Err(Fenced.into()));
}

#[test]
fn a_write_needs_an_open_transaction_with_its_shard_its_partition_and_its_group() {
    let mut shard = OneShard::in_second_transaction();
    let added = shard.known().last.unwrap().scope;
    assert_eq!(shard.known().check_added(FIRST, &added).map(|reply| reply.number), Ok(2));
    for other in [
        Scope { shards: [ShardId(2)].into(), ..added.clone() },
        Scope { partitions: [TopicPartition::default()].into(), ..added.clone() },
        Scope { groups: ["g".to_owned()].into(), ..added.clone() },
    ] {
        assert_eq!(shard.known().check_added(FIRST, &other), Err(NotInTransaction));
    }
    shard.end(FIRST, true, false).unwrap();
    assert_eq!(shard.known().check_added(FIRST, &added), Err(NotInTransaction));
}

#[test]
fn a_write_of_a_later_transaction_adds_nothing_by_itself_but_may_repeat_what_was_added() {
    let mut shard = OneShard::in_second_transaction();
    assert_eq!(shard.add(FIRST, true, 0), Ok(FIRST));
    let implicit = ScopeAddition { is_implicit: true, ..adding("g", 9) };
    assert_eq!(shard.step(CoordinatorStep::Register(implicit)), Err(NotInTransaction.into()));
}

#[test]
fn a_repeated_atomic_write_does_not_join_its_first_attempt() {
    let mut shard = OneShard::new();
    let atomic =
        CoordinatorStep::Register(ScopeAddition { atomic: Some(ATOMIC), ..adding("g", 9) });
    assert_eq!(shard.step(atomic.clone()), Ok(FIRST));
    assert_eq!(shard.step(atomic), Err(StillEnding.into()));
}

#[test]
fn the_limit_on_entries_counts_all_unfinished_transactions_and_no_complete_one() {
    let mut shard = OneShard::in_second_transaction();
    let init = CoordinatorStep::Init { known: None, timeout_ms: 1, client: Actor::default() };
    shard.step_of("other", 1, init);
    let adds = |shard: &mut OneShard, group| {
        let reply = shard.step_of("other", 1, CoordinatorStep::Register(adding(group, 2)));
        reply != Reply::Refused(TooMany.into())
    };
    assert!(adds(&mut shard, "a"));
    shard.end(FIRST, true, false).unwrap();
    assert!(!adds(&mut shard, "b"));
    shard.step(CoordinatorStep::Complete { number: 2 }).unwrap();
    assert!(adds(&mut shard, "b"));
    assert_eq!(shard.state.unfinished_transactions().count(), 1);
}

#[test]
fn an_id_expires_only_after_its_last_use_and_a_refusal_is_no_use() {
    let mut shard = OneShard::new();
    shard.step_of("t", 5, CoordinatorStep::Complete { number: 1 });
    shard.step_of("t", 9, time_out(1));
    assert!(shard.outlives(5));
    assert!(!shard.outlives(6));
    assert_eq!(shard.add(FIRST, false, 9), Err(UnknownProducerId.into()));
}

#[test]
fn an_id_does_not_expire_before_its_markers_are_written() {
    let mut shard = OneShard::in_second_transaction();
    assert!(shard.outlives(i64::MAX));
    shard.end(FIRST, true, false).unwrap();
    assert!(shard.outlives(i64::MAX));
    shard.step(CoordinatorStep::Complete { number: 2 }).unwrap();
    assert!(!shard.outlives(i64::MAX));
}

#[test]
fn a_new_process_replaces_its_predecessor_and_a_timeout_does_not() {
    let mut shard = OneShard::new();
    shard.add(FIRST, false, 9).unwrap();
    shard.step(time_out(1)).unwrap();
    assert_eq!(shard.known().producer, SECOND);
    assert!(!shard.known().has_replaced(FIRST));
    shard.init(None).unwrap();
    assert_eq!([FIRST, THIRD].map(|caller| shard.known().has_replaced(caller)), [true, false]);
}

#[test]
fn an_expiry_deletes_the_row_of_an_id_that_goes() {
    let mut shard = OneShard::new();
    shard.state.drain_rows();
    let mut deleted_rows = |last_used_before_ms| {
        shard.outlives(last_used_before_ms);
        shard.state.drain_rows().iter().filter(|row| row.value.is_none()).count()
    };
    assert_eq!([deleted_rows(1), deleted_rows(2)], [0, 1]);
}

#[test]
fn a_transaction_remembers_the_atomic_write_that_opened_it() {
    let mut shard = OneShard::new();
    let opening = ScopeAddition { atomic: Some(ATOMIC), ..adding("g", 9) };
    shard.step(CoordinatorStep::Register(opening)).unwrap();
    assert_eq!(shard.known().last.unwrap().atomic, Some(ATOMIC));
}
