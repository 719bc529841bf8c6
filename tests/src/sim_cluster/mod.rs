//! Runs real nodes on the simulated network, disk, clock and randomness. Owns the disks, which
//! survive crashes, and access to the nodes' internal state. Nodes and clients run the product's
//! code.

pub(crate) mod client;
pub(crate) mod client_settings;
mod conditional;
mod control;
mod convergence;
mod journal_rot;
pub mod kafka;
mod machine;
mod member;
pub mod node_client;
pub(crate) mod operator;
pub(crate) mod real;
mod segment_rot;
mod settings;
mod side_topics;
pub mod single_calls;
mod stops;
pub(crate) mod translation;

use std::ops::RangeInclusive;
use std::sync::Arc;

use rand::SeedableRng;
use rand::rngs::SmallRng;
use waymark_node::consensus::Consensus;
use waymark_proto::transport::Purpose;

use self::client::WaymarkClient;
use self::kafka::KafkaClient;
use self::machine::SimMachine;
use self::settings::Needs;
use self::single_calls::SingleCalls;
use crate::checkers::ack_checker::DurabilityClaims;
use crate::disk::SimDisk;
use crate::log_client::{Clients, LogClient};
use crate::net::SimDial;
use crate::net::call_faults::CallFaults;
use crate::node_start::host;

/// Where a node listens on its simulated host.
const CLIENT_PORT: u16 = 7001;
const PEER_PORT: u16 = 7101;
const KAFKA_PORT: u16 = 9092;
/// All clients share this host name for call faults.
const CLIENTS: &str = "client";
/// The topic of the workload.
const TOPIC: &str = "load";
/// More than there are shards, so that some share one.
const PARTITIONS: u32 = 5;
/// Replicas per partition in a cluster of real processes.
const REPLICAS: u32 = 3;

/// A cluster of real nodes.
#[derive(Debug, Default)]
pub struct SimCluster {
    seed: u64,
    needs: Needs,
    machines: Vec<Arc<SimMachine>>,
    /// The call faults to inject. With `None`, connections have no relay.
    calls: Option<CallFaults>,
    acks: DurabilityClaims,
    /// Whether half of the clients speak Kafka's protocol.
    mixes_protocols: bool,
}

impl SimCluster {
    /// Creates `nodes` machines with empty disks. The seed determines disk latency, clock skew and
    /// node settings.
    #[must_use]
    pub fn new(nodes: u32, seed: u64) -> Self {
        let mut random = SmallRng::seed_from_u64(seed);
        let count = nodes as usize;
        let machines = (0..nodes).map(|_| Arc::new(SimMachine::new(count, &mut random))).collect();
        Self { seed, machines, ..Self::default() }
    }

    /// Makes nodes keep their logs below checkpoints, so that peers can supply damaged entries.
    #[must_use]
    pub fn keeping_logs(self) -> Self {
        Self { needs: Needs { kept_logs: true, ..self.needs }, ..self }
    }

    /// Makes idle producers expire quickly, and disables the topic's retention holds.
    #[must_use]
    pub fn with_short_memory(self) -> Self {
        Self { needs: Needs { short_memory: true, ..self.needs }, ..self }
    }

    /// Makes all nodes leave batches in journal files, and disables the topic's retention holds.
    #[must_use]
    pub fn with_references(self) -> Self {
        Self { needs: Needs { references: true, ..self.needs }, ..self }
    }

    /// Enables call faults.
    #[must_use]
    pub fn with_faulty_calls(self) -> Self {
        Self { calls: Some(CallFaults::new(self.seed)), ..self }
    }

    /// Makes some clients speak Kafka's protocol instead of gRPC.
    #[must_use]
    pub fn with_kafka_clients(self) -> Self {
        Self { mixes_protocols: true, ..self }
    }

    /// Sets the list in which the nodes' acks are collected.
    #[must_use]
    pub fn reporting_acks_to(self, acks: &DurabilityClaims) -> Self {
        Self { acks: acks.clone(), ..self }
    }

    fn dial(&self, from: &str, purpose: Purpose) -> SimDial {
        SimDial::new(from, purpose, self.calls.clone())
    }

    /// Returns the leader with the highest term.
    fn latest(&self, leads: impl Fn(&SimMachine) -> Option<u64>) -> Option<u32> {
        let leaders = (1..).zip(&self.machines);
        let leaders = leaders.filter_map(|(node, machine)| Some((leads(machine)?, node)));
        leaders.max().map(|(_, node)| node)
    }

    fn new_client(&self, seed: u64) -> WaymarkClient {
        self.beginning_at(1..=self.nodes(), seed)
    }

    fn beginning_at(&self, nodes: RangeInclusive<u32>, seed: u64) -> WaymarkClient {
        let topic = settings::of_topic(self.seed, self.needs);
        WaymarkClient::new(nodes, seed, self.dial(CLIENTS, Purpose::Stream)).making(topic)
    }

    fn caller_of(&self, nodes: RangeInclusive<u32>, seed: u64) -> SingleCalls {
        let addresses = nodes.map(|node| format!("{}:{CLIENT_PORT}", host(node)));
        let dial = Arc::new(self.dial(CLIENTS, Purpose::Client));
        SingleCalls::new(dial, addresses.collect(), seed)
    }

    /// Returns whether every node runs and no replica lags by more than `entries`.
    fn is_within(&self, entries: u64) -> bool {
        let running = self.machines.iter().map(|machine| machine.replicas().clone());
        let nodes = running.collect::<Option<Vec<Consensus>>>();
        nodes.is_some_and(|nodes| convergence::is_whole(&nodes, entries))
    }

    fn nodes(&self) -> u32 {
        u32::try_from(self.machines.len()).expect("a cluster has a handful of nodes")
    }

    fn disks(&self) -> Vec<SimDisk> {
        self.machines.iter().map(|machine| machine.disk.clone()).collect()
    }

    fn machine(&self, node: u32) -> &Arc<SimMachine> {
        &self.machines[node as usize - 1]
    }
}

impl Clients for SimCluster {
    fn partitions(&self) -> u32 {
        PARTITIONS
    }

    fn replicas(&self) -> u32 {
        settings::replication(self.nodes(), self.seed)
    }

    fn client(&self, seed: u64) -> Box<dyn LogClient> {
        let client = self.new_client(seed);
        if !self.mixes_protocols || seed.is_multiple_of(2) {
            return Box::new(client);
        }
        let first = u32::try_from(seed % u64::from(self.nodes())).unwrap_or_default() + 1;
        // Call faults are implemented only for gRPC.
        let dial = SimDial::new(CLIENTS, Purpose::Client, None);
        Box::new(KafkaClient::new(self.nodes(), first, client, dial))
    }

    fn caller(&self, seed: u64) -> SingleCalls {
        self.caller_of(1..=self.nodes(), seed)
    }
}
