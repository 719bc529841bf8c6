//! Kafka's own `kafka-reassign-partitions` moves partitions, with a throttle, and back.

use std::fs;

use serde_json::{Value, json};

use super::installed;
use super::libraries::SCRIPTS;
use super::tools::{printed, share_classes};
use crate::cluster::{Cluster, TOPIC, eventually};
use crate::delivery_log::Ledger;

const TOOL: &str = "org.apache.kafka.tools.reassign.ReassignPartitionsCommand";
/// At the throttle's rate, a partition takes minutes.
const RECORDS: u32 = 30_000;

/// Returns the plans that the tool has printed, each on a line.
fn plans(output: &str) -> Vec<Value> {
    output.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn kafkas_tool_generates_throttles_cancels_verifies_and_rolls_back_a_reassignment() {
    let Some(scripts) = installed(&[SCRIPTS]).pop() else { return };
    let (mut cluster, client) =
        Cluster::start_for_kafka("[cluster]\nsettle_time = '300 ms'\n").await.with_topic(3).await;
    let (ledger, producer) = Ledger::with_producer(&client).await;
    ledger.send(&producer, 0..RECORDS).await;
    cluster.run("cluster balance --pause");
    cluster.join(1);
    cluster.ready().await;

    let (address, folder) = (cluster.kafka_addresses(), tempfile::tempdir().unwrap());
    let server = ["--bootstrap-server", &address];
    let shared = share_classes(&scripts, &server, &folder.path().join("classes.jsa"));
    let run = |words: &str, content: &Value| {
        let file = folder.path().join("input.json");
        fs::write(&file, content.to_string()).unwrap();
        let mut command = scripts.command([&shared, TOOL]);
        printed(command.args(server).args(words.split(' ')).arg(file), "")
    };
    let with_plan = |words: &str, plan| run(&format!("{words} --reassignment-json-file"), plan);
    let completes = async |plan| {
        eventually("the tool finds each reassignment completed", async || {
            let verdicts = with_plan("--verify", plan);
            if verdicts.matches("is completed").count() == 3 { Ok(()) } else { Err(verdicts) }
        })
        .await;
    };

    let topics = json!({ "version": 1, "topics": [{ "topic": TOPIC }] });
    let generated = run("--generate --broker-list 2,3,4 --topics-to-move-json-file", &topics);
    let [present, proposed] = &plans(&generated)[..] else { panic!("{generated}") };
    with_plan("--execute", present);
    completes(present).await;

    let rollback = plans(&with_plan("--execute --throttle 2000", proposed)).remove(0);
    assert_eq!(with_plan("--verify", proposed).matches("still in progress").count(), 3);
    assert!(with_plan("--cancel", proposed).contains("Successfully cancelled"));
    completes(present).await;

    with_plan("--execute --throttle 2000", proposed);
    with_plan("--execute --additional --throttle 100000000", proposed);
    completes(proposed).await;
    with_plan("--execute", &rollback);
    completes(present).await;
    ledger.judge(&client, RECORDS).await;
}
