//! The cluster of a chaos run: machines, their network, and the configuration that all nodes share.
//! Never chooses faults or settings.

use std::fmt::Write as _;
use std::fs;
use std::io;
use std::net::TcpListener;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::NODES;
use super::machine::NodeHost;
use super::network::HostNetwork;

/// The size of a small file system: enough for a run's journal, checkpoint and segments.
const SMALL_DISK_MIB: u32 = 768;
/// A further node, which runs only while replicas move to it and back.
pub(super) const SPARE: u32 = NODES + 1;

/// A node's listen addresses.
#[derive(Debug)]
struct Addresses {
    client: String,
    peer: String,
    metrics: String,
    kafka: String,
}

/// The node setup of a run.
#[derive(Debug, Clone)]
pub(super) struct Make {
    /// The number of nodes that get a small private disk, if the host permits that.
    pub(super) small_disks: u32,
    /// Whether `settings` make nodes leave batches in journal files.
    pub(super) references: bool,
    /// Sections of the configuration, the same for all nodes.
    pub(super) settings: String,
}

/// A cluster of real processes.
#[derive(Debug)]
pub(super) struct ChaosCluster {
    program: PathBuf,
    /// Holds the files of the run.
    pub(super) folder: PathBuf,
    machines: Vec<NodeHost>,
    addresses: Vec<Addresses>,
    /// The run's private network, if it could be created.
    pub(super) network: Option<HostNetwork>,
    /// The nodes with a small private disk; empty if the host does not permit them.
    pub(super) small_disks: Vec<u32>,
    /// Whether nodes leave batches in journal files.
    pub(super) references: bool,
}

impl ChaosCluster {
    /// # Errors
    /// When a folder, a link or a port cannot be set up.
    pub(super) fn build(
        program: &Path,
        folder: &Path,
        make: &Make,
        is_own_ground: bool,
    ) -> io::Result<Self> {
        let network = is_own_ground.then(|| HostNetwork::make(SPARE)).transpose()?;
        let small = if is_own_ground { make.small_disks } else { 0 };
        let small_disks: Vec<u32> = (1..=NODES).rev().take(small as usize).collect();
        let mut machines = Vec::new();
        for node in 1..=SPARE {
            let own_disk = small_disks.contains(&node).then_some(SMALL_DISK_MIB);
            machines.push(NodeHost::new(folder.join(format!("node-{node}")), own_disk)?);
        }
        let addresses = match &network {
            Some(_) => (1..=SPARE).map(on_own_host).collect(),
            None => on_loopback(SPARE)?,
        };
        let cluster = Self {
            program: program.to_owned(),
            folder: folder.to_owned(),
            machines,
            addresses,
            network,
            small_disks,
            references: make.references,
        };
        for node in 1..=SPARE {
            let text = cluster.configuration(node, &make.settings);
            fs::write(cluster.machines[node as usize - 1].config(), text)?;
        }
        Ok(cluster)
    }

    /// Returns the nodes that form the cluster, without the spare one.
    pub(super) fn nodes(&self) -> RangeInclusive<u32> {
        1..=NODES
    }

    pub(super) fn machine(&mut self, node: u32) -> &mut NodeHost {
        &mut self.machines[node as usize - 1]
    }

    pub(super) fn network(&self) -> io::Result<&HostNetwork> {
        self.network.as_ref().ok_or_else(|| io::Error::other("this run has no links of its own"))
    }

    /// Returns the bootstrap addresses for clients.
    pub(super) fn bootstrap(&self) -> Vec<String> {
        self.nodes().zip(&self.addresses).map(|(_, node)| node.client.clone()).collect()
    }

    /// Returns a node's address for Kafka's clients.
    pub(super) fn kafka(&self, node: u32) -> &str {
        &self.addresses[node as usize - 1].kafka
    }

    /// Returns a node's metrics address.
    pub(super) fn metrics(&self, node: u32) -> &str {
        &self.addresses[node as usize - 1].metrics
    }

    /// Starts a node unless it is running.
    pub(super) fn start(&mut self, node: u32) -> io::Result<()> {
        let program = match &self.network {
            Some(network) => network.on(node, &self.program.to_string_lossy()),
            None => Command::new(&self.program),
        };
        self.machine(node).start(program)
    }

    /// Builds an operator's command line for the shipped program.
    pub(super) fn operator(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(&self.program);
        command.args(arguments).args(["--bootstrap", &self.bootstrap().join(",")]);
        command
    }

    fn configuration(&self, node: u32, settings: &str) -> String {
        let at = node as usize - 1;
        let Addresses { client, peer, metrics, kafka } = &self.addresses[at];
        let data = self.machines[at].data();
        let members = self.nodes().zip(&self.addresses);
        // The other nodes find their racks in the list of nodes.
        let own_rack = if node == SPARE { rack(node) } else { String::new() };
        let mut text = format!(
            "[node]\nid = {node}\nrack = {own_rack:?}\ndata = {data:?}\n\
             [listen]\nclient = {client:?}\npeer = {peer:?}\nkafka = {kafka:?}\n\
             [metrics]\naddress = {metrics:?}\n{settings}[cluster]\nsettle_time = \"1 s\"\n"
        );
        if node == SPARE {
            let seeds: Vec<&String> = members.map(|(_, addresses)| &addresses.peer).collect();
            return format!("{text}seeds = {seeds:?}\n");
        }
        for (id, Addresses { client, peer, kafka, .. }) in members {
            // Writing to a String cannot fail.
            let _ = write!(
                text,
                "[[cluster.nodes]]\nid = {id}\nrack = {:?}\nclient = {client:?}\npeer = {peer:?}\n\
                 kafka = {kafka:?}\n",
                rack(id)
            );
        }
        text
    }
}

/// Returns a node's rack, which has no other node.
pub(super) fn rack(node: u32) -> String {
    format!("rack-{node}")
}

fn on_own_host(node: u32) -> Addresses {
    let host = HostNetwork::address(node);
    let [client, peer, metrics, kafka] =
        [7001, 7101, 7201, 9092].map(|port| format!("{host}:{port}"));
    Addresses { client, peer, metrics, kafka }
}

/// Picks free ports. Binding them all at once keeps them distinct.
fn on_loopback(nodes: u32) -> io::Result<Vec<Addresses>> {
    let taken: Vec<TcpListener> =
        (0..4 * nodes).map(|_| TcpListener::bind(("127.0.0.1", 0))).collect::<Result<_, _>>()?;
    let addresses: Vec<String> = taken
        .iter()
        .map(|listener| listener.local_addr().map(|at| at.to_string()))
        .collect::<Result<_, _>>()?;
    let of_node = |four: &[String]| Addresses {
        client: four[0].clone(),
        peer: four[1].clone(),
        metrics: four[2].clone(),
        kafka: four[3].clone(),
    };
    Ok(addresses.chunks(4).map(of_node).collect())
}
