//! RPCs for joining a cluster: querying a node's identity, offering it a cluster id, and recording
//! the features that its disk requires. Never decides to join.

use std::time::Duration;

use bytes::Bytes;
use prost::Message;
use waymark_node_state::Features;
use waymark_node_state::catalog::NodeList;
use waymark_proto::ids::{ClusterId, NodeId};
use waymark_proto::peer;
use waymark_proto::stored::{StoredNodeInfo, StoredNodeList};

use super::link::{Link, Shared};
use super::wire::Malformed;
use super::{HelloAnswer, Network, PeerError};

/// One contact that answers is enough to join.
const MOST_CONTACTS: usize = 4;

impl Network {
    /// Requests a node's identity.
    ///
    /// # Errors
    /// When it does not answer in time, or belongs to another cluster.
    pub async fn hello(&self, node: NodeId) -> Result<HelloAnswer, PeerError> {
        self.hello_over(&*self.links.get(node)?).await
    }

    /// Requests the identity of whichever node listens at an address.
    pub(crate) async fn hello_at(&self, address: &str) -> Result<HelloAnswer, PeerError> {
        self.hello_over(&self.links.to_seed(address)).await
    }

    /// Returns the addresses of a cluster that has called this node before it belonged to one.
    pub(crate) fn contacts(&self) -> Vec<String> {
        self.links.shared.contacts.lock().clone()
    }

    /// Returns another cluster that has lately called this node as one of its own.
    pub(crate) fn claimed_by(&self, within: Duration) -> Option<ClusterId> {
        let (cluster, called_at) = (*self.links.shared.claimed_by.lock())?;
        (called_at.elapsed() <= within).then_some(cluster)
    }

    async fn hello_over(&self, link: &Link) -> Result<HelloAnswer, PeerError> {
        let (node, directory) = (link.node, self.directory());
        let version = directory.version();
        let contact = directory.read(link.shared.node, |own| {
            (version.is_some() && own.phase.is_member()).then(|| own.info.peer_address.clone())
        });
        let (nodes_term, nodes_index) = version.unwrap_or_default();
        let contact = contact.flatten().unwrap_or_default();
        let request = peer::HelloRequest { contact, nodes_term, nodes_index };
        let answer = link.call(self.timeout(), request, |mut client, request| async move {
            client.hello(request).await
        });
        hello_from(answer.await?).map_err(|error| PeerError::Refused {
            node,
            reason: error.to_string(),
            cluster: None,
        })
    }

    /// Offers a new cluster to a node (S12).
    ///
    /// # Errors
    /// When it does not answer in time, or refuses.
    pub async fn offer_cluster(
        &self,
        node: NodeId,
        cluster: ClusterId,
        features: Features,
    ) -> Result<(), PeerError> {
        let link = self.links.get(node)?;
        let cluster_id = Bytes::copy_from_slice(&cluster.0);
        let offer = peer::AcceptClusterRequest { cluster_id, features: features.names() };
        let answer = link.call(self.timeout(), offer, |mut client, request| async move {
            client.accept_cluster(request).await
        });
        accepted(node, answer.await?.refused)
    }

    /// Makes a node record on its disk that it requires these features.
    ///
    /// # Errors
    /// When it does not answer in time, refuses, or its program does not know the call.
    pub async fn need_features(&self, node: NodeId, features: Features) -> Result<(), PeerError> {
        let link = self.links.get(node)?;
        let request = peer::NeedFeaturesRequest { names: features.names() };
        let answer = link.call(self.timeout(), request, |mut client, request| async move {
            client.need_features(request).await
        });
        accepted(node, answer.await?.refused)
    }
}

fn accepted(node: NodeId, refused: Option<String>) -> Result<(), PeerError> {
    refused.map_or(Ok(()), |reason| Err(PeerError::Refused { node, reason, cluster: None }))
}

/// Answers a hello, and remembers the caller's address while this node has no cluster.
pub(super) fn answer(
    shared: &Shared,
    mut answer: HelloAnswer,
    request: peer::HelloRequest,
) -> peer::HelloResponse {
    if answer.cluster.is_none() {
        let mut contacts = shared.contacts.lock();
        if !request.contact.is_empty() && !contacts.contains(&request.contact) {
            contacts.truncate(MOST_CONTACTS - 1);
            contacts.insert(0, request.contact);
        }
        answer.contacts.clone_from(&contacts);
    } else if shared.directory.version() > Some((request.nodes_term, request.nodes_index)) {
        answer.nodes = shared.directory.list();
    }
    hello_to(answer)
}

fn hello_to(answer: HelloAnswer) -> peer::HelloResponse {
    peer::HelloResponse {
        node: answer.node.0,
        cluster_id: answer.cluster.map(|cluster| Bytes::copy_from_slice(&cluster.0)),
        empty: answer.empty,
        callers_disk: answer.callers_disk,
        features: answer.features.names(),
        needed_features: answer.needed.names(),
        members: answer.members.into_iter().map(|node| node.0).collect(),
        info: answer.info.map(|it| StoredNodeInfo::from(it).encode_to_vec().into()),
        nodes: answer.nodes.map(|it| StoredNodeList::from(it).encode_to_vec().into()),
        callers_catalog: answer.callers_catalog,
        expects_cluster: answer.expects_cluster,
        contacts: answer.contacts,
        journal: answer.journal,
    }
}

pub(super) fn hello_from(answer: peer::HelloResponse) -> Result<HelloAnswer, Malformed> {
    let cluster = answer.cluster_id.as_ref().map(|id| ClusterId::from_slice(id)).transpose();
    let info = answer.info.map(StoredNodeInfo::decode).transpose();
    let nodes = answer.nodes.map(|it| NodeList::try_from(StoredNodeList::decode(it)?)).transpose();
    Ok(HelloAnswer {
        node: NodeId(answer.node),
        cluster: cluster.map_err(|_| Malformed("a bad cluster id"))?,
        empty: answer.empty,
        callers_disk: answer.callers_disk,
        features: Features::known_of(&answer.features),
        needed: Features::known_of(&answer.needed_features),
        members: answer.members.iter().copied().map(NodeId).collect(),
        info: info.map_err(|_| Malformed("a bad node"))?.map(Into::into),
        nodes: nodes.map_err(|_| Malformed("a bad list of nodes"))?,
        callers_catalog: answer.callers_catalog,
        expects_cluster: answer.expects_cluster,
        contacts: answer.contacts.into_iter().take(MOST_CONTACTS).collect(),
        journal: answer.journal,
    })
}
