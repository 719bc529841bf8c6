//! Makes an operator's planned changes with the shipped commands: transfers, drains and moves of
//! replicas. Never chooses the node.

use std::time::Duration;
use std::{fmt, io};

use tokio::time::{Instant, sleep};

use super::cluster::{ChaosCluster, SPARE};
use super::runner::{PATIENCE, ask};

const TRY_AGAIN: Duration = Duration::from_millis(500);

/// A planned change of one node.
#[derive(Debug, Clone, Copy)]
pub(super) enum PlannedChange {
    Transfer(u32),
    Drain(u32),
    /// Its replicas move to the spare node, one after the other.
    Move(u32),
    /// All of them have moved, and the node is removed.
    Replacement(u32),
}

impl PlannedChange {
    pub(super) async fn make(self, cluster: &mut ChaosCluster) -> io::Result<()> {
        match self {
            Self::Transfer(node) => {
                insist(cluster, &format!("cluster transfer --from {node}")).await
            }
            Self::Drain(node) => insist(cluster, &format!("cluster drain {node}")).await,
            Self::Move(node) => replace(cluster, node, "").await,
            Self::Replacement(node) => replace(cluster, node, " --wait 5m").await,
        }
    }

    pub(super) async fn take_back(self, cluster: &mut ChaosCluster) -> io::Result<()> {
        match self {
            Self::Transfer(_) => insist(cluster, "cluster balance").await,
            Self::Drain(node) => insist(cluster, &format!("cluster undrain {node}")).await,
            Self::Move(node) | Self::Replacement(node) => {
                insist(cluster, &format!("cluster add {node}")).await?;
                insist(cluster, &format!("cluster remove {SPARE} --wait 5m")).await?;
                cluster.machine(SPARE).kill()
            }
        }
    }
}

impl fmt::Display for PlannedChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Transfer(node) => write!(f, "node {node} has handed over its leaderships"),
            Self::Drain(node) => write!(f, "node {node} is drained"),
            Self::Move(node) => write!(f, "replicas move from node {node} to node {SPARE}"),
            Self::Replacement(node) => write!(f, "node {node} is replaced by node {SPARE}"),
        }
    }
}

async fn replace(cluster: &mut ChaosCluster, node: u32, options: &str) -> io::Result<()> {
    cluster.start(SPARE)?;
    // An earlier change may have removed it.
    insist(cluster, &format!("cluster add {SPARE}")).await?;
    insist(cluster, &format!("cluster replace {node} --with {SPARE}{options}")).await
}

/// Repeats a command until it succeeds: the cluster may still be recovering from the last fault.
pub(super) async fn insist(cluster: &ChaosCluster, command: &str) -> io::Result<()> {
    let words: Vec<&str> = command.split(' ').collect();
    let deadline = Instant::now() + PATIENCE;
    loop {
        let Err(refusal) = ask(cluster, &words).await? else { return Ok(()) };
        if Instant::now() > deadline {
            return Err(io::Error::other(format!("after {PATIENCE:?}: {refusal}")));
        }
        sleep(TRY_AGAIN).await;
    }
}
