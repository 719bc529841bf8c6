//! However a queue has begun, it gets the records of partitions that were added since, and its lag
//! shows them before.

use waymark_node_state::Command;
use waymark_node_state::groups::{ChangeKind, GroupChange, GroupEntry, GroupReset};

use super::*;
use crate::admin::TopicAdmin as _;
use crate::groups::coordinator::{PartitionReset, ResetRequest};
use crate::tests::fixture::{batch, orders, outside, position};

impl QueueNode {
    /// Has no group yet, which would start at the end of the topic's four partitions.
    async fn without_group() -> Self {
        let node = Self(Box::pin(BrokerFixture::start()).await);
        node.set(&["share.delivery.count.limit=3"]).await.unwrap();
        node
    }

    async fn move_to(&self, partitions: Range<i32>, to: Option<i64>, kind: ChangeKind) {
        let moves = partitions.map(|number| PartitionReset { at: at(number), to }).collect();
        let request =
            ResetRequest { kind, actor: Actor::default(), note: String::new(), seen: None };
        self.0.broker.reset(GROUP, moves, request, deadline()).await.unwrap();
    }

    /// Adds two partitions, and writes five records into each of the six.
    async fn grow(&self) {
        self.0.broker.add_partitions(&orders(), 6, change()).await.unwrap();
        tokio::time::sleep(SECOND).await;
        for partition in 0..6 {
            self.0.append(to(partition, batch(5, None))).await.unwrap();
        }
    }

    async fn lags(&self) -> Vec<Option<i64>> {
        let lag = self.0.broker.lags(&[GROUP.to_owned()], deadline()).await.remove(0).unwrap();
        lag.partitions.iter().map(|partition| partition.records).collect()
    }

    async fn jobs_of_first_member(&self) -> i64 {
        assert_eq!(self.join().await, 6);
        let fetch = ShareFetch { partitions: (0..6).map(at).collect(), ..fetch_of("a", 100) };
        let delivered = self.fetch_with(fetch, 1 << 20).await;
        delivered.iter().map(|(offsets, _)| offsets.end - offsets.start).sum()
    }
}

#[tokio::test(start_paused = true)]
async fn a_queue_that_a_reset_began_shows_and_gets_the_jobs_of_added_partitions() {
    let node = QueueNode::without_group().await;
    node.move_to(0..4, Some(0), ChangeKind::Reset).await;
    node.grow().await;
    assert_eq!(node.lags().await, [Some(5); 6]);
    assert_eq!(node.jobs_of_first_member().await, 30);
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_the_first_reset_left_out_starts_where_the_settings_say() {
    let node = QueueNode::without_group().await;
    node.shares()
        .alter_offsets(GROUP, vec![(at(1), 0)], Actor::default(), deadline())
        .await
        .unwrap();
    node.grow().await;
    assert_eq!(node.restart().await.jobs_of_first_member().await, 15);
}

#[tokio::test(start_paused = true)]
async fn a_queue_of_an_earlier_release_gets_added_partitions_also_after_a_second_reset() {
    let node = QueueNode::without_group().await;
    let items = (0..4).map(|number| (at(number), Some(0))).collect();
    let reset = GroupReset { items, kind: ChangeKind::Reset, note: String::new(), seen: None };
    let change = GroupChange::ResetShare(reset);
    let entry =
        GroupEntry { group: GROUP.to_owned(), time_ms: NOON, actor: Actor::default(), change };
    let shard = node.0.broker.core.coordinating(GROUP).unwrap();
    shard.propose(Command::Group(entry), deadline()).await.unwrap();
    node.grow().await;
    node.move_to(5..6, Some(1), ChangeKind::Reset).await;
    assert_eq!(node.jobs_of_first_member().await, 29);
}

#[tokio::test(start_paused = true)]
async fn a_queue_whose_offsets_an_undo_brings_back_gets_added_partitions() {
    let node = QueueNode::without_group().await;
    node.move_to(0..4, Some(0), ChangeKind::Reset).await;
    node.move_to(0..4, None, ChangeKind::Reset).await;
    node.grow().await;
    node.move_to(0..4, Some(0), ChangeKind::Undo).await;
    assert_eq!(node.jobs_of_first_member().await, 30);
}

#[tokio::test(start_paused = true)]
async fn the_lag_of_an_empty_consumer_group_has_the_partitions_without_an_offset() {
    let node = QueueNode(Box::pin(BrokerFixture::start()).await);
    node.grow().await;
    node.0.commit(GROUP, outside(), vec![position(at(1), 5)]).await.unwrap();
    assert_eq!(node.lags().await, [5, 0, 5, 5, 5, 5].map(Some));
}
