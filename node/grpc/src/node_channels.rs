//! The channels on which this node calls the public services of other nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tonic::transport::Channel;
use waymark_node_broker::admin::{Directory, SharedAdmin};
use waymark_proto::ids::NodeId;
use waymark_proto::transport::{Dial, Purpose, channel};

/// Connections to other nodes, made when first needed.
#[derive(Debug)]
pub struct NodeChannels {
    dial: Arc<dyn Dial>,
    admin: SharedAdmin,
    peers: Option<Directory>,
    /// By the dialled address, and the node that must answer there. A node that has left or changed
    /// its address leaves one idle channel behind.
    channels: Mutex<BTreeMap<(String, Option<NodeId>), Channel>>,
}

impl NodeChannels {
    /// A secured node calls the peer listeners that `peers` gives, because only those believe what
    /// it says about a caller. An open node calls the client listeners, which released nodes have.
    #[must_use]
    pub fn new(dial: Arc<dyn Dial>, admin: SharedAdmin, peers: Option<Directory>) -> Self {
        Self { dial, admin, peers, channels: Mutex::default() }
    }

    pub(super) fn uses_peer_listener(&self) -> bool {
        self.peers.is_some()
    }

    /// Returns the channel to the node with this client address, if that is valid and known.
    pub(super) fn to(&self, address: &str) -> Option<Channel> {
        let key = match &self.peers {
            Some(peers) => {
                // A node that replaces a dead one may have its address.
                let there = self
                    .admin
                    .nodes()
                    .into_iter()
                    .filter(|it| it.address == address)
                    .map(|it| it.node);
                let node =
                    there.max_by_key(|node| peers.phase(*node).is_some_and(|it| it.stays()))?;
                (peers.info(node, |it| it.peer_address.clone())?, Some(node))
            }
            None => (address.to_owned(), None),
        };
        if let Some(open) = self.channels.lock().get(&key) {
            return Some(open.clone());
        }
        let dial = key
            .1
            .and_then(|node| self.dial.only_to(node))
            .unwrap_or_else(|| Arc::clone(&self.dial));
        let opened = channel(dial, &key.0, Purpose::Peer).ok()?;
        Some(self.channels.lock().entry(key).or_insert(opened).clone())
    }

    /// Returns the channel to a node, if it is known.
    pub(super) fn to_node(&self, node: NodeId) -> Option<Channel> {
        self.to(&self.admin.nodes().into_iter().find(|view| view.node == node)?.address)
    }
}
