//! The peer service's interfaces to a replica and its files, with their real implementations. They
//! keep this module independent of the state machine, and testable without a disk. Never decides
//! anything.

use std::any::Any;
use std::fmt::{self, Debug};

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::BoxStream;
use futures::{StreamExt, TryFutureExt};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendError,
    StreamAppendResult, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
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

/// The side of a replica that peers talk to. Every error means that the replica has stopped.
#[async_trait]
pub trait RaftRpc: Send + Sync + 'static {
    /// Handles pipelined appends. Responses keep request order, and end when the requests end.
    fn stream_append(
        &self,
        requests: BoxStream<'static, AppendEntriesRequest<C>>,
    ) -> BoxStream<'static, Result<StreamAppendResult<C>, ReplicaStopped>>;
    /// Handles a single append outside the pipeline. Used for heartbeats.
    async fn append_entries(
        &self,
        request: AppendEntriesRequest<C>,
    ) -> Result<AppendEntriesResponse<C>, ReplicaStopped>;
    /// Returns whether the replica follows the leader of this vote now, and has the entry. Neither
    /// need be synced.
    async fn follows(&self, leader: Vote, entry: Option<LogId>) -> bool;
    /// Handles a vote request, or a pre-vote request if `pre` is set.
    async fn vote(
        &self,
        request: VoteRequest<C>,
        pre: bool,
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
    ) -> BoxStream<'static, Result<StreamAppendResult<C>, ReplicaStopped>> {
        let answers = openraft::Raft::stream_append(self, requests);
        let reported = |answer: &_| {
            if matches!(answer, Ok(Err(StreamAppendError::HigherVote(_)))) {
                mark!("stale-leader-refused");
            }
        };
        answers.inspect(reported).map(|answer| answer.map_err(stopped)).boxed()
    }

    async fn append_entries(
        &self,
        request: AppendEntriesRequest<C>,
    ) -> Result<AppendEntriesResponse<C>, ReplicaStopped> {
        let answer = openraft::Raft::append_entries(self, request).map_err(stopped).await?;
        if matches!(answer, AppendEntriesResponse::HigherVote(_)) {
            mark!("stale-leader-refused");
        }
        Ok(answer)
    }

    async fn follows(&self, leader: Vote, entry: Option<LogId>) -> bool {
        let for_any = mutants::planted!("follows-any-leader");
        let (sender, follows) = oneshot::channel();
        // `with_raft_state` would log an error whenever the heartbeat's deadline comes first.
        let asked = self.external_request(move |state| {
            let has = |entry: LogId| state.log_ids.get(entry.index) == Some(to_raft_log_id(entry));
            let is_leader = *state.vote_ref() == leader || for_any;
            let _gone = sender.send(is_leader && entry.is_none_or(has));
        });
        asked.await.is_ok() && follows.await == Ok(true)
    }

    async fn vote(
        &self,
        request: VoteRequest<C>,
        pre: bool,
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
        if pre {
            self.pre_vote(request).map_err(stopped).await
        } else {
            openraft::Raft::vote(self, request).map_err(stopped).await
        }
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
        if !mutants::planted!("installs-stale-snapshot") {
            // During the pull, another leader may have found that this log continues past the
            // manifest's end. Installing the manifest would move openraft's accepted position back
            // to that point, so check the log first.
            let follows = AppendEntriesRequest {
                vote,
                prev_log_id: snapshot.meta.last_log_id,
                leader_commit: None,
                entries: Vec::new(),
            };
            match openraft::Raft::append_entries(self, follows).map_err(stopped).await? {
                AppendEntriesResponse::Success => {
                    let upto = snapshot.meta.last_log_id.map(|id| id.index);
                    tracing::info!(upto, "snapshot not needed any more: the log has all of it");
                    return Ok(SnapshotResponse::new(vote));
                }
                AppendEntriesResponse::HigherVote(vote) => return Ok(SnapshotResponse::new(vote)),
                AppendEntriesResponse::Conflict | AppendEntriesResponse::PartialSuccess(_) => {}
            }
        }
        self.install_full_snapshot(vote, snapshot).map_err(stopped).await
    }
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
