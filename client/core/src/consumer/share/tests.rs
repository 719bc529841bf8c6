//! The decisions of a share consumer, with a paused clock and without a node.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use tokio::time::{Instant, advance};
use waymark_proto::batch::{self, Compression, PlainRecord};
use waymark_proto::v1 as wire;
use waymark_proto::v1::AcknowledgeType::{self, Accept, Release, Renew, Unlock};

use super::alarm::Alarm;
use super::delivery::{ShareDelivery, SourcePartition};
use super::demand::{Demand, PollEnd};
use super::locks::{HeldLocks, SettleAnswer};
use super::receiving::ReceivePlanner;
use crate::error::{Error, ErrorClass, ErrorCode, Result, ServerError};
use crate::metadata::{Leadership, Metadata, MetadataAnswer, TopicView};

const SECOND: Duration = Duration::from_secs(1);
const LOCK: Duration = Duration::from_secs(30);

/// The first offset, the last offset and the type of each acknowledgement of a settlement.
type SentRanges = Vec<(i64, i64, AcknowledgeType)>;

fn source(partition: i32) -> SourcePartition {
    SourcePartition { at: ("jobs", partition).into(), topic_id: [7; 16] }
}

/// Locks offsets of a batch that has the offsets 0 to 9.
fn delivery(offsets: Range<i64>) -> ShareDelivery {
    let mut delivery = ShareDelivery {
        source: source(0),
        node: 1,
        leader_epoch: 0,
        lock_duration: LOCK,
        is_last_attempt: false,
        open: offsets.map(|offset| (offset, 1)).collect(),
        unseen: [].into(),
    };
    let batch = batch::encode(&vec![PlainRecord::default(); 10], Compression::None, None);
    let _or_damaged = delivery.decode(batch.unwrap(), true);
    delivery
}

fn holding(offsets: Range<i64>) -> HeldLocks {
    let mut locks = HeldLocks::new(0, 45 * SECOND, 5 * SECOND);
    locks.add(delivery(offsets));
    locks
}

/// Answers all that is due with one result, and returns the settlements.
fn exchange(locks: &mut HeldLocks, result: &Result<()>) -> Vec<SentRanges> {
    let mut sent = Vec::new();
    for (route, call) in locks.plan(&Demand::default(), &Metadata::default(), &mut Alarm::new()) {
        sent.extend(call.settlements.iter().map(|settlement| {
            let all = settlement.acknowledgements.iter();
            all.map(|one| (one.first_offset(), one.last_offset(), one.acknowledge_type())).collect()
        }));
        let results = vec![result.clone(); call.settlements.len()];
        locks.settled(route, call, SettleAnswer { results, lock_duration: LOCK });
    }
    sent
}

fn refused(code: ErrorCode) -> Result<()> {
    Err(Error::Refused(Arc::new(ServerError::new(code, code.retry(), "", ""))))
}

#[tokio::test(start_paused = true)]
async fn acknowledgements_in_any_order_become_ranges_and_each_response_settles_alone() {
    let mut locks = holding(0..4);
    locks.add(delivery(4..5));
    let records = locks.hand_out(10);
    for (index, kind) in [(4, Accept), (1, Accept), (2, Release), (0, Accept)] {
        locks.acknowledge(&records[index], kind);
    }
    assert!(locks.outcomes.report_before(4).is_none());
    let expected = [vec![(0, 1, Accept), (2, 2, Release)], vec![(4, 4, Accept)]];
    assert_eq!(exchange(&mut locks, &Ok(())), expected);
    assert_eq!(locks.outcomes.report_before(4).unwrap().confirmed, 4);
}

#[tokio::test(start_paused = true)]
async fn a_refused_repeat_leaves_an_unknown_outcome_unknown() {
    for (first, class) in [
        (ErrorCode::OutcomeUnknown, ErrorClass::Ambiguous),
        (ErrorCode::Overloaded, ErrorClass::Fenced),
    ] {
        let mut locks = holding(0..1);
        let record = locks.hand_out(1).remove(0);
        let outcome = locks.acknowledge(&record, Accept);
        exchange(&mut locks, &refused(first));
        advance(SECOND).await;
        assert_eq!(exchange(&mut locks, &refused(ErrorCode::NotOwner)), [[(0, 0, Accept)]]);
        assert_eq!(outcome.now_or_never().unwrap().unwrap_err().class(), class);
    }
}

#[tokio::test(start_paused = true)]
async fn locks_are_renewed_until_the_poll_interval_ends_and_then_forgotten() {
    let mut locks = holding(0..2);
    locks.hand_out(2);
    let mut renewed = Vec::new();
    for second in 1..=75 {
        advance(SECOND).await;
        if exchange(&mut locks, &Ok(())) == [[(0, 1, Renew)]] {
            renewed.push(second);
        }
    }
    assert_eq!(renewed, [10, 20, 30, 40]);
    assert!(locks.is_empty());
}

#[tokio::test(start_paused = true)]
async fn records_that_nobody_polls_are_unlocked_once_even_if_the_answer_is_lost() {
    let mut locks = holding(0..3);
    locks.hand_out(1);
    assert!(exchange(&mut locks, &Ok(())).is_empty());
    advance(SECOND).await;
    assert_eq!(exchange(&mut locks, &refused(ErrorCode::OutcomeUnknown)), [[(1, 2, Unlock)]]);
    advance(SECOND).await;
    assert!(exchange(&mut locks, &Ok(())).is_empty());
}

#[tokio::test(start_paused = true)]
async fn records_wait_for_an_idle_application_that_sleeps_between_polls() {
    let mut demand = Demand::default();
    for _ in 0..2 {
        demand.begin_poll(5);
        demand.end_poll(5, PollEnd::Empty(Instant::now()));
        assert_eq!([demand.take_wanted(), demand.take_wanted()], [5, 0]);
        advance(SECOND).await;
    }
    assert!(demand.patience(false) > SECOND);
}

#[tokio::test(start_paused = true)]
async fn a_last_attempt_is_polled_alone_and_never_waits_beside_other_work() {
    let mut locks = holding(0..3);
    locks.add(ShareDelivery { is_last_attempt: true, ..delivery(5..6) });
    assert_eq!(locks.hand_out(10).iter().map(|job| job.offset).collect::<Vec<_>>(), [5]);
    locks.add(ShareDelivery { is_last_attempt: true, ..delivery(6..7) });
    assert_eq!(exchange(&mut locks, &Ok(())), [[(6, 6, Unlock)]]);
}

#[test]
fn a_delivery_beyond_the_limit_is_a_last_attempt_and_keeps_its_count() {
    let locked =
        vec![wire::LockedRange { first_offset: Some(0), last_offset: Some(0), delivery_count: 6 }];
    let partition = wire::ReceivedPartition { locked, ..Default::default() };
    let response = wire::ReceiveResponse { delivery_count_limit: 5, ..Default::default() };
    let delivery = ShareDelivery::read(source(0), 1, &partition, &response);
    assert!(delivery.is_last_attempt);
    assert_eq!(delivery.open[&0], 6);
}

#[tokio::test(start_paused = true)]
async fn closing_releases_what_the_application_saw_and_unlocks_the_rest() {
    let mut locks = holding(0..4);
    locks.hand_out(2);
    locks.hand_back_all();
    assert_eq!(exchange(&mut locks, &Ok(())), [[(0, 1, Release), (2, 3, Unlock)]]);
}

#[tokio::test(start_paused = true)]
async fn only_the_first_offset_that_cannot_be_decoded_is_released() {
    let mut locks = holding(8..12);
    assert_eq!(locks.hand_out(10).len(), 2);
    assert_eq!(exchange(&mut locks, &Ok(())), [[(10, 10, Release), (11, 11, Unlock)]]);
}

#[tokio::test(start_paused = true)]
async fn an_acknowledgement_from_before_a_reset_or_a_new_leader_leaves_the_new_lock_alone() {
    for leader_epoch in [0, 1] {
        let mut locks = holding(0..1);
        let old = locks.hand_out(1).remove(0);
        locks.add(ShareDelivery { leader_epoch, ..delivery(0..1) });
        let outcome = locks.acknowledge(&old, Release);
        assert!(exchange(&mut locks, &Ok(())).is_empty());
        assert!(outcome.now_or_never().unwrap().unwrap_err().is(ErrorCode::NotOwner));
    }
}

#[tokio::test(start_paused = true)]
async fn a_repeat_that_may_be_refused_takes_no_fresh_acknowledgement_along() {
    let mut locks = holding(0..2);
    let records = locks.hand_out(2);
    locks.acknowledge(&records[0], Accept);
    exchange(&mut locks, &refused(ErrorCode::OutcomeUnknown));
    locks.acknowledge(&records[1], Accept);
    advance(SECOND).await;
    assert_eq!(exchange(&mut locks, &Ok(())), [[(1, 1, Accept)], [(0, 0, Accept)]]);
}

#[tokio::test(start_paused = true)]
async fn nodes_with_records_take_turns_and_a_silent_one_loses_its_turn() {
    let metadata = Metadata::default();
    let partitions = (1..=3).map(|node| Leadership { node: Some(node), epoch: 0 }).collect();
    let topics = vec![TopicView { name: "jobs".into(), id: [7; 16], partitions }];
    metadata.merge(MetadataAnswer { topics, ..MetadataAnswer::default() });
    let called = |planner: &mut ReceivePlanner| -> Vec<i32> {
        planner.plan(&metadata, &mut Alarm::new()).iter().map(|call| call.node).collect()
    };
    let mut planner = ReceivePlanner::default();
    planner.assign((0..3).map(source).collect());
    assert_eq!(called(&mut planner), [1, 2, 3]);
    (1..=3).for_each(|node| planner.answered(node, true, Instant::now()));
    for node in [1, 2, 3, 1] {
        assert_eq!(called(&mut planner), [node]);
        assert!(called(&mut planner).is_empty());
        planner.answered(node, true, Instant::now());
    }
    assert_eq!(called(&mut planner), [2]);
    advance(SECOND).await;
    assert_eq!(called(&mut planner), [3]);
}
