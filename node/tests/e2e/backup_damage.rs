//! What backups and restores say and keep once objects are damaged, with one real node.

use serde_json::json;

use crate::bucket_backup::{BACKUP, add_bucket};
use crate::cluster::eventually;
use crate::cluster_backup::machines::Machines;
use crate::cluster_backup::wait_for;
use crate::metrics::get;
use crate::resources::free_ports;

const RESTORE: &str =
    "waymark cluster restore --config node-1.toml --name again --bucket $(cat id)";
const SEGMENTS: &str = "bucket/*/backups/nightly/segments";

async fn start_with_topic(machines: &mut Machines) {
    add_bucket(machines);
    machines.start();
    wait_for(machines, "waymark topic create orders -p 1 -c remote.storage.enable=true").await;
    machines.run("ls bucket > id");
}

/// Appends 100 records in one batch, which fills a chunk. Each value is its offset.
fn produce(machines: &Machines, first: u32) {
    let values = format!("seq -f %050.0f {first} {}", first + 99);
    machines.run(&format!("{values} | waymark produce orders -z none -X linger.ms=5000"));
}

async fn offload(machines: &Machines, end: u32) {
    machines.run("waymark topic alter orders --set local.retention.ms=1");
    let describe = "waymark topic describe orders --output json";
    wait_for(machines, &format!("{describe} | grep '\"local_start\":{end}'")).await;
    machines.run("waymark topic alter orders --set local.retention.ms=3600000");
}

/// Changes one byte of the offloaded record at an offset.
fn damage(machines: &Machines, offset: u32) {
    machines
        .run(&format!("LC_ALL=C sed -i s/{offset:050}/x{offset:049}/ bucket/*/topics/*/*/part-*"));
}

fn assert_offsets(machines: &Machines, listing: &str) {
    let read = r"timeout 60 waymark consume orders --from beginning -e -f '%o\n'";
    machines.run(&format!("{read} | diff - <({listing})"));
}

#[tokio::test]
async fn a_backup_keeps_the_last_copy_of_records_whose_object_is_damaged() {
    let mut machines = Machines::new(1);
    start_with_topic(&mut machines).await;
    produce(&machines, 0);
    offload(&machines, 100).await;
    produce(&machines, 100);
    machines.run(&format!("{BACKUP} nightly"));
    offload(&machines, 200).await;
    damage(&machines, 150);
    for option in ["", "--accept-loss"] {
        machines.expect(&format!("{BACKUP} nightly {option}"), 2, "may have the last copy");
    }
    machines.run(&format!("{BACKUP} other --accept-loss"));
    machines.expect("waymark cluster verify --offloaded", 4, "CORRUPT");
    machines.expect(&format!("{BACKUP} first"), 2, "--accept-loss");
    machines.run("waymark cluster bucket repair orders --accept-loss");
    machines.expect(&format!("{BACKUP} nightly"), 2, "a repair has accepted their loss");
    machines.run(&format!("{BACKUP} first; {BACKUP} first"));

    machines.replace(1);
    add_bucket(&machines);
    machines.expect(&format!("{RESTORE}/other --dry-run"), 2, "part-0 is corrupt");
    machines.expect(&format!("{RESTORE}/other; rm -r data-1"), 0, "records were not read");
    machines.run(&format!("{RESTORE}/nightly"));
    machines.start();
    assert_offsets(&machines, "seq 0 199");
}

#[tokio::test]
async fn a_restore_that_accepts_loss_leaves_gaps_in_a_healthy_cluster() {
    let mut machines = Machines::new(1);
    start_with_topic(&mut machines).await;
    [0, 100, 200].into_iter().for_each(|first| produce(&machines, first));
    offload(&machines, 300).await;
    produce(&machines, 300);
    machines.run(&format!("{BACKUP} nightly; echo 400 | waymark produce orders; {BACKUP} nightly"));
    machines.replace(2);
    add_bucket(&machines);
    damage(&machines, 150);
    machines.run(&format!("rm {SEGMENTS}/*/*/*.log/[1-9]*"));

    machines.expect(&format!("{RESTORE}/nightly"), 2, "--accept-loss");
    let restore = format!("{RESTORE}/nightly --accept-loss");
    let printed = machines.expect(&restore, 0, "deleted keys may reappear");
    for gap in ["100 to 199", "400 to 400"] {
        assert!(printed.contains(&format!("Lost: offsets {gap}\n")), "{printed}");
    }
    machines.run(&restore.replace("node-1", "node-2"));
    machines.run(&format!("rm -r ./bucket/$(cat id); ! grep -r {:050} bucket", 151));
    machines.start();
    assert_offsets(&machines, "seq 0 99; seq 200 399");
    produce(&machines, 401);
    wait_for(&machines, "waymark cluster verify").await;
    offload(&machines, 501).await;
    assert_offsets(&machines, "seq 0 99; seq 200 399; seq 401 500");
    machines.run(&format!("{BACKUP} nightly; ls bucket > id; {RESTORE}/nightly --dry-run"));
}

#[tokio::test]
async fn a_bundle_with_the_gaps_of_a_restore_loses_nothing_with_its_list() {
    let mut machines = Machines::new(1);
    start_with_topic(&mut machines).await;
    (0..500).step_by(100).for_each(|first| produce(&machines, first));
    offload(&machines, 500).await;
    machines.run(&format!("{BACKUP} nightly"));
    machines.replace(1);
    add_bucket(&machines);
    [150, 350].into_iter().for_each(|offset| damage(&machines, offset));
    machines.run(&format!("{RESTORE}/nightly --accept-loss; rm -r ./bucket/$(cat id)"));
    machines.run("rm bucket/*/topics/*/*/list");
    machines.start();
    wait_for(&machines, "waymark cluster bucket repair orders --accept-loss").await;
    assert_offsets(&machines, "seq 0 99; seq 200 299; seq 400 499");
}

#[tokio::test]
async fn a_backup_without_its_segments_is_not_restorable_in_the_command_or_the_metric() {
    let mut machines = Machines::new(1);
    let [metrics] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    machines.run(&format!("sed -i \"s/'off'/'{metrics}'/\" node-1.toml"));
    start_with_topic(&mut machines).await;
    produce(&machines, 0);
    let until_series = async |family: &str, value: i64| {
        let series = format!("waymark_backup_{family}{{backup=\"nightly\"}} {value}\n");
        let has_series = async || get(&metrics, "/metrics").await.1.contains(&series);
        eventually(&series, async || has_series().await.then_some(()).ok_or("not yet")).await;
    };
    for loss in [format!("truncate -s 0 {SEGMENTS}/*/*/*/*"), format!("rm -r {SEGMENTS}")] {
        let time_ms = machines.json(&format!("{BACKUP} nightly"))["time_ms"].as_i64().unwrap();
        let listed = machines.json("waymark cluster bucket")["backups"][0].clone();
        assert!(listed["restorable"] == true && listed["time_ms"] == time_ms, "{listed}");
        until_series("timestamp_seconds", time_ms / 1000).await;
        until_series("restorable", 1).await;
        machines.run(&format!("{loss}; waymark cluster bucket | grep -E 'nightly +no '"));
        until_series("restorable", 0).await;
    }
}

#[test]
fn a_restore_names_the_holder_of_a_role_that_returns() {
    let mut machines = Machines::new(1);
    machines.secure();
    machines.start();
    machines.run("waymark role add payments ann; waymark cluster backup monday");
    machines.run("waymark role remove payments ann");
    let restore = "waymark cluster restore monday --dry-run --config node-1.toml";
    machines.expect(restore, 0, "Role:payments, assigned to User:ann");
    assert_eq!(machines.json(restore)["roles"], json!({ "Role:payments": ["User:ann"] }));
}
