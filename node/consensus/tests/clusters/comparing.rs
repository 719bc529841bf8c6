//! Compares the replicas' state, other than records, at one entry. This detects a replica that
//! applied an entry differently.

use std::time::Duration;

use tokio::time::Instant;
use waymark_node_base::mutants;
use waymark_proto::ids::{NodeId, ShardId};

use crate::cluster::{Cluster, options};

const SHARD: ShardId = ShardId(1);
/// An offset whose commit the planted bug drops.
const DROPPED: i64 = 3;
const ROUND: Duration = Duration::from_millis(500);

/// Returns each replica's digest at the newest entry, once all have applied it.
fn digests(cluster: &Cluster) -> Vec<[u8; 16]> {
    let compare = async || {
        let consensus = &cluster.nodes[&1].consensus;
        let newest = consensus.read_index_anywhere(SHARD, Instant::now() + ROUND).await.ok()?;
        let mut digests = Vec::new();
        for node in 1..=3 {
            let until = Instant::now() + ROUND;
            let digest = consensus.state_digest(NodeId(node), SHARD, newest, until).await;
            digests.push(digest.ok()??);
        }
        Some(digests)
    };
    let mut found = None;
    cluster.wait("all replicas are at one entry", |cluster| {
        found = cluster.block_on(compare());
        found.is_some()
    });
    found.unwrap_or_default()
}

/// Commits an offset while node 3 is down, then lets that node apply it alone, optionally with a
/// bug. Returns whether its state matches the others'.
fn is_alike_after_applying_alone(with_bug: bool) -> bool {
    let planted = mutants::plant("commit-dropped");
    planted.set_active(false);
    let mut cluster = Cluster::running(3, options());
    cluster.kill(3);
    cluster.commit(SHARD, 1, DROPPED).unwrap();
    cluster.wait("the others have applied it", |cluster| {
        [1, 2].iter().all(|node| cluster.committed(*node, SHARD, 1) == Some(DROPPED))
    });
    planted.set_active(with_bug);
    cluster.start(3).unwrap();
    cluster.wait("node 3 has applied what the others have", |cluster| {
        let applied = |node| cluster.nodes[&node].consensus.shard(SHARD)?.applied_index();
        applied(3).is_some() && applied(3) >= applied(1)
    });
    planted.set_active(false);
    let digests = digests(&cluster);
    assert_eq!(digests[0], digests[1], "these two had no bug");
    digests[0] == digests[2]
}

#[test]
fn replicas_that_applied_the_same_entries_are_alike() {
    assert!(is_alike_after_applying_alone(false));
}

#[test]
fn a_replica_that_applied_an_entry_in_another_way_is_found() {
    assert!(!is_alike_after_applying_alone(true));
}
