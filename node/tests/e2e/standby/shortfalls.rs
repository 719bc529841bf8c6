//! What a pair reports and does when the primary deletes topics, a copy loses records, or the
//! mirror dies.

use std::fs;
use std::process::Command;

use super::cases::{OpenPair, numbers};
use crate::cluster::{Cluster, TOPIC, eventually};
use crate::commands::waymark;
use crate::mirror::losses::{await_verdict, lose_first_records, single_node};
use crate::mirror::standby::produce;
use crate::tiering::folder::parts;
use crate::tiering::{await_offload, cluster_with};

/// Pairs a single node that has [`TOPIC`] with this standby.
async fn paired_with(west: Cluster) -> OpenPair {
    let pair = OpenPair::of(single_node().await, west);
    pair.east.run(&format!("topic create {TOPIC} -p 1"));
    pair.run("pair --main east");
    pair
}

fn follow_deletions(pair: &OpenPair) {
    let path = pair.east.path("pair.toml".to_owned());
    let file = fs::read_to_string(&path).unwrap();
    fs::write(&path, format!("follow_deletions = true\n{file}")).unwrap();
}

async fn await_problem(pair: &OpenPair, text: &str) -> String {
    await_verdict(&pair.east, &format!("standby check {}", pair.config), 4, text).await
}

fn create_with(cluster: &Cluster, topic: &str, records: u32) {
    cluster.run(&format!("topic create {topic} -p 1"));
    cluster.run_with(&format!("produce {topic}"), &numbers(records));
}

fn count(cluster: &Cluster, topic: &str) -> usize {
    cluster.run(&format!("consume {topic} -e")).lines().count()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_records_of_a_recreated_topic_count_as_not_copied_even_without_the_primary() {
    let mut pair = paired_with(single_node().await).await;
    create_with(&pair.east, "logs", 10);
    let mirror = pair.start_mirror();
    pair.await_check(|printed| printed.contains("not copied: 0 records of 2")).await;
    drop(mirror);
    pair.east.run("topic delete logs");
    create_with(&pair.east, "logs", 3);
    await_problem(&pair, "not copied: 3 records").await;

    let _mirror = pair.start_mirror();
    await_problem(&pair, "With follow_deletions = true").await;
    await_verdict(&pair.west, "mirror status --output json", 4, r#""lag_records":3"#).await;
    pair.east.kill(1);
    let lost = pair.run("failover --accept-loss");
    assert!(lost.contains("not copied: 3 records") && lost.contains("last report"), "{lost}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_pair_that_follows_deletions_replaces_topics_and_keeps_copying_offsets() {
    let pair = paired_with(single_node().await).await;
    let OpenPair { east, west, .. } = &pair;
    follow_deletions(&pair);
    produce(east, TOPIC, 0..100);
    for topic in ["gone", "logs", "__debezium-heartbeat.shop"] {
        create_with(east, topic, 10);
    }
    east.run("consume logs --group reader -n 8");
    let _mirror = pair.start_mirror();
    pair.await_check(|printed| printed.contains("not copied: 0 records of 4")).await;

    east.run("topic delete logs");
    create_with(east, "logs", 3);
    east.run(&format!("consume {TOPIC} --group billing -n 90"));
    eventually("the unrelated group's offset is copied", async || {
        let offsets = west.client().await.admin().list_group_offsets("billing").await;
        let offset = offsets.map(|all| all.first().map(|commit| commit.position.offset));
        matches!(offset, Ok(Some(90))).then_some(()).ok_or(offset)
    })
    .await;
    east.run("topic delete gone");
    pair.run("switch --to west");
    assert!(!west.run("topic list").contains("gone"));
    assert_eq!(west.run("consume logs --group reader -e").lines().count(), 3);
    assert_eq!(count(west, "__debezium-heartbeat.shop"), 10);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn no_deletion_is_followed_of_a_primary_that_has_reverted_or_is_fenced() {
    let mut pair = paired_with(single_node().await).await;
    follow_deletions(&pair);
    // The snapshot remembers the deletion of an earlier topic of the same name.
    create_with(&pair.east, "newer", 1);
    pair.east.run("topic delete newer");
    let [data, snapshot] = ["node-1", "snapshot"].map(|name| pair.east.path(name.to_owned()));
    pair.east.stop(1).await;
    assert!(Command::new("cp").arg("-a").args([&data, &snapshot]).status().unwrap().success());
    pair.east.boot(1);
    pair.east.ready().await;
    create_with(&pair.east, "newer", 10);
    let mirror = pair.start_mirror();
    pair.await_check(|printed| printed.contains("not copied: 0 records of 2")).await;
    drop(mirror);

    pair.east.stop(1).await;
    pair.east.lose_disk(1);
    fs::rename(&snapshot, &data).unwrap();
    pair.east.boot(1);
    pair.east.ready().await;
    let mirror = pair.start_mirror();
    await_problem(&pair, "topic newer: follow_deletions has not deleted the copy").await;
    drop(mirror);

    pair.east.run(&format!("topic delete {TOPIC}"));
    pair.run("fence east");
    let _mirror = pair.start_mirror();
    let kept = "follow_deletions has not deleted the copy, because the primary is fenced";
    await_problem(&pair, &format!("topic {TOPIC}: {kept}")).await;
    pair.run("failover --accept-loss");
    assert_eq!([count(&pair.west, "newer"), count(&pair.west, TOPIC)], [10, 0]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_just_after_the_death_of_the_mirror_reports_it_and_the_lag() {
    let pair = paired_with(single_node().await).await;
    let mirror = pair.start_mirror();
    pair.await_check(|printed| printed.contains("not copied: 0 records")).await;
    drop(mirror);
    produce(&pair.east, TOPIC, 0..5);
    let words = format!("standby check {} --output json", pair.config);
    let checked = waymark(&pair.east, &words, "");
    assert_eq!(checked.status.code(), Some(4), "{checked:?}");
    let drill: serde_json::Value = serde_json::from_slice(&checked.stdout).unwrap();
    assert!(drill["problems"].to_string().contains("is not running"), "{drill}");
    assert!(drill["topics"][0]["records"] == 5 && drill["topics"][0]["lag_ms"] != 0, "{drill}");
    let status = await_verdict(&pair.west, "mirror status", 4, "is not running").await;
    assert!(!status.contains("caught up"), "{status}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_that_has_lost_its_first_records_names_them_and_a_rejoin_saves_them() {
    const LOST: &str = "offsets 0 to 999";
    let bucket = tempfile::tempdir().unwrap();
    let west = cluster_with(&format!("url = 'file://{}'", bucket.path().display()));
    let mut pair = paired_with(west.begin().await).await;
    produce(&pair.east, TOPIC, 0..1_000);
    let _mirror = pair.start_mirror();
    lose_first_records(&pair.west).await;
    assert!(await_problem(&pair, LOST).await.contains("not copied: 1000 records"));
    pair.assert_refused("switch --to west --wait 1h", LOST);
    await_verdict(&pair.west, "mirror status", 4, LOST).await;
    pair.west.run(&format!("topic delete {TOPIC}"));
    pair.await_check(|printed| printed.contains("not copied: 0 records of 1")).await;
    assert_eq!(count(&pair.west, TOPIC), 1_000);

    lose_first_records(&pair.west).await;
    await_verdict(&pair.west, "mirror status", 4, LOST).await;
    pair.east.kill(1);
    let lost = pair.run("failover --accept-loss");
    assert!(lost.contains(LOST), "{lost}");
    pair.east.boot(1);
    pair.east.ready().await;
    let save = pair.east.path("saved".to_owned());
    let rejoin = format!("standby rejoin --save {} {} --output json", save.display(), pair.config);
    await_verdict(&pair.east, &rejoin, 4, r#""records":1000"#).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_standby_with_a_corrupt_bucket_is_not_ready_until_it_has_copied_the_topic_again() {
    const DAMAGE: &str = "offloaded records of the copy are missing or corrupt";
    let bucket = tempfile::tempdir().unwrap();
    let west = cluster_with(&format!("url = 'file://{}'", bucket.path().display()));
    let pair = paired_with(west.begin().await).await;
    produce(&pair.east, TOPIC, 0..1_000);
    let _mirror = pair.start_mirror();
    pair.await_check(|printed| printed.contains("not copied: 0 records of 1")).await;
    pair.west.run(&format!("topic alter {TOPIC} --set remote.storage.enable=true"));
    await_offload(&pair.west, TOPIC).await;
    parts(bucket.path()).await.iter().for_each(|part| fs::remove_file(part).unwrap());

    await_verdict(&pair.west, "cluster verify --offloaded", 4, "CORRUPT").await;
    await_problem(&pair, DAMAGE).await;
    pair.assert_refused("switch --to west --wait 1h", DAMAGE);
    let refusal = pair.west.fail(&format!("cluster bucket repair {TOPIC} --accept-loss"));
    assert!(refusal.contains(&format!("waymark topic delete {TOPIC}")), "{refusal}");
    pair.west.run(&format!("topic delete {TOPIC}"));
    pair.await_check(|printed| printed.contains("not copied: 0 records of 1")).await;
    assert_eq!(count(&pair.west, TOPIC), 1_000);
}
