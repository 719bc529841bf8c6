//! Feature activation: no program encounters an unknown entry, whichever nodes are down, slow or
//! replaced.

use std::time::Duration;

use tokio::time::Instant;
use waymark_node_consensus::UpgradeError;
use waymark_node_state::Features;
use waymark_proto::ids::{NodeId, ShardId};

use crate::cluster::{Cluster, PATIENCE, options};

/// The temporary file to which an identity is written before it replaces the old one.
const NEW_IDENTITY: &str = "identity.new";

/// Three nodes, of which the last one runs a program that knows no feature.
fn with_an_older_program() -> Cluster {
    let mut cluster = Cluster::of(3, options());
    cluster.start(1).unwrap();
    cluster.start(2).unwrap();
    start_older(&mut cluster, 3);
    cluster.wait_until_initialized();
    cluster
}

fn start_older(cluster: &mut Cluster, node: u32) {
    cluster.options.network.features = Features::NONE;
    cluster.start(node).unwrap();
    cluster.options.network.features = Features::all();
}

fn finish(cluster: &Cluster) -> Result<Features, UpgradeError> {
    let consensus = &cluster.nodes[&1].consensus;
    cluster.block_on(async { consensus.finish_upgrade(Instant::now() + PATIENCE).await })
}

fn active(cluster: &Cluster, node: u32) -> Features {
    cluster.nodes[&node].consensus.features().active()
}

/// Returns whether every node's disk requires these features.
fn disks_need(cluster: &Cluster, features: Features) -> bool {
    let consensus = &cluster.nodes[&1].consensus;
    let programs = cluster.block_on(consensus.programs(Instant::now() + PATIENCE));
    let names = features.names().into_iter().collect();
    programs
        .iter()
        .all(|(_, program)| program.as_ref().is_ok_and(|program| program.needed == names))
}

#[test]
fn a_fresh_cluster_begins_with_what_all_its_programs_know() {
    let cluster = Cluster::running(3, options());
    cluster.wait("every node knows what is active", |cluster| {
        (1..=3).all(|node| active(cluster, node) == Features::all())
    });
    assert!(disks_need(&cluster, Features::all()));
}

#[test]
fn an_upgrade_is_finished_once_every_program_is_new_and_every_disk_says_so() {
    let mut cluster = with_an_older_program();
    let refused = finish(&cluster).unwrap_err();
    assert!(matches!(refused, UpgradeError::TooOld { node: NodeId(3), .. }), "{refused}");
    assert!((1..=3).all(|node| active(&cluster, node).is_empty()));
    assert!(disks_need(&cluster, Features::NONE));
    cluster.stop(3);
    let refused = finish(&cluster).unwrap_err();
    assert!(matches!(refused, UpgradeError::Silent { node: NodeId(3), .. }), "{refused}");
    cluster.start(3).unwrap();
    cluster.wait("the upgrade is finished", |cluster| finish(cluster).is_ok());
    assert!(disks_need(&cluster, Features::all()));
    cluster.wait("every node knows what is active", |cluster| {
        (1..=3).all(|node| active(cluster, node) == Features::all())
    });
}

/// Returns whether features stay inactive while one disk cannot record them.
fn waits_for_every_disk() -> bool {
    let mut cluster = with_an_older_program();
    cluster.stop(3);
    cluster.start(3).unwrap();
    cluster.wait("node 3 is back", |cluster| cluster.commit(ShardId(3), 1, 1).is_ok());
    // A directory at that path makes the write fail.
    let in_the_way = cluster.folder(3).join(NEW_IDENTITY);
    std::fs::create_dir(&in_the_way).unwrap();
    let waited = match finish(&cluster) {
        Err(UpgradeError::NotNoted { node: NodeId(3), .. }) => active(&cluster, 1).is_empty(),
        _ => false,
    };
    std::fs::remove_dir(&in_the_way).unwrap();
    waited && finish(&cluster).is_ok()
}

#[test]
fn features_are_not_active_before_every_disk_says_that_it_needs_them() {
    assert!(waits_for_every_disk());
}

/// Returns whether an older program on an empty disk is kept out of a cluster whose features it
/// lacks.
fn keeps_an_older_program_out() -> bool {
    let mut cluster = Cluster::running(3, options());
    cluster.wait("every node knows what is active", |cluster| {
        (1..=3).all(|node| !active(cluster, node).is_empty())
    });
    cluster.stop(3);
    cluster.wipe(3);
    start_older(&mut cluster, 3);
    let joins = cluster.nodes[&3].consensus.cluster_id().clone();
    let joined = cluster.block_on(async {
        let mut joins = joins;
        tokio::time::timeout(LONG, joins.wait_for(Option::is_some)).await.is_ok()
    });
    !joined
}

/// Longer than a node takes to join on an empty disk.
const LONG: Duration = Duration::from_secs(8);

#[test]
fn a_cluster_that_needs_features_keeps_older_programs_out_also_on_empty_disks() {
    assert!(keeps_an_older_program_out());
}
