//! Leaves the group: drains all partitions as in a revoke, then notifies the coordinator, within
//! one deadline.

use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::Instant;

use super::coordinator;
use super::member::{Beginning, HoldingPhase};
use super::pending_work::{FinishedWork, Leaving};
use super::session::CoordinatorLink;
use super::task::Membership;
use crate::config::AutoCommit;
use crate::consumer::commit::{CommitCause, OffsetsToCommit};
use crate::error::{Error, Result};
use crate::retry::Repeat;

impl Membership {
    pub(super) fn begin_leaving(&mut self, deadline: Instant, reply: oneshot::Sender<Result<()>>) {
        for holding in self.member.holdings.values_mut() {
            if matches!(
                holding.phase,
                HoldingPhase::Starting | HoldingPhase::Announcing | HoldingPhase::Flowing
            ) {
                holding.phase = HoldingPhase::Draining { deadline };
                self.core.shared.lock().drain(&holding.at);
            }
        }
        self.member.leaves = true;
        let began = Instant::now();
        let reply = Some(reply);
        let (expelled, said, over) = (false, false, false);
        self.leaving = Some(Leaving { deadline, expelled, began, said, reply, over });
    }

    /// Immediately drains partitions assigned during a leave. Returns whether the member is
    /// leaving.
    pub(super) fn refuse_while_leaving(&mut self, beginnings: &[Beginning]) -> bool {
        let Some(leaving) = &self.leaving else { return false };
        for begin in beginnings {
            if let Some(holding) = self.member.holdings.get_mut(&begin.key) {
                holding.phase = HoldingPhase::Draining { deadline: leaving.deadline };
                self.core.shared.lock().drain(&begin.at);
            }
        }
        true
    }

    /// Advances a pending leave. Returns `true` once it has finished.
    pub(super) fn leave(&mut self, now: Instant) -> bool {
        let idle = self.member.held().next().is_none() && self.listener_queue.is_idle();
        let Some(leaving) = &mut self.leaving else { return false };
        if leaving.over {
            return true;
        }
        if now >= leaving.deadline {
            let after = leaving.deadline.saturating_duration_since(leaving.began);
            self.left(Err(late(after)));
            return true;
        }
        if !idle || leaving.said {
            return false;
        }
        leaving.said = true;
        if leaving.expelled {
            self.left(Err(Error::MemberFenced { group: self.member.group() }));
            return true;
        }
        if !self.introduced {
            self.left(Ok(()));
            return true;
        }
        self.send_leave();
        false
    }

    fn send_leave(&mut self) {
        self.link = CoordinatorLink::Closed;
        // A member with a `group.instance.id` keeps its partitions for its return: nothing is
        // handed over, so its positions are committed.
        let by_itself = self.core.config.auto_commit != AutoCommit::Disabled;
        let returns = self.member.instance().is_some() && by_itself;
        let locations = if returns { self.member.left_at() } else { OffsetsToCommit::new() };
        let last = self.core.committer.submit(locations, CommitCause::Revoke);
        let goodbye = self.member.leave_message();
        let client = self.core.client.clone();
        self.work.push(Box::pin(async move {
            let committed = last.await;
            let goodbye = &goodbye;
            let left = client
                .call("leaving the group", Repeat::Harmless, |link, timeout| async move {
                    coordinator::leave(&link, goodbye.clone(), timeout).await
                })
                .await;
            FinishedWork::Left(committed.and(left))
        }));
    }

    pub(super) fn left(&mut self, outcome: Result<()>) {
        let gone = self.member.begin_anew(Default::default());
        self.lost(gone);
        let Some(leaving) = &mut self.leaving else { return };
        leaving.over = true;
        if let Some(reply) = leaving.reply.take() {
            // The caller may have stopped waiting.
            let _ = reply.send(outcome);
        }
    }
}

fn late(after: Duration) -> Error {
    Error::Timeout { what: "leaving the group", after, last: None, ambiguous: true }
}
