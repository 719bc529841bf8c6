//! The workloads that run beside a storm's load, and the storms that have each. A new one
//! implements [`StormWorkload`], and takes a line at the end of `begin_all`.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::apps::load::AppWorkload;
use crate::admin_workload;
use crate::compacted::{Clocks, CompactedTopic};
use crate::mirrored::{MirroredTopics, kill_processes};
use crate::plan::{Plan, StormShare};
use crate::queued::QueueWorkload;
use crate::schema_users::SchemaUsers;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::swarm::FaultClass;
use crate::teams::TeamWorkload;
use crate::tiered::TieredTopics;
use crate::transactional::TransactionalWorkers;

/// Clients that run from the beginning of a storm until it is over.
pub(super) trait StormWorkload {
    /// Creates what the clients need, and starts them. No fault has struck yet.
    fn begin(plan: &Plan, sim: &mut SimRun) -> Result<Self, Broken>
    where
        Self: Sized;

    /// Runs once the faults have ended, before the storm waits for the cluster to recover.
    fn after_faults(&mut self) {}

    /// Stops the clients, and records what the oracle needs to judge them.
    fn settle(self: Box<Self>, sim: &mut SimRun) -> Result<(), Broken>;
}

/// Begins the plan's workloads. They settle in the opposite order.
pub(super) fn begin_all(
    plan: &Plan,
    sim: &mut SimRun,
) -> Result<Vec<Box<dyn StormWorkload>>, Broken> {
    let workloads = [
        begin_in::<CompactedTopic>(StormShare::COMPACTED_TOPIC, plan, sim)?,
        begin_in::<TransactionalWorkers>(StormShare::TRANSACTIONS, plan, sim)?,
        begin_in::<Administration>(StormShare::EVERY, plan, sim)?,
        begin_in::<MirroredTopics>(StormShare::MIRROR, plan, sim)?,
        begin_in::<SchemaUsers>(StormShare::SCHEMAS, plan, sim)?,
        begin_in::<QueueWorkload>(StormShare::QUEUES, plan, sim)?,
        begin_in::<TieredTopics>(StormShare::TIERING, plan, sim)?,
        begin_in::<TeamWorkload>(StormShare::TEAMS, plan, sim)?,
        begin_in::<AppWorkload>(StormShare::APPS, plan, sim)?,
    ];
    Ok(workloads.into_iter().flatten().collect())
}

fn begin_in<W: StormWorkload + 'static>(
    storms: StormShare,
    plan: &Plan,
    sim: &mut SimRun,
) -> Result<Option<Box<dyn StormWorkload>>, Broken> {
    if plan.is_in(storms) { Ok(Some(Box::new(W::begin(plan, sim)?))) } else { Ok(None) }
}

impl StormWorkload for CompactedTopic {
    fn begin(plan: &Plan, sim: &mut SimRun) -> Result<Self, Broken> {
        let jumps = plan.classes().contains(&FaultClass::ClockJump);
        Self::begin(sim, if jumps { Clocks::Jumping } else { Clocks::Skewed })
    }

    fn settle(mut self: Box<Self>, sim: &mut SimRun) -> Result<(), Broken> {
        Self::settle(&mut self, sim, false)?;
        if sim.cluster.bucket().is_some() { Self::erase_in_both_tiers(sim) } else { Ok(()) }
    }
}

impl StormWorkload for TransactionalWorkers {
    fn begin(plan: &Plan, sim: &mut SimRun) -> Result<Self, Broken> {
        Self::begin(sim, plan.seed.is_multiple_of(3))
    }

    /// The workers write to so many shards that all replicas would never be level at once.
    fn after_faults(&mut self) {
        self.kill();
    }

    fn settle(self: Box<Self>, sim: &mut SimRun) -> Result<(), Broken> {
        Self::settle(*self, sim)
    }
}

impl StormWorkload for MirroredTopics {
    fn begin(_: &Plan, sim: &mut SimRun) -> Result<Self, Broken> {
        let mut topics = Self::begin(sim);
        topics.stir(sim);
        Ok(topics)
    }

    fn after_faults(&mut self) {
        self.calm();
    }

    fn settle(self: Box<Self>, sim: &mut SimRun) -> Result<(), Broken> {
        self.await_backlogs(sim)?;
        self.assert_copied(sim)?;
        kill_processes(sim);
        Ok(())
    }
}

impl StormWorkload for SchemaUsers {
    fn begin(_: &Plan, sim: &mut SimRun) -> Result<Self, Broken> {
        Ok(Self::start(sim))
    }

    fn after_faults(&mut self) {
        self.end();
    }

    fn settle(self: Box<Self>, sim: &mut SimRun) -> Result<(), Broken> {
        self.verdict(sim)
    }
}

impl StormWorkload for QueueWorkload {
    fn begin(plan: &Plan, sim: &mut SimRun) -> Result<Self, Broken> {
        Self::begin(sim, !plan.classes().contains(&FaultClass::Pause), plan.has_true_ages())
    }

    fn after_faults(&mut self) {
        self.calm();
    }

    fn settle(self: Box<Self>, sim: &mut SimRun) -> Result<(), Broken> {
        Self::settle(*self, sim)
    }
}

/// It tiers the topics that exist by then, so it begins after their workloads.
impl StormWorkload for TieredTopics {
    fn begin(_: &Plan, sim: &mut SimRun) -> Result<Self, Broken> {
        let mut topics = Self::begin(sim)?;
        topics.start_operators(sim);
        sim.tier_other_topics()?;
        Ok(topics)
    }

    fn settle(self: Box<Self>, sim: &mut SimRun) -> Result<(), Broken> {
        Self::settle(*self, sim)
    }
}

impl StormWorkload for TeamWorkload {
    fn begin(plan: &Plan, sim: &mut SimRun) -> Result<Self, Broken> {
        Self::start(sim, plan.seed)
    }

    fn after_faults(&mut self) {
        self.calm();
    }

    fn settle(self: Box<Self>, sim: &mut SimRun) -> Result<(), Broken> {
        self.verdict(sim)
    }
}

impl StormWorkload for AppWorkload {
    fn begin(_: &Plan, sim: &mut SimRun) -> Result<Self, Broken> {
        Self::start_few(sim)
    }

    fn after_faults(&mut self) {
        self.stop_publishing();
    }

    fn settle(self: Box<Self>, sim: &mut SimRun) -> Result<(), Broken> {
        Self::settle(*self, sim)
    }
}

/// An operator who moves leaders, and creates and deletes topics.
struct Administration {
    stop: Arc<AtomicBool>,
}

impl StormWorkload for Administration {
    fn begin(_: &Plan, sim: &mut SimRun) -> Result<Self, Broken> {
        Ok(Self { stop: admin_workload::start(sim) })
    }

    fn settle(self: Box<Self>, _: &mut SimRun) -> Result<(), Broken> {
        self.stop.store(true, Ordering::SeqCst);
        Ok(())
    }
}
