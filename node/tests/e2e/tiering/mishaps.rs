//! Real nodes after a mishap with their bucket: lost objects, an old copy, and a recovery. Each
//! test follows the advice that it gets.

use std::fs;
use std::path::Path;
use std::process::Command;

use super::folder::{parts, start_with_folder, url_of};
use super::{assert_readable, await_offload, await_problem, produce, restart_all, values};
use crate::cluster::{Cluster, TOPIC, eventually};
use crate::commands::waymark;
use crate::running::Running;

/// Returns the output of a command that must find something wrong.
fn objection(cluster: &Cluster, words: &str) -> String {
    let ran = waymark(cluster, words, "");
    assert_eq!(ran.status.code(), Some(4), "{ran:?}");
    String::from_utf8(ran.stdout).unwrap()
}

/// Repairs the topic, once its nodes have seen the claim.
async fn repair(cluster: &Cluster) -> String {
    eventually("the topic is repaired", async || {
        let ran = waymark(cluster, &format!("cluster bucket repair {TOPIC} --accept-loss"), "");
        if ran.status.success() { Ok(String::from_utf8(ran.stdout).unwrap()) } else { Err(ran) }
    })
    .await
}

/// Copies the objects that the target lacks. A temporary file may vanish meanwhile.
async fn copy_bucket(from: &Path, to: &Path) {
    eventually("the bucket is copied", async || {
        let ran = Command::new("cp").arg("-Ru").arg(from.join(".")).arg(to).output().unwrap();
        if ran.status.success() { Ok(()) } else { Err(ran) }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_advice_on_an_emptied_object_gives_up_only_its_records_and_cures() {
    let (bucket, mut cluster) = start_with_folder().await;
    produce(&cluster, 0..30);
    await_offload(&cluster, TOPIC).await;
    assert!(cluster.run("cluster verify").contains("were not read"));
    parts(bucket.path()).await.iter().for_each(|part| fs::write(part, "").unwrap());
    assert!(objection(&cluster, "cluster verify --offloaded").contains("0 to 29 are CORRUPT"));
    produce(&cluster, 30..60);
    await_offload(&cluster, TOPIC).await;
    restart_all(&mut cluster).await;
    let advice = format!("cluster bucket repair {TOPIC}");
    assert!(await_problem(&cluster, &advice).await.contains("offsets 0 to 29 cannot"));
    let mut stuck = Running::start(&cluster, &format!("consume {TOPIC} --from beginning"));
    stuck.read_stderr_until("cannot be read at offset 0").await;
    drop(stuck);
    assert!(repair(&cluster).await.contains("offsets 0 to 29 are LOST"));
    cluster.run("cluster health --wait 1m");
    assert!(cluster.run("cluster verify --offloaded").contains("are intact"));
    assert_eq!(cluster.run(&format!("consume {TOPIC} --from beginning -e")), values(30..60));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_move_to_an_old_copy_of_the_bucket_fails_every_check_until_the_rest_is_copied() {
    let (bucket, mut cluster) = start_with_folder().await;
    let copy = tempfile::tempdir().unwrap();
    copy_bucket(bucket.path(), copy.path()).await;
    produce(&cluster, 0..50);
    await_offload(&cluster, TOPIC).await;
    for node in cluster.nodes() {
        cluster.set(node, "WAYMARK_BUCKET_URL", url_of(copy.path()));
        cluster.set(node, "WAYMARK_BUCKET_SWEEP_INTERVAL", "1h");
        cluster.stop(node).await;
        cluster.boot(node);
        cluster.ready().await;
    }
    await_problem(&cluster, "offsets 0 to 49 cannot be read").await;
    objection(&cluster, "cluster bucket");
    objection(&cluster, "cluster verify");
    copy_bucket(bucket.path(), copy.path()).await;
    cluster.run("cluster health --wait 1m");
    assert_readable(&cluster, 50);
}

/// Lets a pass replace the bundle of 100 keys while node 1 is stopped, and then loses the other
/// disks. Returns the objects that node 1 names.
async fn lose_majority_after_a_pass(
    bucket: &Path,
    cluster: &mut Cluster,
) -> Vec<std::path::PathBuf> {
    cluster.run(&format!(
        "topic alter {TOPIC} --set cleanup.policy=compact --set min.cleanable.dirty.ratio=0"
    ));
    let produce = format!("produce {TOPIC} --key-separator : -X linger.ms=1000");
    let keys: String = (0..100).map(|key| format!("{key}:old\n")).collect();
    cluster.run_with(&produce, &keys);
    await_offload(cluster, TOPIC).await;
    cluster.run("cluster verify");
    cluster.stop(1).await;
    let named = parts(bucket).await;
    cluster.run_with(&produce, "0:new\n");
    await_offload(cluster, TOPIC).await;
    eventually("a pass has removed the old value", async || {
        let count = cluster.run(&format!("consume {TOPIC} --from beginning -e")).lines().count();
        if count == 100 { Ok(()) } else { Err(count) }
    })
    .await;
    // Nothing shows a sweep that deletes nothing, so two intervals pass.
    tokio::time::sleep(std::time::Duration::from_secs(4)).await;
    for node in [2, 3] {
        cluster.kill(node);
        cluster.lose_disk(node);
    }
    named
}

fn recover(cluster: &Cluster, more: &[&str]) -> String {
    let ran = cluster.operate(1, &[&["recover", "--gone", "2,3"], more].concat());
    assert!(ran.status.success(), "{ran:?}");
    String::from_utf8(ran.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_recovery_promises_only_what_the_bucket_has_and_a_repair_takes_the_newer_objects() {
    let (bucket, mut cluster) = start_with_folder().await;
    let named = lose_majority_after_a_pass(bucket.path(), &mut cluster).await;
    let plan = recover(&cluster, &[]);
    assert!(
        plan.contains("is kept up to offset 100") && plan.contains("LOST: offsets 100 to 100"),
        "{plan}"
    );

    let away = bucket.path().with_extension("away");
    fs::rename(bucket.path(), &away).unwrap();
    let plan = recover(&cluster, &[]);
    assert!(plan.contains("UNKNOWN whether") && !plan.contains("is kept"), "{plan}");
    fs::rename(&away, bucket.path()).unwrap();

    // An erasure deletes them, although a voter is behind.
    named.iter().for_each(|part| drop(fs::remove_dir_all(part.parent().unwrap())));
    let done = recover(&cluster, &["--accept-loss"]);
    assert!(done.contains("0 to 99 are UNREADABLE") && !done.contains("is kept"), "{done}");
    cluster.nodes().for_each(|node| cluster.boot(node));
    await_problem(&cluster, "cluster bucket claim").await;
    cluster.run("cluster bucket claim --accept-loss");
    await_problem(&cluster, "records that were lost in a recovery").await;
    repair(&cluster).await;
    cluster.run("cluster health --wait 1m");
    assert_eq!(cluster.run(&format!("consume {TOPIC} --from beginning -e")), "old\n".repeat(99));
    let erased = cluster.run(&format!("topic erase {TOPIC} --key 5"));
    assert!(erased.contains("records that were lost in a recovery"), "{erased}");
}
