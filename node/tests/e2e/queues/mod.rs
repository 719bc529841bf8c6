//! Share groups as an operator meets them: the commands against node processes.

mod backup;
mod consuming;
mod dead_letters;
mod executing;
mod failed_jobs;
mod guide;
mod moving;

use std::ops::Range;

use serde_json::Value;
use tokio::time::timeout;
use waymark_client::{Client, ConsumerConfig, ShareConsumer, ShareRecord, Subscription};

use crate::cluster::{Cluster, PATIENCE, Program, eventually};
use crate::commands::waymark;

const CONSUME: &str = "consume jobs --share workers";

async fn one_node(settings: &str) -> Cluster {
    Cluster::of_size(1, Program::Current, settings).for_kafka().begin().await
}

/// Creates the topic `jobs`, and lets the group `workers` begin at its first record.
fn create_queue(cluster: &Cluster, partitions: u32) {
    cluster.run(&format!("topic create jobs --partitions {partitions}"));
    cluster.run("group alter workers --set share.auto.offset.reset=earliest");
}

fn produce(cluster: &Cluster, jobs: Range<u32>) {
    let lines: String = jobs.map(|job| format!("{job}:{job}\n")).collect();
    cluster.run_with("produce jobs --key-separator :", &lines);
}

fn sorted_numbers(printed: &str) -> Vec<u32> {
    let mut numbers: Vec<u32> = printed.lines().map(|line| line.parse().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}

/// Accepts and returns all that the group has not finished.
fn drain(cluster: &Cluster) -> Vec<u32> {
    sorted_numbers(&cluster.run(&format!("{CONSUME} -e")))
}

fn json(cluster: &Cluster, words: &str) -> Value {
    serde_json::from_str(&cluster.run(&format!("{words} --output json"))).unwrap()
}

/// Returns a command's exit code, and its output followed by its notes.
fn outcome(cluster: &Cluster, words: &str) -> (Option<i32>, String) {
    let ran = waymark(cluster, words, "");
    (ran.status.code(), String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap())
}

#[track_caller]
fn expect(cluster: &Cluster, words: &str, code: i32, text: &str) {
    let (exit, printed) = outcome(cluster, words);
    assert!(
        exit == Some(code) && printed.contains(text),
        "{words}: {exit:?}, no {text:?}: {printed}"
    );
}

async fn wait_for(cluster: &Cluster, words: &str, text: &str) {
    eventually(&format!("{words} says {text:?}"), async || {
        let (_, printed) = outcome(cluster, words);
        if printed.contains(text) { Ok(()) } else { Err(printed) }
    })
    .await;
}

async fn worker(client: &Client) -> ShareConsumer {
    let worker = client.share_consumer(ConsumerConfig::default().group_id("workers")).unwrap();
    worker.subscribe(Subscription::topics(["jobs"])).await.unwrap();
    worker
}

async fn take(worker: &ShareConsumer, count: usize) -> Vec<ShareRecord> {
    let mut records = Vec::new();
    while records.len() < count {
        records.push(timeout(PATIENCE, worker.recv()).await.unwrap().unwrap());
    }
    records
}
