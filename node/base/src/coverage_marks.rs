//! Trace events for rare states, such as a truncated torn tail, an installed snapshot or a rejected
//! duplicate, so that tests can check that they reached them. Marks never affect behaviour, and
//! cost nothing without a subscriber.

/// The target of these events.
pub const TARGET: &str = "reached";

/// The states that storms must reach. A style test requires every `mark!` to be in one of these
/// lists.
pub const STATES: &[&str] = &[
    "torn-tail",
    "truncation",
    "entry-carried",
    "segment-roll",
    "checkpoint",
    "manifest-install",
    "repair-from-peer",
    "damage-narrowed",
    "leader-handed-over",
    "lease-expired",
    "duplicate-refused",
    "room-lost",
    "room-back",
    "no-room-for-records",
    "overloaded",
    "batch-recompressed",
    "log-trimmed",
    "disk-admitted",
    "replica-replaced",
    "stale-leader-refused",
    "window-shrunk",
    "idle-log-purged",
    "leader-elected",
    "leader-lost-quorum",
    "dead-leader-noticed",
    "slow-node-noticed",
    "short-runs-written",
    "group-evicted",
    "group-loaded",
    "table-value-refused",
    "table-filled",
    "row-file-written",
    "row-files-merged",
];

/// States reached only through journal damage or a disk that loses synced writes. Scripted
/// scenarios must cover them; randomized runs need not.
pub const STATES_AFTER_DAMAGE: &[&str] = &["entries-fetched", "replica-doubtful", "log-reverted"];

/// States that only references to journal files reach, which the scenario `references` must cover.
pub const STATES_OF_REFERENCES: &[&str] =
    &["body-left-in-the-journal", "journal-file-left-to-segments", "journal-file-punched"];

/// States that only a compacted topic reaches, which the scenario `compaction` must cover.
pub const STATES_OF_COMPACTION: &[&str] =
    &["sort-spilled", "segments-swapped", "tombstone-expired", "pass-finished"];

/// States that only a cluster whose nodes change reaches.
pub const STATES_OF_ELASTICITY: &[&str] = &[
    "node-joined",
    "node-returned",
    "move-finished",
    "move-abandoned",
    "joint-finished",
    "replica-deleted",
    "partition-moved",
];

/// States that only `waymark recover` reaches, which `erasure-after-recovery` must cover.
pub const STATES_OF_RECOVERY: &[&str] = &["stray-copy-freed"];

/// States that only transactions reach.
pub const STATES_OF_TRANSACTIONS: &[&str] =
    &["aborted-page-read", "transaction-timed-out", "late-end-refused"];

/// States that only tiered topics reach, which the scenario `tiering` must cover.
pub const STATES_OF_TIERING: &[&str] = &[
    "segments-offloaded",
    "bundle-extended",
    "bundles-replaced",
    "chunk-downloaded",
    "orphans-swept",
];

/// Records that a state was reached.
#[macro_export]
macro_rules! mark {
    ($state:literal) => {
        tracing::trace!(target: "reached", state = $state)
    };
}

pub use mark;
