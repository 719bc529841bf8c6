//! Tests librdkafka against a node that is cut off from other nodes, but not from its clients.

use kafka_protocol::messages::FindCoordinatorRequest;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::protocol::StrBytes;
use serde_json::Value;
use tokio::time::{Duration, Instant, sleep};
use waymark_client::{Client, ClientConfig, NewTopic};

use super::libraries::{ClientProgram, LIBRDKAFKA};
use super::requests::{call, coordinator, leader, metadata};
use super::steps::{Steps, json};
use crate::cluster::{Cluster, PATIENCE, TOPIC, described, eventually};

const PARTITIONS: i32 = 3;
const TRANSACTIONAL_ID: &str = "pipelining";
/// Longer than one batch waits for the coordinator, and shorter than two do.
const CUT: Duration = Duration::from_secs(7);

/// Returns a client that begins with the nodes other than this one.
async fn majority(cluster: &Cluster, without: u32) -> Client {
    let others = cluster.nodes().filter(|node| *node != without);
    let addresses: Vec<String> = others.map(|node| cluster.address(node)).collect();
    Client::connect(ClientConfig::new(addresses)).await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn librdkafka_goes_on_with_the_majority_while_a_node_is_cut_off() {
    let Some(program) = ClientProgram::install(LIBRDKAFKA) else { return };
    let (cluster, client) = Cluster::start_wired_for_kafka("").await.with_topic(PARTITIONS).await;
    cluster.run("topic create late --partitions 1");
    let mut librdkafka = Steps::start(&program, &cluster.kafka_addresses());
    librdkafka.run(&format!("stream orders {PARTITIONS} streaming")).await;
    assert_eq!(librdkafka.ask("progress").await, "[]", "these do not start");

    // The node coordinates the group, and leads some partitions but not all.
    let node = coordinator(&client, "streaming").await;
    let partitions = described(&client, |partition| partition.leader.is_some()).await;
    let leaders: Vec<_> = partitions.iter().filter_map(|partition| partition.leader).collect();
    cluster.wires().cut_off(node);
    assert_eq!(
        librdkafka.ask("progress").await,
        "[]",
        "these stall: {leaders:?} led, {node} is cut"
    );
    the_node_points_to_the_majority(&cluster, node).await;
    let mut newcomer = Steps::start(&program, &cluster.kafka_address(node));
    assert_eq!(newcomer.ask("send late record").await, "0");
    assert_eq!(librdkafka.ask("progress").await, "[]", "these stall later");

    cluster.wires().join(node);
    described(&client, |partition| partition.in_sync.len() == 3).await;
    let report = json(&librdkafka.ask("finish").await);
    let pauses = &report["pauses"];
    measured!("cutting off node {node} of the leaders {leaders:?} paused librdkafka: {pauses} ms");
    nothing_is_lost(&cluster, &report);
}

/// Waits until the node lists all nodes, and no longer names itself as a leader.
async fn the_node_points_to_the_majority(cluster: &Cluster, node: u32) {
    let own = i32::try_from(node).unwrap();
    eventually("the node sends clients to the others", async || {
        let answer = metadata(&cluster.kafka_address(node), TOPIC).await;
        let is_right = answer.as_ref().is_some_and(|answer| {
            let mut partitions = answer.topics[0].partitions.iter();
            answer.brokers.len() == 3 && partitions.all(|partition| partition.leader_id.0 != own)
        });
        if is_right { Ok(()) } else { Err(answer) }
    })
    .await;
}

fn nothing_is_lost(cluster: &Cluster, report: &Value) {
    assert_eq!(report["failures"], json("[]"));
    assert_eq!(report["behind"], json("[]"));
    let sent = Vec::from_iter(1..=report["sent"].as_u64().unwrap());
    let stored = cluster.run("consume orders -e -f %p:%k:%v\\n");
    for partition in 0..PARTITIONS {
        let numbers = |kind: &str| -> Vec<u64> {
            let prefix = format!("{partition}:{kind}:");
            let own = stored.lines().filter_map(|line| line.strip_prefix(&prefix));
            own.map(|number| number.parse().unwrap()).collect()
        };
        assert_eq!(numbers("idempotent"), sent, "in partition {partition}");
        // Without idempotence, a retry may repeat or reorder records.
        let mut plain = numbers("plain");
        plain.sort_unstable();
        plain.dedup();
        assert_eq!(plain, sent, "in partition {partition}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn a_node_that_returns_names_a_recreated_topic_only_with_its_partitions() {
    let Some(program) = ClientProgram::install(LIBRDKAFKA) else { return };
    let (cluster, _) = Cluster::start_wired_for_kafka("").await.with_topic(1).await;
    // A node knows the topic without its partitions only for a moment, so each node has a turn.
    for node in cluster.nodes() {
        let (address, client) = (cluster.kafka_address(node), majority(&cluster, node).await);
        let mut librdkafka = Steps::start(&program, &address);
        librdkafka.run("producer enable.idempotence=false").await;
        described(&client, |partition| partition.in_sync.len() == 3).await;
        cluster.wires().cut_off(node);
        client.admin().delete_topics([TOPIC]).await.unwrap().remove(0).unwrap();
        let id = client.admin().create_topic(NewTopic::new(TOPIC).partitions(1)).await.unwrap();
        leader(&client, TOPIC).await;
        cluster.wires().join(node);
        let is_new = |topic: &MetadataResponseTopic| *topic.topic_id.as_bytes() == id.0;
        let sending = librdkafka.ask("send orders record");
        let (offset, ()) = tokio::join!(sending, ask_until(&address, is_new));
        assert_eq!(offset, "0");
    }
}

/// Asks without a pause until the topic is as wanted. Each answer has partitions or an error.
async fn ask_until(address: &str, is_wanted: impl Fn(&MetadataResponseTopic) -> bool) {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let topic = metadata(address, TOPIC).await.map(|mut answer| answer.topics.remove(0));
        if let Some(topic) = topic.as_ref().filter(|topic| topic.error_code == 0) {
            assert!(!topic.partitions.is_empty(), "neither partitions nor an error: {topic:?}");
            if is_wanted(topic) {
                return;
            }
        }
        assert!(Instant::now() < deadline, "the node never learns the topic: {topic:?}");
    }
}

/// Returns a partition above 0 with its leader, and the coordinator, which is another node.
async fn led_elsewhere(cluster: &Cluster, topic: &str) -> (i32, u32, u32) {
    let address = cluster.kafka_address(1);
    let find = FindCoordinatorRequest::default()
        .with_key_type(1)
        .with_key(StrBytes::from_static_str(TRANSACTIONAL_ID));
    eventually("a partition is led far from the coordinator", async || {
        let coordinator = call(&address, 3, &find).await.unwrap().node_id.0;
        let mut partitions = metadata(&address, topic).await.unwrap().topics.remove(0).partitions;
        partitions.retain(|partition| partition.partition_index > 0 && partition.leader_id.0 > 0);
        let far = partitions.iter().find(|partition| partition.leader_id.0 != coordinator);
        let far = far.filter(|_| coordinator > 0).ok_or(coordinator)?;
        Ok::<_, i32>((
            far.partition_index,
            far.leader_id.0.unsigned_abs(),
            coordinator.unsigned_abs(),
        ))
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn a_commit_has_all_records_though_its_first_batch_found_no_coordinator() {
    let Some(program) = ClientProgram::install(LIBRDKAFKA) else { return };
    let (cluster, _) = Cluster::start_wired_for_kafka("").await.with_topic(9).await;
    let mut librdkafka = Steps::start(&program, &cluster.kafka_addresses());
    librdkafka.run(&format!("transactional {TRANSACTIONAL_ID} batch.num.messages=1")).await;
    assert_eq!(librdkafka.ask("transact orders 0 1").await, "committed");
    cluster.run("topic create younger --partitions 9");
    assert_eq!(librdkafka.ask("transact younger 0 1").await, "committed");

    for topic in [TOPIC, "younger"] {
        let (partition, leader, coordinator) = led_elsewhere(&cluster, topic).await;
        cluster.wires().cut_between(leader, coordinator);
        let step = format!("transact {topic} {partition} 4");
        librdkafka.begin(&step).await;
        sleep(CUT).await;
        cluster.wires().join(leader);
        let outcome = librdkafka.answer(&step).await;
        let read = cluster.run(&format!("consume {topic} -p {partition} -e"));
        assert_eq!((outcome.as_str(), read.as_str()), ("committed", "0\n1\n2\n3\n"), "in {topic}");
    }
}
