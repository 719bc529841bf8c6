//! Makes an operator's planned changes with the shipped commands: transfers, drains, and moves of
//! replicas and of partitions. Never chooses the node.

use std::time::Duration;
use std::{fmt, io};

use tokio::time::{Instant, sleep};
use waymark_client_core::{Client, ClientConfig};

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
    /// The first partition of each topic moves to a shard that it leads. It is killed while they
    /// move back.
    Partitions(u32),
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
            Self::Partitions(node) => {
                let others = cluster.nodes().filter(|other| *other != node);
                let list = others.fold(node.to_string(), |list, other| format!("{list},{other}"));
                for_each_topic(cluster, |topic| format!("topic move {topic}/0 --to-nodes {list}"))
                    .await
            }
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
            Self::Partitions(node) => {
                for_each_topic(cluster, |topic| format!("topic spread {topic}")).await?;
                cluster.machine(node).kill()?;
                cluster.start(node)?;
                for_each_topic(cluster, |topic| format!("topic spread {topic} --wait 5m")).await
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
            Self::Partitions(node) => write!(f, "partitions move to node {node}"),
        }
    }
}

async fn replace(cluster: &mut ChaosCluster, node: u32, options: &str) -> io::Result<()> {
    cluster.start(SPARE)?;
    // An earlier change may have removed it.
    insist(cluster, &format!("cluster add {SPARE}")).await?;
    insist(cluster, &format!("cluster replace {node} --with {SPARE}{options}")).await
}

async fn for_each_topic(
    cluster: &ChaosCluster,
    command: impl Fn(&str) -> String,
) -> io::Result<()> {
    let client = Client::connect(ClientConfig::new(cluster.bootstrap())).await;
    let topics = client.map_err(io::Error::other)?.admin().list_topics().await;
    for topic in topics.map_err(io::Error::other)? {
        insist(cluster, &command(&topic.name)).await?;
    }
    Ok(())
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
