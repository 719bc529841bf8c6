//! A plain mirror reports what it can no longer copy, and what its copy has lost.

use std::process::Command;

use super::standby::{produce, start_mirror};
use crate::cluster::{Cluster, Program, TOPIC, eventually};
use crate::commands::waymark;
use crate::kafka_clients::secured::cluster::{PASSWORD, SecuredCluster, SecuredPort};
use crate::running::Running;
use crate::tiering::folder::parts;
use crate::tiering::{await_offload, cluster_with};

pub(crate) async fn single_node() -> Cluster {
    Cluster::of_size(1, Program::Current, "").for_kafka().begin().await
}

/// Waits until a command exits with this code and prints this text, and returns its output.
pub(crate) async fn await_verdict(cluster: &Cluster, words: &str, code: i32, text: &str) -> String {
    eventually(&format!("{words} prints {text:?}"), async || {
        let ran = waymark(cluster, words, "");
        let printed = String::from_utf8_lossy(&ran.stdout).into_owned();
        (ran.status.code() == Some(code) && printed.contains(text)).then_some(printed).ok_or(ran)
    })
    .await
}

/// Offloads the first 1,000 records of the copy of [`TOPIC`], and turns its tiering off.
pub(crate) async fn lose_first_records(copy: &Cluster) {
    let admin = copy.client().await.admin();
    eventually("the records are only in the bucket", async || {
        waymark(copy, &format!("topic alter {TOPIC} --set remote.storage.enable=true"), "");
        let count = waymark(copy, &format!("consume {TOPIC} -e"), "")
            .stdout
            .split(|byte| *byte == b'\n')
            .count();
        let tiers = admin.describe_tiers(TOPIC).await.unwrap_or_default();
        let is_offloaded =
            tiers.iter().any(|tier| tier.local_bytes == 0 && tier.offloaded_bytes > 0);
        (count > 1_000 && is_offloaded).then_some(()).ok_or(tiers)
    })
    .await;
    let untier = "--set remote.log.delete.on.disable=true --set remote.storage.enable=false";
    copy.run(&format!("topic alter {TOPIC} {untier}"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_that_has_lost_its_first_records_is_neither_caught_up_nor_promoted_as_whole() {
    const LOST: &str = "offsets 0 to 999";
    let bucket = tempfile::tempdir().unwrap();
    let copy = cluster_with(&format!("url = 'file://{}'", bucket.path().display())).begin().await;
    let main = single_node().await;
    main.run(&format!("topic create {TOPIC} -p 1"));
    produce(&main, TOPIC, 0..1_000);
    let _mirror = start_mirror(&main, &copy);
    lose_first_records(&copy).await;

    assert!(!await_verdict(&copy, "mirror status", 4, LOST).await.contains("caught up"));
    let from = format!("--from {}", main.kafka_addresses());
    await_verdict(&copy, &format!("mirror verify {from}"), 4, LOST).await;
    let refusal = copy.fail(&format!("mirror promote {TOPIC} {from}"));
    assert!(refusal.contains(LOST), "{refusal}");

    main.run(&format!("topic delete-records {TOPIC} --partition 0 --before 400"));
    await_verdict(&copy, "mirror status", 4, "offsets 400 to 999").await;
    let promoted = copy.run(&format!("mirror promote {TOPIC} --force"));
    assert!(promoted.contains("offsets 400 to 999"), "{promoted}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_with_a_corrupt_bucket_is_promoted_only_by_force() {
    const DAMAGE: &str = "missing or corrupt";
    let bucket = tempfile::tempdir().unwrap();
    let copy = cluster_with(&format!("url = 'file://{}'", bucket.path().display())).begin().await;
    let main = single_node().await;
    main.run(&format!("topic create {TOPIC} -p 1"));
    produce(&main, TOPIC, 0..1_000);
    let _mirror = start_mirror(&main, &copy);
    await_verdict(&copy, "mirror status", 0, "caught up").await;
    let tier = format!("topic alter {TOPIC} --set remote.storage.enable=true");
    await_verdict(&copy, &tier, 0, "").await;
    await_offload(&copy, TOPIC).await;
    parts(bucket.path()).await.iter().for_each(|part| std::fs::remove_file(part).unwrap());

    await_verdict(&copy, "cluster verify --offloaded", 4, "CORRUPT").await;
    await_verdict(&copy, "mirror status", 4, DAMAGE).await;
    let refusal = copy.fail(&format!("mirror promote {TOPIC} --from {}", main.kafka_addresses()));
    assert!(refusal.contains(DAMAGE), "{refusal}");
    copy.run(&format!("mirror promote {TOPIC} --force"));
    let repair = format!("cluster bucket repair {TOPIC} --accept-loss");
    await_verdict(&copy, &repair, 0, "are LOST").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_whose_offsets_the_mirror_may_no_longer_import_is_not_ready() {
    let main = single_node().await;
    let copy = SecuredCluster::start(&[("WAYMARK_CLUSTER_SHARDS_PER_NODE", "1")]).await;
    main.run(&format!("topic create {TOPIC} -p 1"));
    produce(&main, TOPIC, 0..100);
    main.run(&format!("consume {TOPIC} --group billing -n 10"));
    copy.add_user("mirror");
    copy.run(&format!("acl allow mirror all --topic {TOPIC}"));
    copy.run("acl allow mirror read --group billing");
    let (address, sasl) = (copy.address(1, SecuredPort::Grpc), copy.librdkafka_sasl("PLAIN"));
    let login = format!("sasl.username=mirror\nsasl.password={PASSWORD}\n");
    let own = copy.file(&format!("bootstrap.servers={address}\n{sasl}{login}"));
    let (own, admin) = (own.display().to_string(), copy.admin_file("profile.properties"));
    let run = format!("mirror run --from {} --profile {own}", main.kafka_addresses());
    let _mirror = Running::start_at(&address, &run);
    let await_status = async |profile: &str, code, text: &str| {
        eventually(&format!("the status shows {text:?}"), async || {
            let mut status = Command::new(Program::Current.path());
            let ran = status.args(["mirror", "status", "--profile", profile]).output().unwrap();
            let printed = String::from_utf8_lossy(&ran.stdout).into_owned();
            (ran.status.code() == Some(code) && printed.contains(text))
                .then_some(printed)
                .ok_or(ran)
        })
        .await
    };
    await_status(&admin, 0, "ready to move").await;

    copy.run("acl remove mirror read --group billing");
    main.run(&format!("consume {TOPIC} --group billing -n 80"));
    let status = await_status(&admin, 4, "The mirror's user needs read permission").await;
    assert!(!status.contains("ready to move"), "{status}");
    let status = await_status(&own, 4, "a group that you lack permission to describe").await;
    assert!(!status.contains("billing"), "{status}");

    copy.run("acl allow mirror read --group billing");
    await_status(&admin, 0, "ready to move").await;
}
