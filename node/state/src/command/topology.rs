//! The commands that change the nodes of a cluster and the homes of its replicas.

use std::collections::BTreeMap;

use waymark_proto::ids::{NodeId, ShardId};

use crate::feature::Features;

/// A node's rack and addresses, as a configuration gives them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NodeInfo {
    /// Its id.
    pub node: NodeId,
    /// Its rack, may be empty.
    pub rack: String,
    /// Its address for clients.
    pub client_address: String,
    /// Its address for peers.
    pub peer_address: String,
    /// Its addresses for Kafka's clients, by the name of the listener.
    pub kafka_addresses: BTreeMap<String, String>,
    /// Whether it has `cluster.seeds`, so that no list of nodes speaks for it.
    pub uses_seeds: bool,
}

/// Why a replica moves, the most urgent reason first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MoveReason {
    /// Its node leaves and does not answer, so the shard lacks a copy.
    Repair,
    /// Its node leaves.
    Removal,
    /// The replication factor changes.
    Replication,
    /// The catalog changes its voters. Every node has its data already.
    Catalog,
    /// Another replica of the shard is in the same rack.
    Rack,
    /// Its node holds more than its share.
    Balance,
}

impl MoveReason {
    /// All reasons, in the order of their stored numbers.
    pub const ALL: [Self; 6] =
        [Self::Repair, Self::Removal, Self::Replication, Self::Catalog, Self::Rack, Self::Balance];

    /// Returns the word that operators see.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Repair => "repair",
            Self::Removal => "removal",
            Self::Replication => "replication",
            Self::Catalog => "catalog",
            Self::Rack => "rack",
            Self::Balance => "balance",
        }
    }

    /// Returns whether the move belongs to the automatic balance, which an operator may pause.
    #[must_use]
    pub const fn is_optional(self) -> bool {
        matches!(self, Self::Rack | Self::Balance)
    }
}

/// A change of a shard's voters that has not begun.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PlannedMove {
    /// The shard.
    pub shard: ShardId,
    /// The nodes that get a voter.
    pub adding: Vec<NodeId>,
    /// The nodes that lose theirs.
    pub removing: Vec<NodeId>,
    /// Why.
    pub reason: MoveReason,
}

/// Changes of the nodes and of the homes of replicas. Each may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopologyChange {
    /// Give an incarnation to a new node, to one that returns, or to one that has lost its disk.
    Join {
        /// The node.
        info: NodeInfo,
        /// The journal on its disk.
        journal: u64,
        /// The features that its program supports.
        features: Features,
    },
    /// Record a node's rack and addresses.
    UpdateNode {
        /// The node.
        info: NodeInfo,
        /// The first incarnation of its disk. A replaced disk changes nothing.
        disk: u32,
    },
    /// Give a node's disk up, whatever that costs, so that any empty disk may replace it.
    DeclareLost {
        /// The node.
        node: NodeId,
        /// The first incarnation of that disk. If the node has a newer one, nothing changes.
        disk: u32,
    },
    /// A joining node has kept up with the catalog, and becomes active.
    FinishJoin(NodeId),
    /// Move the leaderships away from a node.
    Drain(NodeId),
    /// Let a drained node lead again.
    Undrain(NodeId),
    /// Begin to remove nodes.
    Remove {
        /// The nodes.
        nodes: Vec<NodeId>,
        /// The node that takes their replicas where it can.
        successor: Option<NodeId>,
    },
    /// Cancel the removal of nodes, even a finished one.
    Add(Vec<NodeId>),
    /// A leaving node has no replica left.
    FinishRemoval(NodeId),
    /// Assign new replicas, which the shard's leader then makes voters.
    StartMove(PlannedMove),
    /// Ask the shard's leader to abandon the move with this id.
    CancelMove(u64),
    /// The shard's leader reports the committed outcome of a move.
    EndMove {
        /// The shard.
        shard: ShardId,
        /// The move.
        id: u64,
        /// Whether the new voters have replaced the old ones. If not, they never will.
        has_switched: bool,
    },
    /// Change the replication factor of a pool and of its topics.
    SetReplication {
        /// The pool's factor.
        from: u32,
        /// Its new factor. The same factor cancels a rise.
        to: u32,
    },
    /// Change the settings of the automatic balance.
    SetBalance {
        /// Whether it begins no further move.
        is_paused: Option<bool>,
        /// Bytes per second of each move; 0 restores the configured rate.
        rate: Option<u64>,
        /// Whether it may move the leaders that operators have chosen.
        unpins: bool,
    },
    /// Set the preferred leader of a shard.
    SetLeader {
        /// The shard.
        shard: ShardId,
        /// The node.
        node: NodeId,
        /// Whether this is an operator's choice, which the balance leaves alone.
        pins: bool,
    },
    /// Create further shards for a pool.
    ExtendPool {
        /// The pool's factor.
        replication: u32,
        /// The number of shards that it must have now.
        size: u64,
        /// The nodes of each new shard, its initializer first.
        shards: Vec<Vec<NodeId>>,
    },
    /// Let a further shard take partitions, now that it is initialized.
    OpenShard(ShardId),
    /// Forget a shard that has neither partitions nor groups.
    DropShard(ShardId),
    /// Activate features, unless a node has joined since the check of the programs.
    FinishUpgrade {
        /// The features.
        features: Features,
        /// The nodes whose disks have recorded them.
        checked: Vec<NodeId>,
    },
}
