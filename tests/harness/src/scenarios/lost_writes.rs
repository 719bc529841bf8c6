//! Scenario: lying disks (F12g). Under load, a disk reports syncs that it skips, and loses that
//! data in a power loss when all other replicas have it. The cluster loses nothing, but the node
//! now lacks entries that it acknowledged. Its leaders must report that (S10) and have it replaced
//! (S11). Repeats with the next node.

use std::collections::BTreeSet;
use std::ops::Range;

use waymark_proto::ids::{ReplicaId, ShardId};
use waymark_sim_disk::conditions::DiskCondition;

use crate::fault_kinds::FaultKind;
use crate::group_history::GroupEvent;
use crate::scenarios::declaration::{Scenario, Steps};
use crate::sim_cluster::SimCluster;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::swarm::LIES_LOST;
use crate::workload::SETTLE;

pub(crate) const SCENARIO: Scenario = Scenario {
    name: "disk-lies",
    description: "On one node after another, the disk acknowledges fsyncs without persisting the \
        data, and then loses data that all other nodes have.",
    fault_kinds: &[FaultKind::Down, FaultKind::DiskLies],
    ..Scenario::of(Steps::Fixed(run))
};

/// Minimum number of data losses per run.
const LOSSES: usize = 4;
/// Maximum number of losses while no leader has reported one. The node detects some losses itself,
/// and often the leader learns of the replacement first.
const MOST_LOSSES: usize = 24;
/// Minimum time for which the disk lies before the loss, in milliseconds.
const LIES_MS: Range<u64> = 200..2_000;
/// Downtime in milliseconds, short enough for leaders on other nodes to keep leading.
const OFF_MS: Range<u64> = 10..200;
/// Counters of losses that a leader detects in a follower, and that a node detects in its own
/// replica.
const ALARM: &str = "log-reverted";
const DOUBTFUL: &str = "replica-doubtful";

/// Makes one disk lie at a time, waiting for all replicas to recover in between.
fn run(sim: &mut SimRun) -> Result<(), Broken> {
    for (turn, node) in sim.nodes_in_turn(MOST_LOSSES).enumerate() {
        if turn >= LOSSES && sim.counters.of(ALARM) > 0 {
            break;
        }
        sim.wait_until_whole()?;
        sim.history.record(GroupEvent::NodeFault);
        let before = replica_ids(&sim.cluster, node);
        let (alarms, doubts) = (sim.counters.of(ALARM), sim.counters.of(DOUBTFUL));
        lie(sim, node)?;
        sim.wait_until_whole()?;
        if sim.counters.of(ALARM) == alarms {
            continue;
        }
        // Do not count replicas that were replaced because they detected the loss themselves.
        let others = || {
            let gone = before.difference(&replica_ids(&sim.cluster, node)).count() as u64;
            gone > sim.counters.of(DOUBTFUL) - doubts
        };
        let why = "has less than it acknowledged, and runs on under its id";
        sim.hosts.wait_until(SETTLE, &format!("a replica of node {node} {why}"), others)?;
    }
    sim.wait_until_whole()?;
    if sim.counters.of(ALARM) == 0 {
        let why = "disks lost what they had acknowledged again and again, and no leader said so";
        return Err(Broken(why.to_owned()));
    }
    Ok(())
}

fn replica_ids(cluster: &SimCluster, node: u32) -> BTreeSet<(ShardId, ReplicaId)> {
    let own = cluster.snapshots().into_iter().filter(|snapshot| snapshot.node == node);
    own.map(|snapshot| (snapshot.shard, snapshot.replica)).collect()
}

fn lie(sim: &mut SimRun, node: u32) -> Result<(), Broken> {
    sim.hosts.set_disk(node, DiskCondition::Lies);
    sim.pause(LIES_MS)?;
    let why = format!("within {SETTLE:?} no other replica had what node {node} has");
    sim.hosts.wait_until(SETTLE, &why, || sim.cluster.expose_lies(node))?;
    tracing::info!(node, "what its disk lied about is lost");
    sim.hosts.power_loss(&[node]);
    sim.counters.count(LIES_LOST);
    sim.hosts.set_disk(node, DiskCondition::Healthy);
    sim.pause(OFF_MS)?;
    sim.hosts.restart(&[node]);
    Ok(())
}
