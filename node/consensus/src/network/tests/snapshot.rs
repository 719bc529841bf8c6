//! Snapshots: pull first, install after (S9).

use futures::future;
use openraft::errors::{ReplicationClosed, StreamingError};
use openraft::network::RaftNetworkV2;
use openraft::raft::SnapshotResponse;
use tokio::time::{sleep, timeout};

use super::*;
use crate::raft::types::Snapshot;

const SEGMENTS: [(i64, usize); 3] = [(0, 700_000), (100, 300_000), (200, 5)];

fn snapshot(manifest: Bytes) -> Snapshot {
    let last_log_id = Some(log_id(20));
    let meta = openraft::alias::SnapshotMetaOf::<C> { last_log_id, ..Default::default() };
    Snapshot { meta, snapshot: manifest }
}

async fn send(
    nodes: &Nodes,
    term: u64,
    manifest: Bytes,
) -> Result<SnapshotResponse<C>, StreamingError<C>> {
    let mut way = nodes.node(1).towards(2, 0, false).await;
    let never = future::pending::<ReplicationClosed>();
    way.full_snapshot(leader_vote(term), snapshot(manifest), never, option()).await
}

/// Starts the nodes with all segments on node 1, and a replica with `files` on node 2.
fn pull_into(files: FakeFiles) -> (Nodes, Arc<FakeFiles>, Arc<FakeFiles>) {
    let nodes = Nodes::start(&NetworkOptions::default());
    let source = nodes.node(1).give_files(FakeFiles::holding(&SEGMENTS));
    let target = nodes.node(2).give_files(files);
    nodes.node(2).replica(0);
    (nodes, source, target)
}

/// Like `pull_into`, with a follower that has no segments and writes slowly.
fn slow_pull() -> (Nodes, Arc<FakeFiles>, Arc<FakeFiles>) {
    pull_into(FakeFiles { write_time: Duration::from_secs(3), ..FakeFiles::default() })
}

#[tokio::test(start_paused = true)]
async fn a_follower_pulls_what_it_lacks_and_then_installs() {
    // The first segment is half there.
    let mut half = FakeFiles::holding(&SEGMENTS[..1]);
    half.segments.get_mut().get_mut(&0).unwrap().truncate(300_000);
    let (nodes, source, target) = pull_into(half);
    let answer = send(&nodes, 1, source.manifest()).await.unwrap();
    assert_eq!(answer.vote, leader_vote(1));
    assert_eq!(*target.segments.lock(), *source.segments.lock());
    assert_eq!(source.given.load(SeqCst), 700_005, "only what was missing");
    let counted = [1, 2].map(|node| nodes.node(node).network.pull_stats());
    let counted = counted.map(|stats| (stats.pulled.get(), stats.given.get()));
    assert_eq!(counted, [(0, 700_005), (700_005, 0)]);
    let installed = nodes.node(2).replica(0).installed.lock().clone();
    assert_eq!(installed, [(leader_vote(1), source.manifest())]);
}

/// Returns whether a follower with a stalled disk reports a snapshot as installed.
async fn installs_without_its_disk() -> bool {
    let (nodes, source, _) = pull_into(FakeFiles::holding(&SEGMENTS));
    nodes.node(2).host.stalled.send_replace(true);
    let early = timeout(Duration::from_secs(1), send(&nodes, 1, source.manifest())).await.is_ok();
    nodes.node(2).host.stalled.send_replace(false);
    send(&nodes, 1, source.manifest()).await.expect("its disk goes on");
    early
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_is_installed_once_what_the_log_had_before_it_is_on_disk() {
    assert!(!installs_without_its_disk().await);
}

#[tokio::test(start_paused = true)]
async fn a_full_node_pulls_nothing() {
    let (nodes, source, target) = pull_into(FakeFiles::default());
    nodes.node(2).host.full.store(true, SeqCst);
    send(&nodes, 1, source.manifest()).await.expect_err("there is no room for it");
    assert!(target.segments.lock().is_empty());
    assert!(nodes.node(2).replica(0).installed.lock().is_empty());
    nodes.node(2).host.full.store(false, SeqCst);
    send(&nodes, 1, source.manifest()).await.expect("room");
}

#[tokio::test(start_paused = true)]
async fn a_pull_survives_the_loss_of_its_source() {
    let (nodes, leader, target) = pull_into(FakeFiles::default());
    *leader.gives.lock() = Some(600_000);
    let other = nodes.node(3).give_files(FakeFiles::holding(&SEGMENTS));
    send(&nodes, 1, leader.manifest()).await.unwrap();
    assert_eq!(*target.segments.lock(), *other.segments.lock());
    assert!(leader.given.load(SeqCst) > 0 && other.given.load(SeqCst) > 0);
}

#[tokio::test(start_paused = true)]
async fn a_leader_whose_segment_is_rotten_does_not_hold_the_pull_for_ever() {
    let (nodes, leader, target) = pull_into(FakeFiles::default());
    leader.segments.lock().get_mut(&0).unwrap()[7] ^= 1;
    let other = nodes.node(3).give_files(FakeFiles::holding(&SEGMENTS));
    send(&nodes, 1, leader.manifest()).await.unwrap();
    assert_eq!(*target.segments.lock(), *other.segments.lock());
}

#[tokio::test(start_paused = true)]
async fn a_second_call_joins_the_pull_and_the_newest_vote_installs() {
    let (nodes, source, _) = slow_pull();
    let target = nodes.node(2).replica(0);
    let late = async {
        sleep(Duration::from_secs(4)).await;
        send(&nodes, 2, source.manifest()).await
    };
    let (first, second) = future::join(send(&nodes, 1, source.manifest()), late).await;
    assert_eq!(second.unwrap().vote, leader_vote(2));
    assert_eq!(first.unwrap().vote, leader_vote(2), "the older leader learns of the newer");
    assert_eq!(target.installed.lock().len(), 1);
    assert_eq!(source.given.load(SeqCst), 1_000_005, "pulled once");
}

#[tokio::test(start_paused = true)]
async fn a_pull_outlives_its_caller() {
    let (nodes, source, _) = slow_pull();
    let target = nodes.node(2).replica(0);
    let call = send(&nodes, 1, source.manifest());
    assert!(timeout(Duration::from_secs(1), call).await.is_err());
    assert!(matches!(nodes.node(2).network.lacking()[..], [(_, 1..)]), "an operator can see it");
    sleep(Duration::from_secs(60)).await;
    assert_eq!(target.installed.lock().len(), 1);
    assert_eq!(nodes.node(2).network.lacking(), []);
}

#[tokio::test(start_paused = true)]
async fn another_manifest_replaces_the_pull_and_keeps_what_was_pulled() {
    let (nodes, source, files) = slow_pull();
    let target = nodes.node(2).replica(0);
    let newer = FakeFiles::holding(&SEGMENTS[..2]).manifest();
    let late = async {
        sleep(Duration::from_secs(4)).await;
        send(&nodes, 2, newer.clone()).await
    };
    let (first, second) = future::join(send(&nodes, 1, source.manifest()), late).await;
    assert!(matches!(first, Err(StreamingError::Unreachable(_))), "{first:?}");
    assert_eq!(second.unwrap().vote, leader_vote(2));
    assert_eq!(*target.installed.lock(), [(leader_vote(2), newer)]);
    assert_eq!(files.segments.lock().len(), 2);
}

/// Runs a pull while the log grows by `bytes`. Returns whether it succeeded, and how many pins were
/// held meanwhile.
async fn pulled_while_the_log_grows_by(bytes: u64) -> (bool, usize) {
    let (nodes, source, _) = slow_pull();
    let leader = &nodes.node(1).host;
    let meanwhile = async {
        sleep(Duration::from_secs(2)).await;
        leader.grown.store(bytes, SeqCst);
        Arc::strong_count(&leader.kept) - 1
    };
    let (sent, kept) = future::join(send(&nodes, 1, source.manifest()), meanwhile).await;
    assert_eq!(Arc::strong_count(&leader.kept), 1, "whatever came of it, it is over");
    (sent.is_ok(), kept)
}

#[tokio::test(start_paused = true)]
async fn what_a_pull_needs_is_kept_while_it_lasts_and_the_log_grows_no_more_than_it_may() {
    let most = NetworkOptions::default().settings.pull_catchup_log_bytes.0;
    assert_eq!(pulled_while_the_log_grows_by(most).await, (true, 1));
    assert_eq!(pulled_while_the_log_grows_by(most + 1).await, (false, 1));
}

#[tokio::test(start_paused = true)]
async fn a_pull_that_moves_nothing_is_given_up_as_unreachable() {
    let nodes = Nodes::start(&NetworkOptions::default());
    let manifest = FakeFiles::holding(&SEGMENTS).manifest();
    nodes.node(1).give_files(FakeFiles::default());
    nodes.node(2).give_files(FakeFiles::default());
    nodes.node(2).replica(0);
    let start = Instant::now();
    let stuck = send(&nodes, 1, manifest).await;
    assert!(matches!(stuck, Err(StreamingError::Unreachable(_))), "{stuck:?}");
    assert!(start.elapsed() < Duration::from_secs(15));
    assert!(nodes.node(2).replica(0).installed.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn openraft_s_cancel_ends_the_call_at_once() {
    let (nodes, source, _) = slow_pull();
    let mut way = nodes.node(1).towards(2, 0, false).await;
    let cancel = async {
        sleep(Duration::from_secs(1)).await;
        ReplicationClosed::new("done with it")
    };
    let snapshot = snapshot(source.manifest());
    let answer = way.full_snapshot(leader_vote(1), snapshot, cancel, option()).await;
    assert!(matches!(answer, Err(StreamingError::Closed(_))), "{answer:?}");
}
