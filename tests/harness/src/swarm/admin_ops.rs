//! Admin operations that a storm requests: leadership transfers, retention limits and changes of
//! nodes. A separate, ordinary client runs them. No promise depends on their outcome, but the
//! cluster must keep working.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;
use waymark_client_core::ClusterChange;

use crate::admin_workload::LEADER_MOVED;
use crate::log_client::LogClient;
use crate::sim_run::SimRun;

/// Poll interval for new operations.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Queue capacity; further operations are dropped.
const MOST: usize = 32;

/// Counter of retention limit changes.
pub(crate) const LOG_LIMIT_SET: &str = "log-limit-set";
/// Counter of the changes of nodes that the cluster has accepted.
pub(crate) const NODES_CHANGED: &str = "nodes-changed";

/// An admin operation.
#[derive(Debug, Clone)]
pub(super) enum AdminOp {
    /// Transfers a partition's leadership to a node.
    MoveLeader { partition: u32, to: u32 },
    /// Sets the retention size of the workload's logs. `None` removes the limit.
    LimitLogs { bytes: Option<u32> },
    /// Drains, removes or adds a node.
    ChangeNodes(ClusterChange),
}

impl AdminOp {
    fn name(&self) -> &'static str {
        match self {
            Self::MoveLeader { .. } => LEADER_MOVED,
            Self::LimitLogs { .. } => LOG_LIMIT_SET,
            Self::ChangeNodes(_) => NODES_CHANGED,
        }
    }

    async fn run(&self, client: &mut dyn LogClient) -> io::Result<()> {
        match *self {
            Self::ChangeNodes(ref change) => client.grpc().change_cluster(change).await,
            Self::MoveLeader { partition, to } => client.grpc().move_leader(partition, to).await,
            Self::LimitLogs { bytes } => client.grpc().limit_logs(bytes).await,
        }
    }
}

#[derive(Debug, Default)]
struct AdminState {
    waiting: VecDeque<AdminOp>,
    over: bool,
}

/// The pending operations. Clones share the queue.
#[derive(Debug, Clone, Default)]
pub(super) struct AdminQueue(Arc<Mutex<AdminState>>);

impl AdminQueue {
    pub(super) fn start(sim: &mut SimRun) -> Self {
        let mut client = sim.new_client();
        let queue = Self::default();
        let (operations, counters) = (queue.clone(), sim.counters.clone());
        sim.hosts.client(async move {
            while let Some(next) = operations.next() {
                let Some(operation) = next else {
                    sleep(POLL_INTERVAL).await;
                    continue;
                };
                match operation.run(client.as_mut()).await {
                    Ok(()) => counters.count(operation.name()),
                    Err(error) => {
                        tracing::debug!(?operation, %error, "admin operation failed")
                    }
                }
            }
        });
        queue
    }

    pub(super) fn push(&self, operation: AdminOp) {
        let mut state = self.0.lock();
        if state.waiting.len() < MOST {
            state.waiting.push_back(operation);
        }
    }

    /// Closes the queue and abandons pending operations.
    pub(super) fn end(&self) {
        self.0.lock().over = true;
    }

    /// Pops an operation. Returns `None` if the queue is closed, and `Some(None)` if it is empty.
    fn next(&self) -> Option<Option<AdminOp>> {
        let mut state = self.0.lock();
        (!state.over).then(|| state.waiting.pop_front())
    }
}
