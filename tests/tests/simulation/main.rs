//! Seeded simulations of whole nodes: runs are reproducible, guarantees hold, and planted bugs are
//! caught. Each run is a separate process, and a failure prints the command that reproduces it.
//! By default only some scenarios run, and a [`part`] of the storms and planted bugs. The ignored
//! tests of [`rest`] run all other scenarios, two storms with new seeds, and the planted bugs of
//! recently changed files.

#![allow(clippy::panic, reason = "a test that cannot go on must fail")]

mod part;

use std::io::Write as _;

use parking_lot::Mutex;
use waymark_harness::checkout::{self, Checkout};
use waymark_harness::coverage_table;
use waymark_harness::meta;
use waymark_harness::mutants;
use waymark_harness::outcome::Outcome;
use waymark_harness::plan::Plan;
use waymark_harness::process::{EndedRun, Simulation, for_each};
use waymark_harness::regressions::scenarios;
use waymark_harness::scenarios::profile::Profile;

use self::part::part_of;

/// The seed of each usual scenario. Most runs are also the baseline for a planted bug, and run once
/// for both purposes.
const SEED: u64 = 1;
/// The number of concurrent processes per test; another test may run at the same time.
const JOBS: usize = 2;
/// Storms that are long enough for faults to overlap.
const LONG_STORMS: u64 = 2;
const SHORT_STORMS: u64 = 100;
const STORM_WITHOUT_A_GROUP: u64 = 2;
const STORM_WITH_A_GROUP: u64 = 4;

/// Runs a plan, and returns its outcome or the report of its failure.
fn run(plan: &Plan) -> Result<Outcome, String> {
    let EndedRun { outcome, report } = Simulation::once(plan);
    let is_unreached = |state: &&&str| outcome.counts.get(**state).is_none_or(|times| *times == 0);
    match plan.profile.scenario().must_reach.iter().find(is_unreached) {
        _ if !outcome.held() => Err(report),
        _ if outcome.acknowledged <= 100 => Err(format!("too little happened: {report}")),
        Some(state) => Err(format!("the run never reached {state}: {report}")),
        None => Ok(outcome),
    }
}

fn held(plan: &Plan) -> Outcome {
    run(plan).unwrap_or_else(|report| panic!("{report}"))
}

fn all_hold(plans: &[Plan]) {
    let reports = Mutex::new(Vec::new());
    for_each(plans, JOBS, |plan| {
        let failed = run(plan).err();
        reports.lock().extend(failed);
    });
    let reports = reports.into_inner();
    assert!(reports.is_empty(), "{}", reports.join("\n\n"));
}

fn storm(seed: u64, seconds: u64) -> Plan {
    Plan { seconds, ..Plan::new(Profile::Swarm, seed) }
}

#[test]
fn the_same_seed_gives_the_same_events_in_two_processes() {
    // Hashing every event is slow, so all parts share only the shortest run.
    let shortest = storm(STORM_WITHOUT_A_GROUP, 1);
    let with_a_group = storm(STORM_WITH_A_GROUP, 5);
    assert!(with_a_group.has_group() && !shortest.has_group());
    let longer =
        [Plan::new(Profile::PowerLossAll, 2), storm(STORM_WITHOUT_A_GROUP, 5), with_a_group];
    for plan in [shortest].into_iter().chain(part_of(longer)) {
        assert!(meta::repeats(&plan), "two runs differ: {plan}");
    }
}

#[test]
fn another_seed_gives_other_events() {
    let of = |seed| held(&Plan::new(Profile::Calm, seed)).fingerprint;
    assert_ne!(of(1), of(2));
}

/// Defines a test for each scenario of a default run, and their list `USUAL`.
macro_rules! usual_scenarios {
    ($($test:ident: $profile:ident,)*) => {
        const USUAL: &[Profile] = &[$(Profile::$profile),*];
        $(
            #[test]
            fn $test() {
                held(&Plan::new(Profile::$profile, SEED));
            }
        )*
    };
}

usual_scenarios! {
    promises_hold_without_faults: Calm,
    promises_hold_while_leaders_are_cut_off: LeaderPartition,
    promises_hold_when_all_nodes_lose_power_at_once: PowerLossAll,
    promises_hold_through_any_faults_in_a_row: Chaos,
    promises_hold_for_clients_of_kafkas_protocol_too: KafkaClients,
    members_that_come_and_go_as_planned_repeat_nothing_and_miss_nothing: GroupPlanned,
    a_running_group_goes_on_where_an_operator_puts_it: GroupReset,
    requests_with_rare_fields_are_heeded: RareFields,
}

#[test]
fn every_field_of_every_request_is_sent() {
    let outcome = held(&Plan::new(Profile::RareFields, SEED));
    let never = coverage_table::never_sent(&outcome.counts);
    assert!(never.is_empty(), "send these in tests/harness/src/scenarios/rare_fields: {never:?}");
}

#[test]
fn promises_hold_through_storms() {
    // The cost of the shortest possible storm is its bootstrap and its final read.
    let short = (1..=SHORT_STORMS).map(|seed| storm(seed, 1));
    let long = (1..=LONG_STORMS).map(|seed| storm(seed, mutants::STORM_SECONDS));
    all_hold(&part_of(short.chain(long)));
}

#[test]
fn the_scenarios_of_bugs_that_were_found_hold() {
    let all = scenarios().expect("every line is a scenario").into_iter();
    all_hold(&part_of(all.filter_map(|scenario| scenario.plan)));
}

#[test]
fn every_planted_bug_is_caught() {
    assert!(mutants::hunt(&part_of(mutants::TABLE), JOBS), "some of them live");
}

/// What a default run leaves out.
mod rest {
    use super::*;

    /// The most planted bugs of changed files that one run tries, at about ten seconds each.
    const MOST_RECENT_BUGS: usize = 12;

    fn tested_plans(profile: Profile) -> impl Iterator<Item = Plan> {
        let scenario = profile.scenario();
        scenario.tested_seeds.iter().map(move |seed| {
            let plan = Plan::new(profile, *seed);
            let seconds = if scenario.is_storm() { mutants::STORM_SECONDS } else { plan.seconds };
            Plan { seconds, ..plan }
        })
    }

    /// Three tests share the other scenarios, so that CI can stop between them.
    fn a_third_holds(index: usize) {
        let is_left =
            |profile: &Profile| !USUAL.contains(profile) && *profile != Profile::AllWorkloads;
        let plans = Profile::ALL.into_iter().filter(is_left).flat_map(tested_plans);
        all_hold(&plans.skip(index).step_by(3).collect::<Vec<_>>());
    }

    #[test]
    #[ignore = "runs in .ci/run"]
    fn promises_hold_with_all_workloads() {
        all_hold(&tested_plans(Profile::AllWorkloads).collect::<Vec<_>>());
    }

    #[test]
    #[ignore = "runs in .ci/run"]
    fn promises_hold_in_the_first_third_of_the_other_scenarios() {
        a_third_holds(0);
    }

    #[test]
    #[ignore = "runs in .ci/run"]
    fn promises_hold_in_the_second_third_of_the_other_scenarios() {
        a_third_holds(1);
    }

    #[test]
    #[ignore = "runs in .ci/run"]
    fn promises_hold_in_the_last_third_of_the_other_scenarios() {
        a_third_holds(2);
    }

    /// A failure may be an old bug that no earlier seed has shown. Its report replays it.
    #[test]
    #[ignore = "runs in .ci/run"]
    fn promises_hold_in_two_storms_that_the_commit_draws() {
        let Some(commit) = Checkout::now().commit else {
            let _ = writeln!(std::io::stderr(), "skipped: the checkout has no history");
            return;
        };
        let seed = |digits| u64::from_str_radix(digits, 16).expect("a hash has hexadecimal digits");
        let seeds = [seed(&commit[..7]), seed(&commit[7..14])];
        all_hold(&seeds.map(|seed| storm(seed, mutants::STORM_SECONDS)));
    }

    #[test]
    #[ignore = "runs in .ci/run"]
    fn the_planted_bugs_of_recently_changed_files_are_caught() {
        let Some(names) = checkout::recently_changed_bugs() else {
            // The test harness would hide `eprintln!` of a test that passes.
            let _ = writeln!(std::io::stderr(), "skipped: the checkout has no history");
            return;
        };
        let in_table = |name: &String| mutants::TABLE.iter().find(|bug| bug.name == name);
        let bugs: Vec<_> = names.iter().filter_map(in_table).take(MOST_RECENT_BUGS).collect();
        assert!(mutants::hunt(&bugs, JOBS), "some of them live");
    }
}
