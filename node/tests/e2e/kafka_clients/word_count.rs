//! Tests stream processors that keep their state in a compacted changelog.
//!
//! Each program takes `ADDRESS FROM TO FOLDER`. Key and value of a record in `FROM` are one word.
//! For each, it writes the word and its count so far to `TO`. It leaves its group at SIGTERM.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use super::libraries::{ClientProgram, STREAMS};
use super::member::{ConsumerProcess, Read};
use super::requests::leader;
use crate::cluster::{Cluster, TOPIC, eventually};
use crate::compacted_topic::{FREQUENT_PASSES, compact};

const COUNTS: &str = "counts";
pub(crate) const STREAMS_CHANGELOG: &str = "word-count-counts-changelog";
/// In each round, the first word comes once, the second twice, and so on.
const WORDS: usize = 20;

/// Writes one more round of words, and waits for their counts.
async fn count_round(cluster: &Cluster, round: usize) {
    let word = |number: usize| format!("word{number}");
    let lines = (1..=WORDS).map(|number| format!("{0}:{0}\n", word(number)).repeat(number));
    cluster.run_with(&format!("produce {TOPIC} --key-separator :"), &lines.collect::<String>());
    let expected: BTreeMap<_, _> =
        (1..=WORDS).map(|number| (word(number), (round * number).to_string())).collect();
    eventually(&format!("the counts are those of round {round}"), async || {
        let newest: BTreeMap<_, _> = counts(cluster).into_iter().collect();
        if newest == expected { Ok(()) } else { Err(newest) }
    })
    .await;
}

/// Returns each word and count that the program has written, in order.
fn counts(cluster: &Cluster) -> Vec<(String, String)> {
    let written = cluster.run(&format!("consume {COUNTS} -e -f %k:%v\\n"));
    let pairs = written.lines().map(|line| line.split_once(':').unwrap());
    pairs.map(|(word, count)| (word.to_owned(), count.to_owned())).collect()
}

/// Counts while the changelog's leader dies, and goes on without the local state. Words are
/// written once the program has logged `ready`.
pub(crate) async fn restores_its_counts(
    name: &str,
    program: impl Fn() -> Command,
    ready: &str,
    changelog: &str,
) {
    let cluster = Cluster::start_for_kafka(FREQUENT_PASSES).await;
    restores_on(cluster, name, program, ready, changelog, async |_| {}).await;
}

/// As [`restores_its_counts`], on this cluster. `between_runs` precedes the changelog's compaction.
async fn restores_on(
    cluster: Cluster,
    name: &str,
    program: impl Fn() -> Command,
    ready: &str,
    changelog: &str,
    between_runs: impl AsyncFnOnce(&Cluster),
) {
    let (mut cluster, client) = cluster.with_topic(2).await;
    cluster.run(&format!("topic create {COUNTS} --partitions 1"));
    let address = cluster.kafka_addresses();
    let start = async |state: &Path| {
        let mut command = program();
        command.args([&address, TOPIC, COUNTS]).arg(state);
        let process = ConsumerProcess::start(name, command, &Read::default());
        process.logs(ready).await;
        process
    };
    let state = tempfile::tempdir().unwrap();
    let first = start(state.path()).await;
    count_round(&cluster, 1).await;
    cluster.kill(leader(&client, changelog).await);
    count_round(&cluster, 2).await;
    let _notes = first.leave().await;
    between_runs(&cluster).await;
    compact(&cluster, changelog).await;

    std::fs::remove_dir_all(&state).unwrap();
    std::fs::create_dir(&state).unwrap();
    let _second = start(state.path()).await;
    count_round(&cluster, 3).await;
    // A program that read all its input again would also arrive at the right counts.
    let beginnings = counts(&cluster).into_iter().filter(|(_, count)| count == "1");
    assert_eq!(beginnings.count(), WORDS, "{name} began anew");
}

/// Runs [`restores_on`] with Kafka Streams.
pub(crate) async fn streams_restores_on(
    streams: &ClientProgram,
    cluster: Cluster,
    between_runs: impl AsyncFnOnce(&Cluster),
) {
    let folder = tempfile::tempdir().unwrap();
    let source = folder.path().join("WordCount.java");
    std::fs::write(&source, include_str!("WordCount.java")).unwrap();
    let (program, ready) = (|| streams.command_instead(&source), "REBALANCING to RUNNING");
    restores_on(cluster, streams.package, program, ready, STREAMS_CHANGELOG, between_runs).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn streams_restores_its_counts_from_a_compacted_changelog() {
    let Some(streams) = ClientProgram::install(STREAMS) else { return };
    let cluster = Cluster::start_for_kafka(FREQUENT_PASSES).await;
    streams_restores_on(&streams, cluster, async |_| {}).await;
}
