//! The page Nodes. The cluster holds the progress of every change, so any console shows it.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use waymark_client::{ClusterChange, ClusterLayout, NodeLayout};

use super::ApiCall;
use crate::response::ApiResult;

/// A larger cluster gets a card for each node, in place of a cell for each replica.
const MOST_MAP_NODES: usize = 12;
const MOST_MAP_SHARDS: usize = 50;
const MOST_LISTED: usize = 100;

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum NodeAction {
    Drain,
    Undrain,
    Remove,
    Add,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NodeChange {
    action: NodeAction,
    node: i32,
    #[serde(default)]
    dry_run: bool,
}

#[derive(Deserialize)]
struct LeadersToMove {
    from: i32,
}

#[derive(Deserialize)]
struct ReplicasToVerify {
    topic: Option<String>,
}

fn node(layout: &ClusterLayout, node: &NodeLayout) -> Value {
    let own = layout.shards.iter().filter(|it| it.shard > 0 && it.voters.contains(&node.node_id));
    let write_rate: Option<u64> = own.map(|it| it.write_rate).sum();
    let mut shown = json!(node);
    shown["write_rate"] = json!(write_rate.filter(|_| node.alive));
    shown
}

/// Returns the nodes with their replicas and moves.
pub(super) fn map(layout: &ClusterLayout) -> Value {
    let is_small = layout.nodes.len() <= MOST_MAP_NODES && layout.shards.len() <= MOST_MAP_SHARDS;
    let partition_moves = &layout.partition_moves;
    json!({
        "nodes": layout.nodes.iter().map(|it| node(layout, it)).collect::<Vec<_>>(),
        "shards": is_small.then_some(&layout.shards),
        "moves": layout.moves[..layout.moves.len().min(MOST_LISTED)], "move_count": layout.moves.len(),
        "partition_moves": partition_moves[..partition_moves.len().min(MOST_LISTED)], "partition_move_count": partition_moves.len(),
        "time_left_ms": layout.time_left_ms, "paused": layout.paused, "obstacles": layout.obstacles,
    })
}

pub(super) async fn describe(call: &ApiCall) -> ApiResult {
    let admin = call.session.reader().await?;
    let (layout, cluster) = futures::join!(call.session.layout(), admin.describe_cluster());
    let (mut answer, cluster) = (map(&*layout?), cluster.ok());
    let nodes = cluster.iter().flat_map(|it| &it.nodes).filter(|it| !it.version.is_empty());
    answer["versions"] =
        json!(nodes.map(|it| (it.node_id, &it.version)).collect::<BTreeMap<_, _>>());
    answer["cluster_id"] = json!(cluster.and_then(|it| it.cluster_id).map(|it| it.to_string()));
    Ok(answer)
}

/// Returns what each node gets from the one that leaves.
fn targets(layout: &ClusterLayout, leaving: i32) -> Vec<Value> {
    let of_node = |node: &NodeLayout| {
        let moves = layout.moves.iter().filter(|it| {
            it.shard > 0 && it.from.contains(&leaving) && it.to.contains(&node.node_id)
        });
        let (replicas, bytes) = (moves.clone().count(), moves.map(|it| it.bytes).sum::<u64>());
        let (after, free) =
            (node.bytes.map(|it| it + bytes), node.free_bytes.map(|it| it.saturating_sub(bytes)));
        (replicas > 0).then(|| json!({ "node_id": node.node_id, "replicas": replicas, "bytes": bytes, "bytes_after": after, "free_after": free }))
    };
    layout.nodes.iter().filter_map(of_node).collect()
}

pub(super) async fn change(call: &ApiCall) -> ApiResult {
    let NodeChange { action, node, dry_run } = call.input()?;
    let change = match action {
        NodeAction::Drain => ClusterChange::Drain(node),
        NodeAction::Undrain => ClusterChange::Undrain(node),
        NodeAction::Remove => ClusterChange::Remove(vec![node]),
        NodeAction::Add => ClusterChange::Add(node),
    };
    let admin = call.session.writer().await?.admin();
    let layout = if dry_run {
        admin.plan_change(&change).await?
    } else {
        admin.change_cluster(&change).await?
    };
    let own = layout.moves.iter().filter(|it| it.from.contains(&node));
    Ok(
        json!({ "targets": targets(&layout, node), "time_left_ms": own.map(|it| it.time_left_ms).max().unwrap_or(0) }),
    )
}

pub(super) async fn transfer(call: &ApiCall) -> ApiResult {
    let LeadersToMove { from } = call.input()?;
    let done = call.session.writer().await?.admin().transfer_leaders_in_steps(from).await?;
    let left: Vec<String> =
        done.left.iter().take(10).map(|(at, why)| format!("{at}: {why}")).collect();
    Ok(json!({ "moved": done.moved.len(), "left": done.left.len(), "reasons": left }))
}

/// Compares the replicas of one topic, or else those of all topics, groups and offsets.
pub(super) async fn verify(call: &ApiCall) -> ApiResult {
    let ReplicasToVerify { topic } = call.input()?;
    let admin = call.session.writer().await?.admin();
    let partitions = admin.verify_replicas(&topic).await?;
    let states = if topic.is_none() { admin.verify_state().await? } else { Vec::new() };
    let of_partitions =
        partitions.iter().filter(|it| !it.identical).map(|it| (it.at.to_string(), &it.replicas));
    let unequal = of_partitions
        .chain(states.iter().filter(|it| !it.identical).map(|it| (it.part.clone(), &it.replicas)));
    let unequal: Vec<Value> = unequal
        .map(|(name, replicas)| {
            let silent: Vec<i32> =
                replicas.iter().filter(|it| it.digest.is_empty()).map(|it| it.node_id).collect();
            json!({ "name": name, "silent_nodes": silent })
        })
        .collect();
    Ok(
        json!({ "partitions": partitions.len(), "unequal_count": unequal.len(), "unequal": unequal[..unequal.len().min(MOST_LISTED)] }),
    )
}
