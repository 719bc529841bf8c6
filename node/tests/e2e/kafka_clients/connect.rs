//! Tests Kafka Connect in distributed mode: two workers copy a file by way of a topic.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::libraries::{CONNECT, ClientProgram};
use super::member::{ConsumerProcess, Read};
use super::requests::coordinator;
use crate::cluster::{Cluster, TOPIC, eventually};
use crate::compacted_topic::{FREQUENT_PASSES, SHORT_LAG, has_gaps};
use crate::resources::free_ports;

const GROUP: &str = "workers";
const LINES_PER_ROUND: usize = 100;
/// Short intervals, so that offsets are stored and a dead worker is replaced within seconds.
const SETTINGS: &str = "
key.converter=org.apache.kafka.connect.storage.StringConverter
value.converter=org.apache.kafka.connect.storage.StringConverter
plugin.discovery=service_load
offset.storage.partitions=2
offset.flush.interval.ms=200
scheduled.rebalance.max.delay.ms=0
session.timeout.ms=6000
heartbeat.interval.ms=500
consumer.session.timeout.ms=6000
consumer.heartbeat.interval.ms=500
";

/// Starts a worker, and returns it with the address of its REST interface.
fn start_worker(connect: &ClientProgram, kafka: &str, folder: &Path) -> (String, ConsumerProcess) {
    let [port] = free_ports();
    let address = format!("127.0.0.1:{port}");
    let topics = ["config", "offset", "status"].map(|kind| {
        let own = [&format!("topic=connect-{kind}"), "replication.factor=-1", SHORT_LAG];
        own.map(|setting| format!("{kind}.storage.{setting}\n")).concat()
    });
    let own = format!("bootstrap.servers={kafka}\ngroup.id={GROUP}\nlisteners=http://{address}\n");
    let file = folder.join(format!("worker-{port}.properties"));
    fs::write(&file, own + &topics.concat() + SETTINGS).unwrap();
    let mut command = connect.command(["org.apache.kafka.connect.cli.ConnectDistributed"]);
    command.arg(file);
    (address, ConsumerProcess::start(connect.package, command, &Read::default()))
}

/// Calls a worker's REST interface. The error is the whole answer.
async fn rest(worker: &str, method: &str, path: &str, body: &str) -> Result<Value, String> {
    let request = format!(
        "{method} {path} HTTP/1.0\r\nContent-Type: application/json\r\n\
         Content-Length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut answer = String::new();
    let exchange = async {
        let mut stream = TcpStream::connect(worker).await?;
        stream.write_all(request.as_bytes()).await?;
        stream.read_to_string(&mut answer).await
    };
    exchange.await.map_err(|error| error.to_string())?;
    let success = answer.split_once("\r\n\r\n").filter(|(head, _)| head.contains("HTTP/1.1 20"));
    success.and_then(|(_, body)| serde_json::from_str(body).ok()).ok_or(answer)
}

/// Waits until the task of a connector runs, and returns its worker.
async fn worker_of(asked: &str, connector: &str) -> String {
    eventually(&format!("the task of {connector} runs"), async || {
        let status = rest(asked, "GET", &format!("/connectors/{connector}/status"), "").await?;
        let task = Some(&status["tasks"][0]).filter(|task| task["state"] == "RUNNING");
        let worker = task.and_then(|task| task["worker_id"].as_str());
        worker.map(str::to_owned).ok_or_else(|| status.to_string())
    })
    .await
}

/// The file that the source reads, and the file that the sink writes.
struct CopiedFile {
    from: PathBuf,
    to: PathBuf,
    lines: usize,
}

impl CopiedFile {
    async fn create_connectors(&self, worker: &str) {
        let source =
            json!({"connector.class": "FileStreamSource", "file": self.from, "topic": TOPIC});
        let sink = json!({"connector.class": "FileStreamSink", "file": self.to, "topics": TOPIC});
        for (name, settings) in [("source", source), ("sink", sink)] {
            let (path, body) = (format!("/connectors/{name}/config"), settings.to_string());
            eventually(&path, async || rest(worker, "PUT", &path, &body).await).await;
        }
    }

    /// Appends lines, and waits until all lines so far are copied. Connect may repeat some.
    async fn copy_more(&mut self) {
        let line = |number| format!("line {number}");
        let more = (self.lines..self.lines + LINES_PER_ROUND).map(|number| line(number) + "\n");
        let mut file = OpenOptions::new().create(true).append(true).open(&self.from).unwrap();
        file.write_all(more.collect::<String>().as_bytes()).unwrap();
        self.lines += LINES_PER_ROUND;
        let expected: BTreeSet<String> = (0..self.lines).map(line).collect();
        eventually(&format!("{} lines are copied", self.lines), async || {
            let copied = fs::read_to_string(&self.to).unwrap_or_default();
            let copied: BTreeSet<String> = copied.lines().map(str::to_owned).collect();
            if copied == expected { Ok(()) } else { Err(copied.len()) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "installs Kafka's clients; runs in .ci/run"]
async fn two_workers_copy_every_line_though_a_node_and_a_worker_die() {
    let Some(connect) = ClientProgram::install(CONNECT) else { return };
    let (mut cluster, client) = Cluster::start_for_kafka(FREQUENT_PASSES).await.with_topic(3).await;
    let (kafka, folder) = (cluster.kafka_addresses(), tempfile::tempdir().unwrap());
    let mut workers =
        BTreeMap::from([(); 2].map(|()| start_worker(&connect, &kafka, folder.path())));
    for worker in workers.keys() {
        eventually("the worker has joined", async || rest(worker, "GET", "/health", "").await)
            .await;
    }
    let first = workers.keys().next().unwrap().clone();
    let [from, to] = ["from", "to"].map(|name| folder.path().join(name));
    let mut file = CopiedFile { from, to, lines: 0 };
    file.create_connectors(&first).await;
    file.copy_more().await;

    cluster.kill(coordinator(&client, GROUP).await);
    eventually("a pass removes older offsets of the source", async || {
        file.copy_more().await;
        has_gaps(&cluster, "connect-offset").then_some(()).ok_or("all are there")
    })
    .await;

    workers.remove(&worker_of(&first, "source").await).unwrap().die().await;
    file.copy_more().await;
    let sent = cluster.run(&format!("consume {TOPIC} -e"));
    let beginnings = sent.lines().filter(|line| *line == "line 0").count();
    assert_eq!(beginnings, 1, "the other worker did not go on at the stored offset");
}
