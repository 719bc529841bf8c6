//! The commands about tiered topics and their bucket, over a shared folder.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};

use crate::cluster::{Cluster, Program, eventually};
use crate::commands::waymark;
use crate::metrics::get;

const UNHEALTHY: i32 = 4;
const SETTINGS: &str =
    "[broker]\nretention_interval = \"100 ms\"\n[bucket]\nclaim_interval = \"200 ms\"\n";

/// Returns the exit code and the output of the check.
fn check(cluster: &Cluster) -> (Option<i32>, Value) {
    let ran = waymark(cluster, "cluster bucket --output json", "");
    let output = serde_json::from_slice(&ran.stdout);
    (ran.status.code(), output.unwrap_or_else(|error| panic!("{error}: {ran:?}")))
}

async fn until_all_see_the_claim(cluster: &Cluster) -> Value {
    eventually("all nodes see the claim", async || {
        let (code, output) = check(cluster);
        let sees_claim = (0..3).all(|node| output["nodes"][node]["has_claim"] == true);
        if code == Some(0) && sees_claim { Ok(output) } else { Err(output) }
    })
    .await
}

async fn until_check_says(cluster: &Cluster, cause: &str) -> Value {
    eventually(cause, async || match check(cluster) {
        (Some(UNHEALTHY), output) if output["problems"].to_string().contains(cause) => Ok(output),
        other => Err(other),
    })
    .await
}

async fn offload_and_read(cluster: &Cluster) {
    let tiered = "--partitions 1 -c remote.storage.enable=true -c segment.bytes=65536";
    cluster.run(&format!("topic create t {tiered}"));
    let lines: String = (0..3_000).map(|number| format!("{number:0100}\n")).collect();
    cluster.run_with("produce t", &lines);
    let tiers = || {
        let described = cluster.run("topic describe t --output json");
        serde_json::from_str::<Value>(&described).unwrap()["tiers"][0].clone()
    };
    let before = tiers();
    assert!(before["offloaded_bytes"] == 0 && before["due_at_ms"].is_i64(), "{before}");
    assert!(cluster.run("topic describe t").contains("NEXT SEGMENT LEAVES"));

    cluster.run("topic alter t --set local.retention.ms=1");
    let has_left = |now: &Value| now["local_start"] == 3_000;
    let after = eventually("all leaves", async || Some(tiers()).filter(has_left).ok_or_else(tiers));
    let after = after.await;
    assert_eq!(
        (&after["offloaded_bytes"], &after["local_bytes"]),
        (&before["local_bytes"], &json!(0))
    );
    assert_eq!(cluster.run("consume t -e"), lines);
    let series = "waymark_partition_tier_bytes{topic=\"t\",partition=\"0\",tier=\"bucket\"}";
    let series = format!("{series} {}\n", after["offloaded_bytes"]);
    let mut pages = String::new();
    for node in cluster.nodes() {
        pages += &get(&cluster.metrics_address(node), "/metrics").await.1;
    }
    assert!(pages.contains(&series) && pages.contains("waymark_bucket_claim_held 1"), "{pages}");
}

/// Another cluster with the same id seems to have counted further.
async fn lose_and_force_the_claim(cluster: &Cluster, claim: &Path) {
    eventually("the claim is lost", async || {
        fs::write(claim, "1000000").unwrap();
        let (code, output) = check(cluster);
        // The catalog's leader may have overwritten the file before it has read it.
        let is_lost = (0..3).all(|node| output["nodes"][node]["has_claim"] == false);
        let is_kept = fs::read_to_string(claim).is_ok_and(|marker| marker == "1000000");
        if code == Some(UNHEALTHY) && is_lost && is_kept { Ok(()) } else { Err(output) }
    })
    .await;
    assert!(cluster.run("cluster bucket claim").contains("--accept-loss"));
    until_check_says(cluster, "a second cluster").await;
    let health = waymark(cluster, "cluster health", "");
    assert!(String::from_utf8_lossy(&health.stdout).contains("bucket of node"), "{health:?}");
    cluster.run("cluster bucket claim --accept-loss");
    assert!(until_all_see_the_claim(cluster).await["claim_number"].as_i64() > Some(1_000_000));
    assert!(cluster.run("cluster history").contains("claim the bucket"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn commands_check_the_bucket_show_the_tiers_and_force_the_claim() {
    let mut cluster = Cluster::of_size(3, Program::Current, SETTINGS);
    let folder = cluster.path("bucket".to_owned());
    fs::create_dir(&folder).unwrap();
    let url = format!("file://{}", folder.display());
    for node in cluster.nodes() {
        cluster.set(node, "WAYMARK_BUCKET_URL", &url);
        cluster.set(node, "WAYMARK_CLUSTER_SHARDS_PER_NODE", "1");
    }
    let mut cluster = cluster.begin().await;
    let checked = until_all_see_the_claim(&cluster).await;
    assert_eq!((&checked["nodes"][2]["url"], &checked["backups"]), (&json!(url), &json!([])));
    assert!(cluster.run("cluster bucket").starts_with("usable"));
    offload_and_read(&cluster).await;
    let own = folder.join(checked["cluster_id"].as_str().unwrap());
    lose_and_force_the_claim(&cluster, &own.join("claim")).await;

    fs::rename(own.join("probes"), own.join("moved")).ok();
    fs::write(own.join("probes"), "a file, where the probes need a folder").unwrap();
    cluster.kill(3);
    let failed = until_check_says(&cluster, "a write fails").await;
    assert_eq!(failed["nodes"][0]["faults"][0]["step"], "write");
    assert!(failed["nodes"][2]["unchecked"].is_string(), "{failed}");
}
