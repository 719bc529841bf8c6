//! Steps in which nodes start on empty mount points. No disk that a shard needs may be given up,
//! until an operator declares it lost (S10).

use std::ops::Range;

use waymark_client_core::{ClusterChange, ErrorCode, NewTopic};
use waymark_proto::ids::{NodeId, ShardId};
use waymark_sim_disk::SimDisk;

use super::{PAUSE_BALANCE, ensure};
use crate::sim_cluster::translation::failed;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::workload::{LastError, SETTLE, until_ok};

/// A node asks for the admission of its empty disk within this time, in milliseconds.
const ASKING_MS: Range<u64> = 4_000..6_000;
const SINGLE_COPY: &str = "single-copy";

/// Restarts two nodes without their disks. The catalog's leader stays, and could write admissions
/// that commit with the votes of the old disks.
pub(in super::super) fn unmount_two(sim: &mut SimRun) -> Result<(), Broken> {
    let leader = sim.cluster.leadership(ShardId::CATALOG).map(|(_, node)| node);
    let followers: Vec<u32> = sim.nodes_in_turn(3).filter(|node| Some(*node) != leader).collect();
    start_unmounted(sim, &followers[..2])
}

/// Restarts nodes without their disks, one shortly after the other, and then with them.
fn start_unmounted(sim: &mut SimRun, nodes: &[u32]) -> Result<(), Broken> {
    let before = sim.cluster.catalog();
    let disks: Vec<(u32, SimDisk)> = nodes.iter().map(|node| (*node, SimDisk::new(0))).collect();
    for (node, disk) in &disks {
        restart_with(sim, *node, disk);
        sim.pause(1..500)?;
    }
    sim.pause(ASKING_MS)?;
    let check = |sim: &SimRun| {
        let now = sim.cluster.catalog();
        let is_kept = |node: &u32| now.disk_of(NodeId(*node)) == before.disk_of(NodeId(*node));
        ensure(nodes.iter().all(is_kept), "an empty disk has replaced one that a shard needs")
    };
    check(sim)?;
    // A node that stayed empty would rightly be admitted once the others have their disks.
    disks.iter().for_each(|(node, disk)| restart_with(sim, *node, disk));
    sim.wait_until_whole()?;
    check(sim)
}

fn restart_with(sim: &mut SimRun, node: u32, disk: &SimDisk) {
    sim.hosts.power_loss(&[node]);
    sim.cluster.exchange_disk(node, disk);
    sim.hosts.restart(&[node]);
}

/// Loses a disk with the only replica of a partition, declares it lost, and deletes the topic.
pub(in super::super) fn lose_the_only_replica(sim: &mut SimRun) -> Result<(), Broken> {
    sim.change(PAUSE_BALANCE)?;
    let node = sim.nodes_in_turn(1).next().unwrap_or(1);
    let disk = sim.cluster.catalog().disk_of(NodeId(node));
    // With as many partitions as its pool has shards, the topic has some on every node.
    let partitions = sim.cluster.catalog().shards().count().try_into().unwrap_or(i32::MAX);
    change_topic(
        sim,
        Some(NewTopic::new(SINGLE_COPY).partitions(partitions).replication_factor(1)),
    )?;
    sim.wait_until_whole()?;
    sim.hosts.power_loss(&[node]);
    sim.hosts.lose_disk(node);
    sim.hosts.restart(&[node]);
    sim.pause(ASKING_MS)?;
    let is_given_up = sim.cluster.catalog().disk_of(NodeId(node)) != disk;
    ensure(!is_given_up, "an empty disk has replaced the only replica of a partition")?;

    sim.change(ClusterChange::DeclareLost(node.cast_signed()))?;
    let has_joined = || sim.cluster.running(node).is_some_and(|node| !node.shards().is_empty());
    sim.hosts.wait_until(SETTLE, "a node waits although its disk is declared lost", has_joined)?;
    change_topic(sim, None)?;
    sim.wait_until_whole()
}

/// Creates the topic with one replica, or deletes it.
fn change_topic(sim: &mut SimRun, topic: Option<NewTopic>) -> Result<(), Broken> {
    let mut client = sim.new_client();
    sim.complete("the topic with one replica does not change", async move {
        until_ok(&mut client, &LastError::default(), async |client| {
            let admin = client.grpc().admin().await?;
            let changed = match topic.clone() {
                Some(topic) => admin.create_topic(topic).await.map(drop),
                None => admin.delete_topics([SINGLE_COPY]).await.map_err(failed)?.remove(0),
            };
            match changed {
                Err(error)
                    if error.is(ErrorCode::TopicExists) || error.is(ErrorCode::TopicNotFound) =>
                {
                    Ok(())
                }
                changed => changed.map_err(failed),
            }
        })
        .await;
    })
}
