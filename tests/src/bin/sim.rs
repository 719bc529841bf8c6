//! Runs simulations. A single seed and scenario runs in this process; several run in child
//! processes, one per core. Exit codes: 0 if every promise held, 1 if one was violated, 2 for a
//! usage error, 3 if a node failed, 4 on a real-time timeout.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser;
use tracing::Level;
use waymark_harness::batch::RunBatch;
use waymark_harness::checkout::Checkout;
use waymark_harness::plan::{Plan, STORM_SECONDS};
use waymark_harness::run_cache::RunCache;
use waymark_harness::scenarios::profile::Profile;
use waymark_harness::swarm::FaultClass;
use waymark_harness::{evidence, meta, single_run};

/// The default seed range, and the end of the range for a batch with a time limit.
const SEEDS: Range<u64> = 1..101;
const UNTIL_TIME_ENDS: u64 = 1_000_000;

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
        (Some(seed), [profile]) => {
            let plan = arguments.plan(*profile, seed);
            ExitCode::from(single_run::run_here(plan, arguments.level, arguments.trace).exit_code)
        }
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
