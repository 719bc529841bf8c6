//! State that the tasks of a node's consensus share, and the handle by which other layers reach
//! them. Never decides anything: see `supervisor`.

use std::fmt::{self, Debug};
use std::sync::Arc;

use futures::future::{BoxFuture, Shared};
use openraft::Config;
use parking_lot::Mutex;
use waymark_node_storage::journal::{Journal, JournalError};
use waymark_node_storage::shard_store::Store;
use waymark_proto::ids::NodeId;

use super::diagnostics::Diagnostics;
use super::disk_identity::DiskIdentity;
use super::free_space::FreeSpace;
use super::leader_client::LeaderClient;
use super::members::ClusterMembers;
use super::options::ConsensusOptions;
use super::peers::Peers;
use super::replicas::Replicas;
use super::shutdown::Shutdown;
use crate::env::Env;
use crate::network::{ConfiguredNode, EraseRequest, HeartbeatInfo, Network};
use crate::raft::feature_gate::FeatureGate;
use crate::raft::observer::ApplyObserver;

/// The first request of an erasure, and its discard of the journal's files.
pub(crate) type UnfinishedErasure =
    (EraseRequest, Shared<BoxFuture<'static, Result<(), Arc<JournalError>>>>);

/// All replicas that run on this node. Clones share the same state.
#[derive(Debug, Clone)]
pub struct Consensus {
    pub(crate) context: Arc<NodeContext>,
}

/// The dependencies of consensus.
#[derive(Debug)]
pub struct ConsensusParts {
    /// The environment: disk, tables, network, clock and randomness.
    pub env: Env,
    /// The opened journal.
    pub journal: Journal,
    /// The opened store.
    pub store: Store,
    /// Notified of applied entries.
    pub observer: Arc<dyn ApplyObserver>,
}

pub(crate) struct NodeContext {
    pub(crate) node: NodeId,
    /// In the order of the configuration; the first one bootstraps the cluster.
    pub(crate) nodes: Vec<ConfiguredNode>,
    pub(crate) members: ClusterMembers,
    pub(crate) options: ConsensusOptions,
    pub(crate) parts: ConsensusParts,
    pub(crate) raft_config: Arc<Config>,
    pub(crate) network: Network,
    pub(crate) features: FeatureGate,
    pub(crate) identity: DiskIdentity,
    pub(crate) replicas: Arc<Replicas>,
    pub(crate) leaders: LeaderClient,
    pub(crate) peers: Arc<Peers>,
    pub(crate) free_space: FreeSpace,
    pub(crate) diagnostics: Diagnostics,
    /// The newest first.
    pub(crate) erasures: Mutex<Vec<UnfinishedErasure>>,
    pub(crate) shutdown: Shutdown,
}

impl Debug for NodeContext {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Consensus(node {})", self.node)
    }
}

impl NodeContext {
    pub(crate) fn new(
        node: NodeId,
        nodes: Vec<ConfiguredNode>,
        options: ConsensusOptions,
        parts: ConsensusParts,
        raft_config: Arc<Config>,
    ) -> Self {
        let dial = Arc::clone(&parts.env.dial);
        let network = Network::new(node, nodes.clone(), dial, options.network.clone());
        let disk = Arc::clone(&parts.env.disk);
        let identity = DiskIdentity::new(node, disk, parts.journal.clone(), network.clone());
        let features = FeatureGate::new(options.network.features);
        let (replicas, peers): (Arc<Replicas>, Arc<Peers>) = Default::default();
        let leaders = LeaderClient {
            node,
            nodes: nodes.iter().map(|peer| peer.node).collect(),
            replicas: Arc::clone(&replicas),
            network: network.clone(),
            features: features.clone(),
        };
        Self {
            node,
            nodes,
            members: ClusterMembers::default(),
            options,
            parts,
            raft_config,
            network,
            features,
            identity,
            replicas,
            leaders,
            free_space: FreeSpace::new(node, Arc::clone(&peers)),
            peers,
            diagnostics: Diagnostics::default(),
            erasures: Mutex::default(),
            shutdown: Shutdown::new(node),
        }
    }

    /// The first node of the list bootstraps the cluster and is the preferred leader of shard 0.
    pub(crate) fn bootstrap_node(&self) -> NodeId {
        self.nodes.first().map_or(self.node, |first| first.node)
    }

    /// Returns the configured nodes, without those that are known not to belong to the cluster.
    pub(crate) fn member_ids(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.iter().map(|peer| peer.node).filter(|node| self.members.may_include(*node))
    }

    /// Returns the status that this node sends with each heartbeat.
    pub(crate) fn heartbeat_info(&self) -> HeartbeatInfo {
        let clock_ms = self.parts.env.clock.now_ms();
        HeartbeatInfo { clock_ms, disk: self.free_space.own() }
    }
}
