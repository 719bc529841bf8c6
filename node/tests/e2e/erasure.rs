//! `topic erase` leaves no value of a key in any file, and says so only when every node has.

use std::fs;
use std::path::PathBuf;

use serde_json::{Value, json};

use crate::cluster::{Cluster, eventually};
use crate::commands::waymark;

pub(crate) const SECRET: &str = "born 1970-03-14";

pub(crate) fn files_with_the_secret(cluster: &Cluster, node: u32) -> Vec<String> {
    with_the_secret(cluster.files(node, "").into_iter().map(|(path, _)| path))
}

/// A node may hold a file open that has no name any more.
fn open_files_with_the_secret(cluster: &Cluster, node: u32) -> Vec<String> {
    let handles = fs::read_dir(format!("/proc/{}/fd", cluster.pid(node))).unwrap();
    with_the_secret(handles.flatten().map(|handle| handle.path()).filter(|path| path.is_file()))
}

fn with_the_secret(files: impl Iterator<Item = PathBuf>) -> Vec<String> {
    let has_it = |bytes: Vec<u8>| bytes.windows(SECRET.len()).any(|it| it == SECRET.as_bytes());
    files
        .filter(|path| fs::read(path).is_ok_and(has_it))
        .map(|it| it.display().to_string())
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_erased_key_has_no_value_in_any_file_once_every_node_has_confirmed() {
    let mut cluster = Cluster::start("[journal]\nfile_bytes = \"4 MiB\"\n").await;
    cluster.run("topic create people --partitions 3 -c cleanup.policy=compact");
    cluster.run("topic create logs");
    // Large batches stay in the journal files, between the small ones of the key.
    let large = format!("{}\n", "x".repeat(500_000)).repeat(4);
    for round in 0..3 {
        cluster.run_with("produce logs", &large);
        let lines = format!("ann:{SECRET} {round}\nbob:{round}\n");
        cluster.run_with("produce people --key-separator :", &lines);
    }
    let refused = waymark(&cluster, "topic erase logs --key ann", "");
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("only be erased from a compacted topic")
    );

    cluster.kill(3);
    let early = waymark(&cluster, "topic erase people --key ann --within 3s", "");
    let said = String::from_utf8_lossy(&early.stderr);
    assert!(early.status.code() == Some(1) && said.contains("node 3: it is unreachable"), "{said}");
    assert!(!files_with_the_secret(&cluster, 3).is_empty());

    cluster.boot(3);
    let done = cluster.run("topic erase people --key \\x61nn --escapes --output json");
    let done: Value = serde_json::from_str(&done).unwrap();
    assert_eq!((&done["confirmed"], &done["pending"]), (&json!(true), &json!([])));
    assert_eq!(done["tombstones"].as_array().map(Vec::len), Some(1));
    for node in cluster.nodes() {
        assert_eq!(open_files_with_the_secret(&cluster, node), [""; 0]);
        assert_eq!(files_with_the_secret(&cluster, node), [""; 0]);
    }
    assert!(cluster.run("consume people -e").lines().any(|value| value == "2"), "bob stays");
    assert_eq!(cluster.run("consume logs -e"), large.repeat(3));
    cluster.run("cluster verify");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_show_the_backlog_and_know_that_a_compacted_topic_has_gaps() {
    let cluster = Cluster::start("[compaction]\ninterval = \"100 ms\"\n").await;
    cluster.run("topic create t --partitions 1 -c cleanup.policy=compact");
    cluster.run_with("produce t --key-separator :", "a:1\na:2\n");
    let described = || {
        let topic: Value =
            serde_json::from_str(&cluster.run("topic describe t --output json")).unwrap();
        topic["compaction"][0].clone()
    };
    assert!(described()["dirty_bytes"].as_i64() > Some(0) && described()["last_pass_ms"].is_null());
    cluster.run("topic alter t --set max.compaction.lag.ms=1");
    let is_clean = |now: &Value| now["dirty_bytes"] == 0 && now["last_pass_ms"].is_i64();
    eventually("a pass", async || Some(described()).filter(is_clean).ok_or("none yet")).await;
    assert!(cluster.run("topic describe t").contains("LAST PASS"));
    assert_eq!(cluster.run("consume t --group g -e"), "2\n");

    // A copy has no gaps, so the group's offsets mean other records there.
    cluster.run("topic create copy --partitions 1");
    cluster.run_with("produce copy", "2\n3\n4\n");
    let saved = cluster.run("group describe g --output json");
    let moved = waymark(&cluster, "group reset g --from-file - --map-topic t=copy", &saved);
    assert!(String::from_utf8_lossy(&moved.stderr).contains("nothing was moved"));
}
