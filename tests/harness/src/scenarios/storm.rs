//! The storm scenario: concurrent faults of several classes for the plan's duration. `swarm`
//! defines the faults.

use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::admin_workload;
use crate::compacted::{Clocks, CompactedTopic};
use crate::group::GroupRun;
use crate::plan::Plan;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::swarm::{FaultClass, FaultInjector};
use crate::transactional::TransactionalWorkers;
use crate::workload::SETTLE;

/// Longest pause between two actions on group members.
const LONGEST_REST_MS: u64 = 2_500;

/// Injects concurrent faults, then checks that all partitions are served with a minority frozen.
pub(crate) fn run(plan: &Plan, sim: &mut SimRun) -> Result<Option<GroupRun>, Broken> {
    let mut group_run = if plan.has_group() { Some(GroupRun::begin(sim)?) } else { None };
    let jumps = plan.classes().contains(&FaultClass::ClockJump);
    let clocks = if jumps { Clocks::Jumping } else { Clocks::Skewed };
    let compacted = plan.has_compacted_topic().then(|| CompactedTopic::begin(sim, clocks));
    let compacted = compacted.transpose()?;
    let workers = plan
        .has_transactions()
        .then(|| TransactionalWorkers::begin(sim, plan.seed.is_multiple_of(3)));
    let workers = workers.transpose()?;
    let stop_admin = admin_workload::start(sim);
    let mut faults = FaultInjector::new(plan, sim);
    let end = sim.hosts.elapsed() + Duration::from_secs(plan.seconds);
    if let Some(group_run) = &mut group_run {
        group_run.expect_outages(sim);
        while sim.hosts.elapsed() < end {
            let pause = Duration::from_millis(sim.hosts.draw(200, LONGEST_REST_MS));
            faults.run_for(sim, pause.min(end.saturating_sub(sim.hosts.elapsed())))?;
            group_run.stir(sim);
        }
        group_run.heal(sim);
    } else {
        faults.run_for(sim, Duration::from_secs(plan.seconds))?;
    }
    faults.end_all(sim);
    // They write to so many shards that all replicas would never be level at once.
    workers.iter().for_each(TransactionalWorkers::kill);
    // With one node frozen, a stalled sync on another would block all commits.
    let nodes = sim.hosts.nodes();
    let why = format!("{SETTLE:?} after the storm a sync hangs");
    sim.hosts.wait_until(SETTLE, &why, || !nodes.clone().any(|node| sim.cluster.hangs(node)))?;
    if plan.classes().iter().any(|class| matches!(class, FaultClass::Rot | FaultClass::FileDamage))
    {
        // Data corrupted on one node may not have reached a second yet; both then need the third.
        let why = format!("{SETTLE:?} after the storm some replica lacks what its leader has");
        sim.hosts.wait_until(SETTLE, &why, || sim.cluster.is_level())?;
    }
    let frozen = faults.freeze(sim);
    sim.wait_until_served(&format!("after the storm, with nodes {frozen:?} frozen"))?;
    faults.thaw(sim)?;
    if let Some(group_run) = &mut group_run {
        group_run.wait_until_moved(sim)?;
    }
    stop_admin.store(true, Ordering::SeqCst);
    workers.map_or(Ok(()), |workers| workers.settle(sim))?;
    compacted.map_or(Ok(()), |mut topic| topic.settle(sim, false))?;
    Ok(group_run)
}
