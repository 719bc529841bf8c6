//! Three nodes become twelve, while programs copy a tiered topic in transactions and a worker
//! takes its records as jobs.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_client::{Client, ConsumerConfig};

use super::{CopyRun, TICK};
use crate::cluster::{Cluster, PATIENCE, Program, TOPIC, assert_replicas_identical, eventually};
use crate::kafka_clients::libraries::ClientProgram;
use crate::scaling::partitions::led_partitions;

const NODES: usize = 12;
/// Twelve nodes and the programs share one machine.
const GROWTH_TIME: Duration = Duration::from_secs(900);

/// Accepts jobs until the end. Returns how many it has seen, and fails if a confirmed one returns.
async fn work(client: Client, ends: &AtomicBool) -> usize {
    let worker = client.share_consumer(ConsumerConfig::default().group_id("workers")).unwrap();
    worker.subscribe([TOPIC]).await.unwrap();
    let (mut seen, mut confirmed) = (BTreeSet::new(), BTreeSet::new());
    while !ends.load(Ordering::Relaxed) {
        for job in worker.poll(TICK).await.unwrap() {
            let position = (job.partition, job.offset);
            assert!(!confirmed.contains(&position), "the confirmed job {position:?} has returned");
            seen.insert(position);
            confirmed.extend(worker.accept(&job).await.is_ok().then_some(position));
        }
    }
    seen.len()
}

async fn grow(run: &mut CopyRun, client: &Client) {
    while run.cluster.nodes().count() < NODES {
        run.cluster.join(1);
    }
    let deadline = Instant::now() + GROWTH_TIME;
    loop {
        run.add_inputs().await;
        sleep(TICK).await;
        let layout = client.admin().describe_layout().await.unwrap();
        if layout.settled && layout.nodes.len() == NODES {
            return;
        }
        assert!(Instant::now() < deadline, "{}", run.cluster.run("cluster moves"));
    }
}

pub(crate) async fn copies_while_the_cluster_grows(programs: Vec<(ClientProgram, usize)>) {
    let bucket = tempfile::tempdir().unwrap();
    let settings = format!(
        "[broker]\nretention_interval = '2 s'\n\
         [bucket]\nurl = 'file://{}'\nlocal_retention = '5 s'\n",
        bucket.path().display()
    );
    let cluster = Cluster::of_size(3, Program::Current, &settings).for_kafka().begin().await;
    let client = cluster.client().await;
    cluster.run(&format!(
        "topic create {TOPIC} -p 48 -c remote.storage.enable=true -c segment.ms=20000"
    ));
    for setting in ["auto.offset.reset=earliest", "isolation.level=read_committed"] {
        cluster.run(&format!("group alter workers --set share.{setting}"));
    }
    let (mut run, ends) = (CopyRun::new(cluster, programs, 24).await, AtomicBool::new(false));
    let operator = async {
        for _ in 0..20 {
            run.add_inputs().await;
        }
        run.catch_up(true).await;
        grow(&mut run, &client).await;
        run.catch_up(false).await;
        eventually("all jobs are finished", async || {
            let lag = client.admin().share_group_lag("workers").await.unwrap().lag;
            if lag.records == 0 && lag.unknown() == 0 { Ok(()) } else { Err(lag) }
        })
        .await;
        ends.store(true, Ordering::Relaxed);
    };
    let (jobs, ()) = tokio::join!(work(client.clone(), &ends), operator);

    let inputs = run.values(TOPIC);
    assert!(inputs.values().all(|times| *times == 1), "{inputs:?}");
    assert_eq!(jobs, inputs.len(), "each input is one job");
    assert!(run.failures.is_empty(), "inputs have failed: {:#?}", run.failures);
    assert_eq!(inputs.len(), run.next_input as usize, "an input is missing");
    assert!(run.copies.iter().all(|copy| copy.restarts == 0), "a program has failed");
    // The layout is settled once the preferred leaders are chosen. They take over seconds later.
    eventually("each node leads its share of the partitions", async || {
        let led = led_partitions(&client).await;
        let is_even = led.len() == NODES && led.values().all(|count| (3..=5).contains(count));
        if is_even { Ok(()) } else { Err(led) }
    })
    .await;
    let tiers = client.admin().describe_tiers(TOPIC).await.unwrap();
    assert!(tiers.iter().all(|partition| partition.offloaded_bytes > 0), "{tiers:?}");
    run.cluster.run(&format!("cluster health --wait {}s", PATIENCE.as_secs()));
    assert_replicas_identical(&client).await;
}
