//! Tests that a client above its quota is told of its pauses, and that no pause fails it.

use std::time::Duration;

use futures::future::join_all;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpSocket;
use tokio::time::{sleep, timeout};
use waymark_client::{Client, OffsetSpec, ProducerRecord};
use waymark_proto::batch::{Compression, PlainRecord, encode};

use super::installed;
use super::libraries::{ClientProgram, JAVA, KAFKA_JS, LIBRDKAFKA};
use super::member::{ConsumerProcess, Read};
use super::requests::{call, leader, topic_name};
use super::steps::Steps;
use crate::cluster::{Cluster, Program, TOPIC, eventually};
use crate::delivery_log::Ledger;
use crate::raw_clients::kafka_frame;

const BATCH_BYTES: usize = 1_000_000;
/// Longer than the session of the test programs' members.
const SESSION_AND_MORE: Duration = Duration::from_secs(10);

/// Starts one node, so that all clients share one bucket, with two large batches in each partition.
async fn node_with_quota(partitions: i32, quota: &str) -> (Cluster, Client) {
    let cluster = Cluster::of_size(1, Program::Current, "").for_kafka().begin().await;
    cluster.run(&format!("topic create {TOPIC} --partitions {partitions}"));
    let client = cluster.client().await;
    let producer = Ledger::producer(&client).await;
    for partition in (0..partitions).chain(0..partitions) {
        let record = ProducerRecord::new(TOPIC).value(vec![b'x'; BATCH_BYTES]).partition(partition);
        producer.send(record).await.unwrap().await.unwrap();
    }
    cluster.run(&format!("quota set --user * {quota}"));
    (cluster, client)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fetch_above_the_quota_returns_within_its_wait_and_tells_of_the_pause() {
    let (cluster, _client) = node_with_quota(1, "--consumer-byte-rate 1").await;
    let topic = FetchTopic::default()
        .with_topic(topic_name(TOPIC))
        .with_partitions(vec![FetchPartition::default()]);
    let request = FetchRequest::default().with_topics(vec![topic]).with_max_wait_ms(100);
    for has_records in [true, false, false] {
        let answer = call(&cluster.kafka_address(1), 12, &request).await.unwrap();
        let data = &answer.responses[0].partitions[0];
        assert_eq!((data.error_code, data.high_watermark), (0, 2));
        assert_eq!(data.records.as_ref().is_some_and(|bytes| !bytes.is_empty()), has_records);
        assert!(answer.throttle_time_ms > 0);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn few_bytes_wait_in_the_socket_of_a_throttled_producer() {
    let (cluster, client) = node_with_quota(1, "--producer-byte-rate 1000").await;
    let record = PlainRecord { value: Some(vec![0; BATCH_BYTES].into()), ..PlainRecord::default() };
    let batch = encode(&[record], Compression::None, None).unwrap();
    let topic = TopicProduceData::default()
        .with_name(topic_name(TOPIC))
        .with_partition_data(vec![PartitionProduceData::default().with_records(Some(batch))]);
    let frame =
        kafka_frame(&ProduceRequest::default().with_acks(-1).with_topic_data(vec![topic]), 9);
    let socket = TcpSocket::new_v4().unwrap();
    socket.set_send_buffer_size(32 << 10).unwrap();
    let address = cluster.kafka_address(leader(&client, TOPIC).await);
    let mut stream = socket.connect(address.parse().unwrap()).await.unwrap();
    stream.write_all(&frame).await.unwrap();
    let mut waiting = 0;
    while let Ok(written) = timeout(Duration::from_secs(1), stream.write(&frame[waiting..])).await {
        waiting += written.unwrap();
        assert!(waiting < BATCH_BYTES / 2, "{waiting} bytes wait in the sockets");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn members_that_share_a_quota_stay_in_their_group() {
    let programs = installed(&[JAVA, LIBRDKAFKA, KAFKA_JS]);
    let (cluster, client) = node_with_quota(3, "--consumer-byte-rate 1000").await;
    let read = Read::default();
    let start = |program: &ClientProgram| {
        let command = program.command(["consume", &cluster.kafka_address(1), TOPIC, "slow"]);
        ConsumerProcess::start(program.package, command, &read)
    };
    let members: Vec<_> = programs.iter().map(start).collect();
    read.reaches(programs.len().min(1)).await;
    let member_ids = async || {
        let group = client.admin().describe_group("slow").await.unwrap();
        let owners = group.members.into_iter().filter(|member| !member.assigned.is_empty());
        owners.map(|member| member.member_id).collect::<Vec<_>>()
    };
    let before = eventually("each member has a partition", async || {
        Some(member_ids().await).filter(|ids| ids.len() == programs.len()).ok_or("not yet")
    })
    .await;
    sleep(SESSION_AND_MORE).await;
    assert_eq!(member_ids().await, before);
    cluster.run("quota set --user * --consumer-byte-rate 0");
    read.reaches(6).await;
    join_all(members.into_iter().map(ConsumerProcess::leave)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn a_burst_far_above_the_quota_is_stored_once() {
    let Some(program) = ClientProgram::install(LIBRDKAFKA) else { return };
    let (cluster, client) = Cluster::start_for_kafka("").await.with_topic(1).await;
    cluster.run("quota set --user * --producer-byte-rate 100000");
    let mut librdkafka = Steps::start(&program, &cluster.kafka_addresses());
    // The library's default. The records take 90 s, and a request times out after 60 s.
    librdkafka.run("producer message.timeout.ms=300000").await;
    librdkafka.run(&format!("enqueue {TOPIC} 9000 1000")).await;
    while librdkafka.ask("unsent").await != "0" {}
    assert_eq!(librdkafka.ask("delivered").await, "9000");
    let ends = client.admin().list_offsets([(TOPIC, 0)], OffsetSpec::Latest).await.unwrap();
    assert_eq!(ends[0].offset, Some(9000));
}
