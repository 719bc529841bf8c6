//! Detects a leader that has lost contact with its quorum. openraft does not make such a leader
//! step down, although another one may have been elected. Never decides what may be read.

use std::time::Duration;

use openraft::async_runtime::WatchReceiver;
use openraft::{Instant as _, ServerState};
use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};
use waymark_node_base::mutants;

use super::shard::Shard;
use crate::raft::proposal::OutcomeLost;

/// After this long without a quorum, a leader reports the outcome of its pending proposals as
/// unknown. Most pauses are shorter.
const GIVES_UP_AFTER: Duration = Duration::from_secs(3);
/// Interval at which a pending proposal checks for quorum loss.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Shard {
    /// Publishes whether a quorum has responded to this leader within `patience`.
    pub(crate) fn check_quorum(&self, patience: Duration) {
        let silence = self.unanswered_for().unwrap_or_default();
        let followed = silence <= patience || mutants::planted!("quorum-check-skipped");
        self.core.followed.send_if_modified(|known| std::mem::replace(known, followed) != followed);
    }

    /// Returns the time since a quorum last responded, or zero for a sole voter or a non-leader.
    /// Returns `None` if no quorum has responded since the election.
    fn unanswered_for(&self) -> Option<Duration> {
        let metrics = self.core.raft.metrics();
        let metrics = metrics.borrow_watched();
        let alone = metrics.membership_config.voter_ids().count() == 1;
        if alone || metrics.state != ServerState::Leader {
            return Some(Duration::ZERO);
        }
        metrics.last_quorum_acked.as_ref().map(|at| at.elapsed())
    }

    /// Waits for the outcome of a proposal that reached this leader at `since`.
    ///
    /// # Errors
    /// When the outcome is late or can no longer be expected. The entry may still be committed.
    pub async fn outcome<T>(
        &self,
        mut outcome: oneshot::Receiver<T>,
        since: Instant,
        deadline: Instant,
    ) -> Result<T, OutcomeLost> {
        loop {
            let next = deadline.min(Instant::now() + POLL_INTERVAL);
            match timeout_at(next, &mut outcome).await {
                Ok(outcome) => return outcome.map_err(|_| OutcomeLost::Stopped),
                Err(_) if next == deadline => return Err(OutcomeLost::Late),
                Err(_) if since.elapsed() < GIVES_UP_AFTER => {}
                Err(_) if self.unanswered_for().is_some_and(|time| time <= GIVES_UP_AFTER) => {}
                Err(_) => return Err(OutcomeLost::Abandoned),
            }
        }
    }
}
