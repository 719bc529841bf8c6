//! Share groups as a program meets them: `ShareConsumer`, `Admin` and plain gRPC calls.

mod plain_calls;
mod redrive;
mod working;

use futures::future::try_join_all;
use tokio::time::timeout;
use waymark_client::{
    Client, ConfigChange, ConsumerConfig, NewTopic, ProducerConfig, ProducerRecord, ShareConsumer,
    ShareRecord,
};

use crate::cluster::{Cluster, PATIENCE, Program, TOPIC, described, eventually};

const GROUP: &str = "workers";

/// Starts nodes with the topic. The group begins at its first record, and no lock expires.
async fn queue(nodes: u32, partitions: i32) -> (Cluster, Client) {
    let cluster = Cluster::of_size(nodes, Program::Current, "").begin().await;
    let client = cluster.client().await;
    client.admin().create_topic(NewTopic::new(TOPIC).partitions(partitions)).await.unwrap();
    described(&client, |partition| partition.leader.is_some()).await;
    set(&client, "share.auto.offset.reset", "earliest").await;
    set(&client, "share.record.lock.duration.ms", "600000").await;
    (cluster, client)
}

async fn set(client: &Client, key: &str, value: &str) {
    let change = ConfigChange::Set(key.into(), value.into());
    let settings = client.admin().alter_group_settings(GROUP, [change], false).await.unwrap();
    assert_eq!(settings.value(key), Some(value));
}

async fn send(client: &Client, records: impl IntoIterator<Item = ProducerRecord>) {
    let producer = client.producer(ProducerConfig::default()).await.unwrap();
    let mut receipts = Vec::new();
    for record in records {
        receipts.push(producer.send(record).await.unwrap());
    }
    try_join_all(receipts).await.unwrap();
}

/// Appends so many jobs to each partition.
async fn submit(client: &Client, partitions: i32, jobs: i32) {
    let job = |number| ProducerRecord::new(TOPIC).partition(number % partitions).value("a job");
    send(client, (0..partitions * jobs).map(job)).await;
}

async fn join(client: &Client, config: ConsumerConfig) -> ShareConsumer {
    let worker = client.share_consumer(config.group_id(GROUP)).unwrap();
    worker.subscribe([TOPIC]).await.unwrap();
    worker
}

async fn worker(client: &Client) -> ShareConsumer {
    join(client, ConsumerConfig::default()).await
}

async fn next(worker: &ShareConsumer) -> ShareRecord {
    timeout(PATIENCE, worker.recv()).await.expect("a job in time").unwrap()
}

/// Polls until it has at least so many jobs.
async fn take(worker: &ShareConsumer, count: usize) -> Vec<ShareRecord> {
    let mut jobs = Vec::new();
    while jobs.len() < count {
        let more = worker.poll(PATIENCE).await.unwrap();
        assert!(!more.is_empty(), "only {} of {count} jobs", jobs.len());
        jobs.extend(more);
    }
    jobs
}

async fn until_all_are_finished(client: &Client) {
    eventually("all jobs are finished", async || {
        let lag = client.admin().share_group_lag(GROUP).await.unwrap().lag;
        if lag.records == 0 && lag.unknown() == 0 { Ok(()) } else { Err(lag) }
    })
    .await;
}
