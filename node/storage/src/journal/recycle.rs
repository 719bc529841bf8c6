//! Decides when to recycle the journal's oldest file (S3), and which entries must first be carried
//! forward, that is, rewritten. Never writes; the flusher adds the carried frames to its next
//! flush.
//!
//! A file is freed in three steps, each durable before the next: its live data is copied to newer
//! files; a header moves the start of recovery to a newer file; the file returns to the pool.

use bytes::Bytes;
use futures::{StreamExt as _, stream};
use waymark_node_base::coverage_marks::mark;
use waymark_node_base::mutants;
use waymark_proto::ids::ReplicaKey;

use super::files::JournalFile;
use super::flush_replay::{carried_entry, marks_in};
use super::frame::{FrameFact, HEAD, JournalFrame};
use super::queue::{QueueState, Shared};
use super::read::read_frame;
use super::state::FrameLocation;
use crate::disk::BLOCK;
use crate::raft_record::{EntryKind, LogId};

/// A file that is at most `1 / CHEAP_PART` live is recycled at once: carrying it is nearly free.
const CHEAP_PART: u64 = 8;
/// Chains of up to this many files are not worth shortening.
const SHORT_CHAIN: u64 = 3;
/// Carrying a smaller entry costs no more than the padding of a flush.
const LARGE_ENTRY: u64 = BLOCK as u64;
/// Maximum credit, in files, that can accumulate while nothing is recycled.
const MOST_CREDIT: u64 = 4;
/// Entries that are read back at the same time. The next flush waits for all of them.
const CONCURRENT_READS: usize = 16;

/// An entry to be carried, with its payload loaded.
#[derive(Debug)]
struct Ready {
    key: ReplicaKey,
    id: LogId,
    kind: EntryKind,
    payload: Bytes,
}

/// An entry to be carried, whose frame begins at byte `at` of the target.
#[derive(Debug)]
struct Wanted {
    key: ReplicaKey,
    id: LogId,
    kind: EntryKind,
    at: u32,
    len: u32,
    cached: Option<Bytes>,
}

impl Wanted {
    /// Gets the payload from memory or from the file. Returns the entry if it cannot be read.
    async fn load(mut self, file: &JournalFile) -> Result<Ready, Self> {
        let Self { key, id, kind, at, len, .. } = self;
        let payload = match self.cached.take() {
            Some(payload) => payload,
            None => match read_frame(file, at.into(), HEAD + len as usize).await {
                Ok(Some(JournalFrame { fact: FrameFact::Entry(entry), .. })) if entry.id == id => {
                    entry.payload
                }
                Ok(_) | Err(_) => return Err(self),
            },
        };
        Ok(Ready { key, id, kind, payload })
    }
}

/// The state of recycling. Only the flusher's task uses it.
#[derive(Debug, Default)]
pub(super) struct EntryRelocator {
    /// The file being emptied.
    target: Option<u64>,
    ready: Vec<Ready>,
    /// Files below this number hold no live data, according to the durable state.
    clear_below: u64,
    /// `(file, frames)`: files below `file` hold no live data once `frames` frames are durable.
    /// Memory runs ahead of the disk, and entries that a queued truncation or purge removes stay
    /// live until that frame is durable.
    clear_soon: Option<(u64, u64)>,
    /// A file with an unreadable entry, and its live bytes at that time. Recycling is retried only
    /// after they have decreased.
    stuck: Option<(u64, u64)>,
    /// Budget of bytes that may be carried just to shorten the chain; each newly written byte earns
    /// one. Without this bound an idle journal could carry the same entries forever.
    credit: u64,
    /// Files below this number are recycled whatever that costs.
    pub(super) urgent_below: u64,
}

impl EntryRelocator {
    /// Whether another flush is needed even if the queue is empty.
    pub(super) fn is_busy(&self) -> bool {
        self.target.is_some()
    }

    /// Records that `durable` frames in total will be durable after the next flush.
    pub(super) fn confirm(&mut self, durable: u64) {
        if let Some((below, _)) = self.clear_soon.take_if(|(_, frames)| *frames <= durable) {
            self.clear_below = self.clear_below.max(below);
        }
    }

    /// Adds credit for newly written bytes.
    pub(super) fn earn(&mut self, fresh: u64, file_bytes: u64) {
        self.credit = (self.credit + fresh).min(MOST_CREDIT * file_bytes);
    }

    /// Whether the next flush would let recovery start at a newer file.
    pub(super) fn raises_oldest(&self, oldest_live: u64) -> bool {
        self.clear_below > oldest_live
    }

    /// The oldest file that recovery needs, once the next flush, in file `current`, is durable.
    pub(super) fn oldest_live(&self, oldest_live: u64, current: u64) -> u64 {
        self.clear_below.clamp(oldest_live, current.max(oldest_live))
    }

    /// Brings some of the target's entries into memory.
    pub(super) async fn load(&mut self, shared: &Shared, budget: usize) {
        let Some(target) = self.target.filter(|_| self.ready.is_empty()) else { return };
        let (wanted, file) = {
            let state = shared.lock();
            let Some(file) = state.files.get(&target).cloned() else { return };
            let mut left = budget;
            let mut wanted = Vec::new();
            for (key, log) in state.logs.holders(target) {
                for (id, kind, FrameLocation { at, .. }, len) in log.entries_in(target, &mut left) {
                    let cached = log.row(id.index).and_then(|row| row.payload.clone());
                    wanted.push(Wanted { key, id, kind, at, len, cached });
                }
            }
            (wanted, file)
        };
        let reads = stream::iter(wanted).map(|entry| entry.load(&file));
        let mut loaded = reads.buffered(CONCURRENT_READS);
        while let Some(entry) = loaded.next().await {
            match entry {
                Ok(ready) => self.ready.push(ready),
                Err(Wanted { key, id, at, .. }) => {
                    tracing::error!(path = file.path, offset = at, shard = %key.shard, index = id.index,
                        "a live journal entry cannot be read, keeping its file");
                    let mut state = shared.lock();
                    state.unreadable.insert((key, id.index));
                    self.stuck = Some((target, state.logs.live_in(target)));
                    self.target = None;
                    self.ready.clear();
                    return;
                }
            }
        }
    }

    /// Returns the frames to carry in the next flush: the target's marks, and the loaded entries
    /// that are still located in it. The first entry is taken regardless of its size, or a large
    /// entry would never be carried.
    pub(super) fn carry(&mut self, state: &QueueState, room: usize) -> Vec<JournalFrame> {
        let Some(target) = self.target else { return Vec::new() };
        if mutants::planted!("carry-nothing") {
            self.ready.clear();
            self.clear_below = self.clear_below.max(target + 1);
            return Vec::new();
        }
        let mut frames = marks_in(&state.logs, target);
        let mut used = 0;
        let fits = self.ready.iter().take_while(|ready| {
            let len = HEAD + ready.payload.len();
            let fits = used == 0 || used + len <= room;
            used += len;
            fits
        });
        let count = fits.count();
        for Ready { key, id, kind, payload } in self.ready.drain(..count) {
            let row = state.logs.replicas.get(&key).filter(|log| log.id_at(id.index) == Some(id));
            let location = row.and_then(|log| log.row(id.index)?.location);
            if location.is_some_and(|location| location.file == target) {
                mark!("entry-carried");
                frames.push(carried_entry(key, id, kind, payload));
            }
        }
        frames
    }

    /// Checks after a flush whether the target is clear, and picks the next target. Runs under the
    /// lock, after all locations have been updated.
    pub(super) fn choose(&mut self, state: &QueueState, file_bytes: u64) {
        let Some((&newest, _)) = state.files.last_key_value() else { return };
        let clear_below = state.logs.oldest_file().map_or(newest, |oldest| oldest.min(newest));
        if clear_below > self.clear_below && self.clear_soon.is_none() {
            self.clear_soon = Some((clear_below, state.queued_frames));
        }
        let soon = self.clear_soon.map_or(0, |(below, _)| below);
        let oldest = state.files.keys().next().copied().filter(|oldest| *oldest < newest);
        // A target that is clear but not yet released needs one more flush.
        self.target = oldest.filter(|oldest| {
            *oldest < self.clear_below.max(soon) || self.is_worth_it(*oldest, state, file_bytes)
        });
        if self.target.is_none() {
            self.ready.clear();
        }
    }

    fn is_worth_it(&mut self, oldest: u64, state: &QueueState, file_bytes: u64) -> bool {
        let wanted = state.logs.live_in(oldest);
        if self.stuck.is_some_and(|(file, then)| file == oldest && wanted >= then) {
            return false;
        }
        // Always finish the current target, or the entries carried so far would be wasted work.
        if self.target == Some(oldest) || oldest < self.urgent_below {
            return true;
        }
        let files = state.files.len() as u64;
        let half_empty = state.logs.live_bytes() * 2 <= files * file_bytes;
        let too_long = files > SHORT_CHAIN && half_empty;
        if wanted <= file_bytes / CHEAP_PART {
            return too_long || !is_wasted_on(oldest, state);
        }
        let pays = too_long && wanted <= self.credit;
        if pays {
            self.credit -= wanted;
        }
        pays
    }
}

/// Whether carrying would write large entries again and return no file to the pool, because
/// segments hold every file before the current one.
fn is_wasted_on(oldest: u64, state: &QueueState) -> bool {
    state.files.keys().rev().skip(1).all(|file| state.linked.contains(file))
        && state.logs.has_entries_of(oldest, LARGE_ENTRY)
}
