//! Keeps a link to each peer at the address that the directory gives, and to each seed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use waymark_proto::ids::NodeId;
use waymark_proto::transport::Dial;

use super::PeerError;
use super::link::{ANY_NODE, Link, Shared, unreachable};

/// More seeds and contacts than any node has at one time.
const MOST_SEEDS: usize = 256;
/// Any node answers as a seed, so no refusal shows that the name leads elsewhere by now.
const SEED_LINK_LIFETIME: Duration = Duration::from_secs(5);

/// The links of a node, each made when it is first needed.
pub(super) struct Links {
    pub(super) shared: Arc<Shared>,
    dial: Arc<dyn Dial>,
    to_nodes: Mutex<BTreeMap<NodeId, Arc<Link>>>,
    to_seeds: Mutex<BTreeMap<String, (Instant, Arc<Link>)>>,
}

impl Links {
    pub(super) fn new(shared: Shared, dial: Arc<dyn Dial>) -> Self {
        let (to_nodes, to_seeds) = Default::default();
        Self { shared: Arc::new(shared), dial, to_nodes, to_seeds }
    }

    pub(super) fn get(&self, node: NodeId) -> Result<Arc<Link>, PeerError> {
        let link = self.shared.directory.info(node, |info| {
            let mut links = self.to_nodes.lock();
            if let Some(link) = links.get(&node).filter(|link| link.address == info.peer_address) {
                return Arc::clone(link);
            }
            let dial = self.dial.only_to(node).unwrap_or_else(|| Arc::clone(&self.dial));
            let link = Link::new(node, &info.peer_address, dial, &self.shared);
            links.insert(node, Arc::clone(&link));
            link
        });
        link.ok_or_else(|| unreachable(node, "its address is not known"))
    }

    /// Returns a link to whichever node listens at an address. It serves only for a hello.
    pub(super) fn to_seed(&self, address: &str) -> Arc<Link> {
        let mut links = self.to_seeds.lock();
        links.retain(|_, (since, _)| since.elapsed() < SEED_LINK_LIFETIME);
        if links.len() > MOST_SEEDS {
            links.clear();
        }
        let new = || Link::new(ANY_NODE, address, Arc::clone(&self.dial), &self.shared);
        let (_, link) = links.entry(address.to_owned()).or_insert_with(|| (Instant::now(), new()));
        Arc::clone(link)
    }

    /// Returns the other nodes of the cluster.
    pub(super) fn others(&self) -> impl Iterator<Item = NodeId> + use<> {
        let own = self.shared.node;
        self.shared.directory.nodes().into_iter().filter(move |node| *node != own)
    }
}
