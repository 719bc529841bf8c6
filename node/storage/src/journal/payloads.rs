//! Tells segments where the payloads of applied entries are, so that they can refer to them (S8).
//! Never touches a file.
//!
//! A term may have several leaders, yet these lookups need no leader: a replica applies entries
//! from its own log, and Raft never replaces an entry that is applied.

use bytes::Bytes;

use super::frame::HEAD;
use super::shard_log::ShardLog;

/// The location of an entry's payload on disk.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PayloadLocation {
    /// The number of the journal file. Numbers are never reused.
    pub file: u64,
    /// The file's path. Paths may be reused.
    pub path: String,
    /// Offset of the payload in the file.
    pub at: u64,
}

/// Whether an entry's payload can be read from the journal's files.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum PayloadOnDisk {
    /// The payload is durable at this location.
    Synced(PayloadLocation),
    /// The entry has not been flushed yet.
    Unsynced,
    /// The log does not hold the entry any more.
    Gone,
}

impl ShardLog {
    /// Returns whether and where an applied entry's payload is stored in the journal's files.
    #[must_use]
    pub fn payload_on_disk(&self, index: u64, term: u64) -> PayloadOnDisk {
        let state = self.handle.shared.lock();
        let row = state.logs.replicas.get(&self.key).and_then(|log| log.row(index));
        let Some(row) = row.filter(|row| row.term == term) else { return PayloadOnDisk::Gone };
        let Some(location) = row.location else { return PayloadOnDisk::Unsynced };
        match state.files.get(&location.file) {
            Some(file) => PayloadOnDisk::Synced(PayloadLocation {
                file: location.file,
                path: file.path.clone(),
                at: u64::from(location.at) + HEAD as u64,
            }),
            None => PayloadOnDisk::Gone,
        }
    }

    /// Whether the file with this number is still part of the journal's chain.
    #[must_use]
    pub fn is_in_journal(&self, file: u64) -> bool {
        self.handle.shared.lock().files.contains_key(&file)
    }

    /// An applied entry's payload, if it is in memory.
    #[must_use]
    pub fn cached_payload(&self, index: u64, term: u64) -> Option<Bytes> {
        self.with_log(|log| log.row(index).filter(|row| row.term == term)?.payload.clone())
    }

    /// Says whether nobody reads this log's next entries, which the page cache then need not keep.
    pub(crate) fn set_unread(&self, is_unread: bool) {
        let mut state = self.handle.shared.lock();
        if is_unread {
            state.unread.insert(self.key);
        } else {
            state.unread.remove(&self.key);
        }
    }

    /// Frees the memory of large payloads up to `index` that are on disk.
    pub(crate) fn uncache_to(&self, index: u64) {
        self.handle.shared.lock().logs.uncache_to(self.key, index);
    }

    /// Notes that a segment has hard-linked this file, so that the journal cannot reuse it (S3).
    pub(crate) fn note_linked(&self, file: u64) {
        let mut state = self.handle.shared.lock();
        let oldest = state.files.keys().next().copied().unwrap_or(file);
        state.linked.insert(file);
        state.linked.retain(|linked| *linked >= oldest);
    }
}
