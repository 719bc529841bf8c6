//! The system calls that not every Unix has, each with a portable fallback. Linux overrides them
//! (`linux`). The fallbacks are slower, and as safe.

use std::fmt::Debug;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;

use crate::disk::Allocation;

/// Known properties of the file system under a data directory. By default, nothing is known.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct FileSystem {
    /// A buffered write reserves its space. Others may report a full disk only at the sync, which
    /// leaves the content unknown (S4, S19).
    pub(super) reserves_room: bool,
    /// A written block is overwritten in place, and so syncs faster than a reserved one.
    pub(super) overwrites_in_place: bool,
    /// [`System::sync_all`] reaches the storage and reports write-back errors.
    pub(super) syncs_all: bool,
    /// A punched hole gives its blocks back.
    pub(super) holes_free_space: bool,
    /// [`System::open_cached`] exists, and asks no server.
    pub(super) opens_cached: bool,
    /// A file that is removed while it is open loses its name. NFS and FUSE rename it instead, so
    /// its folder cannot be removed.
    pub(super) unlinks_open_files: bool,
}

/// An operating system's calls for files.
pub(super) trait System: Debug + Send + Sync {
    /// Describes the file system that holds `file`.
    fn file_system(&self, _file: &File) -> FileSystem {
        FileSystem::default()
    }

    /// Returns the flag of `open` that bypasses the page cache.
    fn direct_flag(&self) -> Option<i32> {
        None
    }

    /// Syncs all files of the file system that holds `file`.
    fn sync_all(&self, _file: &File) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Starts to write a range of a file from the page cache to the device.
    fn start_write_back(&self, _file: &File, _bytes: &Range<u64>) {}

    /// Drops the whole, clean pages of a range from the page cache.
    fn evict(&self, _file: &File, _bytes: &Range<u64>) {}

    /// Opens a file for reading if that does not block.
    fn open_cached(&self, _path: &Path) -> Option<File> {
        None
    }

    /// Fills the whole buffer if that does not block, and returns whether it has.
    fn read_cached(&self, _file: &File, _offset: u64, _buffer: &mut [u8]) -> bool {
        false
    }

    /// Makes a file at least `len` bytes long.
    fn allocate(&self, file: &File, len: u64) -> io::Result<Allocation> {
        if file.metadata()?.len() < len {
            file.set_len(len)?;
        }
        Ok(Allocation::LengthOnly)
    }

    /// Deallocates a range of a file.
    fn punch(&self, _file: &File, _offset: u64, _len: u64) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns the end of a file that was reserved and never written.
    fn unwritten_end(&self, _file: &File) -> Option<Range<u64>> {
        None
    }
}

/// Uses only the fallbacks.
#[derive(Debug)]
pub(super) struct Portable;

impl System for Portable {}
