//! Runs simulations. A single seed and scenario runs in this process; several run in child
//! processes, one per core. Exit codes: 0 if every promise held, 1 if one was violated, 2 for a
//! usage error, 3 if a node failed, 4 on a real-time timeout.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{BufWriter, Write as _};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use clap::Parser;
use tracing::Level;
use waymark_harness::batch::RunBatch;
use waymark_harness::checkers::log_lines::Unexpected;
use waymark_harness::checkout::Checkout;
use waymark_harness::counters::Counters;
use waymark_harness::history::History;
use waymark_harness::outcome::Outcome;
use waymark_harness::plan::{Plan, STORM_SECONDS};
use waymark_harness::run_cache::RunCache;
use waymark_harness::runner::{RunVerdict, run};
use waymark_harness::scenarios::profile::Profile;
use waymark_harness::sim_hosts::Broken;
use waymark_harness::swarm::FaultClass;
use waymark_harness::trace_hash::{Fingerprint, TraceHash};
use waymark_harness::{deterministic_libc, evidence, meta};
use waymark_node_base::mutants;

/// The default seed range, and the end of the range for a batch with a time limit.
const SEEDS: Range<u64> = 1..101;
const UNTIL_TIME_ENDS: u64 = 1_000_000;
/// Real-time limit of a run, and the extra allowance per simulated second of a storm.
const PATIENCE: Duration = Duration::from_secs(300);
const PATIENCE_PER_SECOND: Duration = Duration::from_secs(10);
/// Consecutive watchdog checks, one per real second, that may see the same step. A step takes
/// milliseconds. Tasks that never go idle stop simulated time, which only real time can detect.
const MAX_IDLE_CHECKS: u32 = 30;
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Runs the real nodes and clients on a simulated network, disk and clock, under faults that follow
/// from a seed, and checks what was promised. The same seed gives the same run.
#[derive(Debug, Parser)]
struct SimArguments {
    /// One run, in this process
    #[arg(long, conflicts_with_all = ["seeds", "minutes"])]
    seed: Option<u64>,
    /// Runs of these seeds, the last one excluded, as 1..2001; 1..101 without it
    #[arg(long, value_parser = seeds)]
    seeds: Option<Range<u64>>,
    /// No run begins after so many minutes; without a range, seeds from 1 on until then
    #[arg(long)]
    minutes: Option<u64>,
    /// A scenario by its name, `swarm` for storms of any faults, `all`, or `mixed`: storms, and
    /// with each twentieth seed another scenario and a storm with all workloads
    #[arg(long, visible_alias = "profile", default_value = "mixed", value_parser = profiles)]
    scenario: Profiles,
    /// How long a storm lasts, or the rest in `balance`, simulated seconds
    #[arg(long, default_value_t = STORM_SECONDS, value_parser = clap::value_parser!(u64).range(1..=3600))]
    seconds: u64,
    /// Faults that a storm leaves out, by name or id
    #[arg(long, value_delimiter = ',')]
    without: Vec<FaultClass>,
    /// Faults that a storm is made of, by name or id, whatever its seed draws
    #[arg(long, value_delimiter = ',')]
    only: Vec<FaultClass>,
    /// Runs with a planted bug, by its name in the code
    #[arg(long)]
    plant: Option<String>,
    /// Plants every bug of the table in turn, and fails when one is not found
    #[arg(long, conflicts_with_all = ["seed", "seeds", "minutes", "plant"])]
    mutants: bool,
    /// Writes what this build's runs have shown so far
    #[arg(long, conflicts_with_all = ["seed", "seeds", "minutes", "mutants"])]
    evidence: Option<PathBuf>,
    /// Runs a seed twice, with every event hashed, and shows the first that differs
    #[arg(long, conflicts_with_all = ["seeds", "minutes", "mutants"])]
    twice: bool,
    /// Processes at the same time; as many as there are cores without it
    #[arg(long)]
    jobs: Option<usize>,
    /// Runs again what was done before with this build
    #[arg(long)]
    fresh: bool,
    /// One run: which events of all crates are hashed, error to trace; trace takes four times as
    /// long
    #[arg(long, default_value = "info")]
    level: Level,
    /// One run: write its events as well, to be read, or compared with another run, and beside them
    /// what clients did and were told
    #[arg(long, requires = "seed", conflicts_with = "twice")]
    trace: Option<PathBuf>,
}

#[derive(Debug, Clone)]
enum Profiles {
    /// Runs each of these profiles with every seed.
    All(Vec<Profile>),
    /// Runs a storm with every seed, and with some seeds also a scenario, in rotation, and a
    /// storm with all workloads.
    Mixed,
}

/// In a mixed batch, one in this many seeds also runs a scenario.
const ONE_STORY_IN: u64 = 20;

fn profiles(given: &str) -> Result<Profiles, String> {
    match given {
        "all" => Ok(Profiles::All(Profile::ALL.to_vec())),
        "mixed" => Ok(Profiles::Mixed),
        one => Ok(Profiles::All(vec![one.parse()?])),
    }
}

impl Profiles {
    /// Returns the profiles to run with `seed`.
    fn of(&self, seed: u64) -> Vec<Profile> {
        let stories = || Profile::ALL.into_iter().filter(|profile| !profile.scenario().is_storm());
        match self {
            Self::All(each) => each.clone(),
            Self::Mixed => {
                let turn = usize::try_from(seed / ONE_STORY_IN).unwrap_or(0) % stories().count();
                let mut profiles = vec![Profile::Swarm];
                if seed.is_multiple_of(ONE_STORY_IN) {
                    profiles.extend(stories().nth(turn));
                    profiles.push(Profile::AllWorkloads);
                }
                profiles
            }
        }
    }
}

fn seeds(given: &str) -> Result<Range<u64>, String> {
    let (from, to) = given.split_once("..").ok_or("a range is written as 1..2001")?;
    let number = |text: &str| text.parse::<u64>().map_err(|error| format!("{text:?}: {error}"));
    let range = number(from)?..number(to)?;
    if range.is_empty() { Err(format!("{given} has no seeds")) } else { Ok(range) }
}

impl SimArguments {
    fn plan(&self, profile: Profile, seed: u64) -> Plan {
        // The name must live as long as the process.
        let plant = self.plant.clone().map(|name| &*name.leak());
        let without: BTreeSet<FaultClass> = self.without.iter().copied().collect();
        let only: BTreeSet<FaultClass> = self.only.iter().copied().collect();
        Plan { seconds: self.seconds, without, only, plant, ..Plan::new(profile, seed) }
    }

    fn jobs(&self) -> usize {
        let cores = || std::thread::available_parallelism().map_or(1, usize::from);
        self.jobs.unwrap_or_else(cores)
    }

    fn batch(&self) -> RunBatch {
        let endless = || SEEDS.start..UNTIL_TIME_ENDS;
        let usual = || if self.minutes.is_some() { endless() } else { SEEDS };
        let seeds = self.seeds.clone().unwrap_or_else(usual);
        let each =
            |seed| self.scenario.of(seed).into_iter().map(move |profile| self.plan(profile, seed));
        RunBatch {
            plans: seeds.flat_map(each).collect(),
            jobs: self.jobs(),
            at_most: self.minutes.map(|minutes| Duration::from_secs(60 * minutes)),
            resumes: !self.fresh,
        }
    }
}

fn main() -> ExitCode {
    let arguments = SimArguments::parse();
    if arguments.mutants {
        let all_found = waymark_harness::mutants::hunt_all(arguments.jobs(), !arguments.fresh);
        return ExitCode::from(u8::from(!all_found));
    }
    if let Some(path) = &arguments.evidence {
        return write_evidence(path);
    }
    let one = match &arguments.scenario {
        Profiles::All(each) => each.clone(),
        Profiles::Mixed => vec![Profile::Swarm],
    };
    match (arguments.seed, one.as_slice()) {
        (seed, [profile]) if arguments.twice => {
            let plan = arguments.plan(*profile, seed.unwrap_or(SEEDS.start));
            ExitCode::from(u8::from(!meta::repeats(&plan)))
        }
        (Some(seed), [profile]) => run_here(&arguments, arguments.plan(*profile, seed)),
        (Some(seed), _) => {
            let batch = SimArguments { seeds: Some(seed..seed + 1), ..arguments }.batch();
            ExitCode::from(u8::from(!batch.run()))
        }
        (None, _) => ExitCode::from(u8::from(!arguments.batch().run())),
    }
}

fn write_evidence(path: &Path) -> ExitCode {
    match std::fs::write(path, evidence::of(&RunCache::open(), &Checkout::now())) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}: {error}", path.display());
            ExitCode::from(2)
        }
    }
}

fn run_here(arguments: &SimArguments, plan: Plan) -> ExitCode {
    deterministic_libc::count_panics();
    watch(PATIENCE + PATIENCE_PER_SECOND * u32::try_from(plan.seconds).unwrap_or(u32::MAX));
    let _planted = plan.plant.map(mutants::plant);
    let (level, trace, counters) = (arguments.level, arguments.trace.clone(), Counters::default());
    let (seed, counted) = (plan.seed, counters.clone());
    let simulated =
        deterministic_libc::run(seed, move || simulate(&plan, level, trace.as_deref(), &counted));
    let mut outcome = Outcome { counts: counters.counts(), ..Outcome::default() };
    let code = match simulated {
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
    ExitCode::from(code)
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
