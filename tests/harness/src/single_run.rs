//! Runs one plan in this process, with a watchdog that ends the process if the run hangs.
//! [`process`](crate::process) starts such a process, and reads the report that it prints.

use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tracing::Level;
use waymark_node_base::mutants;

use crate::checkers::log_lines::Unexpected;
use crate::counters::Counters;
use crate::deterministic_libc;
use crate::history::History;
use crate::outcome::Outcome;
use crate::plan::Plan;
use crate::runner::{RunVerdict, run};
use crate::sim_hosts::Broken;
use crate::trace_hash::{Fingerprint, TraceHash};

/// Real-time limit of a run, and the extra allowance per simulated second of a storm.
const PATIENCE: Duration = Duration::from_secs(300);
const PATIENCE_PER_SECOND: Duration = Duration::from_secs(10);
/// Consecutive watchdog checks, one per real second, that may see the same step. A step takes
/// milliseconds. Tasks that never go idle stop simulated time, which only real time can detect.
const MAX_IDLE_CHECKS: u32 = 30;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The result of a run in this process.
#[derive(Debug)]
pub struct SingleRun {
    /// What the run did, and which guarantees it violated.
    pub outcome: Outcome,
    /// The exit code that `sim` documents for this outcome.
    pub exit_code: u8,
}

/// Runs a plan, and prints its report. Events of `level` and above are hashed, and written to
/// `trace` if it is given. Call it only once in a process, or the run cannot be replayed.
#[must_use]
pub fn run_here(plan: Plan, level: Level, trace: Option<PathBuf>) -> SingleRun {
    deterministic_libc::count_panics();
    watch(PATIENCE + PATIENCE_PER_SECOND * u32::try_from(plan.seconds).unwrap_or(u32::MAX));
    let _planted = plan.plant.map(mutants::plant);
    let counters = Counters::default();
    let (seed, counted) = (plan.seed, counters.clone());
    let simulated =
        deterministic_libc::run(seed, move || simulate(&plan, level, trace.as_deref(), &counted));
    let mut outcome = Outcome { counts: counters.counts(), ..Outcome::default() };
    let exit_code = match simulated {
        Err(broken) => {
            println!("broken: {broken}");
            outcome.broken = Some(broken.to_string());
            3
        }
        Ok((verdict, fingerprint)) => {
            println!("fingerprint {fingerprint}");
            println!("{} acknowledged in {:?} simulated", verdict.acknowledged, verdict.elapsed);
            let mut violated =
                verdict.violations.iter().map(|violation| format!("violated {violation}"));
            let first = violated.next().into_iter().chain(verdict.around);
            first.chain(violated).for_each(|line| println!("{line}"));
            outcome.fingerprint = fingerprint.to_string();
            outcome.acknowledged = verdict.acknowledged as u64;
            outcome.read = verdict.read as u64;
            outcome.simulated_ms = u64::try_from(verdict.elapsed.as_millis()).unwrap_or(u64::MAX);
            if let Some(broken) = &verdict.broken {
                println!("broken: {broken}");
                outcome.broken = Some(broken.to_string());
            }
            outcome.violations = verdict.violations.iter().map(ToString::to_string).collect();
            u8::from(!verdict.violations.is_empty())
        }
    };
    println!("{}", outcome.line());
    SingleRun { outcome, exit_code }
}

/// Writes the client history next to the trace, one event per line.
fn write_history(trace: &Path, history: &History) -> std::io::Result<()> {
    let mut file = BufWriter::new(File::create(format!("{}.history", trace.display()))?);
    for (at, event) in history.stamped() {
        writeln!(file, "{:>9.3} s  {event:?}", at.as_secs_f64())?;
    }
    file.flush()
}

fn simulate(
    plan: &Plan,
    level: Level,
    trace: Option<&Path>,
    counters: &Counters,
) -> Result<(RunVerdict, Fingerprint), Broken> {
    let hash = TraceHash::new(level, trace, counters, Unexpected::of(plan));
    let hash = hash.map_err(|error| Broken(format!("the trace cannot be written: {error}")))?;
    let cluster = Arc::new(plan.cluster().reporting_acks_to(hash.acks()));
    let verdict = tracing::subscriber::with_default(hash.clone(), || run(plan, &cluster, counters));
    // This flushes the trace, so do it for a failed run too.
    let fingerprint = hash.fingerprint();
    let verdict = verdict?;
    if let Some(trace) = trace {
        let written = write_history(trace, &verdict.history);
        written.map_err(|error| Broken(format!("the history cannot be written: {error}")))?;
    }
    match hash.unexpected().as_slice() {
        // A violation is more informative than an unexpected log line.
        [] => Ok((verdict, fingerprint)),
        _ if !verdict.violations.is_empty() => Ok((verdict, fingerprint)),
        lines => Err(Broken(format!("unexpected log lines: {}", lines.join("; ")))),
    }
}

#[allow(clippy::disallowed_methods, reason = "real time, on a real thread, beside the simulation")]
fn watch(patience: Duration) {
    std::thread::spawn(move || {
        let (mut waited, mut seen, mut in_vain) = (Duration::ZERO, None, 0);
        // Count sleeps instead of reading the clock: a suspended process is not a slow one.
        while waited < patience && in_vain < MAX_IDLE_CHECKS {
            std::thread::sleep(POLL_INTERVAL);
            waited += POLL_INTERVAL;
            let step = deterministic_libc::step_under_way();
            in_vain = if step.is_some() && step == seen { in_vain + 1 } else { 0 };
            seen = step;
        }
        let why = if in_vain < MAX_IDLE_CHECKS {
            format!("no end after {waited:?} of real time")
        } else {
            let about = "a task spins, two wake each other for ever, or a lock is held twice";
            format!("simulated time stands still for {in_vain} s of real time: {about}")
        };
        println!("broken: {why}");
        println!("{}", Outcome { broken: Some(why), ..Outcome::default() }.line());
        std::process::exit(4);
    });
}
