//! Letters that wait follow the settings, and each is still stored once.

use tokio::time::sleep;
use waymark_node_state::Command;
use waymark_node_state::share::{LetterBatch, Settlement, ShareChange, ShareEntry, ShareKey};
use waymark_proto::batch::ProducerStamp;

use super::{GROUP, QueueNode, SECOND, deadline};
use crate::logs::{Append, RecordLogs as _};
use crate::tests::fixture::{at, batch, to};

const PRODUCER: ProducerStamp = ProducerStamp { id: 1 << 40, epoch: 0, base_sequence: 0 };

/// A leader fixes a batch and ends, and the group names another topic. The batch arrives at last,
/// and perhaps at first too. Returns the numbers of records in the two topics.
async fn after_a_move(arrives_first: bool) -> [i64; 2] {
    let node = QueueNode::start(&[]).await;
    // The topic has room for the stand-in of an attempt, but not for a real letter.
    let first = node.want_letters("100").await;
    let second = node.create_for_letters("second", "1000").await;
    node.produce("a").await;
    node.reject_all().await;
    let attempt = || Append { at: first, ..to(0, batch(1, Some(PRODUCER))) };
    if arrives_first {
        node.0.append(attempt()).await.unwrap();
    }
    let fixed = node.0.shard().read(|state| {
        let key = ShareKey { at: at(0), group: GROUP.into() };
        let change = ShareChange::Letters(LetterBatch {
            offsets: vec![0],
            destination: first,
            producer_id: PRODUCER.id,
            producer_epoch: PRODUCER.epoch,
        });
        let epoch = state.share_partition(&key).unwrap().epoch;
        Settlement { key, epoch, leader: state.last_leader().unwrap(), change }
    });
    let command = Command::Share(ShareEntry::Settle(vec![fixed]));
    node.0.shard().propose(command, deadline()).await.unwrap();
    let node = node.restart().await;
    node.set(&["errors.deadletterqueue.topic.name=second"]).await.unwrap();
    sleep(10 * SECOND).await;
    assert_eq!(node.lag().await.records, Some(0));
    let node = node.restart().await;
    let _stored_or_not = node.0.append(attempt()).await;
    [first, second].map(|at| node.0.broker.marks(at).unwrap().high_watermark)
}

#[tokio::test(start_paused = true)]
async fn a_letter_changes_its_topic_and_a_late_attempt_is_refused() {
    assert_eq!(Box::pin(after_a_move(false)).await, [0, 1]);
}

#[tokio::test(start_paused = true)]
async fn a_letter_that_a_former_leader_has_stored_does_not_change_its_topic() {
    assert_eq!(Box::pin(after_a_move(true)).await, [1, 0]);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_letter_follows_the_switch_for_copies() {
    let node = QueueNode::start(&[]).await;
    node.want_letters("1000").await;
    node.create_for_letters("small", "100").await;
    node.set(&["errors.deadletterqueue.topic.name=small"]).await.unwrap();
    node.produce("a").await;
    node.reject_all().await;
    assert!(node.health().await.contains("max.message.bytes"));
    node.set(&["errors.deadletterqueue.copy.record.enable=false"]).await.unwrap();
    node.set(&["errors.deadletterqueue.topic.name=failed"]).await.unwrap();
    assert!(matches!(&node.letters().await[..], [letter] if letter.value.is_none()));
}
