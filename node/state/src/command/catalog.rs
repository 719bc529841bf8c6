//! The commands that change the catalog.

use waymark_proto::ids::{ClusterId, NodeId, ReplicaId, ShardId, TopicId};

use super::partition_moves::PartitionMoveChange;
use super::topology::TopologyChange;
use crate::access::{AccessChange, AuditRecord};
use crate::feature::Features;
use crate::mirror::MirrorChange;
use crate::topic_config::KeySet;

/// A node as the catalog knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeEntry {
    /// Its id.
    pub node: NodeId,
    /// Its rack, may be empty.
    pub rack: String,
    /// Its client address, `host:port`.
    pub client_address: String,
    /// Its peer address, `host:port`.
    pub peer_address: String,
}

/// A shard as the catalog knows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShardEntry {
    /// Its id.
    pub shard: ShardId,
    /// Its replicas, all of which are voters.
    pub replicas: Vec<ReplicaId>,
    /// The one node that may initialize it, and later its preferred leader, which may change.
    pub initializer: NodeId,
    /// Initialized, and its first entry committed (S12).
    pub initialized: bool,
    /// The pool it belongs to: topics of this replication factor.
    pub replication: u32,
}

/// Changes of the catalog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CatalogCommand {
    /// The first entry of a cluster. A second one changes nothing.
    BootstrapCluster {
        /// Generated randomly by the bootstrap node.
        cluster: ClusterId,
        /// 23 bits, the high part of every producer id.
        producer_salt: i64,
        /// The configured nodes.
        nodes: Vec<NodeEntry>,
    },
    /// Create the shards for topics of one replication factor, unless that pool exists. The first
    /// pool also receives the 4,096 group slots.
    CreatePool {
        /// The factor.
        replication: u32,
        /// Replicas and initializer of each new shard; their ids are given by the catalog, in this
        /// order.
        shards: Vec<(Vec<ReplicaId>, NodeId)>,
    },
    /// Permute the group slots before the first pool receives them. Later it changes nothing.
    ScatterSlots,
    /// A shard has committed its first entry.
    ShardInitialized {
        /// The shard.
        shard: ShardId,
    },
    /// Create a topic in the `Creating` phase. A retry with the same id and spec succeeds.
    CreateTopic {
        /// Its id, made by the client or the node.
        topic: TopicId,
        /// Its name.
        name: String,
        /// How many partitions.
        partitions: i32,
        /// Replication factor; its pool must exist.
        replication: u32,
        /// Configuration that differs from the defaults.
        configs: Vec<(String, String)>,
        /// The keys that `configs` may have.
        keys: KeySet,
        /// Unix ms.
        time_ms: i64,
    },
    /// All shards have applied a topic's step: creating or altering → ready, deleting → removed.
    TopicStep {
        /// The topic.
        topic: TopicId,
        /// The version that was propagated.
        version: u64,
    },
    /// Change a topic's configuration: value, or `None` for the default.
    AlterTopic {
        /// The topic.
        topic: TopicId,
        /// Key and new value.
        ops: Vec<(String, Option<String>)>,
        /// The keys that the configuration may have.
        keys: KeySet,
        /// Only if the topic has this version.
        expected_version: Option<u64>,
    },
    /// Change the cluster's defaults for the configuration of topics.
    AlterTopicDefaults {
        /// Key and new value; `None` restores the built-in one.
        ops: Vec<(String, Option<String>)>,
    },
    /// Add partitions to a topic.
    AddPartitions {
        /// The topic.
        topic: TopicId,
        /// The new number of partitions.
        total: i32,
    },
    /// Delete a topic.
    DeleteTopic {
        /// The topic.
        topic: TopicId,
        /// The first leader epoch of the next topic of the same name.
        successor_epoch: Option<i32>,
    },
    /// Create, follow, promote or adopt a mirror topic. Idempotent.
    Mirror {
        /// The topic.
        topic: TopicId,
        /// The change.
        change: MirrorChange,
    },
    /// From now on another replica of an initialized shard is the preferred leader.
    PreferLeader {
        /// The shard.
        shard: ShardId,
        /// The node of the preferred leader.
        node: NodeId,
    },
    /// A node has lost its data and has an empty disk: replace all its replicas under a new
    /// incarnation (S10, S12). Idempotent for the same disk.
    AdmitDisk {
        /// The node.
        node: NodeId,
        /// The journal on its disk.
        journal: u64,
    },
    /// A replica must not run under its id any more (S11): it is replaced under a new incarnation.
    /// May be repeated.
    ReplaceReplica {
        /// The shard.
        shard: ShardId,
        /// The replica to replace.
        old: ReplicaId,
        /// Whether the replica still votes. If so, the command is refused while the shard needs the
        /// replica for a majority.
        votes: bool,
    },
    /// A node's new replica has replaced its earlier ones in the shard's membership. Idempotent.
    ReplicaReplaced {
        /// Which shard.
        shard: ShardId,
        /// The new replica.
        replica: ReplicaId,
    },
    /// Allow nodes to write the entries of these features. Every disk in the cluster already
    /// records that it requires a program which supports them. Idempotent.
    ActivateFeatures {
        /// The features to activate.
        features: Features,
    },
    /// Change ACLs, a user or a quota.
    Access(AccessChange),
    /// Enable or disable the audit topic, or take a step of its copy of the history.
    AuditTopic(crate::access::AuditTopicChange),
    /// Changes the schema registry.
    Schema(crate::schemas::SchemaEntry),
    /// Change the cluster's role in its pair, or what it has of its peer.
    Standby(crate::standby::StandbyEntry),
    /// Change a group's settings.
    AlterGroup {
        /// The group.
        group: String,
        /// Key and new value; `None` restores the default.
        ops: Vec<(String, Option<String>)>,
    },
    /// Raise the numbers of the cluster's claim on its bucket.
    ClaimBucket {
        /// The new numbers.
        claim: crate::tiering::BucketClaim,
        /// Whether an operator has asked for it.
        is_forced: bool,
    },
    /// Change the nodes, or the homes of replicas.
    Topology(TopologyChange),
    /// Change which partitions move between shards.
    PartitionMove(PartitionMoveChange),
    /// Apply another command and, if it changes anything, add a record to the history.
    Audited(AuditRecord, Box<CatalogCommand>),
    /// The same, but a full history drops a change of its busiest principal, not its oldest.
    /// A new topic, or the first settings of a group, get the principal as their creator.
    AuditedFairly(AuditRecord, Box<CatalogCommand>),
    /// Allocate a range of producer ids to a node.
    AllocateProducerIds {
        /// The requesting node.
        node: NodeId,
        /// The number of ids.
        count: i32,
    },
}
