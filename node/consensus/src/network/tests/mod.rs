//! Tests of the peer network: real HTTP/2 over in-memory connections, with fake replicas and files.

mod append;
mod heartbeat;
mod identity;
mod positions;
mod raft;
mod replica;
mod snapshot;
mod speed;
mod wire;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use bytes::Bytes;
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::AppendEntriesRequest;
use openraft::{EmptyNode, EntryPayload};
use parking_lot::Mutex;
use replica::{FakeFiles, FakeReplica};
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use waymark_macros::async_impl;
use waymark_node_state::{Features, Reply};
use waymark_node_storage::raft_record as record;
use waymark_proto::ids::{ClusterId, NodeId, ReplicaId, ShardId, TopicPartition};
use waymark_proto::transport::{BoxedIo, Connecting, Dial, Purpose, server};

use super::NodeInfo;
use super::{
    DiskSpace, HeartbeatInfo, HelloAnswer, Network, NetworkOptions, OffsetStatus, PeerHandler,
    PullHeld, RaftRpc, RequestRefused, SegmentFiles, ShardNetwork, SpaceLevel,
};
use crate::raft::proposal::{Committed, ProposeError};
use crate::raft::types::{C, Entry, LogId, Payload, RaftNode, Vote, to_raft_log_id};

const CLUSTER: ClusterId = ClusterId([7; 16]);

fn address(node: u32) -> String {
    format!("node{node}:1")
}

fn replica(node: u32) -> ReplicaId {
    ReplicaId { node: NodeId(node), incarnation: 0 }
}

fn log_id(index: u64) -> LogId {
    to_raft_log_id(record::LogId { term: 1, leader: replica(1), index })
}

fn leader_vote(term: u64) -> Vote {
    let mut vote = Vote::new(term, RaftNode(replica(1)));
    vote.committed = true;
    vote
}

fn entry(index: u64, bytes: usize) -> Entry {
    let payload = EntryPayload::Normal(Payload(Bytes::from(vec![1; bytes])));
    Entry { log_id: log_id(index), payload }
}

/// The request that appends one entry.
fn append(index: u64, bytes: usize) -> AppendEntriesRequest<C> {
    AppendEntriesRequest {
        vote: leader_vote(1),
        prev_log_id: index.checked_sub(1).map(log_id),
        entries: vec![entry(index, bytes)],
        leader_commit: None,
    }
}

fn heartbeat(index: u64) -> AppendEntriesRequest<C> {
    AppendEntriesRequest { entries: vec![], ..append(index + 1, 0) }
}

fn option() -> RPCOption {
    RPCOption::new(Duration::from_millis(400))
}

/// All addresses, and the connections between them, which can be cut.
#[derive(Debug, Default)]
struct Wires {
    listeners: Mutex<BTreeMap<String, mpsc::Sender<BoxedIo>>>,
    live: Mutex<Vec<AbortOnDropHandle<()>>>,
    dialled: AtomicU64,
}

impl Wires {
    /// Breaks every connection; new ones can be made.
    fn cut(&self) {
        self.live.lock().clear();
    }
}

#[derive(Debug, Clone)]
struct WireDial(Arc<Wires>);

impl Dial for WireDial {
    fn connect(&self, address: &str) -> Connecting {
        let (wires, address) = (Arc::clone(&self.0), address.to_owned());
        Box::pin(async move {
            let refused = || io::Error::from(io::ErrorKind::ConnectionRefused);
            let listener = wires.listeners.lock().get(&address).cloned();
            let listener = listener.ok_or_else(refused)?;
            let (near, mut near_end) = tokio::io::duplex(1 << 20);
            let (far, mut far_end) = tokio::io::duplex(1 << 20);
            let copy = tokio::spawn(async move {
                let _broken = tokio::io::copy_bidirectional(&mut near_end, &mut far_end).await;
            });
            wires.live.lock().push(AbortOnDropHandle::new(copy));
            wires.dialled.fetch_add(1, SeqCst);
            listener.send(BoxedIo::new(far, None)).await.map_err(|_| refused())?;
            Ok(BoxedIo::new(near, None))
        })
    }
}

/// A fake handler for a node's peer service.
#[derive(Default)]
struct FakeHost {
    node: u32,
    cluster: Mutex<Option<ClusterId>>,
    replicas: Mutex<BTreeMap<u32, Arc<FakeReplica>>>,
    /// Real replicas, which take precedence over the fake ones.
    rafts: Mutex<BTreeMap<u32, Arc<dyn RaftRpc>>>,
    files: Mutex<Option<Arc<FakeFiles>>>,
    /// Whether the node rejects entries.
    full: AtomicBool,
    /// Whether the node's disk is stalled.
    stalled: watch::Sender<bool>,
    /// The replica to report as replaced.
    replaced: Mutex<Option<ReplicaId>>,
    /// Reported reversions, as the acknowledged index and the missing index.
    reverted: Mutex<Vec<(u64, u64)>>,
    /// Cloned by each pull that holds a pin. `grown` is the log growth reported to those pulls.
    kept: Arc<()>,
    grown: Arc<AtomicU64>,
    /// Counts each `HeartbeatInfo` received: one per heartbeat call, on both sides.
    heard: AtomicU64,
}

#[async_impl]
impl PeerHandler for FakeHost {
    fn raft(&self, shard: ShardId, to: ReplicaId) -> Option<Arc<dyn RaftRpc>> {
        if to != replica(self.node) {
            return None;
        }
        if let Some(real) = self.rafts.lock().get(&shard.0) {
            return Some(Arc::clone(real));
        }
        let found = self.replicas.lock().get(&shard.0).cloned()?;
        Some(found)
    }
    fn is_replaced(&self, _: ShardId, replica: ReplicaId) -> bool {
        *self.replaced.lock() == Some(replica)
    }
    fn log_reverted(&self, _: ShardId, _: ReplicaId, acknowledged: u64, lacks: u64) {
        self.reverted.lock().push((acknowledged, lacks));
    }
    fn store(&self, _: ShardId) -> Option<Arc<dyn SegmentFiles>> {
        let files = self.files.lock().clone()?;
        Some(files)
    }
    fn hold_for_pull(&self, _: ShardId, _: u64) -> Option<PullHeld> {
        let (kept, grown) = (Box::new(Arc::clone(&self.kept)), Arc::clone(&self.grown));
        Some(PullHeld { kept, grown: Box::new(move || grown.load(SeqCst)) })
    }
    fn identity(&self, _: NodeId) -> HelloAnswer {
        let cluster = *self.cluster.lock();
        let empty = cluster.is_none();
        HelloAnswer {
            node: NodeId(self.node),
            cluster,
            empty,
            callers_disk: 0,
            features: Features::all(),
            needed: Features::NONE,
            ..HelloAnswer::default()
        }
    }
    async fn accept_cluster(&self, cluster: ClusterId, _: Features) -> Result<(), RequestRefused> {
        let mut mine = self.cluster.lock();
        match *mine {
            Some(other) if other != cluster => {
                Err(RequestRefused::Identity("member of another cluster".into()))
            }
            _ => {
                *mine = Some(cluster);
                Ok(())
            }
        }
    }
    async fn propose_local(
        &self,
        shard: ShardId,
        command: Bytes,
        _: Instant,
    ) -> Result<Committed, ProposeError> {
        if command.is_empty() {
            return Err(ProposeError::NotLeader { shard, leader: Some(NodeId(3)) });
        }
        let at = record::LogId { term: 1, leader: replica(self.node), index: 9 };
        let reply = Reply::OffsetsDeleted(command.len() as u64);
        Ok(Committed { reply, at, durable_replicas: 2, replicas: 3 })
    }
    async fn positions(&self, asked: Vec<(TopicPartition, i64)>, _: Instant) -> Vec<OffsetStatus> {
        positions::all_at_epoch(self.node, &asked)
    }
    async fn on_disk(&self) -> Result<(), RequestRefused> {
        let mut stalled = self.stalled.subscribe();
        stalled.wait_for(|stalled| !stalled).await.expect("the host lives");
        Ok(())
    }
    fn refuses_entries(&self) -> Option<RequestRefused> {
        let disk = DiskSpace {
            folder: "waymark-data".to_owned(),
            free_bytes: 0,
            min_free_bytes: 2,
            critical_free_bytes: 1,
            level: SpaceLevel::Nothing,
        };
        let refused = RequestRefused::DiskFull { node: NodeId(self.node), disk: Arc::new(disk) };
        self.full.load(SeqCst).then_some(refused)
    }
    fn update_peer(&self, _: NodeId, _: HeartbeatInfo) {
        self.heard.fetch_add(1, SeqCst);
    }
}

struct TestNode {
    network: Network,
    host: Arc<FakeHost>,
    server: Option<AbortOnDropHandle<()>>,
}

impl TestNode {
    /// Returns this node's replica of a shard, creating it on first use.
    fn replica(&self, shard: u32) -> Arc<FakeReplica> {
        Arc::clone(self.host.replicas.lock().entry(shard).or_default())
    }
    fn give_files(&self, files: FakeFiles) -> Arc<FakeFiles> {
        let files = Arc::new(files);
        *self.host.files.lock() = Some(Arc::clone(&files));
        files
    }
    /// Returns a client from this node's replica of a shard to another node's.
    async fn towards(&self, node: u32, shard: u32, heartbeats: bool) -> ShardNetwork {
        let from = replica(self.host.node);
        let mut factory = self.network.factory(ShardId(shard), from);
        let to = RaftNode(replica(node));
        if heartbeats {
            factory.new_heartbeat_client(to, &EmptyNode {}).await
        } else {
            factory.new_client(to, &EmptyNode {}).await
        }
    }
}

/// Three nodes, all members of one cluster unless said otherwise.
struct Nodes {
    wires: Arc<Wires>,
    nodes: Vec<TestNode>,
}

impl Nodes {
    fn start(options: &NetworkOptions) -> Self {
        Self::of_clusters(options, [Some(CLUSTER); 3])
    }

    fn of_clusters(options: &NetworkOptions, clusters: [Option<ClusterId>; 3]) -> Self {
        let wires = Arc::new(Wires::default());
        let nodes = (1..=3)
            .zip(clusters)
            .map(|(node, cluster)| start_node(&wires, options, node, cluster))
            .collect();
        Self { wires, nodes }
    }

    fn node(&self, node: usize) -> &TestNode {
        &self.nodes[node - 1]
    }
}

fn configured() -> Vec<NodeInfo> {
    let node = |id: u32| NodeInfo {
        node: NodeId(id),
        rack: String::new(),
        client_address: String::new(),
        peer_address: address(id),
        ..NodeInfo::default()
    };
    (1..=3).map(node).collect()
}

fn start_node(
    wires: &Arc<Wires>,
    options: &NetworkOptions,
    node: u32,
    cluster: Option<ClusterId>,
) -> TestNode {
    let dial = Arc::new(WireDial(Arc::clone(wires)));
    let network = Network::new(NodeId(node), configured(), dial, options.clone());
    let host = FakeHost { node, cluster: Mutex::new(cluster), ..FakeHost::default() };
    let host = Arc::new(host);
    let routes = network.routes(Arc::clone(&host) as Arc<dyn PeerHandler>);
    let (listener, accepted) = mpsc::channel(16);
    wires.listeners.lock().insert(address(node), listener);
    let incoming = tokio_stream::StreamExt::map(ReceiverStream::new(accepted), Ok::<_, io::Error>);
    let serving = server(Purpose::Peer).add_routes(routes).serve_with_incoming(incoming);
    let server = tokio::spawn(async move { serving.await.unwrap() });
    TestNode { network, host, server: Some(AbortOnDropHandle::new(server)) }
}
