//! Scenario: a dead leader is replaced before the election timeout, and a living one never is
//! (S32).

use std::time::Duration;

use super::faults::{Fault, leader};
use crate::links::Wrong;
use crate::node_start::host;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;

/// No follower times out so soon: `election_max` and `election_min` add up to 900 ms.
const REPLACED_WITHIN: Duration = Duration::from_millis(600);
/// Longer than a node takes to give up a silent connection.
const CUT: Duration = Duration::from_millis(2_500);
/// The time in which leaders return to their preferred nodes.
const BALANCED: Duration = Duration::from_millis(2_500);
const FLAPS: usize = 8;

pub(super) fn run(sim: &mut SimRun) -> Result<(), Broken> {
    for (one, other) in [(1, 2), (1, 3)] {
        raise_a_firewall(sim, one, other)?;
    }
    flap(sim)?;
    for fault in [Fault::SlowDisk, Fault::LeaderHeld] {
        fault.strike(sim)?;
    }
    if sim.counters.of("dead-leader-noticed") > 0 {
        return Err(Broken("a living leader was taken for dead".to_owned()));
    }
    (0..2).try_for_each(|_| kill_a_leader(sim))
}

/// Two nodes refuse each other for a while. The third reaches both.
fn raise_a_firewall(sim: &mut SimRun, one: u32, other: u32) -> Result<(), Broken> {
    let cause = sim.hosts.new_cause();
    sim.hosts.break_link(one, other, Wrong::Lost, cause);
    sim.cluster.refusals.set_firewall(&host(one), &host(other), true);
    sim.hosts.run_for(CUT)?;
    sim.cluster.refusals.set_firewall(&host(one), &host(other), false);
    sim.hosts.mend(cause);
    sim.wait_until_whole()
}

fn flap(sim: &mut SimRun) -> Result<(), Broken> {
    let (_, node) = leader(sim)?;
    for _ in 0..FLAPS {
        sim.hosts.cut_from_peers(node);
        sim.pause(1..200)?;
        sim.hosts.heal(node);
        sim.pause(1..400)?;
    }
    Ok(())
}

fn kill_a_leader(sim: &mut SimRun) -> Result<(), Broken> {
    sim.wait_until_whole()?;
    sim.hosts.run_for(BALANCED)?;
    let (partition, node) = leader(sim)?;
    sim.hosts.crash(node);
    let why = format!("a dead leader has no successor after {REPLACED_WITHIN:?}");
    sim.hosts.wait_until(REPLACED_WITHIN, &why, || sim.cluster.leader(partition).is_some())?;
    sim.hosts.restart(&[node]);
    Ok(())
}
