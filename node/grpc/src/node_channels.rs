//! The channels on which this node calls the public services of other nodes.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tonic::transport::Channel;
use waymark_node_broker::admin::SharedAdmin;
use waymark_proto::ids::NodeId;
use waymark_proto::transport::{Dial, Purpose, channel};

/// Connections to other nodes, made when first needed.
#[derive(Debug)]
pub struct NodeChannels {
    dial: Arc<dyn Dial>,
    admin: SharedAdmin,
    peer_addresses: Option<BTreeMap<NodeId, String>>,
    /// By client address. Addresses come from the catalog, so there are as many as nodes; a node
    /// that changed its address leaves one idle channel behind.
    channels: Mutex<BTreeMap<String, Channel>>,
}

impl NodeChannels {
    /// A secured node calls the peer listeners at `peer_addresses`, because only those believe what
    /// it says about a caller. An open node calls the client listeners, which released nodes have.
    #[must_use]
    pub fn new(
        dial: Arc<dyn Dial>,
        admin: SharedAdmin,
        peer_addresses: Option<BTreeMap<NodeId, String>>,
    ) -> Self {
        Self { dial, admin, peer_addresses, channels: Mutex::default() }
    }

    pub(super) fn uses_peer_listener(&self) -> bool {
        self.peer_addresses.is_some()
    }

    /// Returns the channel to the node with this client address, if that is valid and known.
    pub(super) fn to(&self, address: &str) -> Option<Channel> {
        if let Some(open) = self.channels.lock().get(address) {
            return Some(open.clone());
        }
        let dialled = match &self.peer_addresses {
            Some(peers) => {
                peers.get(&self.admin.nodes().iter().find(|it| it.address == address)?.node)?
            }
            None => address,
        };
        let opened = channel(Arc::clone(&self.dial), dialled, Purpose::Peer).ok()?;
        Some(self.channels.lock().entry(address.to_owned()).or_insert(opened).clone())
    }

    /// Returns the channel to a node, if it is known.
    pub(super) fn to_node(&self, node: NodeId) -> Option<Channel> {
        self.to(&self.admin.nodes().into_iter().find(|view| view.node == node)?.address)
    }
}
