//! Errors of calls between nodes, on both sides. The side that serves sends its error as text, and
//! the caller logs it.

use std::error::Error;
use std::sync::Arc;

use tonic::Status;
use waymark_proto::ids::{ClusterId, NodeId, ReplicaId};

use super::disk_space::DiskSpace;
use super::raft_rpc::ReplicaStopped;
use super::wire::{Malformed, Route};
use crate::state::Features;
use crate::storage::journal::JournalError;
use crate::storage::shard_store::StoreError;

/// Why a peer gave no answer.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// The request certainly did not arrive.
    #[error("node {node} is unreachable: {reason}")]
    Unreachable {
        /// The peer.
        node: NodeId,
        /// What happened.
        reason: String,
    },
    /// The request may have arrived; its answer did not.
    #[error("node {node} did not answer: {reason}")]
    Unanswered {
        /// The peer.
        node: NodeId,
        /// What happened.
        reason: String,
    },
    /// The peer refuses this node or what it offers: another cluster, or another node at that
    /// address (S12), or features that it does not know.
    #[error("node {node} refused: {reason}")]
    Refused {
        /// The peer.
        node: NodeId,
        /// In the peer's words.
        reason: String,
        /// The peer's cluster, when that is why.
        cluster: Option<ClusterId>,
    },
}

/// Why a node does not do what a peer asks of it.
#[derive(Debug, thiserror::Error)]
pub enum RequestRefused {
    /// The identity on its disk forbids it, or cannot be written.
    #[error(transparent)]
    Identity(Box<dyn Error + Send + Sync>),
    /// Its program is too old.
    #[error("its program does not know {0}")]
    UnknownFeatures(Features),
    /// Its journal has failed.
    #[error(transparent)]
    Journal(#[from] JournalError),
    /// It takes no entries of other nodes (S19).
    #[error("node {node} has {disk}")]
    DiskFull {
        /// The node.
        node: NodeId,
        /// Its disk.
        disk: Arc<DiskSpace>,
    },
}

/// Why a node does not pass an append request on to its replica. The leader gets the text.
#[derive(Debug, thiserror::Error)]
pub(super) enum AppendError {
    #[error(transparent)]
    Malformed(#[from] Malformed),
    /// The caller breaks the rules of the stream.
    #[error("{0}")]
    Protocol(&'static str),
    #[error("replica {replica} is not on node {node}")]
    OtherNode { replica: ReplicaId, node: NodeId },
    #[error("{}", .0.replaced())]
    Replaced(Route),
    #[error("replica {} of shard {} is not here", .0.to, .0.shard)]
    NotHere(Route),
    #[error(transparent)]
    Refused(#[from] RequestRefused),
    #[error(transparent)]
    Stopped(#[from] ReplicaStopped),
}

/// Why a heartbeat got no answer of its replica.
#[derive(Debug, Clone, thiserror::Error)]
pub(super) enum HeartbeatError {
    #[error(transparent)]
    Peer(#[from] PeerError),
    #[error(transparent)]
    Call(#[from] Status),
    /// The text of the peer's [`AppendError`].
    #[error("{0}")]
    Refused(String),
    #[error("the peer sent an empty answer")]
    Empty,
    #[error("the peer did not answer in time")]
    TimedOut,
}

/// Why segment files or a checkpoint did not come from a peer.
#[derive(Debug, thiserror::Error)]
pub enum PullError {
    /// The peer cannot be reached.
    #[error(transparent)]
    Peer(#[from] PeerError),
    /// The peer failed the call.
    #[error(transparent)]
    Call(#[from] Status),
    /// The call was not answered.
    #[error("no answer")]
    NoAnswer,
    /// The peer stopped sending.
    #[error("the peer stopped sending")]
    Stalled,
    /// The peer sent something else than what it was asked for.
    #[error("{0}")]
    Answer(&'static str),
    /// No peer has what is missing.
    #[error("no peer has sent the missing segments")]
    NoSource,
    /// The leader has sent a newer manifest.
    #[error("replaced by another manifest")]
    Replaced,
    /// The replica that pulls does not run any more.
    #[error("the replica is not here")]
    NotHere,
    /// This node takes nothing, or its journal has failed.
    #[error(transparent)]
    Refused(#[from] RequestRefused),
    /// This node's disk failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The replica stopped before it installed the snapshot.
    #[error(transparent)]
    Stopped(#[from] ReplicaStopped),
}
