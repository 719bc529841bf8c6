//! Membership work that outlasts one loop iteration: background futures and a pending leave. Only
//! defines the types; `task` and `leave` do the work.

use std::pin::Pin;
use std::sync::Arc;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::listener_queue::ListenerCall;
use super::member::Key;
use super::rebalance_context::OwnedPartition;
use crate::error::Result;

/// The result of a background future.
pub(super) enum FinishedWork {
    Found(Result<Arc<str>>),
    /// Start offsets of partitions that had no committed offset.
    Located(Vec<(Key, i64, Result<i64>)>),
    Notified(ListenerCall),
    Flushed(Vec<(Key, OwnedPartition)>),
    Left(Result<()>),
    Nothing,
}

pub(super) type BackgroundWork = Pin<Box<dyn Future<Output = FinishedWork> + Send>>;

/// A leave in progress.
#[derive(Debug)]
pub(super) struct Leaving {
    pub(super) deadline: Instant,
    /// The group expelled this member before it had released all partitions.
    pub(super) expelled: bool,
    pub(super) began: Instant,
    pub(super) said: bool,
    pub(super) reply: Option<oneshot::Sender<Result<()>>>,
    pub(super) over: bool,
}
