//! Configures, starts and kills the processes of one cluster. A failed test prints the tail of each
//! node's log, and keeps its folder if `WAYMARK_KEEP_FAILED` is set.

use std::collections::BTreeMap;
use std::fmt::{Debug, Write};
use std::fs::{self, File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use waymark_client::{Client, ClientConfig, NewTopic, PartitionDescription};
use waymark_proto::transport::{Purpose, TcpDial, channel};

use crate::resources::{Turn, free_ports};
use crate::wires::Wires;

pub(crate) const NODES: u32 = 3;
pub(crate) const TOPIC: &str = "orders";
/// Timeout sized for a debug build on a busy machine; a healthy cluster needs a fraction of it.
pub(crate) const PATIENCE: Duration = Duration::from_secs(60);
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(50);
const LAST_LINES: usize = 25;

/// Low free-space thresholds: build machines are short of disk, and tests write little. Uses the
/// setting names that the first release also accepts.
const DISK_MARKS: [(&str, &str); 2] =
    [("WAYMARK_STORE_RESERVE_BYTES", "64 MiB"), ("WAYMARK_STORE_LAST_RESERVE_BYTES", "32 MiB")];

/// The binary that a node runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Program {
    /// The binary under test: this build's, unless `WAYMARK_TESTED_PROGRAM` names another.
    Current,
    /// The binary of an earlier release, which `tests/upgrade.sh` builds.
    Released,
}

impl Program {
    pub(crate) fn path(self) -> PathBuf {
        match self {
            Self::Current => std::env::var_os("WAYMARK_TESTED_PROGRAM")
                .unwrap_or_else(|| env!("CARGO_BIN_EXE_waymark").into())
                .into(),
            Self::Released => std::env::var_os("WAYMARK_RELEASED_PROGRAM")
                .expect("WAYMARK_RELEASED_PROGRAM names the program, as tests/upgrade.sh does")
                .into(),
        }
    }
}

pub(crate) struct Cluster {
    folder: TempDir,
    ports: Vec<(u16, u16)>,
    metrics_ports: Vec<u16>,
    /// The Kafka listener ports; empty if those listeners are disabled.
    kafka_ports: Vec<u16>,
    children: Vec<Option<Child>>,
    /// The extra settings with which each node starts next.
    pub(crate) settings: String,
    /// The binary that each node runs at its next start.
    programs: Vec<Program>,
    /// Relays between the nodes; `None` if they connect directly.
    wires: Option<Wires>,
    /// The limit of open files of each node; `None` for that of the test.
    open_files: Option<u32>,
    /// Whether node N is in the rack `rack-N`.
    has_racks: bool,
    /// The number of nodes that form the cluster. Later ones have no list of nodes.
    founders: u32,
    /// The further variables of each node.
    variables: Vec<BTreeMap<&'static str, String>>,
    _turn: Turn,
}

impl Cluster {
    /// Starts three nodes with these extra settings and waits until they are ready.
    pub(crate) async fn start(settings: &'static str) -> Self {
        Self::start_with(Program::Current, settings).await
    }

    /// As [`Self::start`], with this program on every node.
    pub(crate) async fn start_with(program: Program, settings: &'static str) -> Self {
        Self::prepare(program, settings).begin().await
    }

    /// As [`Self::start`], with wires between the nodes that can be cut.
    pub(crate) async fn start_wired(settings: &'static str) -> Self {
        Self::prepare(Program::Current, settings).wired().await.begin().await
    }

    /// As [`Self::start`], with listeners for Kafka's clients.
    pub(crate) async fn start_for_kafka(settings: &'static str) -> Self {
        Self::prepare(Program::Current, settings).for_kafka().begin().await
    }

    /// As [`Self::start_wired`], with listeners for Kafka's clients.
    pub(crate) async fn start_wired_for_kafka(settings: &'static str) -> Self {
        Self::prepare(Program::Current, settings).for_kafka().wired().await.begin().await
    }

    /// As [`Self::start_for_kafka`], with a limit of open files that the nodes cannot raise.
    pub(crate) async fn start_with_open_files(limit: u32, settings: &'static str) -> Self {
        let mut cluster = Self::prepare(Program::Current, settings).for_kafka();
        cluster.open_files = Some(limit);
        cluster.begin().await
    }

    /// As [`Self::start_wired_for_kafka`], with a rack for each node.
    pub(crate) async fn start_in_racks(settings: &'static str) -> Self {
        Self::prepare(Program::Current, settings).for_kafka().in_racks().wired().await.begin().await
    }

    pub(crate) fn in_racks(mut self) -> Self {
        self.has_racks = true;
        self
    }

    async fn wired(mut self) -> Self {
        let ports: Vec<u16> = self.ports.iter().map(|(_, peer)| *peer).collect();
        self.wires = Some(Wires::lay(&ports).await);
        self
    }

    pub(crate) fn for_kafka(mut self) -> Self {
        self.kafka_ports = self.nodes().flat_map(|_| free_ports::<1>()).collect();
        self
    }

    /// Returns the relays of a cluster started with `start_wired`.
    pub(crate) fn wires(&self) -> &Wires {
        self.wires.as_ref().unwrap()
    }

    fn prepare(program: Program, settings: &'static str) -> Self {
        Self::of_size(NODES, program, settings)
    }

    /// Configures so many nodes, and starts none.
    pub(crate) fn of_size(founders: u32, program: Program, settings: &str) -> Self {
        let mut cluster = Self {
            _turn: Turn::wait(),
            folder: TempDir::new().unwrap(),
            ports: Vec::new(),
            metrics_ports: Vec::new(),
            kafka_ports: Vec::new(),
            children: Vec::new(),
            settings: settings.to_owned(),
            programs: Vec::new(),
            wires: None,
            open_files: None,
            has_racks: false,
            founders,
            variables: Vec::new(),
        };
        for _ in 0..founders {
            let node = cluster.add_machine();
            cluster.install(node, program);
        }
        cluster
    }

    /// Reserves the ports of a further node, and returns its id.
    pub(crate) fn add_machine(&mut self) -> u32 {
        let [client, peer, metrics] = free_ports();
        self.ports.push((client, peer));
        self.metrics_ports.push(metrics);
        if !self.kafka_ports.is_empty() {
            self.kafka_ports.extend(free_ports::<1>());
        }
        self.children.push(None);
        self.programs.push(Program::Current);
        self.variables.push(BTreeMap::new());
        u32::try_from(self.ports.len()).unwrap()
    }

    /// From its next start on, a node has this variable.
    pub(crate) fn set(&mut self, node: u32, variable: &'static str, value: impl Into<String>) {
        let at = self.at(node);
        self.variables[at].insert(variable, value.into());
    }

    pub(crate) async fn begin(mut self) -> Self {
        for node in self.nodes() {
            self.boot(node);
        }
        self.ready().await;
        self
    }

    pub(crate) fn nodes(&self) -> impl Iterator<Item = u32> + use<> {
        1..=u32::try_from(self.ports.len()).unwrap()
    }

    fn at(&self, node: u32) -> usize {
        usize::try_from(node).unwrap() - 1
    }

    /// Returns a node's client address.
    pub(crate) fn address(&self, node: u32) -> String {
        format!("127.0.0.1:{}", self.ports[self.at(node)].0)
    }

    /// Returns a node's peer address.
    pub(crate) fn peer_address(&self, node: u32) -> String {
        format!("127.0.0.1:{}", self.ports[self.at(node)].1)
    }

    /// Returns a node's metrics address.
    pub(crate) fn metrics_address(&self, node: u32) -> String {
        format!("127.0.0.1:{}", self.metrics_ports[self.at(node)])
    }

    pub(crate) fn path(&self, name: String) -> PathBuf {
        self.folder.path().join(name)
    }

    fn config(&self, node: u32) -> String {
        let (client, peer) = self.ports[self.at(node)];
        let data = self.path(format!("node-{node}"));
        let kafka = self.kafka_line(node);
        let mut text = format!(
            "[node]\nid = {node}\ndata = {data:?}\n[listen]\nclient = \"127.0.0.1:{client}\"\npeer = \"127.0.0.1:{peer}\"\n{kafka}\
             [metrics]\naddress = {:?}\n",
            self.metrics_address(node)
        );
        let listed = if node <= self.founders && self.founders > 1 { self.founders } else { 0 };
        for (id, (client, peer)) in (1..=listed).zip(&self.ports) {
            let wire = self.wires.as_ref().filter(|_| id != node);
            let peer = wire.map_or(*peer, |wires| wires.port(node, id));
            let kafka = self.kafka_line(id);
            write!(
                text,
                "[[cluster.nodes]]\nid = {id}\nclient = \"127.0.0.1:{client}\"\npeer = \"127.0.0.1:{peer}\"\n{kafka}"
            )
            .unwrap();
            if self.has_racks {
                writeln!(text, "rack = \"rack-{id}\"").unwrap();
            }
        }
        text + &self.settings
    }

    /// Returns the configuration line for a node's Kafka listener.
    fn kafka_line(&self, node: u32) -> String {
        let port = self.kafka_ports.get(self.at(node));
        port.map(|port| format!("kafka = \"127.0.0.1:{port}\"\n")).unwrap_or_default()
    }

    /// Returns the address of a node's Kafka listener.
    pub(crate) fn kafka_address(&self, node: u32) -> String {
        format!("127.0.0.1:{}", self.kafka_ports[self.at(node)])
    }

    /// Returns the bootstrap string for Kafka clients.
    pub(crate) fn kafka_addresses(&self) -> String {
        self.nodes().map(|node| self.kafka_address(node)).collect::<Vec<_>>().join(",")
    }

    /// From its next start on, a node runs this program.
    pub(crate) fn install(&mut self, node: u32, program: Program) {
        let at = self.at(node);
        self.programs[at] = program;
    }

    fn program(&self, node: u32) -> Command {
        let program = self.programs[self.at(node)].path();
        let Some(limit) = self.open_files else { return Command::new(program) };
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("ulimit -n {limit} && exec \"$@\""), "sh"]).arg(program);
        shell
    }

    /// Returns the process id of a running node.
    pub(crate) fn pid(&self, node: u32) -> u32 {
        self.children[self.at(node)].as_ref().unwrap().id()
    }

    /// Starts a node that is down.
    pub(crate) fn boot(&mut self, node: u32) {
        let config = self.path(format!("node-{node}.toml"));
        fs::write(&config, self.config(node)).unwrap();
        let log: File = OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.path(format!("node-{node}.log")))
            .unwrap();
        let own_marks = self.settings.contains("min_free_bytes");
        let marks = DISK_MARKS.into_iter().filter(|_| !own_marks);
        let child = self
            .program(node)
            .args(["node", "--until-stdin-closes", "--config"])
            .envs(marks)
            .env("WAYMARK_CONSOLE_ADDRESS", "off")
            .envs(&self.variables[self.at(node)])
            .arg(config)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .unwrap();
        let at = self.at(node);
        self.children[at] = Some(child);
    }

    /// Kills a node with SIGKILL, so it neither flushes nor notifies its peers.
    pub(crate) fn kill(&mut self, node: u32) {
        let at = self.at(node);
        let mut child = self.children[at].take().unwrap();
        child.kill().unwrap();
        child.wait().unwrap();
    }

    /// Runs an operator command with the configuration of a stopped node.
    pub(crate) fn operate(&self, node: u32, arguments: &[&str]) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_waymark"));
        let config = self.path(format!("node-{node}.toml"));
        command.args(arguments).arg("--config").arg(config).stdin(Stdio::null()).output().unwrap()
    }

    /// Copies a node's configuration file to `to`.
    pub(crate) fn copy_config(&self, node: u32, to: &Path) {
        fs::copy(self.path(format!("node-{node}.toml")), to).unwrap();
    }

    /// Deletes the data directory of a stopped node.
    pub(crate) fn lose_disk(&self, node: u32) {
        fs::remove_dir_all(self.path(format!("node-{node}"))).unwrap();
    }

    /// Stops a node by closing its standard input, and waits for a clean exit.
    pub(crate) async fn stop(&mut self, node: u32) {
        let at = self.at(node);
        let mut child = self.children[at].take().unwrap();
        drop(child.stdin.take());
        let status = wait_for_exit(&mut child, &format!("node {node} stops")).await;
        assert!(status.success(), "node {node} ended with {status}");
    }

    /// Sends a signal to a running node.
    pub(crate) fn signal(&self, node: u32, signal: Signal) {
        let child = self.children[self.at(node)].as_ref().unwrap();
        kill_process(Pid::from_child(child), signal).unwrap();
    }

    /// Repeats a signal until a node has ended, and returns how it ended.
    pub(crate) async fn signal_until_ended(&mut self, node: u32, signal: Signal) -> ExitStatus {
        let at = self.at(node);
        let child = self.children[at].as_mut().unwrap();
        let status = eventually(&format!("node {node} ends"), async || {
            kill_process(Pid::from_child(child), signal).unwrap();
            child.try_wait().unwrap().ok_or("it still runs")
        })
        .await;
        self.children[at] = None;
        status
    }

    /// Waits until a node that refuses to run has ended, and returns the last line of its log.
    pub(crate) async fn refusal(&mut self, node: u32) -> String {
        let at = self.at(node);
        let mut child = self.children[at].take().unwrap();
        wait_for_exit(&mut child, &format!("node {node} refuses to run")).await;
        self.log(node).lines().last().unwrap_or_default().to_owned()
    }

    /// Returns a node's log so far.
    pub(crate) fn log(&self, node: u32) -> String {
        fs::read_to_string(self.path(format!("node-{node}.log"))).unwrap()
    }

    /// Waits until every running node reports that it is ready.
    pub(crate) async fn ready(&mut self) {
        let deadline = Instant::now() + PATIENCE;
        for node in self.nodes() {
            let at = self.at(node);
            while let Some(child) = &mut self.children[at] {
                let ended = child.try_wait().unwrap();
                assert!(ended.is_none(), "node {node} ended by itself: {ended:?}");
                if serves(&format!("127.0.0.1:{}", self.ports[at].0)).await {
                    break;
                }
                assert!(Instant::now() < deadline, "node {node} is not ready");
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Returns a node's data files with this suffix and their sizes, largest last.
    pub(crate) fn files(&self, node: u32, ending: &str) -> Vec<(PathBuf, u64)> {
        let mut folders = vec![self.path(format!("node-{node}"))];
        let mut found = Vec::new();
        while let Some(folder) = folders.pop() {
            // A running node may remove files and folders during the scan.
            for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
                let (path, Ok(about)) = (entry.path(), entry.metadata()) else { continue };
                if about.is_dir() {
                    folders.push(path);
                } else if path.to_string_lossy().ends_with(ending) {
                    found.push((path, about.len()));
                }
            }
        }
        found.sort_by_key(|(path, len)| (*len, path.clone()));
        found
    }

    /// A connection to one node, for single calls.
    pub(crate) fn connect(&self, node: u32) -> Channel {
        connect(&self.address(node))
    }

    /// A client that knows all nodes.
    pub(crate) async fn client(&self) -> Client {
        Client::connect(ClientConfig::new(self.addresses())).await.unwrap()
    }

    /// Returns the client addresses in node order.
    pub(crate) fn addresses(&self) -> Vec<String> {
        self.ports.iter().map(|(client, _)| format!("127.0.0.1:{client}")).collect()
    }

    pub(crate) async fn with_topic(self, partitions: i32) -> (Self, Client) {
        let client = self.client().await;
        let topic = NewTopic::new(TOPIC).partitions(partitions).replication_factor(3);
        client.admin().create_topic(topic).await.unwrap();
        described(&client, |partition| partition.leader.is_some()).await;
        (self, client)
    }
}

/// Waits until all partitions of the topic satisfy the predicate, and returns them.
pub(crate) async fn described(
    client: &Client,
    wanted: impl Fn(&PartitionDescription) -> bool,
) -> Vec<PartitionDescription> {
    eventually("the topic is as it should be", async || {
        let partitions = client.admin().describe_topic(TOPIC).await.unwrap().partitions;
        let is_wanted = !partitions.is_empty() && partitions.iter().all(&wanted);
        if is_wanted { Ok(partitions) } else { Err(partitions) }
    })
    .await
}

/// Polls until the check succeeds. On timeout, panics with the last error.
pub(crate) async fn eventually<T, E: Debug>(
    what: &str,
    mut look: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        match look().await {
            Ok(found) => return found,
            Err(seen) => assert!(Instant::now() < deadline, "never: {what}, but {seen:?}"),
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits for a process to exit. `what` describes the expected exit in the timeout message.
pub(crate) async fn wait_for_exit(child: &mut Child, what: &str) -> ExitStatus {
    eventually(what, async || child.try_wait().unwrap().ok_or("it still runs")).await
}

pub(crate) fn connect(address: &str) -> Channel {
    channel(Arc::new(TcpDial), address, Purpose::Client).unwrap()
}

/// Asserts that all replicas are in sync and byte-identical.
pub(crate) async fn assert_replicas_identical(client: &Client) {
    let all = usize::try_from(NODES).unwrap();
    described(client, |partition| partition.in_sync.len() == all).await;
    let verdicts = client.admin().verify_replicas([TOPIC]).await.unwrap();
    assert!(!verdicts.is_empty());
    for verdict in verdicts {
        assert!(verdict.identical && verdict.replicas.len() == all, "{verdict:?}");
    }
}

/// Returns whether a node reports that it is ready.
pub(crate) async fn serves(address: &str) -> bool {
    let mut client = HealthClient::new(connect(address));
    let asked = client.check(HealthCheckRequest { service: String::new() });
    matches!(
        timeout(Duration::from_secs(1), asked).await,
        Ok(Ok(answer)) if answer.get_ref().status() == ServingStatus::Serving
    )
}

impl Drop for Cluster {
    fn drop(&mut self) {
        for child in self.children.iter_mut().flatten() {
            // The process may have exited already; the test checks that itself.
            let _ = child.kill();
            let _ = child.wait();
        }
        if !std::thread::panicking() {
            return;
        }
        if std::env::var_os("WAYMARK_KEEP_FAILED").is_some() {
            self.folder.disable_cleanup(true);
            eprintln!("--- data and logs stay in {}", self.folder.path().display());
        }
        for node in self.nodes() {
            let log = fs::read_to_string(self.path(format!("node-{node}.log"))).unwrap_or_default();
            let lines: Vec<&str> = log.lines().collect();
            let end = &lines[lines.len().saturating_sub(LAST_LINES)..];
            eprintln!("--- node {node}, end of its log\n{}", end.join("\n"));
        }
    }
}
