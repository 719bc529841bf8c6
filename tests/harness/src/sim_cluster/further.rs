//! A further cluster in a run. Its nodes have the usual names, which its own name server leads to
//! other hosts.

use std::sync::Arc;
use std::time::Duration;

use waymark_client_core::ClientConfig;
use waymark_mirror::{PairedCluster, SourceOptions};
use waymark_proto::transport::Purpose;

use super::{CLIENT_PORT, CLIENTS, KAFKA_PORT, SimCluster};
use crate::net::SimClock;
use crate::net::names::NameServer;
use crate::node_start::host;

pub(crate) fn further_host(cluster: &str, node: u32) -> String {
    format!("{cluster}-{node}")
}

impl SimCluster {
    /// Creates the machines of a further cluster, which nobody has started yet.
    pub(crate) fn further(&self, name: &str, nodes: u32, seed: u64) -> Self {
        self.acks.ignore();
        let names = NameServer::default();
        (1..=nodes).for_each(|node| names.exchange(host(node), further_host(name, node)));
        Self { own_hosts: names.clone(), names, ..Self::new(nodes, seed) }
    }

    pub(crate) fn correct_clocks(&self) {
        self.machines.iter().for_each(|machine| machine.clock.correct());
    }

    /// Returns how the commands of a pair reach this cluster.
    pub(crate) fn as_paired(&self, name: &str, seed: u64) -> PairedCluster {
        let addresses = |port| (1..=self.nodes()).map(move |node| format!("{}:{port}", host(node)));
        let dial = Arc::new(self.dial(CLIENTS, Purpose::Stream));
        let mut config = ClientConfig::new(addresses(CLIENT_PORT))
            .request_timeout(Duration::from_secs(2))
            .retry_backoff(Duration::from_millis(20), Duration::from_millis(200))
            .seed(seed)
            .dial(dial.clone())
            .clock(Arc::new(SimClock::default()));
        config.api_timeout = Duration::from_secs(5);
        let kafka = SourceOptions::new(addresses(KAFKA_PORT).collect(), dial);
        PairedCluster::new(name.to_owned(), config, kafka)
    }
}
