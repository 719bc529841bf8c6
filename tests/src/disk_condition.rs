//! Disk conditions and kinds of corruption.

/// How a disk behaves.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskCondition {
    /// No faults.
    Healthy,
    /// Syncs report success but persist nothing until the disk is healthy again.
    Lies,
    /// Every sync takes very long.
    Slow,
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
            Self::Healthy | Self::Lies | Self::Slow | Self::Full { .. } | Self::Stalled { .. }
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

/// The kind of damage to a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Corruption {
    /// Bits were flipped.
    Flipped,
    /// The file was truncated.
    Cut,
}
