//! Eager members wait for each other, and learn when their group's rebalance has ended.

use super::*;
use crate::groups::coordinator::ClientProtocol;

fn classic(member: &str, epoch: Option<i32>, is_eager: Option<bool>) -> MemberUpdate {
    MemberUpdate { speaks: Some(ClientProtocol::KafkaClassic), is_eager, ..says(member, epoch) }
}

/// Joins again as an eager member, which releases what is revoked. Returns its generation.
async fn rejoin(fixture: &BrokerFixture, member: &str) -> i32 {
    let owned = gives_up(fixture, member, 0).await.owned;
    let before = assignment(fixture, member).await.generation;
    let release = MemberUpdate { owned, ..classic(member, Some(before), Some(true)) };
    let after = send(fixture, release).await.expect("heard").generation;
    send(fixture, classic(member, Some(after), Some(true))).await.expect("heard");
    after
}

/// Builds a group of `a` and `b`, to which `c` comes. Returns whether the member that has no
/// partition to release must wait: at first, after the release, and after `c` has taken it.
async fn waits_of_a_bystander(is_third_eager: bool) -> [bool; 3] {
    let fixture = BrokerFixture::start().await;
    for member in ["a", "b"] {
        send(&fixture, classic(member, None, Some(true))).await.expect("joined");
    }
    rejoin(&fixture, "a").await;
    rejoin(&fixture, "b").await;
    send(&fixture, classic("c", None, Some(is_third_eager))).await.expect("joined");
    let a_releases =
        assignment(&fixture, "a").await.assigned.iter().any(|one| one.revoked.is_some());
    let (releaser, bystander) = if a_releases { ("a", "b") } else { ("b", "a") };
    let at_first = fixture.broker.join_must_wait(GROUP, bystander);
    let generation = rejoin(&fixture, releaser).await;
    let after_release = fixture.broker.join_must_wait(GROUP, bystander);
    let changes = fixture.broker.changes(GROUP);
    send(&fixture, classic("c", Some(generation), Some(is_third_eager))).await.expect("heard");
    assert_eq!(changes.has_changed().unwrap(), is_third_eager, "held members are woken");
    [at_first, after_release, fixture.broker.join_must_wait(GROUP, bystander)]
}

#[tokio::test(start_paused = true)]
async fn a_member_waits_for_all_others_only_if_all_are_eager() {
    assert_eq!(waits_of_a_bystander(true).await, [true, true, false]);
    assert_eq!(waits_of_a_bystander(false).await, [false; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_was_answered_during_a_rebalance_joins_once_more_after_it() {
    let fixture = BrokerFixture::start().await;
    let must_rejoin = async |generation| {
        send(&fixture, classic("a", Some(generation), None)).await.expect("heard").must_rejoin
    };
    let first = send(&fixture, classic("a", None, Some(true))).await.expect("joined").generation;
    send(&fixture, classic("b", None, Some(true))).await.expect("joined");
    assert!(!must_rejoin(first).await, "the rebalance is under way");
    leave(&fixture, says("b", Some(0)), false).await;
    assert!(must_rejoin(first).await);
    let second = rejoin(&fixture, "a").await;
    assert!(!must_rejoin(second).await);
    send(&fixture, classic("b", None, Some(true))).await.expect("joined");
    leave(&fixture, says("b", Some(0)), false).await;
    assert!(!must_rejoin(second).await, "its last assignment was that of a settled group");
}
