//! One open file of the real disk. Maps the `DiskFile` trait to system calls; never interprets the
//! content.
//!
//! Each call that may block is one task on the runtime's blocking pool; journal flushes have a
//! dedicated thread. Reads that hit the page cache are served inline.

use std::fs::{File, OpenOptions};
use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use rustix::buffer::spare_capacity;
use rustix::io::Errno;
use waymark_node_base::compute::on_blocking_pool;

use super::flush_parts::{FlushPart, parts_of};
use super::flush_thread::FlushThread;
use super::read_buffers::ReadBuffers;
use super::system::{FileSystem, System};
use super::zero_ahead::{AHEAD, ZeroAhead};
use crate::disk::{AlignedBuf, Allocation, DiskFile, FlushError, OpenMode};

/// Longer reads are never tried inline: the copy would delay the thread's other tasks. This admits
/// Kafka's largest default batch, whose checksum is cheaper on the core that has just copied it.
const INLINE_READ: usize = (1024 + 64) * 1024;
/// Other tasks get their turn before a longer inline read, or a scan would occupy the thread.
const BRIEF_READ: usize = 256 * 1024;
/// Journal flushes of at least this size may use the page cache. Including the sync, they take at
/// most two thirds of the time of direct writes (three concurrent writers of 1 MiB: 760 to 930 MB/s
/// against 370 to 390), but more processor time. For smaller flushes, direct writes are just as
/// fast.
const CACHED_FLUSH: usize = 64 * 1024;
/// Buffers of one vectored write; the system's limit is 1024.
const MOST_SLICES: usize = 512;

/// Runs `call` on the blocking pool. Journal flushes use [`FlushThread`] instead.
#[allow(clippy::disallowed_methods, reason = "the real disk is where blocking calls belong")]
pub(super) async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    match on_blocking_pool(call).await {
        Ok(result) => result,
        Err(stopped) => Err(io::Error::other(stopped)),
    }
}

/// What all files of a data directory share.
#[derive(Debug, Clone)]
pub(super) struct Volume {
    pub(super) system: &'static dyn System,
    pub(super) file_system: FileSystem,
    pub(super) flushes: FlushThread,
    read_buffers: ReadBuffers,
}

impl Volume {
    /// Describes the volume that holds `file`, and starts its thread for flushes.
    pub(super) fn of(file: &File, system: &'static dyn System) -> io::Result<Self> {
        let (file_system, flushes) = (system.file_system(file), FlushThread::start()?);
        Ok(Self { system, file_system, flushes, read_buffers: ReadBuffers::default() })
    }
}

pub(super) fn open_options(mode: OpenMode) -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true);
    if mode != OpenMode::Read {
        options.write(true).create(mode != OpenMode::Existing).truncate(false);
    }
    options
}

pub(super) fn open_file(path: &Path, mode: OpenMode, volume: Volume) -> io::Result<RealFile> {
    let mut options = open_options(mode);
    if let Some(flag) = volume.system.direct_flag().filter(|_| mode == OpenMode::Direct) {
        match options.custom_flags(flag).open(path) {
            // The file system (tmpfs, for example) has no direct I/O: use the page cache.
            Err(error) if error.raw_os_error() == Some(Errno::INVAL.raw_os_error()) => {
                options.custom_flags(0);
            }
            opened => return Ok(RealFile::new(opened?, Some(path.to_owned()), volume)),
        }
    }
    Ok(RealFile::new(options.open(path)?, None, volume))
}

/// Opens a file for reading on the caller's thread, if the kernel has its name cached. A fetch
/// opens every segment that this process has not written, and a hand-off to the blocking pool would
/// cost more than the call. After any failure, [`open_file`] finds the cause.
pub(super) fn open_inline(path: &Path, volume: &Volume) -> Option<RealFile> {
    let file = volume.file_system.opens_cached.then(|| volume.system.open_cached(path))??;
    Some(RealFile::new(file, None, volume.clone()))
}

/// One open file.
#[derive(Debug, Clone)]
pub(super) struct RealFile {
    file: Arc<File>,
    direct: Option<Arc<DirectFile>>,
    volume: Volume,
}

/// The state of a file that was opened for direct I/O.
#[derive(Debug)]
struct DirectFile {
    path: PathBuf,
    /// Opened by the first buffered write and never changed afterwards.
    buffered: OnceLock<File>,
    /// Set if a write shows that direct I/O does not work after all.
    refused: AtomicBool,
    zero_ahead: Mutex<ZeroAhead>,
}

impl RealFile {
    fn new(file: File, direct: Option<PathBuf>, volume: Volume) -> Self {
        let direct = direct.map(|path| {
            let (buffered, refused) = (OnceLock::new(), AtomicBool::new(false));
            let unwritten = volume
                .system
                .unwritten_end(&file)
                .filter(|_| volume.file_system.overwrites_in_place);
            let zero_ahead = Mutex::new(ZeroAhead::new(unwritten.unwrap_or_default()));
            Arc::new(DirectFile { path, buffered, refused, zero_ahead })
        });
        Self { file: Arc::new(file), direct, volume }
    }

    /// Writes with direct I/O if it is `wanted` and supported, otherwise through the page cache.
    fn write_aligned(&self, offset: u64, data: &[u8], wanted: bool) -> io::Result<()> {
        let Some(direct) = &self.direct else { return self.file.write_all_at(data, offset) };
        if wanted && !direct.refused.load(Ordering::Relaxed) {
            match self.file.write_all_at(data, offset) {
                Err(error) if error.raw_os_error() == Some(Errno::INVAL.raw_os_error()) => {
                    direct.refused.store(true, Ordering::Relaxed);
                }
                result => return result,
            }
        }
        let buffered = match direct.buffered.get() {
            Some(buffered) => buffered,
            None => {
                let opened = OpenOptions::new().read(true).write(true).open(&direct.path)?;
                direct.buffered.get_or_init(|| opened)
            }
        };
        buffered.write_all_at(data, offset)
    }

    fn note_written(&self, end: u64) {
        if let Some(direct) = &self.direct {
            direct.zero_ahead.lock().wrote(end);
        }
    }

    /// Writes and syncs a journal flush, and leaves only its `cached` ranges in the page cache.
    fn flush(&self, offset: u64, data: &[u8], cached: &[Range<usize>]) -> Result<(), FlushError> {
        let may_cache = self.volume.file_system.reserves_room && data.len() >= CACHED_FLUSH;
        let parts = if may_cache { parts_of(data.len(), cached) } else { Vec::new() };
        self.write_flush(offset, data, &parts).map_err(FlushError::Write)?;
        self.file.sync_data().map_err(FlushError::Sync)?;
        for FlushPart { bytes, .. } in parts.iter().filter(|part| !part.is_cached) {
            let in_file = offset + bytes.start as u64..offset + bytes.end as u64;
            self.volume.system.evict(&self.file, &in_file);
        }
        Ok(())
    }

    /// Writes a flush in its `parts`, or directly if it has none, and zeros after it if they speed
    /// up the next ones.
    fn write_flush(&self, offset: u64, data: &[u8], parts: &[FlushPart]) -> io::Result<()> {
        let flush = offset..offset + data.len() as u64;
        let zeros = self.direct.as_ref().and_then(|direct| direct.zero_ahead.lock().flushed(flush));
        if parts.is_empty() {
            self.write_aligned(offset, data, true)?;
        }
        for FlushPart { bytes, .. } in parts {
            self.write_aligned(offset + bytes.start as u64, &data[bytes.clone()], false)?;
        }
        let Some(zeros) = zeros else { return Ok(()) };
        let mut buffer = AlignedBuf::with_capacity(AHEAD);
        buffer.extend_zeros(usize::try_from(zeros.end - zeros.start).unwrap_or(AHEAD));
        self.write_aligned(zeros.start, buffer.as_slice(), true)
    }

    /// Reads without blocking. Returns `None` if the read would block.
    async fn read_inline(&self, offset: u64, len: usize) -> Option<Bytes> {
        if len > INLINE_READ || self.direct.is_some() {
            return None;
        }
        if len > BRIEF_READ {
            tokio::task::yield_now().await;
        }
        let Volume { system, read_buffers, .. } = &self.volume;
        read_buffers.read(len, |buffer| system.read_cached(&self.file, offset, buffer))
    }

    async fn blocking<T: Send + 'static>(
        &self,
        call: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let file = self.clone();
        blocking(move || call(&file)).await
    }
}

#[async_trait]
impl DiskFile for RealFile {
    async fn len(&self) -> io::Result<u64> {
        self.blocking(|this| Ok(this.file.metadata()?.len())).await
    }

    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        if let Some(bytes) = self.read_inline(offset, len).await {
            return Ok(bytes);
        }
        self.blocking(move |this| {
            let mut buffer = Vec::with_capacity(len);
            while buffer.len() < len {
                let next = offset + buffer.len() as u64;
                match rustix::io::pread(&*this.file, spare_capacity(&mut buffer), next) {
                    Ok(0) => break,
                    Ok(_) | Err(Errno::INTR) => {}
                    Err(error) => return Err(error.into()),
                }
            }
            buffer.truncate(len);
            Ok(buffer.into())
        })
        .await
    }

    async fn write_at(&self, offset: u64, data: Vec<Bytes>) -> io::Result<()> {
        self.note_written(offset + data.iter().map(|part| part.len() as u64).sum::<u64>());
        self.blocking(move |this| write_vectored(&this.file, offset, &data)).await
    }

    async fn write_blocks(&self, offset: u64, data: AlignedBuf) -> (io::Result<()>, AlignedBuf) {
        self.note_written(offset + data.len() as u64);
        let file = self.clone();
        let call = move || {
            let result = file.write_aligned(offset, data.as_slice(), true);
            Ok((result, data))
        };
        match blocking(call).await {
            Ok(done) => done,
            Err(error) => (Err(error), AlignedBuf::default()),
        }
    }

    async fn write_blocks_and_sync(
        &self,
        offset: u64,
        data: AlignedBuf,
        cached: &[Range<usize>],
    ) -> (Result<(), FlushError>, AlignedBuf) {
        let (file, cached) = (self.clone(), cached.to_vec());
        self.volume.flushes.run(data, move |data| file.flush(offset, data, &cached)).await
    }

    async fn set_len(&self, len: u64) -> io::Result<()> {
        self.blocking(move |this| this.file.set_len(len)).await
    }

    async fn grow_to(&self, len: u64) -> io::Result<()> {
        let file = Arc::clone(&self.file);
        blocking(move || if file.metadata()?.len() < len { file.set_len(len) } else { Ok(()) })
            .await
    }

    async fn allocate(&self, len: u64) -> io::Result<Allocation> {
        self.blocking(move |this| this.volume.system.allocate(&this.file, len)).await
    }

    async fn names(&self) -> io::Result<u64> {
        self.blocking(|this| Ok(this.file.metadata()?.nlink())).await
    }

    async fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        self.blocking(move |this| this.volume.system.punch(&this.file, offset, len)).await
    }

    async fn sync(&self) -> io::Result<()> {
        self.blocking(|this| this.file.sync_data()).await
    }

    async fn evict_before(&self, end: u64) {
        // The page that the next write continues stays, or that write would have to read it.
        let pages = 0..end.saturating_sub(1);
        let advise = move |this: &Self| {
            this.volume.system.evict(&this.file, &pages);
            Ok(())
        };
        let _only_advice = self.blocking(advise).await;
    }
}

/// Writes all buffers one after the other.
pub(super) fn write_vectored(file: &File, mut offset: u64, data: &[Bytes]) -> io::Result<()> {
    let mut next = 0;
    let mut done_of_next = 0;
    while next < data.len() {
        let tail = &data[next..data.len().min(next + MOST_SLICES)];
        let slices: Vec<_> = tail
            .iter()
            .enumerate()
            .map(|(at, bytes)| IoSlice::new(if at == 0 { &bytes[done_of_next..] } else { bytes }))
            .collect();
        let wanted: usize = slices.iter().map(|slice| slice.len()).sum();
        let mut written = match rustix::io::pwritev(file, &slices, offset) {
            Ok(0) if wanted > 0 => return Err(io::ErrorKind::WriteZero.into()),
            Ok(written) => written,
            Err(Errno::INTR) => continue,
            Err(error) => return Err(error.into()),
        };
        offset += written as u64;
        written += done_of_next;
        while next < data.len() && written >= data[next].len() {
            written -= data[next].len();
            next += 1;
        }
        done_of_next = written;
    }
    Ok(())
}
