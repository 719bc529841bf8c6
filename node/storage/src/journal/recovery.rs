//! Determines at startup which files form the journal, where it ends, and whether a bad block is a
//! torn tail or damage (S1, S2). Only reads and syncs, so a refused journal stays unchanged. The
//! flusher's first flush completes the recovery.
//!
//! 1. Find the first intact flush of each file. Walk the newest file to its end, skipping
//!    unreadable ranges if intact flushes follow. Its last flush names the oldest file needed.
//! 2. Scan past the end, in that file and in newer ones. A header that follows an unseen flush
//!    proves that durable data is unreadable: damage. So does a head that names a newer or longer
//!    file (S22). Otherwise the end is clean or torn.
//! 3. Replay the chain from the oldest file needed (`chain`). Losses are recorded for each affected
//!    replica (S11), and written into the flush that supersedes the last one found.
//!
//! After a restart, writing continues in a fresh file, so nothing ever follows the remains of a
//! torn flush.

use std::collections::BTreeMap;

use waymark_node_base::coverage_marks::mark;
use waymark_node_base::mutants;

use super::chain::{Candidate, ChainStart, hidden, replay_chain, unreadable};
use super::damage::{Ends, Lost, between};
use super::files::{JournalFile, slots};
use super::flush_format::Flush;
use super::flush_replay::{Replay, doubts};
use super::frame::JournalFrame;
use super::head::Head;
use super::header::FlushLink;
use super::state::ReplicaLogs;
use super::walk::{FlushReader, Highest, ScannedHeader, sync};
use super::{DIR, JournalError, JournalOptions};
use crate::disk::Disk;

/// The result of recovery.
#[derive(Debug)]
pub(super) struct Recovered {
    pub(super) logs: ReplicaLogs,
    /// The files of the chain by file number.
    pub(super) chain: BTreeMap<u64, JournalFile>,
    /// Files free to be written.
    pub(super) free: Vec<JournalFile>,
    /// Files freed only by the last flush found. That flush may not be durable, so they are not
    /// reused until it is superseded.
    pub(super) free_once_superseded: Vec<JournalFile>,
    /// A slot number above all in use.
    pub(super) next_slot: u32,
    /// The journal's id; `None` when the journal is created now.
    pub(super) journal: Option<u64>,
    /// Whether an earlier run has recorded its newest file.
    pub(super) has_head: bool,
    pub(super) oldest_live: u64,
    pub(super) highest: Highest,
    /// The base of the next flush: the second to last flush, since the next one contains the last.
    pub(super) base: FlushLink,
    /// Frames that rewrite the last flush and record the doubts that damage caused.
    pub(super) repeat: Vec<JournalFrame>,
    /// The unreadable ranges, oldest first.
    pub(super) lost: Vec<Lost>,
}

/// The end of the chain: the last flush of the newest file, and the position after it.
#[derive(Debug)]
struct ChainEnd {
    last: Flush,
    last_at: u64,
    at: u64,
    /// The oldest needed file according to the second to last flush; 0 if that flush is in another
    /// file.
    certain_oldest: u64,
    /// All headers after the last flush in its file.
    behind: Vec<ScannedHeader>,
}

pub(super) async fn recover(
    disk: &dyn Disk,
    options: &JournalOptions,
) -> Result<Recovered, JournalError> {
    let (files, next_slot) = inspect_files(disk).await?;
    let Some(newest) =
        files.iter().filter(|file| file.head.is_some()).max_by_key(|file| file.number())
    else {
        return new_journal(options, files, next_slot).await;
    };
    let end = end_of(newest).await?;
    let journal = end.last.header.journal;
    let head = Head::load(disk).await?.filter(|head| head.journal == journal);
    let newest_lost =
        head.and_then(|head| head.lost_after(end.last.header.file, newest.file.bytes));
    if let Some(Lost { path, what, .. }) = newest_lost.as_ref().filter(|_| options.is_only_copy) {
        return Err(JournalError::OnlyCopyDamaged { path: path.clone(), what: what.clone() });
    }
    let mut highest = highest(&files, &end);
    // Segments may still hold a lost file under its number.
    highest.file = highest.file.max(head.map_or(0, |head| head.file));
    let oldest_live = end.last.header.oldest_live;
    let mut replay = Replay::default();
    let chain_start = ChainStart { journal, oldest: oldest_live };
    let mut lost = replay_chain(&files, chain_start, &mut replay).await?;
    if let Some(tail) = newest_lost.or(lost_behind(newest, &files, &end).await?) {
        replay.lose(&tail, None);
        lost.push(tail);
    }
    let mut repeat = replay.repeat(&end.last, end.last_at);
    let base = end.last.header.base;
    let damaged = |what: String| newest.file.damaged(end.last_at, what);
    let logs = replay.finish(options).map_err(damaged)?;
    repeat.extend(doubts(&logs));
    let (chain, free, free_once_superseded) = divide(files, chain_start, end.certain_oldest);
    for file in chain.values() {
        sync(file).await?;
    }
    Ok(Recovered {
        logs,
        chain,
        free,
        free_once_superseded,
        next_slot,
        journal: Some(journal),
        has_head: head.is_some(),
        oldest_live,
        highest,
        base,
        repeat,
        lost,
    })
}

/// Returns all files of the folder, and a slot number above theirs.
async fn inspect_files(disk: &dyn Disk) -> Result<(Vec<Candidate>, u32), JournalError> {
    let found = async {
        // If a kill interrupted a file's preparation, its directory entry may not be durable yet,
        // and the file is about to be used.
        disk.sync_dir(DIR).await?;
        slots(disk).await
    };
    let found = found.await.map_err(|source| JournalError::Io { path: DIR.to_owned(), source })?;
    let next_slot = found.iter().max().map_or(0, |slot| slot + 1);
    let mut files = Vec::new();
    for slot in found {
        files.push(Candidate::inspect(JournalFile::open(disk, slot).await?).await?);
    }
    Ok((files, next_slot))
}

/// Returns the highest numbers in any header that could be mistaken for part of the chain.
fn highest(files: &[Candidate], end: &ChainEnd) -> Highest {
    let last = &end.last.header;
    let mut highest = Highest::default();
    for Candidate { head, scanned_headers, .. } in files {
        head.iter().for_each(|(_, head)| highest.see(head));
        let later = scanned_headers.iter().map(|seen| &seen.header);
        later
            .filter(|header| header.journal == last.journal)
            .for_each(|header| highest.see(header));
    }
    highest.see(last);
    // A recycled file still holds stale flushes, which have another file number.
    let behind = end.behind.iter().map(|seen| &seen.header);
    let behind = behind.filter(|header| header.journal == last.journal && header.file == last.file);
    behind.for_each(|header| highest.see(header));
    highest
}

/// Handles a folder without an intact flush: the journal is new, or its creation was interrupted.
/// The first flush is synced before anything is served, so a header of any later flush means that
/// flushes were lost.
async fn new_journal(
    options: &JournalOptions,
    files: Vec<Candidate>,
    next_slot: u32,
) -> Result<Recovered, JournalError> {
    for Candidate { file, scanned_headers, .. } in &files {
        if let Some(seen) = scanned_headers.iter().find(|seen| seen.header.base.number > 0) {
            let number = seen.header.number;
            let what = format!("the first flush is unreadable, yet flush {number} exists");
            return Err(file.damaged(0, what));
        }
    }
    Ok(Recovered {
        logs: ReplicaLogs::new(options.settings.cache_bytes.in_memory()),
        chain: BTreeMap::new(),
        free: files.into_iter().map(|candidate| candidate.file).collect(),
        free_once_superseded: Vec::new(),
        next_slot,
        journal: None,
        has_head: false,
        oldest_live: 1,
        highest: Highest::default(),
        base: FlushLink::default(),
        repeat: Vec::new(),
        lost: Vec::new(),
    })
}

/// Walks a file to its last intact flush, skipping unreadable ranges.
async fn end_of(candidate: &Candidate) -> Result<ChainEnd, JournalError> {
    let start = candidate.head.map_or(0, |(start, _)| start);
    let mut walk = FlushReader::starting(&candidate.file, start);
    let Some(mut last) = walk.whole_flush().await? else {
        return Err(candidate.file.damaged(start, "a flush changed while it was read"));
    };
    let mut last_at = start;
    let mut certain_oldest = 0;
    walk.at = start + u64::from(last.header.total_len);
    loop {
        let at = walk.at;
        let next = match walk.next(&last.header).await? {
            Some(next) => Some((at, next)),
            None => walk.beyond(&last.header).await?,
        };
        let Some((start, flush)) = next else {
            let behind = walk.headers_behind().await?;
            return Ok(ChainEnd { last, last_at, at, certain_oldest, behind });
        };
        certain_oldest = last.header.oldest_live;
        last = flush;
        last_at = start;
    }
}

/// Distinguishes a torn tail from damage (S2): searches past the end of the chain for proof that a
/// durable flush is missing.
async fn lost_behind(
    newest: &Candidate,
    files: &[Candidate],
    end: &ChainEnd,
) -> Result<Option<Lost>, JournalError> {
    let last = &end.last.header;
    let proves = |seen: &&ScannedHeader| {
        let later = seen.header.journal == last.journal && seen.header.base.number > last.number;
        let torn = seen.header.journal == last.journal && seen.header.base.number == last.number;
        (later && !mutants::planted!("damage-is-torn"))
            || (torn && mutants::planted!("torn-is-damage"))
    };
    let here = || end.behind.iter().filter(|seen| seen.header.file == last.file);
    if here()
        .any(|seen| seen.header.journal == last.journal && seen.header.base.number == last.number)
    {
        mark!("torn-tail");
    }
    let later: Vec<_> = hidden(files, last.journal, last.file + 1..u64::MAX).collect();
    let there = || {
        let all = later.iter().flat_map(|candidate| {
            candidate.scanned_headers.iter().map(|seen| (&candidate.file, seen))
        });
        all.filter(|(_, seen)| seen.header.file > last.file && proves(seen))
    };
    let proof = here().filter(proves).map(|seen| (&newest.file, seen)).chain(there());
    let Some((file, proof)) = proof.max_by_key(|(_, seen)| seen.header.number) else {
        return Ok(None);
    };
    let tail = (&newest.file, end.at, u64::MAX);
    let whole = later.iter().map(|candidate| (&candidate.file, 0, u64::MAX));
    let regions: Vec<_> = std::iter::once(tail).chain(whole).collect();
    let ends = Ends { before: Ok(last), after: proof.header.base };
    let (touched, _) = between(ends, &regions, last.journal).await?;
    let touched = touched.filter(|_| !mutants::planted!("torn-is-damage"));
    // A file's first flush, intact or torn, proves a loss before that file. Any other flush proves
    // that the file's first flush was durable and is now unreadable.
    let here = proof.header.file == last.file || proof.start == 0;
    let (file, offset) = if here { (&newest.file, end.at) } else { (file, 0) };
    let what = unreadable(last, &proof.header);
    Ok(Some(Lost { path: file.path.clone(), offset, what, touched, single: false }))
}

/// Splits the files into the chain (by number), files that are certainly free, and files that only
/// the last flush frees. A chain file without an intact flush stays in the chain, because it is the
/// only record of its lost content.
fn divide(
    files: Vec<Candidate>,
    ChainStart { journal, oldest }: ChainStart,
    certain_oldest: u64,
) -> (BTreeMap<u64, JournalFile>, Vec<JournalFile>, Vec<JournalFile>) {
    let mut chain = BTreeMap::new();
    let (mut free, mut doubtful) = (Vec::new(), Vec::new());
    let newest = files.iter().filter_map(Candidate::number).max().unwrap_or(0);
    for candidate in files {
        let whole = candidate.number().filter(|number| *number >= oldest);
        let hidden = candidate.last_number(journal);
        let hidden = hidden.filter(|number| (oldest..newest).contains(number));
        // A file beyond the newest is either torn, or the only trace of durable flushes until the
        // next flush records the loss.
        let beyond = candidate.last_number(journal).is_some_and(|number| number > newest);
        match (whole, hidden, candidate.number()) {
            (Some(number), ..) => drop(chain.insert(number, candidate.file)),
            (None, Some(number), _) => {
                chain.entry(number).or_insert(candidate.file);
            }
            (None, None, Some(number)) if number >= certain_oldest => doubtful.push(candidate.file),
            (None, None, _) if beyond => doubtful.push(candidate.file),
            (None, None, _) => free.push(candidate.file),
        }
    }
    (chain, free, doubtful)
}
