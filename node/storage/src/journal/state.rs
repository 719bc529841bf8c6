//! The journal's in-memory state: the disk location of each replica's entries, and the tail cache
//! of payloads, bounded in bytes for the whole node. Never touches a file; `flusher` and
//! `flush_replay` keep this state consistent with the disk.

mod cache;
mod holes;

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use waymark_proto::ids::{ReplicaId, ReplicaKey};

use self::cache::Cache;
pub use self::holes::Hole;
pub(super) use self::holes::NODE;
use super::frame::{Doubt, HEAD};
use crate::raft_record::{EntryKind, LogEntry, LogId, Vote};

/// The file number that means "not on disk yet". Real files are numbered from 1.
pub(super) const NOWHERE: u64 = 0;

/// The start of a frame on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct FrameLocation {
    pub(super) file: u64,
    pub(super) at: u32,
}

/// One entry of a log. Invariant: it has a payload or a location, unless it was lost to damage
/// (`is_missing`).
#[derive(Debug)]
pub(super) struct LogRow {
    pub(super) term: u64,
    pub(super) leader: ReplicaId,
    pub(super) kind: EntryKind,
    /// Bytes of payload.
    pub(super) len: u32,
    /// `None` until its flush is durable.
    pub(super) location: Option<FrameLocation>,
    pub(super) payload: Option<Bytes>,
    /// The entry's cache ticket; 0 if it has none.
    ticket: u64,
}

impl LogRow {
    pub(super) fn id(&self, index: u64) -> LogId {
        LogId { term: self.term, leader: self.leader, index }
    }

    fn bytes(&self) -> u64 {
        HEAD as u64 + u64::from(self.len)
    }
}

/// The live entries of one replica in one file.
#[derive(Debug, Default, Clone, Copy)]
struct FileUsage {
    entries: u64,
    bytes: u64,
}

/// One replica's log.
#[derive(Debug, Default)]
pub(super) struct ReplicaLog {
    /// The greatest vote saved. It is durable once `vote_file` records its file.
    pub(super) vote: Option<Vote>,
    /// The greatest vote that is durable.
    pub(super) durable_vote: Option<Vote>,
    /// The newest file that holds a vote of this replica; `NOWHERE` before the first flush.
    pub(super) vote_file: u64,
    /// The last entry purged.
    pub(super) purged: Option<LogId>,
    /// The newest file that holds a purge mark of this replica.
    pub(super) purged_file: u64,
    /// Set if damage left state in doubt or entries missing; `None` for an intact log.
    pub(super) doubt: Option<Doubt>,
    /// The newest file that holds this doubt.
    pub(super) doubt_file: u64,
    /// Index of the first row.
    first: u64,
    rows: VecDeque<LogRow>,
    /// Totals of durable rows by file. Gives the cost of recycling a file without a scan of all
    /// rows.
    shares: BTreeMap<u64, FileUsage>,
    kept_bytes: u64,
    /// The index at which [`ReplicaLogs::uncache_to`] goes on.
    uncached_below: u64,
}

impl ReplicaLog {
    /// The index that the next entry must have; `None` when any will do.
    pub(super) fn next_index(&self) -> Option<u64> {
        if self.rows.is_empty() {
            return self.purged.map(|purged| purged.index + 1);
        }
        Some(self.end())
    }

    pub(super) fn last(&self) -> Option<LogId> {
        match self.rows.back() {
            Some(row) => Some(row.id(self.end() - 1)),
            None => self.purged,
        }
    }

    pub(super) fn id_at(&self, index: u64) -> Option<LogId> {
        match self.row(index) {
            Some(row) if row.is_missing() => None,
            Some(row) => Some(row.id(index)),
            None => self.purged.filter(|purged| purged.index == index),
        }
    }

    pub(super) fn kept_bytes(&self) -> u64 {
        self.kept_bytes
    }

    /// Index of the first entry kept; meaningless when there is none.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// The index after the last entry kept.
    pub(super) fn end(&self) -> u64 {
        self.first + self.rows.len() as u64
    }

    pub(super) fn row(&self, index: u64) -> Option<&LogRow> {
        let at = index.checked_sub(self.first)?;
        self.rows.get(usize::try_from(at).ok()?)
    }

    fn row_mut(&mut self, id: LogId) -> Option<&mut LogRow> {
        let at = id.index.checked_sub(self.first)?;
        let row = self.rows.get_mut(usize::try_from(at).ok()?)?;
        (row.id(id.index) == id).then_some(row)
    }

    /// Whether recovery needs this file for an entry or a mark of this replica.
    pub(super) fn holds(&self, file: u64) -> bool {
        let marks = [self.vote_file, self.purged_file, self.doubt_file];
        marks.contains(&file) || self.shares.contains_key(&file)
    }

    /// Whether an entry of this replica lies in a file older than `file`.
    pub(super) fn has_entries_before(&self, file: u64) -> bool {
        self.shares.keys().next().is_some_and(|oldest| *oldest < file)
    }

    /// The oldest file that holds something of this replica.
    fn oldest_file(&self) -> Option<u64> {
        let marks = [self.vote_file, self.purged_file, self.doubt_file];
        let marks = marks.into_iter().filter(|file| *file != NOWHERE);
        marks.chain(self.shares.keys().next().copied()).min()
    }

    fn push(&mut self, index: u64, row: LogRow) {
        if self.rows.is_empty() {
            self.first = index;
        }
        self.kept_bytes += row.bytes();
        self.rows.push_back(row);
    }

    fn pop(&mut self, front: bool) -> Option<LogRow> {
        let row = if front { self.rows.pop_front() } else { self.rows.pop_back() }?;
        self.first += u64::from(front);
        self.kept_bytes -= row.bytes();
        if let Some(location) = row.location {
            self.take_share(location.file, row.bytes());
        }
        Some(row)
    }

    fn take_share(&mut self, file: u64, bytes: u64) {
        if let Some(share) = self.shares.get_mut(&file) {
            share.entries -= 1;
            share.bytes -= bytes;
            if share.entries == 0 {
                self.shares.remove(&file);
            }
        }
    }

    fn add_share(&mut self, file: u64, bytes: u64) {
        let share = self.shares.entry(file).or_default();
        share.entries += 1;
        share.bytes += bytes;
    }

    /// Returns a file's entries, lowest index first, as many as fit the budget (at least one).
    pub(super) fn entries_in(
        &self,
        file: u64,
        budget: &mut usize,
    ) -> Vec<(LogId, EntryKind, FrameLocation, u32)> {
        let mut left = self.shares.get(&file).map_or(0, |share| share.entries);
        let mut found = Vec::new();
        for (row, index) in self.rows.iter().zip(self.first..) {
            if left == 0 || *budget == 0 {
                break;
            }
            if let Some(location) = row.location.filter(|location| location.file == file) {
                found.push((row.id(index), row.kind, location, row.len));
                left -= 1;
                *budget = budget.saturating_sub(HEAD + row.len as usize);
            }
        }
        found
    }
}

/// All logs of the node. Has no `Default`, because a cache with a limit of 0 would keep nothing.
#[derive(Debug)]
pub(super) struct ReplicaLogs {
    /// Sorted, so that iteration is deterministic.
    pub(super) replicas: BTreeMap<ReplicaKey, ReplicaLog>,
    cache: Cache,
    /// Bytes of live, durable entries, by file.
    live: BTreeMap<u64, u64>,
}

impl ReplicaLogs {
    pub(super) fn new(cache_bytes: usize) -> Self {
        Self { replicas: BTreeMap::new(), cache: Cache::new(cache_bytes), live: BTreeMap::new() }
    }

    /// Appends an entry; the caller has checked that it is contiguous. The payload stays in memory
    /// at least until `settle` records its location.
    pub(super) fn push(&mut self, key: ReplicaKey, entry: &LogEntry) {
        let LogId { term, leader, index } = entry.id;
        let len = u32::try_from(entry.payload.len()).expect("append refuses what exceeds a file");
        let ticket = match entry.payload.len() {
            0 => 0,
            len => self.cache.admit(key, index, len),
        };
        let payload = Some(entry.payload.clone());
        let row = LogRow { term, leader, kind: entry.kind, len, location: None, payload, ticket };
        self.replicas.entry(key).or_default().push(index, row);
    }

    /// Adds an entry that recovery found on disk.
    pub(super) fn restore(
        &mut self,
        key: ReplicaKey,
        id: LogId,
        kind: EntryKind,
        location: FrameLocation,
        len: u32,
    ) {
        let payload = (len == 0).then(Bytes::new);
        let (term, leader) = (id.term, id.leader);
        let row = LogRow { term, leader, kind, len, location: Some(location), payload, ticket: 0 };
        let bytes = row.bytes();
        let log = self.replicas.entry(key).or_default();
        log.push(id.index, row);
        log.add_share(location.file, bytes);
        *self.live.entry(location.file).or_default() += bytes;
    }

    /// Records that an entry, or a carried copy of it, is durable at `location`. Does nothing if
    /// the entry has been removed in the meantime.
    pub(super) fn settle(&mut self, key: ReplicaKey, id: LogId, location: FrameLocation) {
        let Some(log) = self.replicas.get_mut(&key) else { return };
        let Some(row) = log.row_mut(id) else { return };
        let bytes = row.bytes();
        if let Some(from) = row.location.replace(location) {
            log.take_share(from.file, bytes);
            unlive(&mut self.live, from.file, bytes);
        }
        log.add_share(location.file, bytes);
        *self.live.entry(location.file).or_default() += bytes;
    }

    /// Removes entries after an index (all if `None`). Returns whether there were any.
    pub(super) fn truncate_after(&mut self, key: ReplicaKey, last: Option<u64>) -> bool {
        let keep = |log: &ReplicaLog| last.is_some_and(|last| log.end() <= last.saturating_add(1));
        self.drop_rows(key, false, keep)
    }

    /// Removes entries up to an index. Returns whether there were any.
    pub(super) fn purge_to(&mut self, key: ReplicaKey, index: u64) -> bool {
        self.drop_rows(key, true, |log| log.first > index)
    }

    /// Forgets a replica. Returns whether it was known.
    pub(super) fn forget(&mut self, key: ReplicaKey) -> bool {
        self.drop_rows(key, true, |_| false);
        self.replicas.remove(&key).is_some()
    }

    fn drop_rows(
        &mut self,
        key: ReplicaKey,
        front: bool,
        done: impl Fn(&ReplicaLog) -> bool,
    ) -> bool {
        let Some(log) = self.replicas.get_mut(&key) else { return false };
        let mut any = false;
        while !log.rows.is_empty() && !done(log) {
            let Some(row) = log.pop(front) else { break };
            any = true;
            self.cache.give_back(&row);
            if let Some(location) = row.location {
                unlive(&mut self.live, location.file, row.bytes());
            }
        }
        any
    }

    /// Returns the live bytes of a file.
    pub(super) fn live_in(&self, file: u64) -> u64 {
        self.live.get(&file).copied().unwrap_or(0)
    }

    /// Whether some replica's live entries in a file have at least `bytes` on average.
    pub(super) fn has_entries_of(&self, file: u64, bytes: u64) -> bool {
        let mut shares = self.replicas.values().filter_map(|log| log.shares.get(&file));
        shares.any(|share| share.bytes >= share.entries * bytes)
    }

    /// Returns the live bytes of all files.
    pub(super) fn live_bytes(&self) -> u64 {
        self.live.values().sum()
    }

    /// Returns the replicas with live entries or marks in a file.
    pub(super) fn holders(&self, file: u64) -> impl Iterator<Item = (ReplicaKey, &ReplicaLog)> {
        self.replicas.iter().filter(move |(_, log)| log.holds(file)).map(|(key, log)| (*key, log))
    }

    /// Returns the replicas with live entries in a file, which a checkpoint would release.
    pub(super) fn entry_holders(&self, file: u64) -> Vec<ReplicaKey> {
        let holders = self.replicas.iter().filter(|(_, log)| log.shares.contains_key(&file));
        holders.map(|(key, _)| *key).collect()
    }

    /// Returns the oldest file with live data.
    pub(super) fn oldest_file(&self) -> Option<u64> {
        self.replicas.values().filter_map(ReplicaLog::oldest_file).min()
    }
}

fn unlive(live: &mut BTreeMap<u64, u64>, file: u64, bytes: u64) {
    if let Some(left) = live.get_mut(&file) {
        *left -= bytes;
        if *left == 0 {
            live.remove(&file);
        }
    }
}
