//! The kinds of faults that can explain log lines, and those of each fault class. Never interprets
//! a line.

use std::collections::BTreeSet;

use crate::plan::{Plan, StormShare};
use crate::swarm::FaultClass;

/// A kind of fault that may affect nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FaultKind {
    /// Processes die, or machines lose power.
    Down,
    /// A disk loses power at a crash point, and fails every call until its node ends.
    CrashPoint,
    /// Links are cut or slow, calls fail, or a process is paused.
    Cut,
    /// Disks fail writes or syncs.
    DiskFails,
    /// Disks fail reads.
    ReadsFail,
    /// Disks are slow.
    DiskSlow,
    /// Disks run full.
    DiskFull,
    /// Disks are lost.
    DiskLost,
    /// Disks lie about syncs and lose the unsynced data.
    DiskLies,
    /// Journals rot.
    JournalRots,
    /// Records at rest rot.
    RecordsRot,
    /// Checkpoints rot.
    CheckpointRots,
    /// Retention trims logs, or offsets of unused groups expire.
    Retention,
    /// Leaderships are handed over.
    Moves,
    /// Group members crash, are cut off, join or leave.
    Members,
    /// Nodes join and leave, or replicas move between them.
    Nodes,
    /// Requests to the bucket fail, or its objects are not the cluster's alone.
    Bucket,
}

/// Returns the kinds of faults possible in a run of this plan.
pub(crate) fn of(plan: &Plan) -> BTreeSet<FaultKind> {
    let has_queues = plan.is_in(StormShare::QUEUES);
    let members = (plan.has_group() || has_queues).then_some(FaultKind::Members);
    // A mirror's source and a share group's operator delete records that a group has not read.
    let deletions = (plan.is_in(StormShare::MIRROR) || has_queues).then_some(FaultKind::Retention);
    let drawn = plan.classes().into_iter().flat_map(of_class).copied();
    plan.scenario()
        .fault_kinds
        .iter()
        .copied()
        .chain(members)
        .chain(deletions)
        .chain(drawn)
        .collect()
}

fn of_class(class: FaultClass) -> &'static [FaultKind] {
    match class {
        FaultClass::Partition
        | FaultClass::OneWay
        | FaultClass::Hold
        | FaultClass::SlowLink
        | FaultClass::CallFaults
        | FaultClass::Pause => &[FaultKind::Cut],
        FaultClass::Crash
        | FaultClass::PowerLoss
        | FaultClass::PowerLossMany
        | FaultClass::CrashLoop => &[FaultKind::Down],
        FaultClass::CrashPoint => &[FaultKind::Down, FaultKind::CrashPoint],
        FaultClass::WritesFail
        | FaultClass::SyncsFail
        | FaultClass::SomeWritesFail
        | FaultClass::ShortWrites => &[FaultKind::DiskFails],
        FaultClass::ReadsFail => &[FaultKind::ReadsFail],
        FaultClass::SlowDisk | FaultClass::DiskStall => &[FaultKind::DiskSlow],
        FaultClass::DiskFull => &[FaultKind::DiskFull],
        FaultClass::DiskLost => &[FaultKind::DiskLost],
        FaultClass::LyingDisk => &[FaultKind::DiskLies],
        FaultClass::Rot => {
            &[FaultKind::RecordsRot, FaultKind::CheckpointRots, FaultKind::JournalRots]
        }
        FaultClass::FileDamage => &[
            FaultKind::DiskLost,
            FaultKind::JournalRots,
            FaultKind::RecordsRot,
            FaultKind::CheckpointRots,
        ],
        FaultClass::NodeChanges => &[FaultKind::Nodes],
        FaultClass::Bucket => &[FaultKind::Bucket],
        FaultClass::Retention => &[FaultKind::Retention],
        FaultClass::LeaderTransfer => &[FaultKind::Moves],
        FaultClass::ClockJump | FaultClass::Overload | FaultClass::TopicChurn => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenarios::profile::Profile;

    #[test]
    fn a_story_brings_its_own_and_a_storm_what_its_seed_drew() {
        assert!(of(&Plan::new(Profile::Calm, 1)).is_empty());
        assert!(of(&Plan::new(Profile::Rot, 1)).contains(&FaultKind::RecordsRot));
        let only = [FaultClass::ReadsFail].into();
        let storm = of(&Plan { only, ..Plan::new(Profile::Swarm, 1) });
        assert!(storm.contains(&FaultKind::ReadsFail) && !storm.contains(&FaultKind::DiskFails));
    }
}
