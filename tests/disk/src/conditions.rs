//! Disk conditions and kinds of corruption.

use crate::named_enum;

/// How a disk behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskCondition {
    /// No faults.
    Healthy,
    /// Syncs report success but persist nothing until the disk is healthy again.
    Lies,
    /// Every sync takes very long.
    Slow,
    /// Every sync takes more than half of an election.
    Saturated,
    /// Disk usage may shrink, but grow by at most `free` bytes.
    Full {
        /// Bytes left.
        free: u64,
    },
    /// Every write fails.
    WritesFail,
    /// Every sync fails. Its data never reaches the disk, although reads still see it.
    SyncsFail,
    /// Now and then a write fails.
    SomeWritesFail,
    /// Some writes store only a prefix and then fail.
    ShortWrites,
    /// Some or all reads fail.
    ReadsFail {
        /// Percentage of reads that fail.
        percent: u8,
    },
    /// Each read that begins now hangs.
    ReadsStall {
        /// Duration of the stall, in milliseconds.
        ms: u32,
    },
    /// The next sync of the journal hangs.
    Stalled {
        /// Duration of the stall, in milliseconds.
        ms: u32,
    },
}

impl DiskCondition {
    /// Returns whether this condition may force a node to stop.
    #[must_use]
    pub fn may_end_a_node(self) -> bool {
        !matches!(
            self,
            Self::Healthy
                | Self::Lies
                | Self::Slow
                | Self::Saturated
                | Self::Full { .. }
                | Self::ReadsStall { .. }
                | Self::Stalled { .. }
        )
    }
}

/// The kind of file to corrupt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rot {
    /// A segment file.
    Records,
    /// A checkpoint file.
    Checkpoint,
}

named_enum! {
    /// Damage to a segment that refers to journal files, named after its coverage counter.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum ReferenceDamage {
        /// A bit flips in a row of its `.refs` file.
        RowFlipped = "rot-of-row",
        /// A bit flips in a body to which it refers.
        BodyFlipped = "rot-of-body",
        /// One of its hard links disappears.
        LinkLost = "loss-of-link",
        /// Its `.refs` file disappears.
        RowsLost = "loss-of-rows",
    }
}

/// The kind of damage to a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Corruption {
    /// Bits were flipped.
    Flipped,
    /// The file was truncated.
    Cut,
}

named_enum! {
    /// What happens to a file as a whole, or to every file of a folder.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum FileDamage {
        /// Its name disappears.
        Removed = "file-removed",
        /// It loses all of its bytes.
        Emptied = "file-emptied",
        /// It loses its end.
        Shortened = "file-shortened",
        /// It keeps its length, and reads as zeros.
        Zeroed = "file-zeroed",
        /// An older copy takes its name.
        OlderCopy = "file-older-copy",
    }
}

named_enum! {
    /// The kinds of files and folders in a data directory.
    #[derive(Debug, Clone, Copy, PartialEq, Eq)]
    pub enum FileKind {
        /// The journal file that `journal.head` names.
        NewestJournalFile = "damage-of-newest-file",
        /// The file `identity`.
        Identity = "damage-of-identity",
        /// A replica's checkpoint.
        Checkpoint = "damage-of-checkpoint",
        /// A segment's own file.
        Segment = "damage-of-segment",
        /// A segment's `.refs` file.
        References = "damage-of-references",
        /// A segment's hard link to a journal file.
        Link = "damage-of-link",
        /// The file `journal.head`.
        JournalHead = "damage-of-head",
        /// Any other journal file, needed or spare.
        OtherJournalFile = "damage-of-other-file",
        /// The folder of a partition.
        PartitionFolder = "damage-of-partition",
        /// The folder of a replica.
        ReplicaFolder = "damage-of-replica",
        /// The folder of the journal.
        JournalFolder = "damage-of-journal",
        /// Whatever else there is: unfinished files, the note of a pull, copies of damaged bytes.
        Leftover = "damage-of-leftover",
    }
}
