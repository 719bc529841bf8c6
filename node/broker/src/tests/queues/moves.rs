//! A queue whose partition moves to another shard of the same node.

use super::*;
use crate::tests::moving::OTHER;

#[tokio::test(start_paused = true)]
async fn after_a_move_the_confirmed_jobs_stay_finished_and_the_locked_ones_return() {
    let node = QueueNode::on(BrokerFixture::start().await.with_other_shard().await, &[]).await;
    node.produce("---").await;
    node.fetch("a", 9).await;
    node.acknowledge("a", 0..1, AcknowledgeKind::Accept).await.unwrap();
    node.0.move_to(OTHER).await;
    let delivered = node.fetch("b", 9).await;
    assert_eq!(Vec::from_iter(delivered.iter().map(|(offsets, _)| offsets)), [&(1..3)]);
}
