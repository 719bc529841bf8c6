//! One replica's view of the journal: the log operations that Raft needs. Never writes to a file;
//! it updates memory and queues the frame in one critical section.

use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use waymark_macros::boxed;
use waymark_node_base::mutants;
use waymark_proto::ids::{ReplicaKey, ShardId};

use super::frame::{FrameFact, HEAD};
use super::queue::{QueueState, Queued};
use super::state::{Hole, ReplicaLog};
use super::{FlushCallback, Handle, JournalError, read};
use crate::raft_record::{EntryKind, LogEntry, LogId, Vote};

/// Payloads smaller than this are copied, so that a few of them never keep a whole receive buffer
/// alive.
const COPY_BELOW: usize = 64 * 1024;

/// One replica's Raft log. A clone is the same log.
#[derive(Debug, Clone)]
pub struct ShardLog {
    pub(super) handle: Arc<Handle>,
    pub(super) key: ReplicaKey,
}

impl ShardLog {
    pub(super) fn new(handle: Arc<Handle>, key: ReplicaKey) -> Self {
        Self { handle, key }
    }

    pub(super) fn with_log<T>(&self, at: impl FnOnce(&ReplicaLog) -> Option<T>) -> Option<T> {
        self.handle.shared.lock().logs.replicas.get(&self.key).and_then(at)
    }

    /// The last entry purged.
    #[must_use]
    pub fn last_purged(&self) -> Option<LogId> {
        self.with_log(|log| log.purged)
    }

    /// The last entry, or the purge mark when there is none after it.
    #[must_use]
    pub fn last(&self) -> Option<LogId> {
        self.with_log(ReplicaLog::last)
    }

    /// The greatest vote.
    #[must_use]
    pub fn vote(&self) -> Option<Vote> {
        self.with_log(|log| log.vote)
    }

    /// The greatest vote that the journal holds as durable.
    #[must_use]
    pub fn durable_vote(&self) -> Option<Vote> {
        self.with_log(|log| log.durable_vote)
    }

    /// Whether the journal holds an entry as durable, or has purged it.
    #[must_use]
    pub fn is_durable(&self, id: LogId) -> bool {
        let held = |log: &ReplicaLog| match log.row(id.index) {
            Some(row) => log.id_at(id.index) == Some(id) && row.location.is_some(),
            None => log.purged.is_some_and(|purged| purged.index >= id.index),
        };
        self.with_log(|log| Some(held(log))).unwrap_or(false)
    }

    /// Returns the shard that owns this log.
    #[must_use]
    pub fn shard(&self) -> ShardId {
        self.key.shard
    }

    /// The id of the entry at an index (the purge mark's own index included).
    #[must_use]
    pub fn id_at(&self, index: u64) -> Option<LogId> {
        self.with_log(|log| log.id_at(index))
    }

    /// Returns the id and the kind of each entry of a range that the log has, up to the first hole.
    #[must_use]
    pub fn kinds(&self, from: u64, to: u64) -> Vec<(LogId, EntryKind)> {
        let kinds = self.with_log(|log| {
            let kind_at = |index| Some((log.id_at(index)?, log.row(index)?.kind));
            Some((from.max(log.first())..to).map_while(kind_at).collect())
        });
        kinds.unwrap_or_default()
    }

    /// Journal bytes that this log keeps alive (entries not purged).
    #[must_use]
    pub fn kept_bytes(&self) -> u64 {
        self.with_log(|log| Some(log.kept_bytes())).unwrap_or(0)
    }

    /// Whether an entry of this log keeps a file in the journal that is no longer written to.
    #[must_use]
    pub fn pins_full_file(&self) -> bool {
        let state = self.handle.shared.lock();
        let (current, _) = state.durable_to;
        state.logs.replicas.get(&self.key).is_some_and(|log| log.has_entries_before(current))
    }

    /// Appends entries. They are readable on return and durable when `done` is called. An empty log
    /// accepts any first index, unless it has a purge mark, which the entry must follow.
    ///
    /// The queue is unbounded, because this method cannot wait: leaders limit their entries in
    /// flight.
    ///
    /// # Errors
    /// When the entries do not follow the log's end, one exceeds a quarter of a file, or the
    /// journal has failed; then `done` was not called and never is.
    pub fn append(
        &self,
        mut entries: Vec<LogEntry>,
        done: FlushCallback,
    ) -> Result<(), JournalError> {
        let limit = self.handle.entry_limit;
        for entry in &mut entries {
            let len = entry.payload.len();
            if len + HEAD > limit {
                return Err(JournalError::TooLarge {
                    key: self.key,
                    index: entry.id.index,
                    len,
                    limit,
                });
            }
            if len < COPY_BELOW {
                entry.payload = Bytes::copy_from_slice(&entry.payload);
            }
        }
        self.write(|state| {
            self.check_follows(state, &entries)?;
            for entry in entries {
                state.logs.push(self.key, &entry);
                state.push(self.key, FrameFact::Entry(entry));
            }
            state.queue.push_back(Queued::Done(done));
            state.logs.evict();
            Ok(())
        })
    }

    fn check_follows(&self, state: &QueueState, entries: &[LogEntry]) -> Result<(), JournalError> {
        let log = state.logs.replicas.get(&self.key);
        let mut next = log.and_then(ReplicaLog::next_index);
        for entry in entries {
            let got = entry.id.index;
            if let Some(expected) = next.filter(|expected| *expected != got) {
                return Err(JournalError::NotContiguous { key: self.key, expected, got });
            }
            next = Some(got + 1);
        }
        Ok(())
    }

    /// Saves a vote, which is durable on return. Votes only increase: saving a lower vote rewrites
    /// the greatest one.
    ///
    /// # Errors
    /// When the journal has failed.
    pub async fn save_vote(&self, vote: Vote) -> Result<(), JournalError> {
        let queue = |state: &mut QueueState| {
            state.check_open(Some(self.key))?;
            let log = state.logs.replicas.entry(self.key).or_default();
            let known = log.vote.filter(|known| known.rank() >= vote.rank());
            let greatest = known.unwrap_or(vote);
            log.vote = Some(greatest);
            // Never write a lower vote, so that any vote found after a lost flush is at least as
            // great as the lost votes.
            state.push(self.key, FrameFact::Vote(greatest));
            Ok(())
        };
        if mutants::planted!("vote-not-synced") {
            return self.write(queue);
        }
        self.handle.shared.wait_for(queue).await
    }

    /// Removes everything after `last` (everything when `None`); an explicit frame, ordered by the
    /// queue (S3).
    ///
    /// # Errors
    /// When the journal has failed.
    pub fn truncate_after(&self, last: Option<LogId>) -> Result<(), JournalError> {
        self.write(|state| {
            if state.logs.truncate_after(self.key, last.map(|last| last.index)) {
                state.push(self.key, FrameFact::Truncate(last));
            }
            Ok(())
        })
    }

    /// Forgets everything up to `upto`, which may lie beyond the log's end.
    ///
    /// # Errors
    /// When the journal has failed.
    pub fn purge(&self, upto: LogId) -> Result<(), JournalError> {
        self.write(|state| {
            let log = state.logs.replicas.entry(self.key).or_default();
            if log.purged.is_some_and(|known| known.index >= upto.index) {
                return Ok(());
            }
            log.purged = Some(upto);
            state.logs.purge_to(self.key, upto.index);
            state.push(self.key, FrameFact::Purge(upto));
            Ok(())
        })
    }

    /// Returns the ranges lost to damage in the middle of the log, lowest first. Reads of them fail
    /// until they are repaired.
    #[must_use]
    pub fn holes(&self) -> Vec<Hole> {
        self.with_log(|log| Some(log.holes())).unwrap_or_default()
    }

    /// Reads the available entries for a peer (at most `max_bytes` of payload, or one entry) and
    /// the id of the entry at `anchor`, from one consistent view of the log.
    ///
    /// # Errors
    /// On a damaged entry.
    #[boxed]
    pub async fn read_for_peer(
        &self,
        indexes: Range<u64>,
        max_bytes: usize,
        anchor: u64,
    ) -> Result<(Option<LogId>, Vec<LogEntry>), JournalError> {
        read::read_under(&self.handle.shared, self.key, indexes, max_bytes, Some(anchor)).await
    }

    /// Restores missing entries, or unreadable entries with the same ids. Never changes the log's
    /// logical content (S11). Durable on return.
    ///
    /// # Errors
    /// If an entry matches neither a hole nor an existing entry, or the journal has failed.
    #[boxed]
    pub async fn fill_holes(&self, entries: Vec<LogEntry>) -> Result<(), JournalError> {
        let stats = &self.handle.shared.stats;
        let count = entries.len() as u64;
        let mended = self.handle.shared.wait_for(|state| {
            state.check_open(Some(self.key))?;
            for mut entry in entries {
                if entry.payload.len() < COPY_BELOW {
                    entry.payload = Bytes::copy_from_slice(&entry.payload);
                }
                if !state.logs.fill_hole(self.key, &entry) {
                    return Err(JournalError::Missing { key: self.key, from: entry.id.index });
                }
                state.push_carried(self.key, FrameFact::Entry(entry));
            }
            state.logs.evict();
            state.logs.settle_doubt(self.key);
            Ok(())
        });
        mended.await?;
        stats.mended.add(count);
        Ok(())
    }

    /// Changes memory and queue together, then wakes the flusher.
    fn write(
        &self,
        change: impl FnOnce(&mut QueueState) -> Result<(), JournalError>,
    ) -> Result<(), JournalError> {
        let shared = &self.handle.shared;
        {
            let mut state = shared.lock();
            state.check_open(Some(self.key))?;
            change(&mut state)?;
        }
        shared.wake.notify_one();
        Ok(())
    }

    /// Reads the existing entries in `from..to`: at most `max_bytes` of payload, but at least one
    /// entry if there is any. Entries evicted from the tail cache are read from disk.
    ///
    /// # Errors
    /// On a hole or a damaged entry. Purged or unwritten indexes only shorten the result.
    pub async fn read(
        &self,
        from: u64,
        to: u64,
        max_bytes: usize,
    ) -> Result<Vec<LogEntry>, JournalError> {
        read::read(&self.handle.shared, self.key, from..to, max_bytes).await
    }
}
