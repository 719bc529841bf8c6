//! Tests how the members of several libraries subscribe, join, and change their subscriptions.

pub(super) mod java_members;

use tokio::time::Instant;

use super::installed;
use super::libraries::{AIOKAFKA, ClientProgram, KAFKA_GO, LIBRDKAFKA, OLDER_LIBRDKAFKA};
use super::member::{ConsumerProcess, Read};
use super::steps::{Steps, json};
use crate::cluster::{Cluster, TOPIC, eventually};

/// Creates a topic whose only record is the topic's name.
fn create_with_a_record(cluster: &Cluster, topic: &str) {
    cluster.run(&format!("topic create {topic} --partitions 1"));
    cluster.run_with(&format!("produce {topic}"), &format!("{topic}\n"));
}

/// Its request for all topics has bytes after the last field.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn librdkafka_lists_all_topics_and_subscribes_by_a_pattern() {
    let programs = installed(&[LIBRDKAFKA, OLDER_LIBRDKAFKA]);
    let cluster = Cluster::start_for_kafka("").await;
    for topic in ["apples", "beans"] {
        create_with_a_record(&cluster, topic);
    }
    let mut members = Vec::new();
    for (number, program) in programs.iter().enumerate() {
        let mut librdkafka = Steps::start(program, &cluster.kafka_addresses());
        assert_eq!(librdkafka.ask("list-topics").await, r#"["apples", "beans"]"#);
        let consumer = format!("consumer pattern-{number} topic.metadata.refresh.interval.ms=500");
        librdkafka.run(&consumer).await;
        librdkafka.run("subscribe ^a.*").await;
        assert_eq!(librdkafka.ask("read 1").await, r#"["apples"]"#);
        librdkafka.run("commit apples 1").await;
        assert_eq!(librdkafka.ask("commit-results 1").await, r#"["stored"]"#);
        members.push(librdkafka);
    }
    create_with_a_record(&cluster, "apricots");
    for librdkafka in &mut members {
        assert_eq!(librdkafka.ask("read 1").await, r#"["apricots"]"#);
    }
}

/// Its subscription claims version 1, but ends where version 0 does.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn readers_of_kafka_go_share_a_group() {
    let Some(program) = ClientProgram::install(KAFKA_GO) else { return };
    let (cluster, client) = Cluster::start_for_kafka("").await.with_topic(2).await;
    let (address, read) = (cluster.kafka_addresses(), Read::default());
    let start = || {
        let command = program.command(["consume", &address, TOPIC, "readers"]);
        ConsumerProcess::start(program.package, command, &read)
    };
    let (first, _second) = (start(), start());
    eventually("each reader has a partition", async || {
        let group = client.admin().describe_group("readers").await;
        let is_shared = group
            .as_ref()
            .is_ok_and(|group| group.members.len() == 2 && !group.state.is_reconciling());
        if is_shared { Ok(()) } else { Err(group) }
    })
    .await;
    let produce = |partition| cluster.run_with(&format!("produce orders -p {partition}"), "v\n");
    for partition in 0..2 {
        produce(partition);
    }
    read.reaches(2).await;
    first.leave().await;
    for partition in 0..2 {
        produce(partition);
    }
    read.reaches(4).await;
}

/// It joins again for a new subscription only if it believes that it leads the group.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn a_cooperative_member_on_librdkafka_changes_its_subscription() {
    let Some(program) = ClientProgram::install(LIBRDKAFKA) else { return };
    let cluster = Cluster::start_for_kafka("").await;
    for topic in ["first", "second", "third", "fourth", "other"] {
        create_with_a_record(&cluster, topic);
    }
    let address = cluster.kafka_addresses();
    let mut librdkafka = Steps::start(&program, &address);
    librdkafka.run("consumer changing partition.assignment.strategy=cooperative-sticky").await;
    subscribes(&mut librdkafka, "first").await;
    let alone = subscribes(&mut librdkafka, "second").await;

    let command = program.command(["consume", &address, "other", "changing"]);
    let mut other = ConsumerProcess::start(program.package, command, &Read::default());
    other.reads().await;
    let beside = subscribes(&mut librdkafka, "third").await;
    subscribes(&mut librdkafka, "third fourth").await;
    measured!("librdkafka read a new subscription after {alone} ms, beside a member {beside} ms");
}

/// Returns the milliseconds until the record of the last topic was read.
async fn subscribes(librdkafka: &mut Steps, topics: &str) -> u128 {
    let begun = Instant::now();
    librdkafka.run(&format!("subscribe {topics}")).await;
    let read = json(&librdkafka.ask("read 1").await);
    assert_eq!(read[0], topics.rsplit(' ').next().unwrap());
    begun.elapsed().as_millis()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn a_second_member_on_aiokafka_has_partitions_when_it_has_started() {
    let Some(program) = ClientProgram::install(AIOKAFKA) else { return };
    let (cluster, _) = Cluster::start_for_kafka("").await.with_topic(4).await;
    let address = cluster.kafka_addresses();
    cluster.run_with("produce orders --input json", "{\"key\":\"k\",\"value\":\"v\"}\n");
    let command = program.command(["consume", &address, TOPIC, "eager"]);
    let mut first = ConsumerProcess::start(program.package, command, &Read::default());
    first.reads().await;
    let mut second = Steps::start(&program, &address);
    assert_eq!(second.ask("first-assignment orders eager").await, "2");
}
