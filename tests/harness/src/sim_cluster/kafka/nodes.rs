//! A Kafka client's view of the cluster: brokers, leaders and connections. It is no kinder than
//! librdkafka: it knows only the brokers of the latest Metadata, asks a node to which it is already
//! connected, and looks up leaders only after a broken connection or one of a few error codes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use kafka_protocol::messages::{ApiKey, MetadataResponse, TopicName};
use kafka_protocol::protocol::{Request, StrBytes};
use tokio::time::{Instant, timeout};

use super::super::TOPIC;
use super::super::translation::failed;
use super::connection::KafkaConnection;
use super::metadata::metadata;
use super::pipeline::Pipeline;
use super::read_epochs::ReadEpochs;
use crate::net::SimDial;

/// A client waits for so many attempts' time for an answer that any node can give, because nodes
/// delay Metadata after a leader has died.
const ATTEMPTS_OF_A_LOOKUP: u32 = 3;
/// The leader epoch of a node that does not know it.
pub(super) const NO_EPOCH: i32 = -1;

/// A partition's leader.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Leader {
    pub(super) node: u32,
    pub(super) epoch: i32,
}

#[derive(Debug)]
pub(crate) struct KafkaNodes {
    dial: SimDial,
    /// The timeout of one attempt.
    pub(super) attempt: Duration,
    /// The topic whose leaders the client knows.
    pub(super) topic: TopicName,
    bootstrap: RangeInclusive<u32>,
    /// Whether the client has yet to learn the brokers from its bootstrap servers.
    is_bootstrapping: bool,
    /// The only nodes to which the client connects.
    brokers: BTreeSet<u32>,
    /// The brokers whose latest connection broke.
    down: BTreeSet<u32>,
    /// Nodes that are equally fit for a lookup take turns, from this one on.
    next_asked: u32,
    leaders: BTreeMap<u32, u32>,
    /// The highest leader epoch of each partition. It outlives the leader, and the topic too.
    epochs: BTreeMap<u32, i32>,
    /// The leader epochs of what the client has read.
    pub(super) read_epochs: ReadEpochs,
    /// Whether the cached leaders need a refresh.
    is_outdated: bool,
    connections: BTreeMap<u32, KafkaConnection>,
    /// When each node was last sent a request.
    used: BTreeMap<u32, Instant>,
}

/// Returns the name of the workload's topic.
pub(super) fn topic() -> TopicName {
    TopicName(StrBytes::from_static_str(TOPIC))
}

/// Returns whether librdkafka looks up the leader after this error. After any other that it may
/// retry, such as `NOT_ENOUGH_REPLICAS` or `REQUEST_TIMED_OUT`, it asks the same node again.
fn refreshes_leaders(call: ApiKey, code: i16) -> bool {
    match code {
        // No leader, another leader, no broker, no replica, a storage error.
        5 | 6 | 8 | 9 | 56 => true,
        // An unknown topic or partition.
        3 => call != ApiKey::ListOffsets,
        // An old or unknown leader epoch, an offset that is not available.
        74 | 75 | 78 => call != ApiKey::Produce,
        _ => false,
    }
}

impl KafkaNodes {
    /// Creates the view of a new client, which tries the bootstrap server `first` first.
    pub(in super::super) fn new(
        bootstrap: RangeInclusive<u32>,
        first: u32,
        dial: SimDial,
        attempt: Duration,
    ) -> Self {
        Self {
            dial,
            attempt,
            topic: topic(),
            brokers: bootstrap.clone().collect(),
            bootstrap,
            is_bootstrapping: true,
            down: BTreeSet::new(),
            next_asked: first,
            leaders: BTreeMap::new(),
            epochs: BTreeMap::new(),
            read_epochs: ReadEpochs::default(),
            is_outdated: true,
            connections: BTreeMap::new(),
            used: BTreeMap::new(),
        }
    }

    /// Makes the client use another topic than the workload's.
    pub(crate) fn of_topic(self, name: String) -> Self {
        Self { topic: TopicName(StrBytes::from_string(name)), ..self }
    }

    /// Notes a partition's error code in the response to `call`.
    pub(super) fn note_error(&mut self, call: ApiKey, code: i16) {
        self.is_outdated |= refreshes_leaders(call, code);
    }

    /// Notes that the connection to a node broke or timed out. The client returns to its bootstrap
    /// servers only when all brokers that it knows are down.
    pub(super) fn note_broken(&mut self, node: u32) {
        self.is_outdated = true;
        self.down.insert(node);
        if self.brokers.is_subset(&self.down) {
            (self.brokers, self.is_bootstrapping) = (self.bootstrap.clone().collect(), true);
            self.down.clear();
        }
    }

    pub(super) fn knows(&self, node: u32) -> bool {
        self.brokers.contains(&node)
    }

    /// Returns a partition's leader, after a refresh if one is due.
    pub(super) async fn leader(&mut self, partition: u32) -> io::Result<Leader> {
        self.refresh_if_due().await?;
        self.cached_leader(partition).ok_or_else(|| failed("nobody leads the partition"))
    }

    /// Returns a partition's leader. If there is none, a refresh becomes due.
    pub(super) fn cached_leader(&mut self, partition: u32) -> Option<Leader> {
        let node = self.leaders.get(&partition).copied().filter(|node| self.knows(*node));
        self.is_outdated |= node.is_none();
        Some(Leader { node: node?, epoch: *self.epochs.get(&partition)? })
    }

    pub(super) async fn refresh_if_due(&mut self) -> io::Result<()> {
        if self.is_outdated {
            let (node, topic) = (self.any_node(), self.topic.clone());
            let answer = metadata(self, node, Some(topic)).await?;
            self.believe(&answer);
            (self.is_outdated, self.is_bootstrapping) = (false, false);
        }
        Ok(())
    }

    fn believe(&mut self, answer: &MetadataResponse) {
        let listed = answer.brokers.iter().map(|broker| u32::try_from(broker.node_id.0));
        self.brokers = listed.flatten().collect();
        self.connections.retain(|node, _| self.brokers.contains(node));
        if answer.topics.iter().any(|topic| topic.error_code != 0) {
            self.leaders.clear();
        }
        for told in answer.topics.iter().flat_map(|topic| &topic.partitions) {
            let Ok(partition) = u32::try_from(told.partition_index) else { continue };
            let known = self.epochs.entry(partition).or_insert(NO_EPOCH);
            // Neither a lower epoch nor another leader in the same one is a fault: a node may lag,
            // and a leader that is deposed before its first entry leaves its epoch to the next.
            if told.leader_epoch != NO_EPOCH && told.leader_epoch < *known {
                continue;
            }
            *known = told.leader_epoch;
            match u32::try_from(told.leader_id.0) {
                Ok(node) => drop(self.leaders.insert(partition, node)),
                Err(_) => drop(self.leaders.remove(&partition)),
            }
        }
    }

    /// Chooses the node for a request that any node can serve: of the connected ones, the one that
    /// has been idle for the fewest whole seconds. Only a client without a connection opens one.
    fn any_node(&mut self) -> u32 {
        let in_turn = self.brokers.range(self.next_asked..);
        let in_turn = in_turn.chain(self.brokers.range(..self.next_asked)).copied();
        let idle = |node: &u32| match self.used.get(node) {
            Some(used) if self.connections.contains_key(node) => used.elapsed().as_secs(),
            _ => u64::MAX,
        };
        let node = in_turn.min_by_key(idle).unwrap_or(*self.bootstrap.start());
        self.next_asked = node + 1;
        node
    }

    /// Sends a request to any node.
    pub(super) async fn call_any<R: Request>(
        &mut self,
        request: &R,
        version: i16,
    ) -> io::Result<R::Response> {
        if self.is_bootstrapping {
            self.refresh_if_due().await?;
        }
        let node = self.any_node();
        self.look_up(node, request, version).await
    }

    /// Sends a request whose answer a node may delay.
    pub(super) async fn look_up<R: Request>(
        &mut self,
        node: u32,
        request: &R,
        version: i16,
    ) -> io::Result<R::Response> {
        self.call_within(ATTEMPTS_OF_A_LOOKUP * self.attempt, node, request, version).await
    }

    pub(super) async fn call<R: Request>(
        &mut self,
        node: u32,
        request: &R,
        version: i16,
    ) -> io::Result<R::Response> {
        self.call_within(self.attempt, node, request, version).await
    }

    async fn call_within<R: Request>(
        &mut self,
        patience: Duration,
        node: u32,
        request: &R,
        version: i16,
    ) -> io::Result<R::Response> {
        let mut connection = self.take(node).await?;
        let answer = timeout(patience, connection.call(request, version)).await;
        let answer = answer.map_err(failed).flatten().inspect_err(|_| self.note_broken(node))?;
        self.put_back(node, connection);
        Ok(answer)
    }

    /// Takes or opens the connection to a node. The caller must put it back with no request in
    /// flight, or note that it broke.
    pub(super) async fn take(&mut self, node: u32) -> io::Result<KafkaConnection> {
        self.used.insert(node, Instant::now());
        if let Some(open) = self.connections.remove(&node) {
            return Ok(open);
        }
        let opened = timeout(self.attempt, KafkaConnection::open(&self.dial, node)).await;
        opened.map_err(failed).flatten().inspect_err(|_| self.note_broken(node))
    }

    pub(super) fn put_back(&mut self, node: u32, connection: KafkaConnection) {
        self.down.remove(&node);
        if self.knows(node) {
            self.connections.insert(node, connection);
        }
    }

    /// Opens a connection of its own to a group's coordinator, which becomes a known broker.
    pub(super) fn connect_to_coordinator(&mut self, node: u32) -> Pipeline {
        self.brokers.insert(node);
        Pipeline::open(self.dial.clone(), node)
    }
}
