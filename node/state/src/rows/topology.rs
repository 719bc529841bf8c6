//! The single row of the topology: tag 20, on shard 0. The row is absent while the topology has its
//! default, so that earlier releases can read the tables.

use waymark_node_base::mutants;
use waymark_proto::ids::{NodeId, ShardId};
use waymark_proto::stored::{ReplicationChange, TopologyRow};

use super::key::{KeyWriter, TOPOLOGY, read_key};
use super::{RowError, read, row};
use crate::catalog::{BalanceSettings, Catalog, NodePhase, NodeRecord, Registration, Topology};
use crate::codec::DecodeError;
use crate::codec::topology::{node_record, replica_move, stored_move, stored_node_record};
use crate::reply::Row;

const FAMILY: &str = "topology";

pub(super) fn drain(catalog: &mut Catalog, rows: &mut Vec<Row>) {
    if std::mem::take(&mut catalog.dirty.topology) {
        let changed = Some(catalog.topology.clone()).filter(|it| *it != Topology::default());
        rows.push(row(KeyWriter::new(TOPOLOGY).finish(), changed.map(to_stored)));
    }
}

pub(super) fn load(catalog: &mut Catalog, key: &[u8], value: &[u8]) -> Result<(), RowError> {
    read_key(FAMILY, key, |_| Ok(()))?;
    let loaded = from_stored(read(FAMILY, value)?);
    catalog.topology = loaded.map_err(|source| RowError::Value { family: FAMILY, source })?;
    Ok(())
}

fn to_stored(it: Topology) -> TopologyRow {
    let node = |Registration { info, phase, may_return, successor }| {
        stored_node_record(NodeRecord { info, phase, may_return, successor, disk: 0, journal: 0 })
    };
    TopologyRow {
        nodes: it.nodes.into_values().map(node).collect(),
        learners: it.learners.iter().map(|node| node.0).collect(),
        moves: it.moves.into_values().map(stored_move).collect(),
        last_move: it.last_move,
        raising: it.raising.into_iter().map(|(from, to)| ReplicationChange { from, to }).collect(),
        unopened: it.unopened.iter().map(|shard| shard.0).collect(),
        pinned: it.pinned.iter().map(|shard| shard.0).collect(),
        balance_paused: it.balance.is_paused,
        balance_rate: it.balance.rate,
    }
}

fn from_stored(it: TopologyRow) -> Result<Topology, DecodeError> {
    let node = |stored| {
        let NodeRecord { info, mut phase, may_return, successor, .. } = node_record(stored)?;
        if phase == NodePhase::Draining && mutants::planted!("drain-forgotten") {
            phase = NodePhase::Active;
        }
        Ok((info.node, Registration { info, phase, may_return, successor }))
    };
    let moves = it.moves.into_iter().map(|stored| replica_move(stored).map(|it| (it.shard, it)));
    Ok(Topology {
        nodes: it.nodes.into_iter().map(node).collect::<Result<_, DecodeError>>()?,
        learners: it.learners.into_iter().map(NodeId).collect(),
        moves: moves.collect::<Result<_, _>>()?,
        last_move: it.last_move,
        raising: it.raising.iter().map(|change| (change.from, change.to)).collect(),
        unopened: it.unopened.into_iter().map(ShardId).collect(),
        pinned: it.pinned.into_iter().map(ShardId).collect(),
        balance: BalanceSettings { is_paused: it.balance_paused, rate: it.balance_rate },
    })
}
