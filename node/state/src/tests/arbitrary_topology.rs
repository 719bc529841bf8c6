//! Generates changes of the topology, over so few nodes and shards that they meet.

use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use waymark_proto::ids::{NodeId, ShardId};

use crate::Features;
use crate::command::{MoveReason, NodeInfo, PlannedMove, TopologyChange as Change};

pub(super) fn any_topology_change() -> impl Strategy<Value = Change> {
    let (node, shard) = (|| (1_u32..6).prop_map(NodeId), || (0_u32..5).prop_map(ShardId));
    let (nodes, flag, features) = (|| vec(node(), 0..3), any::<bool>, Features::all());
    let info = || {
        (node(), flag()).prop_map(|(node, uses_seeds)| NodeInfo {
            node,
            rack: "a".to_owned(),
            client_address: "h:1".to_owned(),
            peer_address: "h:2".to_owned(),
            kafka_addresses: [("default".to_owned(), "h:3".to_owned())].into(),
            uses_seeds,
        })
    };
    let of_node: Vec<fn(NodeId) -> Change> =
        vec![Change::FinishJoin, Change::Drain, Change::Undrain, Change::FinishRemoval];
    let start = (shard(), nodes(), nodes(), select(&MoveReason::ALL[..]));
    let start = start.prop_map(|(shard, adding, removing, reason)| {
        Change::StartMove(PlannedMove { shard, adding, removing, reason })
    });
    let all = [
        (info(), 0_u64..2)
            .prop_map(move |(info, journal)| Change::Join { info, journal, features })
            .boxed(),
        (info(), 0_u32..2).prop_map(|(info, disk)| Change::UpdateNode { info, disk }).boxed(),
        (node(), 0_u32..3).prop_map(|(node, disk)| Change::DeclareLost { node, disk }).boxed(),
        (select(of_node), node()).prop_map(|(change, node)| change(node)).boxed(),
        (nodes(), option::of(node()))
            .prop_map(|(nodes, successor)| Change::Remove { nodes, successor })
            .boxed(),
        nodes().prop_map(Change::Add).boxed(),
        start.boxed(),
        (1_u64..3).prop_map(Change::CancelMove).boxed(),
        (shard(), 1_u64..3, flag())
            .prop_map(|(shard, id, has_switched)| Change::EndMove { shard, id, has_switched })
            .boxed(),
        (0_u32..4, 0_u32..4).prop_map(|(from, to)| Change::SetReplication { from, to }).boxed(),
        any::<(Option<bool>, Option<u64>, bool)>()
            .prop_map(|(is_paused, rate, unpins)| Change::SetBalance { is_paused, rate, unpins })
            .boxed(),
        (shard(), node(), flag())
            .prop_map(|(shard, node, pins)| Change::SetLeader { shard, node, pins })
            .boxed(),
        (1_u32..3, 1_u64..4, vec(nodes(), 0..2))
            .prop_map(|(replication, size, shards)| Change::ExtendPool {
                replication,
                size,
                shards,
            })
            .boxed(),
        shard().prop_map(Change::OpenShard).boxed(),
        shard().prop_map(Change::DropShard).boxed(),
        nodes().prop_map(move |checked| Change::FinishUpgrade { features, checked }).boxed(),
    ];
    proptest::strategy::Union::new(all)
}
