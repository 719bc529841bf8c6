//! Real links that can be cut: each node has its own network namespace, on one bridge with the
//! clients. A wrong hardware address for the receiver cuts one direction: packets are silently
//! dropped, as on a broken link, and the other direction still works. Never chooses the link.

use std::io;
use std::process::{Child, Command, Stdio};

use super::namespaces::call;

/// The network of the run; nodes are .1, .2 and so on, clients are the last host.
const PREFIX: &str = "10.77.0";
const CLIENTS: u32 = 254;
/// An unused hardware address.
const NOBODY: &str = "02:00:00:00:00:ee";
const BRIDGE: &str = "hub";

/// A sender or receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Endpoint {
    Node(u32),
    Clients,
}

impl Endpoint {
    fn address(self) -> String {
        match self {
            Self::Node(node) => format!("{PREFIX}.{node}"),
            Self::Clients => format!("{PREFIX}.{CLIENTS}"),
        }
    }
}

/// The hosts of a run.
#[derive(Debug)]
pub(super) struct HostNetwork {
    /// One process per node, which keeps its namespace alive while the node is down.
    holders: Vec<Child>,
    /// The queueing discipline that slows a link on this machine.
    slow: &'static str,
}

/// Queueing disciplines that slow a link: delay with jitter, or a rate limit if the kernel lacks
/// that.
const SLOW: [&str; 2] = ["netem delay 80ms 60ms", "tbf rate 400kbit burst 4kb latency 2s"];

impl HostNetwork {
    /// # Errors
    /// When a link or a namespace cannot be made.
    pub(super) fn make(nodes: u32) -> io::Result<Self> {
        call("ip link set lo up")?;
        call(&format!("ip link add {BRIDGE} type bridge"))?;
        call(&format!("ip address add {}/24 dev {BRIDGE}", Endpoint::Clients.address()))?;
        call(&format!("ip link set {BRIDGE} up"))?;
        let mut network = Self { holders: Vec::new(), slow: SLOW[1] };
        for node in 1..=nodes {
            let holder = Command::new("unshare")
                .args(["--net", "--", "sleep", "infinity"])
                .stdin(Stdio::null())
                .spawn()?;
            let pid = holder.id();
            network.holders.push(holder);
            wait_for_namespace(pid)?;
            call(&format!("ip link add node{node} type veth peer name eth0 netns {pid}"))?;
            call(&format!("ip link set node{node} master {BRIDGE} up"))?;
            let address = Endpoint::Node(node).address();
            for line in [
                "link set lo up",
                &format!("address add {address}/24 dev eth0"),
                "link set eth0 up",
            ] {
                network.within(node, &format!("ip {line}"))?;
            }
        }
        if call(&format!("tc qdisc replace dev node1 root {}", SLOW[0])).is_ok() {
            network.slow = SLOW[0];
            network.restore_speed(1)?;
        }
        Ok(network)
    }

    /// Returns a node's IP address.
    pub(super) fn address(node: u32) -> String {
        Endpoint::Node(node).address()
    }

    /// Builds a command that runs in a node's namespace.
    pub(super) fn on(&self, node: u32, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(self.namespace(node)).arg("--").arg(program);
        command
    }

    /// Drops all packets in this direction.
    pub(super) fn cut(&self, from: Endpoint, to: Endpoint) -> io::Result<()> {
        let wrong = format!("lladdr {NOBODY} nud permanent");
        self.neighbour(from, &format!("replace {} {wrong}", to.address()))
    }

    /// Restores this direction.
    pub(super) fn mend(&self, from: Endpoint, to: Endpoint) -> io::Result<()> {
        self.neighbour(from, &format!("delete {}", to.address()))
    }

    /// Slows a node's incoming traffic.
    pub(super) fn slow_down(&self, node: u32) -> io::Result<()> {
        call(&format!("tc qdisc replace dev node{node} root {}", self.slow))
    }

    /// Restores the speed of a node's incoming traffic.
    pub(super) fn restore_speed(&self, node: u32) -> io::Result<()> {
        call(&format!("tc qdisc delete dev node{node} root"))
    }

    fn neighbour(&self, from: Endpoint, what: &str) -> io::Result<()> {
        match from {
            Endpoint::Clients => call(&format!("ip neighbour {what} dev {BRIDGE}")),
            Endpoint::Node(node) => self.within(node, &format!("ip neighbour {what} dev eth0")),
        }
    }

    fn within(&self, node: u32, line: &str) -> io::Result<()> {
        call(&format!("nsenter {} -- {line}", self.namespace(node)))
    }

    fn namespace(&self, node: u32) -> String {
        let holder = self.holders.get(node as usize - 1).map_or(0, Child::id);
        format!("--net=/proc/{holder}/ns/net")
    }
}

/// Waits until the holder's network namespace differs from ours.
fn wait_for_namespace(pid: u32) -> io::Result<()> {
    let own = std::fs::read_link("/proc/self/ns/net")?;
    loop {
        match std::fs::read_link(format!("/proc/{pid}/ns/net")) {
            Ok(theirs) if theirs != own => return Ok(()),
            Ok(_) => call("sleep 0.01")?,
            Err(error) => return Err(error),
        }
    }
}

impl Drop for HostNetwork {
    fn drop(&mut self) {
        for holder in &mut self.holders {
            // If this fails, the holder still ends with the run's namespaces.
            let _ = holder.kill();
            let _ = holder.wait();
        }
    }
}
