//! A leader is partitioned from its peers but not from its clients. The peers elect a new leader
//! without its knowledge. Readers must leave the stale leader.

use bytes::Bytes;
use tokio::time::{Instant, timeout};
use tonic::transport::Channel;
use waymark_client::{Client, ProducerRecord};
use waymark_proto::v1;
use waymark_proto::v1::fetch_service_client::FetchServiceClient;
use waymark_proto::v1::record_service_client::RecordServiceClient;

use crate::cluster::{Cluster, PATIENCE, TOPIC, described};
use crate::running::Running;

const RECORDS: usize = 100;

/// The leader of the topic's only partition.
async fn leader(client: &Client) -> u32 {
    let partitions = described(client, |partition| partition.leader.is_some()).await;
    u32::try_from(partitions[0].leader.unwrap()).unwrap()
}

async fn produce(client: &Client, count: usize) {
    let producer = client.producer(waymark_client::ProducerConfig::default()).await.unwrap();
    for number in 0..count {
        let record = ProducerRecord::new(TOPIC).value(number.to_string());
        producer.send_and_wait(record).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumers_leave_a_leader_that_is_cut_off_from_the_other_nodes() {
    let (cluster, client) = Cluster::start_wired("").await.with_topic(1).await;
    let node = leader(&client).await;
    let reader = |words: &str| Running::start_at(&cluster.address(node), words);
    let mut alone = reader(&format!("consume {TOPIC}"));
    let mut member = reader(&format!("consume {TOPIC} --group billing"));
    produce(&client, 1).await;
    // Both readers reach the end of the partition before the leader is cut off.
    tokio::join!(alone.read_lines(1), member.read_lines(1));
    // A new topic's leader may have moved since.
    let node = leader(&client).await;
    cluster.wires().cut_off(node);
    produce(&client, RECORDS).await;
    tokio::join!(alone.read_lines(RECORDS), member.read_lines(RECORDS));
}

/// Builds a request that appends one record to the topic's only partition.
fn one_record() -> v1::AppendRequest {
    let value = Some(Bytes::from_static(b"v"));
    v1::AppendRequest {
        topic: Some(v1::TopicRef { name: TOPIC.to_owned(), topic_id: Bytes::new() }),
        partition: Some(0),
        records: vec![v1::LogRecord { value, ..Default::default() }],
        ..v1::AppendRequest::default()
    }
}

/// Appends through a forwarding node. Returns the record's offset and the read token.
async fn append(node: Channel) -> (i64, Bytes) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let mut records = RecordServiceClient::new(node.clone());
        let answer = records.append(one_record());
        // If the leader is cut off, the forwarding node reports that long before this timeout.
        let answer = timeout(PATIENCE / 2, answer).await.expect("an answer of some kind");
        let appended =
            answer.ok().and_then(|response| response.into_inner().appended.into_iter().next());
        if let Some(v1::AppendedRecords { base_offset: Some(offset), read_token, .. }) = appended {
            return (offset, read_token);
        }
        assert!(Instant::now() < deadline, "no leader takes a record");
    }
}

/// Returns the end offset that a node reports at the requested consistency, or `None` on failure.
async fn end(
    node: &Channel,
    topic_id: &[u8],
    level: v1::ConsistencyLevel,
    token: &Bytes,
) -> Option<i64> {
    let position = v1::FetchPosition {
        topic_id: Bytes::copy_from_slice(topic_id),
        partition: Some(0),
        offset: Some(0),
        ..v1::FetchPosition::default()
    };
    let consistency =
        v1::Consistency { level: level.into(), tokens: vec![token.clone()], max_age_ms: 0 };
    let request = v1::FetchRequest {
        positions: vec![position],
        max_wait_ms: Some(0),
        consistency: Some(consistency),
        ..v1::FetchRequest::default()
    };
    let answer = FetchServiceClient::new(node.clone()).fetch(request).await.unwrap();
    let data = answer.into_inner().data.into_iter().next().unwrap();
    data.failure.is_none().then_some(data.high_watermark)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replaced_leader_refuses_reads_that_have_to_be_newer_than_it_is() {
    let (cluster, client) = Cluster::start_wired("").await.with_topic(1).await;
    let node = leader(&client).await;
    let other = cluster.nodes().find(|other| *other != node).unwrap();
    let (_, before) = append(cluster.connect(other)).await;
    let topic_id = client.admin().describe_topic(TOPIC).await.unwrap().id.0;
    cluster.wires().cut_off(node);
    let (offset, token) = append(cluster.connect(other)).await;
    let (newest, since) = (v1::ConsistencyLevel::Linearizable, v1::ConsistencyLevel::AtLeast);
    let replaced = cluster.connect(node);
    for (level, token) in [(newest, &Bytes::new()), (since, &token), (since, &Bytes::new())] {
        let end = end(&replaced, &topic_id, level, token).await;
        assert!(
            end.is_none_or(|end| end > offset),
            "{level:?} ends at {end:?}, not behind {offset}"
        );
    }
    let seen = end(&replaced, &topic_id, since, &before).await;
    assert!(seen.is_some(), "it has what this token stands for");
    cluster.wires().join(node);
    let (next, _) = append(replaced).await;
    assert!(next > offset, "it follows, and passes records on: {next}");
}
