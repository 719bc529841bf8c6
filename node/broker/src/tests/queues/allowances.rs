//! The queues of a team that has used up its unfinished records.

use waymark_node_state::access::SharedResource;

use super::{AcknowledgeKind, QueueNode};

#[tokio::test(start_paused = true)]
async fn a_team_gets_new_records_only_once_it_has_finished_others() {
    let node = QueueNode::start(&[]).await;
    node.0.set_allowance("work", SharedResource::UnfinishedRecords, 2).await;
    node.produce("----").await;
    assert_eq!(node.fetch("a", 2).await, [(0..2, 1)]);
    assert!(node.fetch("a", 2).await.is_empty());
    node.acknowledge("a", 0..2, AcknowledgeKind::Accept).await.unwrap();
    assert_eq!(node.fetch("a", 2).await, [(2..4, 1)]);
}
