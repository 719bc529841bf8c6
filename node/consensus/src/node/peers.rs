//! Stores each peer's last heartbeat status and its arrival time. Never queries a peer.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use waymark_proto::ids::NodeId;

use crate::network::HeartbeatInfo;

/// A peer's last heartbeat.
#[derive(Debug, Clone)]
pub struct PeerInfo {
    /// The status that the peer reported.
    pub heartbeat: HeartbeatInfo,
    /// Arrival time on the local monotonic clock, since the peer's clock may be wrong.
    pub at: Instant,
}

/// The peers that have reported since this node started.
#[derive(Debug, Default)]
pub(crate) struct Peers(Mutex<BTreeMap<NodeId, PeerInfo>>);

impl Peers {
    pub(crate) fn record(&self, node: NodeId, heartbeat: HeartbeatInfo) {
        self.0.lock().insert(node, PeerInfo { heartbeat, at: Instant::now() });
    }

    /// Forgets the nodes that have left the cluster.
    pub(crate) fn retain(&self, nodes: &[NodeId]) {
        self.0.lock().retain(|node, _| nodes.contains(node));
    }

    pub(crate) fn count(&self) -> usize {
        self.0.lock().len()
    }

    /// Returns every peer's last heartbeat, sorted by node.
    pub(crate) fn infos(&self) -> Vec<(NodeId, PeerInfo)> {
        self.0.lock().iter().map(|(node, info)| (*node, info.clone())).collect()
    }

    pub(crate) fn info(&self, node: NodeId) -> Option<PeerInfo> {
        self.0.lock().get(&node).cloned()
    }

    /// Returns whether the peer's last heartbeat is at most `within` old.
    pub(crate) fn heard_within(&self, node: NodeId, within: Duration) -> bool {
        self.0.lock().get(&node).is_some_and(|peer| peer.at.elapsed() <= within)
    }
}
