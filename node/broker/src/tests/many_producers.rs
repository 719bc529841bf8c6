//! Tests of a shard that has more producers than it may remember.

use std::time::Duration;

use tokio::time::sleep;
use waymark_node_config::BrokerSection;
use waymark_node_state::SequenceRule;
use waymark_proto::batch::ProducerStamp;
use waymark_proto::failure::FailureCode;

use super::fixture::{BrokerFixture, NOON, batch, limits_with, settings, to};
use crate::logs::Append;

const LIMIT: u32 = 10;
const MINUTE_MS: i64 = 60_000;

fn sent(id: i64, base_sequence: i32) -> Append {
    let stamp = ProducerStamp { id, epoch: 0, base_sequence };
    Append { sequence_rule: SequenceRule::Resume, ..to(0, batch(1, Some(stamp))) }
}

/// Starts a shard that is full of producers, each of which wrote a millisecond after the last.
async fn full_shard() -> BrokerFixture {
    let settings = BrokerSection { max_producers: LIMIT, ..settings() };
    let fixture = BrokerFixture::with(limits_with(settings), &[]).await;
    for id in 0..LIMIT.into() {
        fixture.clock.set(NOON + id);
        assert_eq!(fixture.base_of(sent(id, 0)).await, Ok(id));
    }
    fixture
}

/// Returns the number of active producers and the issues, some time after the first append.
async fn after(fixture: &BrokerFixture, minutes: i64) -> (usize, String) {
    fixture.clock.set(NOON + minutes * MINUTE_MS);
    sleep(Duration::from_secs(5)).await;
    assert!(fixture.consensus.health_issues().is_empty());
    let notes = fixture.consensus.notes().into_iter();
    let issues = notes.filter(|note| note.subject.contains("producers")).map(|note| note.message);
    (fixture.shard().read(|state| state.active_producers()), issues.collect())
}

#[tokio::test(start_paused = true)]
async fn a_full_shard_refuses_only_new_producers_and_says_why() {
    let fixture = full_shard().await;
    let (active, issues) = after(&fixture, 15).await;
    assert_eq!(active, 10);
    assert!(issues.contains("broker.max_producers"), "{issues}");
    assert_eq!(fixture.base_of(sent(99, 0)).await, Err(FailureCode::Throttled));
    assert_eq!(fixture.base_of(sent(3, 1)).await, Ok(10), "a known producer goes on");
    assert_eq!(fixture.base_of(to(0, batch(1, None))).await, Ok(11), "it needs no row");
}

#[tokio::test(start_paused = true)]
async fn idle_producers_make_room_and_may_still_go_on() {
    let fixture = full_shard().await;
    assert_eq!(after(&fixture, 16).await, (8, String::new()));
    assert_eq!(fixture.base_of(sent(99, 0)).await, Ok(10));
    assert_eq!(fixture.base_of(sent(0, 1)).await, Ok(11));
}
