//! The one task that writes the journal (S1, S4): it drains the queue into one buffer, writes and
//! syncs it, and only then completes the callbacks. A flush is issued only after the one before it
//! is durable. It never decides what a log holds.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use tokio::time::{Instant, timeout};
use waymark_node_base::mutants;

use super::discard::Discard;
use super::error::is_full_disk;
use super::files::{FilePool, JournalFile, NewFile};
use super::flush_format::{Draft, Stamp};
use super::flush_limit::flush_limit;
use super::flush_replay::settle;
use super::frame::{FrameFact, JournalFrame};
use super::head::{self, Head};
use super::queue::{FlushBatch, Queued, Shared};
use super::recovery::Recovered;
use super::recycle::EntryRelocator;
use super::state::FrameLocation;
use super::wait_for_room::WaitForRoom;
use super::{JournalError, JournalOptions};
use crate::disk::{AlignedBuf, Disk, FlushError};
use crate::write_limit::WriteLimit;

/// Why the flusher woke.
#[derive(Debug, PartialEq, Eq)]
enum WakeReason {
    Work,
    Idle,
    Stop,
}

/// The flusher. `run` is spawned as its own task.
pub(super) struct Flusher {
    pub(super) shared: Arc<Shared>,
    pub(super) options: JournalOptions,
    disk: Arc<dyn Disk>,
    pool: FilePool,
    relocator: EntryRelocator,
    discard: Discard,
    buf: AlignedBuf,
    limit: WriteLimit,
    /// Frames taken from the queue.
    taken: u64,
    /// The current file, and the offset of the next flush in it.
    file: Option<(u64, JournalFile)>,
    at: u64,
    /// The stamp of the next flush. Its `file` is the highest file number used.
    stamp: Stamp,
    /// The number of the file that this run has recorded as the head (S22).
    head: Option<u64>,
    /// Votes and doubts that were new or carried in the last flush. The next flush repeats them
    /// (S3), so that they survive the loss of a single flush.
    repeated: Vec<JournalFrame>,
    /// Set by `run`. From then on a full disk causes retries, not an error.
    running: bool,
    /// The last flush had new frames, so an empty flush must close it if the journal goes idle
    /// (S2).
    unclosed: bool,
}

impl Flusher {
    /// Writes the flush that completes recovery: it contains and supersedes the last flush found
    /// (S2).
    pub(super) async fn start(
        disk: Arc<dyn Disk>,
        options: JournalOptions,
        recovered: Recovered,
    ) -> Result<Self, JournalError> {
        let Recovered { logs, chain, free, highest, repeat, .. } = recovered;
        let new_file =
            NewFile { bytes: options.settings.file_bytes.0, reserve_bytes: options.reserve_bytes };
        let mut pool = FilePool::new(Arc::clone(&disk), new_file, recovered.next_slot);
        for file in free {
            pool.put_back(file).await;
        }
        let doubtful = recovered.free_once_superseded;
        let stamp = Stamp {
            journal: recovered.journal.unwrap_or(options.new_journal_id),
            epoch: highest.epoch + 1,
            file: highest.file,
            number: highest.number + 1,
            oldest_live: recovered.oldest_live,
            base: recovered.base,
        };
        let limit = flush_limit(options.settings.flush_bytes.in_memory());
        let mut flusher = Self {
            shared: Arc::new(Shared::new(logs, chain)),
            relocator: EntryRelocator::default(),
            discard: Discard::default(),
            buf: AlignedBuf::with_capacity(limit.least() + limit.least() / 4),
            limit,
            options,
            disk,
            pool,
            taken: 0,
            file: None,
            at: 0,
            stamp,
            head: None,
            repeated: Vec::new(),
            running: false,
            unclosed: false,
        };
        flusher.shared.lock().keeps_head = recovered.has_head;
        let mut batch =
            FlushBatch { firsts: repeat.len(), frames: repeat, ..FlushBatch::default() };
        flusher.write(&mut batch).await?;
        for file in doubtful {
            flusher.pool.put_back(file).await;
        }
        Ok(flusher)
    }

    /// Runs until a flush fails or the journal is shut down.
    pub(super) async fn run(mut self) {
        self.running = true;
        let (why, unfinished) = loop {
            match self.wait().await {
                WakeReason::Stop if !self.unclosed => break (Ok(()), Vec::new()),
                WakeReason::Work => {
                    let next = self.stamp.file + 1;
                    if self.discard.begin(&self.shared, &mut self.pool, next).await {
                        (self.file, self.unclosed) = (None, true);
                        self.relocator.urgent_below = next;
                    }
                    self.relocator.load(&self.shared, self.limit.least()).await;
                }
                WakeReason::Idle | WakeReason::Stop => {}
            }
            let mut batch = self.gather();
            if let Err(error) = self.flush(&mut batch).await {
                tracing::error!(%error, "a journal flush has failed");
                break (Err(error.to_string()), batch.done);
            }
            self.discard.end(&mut self.pool, self.stamp.oldest_live).await;
        };
        let shared = Arc::clone(&self.shared);
        // Release the disk first: a caller that waits for the shutdown may reopen it.
        self.pool.close().await;
        shared.close(&why, unfinished);
    }

    async fn wait(&self) -> WakeReason {
        loop {
            let woken = self.shared.wake.notified();
            {
                let state = self.shared.lock();
                if !state.queue.is_empty()
                    || self.relocator.is_busy()
                    || self.discard.is_due(&state)
                {
                    return WakeReason::Work;
                }
                if state.stopping {
                    return WakeReason::Stop;
                }
            }
            if !self.unclosed {
                woken.await;
            } else if timeout(self.options.settings.closing_flush_after, woken).await.is_err() {
                return WakeReason::Idle;
            }
        }
    }

    /// Takes as many queued frames as fit one flush, then the carried frames. Both happen in one
    /// critical section, so a carried fact still holds after all frames that precede it.
    fn gather(&mut self) -> FlushBatch {
        let mut state = self.shared.lock();
        let mut batch = FlushBatch::default();
        while let Some(step) = state.queue.pop_front() {
            match step {
                Queued::Done(done) => batch.done.push(done),
                Queued::Frame(frame) => {
                    let len = frame.encoded_len();
                    if batch.fresh_bytes > 0 && batch.fresh_bytes + len > self.limit.now() {
                        state.queue.push_front(Queued::Frame(frame));
                        break;
                    }
                    batch.fresh_bytes += len;
                    batch.frames.push(frame);
                }
            }
        }
        batch.fresh = batch.frames.len();
        self.taken += batch.fresh as u64;
        self.relocator.confirm(self.taken);
        let room = self.limit.least().saturating_sub(batch.fresh_bytes);
        let carried = self.relocator.carry(&state, room);
        if carried.is_empty() {
            // The entries to carry may have been removed since the last flush. Without choosing
            // again, the relocator would stay busy forever.
            self.relocator.choose(&state, self.options.settings.file_bytes.0);
        }
        batch.frames.extend(carried);
        batch.firsts = batch.frames.len();
        let raises = self.relocator.raises_oldest(self.stamp.oldest_live);
        if batch.firsts > 0 || self.unclosed || raises {
            let still_holds = |frame: &JournalFrame| {
                let is_doubt = matches!(frame.fact, FrameFact::Doubt(_));
                let log = state.logs.replicas.get(&frame.key);
                log.is_some_and(|log| !is_doubt || log.doubt.is_some())
            };
            batch.frames.extend(self.repeated.drain(..).filter(still_holds));
        }
        batch
    }

    async fn flush(&mut self, batch: &mut FlushBatch) -> Result<(), JournalError> {
        let raises = self.relocator.raises_oldest(self.stamp.oldest_live);
        if !batch.frames.is_empty() || self.unclosed || raises {
            self.unclosed = batch.fresh > 0;
            self.write(batch).await?;
        }
        self.record_head().await?;
        for done in batch.done.drain(..) {
            done(Ok(()));
        }
        Ok(())
    }

    /// Records the current file as the head, once (S22). Its first flush is durable by now, so a
    /// crash never leaves a head that names an empty file.
    async fn record_head(&mut self) -> Result<(), JournalError> {
        let Some((file, JournalFile { slot, bytes, .. })) = self.file else { return Ok(()) };
        if self.head == Some(file) || !self.shared.lock().keeps_head {
            return Ok(());
        }
        let head = Head { journal: self.stamp.journal, file, bytes, slot };
        let mut waiting = WaitForRoom::default();
        let saved = loop {
            match head.save(self.disk.as_ref()).await {
                Err(FlushError::Write(error)) if is_full_disk(&error) && self.may_wait() => {
                    waiting.pause(&error).await;
                }
                saved => break saved,
            }
        };
        waiting.end(saved.is_ok());
        self.head = Some(file);
        saved
            .map_err(|error| JournalError::Io { path: head::PATH.to_owned(), source: error.into() })
    }

    /// Encodes, writes and syncs one flush, then records the locations of its frames.
    async fn write(&mut self, batch: &mut FlushBatch) -> Result<(), JournalError> {
        let draft = Draft::encode(&batch.frames, &mut self.buf);
        let file = self.room_for(draft.total_len()).await?;
        self.stamp.oldest_live =
            self.relocator.oldest_live(self.stamp.oldest_live, self.stamp.file);
        let header = draft.seal(self.stamp, &mut self.buf);
        if mutants::planted!("ack-before-fsync") {
            batch.done.drain(..).for_each(|done| done(Ok(())));
        }
        let cached = self.shared.lock().cached_ranges(&batch.frames, &draft.starts);
        let began = Instant::now();
        let written = self.put_down_when_possible(&file, &cached).await;
        if !mutants::planted!("failed-write-is-done") {
            written.map_err(|source| file.failed(source))?;
        }
        self.shared.stats.flushed(header.total_len, began.elapsed());
        self.limit.wrote(header.total_len.into(), began.elapsed());
        let at = u32::try_from(self.at).expect("files are below 4 GiB");
        self.at += u64::from(header.total_len);
        self.record_flush(batch, &draft, FrameLocation { file: self.stamp.file, at }).await;
        self.pool.filled(self.at);
        self.stamp.base = header.link();
        self.stamp.number += 1;
        // Shrink the buffer after an unusually large entry.
        if self.buf.capacity() > 4 * self.options.settings.flush_bytes.in_memory() {
            self.buf = AlignedBuf::with_capacity(self.limit.least());
        }
        Ok(())
    }

    /// Writes and syncs the encoded flush. Some file systems need new space to overwrite a prepared
    /// file, so on a full disk the write is retried at the same position until there is room (S19).
    /// This is safe because a refused write leaves nothing in doubt.
    async fn put_down_when_possible(
        &mut self,
        file: &JournalFile,
        cached: &[Range<usize>],
    ) -> io::Result<()> {
        let mut waiting = WaitForRoom::default();
        loop {
            match self.write_and_sync(file, cached).await {
                Err(FlushError::Write(error)) if is_full_disk(&error) && self.may_wait() => {
                    waiting.pause(&error).await;
                }
                written => {
                    waiting.end(written.is_ok());
                    return written.map_err(io::Error::from);
                }
            }
        }
    }

    async fn write_and_sync(
        &mut self,
        file: &JournalFile,
        cached: &[Range<usize>],
    ) -> Result<(), FlushError> {
        let buf = std::mem::take(&mut self.buf);
        let (written, buf) = if mutants::planted!("failed-sync-is-done") {
            let (written, buf) = file.write.write_blocks(self.at, buf).await;
            let _ = file.write.sync().await;
            (written.map_err(FlushError::Write), buf)
        } else {
            file.write.write_blocks_and_sync(self.at, buf, cached).await
        };
        self.buf = buf;
        written
    }

    /// The file that has room for the next flush: the current one, or a fresh one.
    async fn room_for(&mut self, len: u64) -> Result<JournalFile, JournalError> {
        if let Some((_, file)) = &self.file
            && self.at + len <= file.bytes
        {
            return Ok(file.clone());
        }
        let file = self.fresh_file().await?;
        if len > file.bytes {
            let what = format!("a flush of {len} bytes does not fit a journal file");
            return Err(JournalError::Failed(what));
        }
        self.stamp.file += 1;
        self.at = 0;
        self.file = Some((self.stamp.file, file.clone()));
        self.shared.lock().files.insert(self.stamp.file, file.clone());
        self.pool.prepare();
        Ok(file)
    }

    /// Whether to wait for disk space. False during startup and shutdown, when nothing could cancel
    /// the wait.
    fn may_wait(&self) -> bool {
        self.running
            && !self.shared.lock().stopping
            && !mutants::planted!("full-disk-ends-the-journal")
    }

    /// Takes a file from the pool, retrying while the disk is full (S19). No byte of the flush has
    /// been written yet, so nothing is in doubt.
    async fn fresh_file(&mut self) -> Result<JournalFile, JournalError> {
        let mut waiting = WaitForRoom::default();
        loop {
            match self.pool.take().await {
                Err(error) if error.is_full_disk() && self.may_wait() => {
                    waiting.pause(&error).await;
                }
                taken => {
                    waiting.end(taken.is_ok());
                    return taken;
                }
            }
        }
    }

    /// Updates locations and the cache after a sync, and releases files that are no longer needed.
    async fn record_flush(
        &mut self,
        batch: &mut FlushBatch,
        draft: &Draft,
        flush_at: FrameLocation,
    ) {
        let released = {
            let mut state = self.shared.lock();
            settle(&mut state.logs, &batch.frames, batch.firsts, &draft.starts, flush_at);
            state.durable_to = (flush_at.file, self.at);
            state.logs.evict();
            state.queued_bytes = state.queued_bytes.saturating_sub(batch.fresh_bytes);
            let kept = state.files.split_off(&self.stamp.oldest_live);
            let released = std::mem::replace(&mut state.files, kept);
            self.relocator.earn(batch.fresh_bytes as u64, self.options.settings.file_bytes.0);
            self.relocator.choose(&state, self.options.settings.file_bytes.0);
            released
        };
        for JournalFrame { key, fact, .. } in &batch.frames[..batch.firsts] {
            if let FrameFact::Vote(_) | FrameFact::Doubt(_) = fact {
                self.repeated.push(JournalFrame { key: *key, carried: true, fact: fact.clone() });
            }
        }
        for file in released.into_values() {
            self.pool.put_back(file).await;
        }
    }
}
