//! The nodes of a cluster, what they hold and what moves between them, read from a node's answer.

use std::collections::BTreeMap;

use waymark_proto::v1 as wire;

use super::partition_moves::PartitionMoveStatus;
use super::worded::{unsigned, worded};
use crate::metadata::grpc_address;

worded! {
    /// A node's part in its cluster.
    NodePhase {
        /// It copies the catalog, and serves no client yet.
        Joining = "joining",
        /// It leads, and receives replicas.
        Active = "active",
        /// It keeps its replicas, but leads only if no other node can.
        Draining = "draining",
        /// Its replicas move to other nodes.
        Leaving = "leaving",
        /// It has no replica, and its peers reject it.
        Removed = "removed",
    }
}

worded! {
    /// Why a replica moves.
    MoveReason {
        /// Its node leaves and does not answer, so the shard lacks a copy.
        Repair = "repair",
        /// Its node leaves.
        Removal = "removal",
        /// The replication factor changes.
        Replication = "replication",
        /// The catalog changes its voters. Every node has its data already.
        Catalog = "catalog",
        /// Another replica of the shard is in the same rack.
        Rack = "rack",
        /// Its node holds more than its share.
        Balance = "balance",
    }
}

worded! {
    /// How far a move has come.
    MoveStep {
        /// It has not begun.
        Planned = "planned",
        /// The targets start their replicas.
        Starting = "starting",
        /// The targets pull segments.
        Copying = "copying",
        /// The targets take the latest entries, and then replace the old voters.
        CatchingUp = "catching-up",
        /// The shard's leader has yet to abandon it.
        Cancelling = "cancelling",
    }
}

/// The nodes, what they hold, and what moves between them.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct ClusterLayout {
    /// All nodes by id, the removed ones too.
    pub nodes: Vec<NodeLayout>,
    /// The pools, by replication factor.
    pub pools: Vec<PoolLayout>,
    /// The shards, by id. The commands leave them out of their JSON.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub shards: Vec<ShardLayout>,
    /// The moves that have begun, then the planned ones in their order.
    pub moves: Vec<MoveStatus>,
    /// The estimated time until all of them have ended.
    pub time_left_ms: u64,
    /// Whether the automatic balance is paused. Its moves are not planned then.
    pub paused: bool,
    /// The limit of each move, on top of its shard's write rate.
    pub bytes_per_second: u64,
    /// What holds planned work up, with the cure.
    pub obstacles: Vec<String>,
    /// Whether no node joins or leaves, no pool changes, and nothing has to move.
    pub settled: bool,
    /// What it costs to declare a disk lost. Empty in the answer to any other call.
    #[cfg_attr(feature = "serde", serde(skip))]
    pub losses: Vec<ShardLoss>,
    /// The moves of partitions that have begun, then the planned ones; 1,000 at most.
    pub partition_moves: Vec<PartitionMoveStatus>,
    /// The topics of all of them, also of those that are not listed.
    pub moving_topics: Vec<String>,
}

/// A shard in use that has no majority without a lost disk.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct ShardLoss {
    /// Its id.
    pub shard: i32,
    /// The nodes whose replicas are not known to be lost. With none, all of its data is lost.
    pub survivors: Vec<i32>,
    /// Its partitions, by the name of their topic.
    pub partitions: BTreeMap<String, Vec<i32>>,
    /// Whether it serves groups and transactional ids.
    pub has_groups: bool,
}

/// A node and its share.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct NodeLayout {
    /// Its id.
    pub node_id: i32,
    /// Its address for gRPC clients.
    pub address: Option<String>,
    /// Its rack, which may be empty.
    pub rack: String,
    /// Its phase.
    pub phase: NodePhase,
    /// Whether it is removed, and may join again.
    pub may_return: bool,
    /// Whether it answers.
    pub alive: bool,
    /// Whether it votes in the catalog's shard.
    pub catalog_voter: bool,
    /// The number of other shards in which it votes.
    pub shards: i32,
    /// The number of those that it leads.
    pub led_shards: i32,
    /// Bytes of its segments; `None` if it has not reported them lately.
    pub bytes: Option<u64>,
    /// Free bytes of its disk; `None` likewise.
    pub free_bytes: Option<u64>,
    /// Why a draining node must not stop yet.
    pub must_run_because: Option<String>,
}

/// The shards of one replication factor.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct PoolLayout {
    /// The factor.
    pub replication: i32,
    /// The factor that it is to get. A pool takes a lower one at once, and a higher one at the end.
    pub target: i32,
    /// The number of its shards.
    pub shards: i32,
    /// The number of those that do not have `target` replicas yet.
    pub changing_shards: i32,
}

/// A set of partitions and groups that replicate together.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct ShardLayout {
    /// Its id; 0 is the catalog.
    pub shard: i32,
    /// Its leader, unless it lacks one or a majority.
    pub leader: Option<i32>,
    /// Nodes with a vote.
    pub voters: Vec<i32>,
    /// The voters that are in sync.
    pub in_sync: Vec<i32>,
    /// The voters that are unreachable.
    pub offline: Vec<i32>,
    /// The number of its partitions.
    pub partitions: i32,
    /// Bytes of one replica; `None` if none has reported them lately.
    pub bytes: Option<u64>,
    /// Bytes that it is written each second; `None` likewise.
    pub write_rate: Option<u64>,
}

/// A move of a shard's replicas.
#[derive(Debug, Clone, PartialEq, Eq)]
#[cfg_attr(feature = "serde", derive(serde::Serialize))]
#[non_exhaustive]
pub struct MoveStatus {
    /// Its id, once it has begun.
    pub id: Option<i64>,
    /// The shard.
    pub shard: i32,
    /// The nodes that lose a voter.
    pub from: Vec<i32>,
    /// The nodes that get one.
    pub to: Vec<i32>,
    /// Why.
    pub reason: MoveReason,
    /// How far it has come.
    pub step: MoveStep,
    /// The bytes that all its targets need.
    pub bytes: u64,
    /// The bytes that they have.
    pub copied_bytes: u64,
    /// Its rate, once that is measured.
    pub bytes_per_second: Option<u64>,
    /// The estimated time until it ends, its wait for other moves included.
    pub time_left_ms: u64,
}

impl ClusterLayout {
    /// Returns a node, unless it has never joined.
    #[must_use]
    pub fn node(&self, id: i32) -> Option<&NodeLayout> {
        self.nodes.iter().find(|node| node.node_id == id)
    }

    pub(crate) fn read(it: wire::ClusterLayout) -> Self {
        let pool = |wire::PoolLayout { replication, target, shards, changing_shards }| PoolLayout {
            replication,
            target,
            shards,
            changing_shards,
        };
        Self {
            nodes: it.nodes.into_iter().map(node).collect(),
            pools: it.pools.into_iter().map(pool).collect(),
            shards: it.shards.into_iter().map(shard).collect(),
            moves: it.moves.into_iter().map(move_status).collect(),
            time_left_ms: unsigned(it.time_left_ms),
            paused: it.paused,
            bytes_per_second: unsigned(it.bytes_per_second),
            obstacles: it.obstacles,
            settled: it.settled,
            losses: it.losses.into_iter().map(shard_loss).collect(),
            partition_moves: it
                .partition_moves
                .into_iter()
                .map(PartitionMoveStatus::read)
                .collect(),
            moving_topics: it.moving_topics,
        }
    }
}

fn node(it: wire::NodeLayout) -> NodeLayout {
    let (phase, node) = (NodePhase::read(it.phase()), it.node.unwrap_or_default());
    NodeLayout {
        node_id: node.node_id,
        address: grpc_address(&node.endpoints).map(|address| address.to_string()),
        rack: node.rack,
        phase,
        may_return: it.may_return,
        alive: it.alive,
        catalog_voter: it.catalog_voter,
        shards: it.shards,
        led_shards: it.led_shards,
        bytes: it.bytes.map(unsigned),
        free_bytes: it.free_bytes.map(unsigned),
        must_run_because: it.must_run_because,
    }
}

fn shard(it: wire::ShardLayout) -> ShardLayout {
    ShardLayout {
        shard: it.shard,
        leader: it.leader,
        voters: it.voters,
        in_sync: it.in_sync,
        offline: it.offline,
        partitions: it.partitions,
        bytes: it.bytes.map(unsigned),
        write_rate: it.write_rate.map(unsigned),
    }
}

fn shard_loss(loss: wire::ShardLoss) -> ShardLoss {
    ShardLoss {
        shard: loss.shard,
        survivors: loss.survivors,
        partitions: loss.topics.into_iter().map(|topic| (topic.name, topic.partitions)).collect(),
        has_groups: loss.has_groups,
    }
}

fn move_status(it: wire::MoveStatus) -> MoveStatus {
    MoveStatus {
        id: it.id,
        shard: it.shard,
        reason: MoveReason::read(it.reason()),
        step: MoveStep::read(it.step()),
        from: it.from_nodes,
        to: it.to_nodes,
        bytes: unsigned(it.bytes),
        copied_bytes: unsigned(it.copied_bytes),
        bytes_per_second: it.bytes_per_second.map(unsigned),
        time_left_ms: unsigned(it.time_left_ms),
    }
}
