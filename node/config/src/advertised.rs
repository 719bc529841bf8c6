//! The addresses advertised to clients and peers. Never advertises `0.0.0.0`: a node that listens
//! on a wildcard address advertises its host name, unless a setting overrides that.

use std::collections::BTreeSet;
use std::net::IpAddr;

use super::section::is_every_address;
use super::{Config, ConfigError, ListedNode};

/// A wildcard address and the address advertised in its place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DerivedAddress {
    /// The configured wildcard address.
    pub configured: String,
    /// The advertised address.
    pub advertised: String,
    /// The setting that overrides the derived address.
    pub setting: &'static str,
}

impl Config {
    /// Returns the listed nodes, or only this node if there is no list.
    #[must_use]
    pub fn listed_nodes(&self) -> Vec<ListedNode> {
        if !self.nodes.is_empty() {
            return self.nodes.clone();
        }
        let reached = |advertised: &str, listens: &str| {
            if advertised.is_empty() { listens.to_owned() } else { advertised.to_owned() }
        };
        vec![ListedNode {
            id: self.node.id,
            rack: self.node.rack.clone(),
            client: reached(&self.advertise.client, &self.listen.client),
            peer: reached(&self.advertise.peer, &self.listen.peer),
            kafka: self
                .listen
                .kafka_at()
                .map(|at| reached(&self.advertise.kafka, at))
                .unwrap_or_default(),
        }]
    }

    /// Returns this node with the addresses that it advertises.
    #[must_use]
    pub fn advertised(&self) -> Option<ListedNode> {
        self.listed_nodes().into_iter().find(|node| node.id == self.node.id)
    }

    /// Returns whether this node advertises a peer address on purpose, or one beyond its machine.
    #[must_use]
    pub fn expects_peers(&self) -> bool {
        !self.advertise.peer.is_empty() || !is_loopback(&self.listen.peer)
    }

    /// Returns whether a seed may be on another machine.
    #[must_use]
    pub fn has_remote_seed(&self) -> bool {
        !self.cluster.seeds.iter().all(|seed| is_loopback(seed))
    }

    /// Replaces the host of each wildcard address with the host of the node's other address, or
    /// else with this machine's name. If this node has a Kafka listener, every listed node is
    /// assumed to have one, on the same port unless the list gives an address.
    pub fn derive_addresses(&mut self, machine: &str) -> Vec<DerivedAddress> {
        let is_listed = !self.nodes.is_empty();
        let (mut nodes, mut derived) = (self.listed_nodes(), Vec::new());
        let kafka_port = self.listen.kafka_at().and_then(port);
        for node in &mut nodes {
            if let (true, Some(port), Some(host)) =
                (node.kafka.is_empty(), kafka_port, host(&node.client))
            {
                node.kafka = format!("{host}:{port}");
            }
            // Loopback addresses in a list mean that all nodes share a machine. Without a list, a
            // loopback address is ignored: it is typically just the unused peer listener.
            let is_told = |address: &&String| {
                !is_every_address(address) && (is_listed || !is_loopback(address))
            };
            let known = [&node.client, &node.peer].into_iter().find(is_told);
            // A peer listed only with wildcard addresses must be on this machine.
            let host = known.and_then(|address| host(address)).unwrap_or(machine).to_owned();
            let settings = ["advertise.client", "advertise.peer", "advertise.kafka"];
            let addresses = [&mut node.client, &mut node.peer, &mut node.kafka];
            for (address, setting) in addresses.into_iter().zip(settings) {
                if let Some((_, port)) =
                    address.rsplit_once(':').filter(|_| is_every_address(address))
                {
                    let advertised = format!("{host}:{port}");
                    let configured = std::mem::replace(address, advertised.clone());
                    let setting = if is_listed { "cluster.nodes" } else { setting };
                    derived.push(DerivedAddress { configured, advertised, setting });
                }
            }
        }
        self.nodes = nodes;
        derived
    }

    /// Returns a Kafka address that several listed nodes have. [`Self::derive_addresses`] gives the
    /// same one to all nodes that share a host.
    #[must_use]
    pub fn shared_kafka_address(&self) -> Option<&str> {
        let mut seen = BTreeSet::new();
        let mut addresses = self.nodes.iter().map(|node| node.kafka.as_str());
        addresses.find(|address| !address.is_empty() && !seen.insert(*address))
    }

    /// Checks that a node with seeds has an id of its own, and that they can reach it.
    pub(super) fn check_seeds(&self, has_id: bool) -> Result<(), ConfigError> {
        let seeds = &self.cluster.seeds;
        let why = if !self.nodes.is_empty() && !self.node.rack.is_empty() {
            "node.rack has no effect when cluster.nodes is set: specify the rack in that list"
        } else if seeds.is_empty() {
            return Ok(());
        } else if !self.nodes.is_empty() {
            "cluster.seeds and cluster.nodes are alternatives: set only one of them"
        } else if !has_id {
            "cluster.seeds requires node.id: give this node an id that no other node has"
        } else if self.listed_nodes().iter().all(|own| is_loopback(&own.peer))
            && !seeds.iter().any(|seed| is_loopback(seed))
        {
            "the seeds are on other machines, and cannot reach this node's local peer address: set listen.peer or advertise.peer"
        } else {
            return Ok(());
        };
        Err(ConfigError::Contradiction(why.to_owned()))
    }

    /// Checks `[advertise]` against the node list, so that all nodes advertise the same addresses.
    pub(super) fn check_advertised(&self) -> Result<(), ConfigError> {
        let Some(listed) = self.nodes.iter().find(|node| node.id == self.node.id) else {
            return Ok(());
        };
        let advertised = [
            ("advertise.client", &self.advertise.client, &listed.client),
            ("advertise.peer", &self.advertise.peer, &listed.peer),
            ("advertise.kafka", &self.advertise.kafka, &listed.kafka),
        ];
        let differs = advertised.iter().find(|(_, own, listed)| !own.is_empty() && own != listed);
        differs.map_or(Ok(()), |(setting, own, listed)| {
            if listed.is_empty() {
                return Err(ConfigError::Contradiction(format!(
                    "{setting} cannot be combined with cluster.nodes, because the other nodes \
                     would not know it: remove {setting}, and add a kafka address to this node's \
                     entry in the list on every node"
                )));
            }
            Err(ConfigError::Contradiction(format!(
                "{setting} is {own}, but cluster.nodes says that this node is reached at \
                 {listed}: remove {setting}, or change the list on every node"
            )))
        })
    }
}

/// Returns the address at which a local process can reach a listener.
#[must_use]
pub fn reached_from_here(listens: &str) -> String {
    match listens.rsplit_once(':') {
        // `[::]` takes IPv4 too, and a machine may lack `::1`.
        Some((_, port)) if is_every_address(listens) => format!("127.0.0.1:{port}"),
        _ => listens.to_owned(),
    }
}

pub(super) fn is_loopback(address: &str) -> bool {
    host(address).is_some_and(|host| {
        let host = host.trim_start_matches('[').trim_end_matches(']');
        host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    })
}

pub(super) fn host(address: &str) -> Option<&str> {
    address.rsplit_once(':').map(|(host, _)| host)
}

fn port(address: &str) -> Option<&str> {
    address.rsplit_once(':').map(|(_, port)| port)
}
