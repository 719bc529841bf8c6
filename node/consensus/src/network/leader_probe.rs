//! Finds out whether a leader's node refuses connections, here and at other followers (S32). Never
//! starts an election.

use std::io::ErrorKind;
use std::time::Duration;

use tokio::time::timeout;
use waymark_node_base::mutants;
use waymark_proto::ids::{NodeId, ReplicaId, ShardId};
use waymark_proto::peer;

use super::wire::{self, Malformed};
use super::{Network, PeerError};
use crate::raft::types::{LogId, Vote};

/// A replica whose leader's node has just refused a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RefusedFollower {
    pub(crate) shard: ShardId,
    pub(crate) replica: ReplicaId,
    /// The vote of its leader.
    pub(crate) vote: Vote,
    pub(crate) last: Option<LogId>,
}

impl Network {
    /// Opens a new connection to a node, and returns whether its machine refused it.
    pub(crate) async fn is_refused_by(&self, node: NodeId, within: Duration) -> bool {
        let Ok(link) = self.links.get(node) else { return false };
        match timeout(within, link.dial.connect(&link.address)).await {
            Ok(Err(error)) if error.kind() == ErrorKind::ConnectionRefused => true,
            _ => mutants::planted!("reset-counts-as-refusal"),
        }
    }

    /// Asks `peer` to connect to `leader`. Returns its followers of that node if it is refused.
    pub(crate) async fn probe_leader(
        &self,
        peer: NodeId,
        leader: NodeId,
        within: Duration,
    ) -> Result<Vec<RefusedFollower>, PeerError> {
        let (link, request) = (self.links.get(peer)?, peer::ProbeLeaderRequest { node: leader.0 });
        let answer = link.call(within, request, |mut client, request| async move {
            client.probe_leader(request).await
        });
        let followers = answer.await?.followers.into_iter().map(follower_from);
        followers.collect::<Result<_, _>>().map_err(PeerError::malformed(peer))
    }
}

pub(super) fn response_to(followers: &[RefusedFollower]) -> peer::ProbeLeaderResponse {
    let follower_to = |follower: &RefusedFollower| peer::RefusedFollower {
        shard: follower.shard.0,
        replica: Some(wire::replica_to(follower.replica)),
        vote: Some(wire::vote_to(follower.vote)),
        last: follower.last.map(wire::log_id_to),
    };
    peer::ProbeLeaderResponse { followers: followers.iter().map(follower_to).collect() }
}

fn follower_from(follower: peer::RefusedFollower) -> Result<RefusedFollower, Malformed> {
    Ok(RefusedFollower {
        shard: ShardId(follower.shard),
        replica: wire::replica_from(follower.replica)?,
        vote: wire::vote_from(follower.vote)?,
        last: follower.last.map(wire::log_id_from).transpose()?,
    })
}
