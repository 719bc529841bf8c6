//! Scenarios in which nodes join and leave, and the operator's steps that they share.

pub(super) mod balance;
pub(super) mod growing;
pub(super) mod idle_nodes;
pub(super) mod interrupted_moves;
pub(super) mod partition_moves;
pub(super) mod racks;
pub(super) mod shrinking;
pub(super) mod unmounted_disks;

use std::time::Duration;

use futures::future::{AbortHandle, FutureExt as _, abortable};
use waymark_client_core::{ClusterChange, ClusterLayout};
use waymark_node_state::catalog::{Move, NodePhase};
use waymark_proto::ids::ShardId;

use crate::sim_cluster::topology::{Elasticity, MoveStage};
use crate::sim_cluster::translation::failed;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::workload::{LastError, SETTLE, until_ok};

/// A cluster whose nodes change only when the scenario says so.
const SCRIPTED: Elasticity = Elasticity { scripted: true, ..Elasticity::FIXED };

const PAUSE_BALANCE: ClusterChange =
    ClusterChange::Balance { paused: Some(true), bytes_per_second: None };
const RESUME_BALANCE: ClusterChange =
    ClusterChange::Balance { paused: Some(false), bytes_per_second: None };
/// Each request for the layout makes a node ask all others.
const LAYOUT_PAUSE: Duration = Duration::from_millis(300);

fn ensure(holds: bool, otherwise: &str) -> Result<(), Broken> {
    holds.then_some(()).ok_or_else(|| Broken(otherwise.to_owned()))
}

impl SimRun {
    /// Starts a node on each spare among these hosts.
    pub(super) fn start_spares(&mut self, hosts: impl IntoIterator<Item = u32>) {
        let spares: Vec<u32> = hosts.into_iter().filter(|it| self.cluster.install(*it)).collect();
        self.hosts.restart(&spares);
    }

    /// Starts a client that runs until it is aborted.
    fn start_probe(&mut self, probe: impl Future<Output = ()> + 'static) -> AbortHandle {
        let (probe, handle) = abortable(probe);
        self.hosts.client(probe.map(drop));
        handle
    }

    /// Asks for a change until the cluster accepts it.
    fn change(&mut self, change: ClusterChange) -> Result<(), Broken> {
        tracing::info!(?change, "an operator changes the cluster");
        let (mut client, trouble) = (self.new_client(), LastError::default());
        let (why, seen) = (format!("the cluster does not accept {change:?}"), trouble.clone());
        let accepted = self.complete(&why, async move {
            until_ok(&mut client, &seen, async |it| it.grpc().change_cluster(&change).await).await;
        });
        accepted.map_err(|why| Broken(format!("{why}: {}", trouble.reported())))
    }

    fn wait_for_layout(
        &mut self,
        otherwise: &str,
        holds: impl Fn(&ClusterLayout) -> bool + 'static,
    ) -> Result<(), Broken> {
        let (mut client, trouble) = (self.new_client(), LastError::default());
        let seen = trouble.clone();
        let waited = self.complete(otherwise, async move {
            until_ok(&mut client, &seen, async |client| {
                let layout =
                    client.grpc().admin().await?.describe_layout().await.map_err(failed)?;
                if holds(&layout) {
                    return Ok(());
                }
                tokio::time::sleep(LAYOUT_PAUSE).await;
                Err(std::io::Error::other(format!("{layout:?}")))
            })
            .await;
        });
        waited.map_err(|why| Broken(format!("{why}: {}", trouble.reported())))
    }

    /// Waits until nothing is left to move, and all replicas have caught up.
    pub(super) fn wait_until_settled(&mut self) -> Result<(), Broken> {
        self.wait_for_layout("the cluster does not settle", |layout| layout.settled)?;
        self.wait_until_whole()
    }

    pub(super) fn wait_for_phase(
        &mut self,
        nodes: impl IntoIterator<Item = u32>,
        phase: NodePhase,
    ) -> Result<(), Broken> {
        nodes.into_iter().try_for_each(|node| {
            let why = format!("node {node} does not become {}", phase.name());
            self.hosts.wait_until(SETTLE, &why, || self.cluster.phase(node) == Some(phase))
        })
    }

    /// Returns the next move of data that reaches a stage.
    fn wait_for_move(&mut self, stage: MoveStage) -> Result<Move, Broken> {
        let mut found = None;
        self.hosts.run_until(SETTLE, || {
            let catalog = self.cluster.catalog();
            let mut moves = catalog.moves().filter(|it| it.shard != ShardId::CATALOG);
            found = moves.find(|it| self.cluster.stage(it) >= stage).cloned();
            found.is_some()
        })?;
        found.ok_or_else(|| Broken(format!("no move reaches the stage {stage:?}")))
    }

    /// Drains a node, and waits until it may stop.
    fn drain(&mut self, node: u32) -> Result<(), Broken> {
        let drain = ClusterChange::Drain(node.cast_signed());
        self.change(drain.clone())?;
        self.wait_for_layout("a drain does not end", move |layout| drain.is_done(layout))
    }

    /// Ends the drains that a storm has left, and waits for the joins and removals.
    pub(super) fn finish_node_changes(&mut self) -> Result<(), Broken> {
        for node in self.hosts.nodes() {
            if self.cluster.phase(node) == Some(NodePhase::Draining) {
                self.change(ClusterChange::Undrain(node.cast_signed()))?;
            }
        }
        self.change(PAUSE_BALANCE)?;
        self.wait_until_settled()
    }
}
