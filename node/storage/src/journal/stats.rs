//! Counters of the journal. They never affect its behaviour.

use std::time::Duration;

use waymark_node_base::metrics::{Counter, Histogram};

/// Counters since the journal was opened.
#[derive(Debug, Default)]
pub struct JournalStats {
    /// Duration of each flush: the write and the sync, which are a single disk operation.
    pub syncs: Histogram,
    /// Bytes of all flushes, with headers and padding.
    pub bytes: Counter,
    /// Damaged ranges found when the journal was opened. Each covers one or more adjacent flushes.
    pub damaged: Counter,
    /// Entries that were taken from peers, because they were missing or unreadable here.
    pub mended: Counter,
}

impl JournalStats {
    pub(super) fn flushed(&self, bytes: u32, took: Duration) {
        self.syncs.observe(took);
        self.bytes.add(u64::from(bytes));
    }
}
