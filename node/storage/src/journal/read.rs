//! Reads entries: from the tail cache, or from disk with the frame's own checksum (G6). It never
//! serves a byte that does not verify.
//!
//! Recycling may move an entry during a read. A frame that fails verification therefore counts as
//! damage only if the entry's location is unchanged afterwards.

use std::ops::Range;

use bytes::Bytes;
use waymark_proto::ids::ReplicaKey;

use super::JournalError;
use super::files::JournalFile;
use super::frame::{FrameFact, HEAD, JournalFrame};
use super::queue::Shared;
use super::state::FrameLocation;
use crate::raft_record::{EntryKind, LogEntry, LogId};

/// Neighbouring frames are fetched in one read of up to this many bytes …
const READ_BYTES: u64 = 1 << 20;
/// … unless more than this many bytes of other shards lie between them.
const READ_GAP: u64 = 64 * 1024;
/// A shorter payload is copied out of the bytes that were read. Those are mostly of other shards,
/// and a page of offset commits would otherwise keep hundreds of times its size in memory.
const COPIED_BELOW: usize = 16 << 10;
/// Maximum attempts of a read. An entry moves only when its file is recycled, which takes several
/// flushes, so this many moves in a row cannot be a race.
const ATTEMPTS: usize = 16;

/// One entry to be returned.
#[derive(Debug)]
struct Planned {
    id: LogId,
    kind: EntryKind,
    len: u32,
    payload: Option<Bytes>,
    location: Option<(FrameLocation, JournalFile)>,
}

impl Planned {
    fn end(&self) -> Option<u64> {
        self.location
            .as_ref()
            .map(|(location, _)| u64::from(location.at) + HEAD as u64 + u64::from(self.len))
    }
}

/// Reads the entries of a range that exist.
pub(super) async fn read(
    shared: &Shared,
    key: ReplicaKey,
    indexes: Range<u64>,
    max_bytes: usize,
) -> Result<Vec<LogEntry>, JournalError> {
    read_under(shared, key, indexes, max_bytes, None).await.map(|(_, entries)| entries)
}

/// Reads entries up to the first missing one, and the id of the entry at `anchor`, from one
/// consistent view of the log.
pub(super) async fn read_under(
    shared: &Shared,
    key: ReplicaKey,
    indexes: Range<u64>,
    max_bytes: usize,
    anchor: Option<u64>,
) -> Result<(Option<LogId>, Vec<LogEntry>), JournalError> {
    let mut moved = None;
    for _ in 0..ATTEMPTS {
        let (anchored, planned) = plan(shared, key, &indexes, max_bytes, anchor);
        match fetch(key, planned).await? {
            Ok(entries) => return Ok((anchored, entries)),
            Err((id, location, file)) => {
                let state = shared.lock();
                let row = state.logs.replicas.get(&key).and_then(|log| log.row(id.index));
                if row.is_some_and(|row| row.location == Some(location)) {
                    let what = format!("entry {} of shard {} is unreadable", id.index, key.shard);
                    return Err(file.damaged(location.at.into(), what));
                }
                moved = Some(id.index);
            }
        }
    }
    Err(JournalError::Missing { key, from: moved.unwrap_or(indexes.start) })
}

/// Collects the entries to return and their current locations.
fn plan(
    shared: &Shared,
    key: ReplicaKey,
    indexes: &Range<u64>,
    max_bytes: usize,
    anchor: Option<u64>,
) -> (Option<LogId>, Vec<Planned>) {
    let state = shared.lock();
    let Some(log) = state.logs.replicas.get(&key) else { return (None, Vec::new()) };
    let anchored = anchor.and_then(|index| log.id_at(index));
    let mut planned = Vec::new();
    let mut bytes = 0;
    for index in indexes.start.max(log.first())..indexes.end.min(log.end()) {
        let Some(row) = log.row(index) else { break };
        if anchor.is_some() && row.is_missing() {
            break;
        }
        let id = row.id(index);
        bytes += row.len as usize;
        if bytes > max_bytes && !planned.is_empty() {
            break;
        }
        let location = row.location.filter(|_| row.payload.is_none());
        let location = location
            .and_then(|location| Some((location, state.files.get(&location.file)?.clone())));
        planned.push(Planned {
            id,
            kind: row.kind,
            len: row.len,
            payload: row.payload.clone(),
            location,
        });
    }
    (anchored, planned)
}

/// Returns the planned entries, or the first one whose frame fails verification.
async fn fetch(
    key: ReplicaKey,
    planned: Vec<Planned>,
) -> Result<Result<Vec<LogEntry>, (LogId, FrameLocation, JournalFile)>, JournalError> {
    let mut entries = Vec::with_capacity(planned.len());
    let mut window = ReadAhead::default();
    for at in 0..planned.len() {
        let Planned { id, kind, payload, location, .. } = &planned[at];
        let payload = match (payload, location) {
            (Some(payload), _) => payload.clone(),
            (None, None) => return Err(JournalError::Missing { key, from: id.index }),
            (None, Some((location, file))) => {
                let bytes = window.frame(&planned[at..], *location, file).await?;
                let same = |entry: &LogEntry| entry.id == *id && entry.kind == *kind;
                match JournalFrame::decode(&bytes) {
                    Some((
                        JournalFrame { key: owner, fact: FrameFact::Entry(entry), .. },
                        _,
                        _,
                    )) if owner == key && same(&entry) => detached(entry.payload),
                    _ => return Ok(Err((*id, *location, file.clone()))),
                }
            }
        };
        entries.push(LogEntry { id: *id, kind: *kind, payload });
    }
    Ok(Ok(entries))
}

fn detached(payload: Bytes) -> Bytes {
    if payload.len() < COPIED_BELOW { Bytes::copy_from_slice(&payload) } else { payload }
}

/// Bytes of one file, read ahead for the entries that follow.
#[derive(Debug, Default)]
struct ReadAhead {
    file: u64,
    at: u64,
    bytes: Bytes,
}

impl ReadAhead {
    /// The bytes of the first planned frame.
    async fn frame(
        &mut self,
        planned: &[Planned],
        location: FrameLocation,
        file: &JournalFile,
    ) -> Result<Bytes, JournalError> {
        let start = u64::from(location.at);
        let end = planned[0].end().unwrap_or(start);
        if self.file != location.file || start < self.at || end > self.at + self.bytes.len() as u64
        {
            let to = run_end(planned, location.file, start);
            let len = usize::try_from(to - start).expect("a run is short");
            let read = file.read.read_at(start, len).await;
            self.bytes = read.map_err(|source| file.failed(source))?;
            self.file = location.file;
            self.at = start;
        }
        let from = usize::try_from(start - self.at).expect("inside the window");
        let to = usize::try_from(end - self.at).expect("inside the window");
        Ok(self.bytes.slice(from.min(self.bytes.len())..to.min(self.bytes.len())))
    }
}

/// Returns the end offset of a read that starts at the first planned frame.
fn run_end(planned: &[Planned], file: u64, start: u64) -> u64 {
    let mut end = planned[0].end().unwrap_or(start);
    for next in &planned[1..] {
        let (Some((location, _)), Some(next_end)) = (&next.location, next.end()) else { break };
        let at = u64::from(location.at);
        if location.file != file || at < end || at - end > READ_GAP || next_end - start > READ_BYTES
        {
            break;
        }
        end = next_end;
    }
    end
}

/// Reads one frame. Returns `None` if it fails verification.
pub(super) async fn read_frame(
    file: &JournalFile,
    at: u64,
    len: usize,
) -> Result<Option<JournalFrame>, JournalError> {
    let bytes = file.read.read_at(at, len).await.map_err(|source| file.failed(source))?;
    Ok(JournalFrame::decode(&bytes).map(|(frame, _, _)| frame))
}
