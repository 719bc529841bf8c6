//! Hunts the planted bugs that whole-cluster runs must detect, each within a budget of seeds. A
//! suite that misses one would also miss a real bug of that kind. A detection counts only if the
//! symptom is the expected one and the same run passes without the bug. Bugs that only smaller
//! tests can detect are listed with those tests.

mod table;

use std::fmt;

use parking_lot::Mutex;

pub use self::table::{NOT_SHOWN, TABLE};
use crate::outcome::{Outcome, id_of};
use crate::plan::Plan;
use crate::process::{Simulation, for_each};
use crate::run_cache::RunCache;
use crate::scenarios::profile::Profile;
use crate::swarm::FaultClass;

/// A bug that is planted by name.
#[derive(Debug)]
pub struct Mutant {
    /// The name passed to `mutants::planted!`.
    pub name: &'static str,
    /// The guarantee that the bug violates.
    pub against: &'static str,
    /// The profile that exposes the bug.
    pub profile: Profile,
    /// The expected symptom.
    pub shows: Sign,
    /// A seed known to expose the bug, tried first.
    pub first_seed: u64,
    /// Restricts the storm to one fault class. With `None`, the seed selects the classes.
    pub only: Option<FaultClass>,
}

/// The symptom of a bug.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Sign {
    /// The promise or rule with this id is violated, possibly among others.
    Breaks(&'static str),
    /// A node fails or the cluster stops serving, and the error contains this text.
    Says(&'static str),
    /// The promise or rule with this id is violated, or openraft panics first: it validates its own
    /// state only in some builds.
    BreaksOrPanics(&'static str),
}

impl Sign {
    /// Returns whether the outcome has this symptom.
    #[must_use]
    pub fn is_in(self, outcome: &Outcome) -> bool {
        match self {
            Self::Breaks(id) => outcome.violations.iter().any(|violation| id_of(violation) == id),
            Self::Says(words) => outcome.broken.as_ref().is_some_and(|error| error.contains(words)),
            Self::BreaksOrPanics(id) => {
                Self::Breaks(id).is_in(outcome) || Self::Says("panics at").is_in(outcome)
            }
        }
    }
}

impl fmt::Display for Sign {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Breaks(id) => f.pad(id),
            Self::BreaksOrPanics(id) => f.pad(&format!("{id}, or a panic")),
            Self::Says(words) => f.pad(&format!("\"{words}\"")),
        }
    }
}

/// A planted bug must be detected within this many seeds. The first seed usually suffices, but any
/// change to the product may alter which seeds expose it.
pub const FOUND_WITHIN: u64 = 40;
/// Duration of a storm with a planted bug, in simulated seconds.
pub const STORM_SECONDS: u64 = 20;

/// How a bug was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Detection {
    /// The seed that exposed the bug.
    pub seed: u64,
    /// Number of seeds tried.
    pub seeds: u64,
}

/// Returns whether the run passes without its planted bug.
fn holds_without(planted: &Plan, done: &RunCache) -> bool {
    let plan = Plan { plant: None, ..planted.clone() };
    if done.outcome_of(&plan).is_some() {
        return true;
    }
    let outcome = Simulation::once(&plan).outcome;
    done.record(&plan, &outcome);
    if !outcome.held() {
        println!("fails without any planted bug: {plan}");
    }
    outcome.held()
}

impl Mutant {
    /// Tries seeds until the bug shows its expected symptom.
    fn hunt(&self, done: &RunCache) -> Option<Detection> {
        let plans = (0..FOUND_WITHIN).map(|turn| Plan {
            plant: Some(self.name),
            seconds: STORM_SECONDS,
            only: self.only.into_iter().collect(),
            ..Plan::new(self.profile, self.first_seed + turn)
        });
        let shows = |plan: &Plan| {
            let outcome = Simulation::new(plan.clone()).run().outcome;
            self.shows.is_in(&outcome) && holds_without(plan, done)
        };
        let shown = plans.zip(1..).find(|(plan, _)| shows(plan));
        shown.map(|(plan, seeds)| Detection { seed: plan.seed, seeds })
    }
}

/// Tests all planted bugs, `jobs` at a time. A run that `resumes` leaves out those that this build
/// has found before. Returns whether all were detected.
#[must_use]
pub fn hunt_all(jobs: usize, resumes: bool) -> bool {
    let done = RunCache::open();
    let (found, left): (Vec<_>, Vec<_>) =
        TABLE.iter().partition(|mutant| resumes && done.found(mutant).is_some());
    if !found.is_empty() {
        println!("this build has found {} before; --fresh tries them again", found.len());
    }
    hunt(&left, jobs)
}

/// Tests these bugs, `jobs` at a time, printing each result and caching detections. Returns whether
/// all were detected.
#[must_use]
pub fn hunt(mutants: &[&Mutant], jobs: usize) -> bool {
    let done = RunCache::open();
    let living = Mutex::new(Vec::new());
    println!("{:<34} {:<24} {:<44} found", "planted bug", "profile", "shows as");
    for_each(mutants, jobs, |mutant| {
        let found = mutant.hunt(&done);
        println!("{}", line(mutant, found.as_ref()));
        done.record_search(mutant, found.as_ref());
        if found.is_none() {
            living.lock().push(mutant.name);
        }
    });
    let living = living.into_inner();
    println!("{} of {} found", mutants.len() - living.len(), mutants.len());
    if !living.is_empty() {
        println!("alive after {FOUND_WITHIN} seeds: {}", living.join(", "));
    }
    living.is_empty()
}

fn line(mutant: &Mutant, found: Option<&Detection>) -> String {
    let reported = found.map_or_else(
        || format!("not within {FOUND_WITHIN} seeds"),
        |found| format!("by seed {}, the {} that was tried", found.seed, nth(found.seeds)),
    );
    let Mutant { name, profile, shows, .. } = mutant;
    format!("{name:<34} {:<24} {shows:<44} {reported}", profile.name())
}

fn nth(number: u64) -> String {
    let ending = match number {
        1 => "st",
        2 => "nd",
        3 => "rd",
        _ => "th",
    };
    format!("{number}{ending}")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::Sign::{Breaks, BreaksOrPanics, Says};
    use super::*;

    #[test]
    fn a_bug_is_not_found_by_what_another_one_breaks() {
        let violations = vec!["G1b: partition 0 was told to end at 3".to_owned()];
        let broken = Outcome { violations, ..Outcome::default() };
        assert!(Breaks("G1b").is_in(&broken));
        assert!(!Breaks("G1").is_in(&broken));
        assert!(!Says("").is_in(&broken));
        let fell = Outcome { broken: Some("a host ended: no room".to_owned()), ..broken };
        assert!(Says("no room").is_in(&fell));
        assert!(!Says("damaged").is_in(&fell));
        assert!(!BreaksOrPanics("G2").is_in(&fell) && BreaksOrPanics("G1b").is_in(&fell));
    }

    #[test]
    fn every_guarantee_has_bugs_that_take_it_away() {
        let all: BTreeSet<&str> = TABLE.iter().map(|mutant| mutant.against).collect();
        assert_eq!(
            Vec::from_iter(all),
            ["G1", "G10", "G11", "G12", "G2", "G3", "G4", "G5", "G6", "G7", "G8", "G9", "T4", "T9"]
        );
    }

    #[test]
    fn every_promise_and_rule_has_a_bug_that_breaks_it_or_a_reason_why_not() {
        let shown = TABLE.iter().filter_map(|mutant| match mutant.shows {
            Breaks(id) | BreaksOrPanics(id) => Some(id),
            Says(_) => None,
        });
        let shown: BTreeSet<&str> = shown.collect();
        let not_shown: BTreeSet<&str> = NOT_SHOWN.iter().map(|(id, _)| *id).collect();
        assert!(shown.is_disjoint(&not_shown), "a reason is out of date");
        assert_eq!(&shown | &not_shown, ids().collect());
    }

    fn ids() -> impl Iterator<Item = &'static str> {
        let promises = crate::invariants::TABLE.iter().map(|invariant| invariant.id);
        let from_above = crate::checkers::replica_checker::RULES.iter().map(|(id, _)| *id);
        promises.chain([crate::checkers::lateness::PROMISE.0]).chain(from_above)
    }

    #[test]
    fn every_row_says_exactly_what_it_expects() {
        let ids: Vec<&str> = ids().collect();
        for mutant in TABLE {
            match mutant.shows {
                Breaks(id) | BreaksOrPanics(id) => {
                    assert!(ids.contains(&id), "{mutant:?}");
                }
                Says(words) => assert!(words.len() > 10, "{mutant:?}"),
            }
        }
    }
}
