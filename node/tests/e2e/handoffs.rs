//! Partition hand-offs on three processes. A busy owner keeps a revoked partition until it has
//! finished, regardless of operator actions. A retry after a lost response gets the same result.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::sleep;
use waymark_client::{
    Client, Consumer, ConsumerConfig, GroupReset, GroupState, OffsetReset, ResetTo,
};
use waymark_proto::v1::group_service_client::GroupServiceClient;
use waymark_proto::v1::{self, CoordinatorUpdate, MemberUpdate};

use crate::cluster::{Cluster, PATIENCE, TOPIC, eventually};
use crate::delivery_log::Ledger;

const GROUP: &str = "billing";
const POLL: Duration = Duration::from_millis(50);

async fn member(client: &Client) -> Consumer {
    let config = ConsumerConfig::default().group_id(GROUP).auto_offset_reset(OffsetReset::Earliest);
    let consumer = client.consumer(config).unwrap();
    consumer.subscribe([TOPIC]).await.unwrap();
    consumer
}

/// Polls once and returns the first record's offset, or `None` on timeout.
async fn first_of(consumer: &Consumer) -> Option<i64> {
    consumer.poll(POLL).await.unwrap().first().map(|record| record.offset)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_reset_gives_no_partition_away_at_which_its_owner_is_at_work() {
    let (_cluster, client) = Cluster::start("").await.with_topic(2).await;
    let (ledger, producer) = Ledger::with_producer(&client).await;
    let first = member(&client).await;
    let is_at_work_on_both = async || {
        ledger.send(&producer, 0..200).await;
        sleep(POLL).await;
        let records = first.poll(POLL).await.unwrap();
        let partitions: BTreeSet<i32> = records.iter().map(|record| record.partition).collect();
        if partitions.len() == 2 { Ok(()) } else { Err(partitions) }
    };
    eventually("it has records of both partitions in hand", is_at_work_on_both).await;
    // While the first member processes them, a second member joins and needs one partition.
    let second = member(&client).await;
    let is_moving = async || {
        second.poll(POLL).await.unwrap();
        let seen = client.admin().describe_group(GROUP).await.unwrap();
        if seen.state == GroupState::Moving { Ok(()) } else { Err(seen) }
    };
    eventually("a partition is asked back", is_moving).await;
    let to_start = GroupReset::all(ResetTo::Earliest);
    client.admin().reset_group_offsets(GROUP, &to_start).await.unwrap();
    for _ in 0..40 {
        assert_eq!(first_of(&second).await, None, "the first one is still at work on it");
    }
    let goes_on = async || {
        first_of(&first).await;
        first_of(&second).await.ok_or("no record")
    };
    let offset = eventually("the second one begins", goes_on).await;
    assert_eq!(offset, 0, "where the reset put it");
    for consumer in [first, second] {
        consumer.close(PATIENCE).await.unwrap();
    }
}

/// Sends a heartbeat to the group's coordinator, whichever node that is.
async fn heartbeat(cluster: &Cluster, update: &MemberUpdate) -> CoordinatorUpdate {
    eventually("the coordinator answers", async || {
        for node in cluster.nodes() {
            let mut group = GroupServiceClient::new(cluster.connect(node));
            let answer = group.heartbeat(update.clone()).await;
            let answer = answer.ok().map(tonic::Response::into_inner);
            let is_decided = |response: &CoordinatorUpdate| {
                let retry = response.failure.as_ref().map(v1::Failure::retry);
                retry.is_none_or(|retry| retry == v1::RetryClass::Fenced)
            };
            if let Some(answer) = answer.filter(is_decided) {
                return Ok(answer);
            }
        }
        Err("none does")
    })
    .await
}

fn member_update(member: &str, epoch: Option<i32>) -> MemberUpdate {
    let topics = vec![TOPIC.to_owned()];
    MemberUpdate {
        group_id: GROUP.to_owned(),
        member_id: member.to_owned(),
        member_epoch: epoch,
        subscription: Some(v1::Subscription { topics, pattern: String::new() }),
        ..MemberUpdate::default()
    }
}

/// Builds a heartbeat that releases all revoked partitions with `offset` as the final offset.
fn release_partitions(reported: &CoordinatorUpdate, member: &str, offset: i64) -> MemberUpdate {
    let held = reported.assignment.clone().unwrap_or_default().partitions;
    let (gone, kept): (Vec<_>, Vec<_>) = held
        .into_iter()
        .partition(|held| reported.revoke.iter().any(|asked| asked.partition == held.partition));
    let owned = kept.into_iter().map(|held| v1::OwnedPartition {
        topic_id: held.topic_id,
        partition: held.partition,
        fencing_epoch: held.fencing_epoch,
    });
    let last = gone.into_iter().map(|held| v1::OffsetCommit {
        topic: Some(v1::TopicRef { topic_id: held.topic_id, ..v1::TopicRef::default() }),
        partition: held.partition,
        offset: Some(offset),
        fencing_epoch: Some(held.fencing_epoch),
        ..v1::OffsetCommit::default()
    });
    MemberUpdate {
        owned: Some(v1::Owned { partitions: owned.collect() }),
        final_offsets: last.collect(),
        commit_seq: 1,
        ..member_update(member, Some(reported.member_epoch))
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_whose_answer_was_lost_is_told_again_what_was_done() {
    let (cluster, _client) = Cluster::start("").await.with_topic(2).await;
    heartbeat(&cluster, &member_update("a", None)).await;
    heartbeat(&cluster, &member_update("b", None)).await;
    let asked = heartbeat(&cluster, &member_update("a", None)).await;
    assert_eq!(asked.revoke.len(), 1, "{asked:?}");
    let release = release_partitions(&asked, "a", 7);
    for time in ["first", "second", "third"] {
        let reported = heartbeat(&cluster, &release).await;
        let outcomes: Vec<_> =
            reported.final_offsets.iter().map(|outcome| outcome.failure.as_ref()).collect();
        assert_eq!(outcomes, [None], "the {time} time");
    }
    let reported = heartbeat(&cluster, &member_update("b", None)).await;
    let got = reported.assignment.unwrap_or_default().partitions;
    assert_eq!(got.iter().map(|held| held.committed_offset).collect::<Vec<_>>(), [Some(7)]);
    let mut goodbye = member_update("b", Some(reported.member_epoch));
    goodbye.set_leave(v1::Leave::ForGood);
    for time in ["first", "second"] {
        assert_eq!(heartbeat(&cluster, &goodbye).await.failure, None, "the {time} time");
    }
}
