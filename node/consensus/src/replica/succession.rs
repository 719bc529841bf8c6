//! Follows a planned move of the leadership through the messages that reach a replica. Raft names
//! the successor only after it has synced two votes, which is late on a slow disk. Never names a
//! replica that has not won its election.

use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::BoxStream;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use tokio::sync::watch;
use tokio::time::Instant;
use waymark_macros::async_impl;
use waymark_proto::ids::NodeId;

use crate::network::{RaftRpc, ReplicaStopped, VoteKind};
use crate::raft::observer::Leadership;
use crate::raft::state_machine::Raft;
use crate::raft::types::{C, Snapshot, Vote};

/// How long clients may still take a replica for the leader after it has handed over. A node
/// without a replica learns of the next one within a second.
pub(super) const STILL_NAMED: Duration = Duration::from_secs(3);

/// The last planned move that a replica has heard of.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Succession {
    pub(super) began: Option<Instant>,
    /// The term of the leader that hands over.
    pub(super) from_term: u64,
    /// The term and the node of the newest leader that has sent an append just after a move.
    successor: Option<(u64, NodeId)>,
}

impl Succession {
    pub(super) fn begin(&mut self, from_term: u64) {
        if from_term >= self.from_term {
            self.began = Some(Instant::now());
            self.from_term = from_term;
        }
    }

    /// Notes the sender of an append, and returns whether it is a new successor.
    fn note_leader(&mut self, vote: &Vote) -> bool {
        let term = vote.leader_id.term;
        let is_new = term > self.from_term
            && self.successor.is_none_or(|(known, _)| term > known)
            && self.began.is_some_and(|at| at.elapsed() < STILL_NAMED);
        if is_new {
            self.successor = Some((term, vote.leader_id.node_id.0.node));
        }
        is_new
    }

    /// Returns the successor's leadership, if Raft has yet to report it.
    pub(super) fn ahead_of(&self, reported: Leadership) -> Option<Leadership> {
        let (term, node) = self.successor?;
        let is_ahead = term > reported.term || (term == reported.term && reported.leader.is_none());
        is_ahead.then_some(Leadership { leader: Some(node), term, ready: false, followed: false })
    }
}

/// Passes the calls of peers on to Raft, and notes what they say about a move.
pub(super) struct WatchedRaft {
    pub(super) raft: Raft,
    pub(super) succession: watch::Sender<Succession>,
}

#[async_impl]
impl RaftRpc for WatchedRaft {
    fn stream_append(
        &self,
        requests: BoxStream<'static, AppendEntriesRequest<C>>,
    ) -> BoxStream<'static, Result<AppendResult<C>, ReplicaStopped>> {
        let succession = self.succession.clone();
        let watched = requests.inspect(move |request| {
            succession.send_if_modified(|known| known.note_leader(&request.vote));
        });
        RaftRpc::stream_append(&self.raft, watched.boxed())
    }

    async fn append_entries(
        &self,
        request: AppendEntriesRequest<C>,
    ) -> Result<AppendResult<C>, ReplicaStopped> {
        self.succession.send_if_modified(|known| known.note_leader(&request.vote));
        RaftRpc::append_entries(&self.raft, request).await
    }

    async fn vote(
        &self,
        request: VoteRequest<C>,
        kind: VoteKind,
    ) -> Result<VoteResponse<C>, ReplicaStopped> {
        RaftRpc::vote(&self.raft, request, kind).await
    }

    async fn transfer_leader(
        &self,
        request: TransferLeaderRequest<C>,
    ) -> Result<TransferLeaderResponse<C>, ReplicaStopped> {
        self.succession.send_modify(|known| known.begin(request.from_leader().leader_id.term));
        RaftRpc::transfer_leader(&self.raft, request).await
    }

    async fn install(
        &self,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<C>, ReplicaStopped> {
        RaftRpc::install(&self.raft, vote, snapshot).await
    }
}
