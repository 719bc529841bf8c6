//! Knows whether consumers read a replica. Most followers have none, and keep no records in memory
//! or in the page cache. A wrong guess costs only a read from the disk.

use std::sync::atomic::Ordering;

use super::replica::ReplicaStore;

impl ReplicaStore {
    /// Says whether consumers are expected, after a change of leader.
    pub fn expect_readers(&self, is_expected: bool) {
        self.is_unread.store(!is_expected, Ordering::Relaxed);
        if let Some(log) = self.entries.get() {
            log.set_unread(!is_expected);
        }
    }

    pub(super) fn is_unread(&self) -> bool {
        self.is_unread.load(Ordering::Relaxed)
    }

    /// Notes that a consumer reads this replica. That holds until the next change of leader.
    pub fn note_reader(&self) {
        if self.is_unread() {
            self.expect_readers(true);
        }
    }

    /// Lets the journal's cache drop the entries up to an applied one, unless they will be read.
    pub fn note_applied(&self, index: u64) {
        if let Some(log) = self.entries.get().filter(|_| self.is_unread()) {
            log.uncache_to(index);
        }
    }
}
