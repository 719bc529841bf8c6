//! One test for each rule of the offsets that a transaction commits.

use super::*;
use crate::transactions::{
    Marker, MarkerLimits, ProducerIdAndEpoch, TransactionEntry, TransactionalWrite,
};

const PRODUCER: ProducerIdAndEpoch = ProducerIdAndEpoch { id: 7, epoch: 0 };

fn first() -> TopicPartition {
    TopicPartition { topic: topic(1), partition: PartitionId(0) }
}

/// Lets the member `a` make offset 5 pending, as far as it knows its generation.
fn make_pending(life: &mut GroupModel) -> Reply {
    let committer = Committer::Member {
        id: MEMBERS[0].to_owned(),
        epoch: life.knows[&0].epoch,
        instance: None,
    };
    let items = vec![OffsetCommit { at: first(), offset: 5, ..OffsetCommit::default() }];
    let commit =
        CommitOffsets { group: GROUP.to_owned(), committer, items, ..CommitOffsets::default() };
    let write = TransactionalWrite {
        id: "t".into(),
        producer: PRODUCER,
        number: 1,
        is_first_of_epoch: true,
        as_of: 0,
    };
    life.apply(Command::Transaction(TransactionEntry::CommitOffsets(write, commit)))
}

fn with_pending() -> GroupModel {
    let mut life = GroupModel::with_members(&[0]);
    assert_eq!(make_pending(&mut life), Reply::Committed(vec![Ok(())]));
    life
}

/// Ends the transaction, and returns the committed offset.
fn end(life: &mut GroupModel, commits: bool) -> Option<i64> {
    let limits = MarkerLimits { page_entries: 2, marker_samples: 4, ended_rows: 9 };
    let marker = Marker {
        id: "t".to_owned(),
        producer: PRODUCER,
        number: 1,
        commits,
        time_ms: life.clock,
        limits,
    };
    life.apply(Command::Transaction(TransactionEntry::Marker(marker)));
    assert_eq!(life.state.pending_offset_count(), 0);
    life.state.committed(GROUP, first()).map(|it| it.offset)
}

#[test]
fn a_commit_marker_commits_a_pending_offset_and_an_abort_drops_it() {
    assert_eq!(with_pending().state.committed(GROUP, first()), None);
    assert_eq!([true, false].map(|commits| end(&mut with_pending(), commits)), [Some(5), None]);
}

#[test]
fn a_reset_wins_over_an_earlier_pending_offset_and_fences_later_ones() {
    let mut life = with_pending();
    life.change(reset_of(first(), 2, true));
    assert_eq!(make_pending(&mut life), Reply::Committed(vec![Err(Refusal::NotOwner(first()))]));
    assert_eq!(end(&mut life, true), Some(2));
}

#[test]
fn the_next_owner_of_a_partition_waits_for_its_pending_offset() {
    let mut life = with_pending();
    assert!(!life.state.is_withheld(GROUP, first()));
    life.step(GroupStep::Expel { who: 0 }).unwrap();
    life.join(1, false);
    assert!(life.state.is_withheld(GROUP, first()));
    assert_eq!(end(&mut life, true), Some(5));
    assert!(!life.state.is_withheld(GROUP, first()));
    assert_eq!(&*life.ownerships()[&first()].0, MEMBERS[1]);
}

#[test]
fn a_pending_offset_is_listed_until_its_topic_is_deleted() {
    let mut life = with_pending();
    let listed: Vec<_> = life.state.pending_offsets(GROUP).collect();
    assert_eq!((listed, life.state.pending_offset_count()), (vec![(first(), PRODUCER.id, 1)], 1));
    life.apply(Command::ForgetTopic { topic: topic(1) });
    assert_eq!(life.state.pending_offset_count(), 0);
    assert_eq!(end(&mut life, true), None);
}
