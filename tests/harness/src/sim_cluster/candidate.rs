//! Asks a node for a pre-vote, as a replica does that has missed its own removal. A pre-vote
//! changes nothing.

use std::io;
use std::sync::Arc;

use tonic::Request;
use waymark_node_state::Features;
use waymark_proto::ids::{ReplicaId, ShardId};
use waymark_proto::peer;
use waymark_proto::peer::peer_client::PeerClient;
use waymark_proto::transport::{Purpose, channel};

use super::translation::failed;
use super::{CLIENTS, PEER_PORT, SimCluster};
use crate::node_start::host;

impl SimCluster {
    /// Succeeds if Raft answers the request, whether or not it would grant the vote.
    pub(crate) async fn ask_for_vote(
        self: Arc<Self>,
        shard: ShardId,
        from: ReplicaId,
        to: ReplicaId,
    ) -> io::Result<()> {
        let wire =
            |id: ReplicaId| Some(peer::Replica { node: id.node.0, incarnation: id.incarnation });
        let mut request = Request::new(peer::VoteRequest {
            route: Some(peer::Route { shard: shard.0, from: wire(from), to: wire(to) }),
            vote: Some(peer::RaftVote { term: 1, voted_for: wire(from), committed: false }),
            pre_vote: true,
            ..peer::VoteRequest::default()
        });
        let cluster = self.catalog().cluster().ok_or_else(|| failed("there is no cluster"))?;
        for (name, value) in [
            ("waymark-from", from.node.to_string()),
            ("waymark-to", to.node.to_string()),
            ("waymark-cluster", cluster.to_string()),
            ("waymark-features", Features::all().names().join(",")),
        ] {
            request.metadata_mut().insert(name, value.parse().map_err(failed)?);
        }
        let address = format!("{}:{PEER_PORT}", host(to.node.0));
        let channel = channel(Arc::new(self.dial(CLIENTS, Purpose::Peer)), &address, Purpose::Peer);
        let answer = PeerClient::new(channel.map_err(failed)?).vote(request).await;
        answer.map(drop).map_err(|status| io::Error::other(status.message()))
    }
}
