//! Programs copy a topic in transactions while they and the nodes are killed.
//!
//! Each program takes `copy ADDRESS FROM TO NAME`. It writes each committed record of `FROM` to
//! `TO`, as a member of the group `TO` with the transactional id `NAME`. After an error it may
//! simply end.

pub(crate) mod growth;
mod setbacks;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use waymark_client::{AtomicWriter, ErrorClass, ProducerRecord};

use super::libraries::{
    AIOKAFKA, ClientProgram, EXACTLY_ONCE_STREAMS, FRANZ_GO, JAVA, JAVA_3, KAFKA_JS, KAFKA_PYTHON,
    LIBRDKAFKA, SARAMA,
};
use super::member::{ConsumerProcess, Read};
use crate::cluster::{Cluster, PATIENCE, TOPIC, assert_replicas_identical};
use crate::transactions::write_and_abort;

const TICK: Duration = Duration::from_millis(500);
const PER_TICK: u32 = 3;

/// The workers of one program. A supervisor restarts those that end.
struct CopyJob {
    program: ClientProgram,
    to: String,
    workers: Vec<Option<ConsumerProcess>>,
    restarts: usize,
}

impl CopyJob {
    fn supervise(&mut self, address: &str, folder: &Path) {
        for (number, worker) in self.workers.iter_mut().enumerate() {
            self.restarts += usize::from(worker.take_if(ConsumerProcess::has_ended).is_some());
            worker.get_or_insert_with(|| {
                let mut command = self.program.command([
                    "copy",
                    address,
                    TOPIC,
                    &self.to,
                    &format!("{}-{number}", self.to),
                ]);
                command.env("JDK_JAVA_OPTIONS", format!("-Djava.io.tmpdir={}", folder.display()));
                ConsumerProcess::start(self.program.package, command, &Read::default())
            });
        }
    }
}

struct CopyRun {
    cluster: Cluster,
    writer: AtomicWriter,
    copies: Vec<CopyJob>,
    folder: tempfile::TempDir,
    next_input: u32,
    /// Why writes of inputs have failed.
    failures: Vec<String>,
}

impl CopyRun {
    /// Creates a topic of so many partitions for each program. Starts no worker yet.
    async fn new(cluster: Cluster, programs: Vec<(ClientProgram, usize)>, partitions: u32) -> Self {
        let copy = |(number, (program, workers)): (usize, (ClientProgram, usize))| {
            let to = format!("copy-{number}");
            cluster.run(&format!("topic create {to} --partitions {partitions}"));
            CopyJob { program, to, workers: (0..workers).map(|_| None).collect(), restarts: 0 }
        };
        let copies = programs.into_iter().enumerate().map(copy).collect();
        let writer = cluster.client().await.atomic_writer("inputs").await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        Self { cluster, writer, copies, folder, next_input: 0, failures: Vec::new() }
    }

    /// Counts the committed records of a topic by their value.
    fn values(&self, topic: &str) -> BTreeMap<String, u32> {
        let mut counts = BTreeMap::new();
        for value in self.cluster.run(&format!("consume {topic} -e")).lines() {
            *counts.entry(value.to_owned()).or_default() += 1;
        }
        counts
    }

    async fn add_inputs(&mut self) {
        let numbers = self.next_input..self.next_input + PER_TICK;
        self.next_input = numbers.end;
        let records =
            numbers.map(|it| ProducerRecord::new(TOPIC).key(it.to_string()).value(it.to_string()));
        if let Err(error) = self.writer.write().records(records).commit().await {
            assert!(
                matches!(error.class(), ErrorClass::Retryable | ErrorClass::Ambiguous),
                "{error}"
            );
            self.failures.push(error.to_string());
        }
    }

    /// Waits until each copy has every input so far. Meanwhile more of them may arrive.
    async fn catch_up(&mut self, is_busy: bool) {
        let (inputs, deadline) = (self.values(TOPIC), Instant::now() + 3 * PATIENCE);
        for copy in 0..self.copies.len() {
            loop {
                let address = self.cluster.kafka_addresses();
                self.copies.iter_mut().for_each(|it| it.supervise(&address, self.folder.path()));
                let (outputs, name) =
                    (self.values(&self.copies[copy].to), self.copies[copy].program.package);
                let mut wrong = outputs
                    .iter()
                    .filter(|(value, times)| **times > 1 || value.parse::<u32>().is_err());
                assert_eq!(
                    wrong.next(),
                    None,
                    "{name} has repeated an input, or copied an aborted one"
                );
                if inputs.keys().all(|value| outputs.contains_key(value)) {
                    assert!(is_busy || outputs == inputs, "{name} has outputs without inputs");
                    break;
                }
                assert!(
                    Instant::now() < deadline,
                    "{name} has copied {} of {}",
                    outputs.len(),
                    inputs.len()
                );
                // A slow program must be able to catch up.
                if is_busy && self.next_input < u32::try_from(inputs.len()).unwrap() + 30 {
                    self.add_inputs().await;
                }
                sleep(TICK).await;
            }
        }
    }
}

/// Runs each program with so many workers.
pub(crate) async fn copies_exactly_once(programs: Vec<(ClientProgram, usize)>) {
    let (cluster, client) = Cluster::start_for_kafka("").await.with_topic(2).await;
    let mut run = CopyRun::new(cluster, programs, 3).await;
    run.add_inputs().await;
    for (round, node) in [1, 2].into_iter().enumerate() {
        write_and_abort(&run.cluster, &client, "aborted").await;
        run.add_inputs().await;
        run.catch_up(true).await;
        // The programs are now in the middle of their transactions.
        for _ in 0..3 {
            run.add_inputs().await;
        }
        run.cluster.kill(node);
        for CopyJob { workers, .. } in &mut run.copies {
            let victim = round % workers.len();
            workers[victim].take().unwrap().die().await;
        }
        run.add_inputs().await;
        run.cluster.boot(node);
        run.cluster.ready().await;
    }
    run.catch_up(true).await;
    run.catch_up(false).await;
    assert_replicas_identical(&client).await;
}

fn with_workers(
    programs: Vec<ClientProgram>,
    workers: usize,
) -> impl Iterator<Item = (ClientProgram, usize)> {
    programs.into_iter().map(move |program| (program, workers))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn a_loop_on_any_library_copies_each_input_once_although_workers_and_nodes_die() {
    let fenced_by_their_group = with_workers(super::installed(&[JAVA, LIBRDKAFKA, FRANZ_GO]), 2);
    // Most of these name no member with their offsets, so only their transactional id fences them.
    let alone = with_workers(
        super::installed(&[JAVA_3, AIOKAFKA, KAFKA_PYTHON, SARAMA, KAFKA_JS, EXACTLY_ONCE_STREAMS]),
        1,
    );
    copies_exactly_once(fenced_by_their_group.chain(alone).collect()).await;
}
