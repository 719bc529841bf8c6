//! The peer service's interfaces to a replica and its files, with their real implementations. They
//! keep this module independent of the state machine, and testable without a disk. Never decides
//! anything.

use std::any::Any;
use std::fmt::{self, Debug};

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryFutureExt};
use openraft::async_runtime::WatchReceiver as _;
use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::storage::RaftStateMachine;
use tokio::sync::oneshot;
use waymark_macros::async_impl;
use waymark_node_base::coverage_marks::mark;
use waymark_node_base::mutants;
use waymark_node_storage::raft_record::LogId;
use waymark_node_storage::shard_store::{MissingRange, ReplicaStore, ShardStore, StoreError};

use crate::raft::types::{
    C, Manifest, Snapshot, Vote, from_raft_log_id, from_raft_vote, in_plain_words, to_raft_log_id,
};

/// The replica has stopped, for the given reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ReplicaStopped(pub String);

fn stopped(error: impl std::error::Error) -> ReplicaStopped {
    ReplicaStopped(in_plain_words(&error))
}

/// Why a candidate asks for a vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VoteKind {
    /// It only asks whether it would get the vote.
    PreVote,
    /// It has not heard from a leader.
    Election,
    /// The leader of an earlier term hands over to it (S13), or is dead (S32).
    Transfer,
}

/// The side of a replica that peers talk to. Every error means that the replica has stopped.
#[async_trait]
pub trait RaftRpc: Send + Sync + 'static {
    /// Handles pipelined appends. Responses keep request order, and end when the requests end.
    fn stream_append(
        &self,
        requests: BoxStream<'static, AppendEntriesRequest<C>>,
    ) -> BoxStream<'static, Result<AppendResult<C>, ReplicaStopped>>;
    /// Handles a single append outside the pipeline. Used for heartbeats.
    async fn append_entries(
        &self,
        request: AppendEntriesRequest<C>,
    ) -> Result<AppendResult<C>, ReplicaStopped>;
    /// Handles a vote request.
    async fn vote(
        &self,
        request: VoteRequest<C>,
        kind: VoteKind,
    ) -> Result<VoteResponse<C>, ReplicaStopped>;
    /// Handles a leadership transfer.
    async fn transfer_leader(
        &self,
        request: TransferLeaderRequest<C>,
    ) -> Result<TransferLeaderResponse<C>, ReplicaStopped>;
    /// Installs a manifest whose files are all here (S9).
    async fn install(
        &self,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<C>, ReplicaStopped>;
}

#[async_impl]
impl<SM> RaftRpc for openraft::Raft<C, SM>
where
    SM: RaftStateMachine<C, SnapshotData = Manifest> + Send + Sync + 'static,
{
    fn stream_append(
        &self,
        requests: BoxStream<'static, AppendEntriesRequest<C>>,
    ) -> BoxStream<'static, Result<AppendResult<C>, ReplicaStopped>> {
        let answers = openraft::Raft::stream_append(self, requests);
        let reported = |answer: &_| {
            if matches!(answer, Ok(Err(AppendError::HigherVote(_)))) {
                mark!("stale-leader-refused");
            }
        };
        answers.inspect(reported).map(|answer| answer.map_err(stopped)).boxed()
    }

    async fn append_entries(
        &self,
        request: AppendEntriesRequest<C>,
    ) -> Result<AppendResult<C>, ReplicaStopped> {
        if mutants::planted!("heartbeat-awaits-sync") {
            let last = self.data_metrics().borrow_watched().last_log;
            let prev_log_id = last.filter(|id| id.leader_id == request.vote.leader_id);
            let whole_log = AppendEntriesRequest { prev_log_id, ..request.clone() };
            let _synced = openraft::Raft::append_entries(self, whole_log).await;
        }
        let answer = openraft::Raft::append_entries(self, request).map_err(stopped).await?;
        if matches!(answer, Err(AppendError::HigherVote(_))) {
            mark!("stale-leader-refused");
        }
        Ok(answer)
    }

    async fn vote(
        &self,
        request: VoteRequest<C>,
        kind: VoteKind,
    ) -> Result<VoteResponse<C>, ReplicaStopped> {
        if mutants::planted!("grants-every-vote") {
            return Ok(VoteResponse::new(request.vote, None, true));
        }
        let mut request = request;
        if mutants::planted!("votes-for-stale-log") {
            let term = from_raft_vote(request.vote).term;
            let newest = |id| to_raft_log_id(LogId { term, ..from_raft_log_id(id) });
            request.last_log_id = request.last_log_id.map(newest);
        }
        if kind == VoteKind::PreVote {
            let mut response = self.pre_vote(request.clone()).map_err(stopped).await?;
            response.vote_granted |= is_from_former_leader(&request, &response);
            return Ok(response);
        }
        if kind == VoteKind::Transfer {
            // openraft lifts only the lease of the leader that the request names. Our message names
            // none, so it stands for any leader of an earlier term.
            let (sender, own_vote) = oneshot::channel();
            // `with_raft_state` would log an error whenever the request's deadline comes first.
            let asked = self.external_request(|state| {
                let _gone = sender.send(*state.vote_ref());
            });
            asked.map_err(stopped).await?;
            let is_earlier = |own: &Vote| own.leader_id.term < request.vote.leader_id.term;
            request.leadership_transfer_from = own_vote.await.ok().filter(is_earlier);
        }
        openraft::Raft::vote(self, request).map_err(stopped).await
    }

    async fn transfer_leader(
        &self,
        request: TransferLeaderRequest<C>,
    ) -> Result<TransferLeaderResponse<C>, ReplicaStopped> {
        self.handle_transfer_leader(request).map_err(stopped).await
    }

    async fn install(
        &self,
        vote: Vote,
        snapshot: Snapshot,
    ) -> Result<SnapshotResponse<C>, ReplicaStopped> {
        // During the pull, another leader may have found that this log continues past the
        // manifest's end. The replica then goes on from its log.
        let follows = AppendEntriesRequest {
            vote,
            prev_log_id: snapshot.meta.last_log_id,
            leader_commit: None,
            entries: Vec::new(),
        };
        match openraft::Raft::append_entries(self, follows).map_err(stopped).await? {
            Ok(_) => {
                let upto = snapshot.meta.last_log_id.map(|id| id.index);
                tracing::info!(upto, "snapshot not needed any more: the log has all of it");
                return Ok(SnapshotResponse::new(vote));
            }
            Err(AppendError::HigherVote(vote)) => return Ok(SnapshotResponse::new(vote)),
            Err(AppendError::Conflict { .. }) => {}
        }
        self.install_full_snapshot(vote, snapshot).map_err(stopped).await
    }
}

/// Returns whether a pre-vote comes from the very leader that the voter follows, with a log that is
/// up to date. openraft would grant it the vote, but refuses the pre-vote until its lease ends. A
/// follower renews that lease when it starts, so a restarted cluster would wait for it.
fn is_from_former_leader(request: &VoteRequest<C>, voter: &VoteResponse<C>) -> bool {
    let (candidate, followed) = (request.vote.leader_id, voter.vote.leader_id);
    candidate.node_id == followed.node_id
        && candidate.term > followed.term
        && request.last_log_id >= voter.last_log_id
}

/// Pins a leader's data while a follower pulls its manifest (S9). Released on drop.
pub struct PullHeld {
    /// Guards for the manifest's files and the entries after it.
    pub kept: Box<dyn Any + Send + Sync>,
    /// Returns the bytes by which the log has grown since, or 0 until a newer manifest exists.
    pub grown: Box<dyn Fn() -> u64 + Send + Sync>,
}

impl Debug for PullHeld {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PullHeld").field("grown", &(self.grown)()).finish_non_exhaustive()
    }
}

/// Keeps the files of a checkpoint from being unlinked while it lives.
pub type FilesHeld = Box<dyn Any + Send + Sync>;

/// The segment files of one replica, as a pull sees them (S9).
#[async_trait]
pub trait SegmentFiles: Send + Sync + Debug + 'static {
    /// Returns the ranges of a manifest's files that are missing locally.
    async fn missing(&self, manifest: &Bytes) -> Result<Vec<MissingRange>, StoreError>;
    /// Stores pulled bytes. `range` must cover exactly `data`.
    async fn write_pulled(&self, range: &MissingRange, data: Bytes) -> Result<(), StoreError>;
    /// Reads up to `max_bytes` from the start of `range`, stopping at the end of the file.
    async fn read(&self, range: &MissingRange, max_bytes: usize) -> Result<Bytes, StoreError>;
    /// Pins the files of the newest checkpoint.
    fn hold(&self) -> FilesHeld;
    /// Returns the manifest of the newest checkpoint.
    fn newest(&self) -> Option<Bytes> {
        None
    }
    /// Starts a pull, so that data pulled for this manifest is kept across a restart.
    async fn begin(&self, manifest: &Bytes) -> Result<(), StoreError> {
        let _ = manifest;
        Ok(())
    }
    /// Makes the data pulled so far durable.
    async fn settle(&self) -> Result<(), StoreError> {
        Ok(())
    }
}

#[async_impl]
impl SegmentFiles for ShardStore {
    async fn missing(&self, manifest: &Bytes) -> Result<Vec<MissingRange>, StoreError> {
        ReplicaStore::missing(self, manifest).await
    }

    async fn write_pulled(&self, range: &MissingRange, data: Bytes) -> Result<(), StoreError> {
        ReplicaStore::write_pulled(self, range, data).await
    }

    async fn read(&self, range: &MissingRange, max_bytes: usize) -> Result<Bytes, StoreError> {
        self.read_segment(range.segment(), range.from_byte, max_bytes).await
    }

    fn hold(&self) -> FilesHeld {
        Box::new(ReplicaStore::hold(self))
    }

    fn newest(&self) -> Option<Bytes> {
        self.checkpoint().map(|checkpoint| checkpoint.encoded)
    }

    async fn begin(&self, manifest: &Bytes) -> Result<(), StoreError> {
        self.begin_pull(manifest).await
    }

    async fn settle(&self) -> Result<(), StoreError> {
        self.settle_pulled().await
    }
}
