//! The sets of faults that can explain an error or a warning in a log.

use crate::fault_kinds::FaultKind;

/// Allowed with or without faults.
pub(super) const ALWAYS: &[FaultKind] = &[];
/// A disk fails, or is taken away from a node that dies.
pub(super) const DISK: &[FaultKind] =
    &[FaultKind::Down, FaultKind::DiskFails, FaultKind::ReadsFail, FaultKind::DiskFull];
/// The causes in `DISK`, plus those that stop a replica for replacement.
pub(super) const ENDS: &[FaultKind] = &[
    FaultKind::Nodes,
    FaultKind::Down,
    FaultKind::DiskFails,
    FaultKind::ReadsFail,
    FaultKind::DiskFull,
    FaultKind::DiskLost,
    FaultKind::DiskLies,
    FaultKind::JournalRots,
    FaultKind::CheckpointRots,
];
pub(super) const READS: &[FaultKind] = &[FaultKind::Down, FaultKind::ReadsFail];
pub(super) const FULL: &[FaultKind] = &[FaultKind::DiskFull];
/// A journal has lost data that it considered durable.
pub(super) const JOURNAL: &[FaultKind] = &[FaultKind::JournalRots, FaultKind::DiskLies];
/// A replica has lost its vote or acknowledged entries.
pub(super) const LOST: &[FaultKind] =
    &[FaultKind::JournalRots, FaultKind::DiskLies, FaultKind::DiskLost];
pub(super) const CHECKPOINT: &[FaultKind] = &[FaultKind::CheckpointRots, FaultKind::DiskLies];
/// Records are unreadable, permanently or temporarily. Segments may refer to journal files.
pub(super) const RECORDS: &[FaultKind] =
    &[FaultKind::RecordsRot, FaultKind::JournalRots, FaultKind::DiskLies, FaultKind::ReadsFail];
/// A node fails a read: its records are unreadable, its disk fails or is taken away, or the bucket
/// fails.
pub(super) const FETCHES: &[FaultKind] = &[
    FaultKind::Down,
    FaultKind::DiskFails,
    FaultKind::ReadsFail,
    FaultKind::DiskLost,
    FaultKind::DiskLies,
    FaultKind::JournalRots,
    FaultKind::RecordsRot,
    FaultKind::Bucket,
];
pub(super) const NODES: &[FaultKind] = &[FaultKind::Nodes];
pub(super) const BUCKET: &[FaultKind] = &[FaultKind::Bucket];
pub(super) const SHORT: &[FaultKind] = &[FaultKind::Retention];
pub(super) const SLOW: &[FaultKind] = &[FaultKind::DiskSlow, FaultKind::DiskFull, FaultKind::Cut];
/// A node is cut off, stops, or is stopped so that its files can be corrupted.
pub(super) const UNREACHABLE: &[FaultKind] = &[
    FaultKind::Down,
    FaultKind::Cut,
    FaultKind::Nodes,
    FaultKind::DiskFails,
    FaultKind::ReadsFail,
    FaultKind::DiskSlow,
    FaultKind::DiskFull,
    FaultKind::DiskLost,
    FaultKind::DiskLies,
    FaultKind::JournalRots,
    FaultKind::RecordsRot,
    FaultKind::CheckpointRots,
];
