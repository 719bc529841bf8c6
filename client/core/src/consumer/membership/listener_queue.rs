//! Queues listener calls and runs them one at a time, each in its own task, so that a slow or
//! panicking listener never delays a heartbeat. Never decides which calls to make.

use std::collections::VecDeque;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio_util::task::AbortOnDropHandle;

use super::listener::RebalanceListener;
use super::member::Key;
use super::rebalance_context::{OwnedPartition, RebalanceContext};
use crate::consumer::core::ConsumerCore;
use crate::consumer::notice::Notice;

/// The most notices queued for a slow listener. Further notices are only logged.
const MOST_NOTICES: usize = 100;

/// The listener method to call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Hook {
    Assigned,
    Revoked,
    Lost,
    Noticed(Notice),
}

/// One call of the listener.
#[derive(Debug, Clone)]
pub(super) struct ListenerCall {
    pub(super) hook: Hook,
    pub(super) partitions: Vec<(Key, OwnedPartition)>,
}

/// Queued listener calls: at most three per partition and ownership, plus some notices.
#[derive(Default)]
pub(super) struct ListenerQueue {
    listener: Option<Arc<dyn RebalanceListener>>,
    waiting: VecDeque<ListenerCall>,
    running: bool,
}

impl fmt::Debug for ListenerQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ListenerQueue")
            .field("waiting", &self.waiting)
            .field("running", &self.running)
            .finish_non_exhaustive()
    }
}

/// The membership task's next action on the queue.
pub(super) enum NextCall {
    /// There is no listener, so the call is already complete.
    Done(ListenerCall),
    /// The caller must poll this future to completion, then call [`ListenerQueue::done`].
    Run(std::pin::Pin<Box<dyn Future<Output = ListenerCall> + Send>>),
    Nothing,
}

impl ListenerQueue {
    pub(super) fn set_listener(&mut self, listener: Option<Arc<dyn RebalanceListener>>) {
        self.listener = listener;
    }

    pub(super) fn push(&mut self, hook: Hook, partitions: Vec<(Key, OwnedPartition)>) {
        if !partitions.is_empty() {
            self.waiting.push_back(ListenerCall { hook, partitions });
        }
    }

    pub(super) fn push_notice(&mut self, notice: Notice) {
        let notices = self.waiting.iter().filter(|call| matches!(call.hook, Hook::Noticed(_)));
        if notices.count() < MOST_NOTICES {
            self.waiting
                .push_back(ListenerCall { hook: Hook::Noticed(notice), partitions: Vec::new() });
        }
    }

    pub(super) fn next(&mut self, core: &ConsumerCore, limit: Duration) -> NextCall {
        if self.running {
            return NextCall::Nothing;
        }
        let Some(call) = self.waiting.pop_front() else { return NextCall::Nothing };
        let Some(listener) = &self.listener else { return NextCall::Done(call) };
        self.running = true;
        let context = RebalanceContext::new(core.clone(), call.hook == Hook::Revoked);
        NextCall::Run(Box::pin(run(Arc::clone(listener), context, call, limit)))
    }

    pub(super) fn done(&mut self) {
        self.running = false;
    }

    /// Returns whether no call is running or queued.
    pub(super) fn is_idle(&self) -> bool {
        !self.running && self.waiting.is_empty()
    }
}

async fn run(
    listener: Arc<dyn RebalanceListener>,
    context: RebalanceContext,
    call: ListenerCall,
    limit: Duration,
) -> ListenerCall {
    let partitions: Vec<OwnedPartition> = call.partitions.iter().map(|(_, p)| p.clone()).collect();
    let hook = call.hook.clone();
    let task = AbortOnDropHandle::new(tokio::spawn(async move {
        match hook {
            Hook::Assigned => listener.assigned(&context, &partitions).await,
            Hook::Revoked => listener.revoked(&context, &partitions).await,
            Hook::Lost => listener.lost(&context, &partitions).await,
            Hook::Noticed(notice) => listener.noticed(&notice).await,
        }
    }));
    match tokio::time::timeout(limit, task).await {
        Ok(Ok(())) => {}
        Ok(Err(error)) => {
            tracing::error!(
                target: "waymark_client::consumer::membership::listener_queue",
                hook = ?call.hook, %error, "the rebalance listener panicked"
            )
        }
        Err(_) => {
            tracing::error!(
                target: "waymark_client::consumer::membership::listener_queue",
                hook = ?call.hook, ?limit, "the rebalance listener took too long and was cancelled"
            )
        }
    }
    call
}
