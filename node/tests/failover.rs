//! Kills the process of a partition's leader while a producer writes. This is the test with real
//! processes that a plain `cargo test` runs; the others are in `e2e`, whose cluster it borrows.

#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that cannot continue must stop")]
#![allow(dead_code, reason = "this test needs only a part of the modules of `e2e`")]

#[path = "e2e/cluster.rs"]
mod cluster;
#[path = "e2e/delivery_log.rs"]
mod delivery_log;
#[path = "e2e/resources.rs"]
mod resources;
#[path = "e2e/wires.rs"]
mod wires;

use cluster::{Cluster, assert_replicas_identical, described};
use delivery_log::Ledger;

/// Few enough for nodes that are built without optimisation.
const RECORDS: u32 = 10_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_acknowledged_record_is_lost_when_the_leader_is_killed() {
    let (mut cluster, client) = Cluster::start("").await.with_topic(3).await;
    let (ledger, producer) = Ledger::with_producer(&client).await;
    let partitions = described(&client, |partition| partition.leader.is_some()).await;
    let leader = u32::try_from(partitions[0].leader.unwrap()).unwrap();
    let killing = async {
        ledger.reaches(RECORDS / 4).await;
        cluster.kill(leader);
    };
    tokio::join!(ledger.send(&producer, 0..RECORDS / 2), killing);
    // The second half must succeed with two nodes, however early the first half has finished.
    ledger.send(&producer, RECORDS / 2..RECORDS).await;
    cluster.boot(leader);
    cluster.ready().await;
    ledger.judge(&client, RECORDS).await;
    assert_replicas_identical(&client).await;
}
