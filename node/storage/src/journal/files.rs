//! The journal's files as names and handles: opening, preparing and counting them, and the pool of
//! spare files that keeps a roll from stalling. It never reads or writes a flush.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use futures::FutureExt as _;
use tokio::sync::Notify;
use tokio_util::task::AbortOnDropHandle;
use waymark_node_base::coverage_marks::mark;
use waymark_node_base::mutants;

use super::shrinker::Shrinker;
use super::{DIR, JournalError};
use crate::disk::{AlignedBuf, Allocation, BLOCK, Disk, DiskFile, OpenMode};

/// Maximum number of spare files. Checkpoints free many files at a time; the excess is removed, so
/// that the journal shrinks again after a burst.
const MOST_SPARES: usize = 16;
/// Number of spares reserved for a disk that is too full for a new file: only a checkpoint frees
/// space there, and a checkpoint needs the journal (S19).
const HELD_BACK: usize = 2;
/// Bytes written at a time while a file is prepared.
const PREPARE_CHUNK: usize = 256 * 1024;
/// A file is prepared this much faster than the one before it fills, so that it is ready in time.
const AHEAD: u64 = 2;

/// Paces the zeroing of a new file by the fill level of the current one, so that the zeros do not
/// delay flushes. Zeroing 64 MiB at the disk's full speed stalls them for a tenth of a second.
#[derive(Debug, Default)]
struct ZeroingPace {
    /// Used bytes of the current file, or `u64::MAX` once the flusher waits for the new file. Never
    /// decreases.
    filled: AtomicU64,
    /// Notified when `filled` increases. The only waiter is the task that prepares the file.
    rose: Notify,
}

impl ZeroingPace {
    fn reach(&self, filled: u64) {
        self.filled.fetch_max(filled, Ordering::Relaxed);
        self.rose.notify_one();
    }

    /// Waits until zeroing may advance to `bytes`.
    async fn allows(&self, bytes: u64) {
        while bytes > self.filled.load(Ordering::Relaxed).saturating_mul(AHEAD) {
            self.rose.notified().await;
        }
    }
}

/// One file of the journal, whatever it holds at the moment. A clone shares the handles.
#[derive(Debug, Clone)]
pub(super) struct JournalFile {
    /// `journal/<slot>.wal`; the slot says nothing about the content.
    pub(super) path: String,
    pub(super) slot: u32,
    /// The file's length.
    pub(super) bytes: u64,
    /// Handle used only by the flusher.
    pub(super) write: Arc<dyn DiskFile>,
    /// Handle for readers and recovery.
    pub(super) read: Arc<dyn DiskFile>,
}

impl JournalFile {
    /// Opens an existing file.
    pub(super) async fn open(disk: &dyn Disk, slot: u32) -> Result<Self, JournalError> {
        let path = path_of(slot);
        let opened = async {
            let write = disk.open(&path, OpenMode::Direct).await?;
            let read = disk.open(&path, OpenMode::Read).await?;
            let bytes = read.len().await?;
            Ok((write, read, bytes))
        };
        match opened.await {
            Ok((write, read, bytes)) => Ok(Self { path, slot, bytes, write, read }),
            Err(source) => Err(JournalError::Io { path, source }),
        }
    }

    /// Creates a file and reserves its space. If the disk is nearly full or the file system cannot
    /// reserve, fills the file with zeros, so that a flush is never the first write to hit a full
    /// disk (S4). Written blocks sync faster than reserved ones, but writing them twice costs more.
    async fn create(
        disk: Arc<dyn Disk>,
        slot: u32,
        NewFile { bytes, reserve_bytes }: NewFile,
        pace: Arc<ZeroingPace>,
    ) -> Result<Self, JournalError> {
        let path = path_of(slot);
        let made = async {
            let file = disk.open(&path, OpenMode::Direct).await?;
            let is_reserved = file.allocate(bytes).await? == Allocation::Reserved;
            // Even the first write to reserved space may need room for the file system's own tree.
            let is_safe = is_reserved && disk.space().await?.free >= reserve_bytes;
            if !is_safe {
                fill(file.as_ref(), bytes, &pace).await?;
            }
            file.sync().await?;
            disk.sync_dir(DIR).await
        };
        if let Err(source) = made.await {
            // The partial file holds no data, and a full disk needs the space.
            let _ = disk.remove(&path).await;
            return Err(JournalError::Io { path, source });
        }
        Self::open(disk.as_ref(), slot).await
    }

    pub(super) fn failed(&self, source: io::Error) -> JournalError {
        JournalError::Io { path: self.path.clone(), source }
    }

    pub(super) fn damaged(&self, offset: u64, what: impl Into<String>) -> JournalError {
        JournalError::Damaged { path: self.path.clone(), offset, what: what.into() }
    }
}

/// Fills a file with zeros, paced by the fill level of the current file.
async fn fill(file: &dyn DiskFile, bytes: u64, pace: &ZeroingPace) -> io::Result<()> {
    let mut zeros = AlignedBuf::with_capacity(PREPARE_CHUNK);
    let mut at = 0;
    while at < bytes {
        pace.allows(at).await;
        let chunk = (bytes - at).min(PREPARE_CHUNK as u64);
        zeros.clear();
        zeros.extend_zeros(usize::try_from(chunk).expect("at most one chunk"));
        let (written, buffer) = file.write_blocks(at, zeros).await;
        written?;
        zeros = buffer;
        at += chunk;
    }
    Ok(())
}

/// Options for new files.
#[derive(Debug, Clone, Copy)]
pub(super) struct NewFile {
    pub(super) bytes: u64,
    /// With less free space than this, a new file is filled with zeros.
    pub(super) reserve_bytes: u64,
}

pub(super) fn path_of(slot: u32) -> String {
    format!("{DIR}/{slot:08}.wal")
}

/// Slots of the files in the folder.
pub(super) async fn slots(disk: &dyn Disk) -> io::Result<Vec<u32>> {
    let names = disk.list(DIR).await?;
    Ok(names.iter().filter_map(|name| name.strip_suffix(".wal")?.parse().ok()).collect())
}

/// The pool of files without live data. Only the flusher's task uses it.
#[derive(Debug)]
pub(super) struct FilePool {
    disk: Arc<dyn Disk>,
    new_file: NewFile,
    next_slot: u32,
    /// Files of lower slots are never used again.
    retired_below: u32,
    /// Files that were written before.
    spares: VecDeque<JournalFile>,
    /// The next file.
    preparing: Option<Preparing>,
    /// A file being prepared as a reserve for a full disk.
    stocking: Option<Preparing>,
    /// Started when the first file is removed.
    shrinker: Option<Shrinker>,
}

/// A file that is being created in the background.
#[derive(Debug)]
struct Preparing {
    slot: u32,
    pace: Arc<ZeroingPace>,
    task: AbortOnDropHandle<Result<JournalFile, JournalError>>,
}

impl FilePool {
    pub(super) fn new(disk: Arc<dyn Disk>, new_file: NewFile, next_slot: u32) -> Self {
        debug_assert_eq!(
            new_file.bytes % BLOCK as u64,
            0,
            "options are checked when the journal opens"
        );
        Self {
            disk,
            new_file,
            next_slot,
            retired_below: 0,
            spares: VecDeque::new(),
            preparing: None,
            stocking: None,
            shrinker: None,
        }
    }

    /// Returns a file to write from its start: a spare, the file being prepared, or a new file. On
    /// a full disk, falls back to a reserved spare.
    pub(super) async fn take(&mut self) -> Result<JournalFile, JournalError> {
        if self.has_spare()
            && let Some(spare) = self.spares.pop_front()
        {
            return Ok(spare);
        }
        self.prepare();
        let made = match self.preparing.take() {
            Some(Preparing { pace, task, .. }) => {
                pace.reach(u64::MAX);
                task.await.unwrap_or_else(|stopped| {
                    let path = DIR.to_owned();
                    Err(JournalError::Io { path, source: io::Error::other(stopped) })
                })
            }
            None => Err(JournalError::Failed("no file is being prepared".to_owned())),
        };
        self.take_stocked();
        match made {
            Err(error) if error.is_full_disk() => self.spares.pop_front().ok_or(error),
            made => made,
        }
    }

    fn has_spare(&self) -> bool {
        self.spares.len() > HELD_BACK
    }

    /// Starts preparing a file in the background when there is no spare left.
    pub(super) fn prepare(&mut self) {
        if self.has_spare() || self.preparing.is_some() {
            return;
        }
        self.preparing = Some(self.make(self.new_file));
    }

    fn make(&mut self, new_file: NewFile) -> Preparing {
        let slot = self.next_slot;
        self.next_slot += 1;
        let pace = Arc::<ZeroingPace>::default();
        let made = JournalFile::create(Arc::clone(&self.disk), slot, new_file, Arc::clone(&pace));
        Preparing { slot, pace, task: AbortOnDropHandle::new(tokio::spawn(made)) }
    }

    /// Creates a reserve file if too few files return to the pool because segments keep them. The
    /// file is filled with zeros: on a full disk, preallocated space may not be enough.
    fn stock(&mut self) {
        self.take_stocked();
        if self.spares.len() < HELD_BACK && self.stocking.is_none() {
            self.stocking = Some(self.make(NewFile { reserve_bytes: u64::MAX, ..self.new_file }));
        }
    }

    fn take_stocked(&mut self) {
        let done = self.stocking.take_if(|stocking| stocking.task.is_finished());
        if let Some(Ok(Ok(file))) = done.and_then(|done| done.task.now_or_never()) {
            self.spares.push_back(file);
        }
    }

    /// Reports that `bytes` of the current file are used.
    pub(super) fn filled(&self, bytes: u64) {
        for preparing in self.preparing.iter().chain(&self.stocking) {
            preparing.pace.reach(bytes);
        }
    }

    /// Returns a file to the pool, or removes it if the pool is full. Always removes a file whose
    /// size predates a configuration change. Unlinks a file that has another hard link, because
    /// segments refer to its content (S8).
    pub(super) async fn put_back(&mut self, file: JournalFile) {
        let is_unshared = file.read.names().await.is_ok_and(|names| names == 1);
        if !is_unshared {
            mark!("journal-file-left-to-segments");
            self.stock();
        }
        let fits = file.bytes == self.new_file.bytes && self.spares.len() < MOST_SPARES;
        if is_unshared && fits && file.slot >= self.retired_below {
            self.spares.push_back(file);
        } else if let Err(error) = self.disk.remove(&file.path).await {
            // The journal does not need the file or reuse its name before the next start, which
            // retries the removal.
            tracing::warn!(path = file.path, %error, "a spare journal file could not be removed");
        } else if is_unshared {
            let start = || Shrinker::start(Arc::clone(&self.disk));
            self.shrinker.get_or_insert_with(start).add(file.write);
        }
    }

    /// Stops using the files that exist now. Those of the chain are removed when they return.
    pub(super) async fn retire_all(&mut self) {
        if mutants::planted!("spare-keeps-erased") {
            return;
        }
        self.cancel_preparation().await;
        self.spares.clear();
        self.retired_below = self.next_slot;
    }

    /// Removes the retired files durably. The chain must have none of them.
    pub(super) async fn remove_retired(&mut self) -> Result<(), JournalError> {
        // Its handles would keep erased records readable.
        self.stop_shrinker().await;
        let removed = async {
            for slot in slots(self.disk.as_ref()).await? {
                if slot < self.retired_below {
                    self.disk.remove(&path_of(slot)).await?;
                }
            }
            self.disk.sync_dir(DIR).await
        };
        removed.await.map_err(|source| JournalError::Io { path: DIR.to_owned(), source })
    }

    /// Cancels file preparation and releases the disk.
    pub(super) async fn close(mut self) {
        self.cancel_preparation().await;
        self.stop_shrinker().await;
    }

    async fn stop_shrinker(&mut self) {
        if let Some(shrinker) = self.shrinker.take() {
            shrinker.close().await;
        }
    }

    async fn cancel_preparation(&mut self) {
        for Preparing { slot, task, .. } in
            self.preparing.take().into_iter().chain(self.stocking.take())
        {
            task.abort();
            if task.await.is_err() {
                // Partly prepared. If a kill leaves such a file behind, it is used as it is, which
                // only slows the syncs of its first use.
                let _ = self.disk.remove(&path_of(slot)).await;
            }
        }
    }
}
