//! Sends the consumer's commands to its membership task. Never executes them.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;

use super::listener::RebalanceListener;
use crate::consumer::subscription::Subscription;
use crate::error::Result;

/// A request from the application to the membership task.
pub(super) enum MembershipCommand {
    Subscribe { subscription: Subscription, listener: Option<Arc<dyn RebalanceListener>> },
    Leave { deadline: Instant, reply: oneshot::Sender<Result<()>> },
}

/// The consumer's handle to the membership task.
#[derive(Debug)]
pub(in crate::consumer) struct Handle {
    commands: mpsc::Sender<MembershipCommand>,
    /// Set by the first leave request and never cleared.
    leaving: AtomicBool,
}

impl Handle {
    pub(super) fn new(commands: mpsc::Sender<MembershipCommand>) -> Self {
        Self { commands, leaving: AtomicBool::new(false) }
    }

    /// Replaces the subscription. Returns `false` if the task has ended, and first waits for a
    /// pending leave to end it.
    pub(in crate::consumer) async fn subscribe(
        &self,
        subscription: Subscription,
        listener: Option<Arc<dyn RebalanceListener>>,
    ) -> bool {
        if self.leaving.load(Ordering::Relaxed) {
            self.commands.closed().await;
        }
        self.commands.send(MembershipCommand::Subscribe { subscription, listener }).await.is_ok()
    }

    /// Releases all partitions and leaves the group. Dropping the future does not undo the request.
    pub(in crate::consumer) async fn leave(&self, deadline: Instant) -> Result<()> {
        self.leaving.store(true, Ordering::Relaxed);
        let (reply, outcome) = oneshot::channel();
        if self.commands.send(MembershipCommand::Leave { deadline, reply }).await.is_err() {
            return Ok(());
        }
        outcome.await.unwrap_or(Ok(()))
    }
}
