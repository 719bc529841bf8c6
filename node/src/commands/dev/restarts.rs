//! Watches the nodes of a development cluster, and restarts those that crash.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::POLL_INTERVAL;
use super::report::Reporter;
use crate::commands::CommandFailure;
use crate::commands::local::LocalCluster;

/// Initial and maximum backoff before a crashed node is restarted.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(30);
/// A crash after this much uptime is not a startup failure and resets the backoff.
const STEADY: Duration = Duration::from_secs(60);

/// Restarts crashed nodes for as long as another one runs, and returns why that has ended.
pub(super) async fn until_all_are_down(
    cluster: &mut LocalCluster,
    reporter: Reporter,
) -> CommandFailure {
    let mut restarts: BTreeMap<u32, Restart> = BTreeMap::new();
    loop {
        sleep(POLL_INTERVAL).await;
        for (id, status) in cluster.fallen() {
            let why = cluster.exit_error(id, status);
            if !cluster.is_running() {
                return why;
            }
            reporter.node_exited(id, &why, Some(restarts.entry(id).or_default().after_fall()));
        }
        for (id, restart) in &mut restarts {
            if restart.is_due()
                && let Err(failure) = cluster.start(*id)
            {
                return failure;
            }
        }
    }
}

/// Reports the nodes that have crashed since the last poll. Fails if none runs any more.
pub(super) fn check_at_end(
    cluster: &mut LocalCluster,
    reporter: Reporter,
) -> Result<(), CommandFailure> {
    for (id, status) in cluster.fallen() {
        let why = cluster.exit_error(id, status);
        if !cluster.is_running() {
            return Err(why);
        }
        reporter.node_exited(id, &why, None);
    }
    Ok(())
}

/// Restart schedule of a crashed node, with exponential backoff on consecutive crashes.
#[derive(Debug, Default)]
struct Restart {
    pause: Duration,
    due: Option<Instant>,
    started: Option<Instant>,
}

impl Restart {
    /// Schedules the restart and returns the delay.
    fn after_fall(&mut self) -> Duration {
        let in_a_row = self.started.is_some_and(|started| started.elapsed() < STEADY);
        let pause = if in_a_row { self.pause * 2 } else { FIRST_PAUSE };
        self.pause = pause.min(LONGEST_PAUSE);
        self.due = Some(Instant::now() + self.pause);
        self.pause
    }

    fn is_due(&mut self) -> bool {
        let due = self.due.take_if(|due| Instant::now() >= *due).is_some();
        if due {
            self.started = Some(Instant::now());
        }
        due
    }
}
