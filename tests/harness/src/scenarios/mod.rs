//! Scenarios of a run: steps in a fixed order, or faults one after the other. `run` says what
//! happens in each; those of several steps have a file of their own.

mod compaction;
pub(crate) mod disk_full;
pub(crate) mod disk_replacement;
mod elastic;
mod failover;
pub(crate) mod faults;
pub(crate) mod file_damage;
pub(crate) mod interrupted_catch_up;
pub(crate) mod journal_corruption;
mod journal_references;
mod kafka;
mod late_commits;
pub(crate) mod late_retries;
pub(crate) mod lost_writes;
pub mod profile;
mod rare_fields;
pub(crate) mod replaced_leaders;
mod revocation;
pub(crate) mod stale_catalog;
mod storm;
pub(crate) mod topic_churn;
mod transactions;

use faults::{Fault, FaultSeries};
use profile::Profile;

use crate::group::{GroupRun, GroupScenario, memory, upgrades};
use crate::plan::Plan;
use crate::sim_hosts::Broken;
use crate::sim_run::SimRun;
use crate::swarm::FaultClass;
use crate::workload::Pace;

/// Injects faults during cluster bootstrap and the creation of the first topic.
pub(crate) fn run_before_load(profile: Profile, sim: &mut SimRun) -> Result<(), Broken> {
    if profile != Profile::Bootstrap {
        return Ok(());
    }
    let faults = &[Fault::Crash, Fault::PowerLoss, Fault::PowerLossAll];
    FaultSeries { count: 6, faults, longest_pause_ms: 300 }.strike(sim)
}

/// Runs the part of a scenario that is too long for the workload.
pub(crate) fn run_after_load(plan: &Plan, sim: &mut SimRun) -> Result<(), Broken> {
    match plan.profile {
        Profile::Balance => elastic::balance::rest(sim, plan.seconds),
        _ if plan.classes().contains(&FaultClass::NodeChanges) => sim.finish_node_changes(),
        _ => Ok(()),
    }
}

/// Returns the producers' pace, which is slower in group scenarios so that members keep up, and
/// where the load is only a background.
pub(crate) fn pace(profile: Profile) -> Pace {
    match profile {
        Profile::GroupPlanned
        | Profile::GroupAskedAgain
        | Profile::GroupCoordinatorCut
        | Profile::GroupCoordinatorCrash
        | Profile::GroupMembersLost
        | Profile::GroupReset
        | Profile::GroupChaos
        | Profile::KafkaMembers
        | Profile::KafkaAssignors
        | Profile::KafkaCommits
        | Profile::KafkaCutOff
        | Profile::KafkaTopicAnew
        | Profile::KafkaIdleProducer
        | Profile::FileDamage
        | Profile::Failover
        | Profile::Compaction
        | Profile::Transactions
        | Profile::Revocation
        | Profile::Grow
        | Profile::Shrink
        | Profile::InterruptedMoves
        | Profile::Balance
        | Profile::ThirtyNodes
        | Profile::RareFields => Pace::STEADY,
        _ => Pace::BUSY,
    }
}

/// Runs the plan's scenario under load. Returns the group, if any, which keeps consuming until the
/// run ends.
pub(crate) fn run(plan: &Plan, sim: &mut SimRun) -> Result<Option<GroupRun>, Broken> {
    let ended = match plan.profile {
        Profile::Calm | Profile::Bootstrap => Ok(()),
        Profile::LeaderPartition => {
            let faults = &[Fault::LeaderAlone, Fault::LeaderDeposed, Fault::LeaderMute];
            FaultSeries { count: 3, faults, longest_pause_ms: 3_000 }.strike(sim)
        }
        Profile::PowerLossAll => {
            let faults = &[Fault::PowerLossAll];
            FaultSeries { count: 4, faults, longest_pause_ms: 3_000 }.strike(sim)
        }
        Profile::JournalRot => {
            let faults = &[Fault::JournalRots, Fault::TwoJournalsRot];
            FaultSeries { count: 6, faults, longest_pause_ms: 3_000 }.strike(sim)
        }
        Profile::Rot => {
            let faults = &[Fault::Rot, Fault::RotAtRest];
            FaultSeries { count: 6, faults, longest_pause_ms: 2_000 }.strike(sim)
        }
        Profile::Chaos | Profile::KafkaAssignors => any_faults(sim),
        Profile::KafkaClients => any_faults_and_service(sim),
        Profile::KafkaCommits => kafka::paused_followers::run(sim),
        Profile::KafkaCutOff => return kafka::cut_off::run(sim),
        Profile::KafkaTopicAnew => kafka::returning_producers::after_a_new_topic(sim),
        Profile::KafkaIdleProducer => kafka::returning_producers::after_idleness(sim),
        Profile::DiskFull => disk_full::run(sim),
        Profile::DiskReplaced => disk_replacement::run(sim),
        Profile::DiskLies => lost_writes::run(sim),
        Profile::JournalDoubt => journal_corruption::run(sim),
        Profile::FileDamage => file_damage::run(sim, plan.seed),
        Profile::References => journal_references::run(sim),
        Profile::Compaction => compaction::run(sim),
        Profile::Transactions => transactions::run(sim, plan.seed),
        Profile::Revocation => revocation::run(sim),
        Profile::PullInterrupted => interrupted_catch_up::run(sim),
        Profile::CatalogCut => stale_catalog::run(sim),
        Profile::TopicChurn => topic_churn::run(sim),
        Profile::LeaderReplaced => replaced_leaders::run(sim),
        Profile::Failover => failover::run(sim),
        Profile::LateCommit => late_commits::run(sim),
        Profile::LateRetry => late_retries::run(sim),
        Profile::RareFields => rare_fields::run(sim),
        Profile::Grow => elastic::growing::run(sim),
        Profile::Shrink => elastic::shrinking::run(sim),
        Profile::InterruptedMoves => elastic::interrupted_moves::run(sim, plan.seed),
        Profile::Balance => elastic::balance::run(sim),
        Profile::RackLost | Profile::ThirtyNodes => elastic::racks::run(sim),
        Profile::GroupMoved => memory::run(sim),
        Profile::Upgrade => upgrades::run(sim),
        Profile::GroupPlanned | Profile::GroupAskedAgain => {
            return with_group(sim, GroupScenario::Planned);
        }
        Profile::GroupCoordinatorCut => return with_group(sim, GroupScenario::CoordinatorCut),
        Profile::GroupCoordinatorCrash => return with_group(sim, GroupScenario::CoordinatorCrash),
        Profile::GroupMembersLost => return with_group(sim, GroupScenario::MembersLost),
        Profile::GroupReset => return with_group(sim, GroupScenario::Reset),
        Profile::GroupChaos => return with_group(sim, GroupScenario::Chaos),
        Profile::KafkaMembers => return with_group(sim, GroupScenario::Survived),
        Profile::Swarm => return storm::run(plan, sim),
    };
    ended.map(|()| None)
}

fn any_faults_and_service(sim: &mut SimRun) -> Result<(), Broken> {
    any_faults(sim)?;
    sim.wait_until_served("after the faults")
}

fn any_faults(sim: &mut SimRun) -> Result<(), Broken> {
    FaultSeries { count: 8, faults: &Fault::ALL, longest_pause_ms: 2_000 }.strike(sim)
}

fn with_group(sim: &mut SimRun, scenario: GroupScenario) -> Result<Option<GroupRun>, Broken> {
    let mut group_run = GroupRun::begin(sim)?;
    group_run.run(sim, scenario)?;
    Ok(Some(group_run))
}
