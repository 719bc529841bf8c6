//! Temporary faults of a running cluster. The seed determines their duration and target; the
//! scenario decides which ones happen and when.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use waymark_sim_disk::conditions::{DiskCondition, Rot};

use crate::group_history::GroupEvent;
use crate::log_client::Clients as _;
use crate::readers::probe_end_offset;
use crate::sim_hosts::{Broken, SimHosts};
use crate::sim_run::SimRun;
use crate::workload::SETTLE;

/// Maximum wait for an ack before a cluster-wide power loss. A recovering cluster sends none.
const NEXT_ACK: Duration = Duration::from_secs(1);

/// One fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The leader of a partition is cut off from everyone.
    LeaderAlone,
    /// The leader of a partition is cut off from its peers; clients still reach it and believe it.
    LeaderDeposed,
    /// A leader's messages to its peers are dropped; their messages still arrive.
    LeaderMute,
    /// Everything to and from the leader of a partition is delayed, and then arrives at once.
    LeaderHeld,
    /// A node's syncs take very long.
    SlowDisk,
    /// The syncs of a node fail, and it has to stop.
    SyncsFail,
    /// A process crashes; its machine and its writes survive.
    Crash,
    /// One machine loses power.
    PowerLoss,
    /// All machines lose power in one tick.
    PowerLossAll,
    /// Segments of a running node are corrupted.
    Rot,
    /// A process crashes, and its segments and possibly a checkpoint are corrupted before it
    /// restarts.
    RotAtRest,
    /// Bits of a node's journal flip while it is down.
    JournalRots,
    /// Like `JournalRots` on two nodes, hitting different entries on each.
    TwoJournalsRot,
}

impl Fault {
    /// The faults that any scenario may draw.
    pub(crate) const ALL: [Self; 9] = [
        Self::LeaderAlone,
        Self::LeaderDeposed,
        Self::LeaderMute,
        Self::LeaderHeld,
        Self::SlowDisk,
        Self::SyncsFail,
        Self::Crash,
        Self::PowerLoss,
        Self::PowerLossAll,
    ];

    /// Injects the fault, waits, and ends it. Its effects may last longer.
    pub(crate) fn strike(self, sim: &mut SimRun) -> Result<(), Broken> {
        match self {
            Self::LeaderAlone | Self::LeaderDeposed | Self::LeaderMute | Self::LeaderHeld => {
                let (partition, node) = leader(sim)?;
                let stop = Arc::new(AtomicBool::new(false));
                if self == Self::LeaderDeposed {
                    let client = sim.cluster.client_at(node, sim.hosts.draw(0, u64::MAX));
                    let (history, stop) = (sim.history.clone(), Arc::clone(&stop));
                    sim.hosts.client(probe_end_offset(client, partition, history, stop));
                }
                let struck = self.strike_node(sim, node);
                stop.store(true, Ordering::SeqCst);
                struck
            }
            _ => {
                let node = sim.hosts.any_node();
                self.strike_node(sim, node)
            }
        }
    }

    /// Like [`Self::strike`], on the given node.
    pub(crate) fn strike_node(self, sim: &mut SimRun, node: u32) -> Result<(), Broken> {
        sim.history.record(GroupEvent::NodeFault);
        if self == Self::PowerLossAll {
            // A record that was just acknowledged is the likeliest to be unsynced.
            let before = sim.history.acknowledged();
            sim.hosts.run_until(NEXT_ACK, || sim.history.acknowledged() > before)?;
        }
        tracing::info!(fault = ?self, node, "fault");
        self.begin(&mut sim.hosts, node);
        let lasts_ms = match self {
            Self::PowerLossAll => 1..500,
            // Long enough for producers to find a new leader, so that the old one's state is stale.
            Self::LeaderDeposed => 2_000..6_000,
            _ => 1..4_000,
        };
        sim.pause(lasts_ms)?;
        self.end(&mut sim.hosts, node);
        Ok(())
    }

    fn begin(self, hosts: &mut SimHosts, node: u32) {
        match self {
            Self::LeaderAlone => hosts.isolate(node),
            Self::LeaderDeposed => hosts.cut_from_peers(node),
            Self::LeaderMute => hosts.mute(node),
            Self::LeaderHeld => hosts.hold(node),
            Self::SlowDisk => hosts.set_disk(node, DiskCondition::Slow),
            Self::SyncsFail => hosts.set_disk(node, DiskCondition::SyncsFail),
            Self::Crash => hosts.crash(node),
            Self::PowerLoss => hosts.power_loss(&[node]),
            Self::PowerLossAll => hosts.power_loss(&hosts.nodes().collect::<Vec<u32>>()),
            Self::Rot => hosts.rot(node, Rot::Records),
            Self::RotAtRest => {
                hosts.crash(node);
                hosts.rot(node, Rot::Records);
                if hosts.draw(0, 2) == 0 {
                    hosts.rot(node, Rot::Checkpoint);
                }
            }
            Self::JournalRots => rot(hosts, &[node]),
            Self::TwoJournalsRot => rot(hosts, &[node, next_to(hosts, node)]),
        }
    }

    fn end(self, hosts: &mut SimHosts, node: u32) {
        match self {
            Self::LeaderAlone | Self::LeaderDeposed | Self::LeaderMute | Self::LeaderHeld => {
                hosts.heal(node);
            }
            Self::SlowDisk => hosts.set_disk(node, DiskCondition::Healthy),
            Self::SyncsFail => {
                // Restart the node on a healthy disk, whether or not a failed sync stopped it.
                hosts.crash(node);
                hosts.set_disk(node, DiskCondition::Healthy);
                hosts.restart(&[node]);
            }
            Self::Crash | Self::PowerLoss | Self::RotAtRest | Self::JournalRots => {
                hosts.restart(&[node])
            }
            Self::TwoJournalsRot => hosts.restart(&[node, next_to(hosts, node)]),
            Self::Rot => {}
            Self::PowerLossAll => hosts.restart(&hosts.nodes().collect::<Vec<u32>>()),
        }
    }
}

/// A sequence of random faults.
#[derive(Debug, Clone, Copy)]
pub(crate) struct FaultSeries<'a> {
    pub(crate) count: u32,
    pub(crate) faults: &'a [Fault],
    /// Longest pause before each fault, in milliseconds.
    pub(crate) longest_pause_ms: u64,
}

impl FaultSeries<'_> {
    /// Injects the faults one at a time.
    pub(crate) fn strike(self, sim: &mut SimRun) -> Result<(), Broken> {
        for _ in 0..self.count {
            sim.pause(0..self.longest_pause_ms)?;
            sim.hosts.pick(self.faults).strike(sim)?;
        }
        Ok(())
    }
}

fn rot(hosts: &mut SimHosts, nodes: &[u32]) {
    nodes.iter().for_each(|node| hosts.crash(*node));
    let hit = hosts.rot_journals(nodes);
    tracing::info!(hit, ?nodes, "journals rotted");
}

fn next_to(hosts: &SimHosts, node: u32) -> u32 {
    if hosts.nodes().contains(&(node + 1)) { node + 1 } else { 1 }
}

/// Picks a random partition, waits until it has a leader, and returns both.
pub(crate) fn leader(sim: &mut SimRun) -> Result<(u32, u32), Broken> {
    let partition = sim.hosts.draw(0, sim.cluster.partitions().into());
    let partition = u32::try_from(partition).unwrap_or(0);
    sim.hosts.run_until(SETTLE, || sim.cluster.leader(partition).is_some())?;
    let leader = sim.cluster.leader(partition).map(|node| (partition, node));
    leader.ok_or_else(|| Broken(format!("partition {partition} has no leader for {SETTLE:?}")))
}
