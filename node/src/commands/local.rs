//! A cluster of node processes on this machine: their configuration, startup, exit and logs. Owns
//! the processes, and sends no requests other than readiness probes.

use std::fmt::{Display, Write};
use std::fs::{self, File, OpenOptions};
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::time::{Instant, sleep, timeout};
use waymark_node::config::{Config, KafkaProtocol};

use super::cert::{self, Authority};
use super::ports::Ports;
use super::{CommandFailure, probe};

/// Offset of a secured node's port for passwords from its client port.
const SASL_PORTS: u16 = 400;
const ASK_AGAIN: Duration = Duration::from_millis(50);
const ANSWER_WITHIN: Duration = Duration::from_millis(500);
/// A node that was asked to stop gets this long before it is killed.
const STOP_WITHIN: Duration = Duration::from_secs(30);
/// Number of log lines shown for a crashed node.
const LAST_LINES: usize = 12;
/// Low free-space thresholds: a developer's disk is often nearly full, and little data is written.
const DISK_MARKS: &str =
    "[store]\nmin_free_bytes = \"256 MiB\"\ncritical_free_bytes = \"128 MiB\"\n";
/// Per-node settings. They are not inherited from the parent's environment, where they would
/// describe a different node.
const OWN: [&str; 17] = [
    "WAYMARK_TLS_DIR",
    "WAYMARK_LISTEN_KAFKA_LISTENERS",
    "WAYMARK_NODE_ID",
    "WAYMARK_NODE_DATA",
    "WAYMARK_LISTEN_CLIENT",
    "WAYMARK_LISTEN_PEER",
    "WAYMARK_LISTEN_KAFKA",
    "WAYMARK_ADVERTISE_KAFKA",
    "WAYMARK_ADVERTISE_CLIENT",
    "WAYMARK_ADVERTISE_PEER",
    "WAYMARK_METRICS_ADDRESS",
    "WAYMARK_CONSOLE_ADDRESS",
    "WAYMARK_REGISTRY_ADDRESS",
    "WAYMARK_CLUSTER_NODES",
    "WAYMARK_CLUSTER_SEEDS",
    "WAYMARK_CLUSTER_ID",
    "WAYMARK_NODE_RACK",
];

/// One node: a process, or its files while it is down.
#[derive(Debug)]
pub(super) struct LocalNode {
    pub(super) id: u32,
    /// Client address.
    pub(super) client: String,
    pub(super) peer: String,
    /// Address of the metrics endpoint.
    pub(super) metrics: String,
    /// Address of the Kafka listener.
    pub(super) kafka: String,
    /// Address of the console, if it has one.
    pub(super) console: Option<String>,
    /// Address of the schema registry, if it has one.
    pub(super) registry: Option<String>,
    /// Address of the Kafka listener for passwords, if the node is secured.
    pub(super) sasl: Option<String>,
    pub(super) log: PathBuf,
    config: PathBuf,
    child: Option<Child>,
}

impl LocalNode {
    pub(super) fn process_id(&self) -> Option<u32> {
        self.child.as_ref().and_then(Child::id)
    }
}

/// The nodes of one cluster. Kills the running nodes on drop.
#[derive(Debug)]
pub(super) struct LocalCluster {
    pub(super) nodes: Vec<LocalNode>,
    program: PathBuf,
}

impl LocalCluster {
    /// Writes the configuration of every node into `folder`; nothing runs yet.
    pub(super) fn prepare(folder: &Path, ports: &[Ports]) -> Result<Self, CommandFailure> {
        let failed = |error| CommandFailure::because(folder.display(), error);
        fs::create_dir_all(folder).map_err(failed)?;
        let folder = folder.canonicalize().map_err(failed)?;
        let program = std::env::current_exe();
        let program = program.map_err(|error| CommandFailure::because("own program", error))?;
        let mut nodes = Vec::new();
        for (id, ports) in (1..).zip(ports) {
            nodes.push(LocalNode {
                id,
                client: format!("127.0.0.1:{}", ports.client),
                peer: format!("127.0.0.1:{}", ports.peer),
                metrics: format!("127.0.0.1:{}", ports.metrics),
                kafka: format!("127.0.0.1:{}", ports.kafka),
                console: ports.console.map(|port| format!("127.0.0.1:{port}")),
                registry: ports.registry.map(|port| format!("127.0.0.1:{port}")),
                sasl: None,
                log: folder.join(format!("node-{id}.log")),
                config: folder.join(format!("node-{id}.toml")),
                child: None,
            });
        }
        for node in &nodes {
            let data = folder.join(format!("node-{}", node.id));
            fs::write(&node.config, settings(node, &nodes, &data)).map_err(failed)?;
        }
        Ok(Self { nodes, program })
    }

    /// Changes the text of every node's configuration.
    pub(super) fn edit_settings(
        &self,
        edit: impl Fn(&str) -> String,
    ) -> Result<(), CommandFailure> {
        self.nodes.iter().try_for_each(|node| {
            let text = fs::read_to_string(&node.config);
            let written = text.and_then(|text| fs::write(&node.config, edit(&text)));
            written.map_err(|error| CommandFailure::because(node.config.display(), error))
        })
    }

    /// Gives the nodes certificates from `folder`, enforced ACLs, and a second Kafka listener for
    /// passwords. Returns the folder of the administrator.
    pub(super) fn secure(&mut self, folder: &Path) -> Result<PathBuf, CommandFailure> {
        let authority = Authority::open_or_create(folder)?;
        for node in &mut self.nodes {
            let (host, port) = node.client.rsplit_once(':').unwrap_or_default();
            let port = port.parse().ok().and_then(|port: u16| port.checked_add(SASL_PORTS));
            node.sasl = port.map(|port| format!("{host}:{port}"));
        }
        let advertised =
            self.nodes.iter().filter_map(|it| Some(format!("{} = {:?}", it.id, it.sasl.as_ref()?)));
        let advertised = advertised.collect::<Vec<_>>().join(", ");
        for node in &self.nodes {
            let failed =
                |error: &dyn Display| CommandFailure::because(node.config.display(), error);
            let open = fs::read_to_string(&node.config).map_err(|error| failed(&error))?;
            let text = open.replace("[listen]\n", "[listen]\nkafka_protocol = \"SSL\"\n")
                + &format!(
                    "\n[[listen.kafka_listeners]]\nname = \"passwords\"\naddress = {:?}\n\
                 protocol = \"SASL_SSL\"\nadvertise = {{ {advertised} }}\n",
                    node.sasl.as_deref().unwrap_or_default()
                );
            let mut config = Config::parse(&open, []).map_err(|error| failed(&error))?;
            authority.complete(std::slice::from_ref(&config), &[])?;
            config.listen.kafka_protocol = KafkaProtocol::Ssl;
            let secured = cert::secured(&text, &config, &authority.folder_of_nodes(&[node.id]))?;
            fs::write(&node.config, secured).map_err(|error| failed(&error))?;
        }
        Ok(authority.folder_of_user(cert::ADMIN))
    }

    /// Returns the bootstrap addresses for clients.
    pub(super) fn addresses(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.client.clone()).collect()
    }

    pub(super) fn start_all(&mut self) -> Result<(), CommandFailure> {
        self.nodes.iter_mut().try_for_each(|node| start(&self.program, node))
    }

    pub(super) fn start(&mut self, id: u32) -> Result<(), CommandFailure> {
        let node = self.nodes.iter_mut().find(|node| node.id == id);
        let node = node.ok_or_else(|| CommandFailure(format!("there is no node {id}")))?;
        start(&self.program, node)
    }

    /// Kills a node with SIGKILL, waits for it to exit, and returns its process id.
    pub(super) async fn kill(&mut self, id: u32) -> Result<u32, CommandFailure> {
        let child = self.nodes.iter_mut().find(|node| node.id == id);
        let child = child.and_then(|node| node.child.take());
        let mut child = child.ok_or_else(|| CommandFailure(format!("node {id} does not run")))?;
        let process = child.id().unwrap_or_default();
        child.kill().await.map_err(|error| CommandFailure::because(format!("node {id}"), error))?;
        Ok(process)
    }

    /// Returns the nodes that have exited unexpectedly since the last call.
    pub(super) fn fallen(&mut self) -> Vec<(u32, ExitStatus)> {
        let mut fallen = Vec::new();
        for node in &mut self.nodes {
            let status = node.child.as_mut().and_then(|child| child.try_wait().ok().flatten());
            if let Some(status) = status {
                node.child = None;
                fallen.push((node.id, status));
            }
        }
        fallen
    }

    pub(super) fn is_running(&self) -> bool {
        self.nodes.iter().any(|node| node.child.is_some())
    }

    /// Returns once every running node serves.
    pub(super) async fn ready(&mut self, patience: Duration) -> Result<(), CommandFailure> {
        self.ready_except(patience, async |_| Vec::new()).await
    }

    /// As [`Self::ready`], but `excused` gets the address of a node that serves, and returns the
    /// addresses of those that need not.
    pub(super) async fn ready_except(
        &mut self,
        patience: Duration,
        excused: impl AsyncFn(String) -> Vec<String>,
    ) -> Result<(), CommandFailure> {
        let mut serving = None;
        let deadline = Instant::now() + patience;
        let running = self.nodes.iter().filter(|node| node.child.is_some());
        let mut waiting: Vec<String> = running.map(|node| node.client.clone()).collect();
        while !waiting.is_empty() {
            if let Some((id, status)) = self.fallen().first() {
                return Err(self.exit_error(*id, *status));
            }
            let mut left = Vec::new();
            for address in waiting {
                if serves(&address).await {
                    serving = Some(address);
                } else {
                    left.push(address);
                }
            }
            if let Some(serving) = serving.clone().filter(|_| !left.is_empty()) {
                let excused = excused(serving).await;
                left.retain(|address| !excused.contains(address));
            }
            waiting = left;
            if !waiting.is_empty() && Instant::now() > deadline {
                let logs = self.nodes.first().map(|node| node.log.display().to_string());
                return Err(CommandFailure(format!(
                    "{} did not get ready within {} s; the logs beside {} say why",
                    waiting.join(", "),
                    patience.as_secs(),
                    logs.unwrap_or_default(),
                )));
            }
            sleep(ASK_AGAIN).await;
        }
        Ok(())
    }

    /// Builds the error for a node that exited unexpectedly, including the tail of its log.
    pub(super) fn exit_error(&self, id: u32, status: ExitStatus) -> CommandFailure {
        let mut text = format!("node {id} stopped by itself ({status})");
        if let Some(node) = self.nodes.iter().find(|node| node.id == id) {
            let lines = fs::read_to_string(&node.log).unwrap_or_default();
            let lines: Vec<&str> = lines.lines().collect();
            // Writing to a String cannot fail.
            let _ = write!(text, "; the end of {}:", node.log.display());
            for line in &lines[lines.len().saturating_sub(LAST_LINES)..] {
                let _ = write!(text, "\n    {line}");
            }
        }
        CommandFailure(text)
    }

    /// Asks all nodes to stop, waits, and kills those that do not.
    pub(super) async fn stop(&mut self) {
        for node in &self.nodes {
            let process = node.process_id().and_then(|id| i32::try_from(id).ok());
            if let Some(process) = process.and_then(Pid::from_raw) {
                // The process may have just exited.
                let _ = kill_process(process, Signal::TERM);
            }
        }
        let deadline = Instant::now() + STOP_WITHIN;
        for node in &mut self.nodes {
            let Some(mut child) = node.child.take() else { continue };
            let left = deadline.saturating_duration_since(Instant::now());
            if timeout(left, child.wait()).await.is_err() {
                tracing::warn!(node = node.id, "the node did not stop in time and is killed");
                // Nothing is left to be done if even that fails.
                let _ = child.kill().await;
            }
        }
    }
}

fn settings(node: &LocalNode, nodes: &[LocalNode], data: &Path) -> String {
    let mut text = format!(
        "# Written at every start of the cluster; change a copy.\n[node]\nid = {}\ndata = {:?}\n\n[listen]\nclient = {:?}\n\
         peer = {:?}\nkafka = {:?}\n\n[broker]\nauto_create_topics = true\n\n{DISK_MARKS}\n[metrics]\naddress = {:?}\n\n\
         [registry]\naddress = {:?}\n\n[console]\naddress = {:?}\n",
        node.id,
        data.display().to_string(),
        node.client,
        node.peer,
        node.kafka,
        node.metrics,
        node.registry.as_deref().unwrap_or("off"),
        node.console.as_deref().unwrap_or("off")
    );
    for other in nodes {
        // Writing to a String cannot fail.
        let _ = write!(
            text,
            "\n[[cluster.nodes]]\nid = {}\nclient = {:?}\npeer = {:?}\nkafka = {:?}\n",
            other.id, other.client, other.peer, other.kafka
        );
    }
    text
}

fn start(program: &Path, node: &mut LocalNode) -> Result<(), CommandFailure> {
    let failed = |error| CommandFailure::because(format!("node {}", node.id), error);
    let log: File = OpenOptions::new().create(true).append(true).open(&node.log).map_err(failed)?;
    let mut command = Command::new(program);
    command.arg("node").arg("--config").arg(&node.config).arg("--until-stdin-closes");
    for variable in OWN {
        command.env_remove(variable);
    }
    // Use a separate process group: Ctrl-C must reach only the parent, which then stops the nodes.
    command.process_group(0).kill_on_drop(true);
    command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(log);
    node.child = Some(command.spawn().map_err(failed)?);
    Ok(())
}

/// Returns whether the node at `address` reports that it is ready.
async fn serves(address: &str) -> bool {
    timeout(ANSWER_WITHIN, probe::serves(address, "")).await == Ok(Some(true))
}
