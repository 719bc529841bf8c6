//! Runs three scenarios of the simulation without optimisation, so that a plain `cargo test`
//! injects crashes and network partitions. `tests/cluster.sh` runs many more.

#![allow(clippy::unwrap_used, reason = "a test that cannot continue must stop")]

use std::process::Command;
use std::{env, thread};

use tracing::Level;
use waymark_harness::plan::Plan;
use waymark_harness::scenarios::profile::Profile;
use waymark_harness::single_run::run_here;

const SEED: u64 = 1;
/// Set in the child process that runs the simulation of one test.
const IS_CHILD: &str = "WAYMARK_SMOKE_CHILD";
const CHILD_HAS_PASSED: &str = "all guarantees hold";

/// Runs the calling test again in a child process, because a run can only be replayed if it has
/// had a process of its own.
fn assert_guarantees_hold(profile: Profile) {
    let plan = Plan::new(profile, SEED);
    if env::var_os(IS_CHILD).is_some() {
        return simulate(plan);
    }
    let mut child = Command::new(env::current_exe().unwrap());
    child.args(["--exact", thread::current().name().unwrap(), "--nocapture"]).env(IS_CHILD, "1");
    let output = child.output().unwrap();
    let report = String::from_utf8_lossy(&output.stdout);
    let errors = String::from_utf8_lossy(&output.stderr);
    let has_passed = output.status.success() && report.contains(CHILD_HAS_PASSED);
    assert!(has_passed, "{report}{errors}repeat with: {plan}");
}

fn simulate(plan: Plan) {
    let required_states = plan.profile.scenario().must_reach;
    let outcome = run_here(plan, Level::INFO, None).outcome;
    assert!(outcome.held(), "a guarantee was violated, or a node failed");
    assert!(outcome.acknowledged > 100, "too few records were acknowledged");
    for state in required_states {
        let times = outcome.counts.get(*state).copied().unwrap_or(0);
        assert!(times > 0, "the run never reached the state {state}");
    }
    println!("{CHILD_HAS_PASSED}");
}

#[test]
fn no_record_is_lost_when_a_network_partition_isolates_the_leader() {
    assert_guarantees_hold(Profile::LeaderPartition);
}

#[test]
fn no_record_is_lost_when_all_nodes_lose_power_at_once() {
    assert_guarantees_hold(Profile::PowerLossAll);
}

#[test]
fn no_committed_offset_is_lost_when_the_group_coordinator_crashes() {
    assert_guarantees_hold(Profile::GroupCoordinatorCrash);
}
