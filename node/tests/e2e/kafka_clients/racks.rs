//! Tests consumers with `client.rack` against a follower in their rack that fails or is drained.

use std::process::Command;

use tempfile::NamedTempFile;
use tokio::time::Instant;

use super::installed;
use super::libraries::{FRANZ_GO, JAVA, KAFKA_JS, LIBRDKAFKA, Library};
use super::member::{ConsumerProcess, Read};
use super::requests::leader;
use crate::cluster::{Cluster, Program, TOPIC, described, eventually};
use crate::delivery_log::Ledger;
use crate::metrics::scrape;

const ALL_FOUR: [Library; 4] = [JAVA, LIBRDKAFKA, FRANZ_GO, KAFKA_JS];
const PER_ROUND: u32 = 5;
/// On a busy machine, each needless election or late lease keeps consumers at the leader for 30 s.
pub(super) const PATIENT: &str = "[consensus]\nelection_min = '2 s'\nelection_max = '3 s'\n";

/// Starts our consumer and those of the libraries in a rack, each in a group of its own.
fn consumers(
    cluster: &Cluster,
    libraries: &[Library],
    rack: &str,
    file: &NamedTempFile,
) -> Vec<(ConsumerProcess, Read)> {
    let setting = &format!("client.rack={rack}");
    std::fs::write(file, setting).unwrap();
    let mut own = Command::new(Program::Current.path());
    own.args(["consume", TOPIC, "--group", "own", "--output", "json", "-X", setting]);
    own.env("WAYMARK_BOOTSTRAP", cluster.addresses().join(","));
    let others = installed(libraries).into_iter().map(|program| {
        let name = program.package;
        let program = program.with("CLIENT_SETTINGS", file.path()).with("CLIENT_RACK", rack);
        (name, program.command(["consume", &cluster.kafka_addresses(), TOPIC, name]))
    });
    let start = |(name, command)| {
        let read = Read::default();
        (ConsumerProcess::start(name, command, &read), read)
    };
    others.chain([("waymark", own)]).map(start).collect()
}

/// Returns the number of records that a node has given to readers.
async fn served_by(cluster: &Cluster, node: u32) -> f64 {
    let series = format!("waymark_fetch_records_total{{topic=\"{TOPIC}\"}}");
    scrape(&cluster.metrics_address(node)).await.get(&series).copied().unwrap_or(0.0)
}

/// Applies the faults to the follower, one after the other.
async fn consumers_go_on_after(libraries: &[Library], faults: &[fn(&mut Cluster, u32)]) {
    let (mut cluster, client) = Cluster::start_in_racks(PATIENT).await.with_topic(1).await;
    described(&client, |partition| partition.in_sync.len() == 3).await;
    let leader = leader(&client, TOPIC).await;
    let (follower, file) = (leader % 3 + 1, NamedTempFile::new().unwrap());
    let consumers = consumers(&cluster, libraries, &format!("rack-{follower}"), &file);
    let (producer, ledger, mut sent) = (Ledger::producer(&client).await, Ledger::default(), 0);
    let mut all_read_more = async || {
        ledger.send(&producer, sent..sent + PER_ROUND).await;
        sent += PER_ROUND;
        for (_, read) in &consumers {
            read.reaches(usize::try_from(sent).unwrap()).await;
        }
    };
    let all = f64::from(PER_ROUND * u32::try_from(consumers.len()).unwrap());
    eventually("the follower serves every consumer, and the leader none", async || {
        let before = (served_by(&cluster, leader).await, served_by(&cluster, follower).await);
        all_read_more().await;
        let far = served_by(&cluster, leader).await - before.0;
        let near = served_by(&cluster, follower).await - before.1;
        if far < 1.0 && near >= all { Ok(()) } else { Err((far, near)) }
    })
    .await;
    for fault in faults {
        fault(&mut cluster, follower);
        let began = Instant::now();
        all_read_more().await;
        measured!("all consumers have read on {:?} after the fault", began.elapsed());
    }
    for (_, read) in &consumers {
        // A member whose coordinator has failed may return to its last commit, but no further.
        assert!(!read.repeated().contains(&(0, 0)), "a consumer began anew");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn consumers_read_from_the_follower_in_their_rack_until_it_dies() {
    consumers_go_on_after(&[JAVA, LIBRDKAFKA], &[Cluster::kill]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn consumers_read_from_the_follower_in_their_rack_until_it_is_cut_off() {
    consumers_go_on_after(&ALL_FOUR, &[|cluster, node| cluster.wires().cut_off(node)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn consumers_leave_a_drained_follower_and_then_a_drained_leader() {
    let drain_follower = |cluster: &mut Cluster, follower: u32| {
        cluster.run(&format!("cluster drain {follower} --wait 1m"));
    };
    // KafkaJS keeps to the leader as to any replica that it was sent to.
    let drain_leader = |cluster: &mut Cluster, follower: u32| {
        cluster.run(&format!("cluster undrain {follower}"));
        cluster.run(&format!("cluster drain {} --wait 1m", (follower + 1) % 3 + 1));
    };
    consumers_go_on_after(&ALL_FOUR, &[drain_follower, drain_leader]).await;
}
