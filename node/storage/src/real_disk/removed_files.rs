//! Removes files at once, but frees the blocks of large ones gradually. Retention may remove
//! gigabytes in one moment, and a file system that discards freed blocks then delays the journal's
//! syncs for a second or more.
//!
//! A removed file keeps its blocks until its last handle is closed, so this module only holds a
//! handle for a while. It never changes a file, which a reader may still have open.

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
/// Waiting files may take at most this fraction of the free space, so a full disk never waits.
const FREE_SPACE_DIVISOR: u64 = 10;
/// The pause before a file is freed is this time divided by the number of waiting files. Freeing
/// therefore keeps up with any rate of removals, and the longest queue is gone after 19 s.
const LONGEST_PAUSE: Duration = Duration::from_secs(4);
/// The unit in which the system counts a file's blocks.
const SECTOR: u64 = 512;

/// The files of a node that have no name any more, and wait to be freed. Clones share them.
#[derive(Debug, Clone, Default)]
pub(super) struct RemovedFiles {
    backlog: Arc<Mutex<Backlog>>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct Backlog {
    files: u32,
    bytes: u64,
}

/// A handle that counts towards the backlog until it is dropped.
struct WaitingFile {
    _handle: File,
    bytes: u64,
    backlog: Arc<Mutex<Backlog>>,
}

impl RemovedFiles {
    /// Removes a file. It blocks, and must run on the runtime's blocking pool.
    pub(super) fn remove(&self, path: &Path) -> io::Result<()> {
        let waiting = self.hold(path);
        std::fs::remove_file(path)?;
        if let Some(file) = waiting {
            tokio::spawn(self.clone().free_in_turn(file));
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

    /// Opens a large file whose last name this is, if the backlog has room for it.
    fn hold(&self, path: &Path) -> Option<WaitingFile> {
        let metadata = std::fs::symlink_metadata(path).ok()?;
        let bytes = metadata.blocks() * SECTOR;
        if !metadata.is_file() || metadata.nlink() != 1 || bytes < SMALLEST {
            return None;
        }
        let space = rustix::fs::statvfs(path.parent()?).ok()?;
        let handle = File::open(path).ok()?;
        let is_admitted = self.backlog.lock().admit(bytes, space.f_bavail * space.f_frsize);
        is_admitted
            .then(|| WaitingFile { _handle: handle, bytes, backlog: Arc::clone(&self.backlog) })
    }

    async fn free_in_turn(self, file: WaitingFile) {
        let _turn = self.turn.lock().await;
        let files = self.backlog.lock().files;
        sleep(LONGEST_PAUSE / files).await;
        let close = move || {
            drop(file);
            Ok(())
        };
        let _or_the_runtime_closes_it = blocking(close).await;
    }
}

impl Backlog {
    fn admit(&mut self, bytes: u64, free_bytes: u64) -> bool {
        let fits = self.files < MOST_FILES && self.bytes + bytes <= free_bytes / FREE_SPACE_DIVISOR;
        if fits {
            self.files += 1;
            self.bytes += bytes;
        }
        fits
    }
}

impl Drop for WaitingFile {
    fn drop(&mut self) {
        let mut backlog = self.backlog.lock();
        backlog.files -= 1;
        backlog.bytes -= self.bytes;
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
        let (root, removed) = (tempfile::tempdir().unwrap(), RemovedFiles::default());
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
            waiting.push(removed.backlog.lock().files);
        }
        assert_eq!(waiting, [2, 1, 0]);
        assert_eq!(removed.backlog.lock().bytes, 0);
        let mut read = Vec::new();
        reader.read_to_end(&mut read).unwrap();
        assert!(read == content, "an open reader still gets the whole file");
    }

    #[tokio::test]
    async fn the_removal_of_a_folder_follows_no_symbolic_link() {
        let (root, removed) = (tempfile::tempdir().unwrap(), RemovedFiles::default());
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

    #[test]
    fn the_backlog_is_limited_by_the_free_space_and_by_its_number_of_files() {
        let mut backlog = Backlog::default();
        assert!(backlog.admit(60, 1000));
        assert!(!backlog.admit(41, 1000) && backlog.admit(40, 1000));
        let admitted = (0..100).filter(|_| backlog.admit(1, u64::MAX)).count();
        assert_eq!((admitted, backlog.files), (62, MOST_FILES));
    }
}
