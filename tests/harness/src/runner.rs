//! The phases of a run: bootstrap, load, faults, recovery and the final read. The scenario chooses
//! the faults, and the oracle checks the promises.

use std::sync::Arc;
use std::time::Duration;

use crate::checkers::final_read::read_everything;
use crate::checkers::lateness;
use crate::checkers::state_checker::compare_all;
use crate::context::around;
use crate::counters::Counters;
use crate::history::{Event, History};
use crate::log_client::Clients;
use crate::oracle::{Violation, judge, judge_unfinished};
use crate::plan::Plan;
use crate::readers::Names;
use crate::sim_cluster::{KafkaClients, SimCluster};
use crate::sim_hosts::{Broken, SimHosts};
use crate::sim_run::SimRun;
use crate::workload::{Load, Preparation};
use crate::{scenarios, tiered};

/// Deadline for repairs after the final read, by which all damage has been detected.
const REPAIRED_WITHIN: Duration = Duration::from_secs(60);

/// The result of a run.
#[derive(Debug)]
pub struct RunVerdict {
    /// Appends acknowledged: a run without any proves nothing.
    pub acknowledged: usize,
    /// Records delivered to readers, including the final read.
    pub read: usize,
    /// Promises broken.
    pub violations: Vec<Violation>,
    /// The error that ended the run early, in addition to the violations.
    pub broken: Option<Broken>,
    /// The history events related to the first violation.
    pub around: Vec<String>,
    /// The client history.
    pub history: History,
    /// Simulated time.
    pub elapsed: Duration,
}

/// Runs a plan on a cluster. Call it inside [`crate::deterministic_libc::run`].
///
/// # Errors
/// If a node failed, or the cluster did not recover after the faults.
pub fn run(
    plan: &Plan,
    cluster: &Arc<SimCluster>,
    counters: &Counters,
) -> Result<RunVerdict, Broken> {
    let mut sim = SimRun {
        hosts: SimHosts::start(Arc::clone(cluster), plan.hosts(), plan.seed),
        cluster: Arc::clone(cluster),
        history: History::default(),
        names: Names::default(),
        counters: counters.clone(),
    };
    cluster.drawn().iter().for_each(|value| counters.count(value));
    let played = play(plan, &mut sim);
    let repeated = cluster.repeated_answers().into_iter();
    repeated.for_each(|answer| sim.history.record(Event::AnsweredAgain(answer)));
    let mut broken = None;
    let mut violations = match played {
        Ok(reached) => {
            let mut violations = judge(&sim.history.snapshot());
            if let Some(latest) = lateness::latest(plan) {
                violations.extend(lateness::judge(&sim.history.stamped(), latest));
            }
            match compare_all(&mut sim) {
                Ok(differ) => violations.extend(differ),
                Err(why) => broken = Some(why),
            }
            if !reached && violations.is_empty() {
                let why = "the group does not come to the end of what it reads";
                broken = Some(Broken(why.to_owned()));
            }
            violations
        }
        Err(why) => {
            broken = Some(why);
            judge_unfinished(&sim.history.snapshot())
        }
    };
    let view = sim.hosts.view();
    if !view.found().is_empty() {
        // The replica checker aborted the run, so the error only repeats its violation.
        broken = None;
    }
    violations.splice(0..0, view.found().iter().cloned());
    violations.extend(view.diverged().iter().cloned());
    let broken = match broken {
        Some(why) if violations.is_empty() => return Err(why),
        broken => broken,
    };
    let (elapsed, history) = (sim.hosts.elapsed(), sim.history);
    let first = violations.first().map(|violation| around(&history.stamped(), &violation.evidence));
    let around = first.unwrap_or_default();
    let (acknowledged, read) = (history.acknowledged(), history.read());
    Ok(RunVerdict { acknowledged, read, violations, broken, around, history, elapsed })
}

/// Runs all phases through the final read. Returns whether the group, if any, consumed all records.
fn play(plan: &Plan, sim: &mut SimRun) -> Result<bool, Broken> {
    let scenario = plan.scenario();
    let preparation = Preparation::start(sim);
    (scenario.before_load)(sim)?;
    preparation.finish(&mut sim.hosts)?;
    let clients: Arc<dyn Clients> = Arc::<SimCluster>::clone(&sim.cluster);
    let load = Load::start(&mut sim.hosts, &clients, &sim.history, &sim.names, scenario.pace);
    if plan.kafka_clients() != KafkaClients::None {
        load.start_kafka_clients(sim);
    }
    if plan.has_assigning_members() {
        load.start_assigning_members(sim);
    }
    sim.hosts.run_for(Duration::from_secs(1))?;
    let group_run = scenarios::run(plan, sim)?;
    sim.hosts.run_for(Duration::from_secs(2))?;
    load.stop(&mut sim.hosts)?;
    (scenario.after_load)(sim, plan)?;
    read_everything(sim)?;
    let why = format!("{REPAIRED_WITHIN:?} after all was read, damage is left");
    sim.hosts.wait_until(REPAIRED_WITHIN, &why, || sim.cluster.open_damage() == 0)?;
    tiered::at_rest::check(sim)?;
    group_run.map_or(Ok(true), |group_run| group_run.end(sim))
}
