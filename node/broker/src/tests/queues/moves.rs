//! A queue whose partition moves to another shard of the same node.

use std::panic::AssertUnwindSafe;

use futures::FutureExt;

use super::*;
use crate::tests::moving::OTHER;

#[tokio::test(start_paused = true)]
async fn after_a_move_the_confirmed_jobs_stay_finished_and_the_locked_ones_return() {
    holds_unless("locks-outlast-move", async || {
        let node = QueueNode::on(BrokerFixture::start().await.with_other_shard().await, &[]).await;
        node.produce("---").await;
        node.fetch("a", 9).await;
        node.acknowledge("a", 0..1, AcknowledgeKind::Accept).await.unwrap();
        node.0.move_to(OTHER).await;
        let delivered = AssertUnwindSafe(node.fetch("b", 9)).catch_unwind().await;
        delivered.is_ok_and(|delivered| delivered.iter().map(|(offsets, _)| offsets).eq([&(1..3)]))
    })
    .await;
}
