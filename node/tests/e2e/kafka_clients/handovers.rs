//! Tests that planned moves of coordinators fail no client, not even one that never retries.

use std::time::Duration;

use tokio::time::sleep;
use waymark_client::{Client, ClusterChange};

use super::installed;
use super::libraries::KAFKA_JS;
use super::racks::PATIENT;
use super::steps::Steps;
use crate::cluster::{Cluster, TOPIC, eventually};

/// The time in which every node learns of the new coordinator.
const SETTLING: Duration = Duration::from_secs(2);

async fn change(client: &Client, change: ClusterChange) {
    let admin = client.admin();
    eventually("the change begins", async || admin.change_cluster(&change).await).await;
    eventually("the change is done", async || {
        let layout = admin.describe_layout().await.unwrap();
        change.is_done(&layout).then_some(()).ok_or(layout)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn kafka_js_goes_on_after_its_coordinator_was_drained() {
    let Some(kafka_js) = installed(&[KAFKA_JS]).pop() else { return };
    let (cluster, client) = Cluster::start_for_kafka(PATIENT).await.with_topic(6).await;
    // The leaders of a new topic must be where they belong before the first transaction.
    sleep(SETTLING).await;
    let mut producer = Steps::start(&kafka_js, &cluster.kafka_addresses());
    // Only a later transaction of an epoch can meet a late request.
    producer.run(&format!("transact {TOPIC} mover")).await;
    producer.run(&format!("begin {TOPIC} mover")).await;
    let described = client.admin().describe_transaction("mover").await.unwrap();
    change(&client, ClusterChange::Drain(described.coordinator)).await;
    sleep(SETTLING).await;
    producer.run("commit").await;
    producer.run(&format!("begin {TOPIC} mover")).await;
    producer.run("abort").await;
}
