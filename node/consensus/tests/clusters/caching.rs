//! Only a leader keeps large entries in memory once it has applied them.

use tokio::time::Instant;
use waymark_node_state::Command;
use waymark_node_state::command::OffsetCommit;
use waymark_node_storage::raft_record::LogId;
use waymark_proto::ids::ShardId;

use crate::cluster::{Cluster, PATIENCE, options};
use crate::fixtures::{offset_commit, partition};

const SHARD: ShardId = ShardId(1);

/// Commits an entry of about 20 KB.
fn commit_large_entry(cluster: &Cluster) -> Option<LogId> {
    let Command::CommitOffsets(mut commit) = offset_commit(0, 1) else { return None };
    let first = commit.items.remove(0);
    commit.items =
        (0..20).map(|key| OffsetCommit { at: partition(key), ..first.clone() }).collect();
    let consensus = &cluster.nodes.values().next()?.consensus;
    let committed = cluster.block_on(async {
        let command = Command::CommitOffsets(commit);
        consensus.propose_anywhere(SHARD, command, Instant::now() + PATIENCE).await
    });
    committed.ok().map(|committed| committed.at)
}

/// Returns the nodes that have an entry in memory, once all have applied it.
fn nodes_that_cache(cluster: &Cluster, entry: LogId) -> Vec<u32> {
    cluster.wait("all nodes have applied the entry", |cluster| {
        let mut replicas = cluster.nodes.values().map(|node| node.consensus.shard(SHARD).unwrap());
        replicas.all(|replica| replica.applied_index() >= Some(entry.index))
    });
    let caching = cluster.nodes.iter().filter(|(_, node)| {
        let key = node.journal.keys().into_iter().find(|key| key.shard == SHARD).unwrap();
        node.journal.shard(key).cached_payload(entry.index, entry.term).is_some()
    });
    caching.map(|(id, _)| *id).collect()
}

/// Returns the leader. Repeats, because a follower that applies an entry before its own sync keeps
/// it until the next.
fn wait_until_only_the_leader_caches(cluster: &Cluster) -> u32 {
    let mut leader = 0;
    cluster.wait("only the leader keeps an entry", |cluster| {
        commit_large_entry(cluster).is_some_and(|entry| {
            leader = entry.leader.node.0;
            nodes_that_cache(cluster, entry) == [leader]
        })
    });
    leader
}

#[test]
fn followers_free_an_applied_entry_until_they_lead() {
    let mut cluster = Cluster::running(3, options());
    let first_leader = wait_until_only_the_leader_caches(&cluster);
    cluster.kill(first_leader);
    assert_ne!(wait_until_only_the_leader_caches(&cluster), first_leader);
}
