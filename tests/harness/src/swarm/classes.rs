//! The classes of faults that a storm can draw: an id, a name, and how long
//! each lasts. To add one: a variant, its line in the table, and what it does in `active_faults`.

use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// A kind of fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FaultClass {
    /// Some nodes are cut off from others: one alone, one from its peers, one link, halves.
    Partition,
    /// A node's outgoing or incoming peer traffic is dropped; the other direction works.
    OneWay,
    /// Traffic on some links is held, then delivered at once.
    Hold,
    /// Some links are slow and uneven.
    SlowLink,
    /// A process crashes and restarts; its writes survive.
    Crash,
    /// A machine loses power, and with it an arbitrary part of what was not synced.
    PowerLoss,
    /// A majority of the machines, or all, lose power in one tick, and come back one after the
    /// other.
    PowerLossMany,
    /// A process crashes several times during startup.
    CrashLoop,
    /// Writes fail; the node has to stop.
    WritesFail,
    /// Syncs fail, and what they covered is lost; the node has to stop.
    SyncsFail,
    /// Syncs take longer than an election.
    SlowDisk,
    /// Wall clocks jump, forward and back.
    ClockJump,
    /// A disk is full, or nearly.
    DiskFull,
    /// Single requests or responses are lost, delayed or duplicated, and streams are cut midway.
    CallFaults,
    /// A machine crashes between two disk operations.
    CrashPoint,
    /// Some writes fail; the node must stop or tolerate the failure.
    SomeWritesFail,
    /// Some writes store only a prefix and then fail.
    ShortWrites,
    /// Reads fail; what cannot be read is not served.
    ReadsFail,
    /// One sync of a journal hangs.
    DiskStall,
    /// A node is paused, then resumes as if no time had passed.
    Pause,
    /// Leaderships are transferred, sometimes to unhealthy nodes.
    LeaderTransfer,
    /// Retention deletes old records concurrently with other faults.
    Retention,
    /// Producers send far more than a node admits, including oversized records.
    Overload,
    /// A machine comes back with an empty disk, one at a time and only when all replicas are whole.
    DiskLost,
    /// A disk reports syncs that it skips. Its machine then loses power, provided that all other
    /// nodes have the unsynced data.
    LyingDisk,
    /// Stored data of a running or stopped node is corrupted: segments, checkpoints, and the
    /// journal of one node at a time. The data is restored before a minority is frozen.
    Rot,
    /// Topics are made, written and deleted many times a second.
    TopicChurn,
    /// A machine comes back with a file or folder removed, emptied, shortened, zeroed or replaced
    /// by an older copy, one at a time and only when all replicas are whole.
    FileDamage,
    /// Spare hosts join, and nodes are drained, removed, replaced and added again.
    NodeChanges,
    /// The requests of one node or of all to the bucket are slow, fail, hang, or are torn or
    /// corrupted.
    Bucket,
}

/// A class's line in the table.
#[derive(Debug)]
struct ClassFacts {
    class: FaultClass,
    id: &'static str,
    name: &'static str,
    /// Range of the fault's duration, in milliseconds.
    lasts: RangeInclusive<u64>,
}

const TABLE: [ClassFacts; 30] = [
    facts(FaultClass::Partition, "F1", "partition", 50..=6_000),
    facts(FaultClass::OneWay, "F2", "one-way", 50..=6_000),
    facts(FaultClass::Hold, "F3", "hold", 20..=3_000),
    facts(FaultClass::SlowLink, "F4", "slow-link", 200..=8_000),
    facts(FaultClass::Crash, "F6", "crash", 1..=5_000),
    facts(FaultClass::PowerLoss, "F7", "power-loss", 1..=5_000),
    facts(FaultClass::PowerLossMany, "F8", "power-loss-many", 1..=3_000),
    facts(FaultClass::CrashLoop, "F10", "crash-loop", 1..=400),
    facts(FaultClass::WritesFail, "F12a", "writes-fail", 100..=2_000),
    facts(FaultClass::SyncsFail, "F12b", "syncs-fail", 100..=2_000),
    facts(FaultClass::SlowDisk, "F13", "slow-disk", 200..=6_000),
    facts(FaultClass::ClockJump, "F14", "clock-jump", 1..=2),
    facts(FaultClass::DiskFull, "F12f", "disk-full", 1_500..=8_000),
    facts(FaultClass::CallFaults, "F5", "rpc-faults", 300..=6_000),
    facts(FaultClass::CrashPoint, "F9", "crash-point", 2_000..=15_000),
    facts(FaultClass::SomeWritesFail, "F12c", "some-writes-fail", 200..=4_000),
    facts(FaultClass::ShortWrites, "F12d", "short-writes", 200..=4_000),
    facts(FaultClass::ReadsFail, "F12e", "reads-fail", 50..=3_000),
    facts(FaultClass::DiskStall, "F13b", "disk-stall", 1..=2),
    facts(FaultClass::Pause, "F15", "pause", 300..=6_000),
    facts(FaultClass::LeaderTransfer, "F16", "leader-transfer", 1..=2),
    facts(FaultClass::Retention, "F18", "retention", 2_000..=20_000),
    facts(FaultClass::Overload, "F19", "overload", 1..=2),
    facts(FaultClass::DiskLost, "F10b", "disk-lost", 1..=5_000),
    facts(FaultClass::LyingDisk, "F12g", "lying-disk", 300..=4_000),
    facts(FaultClass::Rot, "F11", "rot", 1..=2),
    facts(FaultClass::TopicChurn, "F20", "topic-churn", 500..=6_000),
    facts(FaultClass::FileDamage, "F11b", "file-damage", 1..=5_000),
    facts(FaultClass::NodeChanges, "F21", "node-changes", 300..=15_000),
    facts(FaultClass::Bucket, "F22", "bucket", 100..=4_000),
];

const fn facts(
    class: FaultClass,
    id: &'static str,
    name: &'static str,
    lasts: RangeInclusive<u64>,
) -> ClassFacts {
    ClassFacts { class, id, name, lasts }
}

impl FaultClass {
    /// Returns all classes in table order.
    pub fn all() -> impl Iterator<Item = Self> {
        TABLE.iter().map(|facts| facts.class)
    }

    fn facts(self) -> &'static ClassFacts {
        // The table is in variant order; a test checks this.
        &TABLE[self as usize]
    }

    /// Returns the short id, which `--only` and `--without` take too.
    #[must_use]
    pub fn id(self) -> &'static str {
        self.facts().id
    }

    /// Returns the name used on the command line and in the coverage table.
    #[must_use]
    pub fn name(self) -> &'static str {
        self.facts().name
    }

    /// Returns a seed salt that is unique to this class and independent of the other classes.
    pub(super) fn salt(self) -> u64 {
        let fold =
            |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
        self.name().bytes().fold(0xcbf2_9ce4_8422_2325, fold)
    }

    /// Returns the range of the fault's duration, in milliseconds.
    pub(super) fn lasts(self) -> RangeInclusive<u64> {
        self.facts().lasts.clone()
    }
}

impl fmt::Display for FaultClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for FaultClass {
    type Err = String;

    fn from_str(given: &str) -> Result<Self, String> {
        let named = |class: &Self| class.name() == given || class.id() == given;
        let all: Vec<&str> = Self::all().map(Self::name).collect();
        let unknown = || format!("no fault {given:?}; there are {}", all.join(", "));
        Self::all().find(named).ok_or_else(unknown)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_class_is_found_by_its_name_and_its_id() {
        for (location, class) in FaultClass::all().enumerate() {
            assert_eq!(class as usize, location);
            assert_eq!(class.name().parse(), Ok(class));
            assert_eq!(class.id().parse(), Ok(class));
        }
        assert!("earthquake".parse::<FaultClass>().unwrap_err().contains("crash-loop"));
    }
}
