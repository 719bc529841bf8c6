//! The queues of a team that has used up its unfinished records.

use futures::future::join_all;
use waymark_node_state::access::SharedResource;

use super::{AcknowledgeKind, QueueNode, SECOND, fetch_of};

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

#[tokio::test(start_paused = true)]
async fn a_burst_of_101_groups_stays_within_the_allowance_and_stops_no_other_queue() {
    let node = QueueNode::start(&[]).await;
    node.0.set_allowance("burst", SharedResource::UnfinishedRecords, 10).await;
    let groups = Vec::from_iter((0..101).map(|number| format!("burst{number}")));
    for group in &groups {
        node.join_group(group).await;
    }
    let burst = || {
        join_all(groups.iter().map(|group| {
            let mut fetch = fetch_of("a", 2);
            fetch.member.group = group.as_str().into();
            fetch.wait_until += SECOND;
            Box::pin(node.fetch_with(fetch, 1 << 20))
        }))
    };
    // This fixes the start offsets before the records arrive.
    assert!(burst().await.concat().is_empty());
    node.produce("--").await;
    assert_eq!(burst().await.concat(), vec![(0..2, 1); 5]);
    assert_eq!(node.fetch("a", 2).await, [(0..2, 1)]);
}
