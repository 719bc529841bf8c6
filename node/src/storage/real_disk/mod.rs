//! The real disk: Linux files under one folder, locked so that two processes never share it. Maps
//! the `Disk` trait to system calls; never interprets the files.
//!
//! Each call that may block is one task on the runtime's blocking pool; journal flushes have a
//! dedicated thread. Reads that hit the page cache are served inline.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, IoSlice, IoSliceMut};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use rustix::buffer::spare_capacity;
use rustix::fs::{FallocateFlags, OFlags};
use rustix::io::{Errno, ReadWriteFlags};

use super::disk::{AlignedBuf, Allocation, Disk, DiskFile, FlushError, OpenMode, Space};

mod file_system;
mod flush_thread;

use file_system::{cached_flush, syncfs_tells};
use flush_thread::FlushThread;

/// Held while the process lives.
const LOCK_FILE: &str = "LOCK";
/// Longer reads are never tried inline: the copy would delay the thread's other tasks.
const INLINE_READ: usize = 256 * 1024;
/// Buffers of one vectored write; the system's limit is 1024.
const MOST_SLICES: usize = 512;

/// Files of one data directory.
#[derive(Debug, Clone)]
pub struct RealDisk {
    root: Arc<PathBuf>,
    /// The lock is released when the last handle is dropped.
    lock: Arc<File>,
    flushes: FlushThread,
    /// Minimum size of a journal flush that uses the page cache.
    cached_flush: usize,
    tells_of_every_failure: bool,
}

impl RealDisk {
    /// Locks a data directory, creating it if it is missing.
    ///
    /// # Errors
    /// If another process holds the lock, or the directory cannot be created.
    pub fn open(root: impl Into<PathBuf>) -> io::Result<Self> {
        let root = root.into();
        std::fs::create_dir_all(&root)?;
        let lock = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(root.join(LOCK_FILE))?;
        match lock.try_lock() {
            Ok(()) => {
                let (root, lock) = (Arc::new(root), Arc::new(lock));
                let tells_of_every_failure = syncfs_tells(&lock);
                let (flushes, cached_flush) = (FlushThread::start()?, cached_flush(&lock));
                Ok(Self { root, lock, flushes, cached_flush, tells_of_every_failure })
            }
            Err(TryLockError::WouldBlock) => Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                format!(
                    "another process uses this data directory: it has locked {0} (`fuser -v {0}` names it). Stop it, or give \
                     this node a directory of its own",
                    root.join(LOCK_FILE).display()
                ),
            )),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    async fn at<T: Send + 'static>(
        &self,
        path: &str,
        call: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let path = self.root.join(path);
        blocking(move || call(&path)).await
    }
}

/// Runs `call` on the blocking pool. Journal flushes use [`FlushThread`] instead.
#[allow(clippy::disallowed_methods, reason = "the real disk is where blocking calls belong")]
async fn blocking<T: Send + 'static>(
    call: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    match tokio::task::spawn_blocking(call).await {
        Ok(result) => result,
        Err(stopped) => Err(io::Error::other(stopped)),
    }
}

fn open_file(
    path: &Path,
    mode: OpenMode,
    flushes: FlushThread,
    cached_flush: usize,
) -> io::Result<RealFile> {
    let mut options = OpenOptions::new();
    options.read(true);
    if mode != OpenMode::Read {
        options.write(true).create(mode != OpenMode::Existing).truncate(false);
    }
    if mode == OpenMode::Direct {
        options.custom_flags(OFlags::DIRECT.bits().cast_signed());
        match options.open(path) {
            // The file system (tmpfs, for example) has no direct I/O: use the page cache.
            Err(error) if error.raw_os_error() == Some(Errno::INVAL.raw_os_error()) => {
                options.custom_flags(0);
            }
            opened => {
                let direct = Some(path.to_owned());
                return Ok(RealFile::new(opened?, direct, flushes, cached_flush));
            }
        }
    }
    Ok(RealFile::new(options.open(path)?, None, flushes, cached_flush))
}

#[async_trait]
impl Disk for RealDisk {
    async fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        let (flushes, cached_flush) = (self.flushes.clone(), self.cached_flush);
        let open = move |path: &Path| open_file(path, mode, flushes, cached_flush);
        let file = self.at(path, open).await?;
        Ok(Arc::new(file))
    }

    async fn list(&self, dir: &str) -> io::Result<Vec<String>> {
        let list = |dir: &Path| {
            let entries = match std::fs::read_dir(dir) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
                entries => entries?,
            };
            let mut names = Vec::new();
            for entry in entries {
                names.push(entry?.file_name().to_string_lossy().into_owned());
            }
            names.sort_unstable();
            Ok(names)
        };
        self.at(dir, list).await
    }

    async fn create_dir(&self, dir: &str) -> io::Result<()> {
        self.at(dir, |dir| std::fs::create_dir_all(dir)).await
    }

    async fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        let to = self.root.join(to);
        self.at(from, move |from| std::fs::rename(from, to)).await
    }

    async fn link(&self, path: &str, second: &str) -> io::Result<()> {
        let second = self.root.join(second);
        self.at(path, move |path| std::fs::hard_link(path, second)).await
    }

    async fn remove(&self, path: &str) -> io::Result<()> {
        self.at(path, |path| std::fs::remove_file(path)).await
    }

    async fn remove_dir(&self, dir: &str) -> io::Result<()> {
        let remove = |dir: &Path| match std::fs::remove_dir_all(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        };
        self.at(dir, remove).await
    }

    async fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.at(dir, |dir| File::open(dir)?.sync_all()).await
    }

    async fn sync_all(&self) -> io::Result<()> {
        let lock = Arc::clone(&self.lock);
        blocking(move || Ok(rustix::fs::syncfs(&*lock)?)).await
    }

    fn tells_of_every_failure(&self) -> bool {
        self.tells_of_every_failure
    }

    async fn space(&self) -> io::Result<Space> {
        let root = Arc::clone(&self.root);
        blocking(move || {
            // XFS and ext4 report a project quota only when queried for a folder.
            let stat = rustix::fs::statvfs(&*root)?;
            let (total, free) = (stat.f_blocks * stat.f_frsize, stat.f_bavail * stat.f_frsize);
            Ok(Space { total, free })
        })
        .await
    }
}

/// One open file.
#[derive(Debug, Clone)]
struct RealFile {
    file: Arc<File>,
    direct: Option<Arc<DirectPath>>,
    flushes: FlushThread,
    cached_flush: usize,
}

/// The buffered fallback of a direct file, for when the first write shows that direct I/O does not
/// work after all.
#[derive(Debug)]
struct DirectPath {
    path: PathBuf,
    /// Opened by the first buffered write and never changed afterwards.
    buffered: OnceLock<File>,
    refused: AtomicBool,
}

impl RealFile {
    fn new(file: File, direct: Option<PathBuf>, flushes: FlushThread, cached_flush: usize) -> Self {
        let direct = direct.map(|path| {
            let (buffered, refused) = (OnceLock::new(), AtomicBool::new(false));
            Arc::new(DirectPath { path, buffered, refused })
        });
        Self { file: Arc::new(file), direct, flushes, cached_flush }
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

    /// Reads without blocking. Returns `None` if the read would block.
    fn read_inline(&self, offset: u64, len: usize) -> Option<Bytes> {
        if len > INLINE_READ || self.direct.is_some() {
            return None;
        }
        let mut buffer = vec![0; len];
        let slices = &mut [IoSliceMut::new(&mut buffer)];
        let read = rustix::io::preadv2(&*self.file, slices, offset, ReadWriteFlags::NOWAIT);
        // A short read may mean the end of the file or of the cached range; the blocking path
        // handles both.
        (read == Ok(len)).then(|| buffer.into())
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
        if let Some(bytes) = self.read_inline(offset, len) {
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
        self.blocking(move |this| write_vectored(&this.file, offset, &data)).await
    }

    async fn write_blocks(&self, offset: u64, data: AlignedBuf) -> (io::Result<()>, AlignedBuf) {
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
    ) -> (Result<(), FlushError>, AlignedBuf) {
        let file = self.clone();
        let call = move |data: &[u8]| {
            let is_short = data.len() < file.cached_flush;
            file.write_aligned(offset, data, is_short).map_err(FlushError::Write)?;
            file.file.sync_data().map_err(FlushError::Sync)
        };
        self.flushes.run(data, call).await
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
        self.blocking(move |this| {
            match rustix::fs::fallocate(&*this.file, FallocateFlags::empty(), 0, len) {
                Err(Errno::OPNOTSUPP) => {
                    this.file.set_len(len)?;
                    Ok(Allocation::LengthOnly)
                }
                result => Ok(result.map(|()| Allocation::Reserved)?),
            }
        })
        .await
    }

    async fn names(&self) -> io::Result<u64> {
        self.blocking(|this| Ok(this.file.metadata()?.nlink())).await
    }

    async fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
        self.blocking(move |this| Ok(rustix::fs::fallocate(&*this.file, flags, offset, len)?)).await
    }

    async fn sync(&self) -> io::Result<()> {
        self.blocking(|this| this.file.sync_data()).await
    }
}

/// Writes all buffers one after the other.
fn write_vectored(file: &File, mut offset: u64, data: &[Bytes]) -> io::Result<()> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::storage::disk::BLOCK;

    #[tokio::test]
    async fn a_data_directory_has_one_owner() {
        let root = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(root.path()).unwrap();
        let error = RealDisk::open(root.path()).unwrap_err();
        assert!(error.to_string().contains("another process"), "{error}");
        drop(disk);
        RealDisk::open(root.path()).unwrap();
    }

    /// A project quota takes privileges to set, so this shows only what is asked.
    #[tokio::test]
    async fn free_space_is_asked_of_the_folder_and_not_of_a_file_in_it() {
        let parent = tempfile::tempdir().unwrap();
        let root = parent.path().join("data");
        let disk = RealDisk::open(&root).unwrap();
        std::fs::remove_file(root.join(LOCK_FILE)).unwrap();
        disk.space().await.expect("no file is asked by its name");
        std::fs::rename(&root, parent.path().join("moved")).unwrap();
        disk.space().await.expect_err("the open lock file would still answer");
    }

    #[tokio::test]
    async fn what_is_written_is_read_back() {
        let root = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(root.path()).unwrap();
        disk.create_dir("a/b").await.unwrap();
        let file = disk.open("a/b/c", OpenMode::Write).await.unwrap();
        let parts: Vec<Bytes> = (0..1500_u32).map(|n| n.to_le_bytes().to_vec().into()).collect();
        file.write_at(3, parts.clone()).await.unwrap();
        file.sync().await.unwrap();
        disk.sync_dir("a/b").await.unwrap();
        disk.sync_all().await.unwrap();
        assert_eq!(file.len().await.unwrap(), 6003);
        assert_eq!(file.read_at(3, 10_000).await.unwrap(), parts.concat());
        assert_eq!(file.read_at(9000, 10).await.unwrap(), Bytes::new());
        for (asked, len) in [(10, 6003), (7000, 7000)] {
            file.grow_to(asked).await.unwrap();
            assert_eq!(file.len().await.unwrap(), len);
        }
        assert_eq!(disk.list("a").await.unwrap(), ["b"]);
        assert_eq!(disk.list("nowhere").await.unwrap(), [""; 0]);
        assert!(disk.space().await.unwrap().free > 0);
        disk.remove_dir("a").await.unwrap();
        disk.remove_dir("a").await.unwrap();
    }

    #[tokio::test]
    async fn a_file_lives_as_long_as_one_of_its_names_and_gives_blocks_back() {
        let root = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(root.path()).unwrap();
        let file = disk.open("first", OpenMode::Write).await.unwrap();
        let blocks: Vec<Bytes> = (1..=3_u8).map(|byte| vec![byte; BLOCK].into()).collect();
        file.write_at(0, blocks).await.unwrap();
        disk.link("first", "second").await.unwrap();
        assert_eq!(file.names().await.unwrap(), 2);
        disk.remove("first").await.unwrap();
        file.punch(BLOCK as u64, BLOCK as u64).await.unwrap();
        let second = disk.open("second", OpenMode::Read).await.unwrap();
        assert_eq!((second.names().await.unwrap(), second.len().await.unwrap()), (1, 3 << 12));
        let all = second.read_at(0, 3 * BLOCK).await.unwrap();
        assert_eq!([all[0], all[BLOCK], all[2 * BLOCK]], [1, 0, 3]);
    }

    #[tokio::test]
    async fn a_direct_write_is_seen_by_a_buffered_reader() {
        let root = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(root.path()).unwrap();
        let file = disk.open("direct", OpenMode::Direct).await.unwrap();
        file.allocate(4 * BLOCK as u64).await.unwrap();
        let reader = disk.open("direct", OpenMode::Read).await.unwrap();
        let mut data = AlignedBuf::with_capacity(BLOCK);
        for round in 1..4_u8 {
            data.clear();
            data.extend_from_slice(&[round; BLOCK]);
            let (written, buffer) = file.write_blocks_and_sync(BLOCK as u64, data).await;
            written.unwrap();
            data = buffer;
            assert_eq!(reader.read_at(BLOCK as u64, 9).await.unwrap(), vec![round; 9]);
        }
        assert_eq!(reader.len().await.unwrap(), 4 * BLOCK as u64);
    }
}
