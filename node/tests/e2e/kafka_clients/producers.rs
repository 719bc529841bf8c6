//! Tests producers that outlive what a cluster knows of them, or start while it has no quorum.

use futures::future::join_all;
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{DescribeProducersRequest, ProduceRequest};
use tokio::time::{Duration, sleep};
use waymark_client::Client;
use waymark_proto::batch::{Compression, PlainRecord, ProducerStamp, encode};

use super::installed;
use super::libraries::{
    AIOKAFKA, ClientProgram, JAVA, JAVA_3_3, KAFKA_JS, KAFKA_PYTHON, LIBRDKAFKA, Library,
    OLDER_SARAMA, SARAMA,
};
use super::requests::{call, leader, topic_name};
use super::steps::Steps;
use crate::cluster::{Cluster, TOPIC, eventually};

const IDEMPOTENT: [Library; 7] =
    [AIOKAFKA, KAFKA_JS, SARAMA, OLDER_SARAMA, KAFKA_PYTHON, LIBRDKAFKA, JAVA];
/// The least `broker.producer_idle`.
const IDLE: Duration = Duration::from_secs(60);
const CROWDED: &str = "crowded";
/// The expired producers that a shard keeps.
const KEPT_EXPIRED: i64 = 10_000;
const SHORT_IDLE: &str = "[broker]\nproducer_idle = \"60 s\"\nretention_interval = \"1 s\"\n";

fn start_all(programs: &[ClientProgram], cluster: &Cluster) -> Vec<Steps> {
    programs.iter().map(|program| Steps::start(program, &cluster.kafka_addresses())).collect()
}

/// Each producer sends these numbers one by one, and every send must succeed.
async fn all_send(producers: &mut [Steps], topic: &str, numbers: &[u32]) {
    let sending = producers.iter_mut().enumerate().map(async |(producer, steps)| {
        let mut failures = Vec::new();
        for number in numbers {
            let answer = steps.ask(&format!("send {topic} {producer}:{number}")).await;
            if answer.parse::<u64>().is_err() {
                failures.push(format!("{} sent {number} to {topic}: {answer}", steps.package));
            }
        }
        failures
    });
    let failures = join_all(sending).await.concat();
    assert!(failures.is_empty(), "{failures:#?}");
}

/// Asserts that the topic has these numbers of each producer, once and in order.
fn assert_stored(cluster: &Cluster, producers: &[Steps], topic: &str, numbers: &[u32]) {
    let stored = cluster.run(&format!("consume {topic} -e"));
    for (producer, steps) in producers.iter().enumerate() {
        let prefix = format!("{producer}:");
        let own = stored.lines().filter_map(|line| line.strip_prefix(&prefix));
        let own: Vec<u32> = own.map(|number| number.parse().unwrap()).collect();
        assert_eq!(own, numbers, "{} in {topic}", steps.package);
    }
}

/// Returns the number of producers that the partition's leader calls active.
async fn active_producers(cluster: &Cluster, client: &Client, name: &str) -> Option<usize> {
    let topic = TopicRequest::default().with_name(topic_name(name)).with_partition_indexes(vec![0]);
    let request = DescribeProducersRequest::default().with_topics(vec![topic]);
    let answer = call(&cluster.kafka_address(leader(client, name).await), 0, &request).await?;
    let partition = &answer.topics[0].partitions[0];
    (partition.error_code == 0).then_some(partition.active_producers.len())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn producers_go_on_after_they_have_expired_and_at_a_new_leader_after_their_eviction() {
    let programs = installed(&IDEMPOTENT);
    let Some(librdkafka) = ClientProgram::install(LIBRDKAFKA) else { return };
    let (cluster, client) = Cluster::start_for_kafka(SHORT_IDLE).await.with_topic(1).await;
    let mut producers = start_all(&programs, &cluster);
    let mut transactional = Steps::start(&librdkafka, &cluster.kafka_addresses());
    cluster.run("topic create crowded --partitions 1");
    transactional.run("transactional evicted batch.num.messages=1").await;
    assert_eq!(transactional.ask("transact crowded 0 4").await, "committed");
    all_send(&mut producers, CROWDED, &[0, 1]).await;
    crowd_out(&cluster, &client).await;
    all_send(&mut producers, TOPIC, &[0, 1]).await;
    sleep(IDLE).await;
    eventually("all producers have expired", async || {
        let active = active_producers(&cluster, &client, TOPIC).await;
        let active = (active, active_producers(&cluster, &client, CROWDED).await);
        if active == (Some(0), Some(0)) { Ok(()) } else { Err(active) }
    })
    .await;
    all_send(&mut producers, TOPIC, &[2, 3]).await;
    assert_stored(&cluster, &producers, TOPIC, &[0, 1, 2, 3]);

    let next = leader(&client, CROWDED).await % 3 + 1;
    cluster.run(&format!("cluster transfer crowded/0 --to {next}"));
    all_send(&mut producers, CROWDED, &[2, 3]).await;
    assert_stored(&cluster, &producers, CROWDED, &[0, 1, 2, 3]);
    assert_eq!(transactional.ask("transact crowded 0 4").await, "committed");
    let stored = cluster.run("consume crowded -e");
    assert_eq!(stored.lines().filter(|line| line.len() == 1).collect::<String>(), "01230123");
}

/// Lets as many producers write as a shard keeps once they have expired.
async fn crowd_out(cluster: &Cluster, client: &Client) {
    let batch = |number| {
        let stamp = ProducerStamp { id: (1 << 40) + number, epoch: 0, base_sequence: 0 };
        let record =
            PlainRecord { value: Some("crowd".into()), timestamp_ms: -1, ..PlainRecord::default() };
        let records = encode(&[record], Compression::None, Some(stamp)).unwrap();
        PartitionProduceData::default().with_records(Some(records))
    };
    for first in (0..KEPT_EXPIRED).step_by(1_000) {
        let batches = (first..first + 1_000).map(batch).collect();
        let topic =
            TopicProduceData::default().with_name(topic_name(CROWDED)).with_partition_data(batches);
        let request = ProduceRequest::default()
            .with_acks(-1)
            .with_timeout_ms(30_000)
            .with_topic_data(vec![topic]);
        eventually("the crowd has written", async || {
            let answer =
                call(&cluster.kafka_address(leader(client, CROWDED).await), 9, &request).await;
            let mut told = answer.unwrap().responses.remove(0).partition_responses.into_iter();
            told.find(|told| told.error_code != 0).map_or(Ok(()), |told| Err(told.error_code))
        })
        .await;
    }
}

async fn recreate(cluster: &Cluster, client: &Client) {
    cluster.run("topic delete orders");
    cluster.run("topic create orders --partitions 1");
    leader(client, TOPIC).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn idempotent_producers_go_on_in_a_recreated_topic_and_in_their_others() {
    let programs = installed(&IDEMPOTENT);
    let (cluster, client) = Cluster::start_for_kafka("").await.with_topic(1).await;
    cluster.run("topic create other --partitions 1");
    let mut producers = start_all(&programs, &cluster);
    for topic in [TOPIC, "other"] {
        all_send(&mut producers, topic, &[0, 1]).await;
    }
    recreate(&cluster, &client).await;
    for topic in [TOPIC, "other"] {
        all_send(&mut producers, topic, &[2, 3]).await;
    }
    assert_stored(&cluster, &producers, TOPIC, &[2, 3]);
    assert_stored(&cluster, &producers, "other", &[0, 1, 2, 3]);
}

/// It ignores a leader whose epoch is below one that it has seen under the topic's name.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn librdkafka_finds_the_leader_of_a_recreated_topic_whose_leaders_had_changed() {
    let Some(program) = ClientProgram::install(LIBRDKAFKA) else { return };
    let (cluster, client) = Cluster::start_for_kafka("").await.with_topic(1).await;
    let mut librdkafka = Steps::start(&program, &cluster.kafka_addresses());
    librdkafka.run("producer enable.idempotence=false").await;
    let transfer = async || {
        let next = leader(&client, TOPIC).await % 3 + 1;
        cluster.run(&format!("cluster transfer orders/0 --to {next}"));
    };
    for offset in 0..4 {
        transfer().await;
        assert_eq!(librdkafka.ask("send orders old").await, offset.to_string());
    }
    recreate(&cluster, &client).await;
    assert_eq!(librdkafka.ask("send orders new").await, "0");
    // The new topic may have begun on the node that the producer knew.
    transfer().await;
    assert_eq!(librdkafka.ask("send orders new").await, "1");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn an_older_java_producer_starts_while_there_is_no_quorum() {
    let Some(program) = ClientProgram::install(JAVA_3_3) else { return };
    let (mut cluster, _) = Cluster::start_for_kafka("").await.with_topic(1).await;
    for node in [2, 3] {
        cluster.kill(node);
    }
    let mut command = program.command(["steps", &cluster.kafka_address(1)]);
    let responses = "-Dorg.slf4j.simpleLogger.log.org.apache.kafka.clients.NetworkClient=debug";
    command.env("JDK_JAVA_OPTIONS", responses);
    let mut java = Steps::of(program.package, command);
    eventually("the producer is refused an id", async || {
        java.notes.contain("Received INIT_PRODUCER_ID response").then_some(()).ok_or("it waits")
    })
    .await;
    for node in [2, 3] {
        cluster.boot(node);
    }
    cluster.ready().await;
    assert_eq!(java.ask("send orders record").await, "0");
}
