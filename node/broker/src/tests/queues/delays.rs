//! The delay of first deliveries.

use tokio::time::{Instant, sleep};

use super::{GROUP, QueueNode, SECOND, fetch_of};
use crate::share::AcknowledgeKind::Release;
use crate::share::{Obstacle, ShareFetch};
use crate::tests::fixture::{NOON, at};

#[tokio::test(start_paused = true)]
async fn the_delay_counts_from_the_append_also_under_a_new_leader_and_spares_retries() {
    let node = QueueNode::start(&["share.delivery.delay.ms=60000"]).await;
    node.produce("--").await;
    node.0.clock.set(NOON + 30_000);
    node.produce("--").await;
    let early = node.fetch("a", 9).await;
    let node = node.restart().await;
    node.0.clock.set(NOON + 60_000);
    let due = node.fetch("a", 9).await;
    node.acknowledge("a", 0..1, Release).await.unwrap();
    assert_eq!(node.fetch("a", 9).await, [(0..1, 2)]);
    node.set(&["share.delivery.delay.ms=30000"]).await.unwrap();
    assert!(
        early.is_empty() && due == [(0..2, 1)] && node.fetch("a", 9).await == [(2..4, 1)],
        "early: {early:?}, due: {due:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_record_from_a_clock_that_was_ahead_waits_one_delay_and_wakes_its_fetch() {
    let node = QueueNode::start(&["share.delivery.delay.ms=5000"]).await;
    node.0.clock.set(NOON + 3_600_000);
    node.produce("-").await;
    node.0.clock.set(NOON);
    let began = Instant::now();
    node.fetch("a", 1).await;
    sleep(2 * SECOND).await;
    let explained = node.shares().explain(GROUP, at(0)).await.unwrap();
    assert_eq!(explained.obstacle.unwrap().0, Obstacle::Delay);
    assert_eq!(node.lag().await.share.unwrap().waiting, 1);
    let long_poll = ShareFetch { wait_until: began + 20 * SECOND, ..fetch_of("a", 1) };
    assert_eq!(node.fetch_with(long_poll, 1).await, [(0..1, 1)]);
    assert_eq!(began.elapsed().as_secs(), 5);
}
