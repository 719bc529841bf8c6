//! Share groups with Java's `KafkaShareConsumer` and with Kafka's scripts.

use std::path::Path;

use super::libraries::{ClientProgram, JAVA, SCRIPTS};
use super::tools::{printed, share_classes};
use crate::cluster::{Cluster, Program};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn javas_share_consumer_and_kafkas_scripts_work_with_share_groups() {
    let [Some(java), Some(scripts)] = [JAVA, SCRIPTS].map(ClientProgram::install) else { return };
    // The program expects exact deliveries, which a change of leaders would repeat.
    let cluster = Cluster::of_size(1, Program::Current, "").for_kafka().begin().await;
    let address = cluster.kafka_addresses();
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("Shares.java");
    std::fs::write(&program, include_str!("Shares.java")).unwrap();
    printed(java.command_instead(&program).arg(&address), "");
    scripts_work(&scripts, &address, folder.path());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn only_the_jobs_that_kill_javas_workers_become_letters() {
    let Some(java) = ClientProgram::install(JAVA) else { return };
    let cluster = Cluster::start_for_kafka("").await;
    let folder = tempfile::tempdir().unwrap();
    let program = folder.path().join("Shares.java");
    std::fs::write(&program, include_str!("Shares.java")).unwrap();
    printed(java.command_instead(&program).arg(cluster.kafka_addresses()).arg("poison"), "");
}

/// Reads the five records that the program has left in the topic `modes`.
fn scripts_work(scripts: &ClientProgram, address: &str, folder: &Path) {
    let shared = share_classes(scripts, &["--bootstrap-server", address], &folder.join("classes"));
    let prints = |class: &str, words: &str, expected: &str| {
        let class = format!("org.apache.kafka.tools.{class}");
        let mut command = scripts.command([&shared, &class, "--bootstrap-server", address]);
        let output = printed(command.args(words.split(' ')), "");
        let output = Vec::from_iter(output.split_whitespace()).join(" ");
        assert!(regex::Regex::new(expected).unwrap().is_match(&output), "{words}: {output}");
    };
    let earliest = "share.auto.offset.reset=earliest";
    prints("ConfigCommand", &format!("--group tools --alter --add-config {earliest}"), "Completed");
    prints("ConfigCommand", "--entity-type groups --describe", &format!("tools are: {earliest}"));
    let consumer = "consumer.ConsoleShareConsumer";
    let read = "--group tools --topic modes --timeout-ms 120000 --max-messages";
    prints(consumer, &format!("{read} 5"), "^a b c d e$");
    let groups = |words, expected| prints("consumer.group.ShareGroupCommand", words, expected);
    groups("--list --state", "tools Empty");
    groups("--group tools --describe", "tools modes 0 5 0$");
    groups("--group tools --topic modes --reset-offsets --to-earliest --execute", "modes 0 0$");
    prints(consumer, &format!("{read} 1"), "^a$");
    groups("--group tools --topic modes --delete-offsets", "modes Successful");
    groups("--group tools --delete", "was successful");
    prints("MetadataQuorumCommand", "describe --status", "LeaderId: 1 .* MaxFollowerLag: 0 ");
}
