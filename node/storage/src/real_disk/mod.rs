//! The real disk: files under one folder, locked so that two processes never share it. Maps
//! the `Disk` trait to system calls; never interprets the files.

use std::fs::{File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use async_trait::async_trait;

use super::disk::{Disk, DiskFile, FileRange, FileWrite, OpenMode, Space};

mod file;
mod flush_parts;
mod flush_thread;
#[cfg(target_os = "linux")]
mod linux;
mod read_buffers;
mod removed_files;
mod system;
mod zero_ahead;

use file::{Volume, blocking, open_file, open_inline, open_options, write_vectored};
use removed_files::RemovedFiles;
use system::{Portable, System};

#[cfg(target_os = "linux")]
const NATIVE: &dyn System = &linux::Linux;
#[cfg(not(target_os = "linux"))]
const NATIVE: &dyn System = &Portable;

/// Held while the process lives.
const LOCK_FILE: &str = "LOCK";

/// Files of one data directory.
#[derive(Debug, Clone)]
pub struct RealDisk {
    root: Arc<PathBuf>,
    /// The lock is released when the last handle is dropped.
    lock: Arc<File>,
    volume: Volume,
    removed: RemovedFiles,
}

impl RealDisk {
    /// Locks a data directory, creating it if it is missing.
    ///
    /// # Errors
    /// If another process holds the lock, or the directory cannot be created.
    pub fn open(root: impl Into<PathBuf>) -> io::Result<Self> {
        Self::open_on(root.into(), NATIVE)
    }

    /// Like [`Self::open`], but uses only the calls that every Unix has.
    ///
    /// # Errors
    /// As [`Self::open`].
    pub fn open_portable(root: impl Into<PathBuf>) -> io::Result<Self> {
        Self::open_on(root.into(), &Portable)
    }

    /// Opens an existing directory to read it, beside other readers. Creates nothing, so the
    /// directory may be read-only.
    ///
    /// # Errors
    /// If the directory is missing, or a writer has locked it.
    pub fn open_shared(root: &Path) -> io::Result<Self> {
        let lock = match File::open(root.join(LOCK_FILE)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => File::open(root)?,
            lock => lock?,
        };
        // A file system without locks can still be read.
        if matches!(lock.try_lock_shared(), Err(TryLockError::WouldBlock)) {
            return Err(io::ErrorKind::ResourceBusy.into());
        }
        let volume = Volume::of(&lock, NATIVE)?;
        Ok(Self::new(root.to_owned(), lock, volume))
    }

    /// Frees large removed files over several seconds, so that other writes are not delayed, as
    /// long as much more than `reserve_bytes` is free. Only known local file systems do that.
    #[must_use]
    pub fn freeing_gradually(mut self, reserve_bytes: u64) -> Self {
        if self.volume.file_system.unlinks_open_files {
            self.removed = RemovedFiles::freed_gradually(reserve_bytes);
        }
        self
    }

    fn new(root: PathBuf, lock: File, volume: Volume) -> Self {
        let removed = RemovedFiles::default();
        Self { root: Arc::new(root), lock: Arc::new(lock), volume, removed }
    }

    fn open_on(root: PathBuf, system: &'static dyn System) -> io::Result<Self> {
        std::fs::create_dir_all(root.parent().unwrap_or(&root))?;
        // Records and the keys of passwords are for the node's own user.
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&root)?;
        let lock = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(root.join(LOCK_FILE))?;
        match lock.try_lock() {
            Ok(()) => {
                let volume = Volume::of(&lock, system)?;
                Ok(Self::new(root, lock, volume))
            }
            Err(TryLockError::WouldBlock) => Err(io::Error::new(
                io::ErrorKind::ResourceBusy,
                format!(
                    "another process is using this data directory: it has locked {0} (`fuser -v \
                     {0}` shows which process). Stop that process, or give this node its own \
                     directory",
                    root.join(LOCK_FILE).display()
                ),
            )),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    fn write_file(&self, write: &FileWrite) -> io::Result<()> {
        let (folder, mode) = write.opening();
        if let Some(folder) = folder {
            std::fs::create_dir_all(self.root.join(folder))?;
        }
        let file = open_options(mode).open(self.root.join(&write.path))?;
        write_vectored(&file, write.offset, &write.data)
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

#[async_trait]
impl Disk for RealDisk {
    async fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>> {
        if mode == OpenMode::Read
            && let Some(file) = open_inline(&self.root.join(path), &self.volume)
        {
            // A task that opens thousands of files would otherwise keep the thread.
            tokio::task::consume_budget().await;
            return Ok(Arc::new(file));
        }
        let volume = self.volume.clone();
        let open = move |path: &Path| open_file(path, mode, volume);
        let file = self.at(path, open).await?;
        Ok(Arc::new(file))
    }

    /// One task does all writes: the way to the blocking pool and back costs more than one of them.
    async fn write_files(&self, writes: Vec<FileWrite>) -> Vec<io::Result<()>> {
        let (disk, count) = (self.clone(), writes.len());
        let written = blocking(move || Ok(writes.iter().map(|it| disk.write_file(it)).collect()));
        written.await.unwrap_or_else(|error| (0..count).map(|_| Err(error.kind().into())).collect())
    }

    async fn write_back_ranges(&self, ranges: Vec<FileRange>) -> io::Result<()> {
        let (root, system) = (Arc::clone(&self.root), self.volume.system);
        blocking(move || {
            let mut last = None;
            for range in ranges {
                // Retention may have removed the file.
                let Ok(file) = File::open(root.join(&range.path)) else { continue };
                system.start_write_back(&file, &range.bytes);
                last = Some(file);
            }
            last.map_or(Ok(()), |file| file.sync_data())
        })
        .await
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
        let removed = self.removed.clone();
        self.at(path, move |path| removed.remove(path)).await
    }

    async fn remove_dir(&self, dir: &str) -> io::Result<()> {
        let removed = self.removed.clone();
        self.at(dir, move |dir| removed.remove_dir(dir)).await
    }

    async fn free_removed(&self) -> io::Result<()> {
        self.removed.free_all().await
    }

    async fn sync_dir(&self, dir: &str) -> io::Result<()> {
        self.at(dir, |dir| File::open(dir)?.sync_all()).await
    }

    async fn sync_all(&self) -> io::Result<()> {
        let (system, lock) = (self.volume.system, Arc::clone(&self.lock));
        blocking(move || system.sync_all(&lock)).await
    }

    fn tells_of_every_failure(&self) -> bool {
        self.volume.file_system.syncs_all
    }

    fn holes_free_space(&self) -> bool {
        self.volume.file_system.holes_free_space
    }

    async fn space(&self) -> io::Result<Space> {
        let root = Arc::clone(&self.root);
        blocking(move || {
            // XFS and ext4 report a project quota only when queried for a folder.
            let stat = rustix::fs::statvfs(&*root)?;
            // As for `df`, the blocks that are reserved for others are neither used nor free.
            let usable = stat.f_blocks.saturating_sub(stat.f_bfree) + stat.f_bavail;
            let (total, free) = (usable * stat.f_frsize, stat.f_bavail * stat.f_frsize);
            Ok(Space { total, free })
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use bytes::Bytes;

    use super::zero_ahead::AHEAD;
    use super::*;
    use crate::disk::{AlignedBuf, Allocation, BLOCK};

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
        reads_back(NATIVE).await;
        reads_back(&Portable).await;
    }

    #[tokio::test]
    async fn the_portable_calls_claim_nothing_that_they_cannot_do() {
        let root = tempfile::tempdir().unwrap();
        let disk = RealDisk::open_portable(root.path()).unwrap();
        assert!(!disk.tells_of_every_failure() && !disk.holes_free_space());
        let file = disk.open("direct", OpenMode::Direct).await.unwrap();
        for asked in [8192, 4096] {
            assert_eq!(file.allocate(asked).await.unwrap(), Allocation::LengthOnly);
            assert_eq!(file.len().await.unwrap(), 8192);
        }
        assert_eq!(file.punch(0, 4096).await.unwrap_err().kind(), io::ErrorKind::Unsupported);
    }

    #[tokio::test]
    async fn a_file_that_is_asked_to_grow_never_shrinks() {
        let root = tempfile::tempdir().unwrap();
        let file = RealDisk::open(root.path()).unwrap().open("a", OpenMode::Write).await.unwrap();
        for (asked, len) in [(6000, 6000), (10, 6000), (7000, 7000)] {
            file.grow_to(asked).await.unwrap();
            assert_eq!(file.len().await.unwrap(), len);
        }
    }

    #[tokio::test]
    async fn a_write_back_changes_no_byte_and_skips_a_file_that_is_gone() {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("a"), [7; 10_000]).unwrap();
        let ranges = ["a", "gone"].map(|path| FileRange { path: path.into(), bytes: 0..10_000 });
        RealDisk::open(root.path()).unwrap().write_back_ranges(ranges.into()).await.unwrap();
        assert_eq!(std::fs::read(root.path().join("a")).unwrap(), [7; 10_000]);
    }

    #[tokio::test]
    async fn each_of_many_writes_has_its_own_outcome_and_only_a_first_one_creates_a_file() {
        let root = tempfile::tempdir().unwrap();
        let writes = [("a/new", 0), ("a/lost", 2), ("a/new", 2)].map(|(path, offset)| FileWrite {
            path: path.into(),
            offset,
            data: vec!["xy".into()],
        });
        let outcomes = RealDisk::open(root.path()).unwrap().write_files(writes.into()).await;
        assert!(matches!(outcomes[..], [Ok(()), Err(_), Ok(())]), "{outcomes:?}");
        assert_eq!(std::fs::read(root.path().join("a/new")).unwrap(), b"xyxy");
    }

    async fn reads_back(system: &'static dyn System) {
        let root = tempfile::tempdir().unwrap();
        let disk = RealDisk::open_on(root.path().into(), system).unwrap();
        disk.create_dir("a/b").await.unwrap();
        let file = disk.open("a/b/c", OpenMode::Write).await.unwrap();
        let parts: Vec<Bytes> = (0..1500_u32).map(|n| n.to_le_bytes().to_vec().into()).collect();
        file.write_at(3, parts.clone()).await.unwrap();
        file.sync().await.unwrap();
        disk.sync_dir("a/b").await.unwrap();
        if disk.tells_of_every_failure() {
            disk.sync_all().await.unwrap();
        }
        assert_eq!(file.len().await.unwrap(), 6003);
        assert_eq!(file.read_at(3, 10_000).await.unwrap(), parts.concat());
        assert_eq!(file.read_at(9000, 10).await.unwrap(), Bytes::new());
        assert_eq!(disk.list("a").await.unwrap(), ["b"]);
        assert_eq!(disk.list("nowhere").await.unwrap(), [""; 0]);
        assert!(disk.space().await.unwrap().free > 0);
        disk.remove_dir("a").await.unwrap();
        disk.remove_dir("a").await.unwrap();
    }

    #[cfg(target_os = "linux")]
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
    async fn short_flushes_write_zeros_ahead_that_change_neither_content_nor_length() {
        let root = tempfile::tempdir().unwrap();
        let mut disk = RealDisk::open(root.path()).unwrap();
        // Only ext4 and XFS are known to show which reserved blocks were written.
        let shows_written =
            std::mem::replace(&mut disk.volume.file_system.overwrites_in_place, true);
        let open = async || disk.open("direct", OpenMode::Direct).await.unwrap();
        let mut expected = vec![0; 2 * AHEAD + 16 * BLOCK];
        open().await.allocate(expected.len() as u64).await.unwrap();
        let file = open().await;
        for (index, flush) in (0..17_u8).zip(expected.chunks_mut(8 * BLOCK)) {
            flush.fill(index + 1);
            let mut data = AlignedBuf::default();
            data.extend_from_slice(flush);
            let offset = u64::from(index) * flush.len() as u64;
            file.write_blocks_and_sync(offset, data, &[]).await.0.unwrap();
        }
        let path = root.path().join("direct");
        if shows_written {
            let unwritten = NATIVE.unwritten_end(&File::open(&path).unwrap()).unwrap();
            assert_eq!(unwritten.start, expected.len() as u64, "only zeros reach the last blocks");
        }
        assert!(std::fs::read(path).unwrap() == expected);
    }

    #[tokio::test]
    async fn a_flush_reads_back_whichever_of_its_parts_stay_cached() {
        const PART: usize = 32 * BLOCK;
        let root = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(root.path()).unwrap();
        let file = disk.open("direct", OpenMode::Direct).await.unwrap();
        let reader = disk.open("direct", OpenMode::Read).await.unwrap();
        let (outer, inner) = ([0..PART, 2 * PART..3 * PART], PART..2 * PART);
        // The same place is written again, as in a recycled file, whose old pages are cached.
        for (round, cached) in (0_u8..).zip([&outer[..], &[], std::slice::from_ref(&inner)]) {
            let expected: Vec<u8> = (0..=250).cycle().skip(round.into()).take(3 * PART).collect();
            let mut data = AlignedBuf::default();
            data.extend_from_slice(&expected);
            file.write_blocks_and_sync(BLOCK as u64, data, cached).await.0.unwrap();
            assert!(reader.read_at(BLOCK as u64, 3 * PART).await.unwrap() == expected);
            reader.evict_before(2 * PART as u64).await;
            assert!(reader.read_at(BLOCK as u64, 3 * PART).await.unwrap() == expected);
        }
    }

    /// Records the ranges that it is told to drop from the page cache.
    #[derive(Debug)]
    struct Evictions(parking_lot::Mutex<Vec<Range<u64>>>);

    impl System for Evictions {
        fn evict(&self, _file: &File, bytes: &Range<u64>) {
            self.0.lock().push(bytes.clone());
        }
    }

    #[tokio::test]
    async fn the_unread_parts_of_a_flush_leave_the_page_cache() {
        const PART: usize = 32 * BLOCK;
        static EVICTIONS: Evictions = Evictions(parking_lot::Mutex::new(Vec::new()));
        let root = tempfile::tempdir().unwrap();
        let mut disk = RealDisk::open_on(root.path().into(), &EVICTIONS).unwrap();
        disk.volume.file_system.reserves_room = true;
        let file = disk.open("direct", OpenMode::Direct).await.unwrap();
        let mut data = AlignedBuf::default();
        data.extend_zeros(3 * PART);
        let (part, second) = (PART as u64, PART..2 * PART);
        file.write_blocks_and_sync(part, data, &[second]).await.0.unwrap();
        assert_eq!(*EVICTIONS.0.lock(), [part..2 * part, 3 * part..4 * part]);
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
            let (written, buffer) = file.write_blocks_and_sync(BLOCK as u64, data, &[]).await;
            written.unwrap();
            data = buffer;
            assert_eq!(reader.read_at(BLOCK as u64, 9).await.unwrap(), vec![round; 9]);
        }
        assert_eq!(reader.len().await.unwrap(), 4 * BLOCK as u64);
    }

    /// Opens every file as if its name were cached, and counts that.
    #[derive(Debug)]
    struct CachedNames(parking_lot::Mutex<usize>);

    impl System for CachedNames {
        fn open_cached(&self, path: &Path) -> Option<File> {
            *self.0.lock() += 1;
            File::open(path).ok()
        }
    }

    #[tokio::test]
    async fn only_a_reader_on_a_known_file_system_opens_a_file_inline() {
        static NAMES: CachedNames = CachedNames(parking_lot::Mutex::new(0));
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("a"), "data").unwrap();
        let mut disk = RealDisk::open_on(root.path().into(), &NAMES).unwrap();
        disk.open("a", OpenMode::Read).await.unwrap();
        disk.volume.file_system.opens_cached = true;
        disk.open("a", OpenMode::Existing).await.unwrap();
        assert_eq!(*NAMES.0.lock(), 0);

        let file = disk.open("a", OpenMode::Read).await.unwrap();
        assert_eq!(file.read_at(0, 4).await.unwrap(), "data");
        assert_eq!(*NAMES.0.lock(), 1);
        let missing = disk.open("b", OpenMode::Read).await.unwrap_err();
        assert_eq!(missing.kind(), io::ErrorKind::NotFound);
    }
}
