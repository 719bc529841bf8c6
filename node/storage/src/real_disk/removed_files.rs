//! Removes files at once, but frees the blocks of large ones gradually. Retention may remove
//! gigabytes in one moment, and a file system that discards freed blocks then delays the journal's
//! syncs for a second or more.
//!
//! A removed file keeps its blocks until its last handle is closed, so this module only holds a
//! handle for a while. It never changes a file, which a reader may still have open.

use std::collections::VecDeque;
use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;

use super::file::blocking;

/// Freeing a smaller file delays nobody.
const SMALLEST: u64 = 4 << 20;
/// Each waiting file takes a handle. Further files are freed at once.
const MOST_FILES: u32 = 64;
/// Waiting files may take at most this fraction of the free space above the node's reserve, so a
/// node that refuses records frees every file at once.
const FREE_SPACE_DIVISOR: u64 = 10;
/// The pause before a file is freed is this time divided by the number of waiting files. Freeing
/// therefore speeds up with the rate of removals, and the longest queue is gone after 19 s.
const LONGEST_PAUSE: Duration = Duration::from_secs(4);
/// The unit in which the system counts a file's blocks.
const SECTOR: u64 = 512;

/// The files of a node that have no name any more, and wait to be freed. Clones share them. The
/// default frees every file at once.
#[derive(Debug, Clone, Default)]
pub(super) struct RemovedFiles {
    reserve_bytes: Option<u64>,
    backlog: Arc<Mutex<Backlog>>,
    /// Held during a pause, so that the pauses follow each other.
    turn: Arc<tokio::sync::Mutex<()>>,
    /// Held by the blocking thread that closes files which have left the backlog.
    closing: Arc<Mutex<()>>,
}

/// The waiting files with their sizes, oldest first.
#[derive(Debug, Default)]
struct Backlog(VecDeque<(File, u64)>);

impl RemovedFiles {
    pub(super) fn freed_gradually(reserve_bytes: u64) -> Self {
        Self { reserve_bytes: Some(reserve_bytes), ..Self::default() }
    }

    /// Removes a file. It blocks, and must run on the runtime's blocking pool.
    pub(super) fn remove(&self, path: &Path) -> io::Result<()> {
        let large = self.open_large(path);
        std::fs::remove_file(path)?;
        let Some((file, bytes, most_bytes)) = large else { return Ok(()) };
        let mut backlog = self.backlog.lock();
        if backlog.has_room(bytes, most_bytes) {
            backlog.0.push_back((file, bytes));
            tokio::spawn(self.clone().free_oldest());
        }
        Ok(())
    }

    /// Removes a folder with all that it contains, and succeeds if it is missing. It blocks too.
    pub(super) fn remove_dir(&self, dir: &Path) -> io::Result<()> {
        self.remove_files_in(dir);
        match std::fs::remove_dir_all(dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    /// Ignores errors, which the removal of the folder meets again. Follows no symbolic link.
    fn remove_files_in(&self, dir: &Path) {
        if dir.is_symlink() {
            return;
        }
        for entry in std::fs::read_dir(dir).into_iter().flatten().flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                self.remove_files_in(&entry.path());
            } else {
                let _met_again = self.remove(&entry.path());
            }
        }
    }

    /// Opens a large file whose last name this is. Also returns its size, and the limit of the
    /// backlog in bytes.
    fn open_large(&self, path: &Path) -> Option<(File, u64, u64)> {
        let reserve_bytes = self.reserve_bytes?;
        let metadata = std::fs::symlink_metadata(path).ok()?;
        let bytes = metadata.blocks() * SECTOR;
        if !metadata.is_file() || metadata.nlink() != 1 || bytes < SMALLEST {
            return None;
        }
        let space = rustix::fs::statvfs(path.parent()?).ok()?;
        let spare_bytes = (space.f_bavail * space.f_frsize).saturating_sub(reserve_bytes);
        Some((File::open(path).ok()?, bytes, spare_bytes / FREE_SPACE_DIVISOR))
    }

    async fn free_oldest(self) {
        let _turn = self.turn.lock().await;
        let files = self.backlog.lock().files();
        // No file is left if all of them had to be freed early.
        if let Some(pause) = LONGEST_PAUSE.checked_div(files) {
            sleep(pause).await;
            let _or_the_runtime_is_stopping = self.free(1).await;
        }
    }

    /// Frees all waiting files now.
    pub(super) async fn free_all(&self) -> io::Result<()> {
        self.free(usize::MAX).await
    }

    async fn free(&self, most_files: usize) -> io::Result<()> {
        let Self { backlog, closing, .. } = self.clone();
        blocking(move || {
            let _closing = closing.lock();
            let oldest = backlog.lock().take_oldest(most_files);
            drop(oldest);
            Ok(())
        })
        .await
    }
}

impl Backlog {
    fn files(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }

    fn has_room(&self, bytes: u64, most_bytes: u64) -> bool {
        let waiting_bytes: u64 = self.0.iter().map(|(_, bytes)| bytes).sum();
        self.files() < MOST_FILES && waiting_bytes + bytes <= most_bytes
    }

    fn take_oldest(&mut self, most_files: usize) -> Vec<File> {
        self.0.drain(..most_files.min(self.0.len())).map(|(file, _)| file).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;

    use super::*;

    /// Writes bytes that no file system can compress, and waits until their blocks are counted.
    fn write_large(path: &Path) -> Vec<u8> {
        let words = std::iter::successors(Some(1_u64), |word| {
            Some(word.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1))
        });
        let len = usize::try_from(SMALLEST).unwrap();
        let content: Vec<u8> = words.flat_map(u64::to_le_bytes).take(len).collect();
        std::fs::write(path, &content).unwrap();
        File::open(path).unwrap().sync_all().unwrap();
        content
    }

    #[tokio::test(start_paused = true)]
    async fn large_files_lose_their_names_at_once_and_are_freed_one_after_another() {
        let (root, removed) = (tempfile::tempdir().unwrap(), RemovedFiles::freed_gradually(0));
        let (dir, inner) = (root.path().join("a"), root.path().join("a/b"));
        std::fs::create_dir_all(&inner).unwrap();
        let content = write_large(&dir.join("one"));
        write_large(&inner.join("two"));
        std::fs::hard_link(inner.join("two"), inner.join("link")).unwrap();
        std::fs::write(inner.join("small"), "x").unwrap();
        let mut reader = File::open(dir.join("one")).unwrap();

        removed.remove_dir(&dir).unwrap();
        assert!(!dir.exists());
        let mut waiting = Vec::new();
        for secs in [1, 2, 4] {
            sleep(Duration::from_secs(secs)).await;
            waiting.push(removed.backlog.lock().files());
        }
        assert_eq!(waiting, [2, 1, 0]);
        let mut read = Vec::new();
        reader.read_to_end(&mut read).unwrap();
        assert!(read == content, "an open reader still gets the whole file");
    }

    #[tokio::test]
    async fn the_removal_of_a_folder_follows_no_symbolic_link() {
        let (root, removed) = (tempfile::tempdir().unwrap(), RemovedFiles::freed_gradually(0));
        let [kept, dir, link] = ["kept", "dir", "link"].map(|name| root.path().join(name));
        for folder in [&kept, &dir] {
            std::fs::create_dir(folder).unwrap();
        }
        std::fs::write(kept.join("file"), "x").unwrap();
        for name in [&link, &dir.join("link")] {
            std::os::unix::fs::symlink(&kept, name).unwrap();
        }
        removed.remove_dir(&link).unwrap();
        removed.remove_dir(&dir).unwrap();
        assert!(kept.join("file").exists() && !dir.exists() && !link.exists());
    }

    #[tokio::test]
    async fn no_file_waits_by_default_or_within_the_reserve_or_after_all_were_freed() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("large");
        let cases = [
            (RemovedFiles::default(), 0),
            (RemovedFiles::freed_gradually(u64::MAX), 0),
            (RemovedFiles::freed_gradually(0), 1),
        ];
        for (removed, waiting) in cases {
            write_large(&path);
            removed.remove(&path).unwrap();
            assert_eq!(removed.backlog.lock().files(), waiting);
            removed.free_all().await.unwrap();
            assert_eq!(removed.backlog.lock().files(), 0);
        }
    }

    #[test]
    fn the_backlog_is_limited_by_its_bytes_and_by_its_number_of_files() {
        let of = |files| Backlog((0..files).map(|_| (tempfile::tempfile().unwrap(), 30)).collect());
        assert!(of(2).has_room(40, 100) && !of(2).has_room(41, 100));
        assert!(of(MOST_FILES - 1).has_room(1, u64::MAX) && !of(MOST_FILES).has_room(1, u64::MAX));
    }
}
