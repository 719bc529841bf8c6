//! Requests and responses of administration, as plain data.

use std::collections::BTreeMap;
use std::sync::Arc;

use waymark_proto::ids::{ClusterId, TopicId};

use crate::record::TopicPartition;

/// A topic to create.
#[derive(Debug, Clone, Default)]
pub struct NewTopic {
    pub(crate) name: String,
    pub(crate) partitions: Option<i32>,
    pub(crate) replication: Option<i32>,
    pub(crate) configs: BTreeMap<String, String>,
}

impl NewTopic {
    /// A topic with the cluster's defaults.
    pub fn new(name: impl Into<String>) -> Self {
        Self { name: name.into(), ..Self::default() }
    }

    /// Sets the number of partitions, at least 1.
    #[must_use]
    pub fn partitions(mut self, partitions: i32) -> Self {
        self.partitions = Some(partitions);
        self
    }

    /// Sets the number of replicas, from 1 to the number of nodes.
    #[must_use]
    pub fn replication_factor(mut self, replicas: i32) -> Self {
        self.replication = Some(replicas);
        self
    }

    /// Sets one of Kafka's topic keys. The cluster validates it.
    #[must_use]
    pub fn config(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        self.configs.insert(key.into(), value.into());
        self
    }
}

/// A topic in a list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicListing {
    /// Its name.
    pub name: String,
    /// The topic id. A recreated topic gets a new id.
    pub id: TopicId,
    /// The number of partitions.
    pub partitions: i32,
    /// The number of replicas per partition.
    pub replication: i32,
}

/// A topic in detail.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicDescription {
    /// Its name.
    pub name: Arc<str>,
    /// Its id.
    pub id: TopicId,
    /// The partitions, sorted by number.
    pub partitions: Vec<PartitionDescription>,
}

/// A partition in detail.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionDescription {
    /// Its number.
    pub partition: i32,
    /// The node that leads it; `None` during an election.
    pub leader: Option<i32>,
    /// The number of leader changes.
    pub leader_epoch: i32,
    /// Nodes with a vote.
    pub voters: Vec<i32>,
    /// The voters that are in sync.
    pub in_sync: Vec<i32>,
    /// The voters that are unreachable.
    pub offline: Vec<i32>,
}

/// A key of a topic and its value.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ConfigEntry {
    /// Kafka's name.
    pub key: String,
    /// The effective value.
    pub value: Option<String>,
    /// The value's source as the protocol names it, for example `TOPIC` or `DEFAULT`.
    pub source: String,
    /// Cannot be changed.
    pub read_only: bool,
    /// The legal values and their unit.
    pub legal: String,
}

/// All keys of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicConfig {
    /// The topic.
    pub topic: String,
    /// Increases with every change. Pass it as the expected version for a conditional change.
    pub version: i64,
    /// The entries, sorted by key.
    pub entries: Vec<ConfigEntry>,
}

impl TopicConfig {
    /// Returns the value of a key.
    #[must_use]
    pub fn value(&self, key: &str) -> Option<&str> {
        self.entries.iter().find(|entry| entry.key == key)?.value.as_deref()
    }
}

/// A change of one key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConfigChange {
    /// Sets the value.
    Set(String, String),
    /// Restores the default.
    Delete(String),
    /// Adds an item to a list.
    Append(String, String),
    /// Removes an item from a list.
    Subtract(String, String),
}

/// The records to delete.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DeleteRecordsBefore {
    /// The records below this offset.
    Offset(i64),
    /// All current records.
    HighWatermark,
}

/// A node's identity and version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerInfo {
    /// The cluster; `None` before it was formed.
    pub cluster_id: Option<ClusterId>,
    /// The node that answered.
    pub node_id: i32,
    /// Its version.
    pub version: String,
}

/// The cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterDescription {
    /// Its id; `None` before it was formed.
    pub cluster_id: Option<ClusterId>,
    /// Its nodes.
    pub nodes: Vec<NodeDescription>,
}

/// A node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeDescription {
    /// The node id.
    pub node_id: i32,
    /// The address for clients: `host:port`.
    pub address: Option<String>,
    /// The node's rack.
    pub rack: String,
    /// Whether the node is reachable by its peers.
    pub alive: bool,
    /// The number of partitions that the node leads.
    pub leaders: i32,
    /// The number of replicas that the node hosts.
    pub replicas: i32,
    /// Its version, where known.
    pub version: String,
}

/// The result of a health check.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Health {
    /// Every node answers, every partition has a leader and all its replicas.
    pub healthy: bool,
    /// The problems, each as subject and message.
    pub problems: Vec<(String, String)>,
    /// Notes that are not problems, such as an unfinished upgrade, each as subject and message.
    pub notes: Vec<(String, String)>,
}

/// The progress of a cluster upgrade.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UpgradeDescription {
    /// The version and features of each node.
    pub nodes: Vec<NodeProgram>,
    /// The features that at least one node supports.
    pub features: Vec<ClusterFeature>,
}

/// The version and features of a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeProgram {
    /// The node id.
    pub node_id: i32,
    /// Whether the node responded. If not, its other details are unknown.
    pub alive: bool,
    /// The version of its program.
    pub version: String,
    /// The features that its program supports.
    pub features: Vec<String>,
    /// The features that its data requires. A program without them refuses to start.
    pub needed_features: Vec<String>,
}

/// A feature that is activated irreversibly, and only once every node supports it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterFeature {
    /// Its name.
    pub name: String,
    /// A description for people.
    pub summary: String,
    /// Whether all nodes support the feature.
    pub supported: bool,
    /// Whether the feature is active.
    pub active: bool,
}

/// A comparison of a partition's replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaComparison {
    /// The partition.
    pub at: TopicPartition,
    /// Whether all replicas have the same bytes.
    pub identical: bool,
    /// The offsets compared: start inclusive, end exclusive.
    pub range: (i64, i64),
    /// The digest of each replica.
    pub replicas: Vec<ReplicaDigest>,
}

/// A comparison of replica state other than records: topics, groups and committed offsets.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct StateVerdict {
    /// The part of the state that was compared, as the nodes' logs name it.
    pub part: String,
    /// Whether all replicas have the same state.
    pub identical: bool,
    /// The digest of each replica.
    pub replicas: Vec<ReplicaDigest>,
}

/// One replica's digest.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ReplicaDigest {
    /// The replica's node.
    pub node_id: i32,
    /// The digest of the compared data, in hex; empty if the replica could not respond.
    pub digest: String,
}

/// A partition whose leadership is to move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderTransfer {
    /// The partition.
    pub at: TopicPartition,
    /// The new leader; `None` lets the cluster choose.
    pub to_node: Option<i32>,
}

/// The result of moving all leaderships off a node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LeadersMoved {
    /// One partition of each set that moved, with its new leader: partitions that share a replica
    /// set move together. Transferring these back restores all of the node's leaderships.
    pub moved: Vec<LeaderTransfer>,
    /// Partitions that the node still leads, each with the reason in words.
    pub left: BTreeMap<TopicPartition, String>,
}
