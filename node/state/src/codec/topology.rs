//! The stored form of changes of the topology, and of nodes and moves.

use waymark_proto::ids::{NodeId, ReplicaId, ShardId};
use waymark_proto::stored::topology_entry::{self as entry, Change};
use waymark_proto::stored::{self, stored_move::Added};

use super::DecodeError;
use crate::catalog::{Move, NodeList, NodePhase, NodeRecord};
use crate::command::{MoveReason, NodeInfo, PlannedMove, TopologyChange};
use crate::feature::Features;

fn numbers(nodes: Vec<NodeId>) -> Vec<u32> {
    nodes.into_iter().map(|node| node.0).collect()
}

fn nodes(numbers: Vec<u32>) -> Vec<NodeId> {
    numbers.into_iter().map(NodeId).collect()
}

fn reason(number: u32) -> Result<MoveReason, DecodeError> {
    MoveReason::ALL.get(number as usize).copied().ok_or(DecodeError::OutOfRange("the reason"))
}

fn info(stored: Option<stored::StoredNodeInfo>) -> Result<NodeInfo, DecodeError> {
    stored.map(NodeInfo::from).ok_or(DecodeError::Missing("node"))
}

pub(super) fn stored_change(change: TopologyChange) -> stored::TopologyEntry {
    let list = |nodes| entry::Nodes { nodes: numbers(nodes) };
    let change = match change {
        TopologyChange::Join { info, journal, features } => {
            let (info, features) = (Some(info.into()), features.names());
            Change::Join(entry::Join { info, journal, features })
        }
        TopologyChange::UpdateNode { info, disk } => {
            Change::UpdateNode(entry::UpdateNode { info: Some(info.into()), disk })
        }
        TopologyChange::DeclareLost { node, disk } => {
            Change::DeclareLost(entry::DeclareLost { node: node.0, disk })
        }
        TopologyChange::FinishJoin(node) => Change::FinishJoin(node.0),
        TopologyChange::Drain(node) => Change::Drain(node.0),
        TopologyChange::Undrain(node) => Change::Undrain(node.0),
        TopologyChange::Remove { nodes, successor } => {
            let (nodes, successor) = (numbers(nodes), successor.map(|node| node.0));
            Change::Remove(entry::Remove { nodes, successor })
        }
        TopologyChange::Add(nodes) => Change::Add(list(nodes)),
        TopologyChange::FinishRemoval(node) => Change::FinishRemoval(node.0),
        TopologyChange::StartMove(it) => Change::StartMove(entry::StartMove {
            shard: it.shard.0,
            adding: numbers(it.adding),
            removing: numbers(it.removing),
            reason: it.reason as u32,
        }),
        TopologyChange::CancelMove(id) => Change::CancelMove(id),
        TopologyChange::EndMove { shard, id, has_switched } => {
            Change::EndMove(entry::EndMove { shard: shard.0, id, switched: has_switched })
        }
        TopologyChange::SetReplication { from, to } => {
            Change::SetReplication(stored::ReplicationChange { from, to })
        }
        TopologyChange::SetBalance { is_paused, rate, unpins } => {
            Change::SetBalance(entry::SetBalance { paused: is_paused, rate, unpins })
        }
        TopologyChange::SetLeader { shard, node, pins } => {
            Change::SetLeader(entry::SetLeader { shard: shard.0, node: node.0, pins })
        }
        TopologyChange::ExtendPool { replication, size, shards } => {
            let shards = shards.into_iter().map(list).collect();
            Change::ExtendPool(entry::ExtendPool { replication, size, shards })
        }
        TopologyChange::OpenShard(shard) => Change::OpenShard(shard.0),
        TopologyChange::DropShard(shard) => Change::DropShard(shard.0),
        TopologyChange::FinishUpgrade { features, checked } => {
            let (features, checked) = (features.names(), numbers(checked));
            Change::FinishUpgrade(entry::FinishUpgrade { features, checked })
        }
    };
    stored::TopologyEntry { change: Some(change) }
}

pub(super) fn change(stored: stored::TopologyEntry) -> Result<TopologyChange, DecodeError> {
    Ok(match stored.change.ok_or(DecodeError::Missing("change"))? {
        // A joining node may know more features than this one. Only the active ones matter.
        Change::Join(it) => TopologyChange::Join {
            info: info(it.info)?,
            journal: it.journal,
            features: Features::known_of(it.features),
        },
        Change::UpdateNode(it) => {
            TopologyChange::UpdateNode { info: info(it.info)?, disk: it.disk }
        }
        Change::DeclareLost(entry::DeclareLost { node, disk }) => {
            TopologyChange::DeclareLost { node: NodeId(node), disk }
        }
        Change::FinishJoin(node) => TopologyChange::FinishJoin(NodeId(node)),
        Change::Drain(node) => TopologyChange::Drain(NodeId(node)),
        Change::Undrain(node) => TopologyChange::Undrain(NodeId(node)),
        Change::Remove(it) => {
            TopologyChange::Remove { nodes: nodes(it.nodes), successor: it.successor.map(NodeId) }
        }
        Change::Add(it) => TopologyChange::Add(nodes(it.nodes)),
        Change::FinishRemoval(node) => TopologyChange::FinishRemoval(NodeId(node)),
        Change::StartMove(it) => TopologyChange::StartMove(PlannedMove {
            shard: ShardId(it.shard),
            adding: nodes(it.adding),
            removing: nodes(it.removing),
            reason: reason(it.reason)?,
        }),
        Change::CancelMove(id) => TopologyChange::CancelMove(id),
        Change::EndMove(entry::EndMove { shard, id, switched }) => {
            TopologyChange::EndMove { shard: ShardId(shard), id, has_switched: switched }
        }
        Change::SetReplication(it) => TopologyChange::SetReplication { from: it.from, to: it.to },
        Change::SetBalance(it) => {
            TopologyChange::SetBalance { is_paused: it.paused, rate: it.rate, unpins: it.unpins }
        }
        Change::SetLeader(entry::SetLeader { shard, node, pins }) => {
            TopologyChange::SetLeader { shard: ShardId(shard), node: NodeId(node), pins }
        }
        Change::ExtendPool(entry::ExtendPool { replication, size, shards }) => {
            let shards = shards.into_iter().map(|it| nodes(it.nodes)).collect();
            TopologyChange::ExtendPool { replication, size, shards }
        }
        Change::OpenShard(shard) => TopologyChange::OpenShard(ShardId(shard)),
        Change::DropShard(shard) => TopologyChange::DropShard(ShardId(shard)),
        Change::FinishUpgrade(it) => TopologyChange::FinishUpgrade {
            features: Features::from_names(it.features)?,
            checked: nodes(it.checked),
        },
    })
}

impl From<NodeInfo> for stored::StoredNodeInfo {
    fn from(info: NodeInfo) -> Self {
        let NodeInfo { node, rack, client_address, peer_address, uses_seeds, .. } = info;
        let stored = |(listener, address)| stored::KafkaAddress { listener, address };
        let kafka_addresses = info.kafka_addresses.into_iter().map(stored).collect();
        Self { node: node.0, rack, client_address, peer_address, kafka_addresses, uses_seeds }
    }
}

impl From<stored::StoredNodeInfo> for NodeInfo {
    fn from(it: stored::StoredNodeInfo) -> Self {
        let stored::StoredNodeInfo { node, rack, client_address, peer_address, uses_seeds, .. } =
            it;
        let kafka_addresses =
            it.kafka_addresses.into_iter().map(|it| (it.listener, it.address)).collect();
        Self { node: NodeId(node), rack, client_address, peer_address, kafka_addresses, uses_seeds }
    }
}

pub(crate) fn stored_node_record(record: NodeRecord) -> stored::StoredNodeRecord {
    let NodeRecord { info, phase, may_return, successor, disk, journal } = record;
    let (info, phase, successor) = (Some(info.into()), phase as u32, successor.map(|it| it.0));
    stored::StoredNodeRecord { info, phase, may_return, successor, disk, journal }
}

pub(crate) fn node_record(it: stored::StoredNodeRecord) -> Result<NodeRecord, DecodeError> {
    let stored::StoredNodeRecord { may_return, disk, journal, .. } = it;
    let phase =
        *NodePhase::ALL.get(it.phase as usize).ok_or(DecodeError::OutOfRange("the phase"))?;
    let successor = it.successor.map(NodeId);
    Ok(NodeRecord { info: info(it.info)?, phase, may_return, successor, disk, journal })
}

impl From<NodeList> for stored::StoredNodeList {
    fn from(NodeList { version: (term, index), nodes }: NodeList) -> Self {
        Self { term, index, nodes: nodes.into_iter().map(stored_node_record).collect() }
    }
}

impl TryFrom<stored::StoredNodeList> for NodeList {
    type Error = DecodeError;

    fn try_from(it: stored::StoredNodeList) -> Result<Self, DecodeError> {
        let nodes = it.nodes.into_iter().map(node_record).collect::<Result<_, _>>()?;
        Ok(Self { version: (it.term, it.index), nodes })
    }
}

pub(crate) fn stored_move(it: Move) -> stored::StoredMove {
    let added = |id: ReplicaId| Added { node: id.node.0, incarnation: id.incarnation };
    stored::StoredMove {
        id: it.id,
        shard: it.shard.0,
        adding: it.adding.into_iter().map(added).collect(),
        removing: numbers(it.removing),
        reason: it.reason as u32,
        cancelled: it.is_cancelled,
    }
}

pub(crate) fn replica_move(it: stored::StoredMove) -> Result<Move, DecodeError> {
    let replica = |id: Added| ReplicaId { node: NodeId(id.node), incarnation: id.incarnation };
    Ok(Move {
        id: it.id,
        shard: ShardId(it.shard),
        adding: it.adding.into_iter().map(replica).collect(),
        removing: nodes(it.removing),
        reason: reason(it.reason)?,
        is_cancelled: it.cancelled,
    })
}
