//! Upgrades from a released program and back to it, on real disks and under load.
//! `tests/upgrade.sh` builds that program and runs them.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::Command;
use tokio::time::{sleep, timeout};
use waymark_client::{
    Client, ConfigChange, Consumer, ConsumerConfig, DeleteRecordsBefore, GroupReset, NewTopic,
    OffsetReset, ProducerRecord, ResetTo,
};

use crate::cluster::{
    Cluster, PATIENCE, POLL_INTERVAL, Program, TOPIC, assert_replicas_identical, eventually,
};
use crate::compacted_topic::{CompactedTopic, lines_of};
use crate::delivery_log::Ledger;
use crate::offsets_table::{assert_committed, commit};
use crate::resources::only_development_cluster;
use crate::restarts::free_base_port;
use crate::running::Running;

const RECORDS: u32 = 400_000;
/// Low thresholds, so that replicas checkpoint during the test, each at a different entry.
const SETTINGS: &str = "[consensus]\ncheckpoint_bytes = \"1 MiB\"\ncheckpoint_interval = \"3s\"\n";

/// The release that already has every feature of this build. An upgrade from it has nothing to
/// finish. Set this to `None` when you add a feature.
const RELEASE_WITH_ALL_FEATURES: Option<&str> = None;

fn release_has_all_features() -> bool {
    let output = std::process::Command::new(Program::Released.path()).arg("--version").output();
    let version = String::from_utf8(output.unwrap().stdout).unwrap();
    version.split_whitespace().nth(1) == RELEASE_WITH_ALL_FEATURES
}

/// Background admin load: every kind of operation on topics, settings, groups and offsets.
#[derive(Default)]
struct Administration {
    rounds: AtomicU32,
    ends: AtomicBool,
}

impl Administration {
    /// Runs the load. Requests may fail during restarts; only the effects of written entries
    /// matter.
    async fn run(&self, client: &Client) {
        let admin = client.admin();
        while !self.ends.load(Ordering::Relaxed) {
            let round = self.rounds.load(Ordering::Relaxed);
            let topic = format!("of-round-{round}");
            let new = NewTopic::new(&topic).partitions(2).replication_factor(3);
            let _ = admin.create_topic(new.config("retention.ms", "60000")).await;
            // Only the present program knows the second key, and must not store it yet.
            for key in ["retention.bytes", "flush.ms"] {
                let change = ConfigChange::Set(key.to_owned(), "1000000".to_owned());
                let _ = admin.alter_configs(&topic, [change], None).await;
            }
            let _ = send_some(client, &topic).await;
            let group = format!("group-{}", round % 3);
            let _ = read_some(client, &group, &topic).await;
            let _ = admin.reset_group_offsets(&group, &GroupReset::all(ResetTo::Earliest)).await;
            let _ =
                admin.delete_records([((topic.as_str(), 0), DeleteRecordsBefore::Offset(3))]).await;
            if round.is_multiple_of(2) {
                let _ = admin.delete_topics([topic]).await;
            }
            self.rounds.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Waits for `rounds` more rounds.
    async fn wait_for_rounds(&self, rounds: u32) {
        let end = self.rounds.load(Ordering::Relaxed) + rounds;
        while self.rounds.load(Ordering::Relaxed) < end {
            sleep(POLL_INTERVAL).await;
        }
    }

    fn end(&self) {
        self.ends.store(true, Ordering::Relaxed);
    }
}

async fn send_some(client: &Client, topic: &str) -> waymark_client::Result<()> {
    let producer = Ledger::producer(client).await;
    for number in 0..20 {
        let record = ProducerRecord::new(topic).key(number.to_string()).value("something");
        drop(producer.send(record).await?);
    }
    producer.flush().await
}

async fn read_some(client: &Client, group: &str, topic: &str) -> waymark_client::Result<()> {
    let config = ConsumerConfig::default().group_id(group).auto_offset_reset(OffsetReset::Earliest);
    let consumer: Consumer = client.consumer(config)?;
    consumer.subscribe([topic]).await?;
    for _ in 0..5 {
        consumer.poll(Duration::from_millis(100)).await?;
    }
    consumer.close(Duration::from_secs(5)).await
}

/// Asserts that all replicas have the same records, and the same topics, groups and offsets at a
/// common entry.
async fn assert_identical(client: &Client) {
    assert_replicas_identical(client).await;
    eventually("every replica answers", async || {
        let verdicts = client.admin().verify_state().await.unwrap();
        assert!(verdicts.len() > 1, "{verdicts:?}");
        let differ = verdicts.iter().find(|verdict| {
            let mut digests: Vec<_> =
                verdict.replicas.iter().map(|replica| &replica.digest).collect();
            digests.retain(|digest| !digest.is_empty());
            digests.windows(2).any(|pair| pair[0] != pair[1])
        });
        assert!(differ.is_none(), "{differ:?}");
        if verdicts.iter().all(|verdict| verdict.identical) { Ok(()) } else { Err(verdicts) }
    })
    .await;
}

/// Restarts one node after the other with another program, while records flow.
pub(crate) async fn replace_each(cluster: &mut Cluster, program: Program) {
    for node in cluster.nodes() {
        cluster.stop(node).await;
        cluster.install(node, program);
        cluster.boot(node);
        cluster.ready().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released program: tests/upgrade.sh"]
async fn nodes_are_upgraded_one_by_one_and_may_go_back_until_the_upgrade_is_finished() {
    let cluster = Cluster::start_with(Program::Released, SETTINGS).await;
    let (mut cluster, client) = cluster.with_topic(6).await;
    let (ledger, producer) = Ledger::with_producer(&client).await;
    let administration = Administration::default();
    let replacing = async {
        for program in [Program::Current, Program::Released, Program::Current] {
            administration.wait_for_rounds(2).await;
            replace_each(&mut cluster, program).await;
        }
        administration.end();
    };
    tokio::join!(ledger.send(&producer, 0..RECORDS), replacing, administration.run(&client));
    ledger.judge(&client, RECORDS).await;
    assert_identical(&client).await;
    finish(&mut cluster, &client).await;
    ledger.judge(&client, RECORDS).await;
    assert_identical(&client).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released program: tests/upgrade.sh"]
async fn thousands_of_groups_keep_their_offsets_and_their_history() {
    const GROUPS: i64 = 5_000;
    let cluster = Cluster::start_with(Program::Released, SETTINGS).await;
    let (mut cluster, client) = cluster.with_topic(4).await;
    let admin = client.admin();
    let history = async || {
        let mut history = admin.group_offset_history("group-77", &[], None).await.unwrap();
        // The offsets lie beyond the empty log, which a finished upgrade notes sooner or later.
        history.changes.iter_mut().for_each(|change| change.note.clear());
        history
    };
    for (round, program) in (0..).zip([Program::Current, Program::Released, Program::Current]) {
        commit(&admin, 0..GROUPS, round).await;
        let before = history().await;
        replace_each(&mut cluster, program).await;
        assert_committed(&admin, 0..GROUPS, round).await;
        assert_eq!(history().await, before);
        // The oldest releases cannot compare the state of their replicas.
        if matches!(program, Program::Current) {
            assert_identical(&client).await;
        }
    }
    let before = history().await;
    finish(&mut cluster, &client).await;
    commit(&admin, 100..GROUPS, 3).await;
    replace_each(&mut cluster, Program::Current).await;
    assert_committed(&admin, 0..100, 2).await;
    assert_committed(&admin, 100..GROUPS, 3).await;
    assert_eq!(history().await, before);
    assert_identical(&client).await;
}

/// Finishes the upgrade, after which no node can be downgraded.
async fn finish(cluster: &mut Cluster, client: &Client) {
    let health = client.admin().health().await.unwrap();
    let advises_finish = health.notes.iter().any(|(_, note)| note.contains("--finish"));
    let before = client.admin().describe_upgrade().await.unwrap();
    assert!(before.features.iter().all(|feature| feature.supported), "{before:?}");
    if release_has_all_features() {
        assert!(!advises_finish, "{health:?}");
        assert!(before.features.iter().all(|feature| feature.active), "{before:?}");
        return;
    }
    assert!(advises_finish, "{health:?}");
    assert!(before.features.iter().any(|feature| !feature.active), "{before:?}");
    let active = client.admin().finish_upgrade().await.unwrap();
    assert!(!active.is_empty());
    let after = client.admin().describe_upgrade().await.unwrap();
    assert!(after.nodes.iter().all(|node| node.needed_features == active), "{after:?}");
    cluster.stop(2).await;
    cluster.install(2, Program::Released);
    cluster.boot(2);
    let refusal = cluster.refusal(2).await;
    assert!(refusal.contains("a newer version wrote it"), "{refusal}");
    cluster.install(2, Program::Current);
    cluster.boot(2);
    cluster.ready().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released program: tests/upgrade.sh"]
async fn an_upgraded_cluster_that_is_even_moves_nothing() {
    let cluster = Cluster::start_with(Program::Released, SETTINGS).await;
    let (mut cluster, client) = cluster.with_topic(12).await;
    for partitions in [1, 2, 5, 7] {
        let topic = format!("of-{partitions}");
        client.admin().create_topic(NewTopic::new(&topic).partitions(partitions)).await.unwrap();
        send_some(&client, &topic).await.unwrap();
    }
    replace_each(&mut cluster, Program::Current).await;
    client.admin().finish_upgrade().await.unwrap();
    cluster.expect("cluster balance --wait 3m", 0, "The cluster is balanced");
    for log in cluster.nodes().map(|node| cluster.log(node)) {
        // Both programs have written to the log, each in its own words.
        assert!(!log.contains("began the move of a partition"), "{log}");
        assert!(!log.contains("began a move"), "{log}");
        assert!(!log.contains("started moving a partition"), "{log}");
        assert!(!log.contains("started a replica move"), "{log}");
    }
}

/// Each node stops at another entry, so that each replays another part of the log with the new
/// program.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released program: tests/upgrade.sh"]
async fn nodes_that_were_stopped_at_different_entries_are_alike_after_a_common_upgrade() {
    let cluster = Cluster::start_with(Program::Released, SETTINGS).await;
    let (mut cluster, client) = cluster.with_topic(6).await;
    let (ledger, producer) = Ledger::with_producer(&client).await;
    let administration = Administration::default();
    let stopping = async {
        administration.wait_for_rounds(2).await;
        cluster.kill(3);
        administration.wait_for_rounds(2).await;
        // The producer waits for a majority.
        cluster.stop(2).await;
        cluster.kill(1);
        for node in cluster.nodes() {
            cluster.install(node, Program::Current);
            cluster.boot(node);
        }
        cluster.ready().await;
        administration.end();
    };
    tokio::join!(ledger.send(&producer, 0..RECORDS), stopping, administration.run(&client));
    ledger.judge(&client, RECORDS).await;
    assert_identical(&client).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released program: tests/upgrade.sh"]
async fn a_development_cluster_of_a_release_names_the_command_that_finishes_its_upgrade() {
    let _turn = only_development_cluster();
    let (folder, port) = (tempfile::tempdir().unwrap(), free_base_port());
    let words = format!("dev --data {} --base-port {port}", folder.path().display());
    let mut first = Command::new(Program::Released.path());
    let mut first = first.args(words.split(' ')).kill_on_drop(true).spawn().unwrap();
    let health = Running::start_at(&format!("127.0.0.1:{port}"), "cluster health --wait 60s");
    assert!(health.wait().await.0.success());
    kill_process(Pid::from_raw(first.id().unwrap().cast_signed()).unwrap(), Signal::TERM).unwrap();
    first.wait().await.unwrap();
    let expected =
        if release_has_all_features() { "Ready" } else { "waymark cluster upgrade --finish" };
    Running::start_at("", &words).read_until(expected).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released program: tests/upgrade.sh"]
async fn the_client_of_a_release_reads_a_compacted_topic_from_any_offset() {
    let (cluster, topic) = CompactedTopic::start().await;
    for start in &topic.starts {
        let words = format!("consume {TOPIC} -p 0 --from offset:{start} -e --output json");
        let mut consume = Command::new(Program::Released.path());
        consume.args(words.split(' ')).env("WAYMARK_BOOTSTRAP", cluster.addresses().join(","));
        let ran = timeout(PATIENCE, consume.kill_on_drop(true).output()).await;
        let ran = ran.unwrap_or_else(|_| panic!("{words} does not end")).unwrap();
        assert!(ran.status.success(), "{words}: {}", String::from_utf8_lossy(&ran.stderr));
        let read = lines_of(&String::from_utf8(ran.stdout).unwrap());
        assert_eq!(read, topic.lines_from(*start), "{words}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released program: tests/upgrade.sh"]
async fn the_client_of_a_release_reads_committed_records_only() {
    let (cluster, client) = Cluster::start("").await.with_topic(1).await;
    let mut writer = client.atomic_writer("billing-1").await.unwrap();
    for value in ["a", "b"] {
        writer.write().records([ProducerRecord::new(TOPIC).value(value)]).commit().await.unwrap();
        crate::transactions::write_and_abort(&cluster, &client, "aborted").await;
    }
    let mut consume = Command::new(Program::Released.path());
    consume.args(["consume", TOPIC, "-e"]).env("WAYMARK_BOOTSTRAP", cluster.addresses().join(","));
    let ran = timeout(PATIENCE, consume.kill_on_drop(true).output()).await.unwrap().unwrap();
    assert_eq!(String::from_utf8_lossy(&ran.stdout), "a\nb\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a released program: tests/upgrade.sh"]
async fn one_node_and_three_nodes_of_a_release_grow_after_the_upgrade() {
    for size in [1, 3] {
        let mut cluster = Cluster::of_size(size, Program::Released, SETTINGS).begin().await;
        let client = cluster.client().await;
        client.admin().create_topic(NewTopic::new(TOPIC).partitions(6)).await.unwrap();
        let (ledger, producer) = Ledger::with_producer(&client).await;
        ledger.send(&producer, 0..10_000).await;
        assert!(cluster.run("cluster describe").contains("alive"));
        let version =
            Command::new(Program::Released.path()).arg("--version").output().await.unwrap();
        if [&b"waymark 0.1.0"[..], b"waymark 0.2.0"]
            .iter()
            .any(|old| version.stdout.starts_with(old))
        {
            assert!(cluster.fail("cluster drain 1").contains("upgrade every node"));
        }

        cluster.settings += "[cluster]\nsettle_time = '1 s'\n";
        replace_each(&mut cluster, Program::Current).await;
        cluster.run("cluster health --wait 1m");
        cluster.run("cluster upgrade --finish");
        for _ in size..4 {
            cluster.join(1);
        }
        cluster.ready().await;
        cluster.run(&format!("cluster replication {size} --to 3 --wait 2m"));
        cluster.run("cluster balance --wait 2m");
        // An idle client would know only the node that leaves.
        cluster.run("cluster drain 1 --wait 2m");
        ledger.send(&producer, 10_000..15_000).await;
        cluster.run("cluster remove 1 --wait 2m");
        cluster.stop(1).await;
        ledger.send(&producer, 15_000..20_000).await;
        ledger.judge(&client, 20_000).await;
        cluster.assert_settled();
    }
}
