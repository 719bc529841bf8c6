//! Bootstrap of clusters, and refusals of nodes that do not belong (S12).

use std::time::Duration;

use waymark_node_consensus::Identity;
use waymark_node_storage::real_disk::RealDisk;
use waymark_proto::ids::{ClusterId, ShardId};

use crate::cluster::{Cluster, options};

#[test]
fn a_single_node_founds_a_cluster_and_serves() {
    let cluster = Cluster::running(1, options());
    let committed = cluster.commit(ShardId(1), 1, 42).unwrap();
    assert_eq!((committed.durable_replicas, committed.replicas), (1, 1));
    assert_eq!(cluster.committed(1, ShardId(1), 1), Some(42));
}

#[test]
fn every_node_leads_its_share_of_a_new_cluster() {
    let cluster = Cluster::running(3, options());
    for shard in 0..=3 {
        cluster.wait("a leader where it is preferred", |cluster| {
            cluster.leader(ShardId(shard)) == Some(shard.max(1))
        });
    }
}

#[test]
fn a_disk_of_another_node_is_refused() {
    let mut cluster = Cluster::running(3, options());
    cluster.kill(2);
    cluster.kill(3);
    let error = cluster.start_as(3, 2).unwrap_err().to_string();
    assert!(error.contains("its disk belongs to node 2"), "{error}");
}

/// Changes the cluster id on a stopped node's disk, as if the wrong disk had been mounted.
fn estrange(cluster: &Cluster, node: u32) -> ClusterId {
    let other = ClusterId([0x5a; 16]);
    cluster.block_on(async {
        let disk = RealDisk::open(cluster.folder(node)).unwrap();
        let ours = Identity::load(&disk).await.unwrap().unwrap();
        Identity { cluster: other, ..ours }.save(&disk).await.unwrap();
    });
    other
}

/// Longer than a node without a quorum waits before it checks its peers' cluster ids.
const LONG: Duration = Duration::from_secs(7);

fn why_it_stops(cluster: &Cluster, node: u32, within: Duration) -> Option<String> {
    let fatal = cluster.nodes[&node].consensus.fatal();
    cluster.block_on(async { tokio::time::timeout(within, fatal).await.ok() })
}

#[test]
fn a_disk_of_another_cluster_stops_its_node_and_nobody_else() {
    let mut cluster = Cluster::running(3, options());
    let ours = (*cluster.nodes[&1].consensus.cluster_id().borrow()).unwrap();
    for node in 1..=3 {
        cluster.kill(node);
    }
    let other = estrange(&cluster, 3);
    cluster.start(1).unwrap();
    cluster.start(3).unwrap();
    // One peer belongs to another cluster and the other is down, so neither node can tell which is
    // misconfigured.
    assert_eq!(why_it_stops(&cluster, 1, LONG), None);
    assert_eq!(why_it_stops(&cluster, 3, Duration::ZERO), None);
    cluster.start(2).unwrap();
    let why = why_it_stops(&cluster, 3, 2 * LONG).unwrap();
    for reported in
        [ours.to_string(), other.to_string(), "node 1".to_owned(), "node.data".to_owned()]
    {
        assert!(why.contains(&reported), "no {reported} in: {why}");
    }
    cluster.kill(3);
    cluster.commit(ShardId(1), 1, 42).unwrap();
    assert_eq!(why_it_stops(&cluster, 1, Duration::ZERO), None);
    assert_eq!(why_it_stops(&cluster, 2, Duration::ZERO), None);
}

/// Gives the first of three nodes an empty disk, and a configuration that names only itself.
fn a_node_without_seeds_finds_its_cluster() -> bool {
    let mut cluster = Cluster::running(3, options());
    let id_of = |cluster: &Cluster, node| *cluster.nodes[&node].consensus.cluster_id().borrow();
    cluster.kill(1);
    cluster.wipe(1);
    cluster.configured.truncate(1);
    cluster.options.expects_peers = true;
    cluster.start(1).unwrap();
    cluster.wait("the node has a cluster", |cluster| id_of(cluster, 1).is_some());
    id_of(&cluster, 1) == id_of(&cluster, 2)
}

#[test]
fn a_node_without_seeds_waits_for_a_call() {
    assert!(a_node_without_seeds_finds_its_cluster());
}

/// Returns the applied index at which the shard first became ready. Entry 0 is the initial
/// membership, so a leader's own entry has at least index 1.
fn applied_when_first_ready() -> u64 {
    let cluster = Cluster::running(1, options());
    let first = cluster.nodes[&1].notes.first_ready.lock().clone();
    first.values().map(|applied| applied.unwrap_or(0)).min().unwrap()
}

#[test]
fn a_leader_is_ready_only_after_an_entry_of_its_own_term() {
    assert!(applied_when_first_ready() >= 1);
}
