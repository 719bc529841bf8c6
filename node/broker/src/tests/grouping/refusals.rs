//! A group's description names the refused commits that are the fault of a program.

use super::*;
use crate::groups::coordinator::GroupRefusalKind::{self, NotMember, NotOwner};

async fn trace(fixture: &BrokerFixture) -> Vec<(GroupRefusalKind, String, i64)> {
    let refusals = fixture.broker.describe(GROUP, deadline()).await.expect("described").refusals;
    refusals
        .into_iter()
        .map(|refusal| (refusal.kind, refusal.actor.member, refusal.count))
        .collect()
}

async fn trace_of_stray_commits() -> Vec<(GroupRefusalKind, String, i64)> {
    let fixture = BrokerFixture::start().await;
    let before = join(&fixture, "a").await.generation;
    join(&fixture, "b").await;
    let after = drain(&fixture, "a", 5).await.generation;
    let all = || (0..4).map(|number| position(at(number), 9)).collect::<Vec<_>>();
    commit_as(&fixture, "a", before, all()).await;
    assert_eq!(trace(&fixture).await, [], "a hand-off may overtake a commit");
    for _ in 0..2 {
        commit_as(&fixture, "a", after, all()).await;
    }
    assert_eq!(commit(&fixture, outside(), all()).await, Err(FailureCode::GroupNotEmpty));
    trace(&fixture).await
}

#[tokio::test(start_paused = true)]
async fn commits_of_a_former_owner_and_of_a_stranger_leave_a_trace() {
    let expected = [(NotOwner, "a".to_owned(), 2), (NotMember, String::new(), 1)];
    assert_eq!(trace_of_stray_commits().await, expected);
}
