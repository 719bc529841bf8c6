//! Tests that planned moves of coordinators fail no client, not even one that never retries, and
//! shorten no list.

use std::cell::Cell;

use waymark_client::{Client, ClusterChange};

use super::installed;
use super::libraries::{JAVA, KAFKA_JS};
use super::racks::PATIENT;
use super::steps::Steps;
use crate::cluster::{Cluster, TOPIC, eventually};

/// So many groups and transactional ids have every node as a coordinator.
const NAMES: usize = 12;

async fn change(client: &Client, change: ClusterChange) {
    let admin = client.admin();
    eventually("the change begins", async || admin.change_cluster(&change).await).await;
    eventually("the change is done", async || {
        let layout = admin.describe_layout().await.unwrap();
        change.is_done(&layout).then_some(()).ok_or(layout)
    })
    .await;
}

/// Repeats a step while each node is drained in its turn, and checks every answer.
async fn repeat_during_drains(client: &Client, program: &mut Steps, step: &str, expected: &str) {
    let are_done = Cell::new(false);
    let drains = async {
        for node in 1..=3 {
            change(client, ClusterChange::Drain(node)).await;
            change(client, ClusterChange::Undrain(node)).await;
        }
        are_done.set(true);
    };
    let steps = async {
        while !are_done.get() {
            assert_eq!(program.ask(step).await, expected, "{}: {step}", program.package);
        }
    };
    tokio::join!(drains, steps);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn kafka_js_commits_and_java_lists_everything_while_coordinators_are_drained() {
    let Ok([kafka_js, java]) = <[_; 2]>::try_from(installed(&[KAFKA_JS, JAVA])) else { return };
    let (cluster, client) =
        Cluster::start_for_kafka(PATIENT).await.with_topic(NAMES.try_into().unwrap()).await;
    let mut producer = Steps::start(&kafka_js, &cluster.kafka_addresses());
    for name in 0..NAMES {
        producer.run(&format!("transact {TOPIC} name-{name}")).await;
    }
    for ending in ["commit", "abort"] {
        producer.run(&format!("begin {TOPIC} name-0")).await;
        let described = client.admin().describe_transaction("name-0").await.unwrap();
        change(&client, ClusterChange::Drain(described.coordinator)).await;
        producer.run(ending).await;
        change(&client, ClusterChange::Undrain(described.coordinator)).await;
    }
    repeat_during_drains(&client, &mut producer, &format!("transact {TOPIC} name-0"), "done").await;

    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("Lists.java");
    std::fs::write(&source, include_str!("Lists.java")).unwrap();
    let mut command = java.command_instead(&source);
    command.arg(cluster.kafka_addresses());
    let mut lister = Steps::of(java.package, command);
    let whole = format!("{NAMES} groups, {NAMES} transactions");
    assert_eq!(lister.ask("list").await, whole);
    repeat_during_drains(&client, &mut lister, "list", &whole).await;
}
