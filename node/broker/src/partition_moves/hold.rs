//! Ends a hold that has kept a transaction out of a partition for `cluster.move_pause`, and says
//! when the next one may begin.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use waymark_node_state::moves::{MovePhase, PartitionMoveStep};

use super::steps::MoveSteps;

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The rest after a failed hold doubles up to so many times `cluster.move_pause`.
const LONGEST_REST: u32 = 32;

/// The holds of one move.
#[derive(Debug, Default)]
pub(super) struct TransactionHold {
    rests_until: Mutex<Option<Instant>>,
}

impl TransactionHold {
    pub(super) fn may_begin(&self) -> bool {
        self.rests_until.lock().is_none_or(|until| until <= Instant::now())
    }

    /// Runs beside the driver, which may be waiting for the target. Never returns.
    pub(super) async fn release_in_time(&self, steps: &MoveSteps<'_>) {
        let pause = steps.core.options.cluster.move_pause;
        let (mut blocks_since, mut rest) = (None, 1);
        loop {
            sleep(POLL_INTERVAL).await;
            if steps.phase() != Some(MovePhase::Blocking) {
                blocks_since = None;
            } else if blocks_since.get_or_insert_with(Instant::now).elapsed() >= pause {
                // Random, or two moves that wait for each other's transactions would meet again.
                let [luck, ..] = steps.core.env.random.next_id();
                let time = pause * rest + pause * rest * u32::from(luck) / 256;
                *self.rests_until.lock() = Some(Instant::now() + time);
                if steps.in_source(PartitionMoveStep::Release).await.is_ok() {
                    (blocks_since, rest) = (None, (2 * rest).min(LONGEST_REST));
                }
            }
        }
    }
}
