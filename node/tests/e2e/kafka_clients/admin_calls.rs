//! Tests what tools do with librdkafka's admin client: they delete records, create topics, display
//! settings, and ask for things that Waymark lacks.

use kafka_protocol::messages::CreateTopicsRequest;
use serde_json::json;

use super::libraries::{ClientProgram, KAFKA_JS, LIBRDKAFKA};
use super::member::{ConsumerProcess, Read};
use super::requests::{CLIENT_ID, exchange, metadata};
use super::steps::{Steps, json};
use crate::cluster::{Cluster, TOPIC, eventually};

/// The settings of a topic in Kafka 4, with their defaults.
const KAFKAS_DEFAULTS: &str = "cleanup.policy=delete compression.gzip.level=-1 \
    compression.lz4.level=9 compression.type=producer compression.zstd.level=3 \
    delete.retention.ms=86400000 file.delete.delay.ms=60000 flush.messages=9223372036854775807 \
    flush.ms=9223372036854775807 follower.replication.throttled.replicas= \
    index.interval.bytes=4096 leader.replication.throttled.replicas= local.retention.bytes=-2 \
    local.retention.ms=-2 max.compaction.lag.ms=9223372036854775807 max.message.bytes=1048588 \
    message.timestamp.after.max.ms=3600000 message.timestamp.before.max.ms=9223372036854775807 \
    message.timestamp.type=CreateTime min.cleanable.dirty.ratio=0.5 min.compaction.lag.ms=0 \
    min.insync.replicas=1 preallocate=false remote.log.copy.disable=false \
    remote.log.delete.on.disable=false remote.storage.enable=false retention.bytes=-1 \
    retention.ms=604800000 segment.bytes=1073741824 segment.index.bytes=10485760 \
    segment.jitter.ms=0 segment.ms=604800000 unclean.leader.election.enable=false";
/// Settings that tools often send, in the spelling of Python.
const USUAL_SETTINGS: &str = "flush.messages=1 compression.type=lz4 \
    unclean.leader.election.enable=False max.message.bytes=20971520";
/// Broker settings that clients and consoles read.
const BROKER_KEYS: [&str; 8] = [
    "auto.create.topics.enable",
    "broker.id",
    "default.replication.factor",
    "delete.topic.enable",
    "log.retention.ms",
    "message.max.bytes",
    "min.insync.replicas",
    "num.partitions",
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn librdkafka_deletes_no_record_with_a_negative_offset_other_than_the_end() {
    let Some(program) = ClientProgram::install(LIBRDKAFKA) else { return };
    let (cluster, _) = Cluster::start_for_kafka("").await.with_topic(1).await;
    cluster.run_with("produce orders", &"record\n".repeat(10));
    let mut librdkafka = Steps::start(&program, &cluster.kafka_addresses());
    librdkafka.run("consumer idle").await;
    assert_eq!(librdkafka.ask("committed orders").await, "-1001");
    for before in ["committed", "-2", "11"] {
        let answer = librdkafka.ask(&format!("delete-before orders {before}")).await;
        assert_eq!(answer, "OFFSET_OUT_OF_RANGE", "before {before}");
        assert_eq!(cluster.run("consume orders -e").lines().count(), 10, "before {before}");
    }
    assert_eq!(librdkafka.ask("delete-before orders 4").await, "4");
    assert_eq!(librdkafka.ask("delete-before orders -1").await, "10");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn librdkafka_creates_topics_with_kafkas_defaults_and_with_a_list_of_replicas() {
    let Some(program) = ClientProgram::install(LIBRDKAFKA) else { return };
    let (cluster, client) = Cluster::start_for_kafka("").await.with_topic(1).await;
    let mut librdkafka = Steps::start(&program, &cluster.kafka_addresses());
    for (topic, settings) in [("defaults", KAFKAS_DEFAULTS), ("usual", USUAL_SETTINGS)] {
        librdkafka.run(&format!("create {topic} {settings}")).await;
        // The node that is asked may not know the topic yet.
        let stored = eventually("the topic is described", async || {
            let answer = librdkafka.ask(&format!("configs topic {topic}")).await;
            if answer.starts_with('{') { Ok(json(&answer)) } else { Err(answer) }
        })
        .await;
        for (key, value) in settings.split(' ').map(|pair| pair.split_once('=').unwrap()) {
            let is_same = stored[key].as_str().is_some_and(|it| it.eq_ignore_ascii_case(value));
            assert!(is_same, "{key}={value} is read back as {}", stored[key]);
        }
        assert_eq!(librdkafka.ask(&format!("send {topic} record")).await, "0");
    }
    librdkafka.run("create-on assigned [[1,2,3],[2,3,1]]").await;
    let partitions = client.admin().describe_topic("assigned").await.unwrap().partitions;
    let replicas: Vec<usize> = partitions.iter().map(|partition| partition.voters.len()).collect();
    assert_eq!(replicas, [3, 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn librdkafka_displays_broker_settings_groups_and_authorized_operations() {
    let Some(program) = ClientProgram::install(LIBRDKAFKA) else { return };
    let Some(kafka_js) = ClientProgram::install(KAFKA_JS) else { return };
    let (cluster, _) = Cluster::start_for_kafka("").await.with_topic(1).await;
    cluster.run_with("produce orders", "record\n");
    let (address, read) = (cluster.kafka_addresses(), Read::default());
    let mut librdkafka = Steps::start(&program, &address);
    let settings = json(&librdkafka.ask("configs broker 2").await);
    let missing: Vec<_> = BROKER_KEYS.iter().filter(|key| settings.get(key).is_none()).collect();
    assert!(missing.is_empty(), "{missing:?} are not among {settings}");
    assert_eq!(settings["broker.id"], "2");

    let members = [
        (&program, "sticky", "classic", "CLASSIC", "cooperative-sticky"),
        (&kafka_js, "round", "classic", "CLASSIC", "RoundRobinAssigner"),
        (&program, "newer", "consumer", "CONSUMER", "uniform"),
    ];
    for (program, group, protocol, kind, assignor) in members {
        let command = program.command(["consume", &address, TOPIC, group, protocol]);
        let mut member = ConsumerProcess::start(program.package, command, &read);
        member.reads().await;
        let shown = json(&librdkafka.ask(&format!("group {group}")).await);
        assert_eq!(shown, json!({"listed": kind, "described": kind, "assignor": assignor}));
    }

    let operations = json(&librdkafka.ask("operations orders sticky").await);
    let all = json!({
        "cluster": ["ALTER", "ALTER_CONFIGS", "CLUSTER_ACTION", "CREATE", "DESCRIBE",
            "DESCRIBE_CONFIGS", "IDEMPOTENT_WRITE"],
        "topic": ["ALTER", "ALTER_CONFIGS", "CREATE", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS",
            "READ", "WRITE"],
        "group": ["ALTER_CONFIGS", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS", "READ"],
    });
    assert_eq!(operations, all);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn clients_and_the_log_say_what_waymark_lacks() {
    let Some(program) = ClientProgram::install(LIBRDKAFKA) else { return };
    let cluster = Cluster::start_for_kafka("[broker]\nauto_create_topics = true\n").await;
    let mut librdkafka = Steps::start(&program, &cluster.kafka_addresses());
    the_topic_of_offsets_is_not_created(&cluster, &mut librdkafka).await;

    // No topics, a timeout of 0, not only validated.
    let answer = exchange::<CreateTopicsRequest>(&cluster.kafka_address(1), 1, &[0; 9]).await;
    assert_eq!(answer, None);
    logged(&cluster, &["CreateTopics", CLIENT_ID, "upgrade"]).await;
}

async fn the_topic_of_offsets_is_not_created(cluster: &Cluster, librdkafka: &mut Steps) {
    librdkafka.run("consumer monitor allow.auto.create.topics=true").await;
    librdkafka.run("subscribe __consumer_offsets").await;
    let read = librdkafka.ask("read 1").await;
    assert!(read.contains("TOPIC"), "the consumer gets no error about the topic, but {read}");
    // This request allows the creation, as that of Java's consumer does by default.
    let answer = metadata(&cluster.kafka_address(1), "__consumer_offsets").await.unwrap();
    assert_ne!(answer.topics[0].error_code, 0, "{answer:?}");
    assert_eq!(librdkafka.ask("send ordinary record").await, "0");
    let topics = cluster.run("topic list");
    assert!(!topics.contains("__consumer_offsets"), "{topics}");
}

/// Waits for a line with all these words in the log of some node.
async fn logged(cluster: &Cluster, words: &[&str]) {
    eventually(&format!("a node logs {words:?}"), async || {
        let logs: String = cluster.nodes().map(|node| cluster.log(node)).collect();
        let has_all = |line: &str| words.iter().all(|word| line.contains(word));
        logs.lines().any(has_all).then_some(()).ok_or("none does")
    })
    .await;
}
