//! The disk abstraction. All file I/O of a node goes through these traits, so that the simulation
//! can lose, tear and reorder unsynced writes. Defines the contract only; `real_disk` and the
//! tests' disk implement it.
//!
//! Paths are relative to the data directory and use `/`. A write is visible to reads at once and
//! durable only after [`DiskFile::sync`]; a created, renamed or removed name is durable only after
//! [`Disk::sync_dir`] of its folder.

use std::fmt::Debug;
use std::io;
use std::ops::Range;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;

/// Alignment of the offset and length of direct writes, and the size of a journal block.
pub const BLOCK: usize = 4096;
/// A file system holds up the journal's syncs while it frees blocks: 150 ms for 200 MB on ext4.
pub(crate) const FREED_PER_STEP: u64 = 2 << 20;
/// The pause after a step of freeing, as a multiple of its time.
pub(crate) const PAUSE_PER_STEP: u32 = 4;

/// How a file is opened.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OpenMode {
    /// Read-only. The file must exist.
    Read,
    /// Reads and buffered writes. The file must exist.
    Existing,
    /// Created when missing; reads and buffered writes.
    Write,
    /// Like `Write`, but bypasses the page cache where the file system allows it. Every write must
    /// be aligned to [`BLOCK`].
    Direct,
}

/// The result of [`DiskFile::allocate`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Allocation {
    /// The length is set and the space is reserved.
    Reserved,
    /// Only the length is set: a write may still fail on a full disk.
    LengthOnly,
}

/// Capacity and free space of the file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Space {
    /// Total size in bytes.
    pub total: u64,
    /// Bytes that this process may still use.
    pub free: u64,
}

/// One write of [`Disk::write_files`].
#[derive(Debug)]
pub struct FileWrite {
    /// The file.
    pub path: String,
    /// The position. A write at 0 creates the file and its folder; any other needs the file.
    pub offset: u64,
    /// The buffers, written consecutively.
    pub data: Vec<Bytes>,
}

impl FileWrite {
    /// Returns the folder to create first, if any, and how to open the file.
    pub(crate) fn opening(&self) -> (Option<&str>, OpenMode) {
        match self.offset {
            0 => (self.path.rsplit_once('/').map(|(folder, _)| folder), OpenMode::Write),
            _ => (None, OpenMode::Existing),
        }
    }
}

/// Bytes of a file for [`Disk::write_back_ranges`].
#[derive(Debug, Clone)]
pub struct FileRange {
    /// The file.
    pub path: String,
    /// The positions of the bytes.
    pub bytes: Range<u64>,
}

impl FileRange {
    /// Returns the number of bytes.
    #[must_use]
    #[allow(clippy::len_without_is_empty, reason = "nobody asks whether a range is empty")]
    pub fn len(&self) -> u64 {
        self.bytes.end.saturating_sub(self.bytes.start)
    }
}

/// A folder of files.
#[async_trait]
pub trait Disk: Send + Sync + Debug + 'static {
    /// Opens a file; its folder must exist.
    async fn open(&self, path: &str, mode: OpenMode) -> io::Result<Arc<dyn DiskFile>>;
    /// Opens, writes and closes one file after the other, and returns the outcome of each. Only
    /// [`Self::sync_all`] is sure to report a write-back error of a file that was closed.
    async fn write_files(&self, writes: Vec<FileWrite>) -> Vec<io::Result<()>> {
        let mut outcomes = Vec::with_capacity(writes.len());
        for write in writes {
            let outcome = async {
                let (folder, mode) = write.opening();
                if let Some(folder) = folder {
                    self.create_dir(folder).await?;
                }
                self.open(&write.path, mode).await?.write_at(write.offset, write.data).await
            };
            outcomes.push(outcome.await);
        }
        outcomes
    }
    /// Sends written bytes from the page cache to the device, and waits for the last range. Makes
    /// no promise of durability, and may skip any range. An error is that of a sync.
    async fn write_back_ranges(&self, ranges: Vec<FileRange>) -> io::Result<()> {
        let _ = ranges;
        Ok(())
    }
    /// Returns the sorted names of a folder's files and subfolders; empty if the folder is missing.
    async fn list(&self, dir: &str) -> io::Result<Vec<String>>;
    /// Creates a folder and its missing parents.
    async fn create_dir(&self, dir: &str) -> io::Result<()>;
    /// Atomically replaces `to` with `from`.
    async fn rename(&self, from: &str, to: &str) -> io::Result<()>;
    /// Creates a hard link in an existing folder. A file's content lives until its last link is
    /// removed.
    async fn link(&self, path: &str, second: &str) -> io::Result<()> {
        let _ = (path, second);
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Removes a file.
    async fn remove(&self, path: &str) -> io::Result<()>;
    /// Removes a folder recursively. A missing folder is not an error.
    async fn remove_dir(&self, dir: &str) -> io::Result<()>;
    /// Frees the removed files that this disk has kept in order to free them gradually.
    async fn free_removed(&self) -> io::Result<()> {
        Ok(())
    }
    /// Makes the names in a folder durable.
    async fn sync_dir(&self, dir: &str) -> io::Result<()>;
    /// Makes all bytes and names written so far durable: cheaper than many single syncs.
    async fn sync_all(&self) -> io::Result<()>;
    /// Whether [`Self::sync_all`] is known to reach the storage and to report write-back errors.
    fn tells_of_every_failure(&self) -> bool {
        true
    }
    /// Whether [`DiskFile::punch`] is known to free space. On btrfs, a hole frees nothing while any
    /// other part of its extent is in use.
    fn holes_free_space(&self) -> bool {
        true
    }
    /// Returns the disk's capacity and free space.
    async fn space(&self) -> io::Result<Space>;
}

/// The step of a flush that failed. A failed write may be retried at the same position. After a
/// failed sync the content of the disk is unknown (S4).
#[derive(Debug, thiserror::Error)]
pub enum FlushError {
    /// The write failed: none of its bytes count as written.
    #[error("{0}")]
    Write(io::Error),
    /// The sync failed.
    #[error("{0}")]
    Sync(io::Error),
}

impl From<FlushError> for io::Error {
    fn from(error: FlushError) -> Self {
        match error {
            FlushError::Write(error) | FlushError::Sync(error) => error,
        }
    }
}

/// An open file. Cloned handles share the file; all methods may run concurrently.
#[async_trait]
#[allow(clippy::len_without_is_empty, reason = "nobody asks whether a file is empty")]
pub trait DiskFile: Send + Sync + Debug + 'static {
    /// Returns the file's length in bytes.
    async fn len(&self) -> io::Result<u64>;
    /// Reads `len` bytes at `offset`, or fewer at the end of the file.
    async fn read_at(&self, offset: u64, len: usize) -> io::Result<Bytes>;
    /// Writes the buffers consecutively from `offset`. A partial write is an error.
    async fn write_at(&self, offset: u64, data: Vec<Bytes>) -> io::Result<()>;
    /// Writes an aligned buffer at an aligned offset and returns the buffer for reuse.
    async fn write_blocks(&self, offset: u64, data: AlignedBuf) -> (io::Result<()>, AlignedBuf);
    /// Writes an aligned buffer and syncs the file in a single operation. Meant for journal
    /// flushes, which are sequential. Only the `cached` ranges of the buffer, which are aligned and
    /// ascending, are worth their place in the page cache.
    async fn write_blocks_and_sync(
        &self,
        offset: u64,
        data: AlignedBuf,
        cached: &[Range<usize>],
    ) -> (Result<(), FlushError>, AlignedBuf) {
        let _ = cached;
        let (written, data) = self.write_blocks(offset, data).await;
        match written {
            Ok(()) => (self.sync().await.map_err(FlushError::Sync), data),
            Err(error) => (Err(FlushError::Write(error)), data),
        }
    }
    /// Truncates the file, or extends it with zeros.
    async fn set_len(&self, len: u64) -> io::Result<()>;
    /// Extends the file with zeros if it is shorter than `len`.
    async fn grow_to(&self, len: u64) -> io::Result<()> {
        if self.len().await? < len { self.set_len(len).await } else { Ok(()) }
    }
    /// Makes the file at least `len` bytes long, with their space reserved where the file system
    /// can.
    async fn allocate(&self, len: u64) -> io::Result<Allocation>;
    /// Returns the number of hard links to the file.
    async fn names(&self) -> io::Result<u64> {
        Ok(1)
    }
    /// Deallocates whole blocks. They read as zeros afterwards; the file's length is unchanged.
    async fn punch(&self, offset: u64, len: u64) -> io::Result<()> {
        let _ = (offset, len);
        Err(io::ErrorKind::Unsupported.into())
    }
    /// Makes data and length durable.
    async fn sync(&self) -> io::Result<()>;
    /// Advises the system that nobody will soon read the bytes before `end`, which are synced.
    async fn evict_before(&self, end: u64) {
        let _ = end;
    }
}

/// A growing byte buffer whose first byte lies on a [`BLOCK`] boundary, as direct writes demand.
///
/// Alignment without unsafe code: it allocates a block more than it needs and starts at the first
/// boundary inside.
#[derive(Debug, Default)]
pub struct AlignedBuf {
    /// `storage[start..start + len]` is the content; `start` is fixed for the life of the
    /// allocation.
    storage: Vec<u8>,
    start: usize,
    len: usize,
}

impl AlignedBuf {
    /// An empty buffer with room for `capacity` bytes.
    #[must_use]
    pub fn with_capacity(capacity: usize) -> Self {
        let storage = vec![0; capacity + BLOCK];
        let start = storage.as_ptr().align_offset(BLOCK);
        Self { storage, start, len: 0 }
    }

    /// Bytes of content.
    #[must_use]
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether the buffer is empty.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Bytes of content that fit without a new allocation.
    #[must_use]
    pub fn capacity(&self) -> usize {
        self.storage.len() - self.start
    }

    /// Clears the content and keeps the allocation.
    pub fn clear(&mut self) {
        self.len = 0;
    }

    /// Appends bytes.
    pub fn extend_from_slice(&mut self, bytes: &[u8]) {
        self.reserve(bytes.len());
        let end = self.start + self.len;
        self.storage[end..end + bytes.len()].copy_from_slice(bytes);
        self.len += bytes.len();
    }

    /// Appends `count` zero bytes.
    pub fn extend_zeros(&mut self, count: usize) {
        self.reserve(count);
        let end = self.start + self.len;
        self.storage[end..end + count].fill(0);
        self.len += count;
    }

    /// The content.
    #[must_use]
    pub fn as_slice(&self) -> &[u8] {
        &self.storage[self.start..self.start + self.len]
    }

    /// The content, to be changed in place.
    pub fn as_mut_slice(&mut self) -> &mut [u8] {
        &mut self.storage[self.start..self.start + self.len]
    }

    fn reserve(&mut self, more: usize) {
        if self.len + more <= self.capacity() {
            return;
        }
        let mut grown = Self::with_capacity((self.len + more).max(self.capacity() * 2));
        grown.storage[grown.start..grown.start + self.len].copy_from_slice(self.as_slice());
        grown.len = self.len;
        *self = grown;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_buffer_stays_aligned_while_it_grows() {
        let mut buffer = AlignedBuf::with_capacity(8);
        for step in 0..5 {
            buffer.extend_from_slice(&[step; 3000]);
            assert_eq!(buffer.as_slice().as_ptr().align_offset(BLOCK), 0);
        }
        assert_eq!(buffer.len(), 15_000);
        assert_eq!(buffer.as_slice()[14_999], 4);
    }
}
