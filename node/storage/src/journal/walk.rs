//! Reads a journal file flush by flush, and scans for headers after a bad block. Never decides
//! whether a bad block is torn or damaged (see `recovery`).

use std::io;

use bytes::Bytes;
use waymark_node_base::mutants;

use super::JournalError;
use super::files::JournalFile;
use super::flush_format::Flush;
use super::header::{FlushHeader, FlushLink, HEADER, RANGE, ShardRange, VERSION, decode_ranges};
use crate::disk::BLOCK;

/// Read-ahead size, so that a file of small flushes needs few disk reads.
const WINDOW: usize = 1 << 20;

/// The highest numbers in any header of this journal, even of an incomplete flush. New flushes must
/// exceed them, so that the remains of a torn flush are never mistaken for newer data.
#[derive(Debug, Default, Clone, Copy)]
pub(super) struct Highest {
    pub(super) epoch: u64,
    pub(super) file: u64,
    pub(super) number: u64,
}

impl Highest {
    pub(super) fn see(&mut self, header: &FlushHeader) {
        self.epoch = self.epoch.max(header.epoch);
        self.file = self.file.max(header.file);
        self.number = self.number.max(header.number);
    }
}

/// An opening or closing header found by a scan. Its flush may not be intact.
#[derive(Debug, Clone, Copy)]
pub(super) struct ScannedHeader {
    /// Start offset of the flush.
    pub(super) start: u64,
    pub(super) header: FlushHeader,
    /// Expected offset of the list of shards.
    ranges_at: u64,
}

/// A reader of one file, with read-ahead.
#[derive(Debug)]
pub(super) struct FlushReader<'a> {
    pub(super) file: &'a JournalFile,
    /// Start offset of the next flush.
    pub(super) at: u64,
    window: Bytes,
    window_at: u64,
}

impl<'a> FlushReader<'a> {
    pub(super) fn new(file: &'a JournalFile) -> Self {
        Self::starting(file, 0)
    }

    /// A reader that starts inside the file.
    pub(super) fn starting(file: &'a JournalFile, at: u64) -> Self {
        Self { file, at, window: Bytes::new(), window_at: 0 }
    }

    /// Returns the flush at the current position if it is intact. Does not advance.
    pub(super) async fn whole_flush(&mut self) -> Result<Option<Flush>, JournalError> {
        let head = self.bytes(self.at, HEADER).await?;
        let Some(header) = FlushHeader::decode(&head) else { return Ok(None) };
        let len = header.total_len as usize;
        if self.at + len as u64 > self.file.bytes {
            return Ok(None);
        }
        let bytes = self.bytes(self.at, len).await?;
        Ok(Flush::decode(&bytes))
    }

    /// Refuses a file started by a newer version of the program. Checks only the start of the file:
    /// anywhere else, the bytes could be a client's record that imitates a header.
    pub(super) async fn refuse_newer(&mut self) -> Result<(), JournalError> {
        let head = self.bytes(0, HEADER).await?;
        match FlushHeader::newer_version(&head) {
            Some(found) => {
                let path = self.file.path.clone();
                Err(JournalError::Newer { path, found, known: VERSION })
            }
            None => Ok(()),
        }
    }

    /// Returns the next flush and advances past it, if it is intact and follows `last`.
    pub(super) async fn next(&mut self, last: &FlushHeader) -> Result<Option<Flush>, JournalError> {
        let Some(flush) = self.whole_flush().await? else { return Ok(None) };
        let follows = flush.header.journal == last.journal
            && flush.header.file == last.file
            && flush.header.base == last.link();
        if !follows {
            return Ok(None);
        }
        self.at += u64::from(flush.header.total_len);
        Ok(Some(flush))
    }

    /// Finds the next intact flush whose base is newer than `last`, which proves that the bytes in
    /// between are damaged (S2). Advances past the flush and returns it with its start offset.
    pub(super) async fn beyond(
        &mut self,
        last: &FlushHeader,
    ) -> Result<Option<(u64, Flush)>, JournalError> {
        if mutants::planted!("damage-is-torn") {
            return Ok(None);
        }
        let was_at = self.at;
        for ScannedHeader { start, header, .. } in self.headers_behind().await? {
            let later = header.journal == last.journal
                && header.file == last.file
                && header.base.number > last.number;
            if !later || start < was_at {
                continue;
            }
            self.at = start;
            if let Some(flush) = self.whole_flush().await?
                && flush.header == header
            {
                self.at = start + u64::from(header.total_len);
                return Ok(Some((start, flush)));
            }
        }
        self.at = was_at;
        Ok(None)
    }

    /// Returns the list of shards next to a header, if it is intact.
    pub(super) async fn ranges(
        &mut self,
        seen: &ScannedHeader,
    ) -> Result<Option<Vec<ShardRange>>, JournalError> {
        let bytes = self.bytes(seen.ranges_at, seen.header.range_count as usize * RANGE).await?;
        Ok(decode_ranges(&seen.header, &bytes))
    }

    /// Every header, opening or closing, from the current position to the end of the file.
    pub(super) async fn headers_behind(&mut self) -> Result<Vec<ScannedHeader>, JournalError> {
        let mut found = Vec::new();
        let mut at = self.at;
        while at < self.file.bytes {
            let block = self.bytes(at, BLOCK).await?;
            if let Some(header) = FlushHeader::decode(&block) {
                found.push(ScannedHeader { start: at, header, ranges_at: at + HEADER as u64 });
            }
            let end = at + BLOCK as u64;
            if block.len() == BLOCK
                && let Some(header) = FlushHeader::decode(&block[BLOCK - HEADER..])
                && let Some(start) = end.checked_sub(u64::from(header.total_len))
            {
                let list = HEADER as u64 + u64::from(header.range_count) * RANGE as u64;
                found.push(ScannedHeader { start, header, ranges_at: end - list });
            }
            at = end;
        }
        Ok(found)
    }

    /// Reads `len` bytes at `at`, or fewer at the end of the file.
    async fn bytes(&mut self, at: u64, len: usize) -> Result<Bytes, JournalError> {
        if let Some(bytes) = self.in_window(at, len) {
            return Ok(bytes);
        }
        let read = self.file.read.read_at(at, len.max(WINDOW)).await;
        self.window = read.map_err(|source| self.file.failed(source))?;
        self.window_at = at;
        let end = len.min(self.window.len());
        Ok(self.window.slice(..end))
    }

    fn in_window(&self, at: u64, len: usize) -> Option<Bytes> {
        let from = usize::try_from(at.checked_sub(self.window_at)?).ok()?;
        let to = from.checked_add(len)?;
        (to <= self.window.len()).then(|| self.window.slice(from..to))
    }
}

/// Makes the visible content of a file durable, provided that the disk honours syncs.
pub(super) async fn sync(file: &JournalFile) -> Result<(), JournalError> {
    file.write.sync().await.map_err(|source: io::Error| file.failed(source))
}

/// Whether the first flush of a later file continues the chain: it either follows `last` or
/// contains it (S2).
pub(super) fn continues(first: &FlushHeader, last: &FlushHeader) -> bool {
    let link: FlushLink = first.base;
    link == last.link() || link == last.base
}
