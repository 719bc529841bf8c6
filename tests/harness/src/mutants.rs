//! The planted bugs that whole-cluster runs must detect, with each one's profile, symptom and seed
//! budget. A suite that misses one would also miss a real bug of that kind. A detection counts only
//! if the symptom is the expected one and the same run passes without the bug. Bugs that only
//! smaller tests can detect are listed with those tests.

use std::fmt;

use parking_lot::Mutex;

use self::Sign::{Breaks, BreaksOrPanics, Says};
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

const STALLS: Sign = Says("do not go on with the majority");

/// All planted bugs, grouped by guarantee.
pub const TABLE: &[Mutant] = &[
    mutant("ack-before-fsync", "G1", Profile::PowerLossAll, Breaks("R6"), 1),
    mutant("ack-before-commit", "G1", Profile::LeaderPartition, Breaks("G1"), 1),
    mutant("vote-not-synced", "G1", Profile::LeaderPartition, Breaks("R6"), 1),
    mutant("stale-end-offset-read", "G1", Profile::LeaderPartition, Breaks("G1b"), 2),
    mutant("quorum-check-skipped", "G1", Profile::LeaderReplaced, Breaks("G1c"), 35),
    mutant("token-unread", "G1", Profile::LeaderReplaced, Breaks("G1d"), 3),
    mutant("consistency-ignored", "G1", Profile::LeaderReplaced, Breaks("G1d"), 3),
    mutant("stale-catalog-read", "G1", Profile::CatalogCut, Breaks("S14"), 1),
    mutant("reopened-before-sync", "G1", Profile::Swarm, Breaks("R6"), 56),
    mutant("replaced-keeps-its-id", "G1", Profile::DiskReplaced, Breaks("R5"), 1),
    mutant("ack-of-another-offset", "G1", Profile::Calm, Breaks("G1"), 1),
    mutant("kafka-answers-the-last-first", "G1", Profile::KafkaClients, Breaks("G1"), 1),
    mutant("ack-wrong-tag", "G1", Profile::Swarm, Says("take no records"), 21),
    mutant("purge-past-checkpoint", "G1", Profile::Chaos, BreaksOrPanics("R5"), 3),
    mutant("punched-too-wide", "G1", Profile::References, Breaks("R6"), 1),
    mutant("carry-nothing", "G1", Profile::Chaos, Says("lacks entries before index"), 1),
    mutant(
        "checkpoint-without-sync",
        "G1",
        Profile::PowerLossAll,
        Says("reading a partition took longer"),
        1,
    ),
    mutant("failed-write-is-done", "G1", Profile::Swarm, Breaks("R6"), 7),
    mutant("failed-sync-is-done", "G1", Profile::Chaos, Breaks("R6"), 1),
    mutant("retention-keeps-nothing", "G1", Profile::Swarm, Breaks("G2d"), 15)
        .in_storm_of(FaultClass::Retention),
    mutant("grants-every-vote", "G1", Profile::Chaos, Breaks("R2"), 63),
    mutant("votes-for-stale-log", "G1", Profile::LeaderPartition, Breaks("R4"), 13),
    mutant("ack-counts-everyone", "G1", Profile::LeaderPartition, Breaks("R9"), 1),
    mutant("joins-before-identity", "G1", Profile::Grow, Breaks("S25"), 1),
    mutant("joiner-bootstraps", "G1", Profile::Grow, Says("formed a second cluster"), 1),
    mutant("incarnation-reused", "G1", Profile::Grow, Breaks("S26"), 1),
    mutant("moved-before-caught-up", "G1", Profile::Balance, Breaks("S26"), 1),
    mutant("removed-before-replaced", "G1", Profile::Shrink, Breaks("S27"), 1),
    mutant("stale-catalog-deletes", "G1", Profile::Grow, Breaks("S27"), 1),
    mutant("withdrawn-voter-deleted", "G1", Profile::InterruptedMoves, Breaks("S27"), 1),
    mutant("offset-reused", "G2", Profile::Calm, Says("reading a partition took longer"), 1),
    mutant("truncation-forgotten", "G2", Profile::LeaderPartition, Says("does not follow"), 1),
    mutant("read-above-watermark", "G2", Profile::LeaderPartition, Breaks("G2"), 1),
    mutant("refused-and-stored", "G2", Profile::Calm, Breaks("G2b"), 1),
    mutant("stale-out-of-range", "G2", Profile::LeaderReplaced, Breaks("G2e"), 8),
    mutant("gone-is-skipped", "G2", Profile::Swarm, Breaks("G2c"), 22),
    mutant("expected-offset-ignored", "G2", Profile::Calm, Breaks("G2f"), 1),
    mutant("sent-is-expired", "G2", Profile::LateCommit, Breaks("G2b"), 1),
    mutant("follower-out-of-range", "G2", Profile::RackLost, Says("in a rack was sent back"), 1),
    mutant("dup-appends", "G3", Profile::Chaos, Breaks("G3b"), 2),
    mutant("trimmed-is-forgotten", "G3", Profile::LateRetry, Says("a repeat to partition"), 1),
    mutant("producers-forgotten", "G3", Profile::PowerLossAll, Says("a replica is behind"), 3),
    mutant("read-skips-records", "G3", Profile::Rot, Breaks("G3d"), 1),
    mutant("remembered-batch-lost", "G3", Profile::Chaos, Breaks("R8"), 1),
    mutant("stale-offsets-read", "G4", Profile::Chaos, Breaks("G4d"), 3),
    mutant(
        "kafka-session-forgets",
        "G8",
        Profile::KafkaClients,
        Says("do not give what they took"),
        12,
    ),
    mutant("kafka-unread-is-none", "G4", Profile::KafkaClients, Breaks("G4"), 5),
    mutant("kafka-group-requests-overtake", "G4", Profile::KafkaCommits, Breaks("G4f"), 1),
    mutant("condition-ignored", "G4", Profile::Calm, Breaks("G4d"), 1),
    mutant("all-or-nothing-ignored", "G4", Profile::RareFields, Says("of a refused commit"), 1),
    mutant("ledger-forgets-its-end", "G4", Profile::GroupMoved, Breaks("G4e"), 1),
    mutant("tables-keep-old-rows", "G4", Profile::Chaos, Breaks("R8"), 14),
    mutant(
        "offsets-never-expire",
        "G4",
        Profile::GroupMoved,
        Says("a group without members do not expire"),
        1,
    ),
    mutant("ledger-loses-a-fact", "G4", Profile::GroupReset, Breaks("G4b"), 1),
    mutant("kafka-generation-too-early", "G4", Profile::KafkaMembers, Breaks("G4c"), 43),
    mutant("kafka-commits-in-any-generation", "G4", Profile::KafkaMembers, Breaks("G4c"), 10),
    mutant("commit-dropped", "G4", Profile::Calm, Breaks("G4"), 1),
    mutant("reset-moves-nobody", "G4", Profile::GroupReset, Breaks("G4c"), 1),
    mutant("offsets-forgotten", "G4", Profile::PowerLossAll, Breaks("G4d"), 1),
    mutant("only-first-commit-is-kept", "G4", Profile::LateRetry, Breaks("G4d"), 1),
    mutant("commit-of-an-old-generation", "G5", Profile::GroupReset, Breaks("G4b"), 1),
    mutant("reset-cuts-handoffs", "G5", Profile::GroupReset, Breaks("G5e"), 1),
    mutant("topic-keys-before-features", "G5", Profile::Swarm, Breaks("G5f"), 100_031),
    mutant("commit-of-an-old-rebalance", "G5", Profile::KafkaAssignors, Breaks("G5h"), 1),
    mutant("assignment-of-the-last-generation", "G5", Profile::KafkaAssignors, Breaks("G5h"), 1),
    mutant("repeated-release-refused", "G5", Profile::GroupAskedAgain, Breaks("G5f"), 1),
    mutant("each-heartbeat-reassigns", "G5", Profile::GroupPlanned, Breaks("G5g"), 7),
    mutant("owner-not-asked", "G5", Profile::GroupPlanned, Breaks("G5b"), 1),
    mutant("fence-stays", "G5", Profile::GroupPlanned, Breaks("G5"), 1),
    mutant("handoff-in-two-entries", "G5", Profile::GroupPlanned, Breaks("G5b"), 1),
    mutant("answer-heartbeats-without-raft", "G5", Profile::Swarm, Breaks("G5c"), 20),
    mutant("expired-member-stays", "G5", Profile::GroupMembersLost, Breaks("G5d"), 1),
    mutant("reversion-unnoticed", "G6", Profile::DiskLies, Says("and no leader said so"), 1),
    mutant("reverted-runs-on", "G6", Profile::DiskLies, Says("and runs on under its id"), 1),
    mutant("damage-is-served", "G6", Profile::Rot, Breaks("G6"), 2),
    mutant("stamped-under-the-old-crc", "G6", Profile::Calm, Says("cannot be read on all"), 1),
    mutant("hole-skipped", "G6", Profile::JournalRot, Breaks("R5"), 1),
    mutant(
        "install-without-verify",
        "G6",
        Profile::PullInterrupted,
        Says("not serving them until a peer has sent them again"),
        7,
    ),
    mutant("damage-is-torn", "G6", Profile::JournalRot, Breaks("R5"), 36),
    mutant("doubtful-votes", "G6", Profile::JournalDoubt, Breaks("R5"), 5),
    mutant("journal-head-ignored", "G6", Profile::FileDamage, BreaksOrPanics("R5"), 1),
    mutant(
        "links-unchecked",
        "G6",
        Profile::FileDamage,
        Says("no node has repaired its segment"),
        1,
    ),
    mutant("kafka-cut-off-node-keeps-clients", "G7", Profile::KafkaCutOff, STALLS, 1),
    mutant("kafka-cut-off-node-lists-itself", "G7", Profile::KafkaCutOff, STALLS, 1),
    mutant(
        "kafka-topic-without-partitions",
        "G7",
        Profile::KafkaTopicAnew,
        Says("no error and no partitions"),
        1,
    ),
    mutant("table-row-lost", "G7", Profile::PowerLossAll, Breaks("G7"), 8),
    mutant(
        "removed-folder-synced",
        "G7",
        Profile::TopicChurn,
        Says("No such file or directory"),
        14,
    ),
    mutant("append-stream-never-ends", "G7", Profile::Calm, Says("never began to serve"), 1),
    mutant("removed-still-votes", "G7", Profile::Shrink, Says("takes part in an election"), 1),
    mutant("removed-while-leading", "G7", Profile::Balance, Breaks("S26"), 1),
    mutant("leaving-takes-replicas", "G7", Profile::Shrink, Says("replicas without a home"), 1),
    mutant("drain-forgotten", "G7", Profile::Shrink, Says("has ended a drain"), 1),
    mutant("two-voters", "G7", Profile::Grow, Says("a new node does not join"), 1),
    mutant("racks-ignored", "G7", Profile::RackLost, Says("two replicas in one rack"), 1),
    mutant("learner-reports-epoch", "G7", Profile::Balance, Says("epoch has gone back"), 1),
    mutant("checkpoint-above-applied", "G7", Profile::Swarm, BreaksOrPanics("R8"), 1),
    mutant("torn-is-damage", "G7", Profile::PowerLossAll, Says("this node cannot serve yet"), 21),
    mutant(
        "newer-entries-at-once",
        "G7",
        Profile::Upgrade,
        Says("replicas that do not vote or lag behind"),
        1,
    ),
    mutant(
        "heartbeat-stream-never-ends",
        "G7",
        Profile::LeaderPartition,
        Says("never began to serve"),
        1,
    ),
    mutant(
        "full-disk-accepted",
        "G8",
        Profile::DiskFull,
        Says("while a majority of disks is full"),
        1,
    ),
    mutant(
        "full-leader-refuses",
        "G8",
        Profile::DiskFull,
        Says("were refused for want of room, which most disks have"),
        5,
    ),
    mutant("repair-takes-the-reserve", "G8", Profile::FileDamage, Says("took from the reserve"), 1),
    mutant("failed-repair-stays", "G8", Profile::FileDamage, Says("file of a failed repair"), 1),
    mutant("refusal-as-debug", "G8", Profile::Calm, Says("is not written for people"), 1),
    mutant(
        "full-disk-ends-the-journal",
        "G8",
        Profile::DiskFull,
        Says("No space left on device"),
        7,
    ),
    mutant("keys-by-hash", "G9", Profile::Compaction, Breaks("G9"), 1),
    mutant("min-lag-ignored", "G9", Profile::Compaction, Breaks("G9"), 2),
    mutant("late-retention-deletes", "G9", Profile::Compaction, Breaks("G9"), 4),
    mutant("tombstone-by-timestamp", "G9", Profile::Compaction, Breaks("G9"), 1),
    mutant("filler-served", "G9", Profile::Compaction, Breaks("G9"), 1),
    mutant("last-record-removed", "G9", Profile::Compaction, Breaks("G9"), 1),
    mutant("unfollowed-serves-compacted", "G9", Profile::Compaction, Breaks("G9b"), 2),
    mutant("cleaner-ignores-hold", "G9", Profile::Compaction, Breaks("G9c"), 7),
    mutant("idle-never-sealed", "G9", Profile::Compaction, Says("does not become clean"), 1),
    mutant("pull-ignores-generation", "G9", Profile::Compaction, Says("does not become clean"), 14),
    mutant("swap-unlinks-at-once", "G9", Profile::Compaction, Says("are damaged"), 1),
    mutant("seal-drops-files", "G9", Profile::Compaction, Says("does not become clean"), 1),
    mutant("spare-keeps-erased", "G9", Profile::Compaction, Says("an erased value is still in"), 1),
    mutant("edge-block-kept", "G9", Profile::Compaction, Says("an erased value is still in"), 1),
    mutant("restart-revives-acl", "T4", Profile::Revocation, Says("after a revocation"), 1),
    mutant("stream-keeps-rights", "T4", Profile::Revocation, Says("after a revocation"), 2),
    mutant("deny-loses", "T4", Profile::Revocation, Says("after a revocation"), 1),
];

/// Promises and rules that detect no bug in the table, and why. Each is tested against a
/// handwritten bad history.
pub const NOT_SHOWN: &[(&str, &str)] = &[
    ("G3", "`read-skips-records` breaks it too, together with G3d"),
    ("G3c", "replicas check each producer's sequence: to break the order takes two bugs at once"),
    ("R1", "it takes a vote that is lost, which R5 and R6 notice first"),
    (
        "R3",
        "the journal refuses what does not follow before it is there to be seen, as `truncation-forgotten` shows",
    ),
    (
        "R7",
        "the bounds are for the worst that may happen, and what was tried let in more and stayed within",
    ),
];

const fn mutant(
    name: &'static str,
    against: &'static str,
    profile: Profile,
    shows: Sign,
    first_seed: u64,
) -> Mutant {
    Mutant { name, against, profile, shows, first_seed, only: None }
}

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
    const fn in_storm_of(self, class: FaultClass) -> Self {
        Self { only: Some(class), ..self }
    }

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

/// Tests all planted bugs, `jobs` at a time. Returns whether all were detected.
#[must_use]
pub fn hunt_all(jobs: usize) -> bool {
    hunt(&TABLE.iter().collect::<Vec<_>>(), jobs)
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
        match found {
            Some(found) => done.note_found(mutant, &found),
            None => living.lock().push(mutant.name),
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
            ["G1", "G2", "G3", "G4", "G5", "G6", "G7", "G8", "G9", "T4"]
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
