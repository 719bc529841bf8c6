//! Offsets from which no consumer can read are shown as problems, and no undo stores one.

use futures::future::try_join_all;
use serde_json::Value;

use crate::cluster::{Cluster, Program, eventually};
use crate::commands::waymark;
use crate::metrics::scrape;

async fn ten_records() -> Cluster {
    let cluster = Cluster::of_size(1, Program::Current, "").begin().await;
    cluster.run("topic create orders --partitions 1");
    produce(&cluster, 10);
    cluster
}

fn produce(cluster: &Cluster, records: usize) {
    cluster.run_with("produce orders", &"order\n".repeat(records));
}

/// Returns the command's warnings.
fn commit(cluster: &Cluster, offset: i64) -> String {
    let ran = waymark(cluster, &format!("offsets commit billing orders --to {offset}"), "");
    assert!(ran.status.success());
    String::from_utf8(ran.stderr).unwrap()
}

async fn prints(cluster: &Cluster, words: &str, text: &str) {
    eventually(&format!("{words} says {text:?}"), async || {
        let printed = cluster.run(words);
        if printed.contains(text) { Ok(()) } else { Err(printed) }
    })
    .await;
}

/// Waits for the group's distance from the log. Returns its lag, if that has a series.
async fn metric_becomes(cluster: &Cluster, distance: f64) -> Option<f64> {
    let labels = r#"{group="billing",topic="orders",partition="0"}"#;
    eventually("the metric shows the offset", async || {
        let series = scrape(&cluster.metrics_address(1)).await;
        let value = |name: &str| series.get(&format!("waymark_group_{name}{labels}")).copied();
        let found = value("offset_out_of_range");
        if found == Some(distance) { Ok(value("lag_records")) } else { Err(found) }
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offset_beyond_the_end_is_a_problem_and_the_history_keeps_what_it_skipped() {
    let cluster = ten_records().await;
    assert_eq!(commit(&cluster, 10), "");
    assert!(commit(&cluster, 900).contains("beyond the end of orders/0, which is 10"));
    produce(&cluster, 50);
    prints(&cluster, "group lag billing", "BEYOND THE END").await;
    prints(&cluster, "group lag", "BEYOND THE END").await;
    prints(&cluster, "group explain billing", "URGENT [offset_beyond_end]").await;
    let lag: Value = serde_json::from_str(&cluster.run("group lag billing --output json")).unwrap();
    assert!(lag["lag"].is_null() && lag["partitions"][0]["beyond_end"] == 840, "{lag}");
    assert_eq!(metric_becomes(&cluster, 840.0).await, None);
    prints(&cluster, "group reset billing --to 55 --dry-run", "5 records to replay").await;

    produce(&cluster, 1_000);
    prints(&cluster, "group lag billing", "lag 160 ").await;
    prints(&cluster, "group history billing", "records 10 to 899 are skipped").await;
    assert_eq!(cluster.run("group history billing").matches("out of range").count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_group_gets_its_note_when_many_commit_beyond_the_end_at_once() {
    let cluster = ten_records().await;
    let admin = cluster.client().await.admin();
    let groups: Vec<String> = (0..200).map(|number| format!("group-{number}")).collect();
    let commits =
        groups.iter().map(|group| admin.commit_group_offsets(group, [(("orders", 0), 900)]));
    try_join_all(commits).await.unwrap();
    for group in &groups {
        eventually(&format!("{group} has its note"), async || {
            let history = admin.group_offset_history(group, &[], None).await.unwrap();
            let is_noted = history.changes[0].note.contains("records 10 to 899 are skipped");
            if is_noted { Ok(()) } else { Err(history) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_offset_before_the_start_is_a_problem_and_no_undo_returns_to_it() {
    let cluster = ten_records().await;
    cluster.run("topic delete-records orders --before 4");
    assert!(commit(&cluster, 1).contains("before the start of orders/0, which is 4"));
    prints(&cluster, "group explain billing", "URGENT [offset_before_start]").await;
    prints(&cluster, "group history billing", "records 1 to 3 no longer exist").await;
    assert_eq!(metric_becomes(&cluster, -3.0).await, Some(6.0));

    let history: Value =
        serde_json::from_str(&cluster.run("group history billing --output json")).unwrap();
    let time_ms = &history["changes"][0]["time_ms"];
    for time in [time_ms.to_string(), "1h".to_owned()] {
        commit(&cluster, 9);
        let undone = cluster.run(&format!("group undo billing --to {time} --output json"));
        let undone: Value = serde_json::from_str(&undone).unwrap();
        assert!(undone["moves"][0]["after"] == 4 && undone["replayed"] == 5, "{undone}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_are_reported_as_lost_when_the_log_has_become_empty() {
    let cluster = ten_records().await;
    commit(&cluster, 3);
    cluster.run("topic delete-records orders --before end");
    assert_eq!(metric_becomes(&cluster, -7.0).await, Some(0.0));
    prints(&cluster, "group lag billing", "LOST 7").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitions_without_a_commit_move_only_with_their_topic_or_a_long_undo() {
    let cluster = ten_records().await;
    cluster.run("topic create wide --partitions 3");
    cluster.run("offsets commit reader wide --partition 0 --to 0");
    let moves = |command: &str| {
        let plan = cluster.run(&format!("group {command} --dry-run --output json"));
        serde_json::from_str::<Value>(&plan).unwrap()["moves"].as_array().unwrap().len()
    };
    assert_eq!(moves("reset reader --to earliest"), 1);
    assert_eq!(moves("reset reader --topic wide --to earliest"), 3);
    assert_eq!(moves("undo reader --to 1h"), 3);
    assert_eq!(moves("undo reader --to 0s"), 1);
}
