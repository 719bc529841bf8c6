//! Links between the nodes of a cluster. Each direction is a loopback relay that a test can cut. A
//! node that is cut off from its peers still serves its clients. Owns the relays; nodes get the
//! relay addresses from their settings.

use std::collections::BTreeMap;

use tokio::io::copy_bidirectional;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::AbortHandle;

use crate::resources::free_ports;

/// Source node and target node.
type NodePair = (u32, u32);

#[derive(Debug)]
struct Wire {
    /// The relay port that the source node connects to.
    port: u16,
    is_cut: watch::Sender<bool>,
    relay: AbortHandle,
}

/// All links of a cluster, initially connected.
#[derive(Debug)]
pub(crate) struct Wires(BTreeMap<NodePair, Wire>);

impl Wires {
    /// Starts relays between nodes 1, 2, 3 …, whose peer ports are `ports`.
    pub(crate) async fn lay(ports: &[u16]) -> Self {
        let nodes = || (1u32..).zip(ports);
        let mut wires = BTreeMap::new();
        for (from, _) in nodes() {
            for (to, target) in nodes().filter(|(to, _)| *to != from) {
                // The system might choose a port that is meant for a node that has yet to start.
                let [port] = free_ports();
                let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
                let is_cut = watch::Sender::new(false);
                let relay = tokio::spawn(relay(listener, *target, is_cut.subscribe()));
                wires.insert((from, to), Wire { port, is_cut, relay: relay.abort_handle() });
            }
        }
        Self(wires)
    }

    /// Returns the port at which `from` reaches `to`.
    pub(crate) fn port(&self, from: u32, to: u32) -> u16 {
        self.0[&(from, to)].port
    }

    /// Silently drops all traffic between this node and its peers.
    pub(crate) fn cut_off(&self, node: u32) {
        self.set(node, true);
    }

    /// Silently drops all traffic between two nodes.
    pub(crate) fn cut_between(&self, one: u32, other: u32) {
        for pair in [(one, other), (other, one)] {
            self.0[&pair].is_cut.send_replace(true);
        }
    }

    /// Restores the node's links for new connections.
    pub(crate) fn join(&self, node: u32) {
        self.set(node, false);
    }

    fn set(&self, node: u32, is_cut: bool) {
        let its = self.0.iter().filter(|((from, to), _)| *from == node || *to == node);
        for (_, wire) in its {
            wire.is_cut.send_replace(is_cut);
        }
    }
}

impl Drop for Wires {
    fn drop(&mut self) {
        self.0.values().for_each(|wire| wire.relay.abort());
    }
}

async fn relay(listener: TcpListener, target: u16, is_cut: watch::Receiver<bool>) {
    while let Ok((near, _)) = listener.accept().await {
        tokio::spawn(carry(near, target, is_cut.clone()));
    }
}

/// Relays bytes until the link is cut. Both sockets then stay open, as in a real network partition.
async fn carry(mut near: TcpStream, target: u16, mut is_cut: watch::Receiver<bool>) {
    let Ok(mut far) = TcpStream::connect(("127.0.0.1", target)).await else { return };
    let mut cut = is_cut.clone();
    // Check for a cut first, so that a new connection passes no bytes over a cut link.
    tokio::select! {
        biased;
        _cut = cut.wait_for(|cut| *cut) => {}
        _ended = copy_bidirectional(&mut near, &mut far) => return,
    }
    // An error means that the test is over.
    let _joined = is_cut.wait_for(|cut| !*cut).await;
}
