//! Types that describe disk faults: crash modes, and failures while the power is on. Injects
//! nothing itself.

use std::ops::Range;
use std::time::Duration;

/// Selects the unsynced writes that survive a crash.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Crash {
    /// No write survives.
    LoseAll,
    /// All writes survive: the process died, the machine did not.
    KeepAll,
    /// A prefix of each file's writes survives, and the next write is torn at a sector boundary.
    TornPrefix,
    /// Each sector of each write survives or is lost independently.
    Shuffle,
}

impl Crash {
    /// All modes.
    pub const ALL: [Self; 4] = [Self::LoseAll, Self::KeepAll, Self::TornPrefix, Self::Shuffle];
}

/// Faults injected while the power is on.
#[derive(Debug, Clone, Default)]
pub struct Faults {
    /// Probability that a write fails.
    pub write_errors: f64,
    /// Probability that a write stores only a prefix and then fails.
    pub short_writes: f64,
    /// Probability that a read fails.
    pub read_errors: f64,
    /// Probability that a sync fails. As on Linux, its data is then clean in memory but not on
    /// disk.
    pub sync_errors: f64,
    /// Probability that a sync reports success and does nothing.
    pub sync_lies: f64,
    /// A sync of all files hides its failures, as `syncfs` does on overlayfs.
    pub silent_sync_all: bool,
    /// A hole is not known to free space, as on btrfs.
    pub holes_keep_space: bool,
    /// Rejects all changes, and opening files for writing.
    pub read_only: bool,
    /// Maximum total size of all files, in bytes.
    pub capacity: Option<u64>,
    /// Overwrites need as much free space as they write, as on btrfs and ZFS.
    pub copies_on_write: bool,
    /// How long a sync takes, in simulated time.
    pub sync_latency: Range<Duration>,
    /// Latency of opening or hard-linking a file.
    pub name_latency: Duration,
    /// Latency of reading from a file.
    pub read_latency: Duration,
    /// Additional delay of the next journal sync.
    pub journal_stall: Duration,
    /// Restricts faults to paths with this prefix. The capacity always applies to all files.
    pub path_prefix: String,
}
