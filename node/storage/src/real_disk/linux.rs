//! Linux's own calls for files, and what is known of its file systems. No other file of the node
//! makes a call that only Linux has.

use std::fs::File;
use std::io::{self, IoSliceMut};
use std::num::NonZeroU64;
use std::ops::Range;
use std::path::Path;

use rustix::fs::{
    Advice, CWD, FallocateFlags, FsWord, Mode, OFlags, ResolveFlags, SeekFrom, fadvise, fallocate,
    openat2, seek,
};
use rustix::io::{Errno, ReadWriteFlags};

use super::system::{FileSystem, Portable, System};
use crate::disk::Allocation;

/// The magic numbers of file systems.
const EXT4: FsWord = 0xef53;
const XFS: FsWord = 0x5846_5342;
const BTRFS: FsWord = 0x9123_683e;
const ZFS: FsWord = 0x2fc1_2fc1;
const F2FS: FsWord = 0xf2f5_2010;
const TMPFS: FsWord = 0x0102_1994;

/// Before this version of Linux, `syncfs` does not report write-back errors.
const SYNCFS_TELLS: (u32, u32) = (5, 8);
/// The first version of Linux that can open a file from its cache of names alone.
const RESOLVES_CACHED: (u32, u32) = (5, 12);

#[derive(Debug)]
pub(super) struct Linux;

impl System for Linux {
    fn file_system(&self, file: &File) -> FileSystem {
        let release = rustix::system::uname().release().to_string_lossy().into_owned();
        known_of(rustix::fs::fstatfs(file).map_or(0, |about| about.f_type), &release)
    }

    fn direct_flag(&self) -> Option<i32> {
        Some(OFlags::DIRECT.bits().cast_signed())
    }

    fn sync_all(&self, file: &File) -> io::Result<()> {
        Ok(rustix::fs::syncfs(file)?)
    }

    /// The advice drops only pages that are clean already, which few of a fresh write are. Without
    /// the last byte it never drops the last page, which the next write would have to read.
    fn start_write_back(&self, file: &File, bytes: &Range<u64>) {
        self.evict(file, &(bytes.start..bytes.end.saturating_sub(1)));
    }

    fn evict(&self, file: &File, bytes: &Range<u64>) {
        if let Some(len) = NonZeroU64::new(bytes.end.saturating_sub(bytes.start)) {
            // If the advice is refused, the pages stay, and the next sync writes the dirty ones.
            let _ = fadvise(file, bytes.start, Some(len), Advice::DontNeed);
        }
    }

    fn open_cached(&self, path: &Path) -> Option<File> {
        let flags = OFlags::RDONLY | OFlags::CLOEXEC;
        openat2(CWD, path, flags, Mode::empty(), ResolveFlags::CACHED).ok().map(File::from)
    }

    fn read_cached(&self, file: &File, offset: u64, buffer: &mut [u8]) -> bool {
        let (len, slices) = (buffer.len(), &mut [IoSliceMut::new(buffer)]);
        // A short read may mean the end of the file or of the cached range.
        rustix::io::preadv2(file, slices, offset, ReadWriteFlags::NOWAIT) == Ok(len)
    }

    fn allocate(&self, file: &File, len: u64) -> io::Result<Allocation> {
        match fallocate(file, FallocateFlags::empty(), 0, len) {
            Err(Errno::OPNOTSUPP) => Portable.allocate(file, len),
            result => Ok(result.map(|()| Allocation::Reserved)?),
        }
    }

    fn punch(&self, file: &File, offset: u64, len: u64) -> io::Result<()> {
        Ok(fallocate(file, FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE, offset, len)?)
    }

    /// ext4 and XFS report reserved blocks that were never written as a hole.
    fn unwritten_end(&self, file: &File) -> Option<Range<u64>> {
        let hole = seek(file, SeekFrom::Hole(0)).ok()?;
        let is_last = seek(file, SeekFrom::Data(hole)) == Err(Errno::NXIO);
        is_last.then_some(hole..file.metadata().ok()?.len())
    }
}

/// Returns what is known of a kind of file system on a release of Linux. Only listed ones are
/// trusted: `syncfs` does not reach the storage behind FUSE or 9p and hides the errors below
/// overlayfs, and no test can show that.
fn known_of(kind: FsWord, release: &str) -> FileSystem {
    let mut numbers = release.split(['.', '-']).map(|number| number.parse::<u32>().unwrap_or(0));
    let version = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
    FileSystem {
        reserves_room: [EXT4, XFS, BTRFS, ZFS, F2FS].contains(&kind),
        overwrites_in_place: [EXT4, XFS].contains(&kind),
        syncs_all: version >= SYNCFS_TELLS && [EXT4, XFS, BTRFS, F2FS, TMPFS].contains(&kind),
        holes_free_space: [EXT4, XFS, F2FS, TMPFS].contains(&kind),
        opens_cached: version >= RESOLVES_CACHED && [EXT4, XFS, BTRFS, F2FS, TMPFS].contains(&kind),
        unlinks_open_files: [EXT4, XFS, BTRFS, ZFS, F2FS, TMPFS].contains(&kind),
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt as _;

    use super::*;

    const FUSE: FsWord = 0x6573_5546;
    const NINE_P: FsWord = 0x0102_1997;
    const NFS: FsWord = 0x6969;
    const OVERLAYFS: FsWord = 0x794c_7630;

    #[test]
    fn syncfs_is_trusted_from_linux_5_8_on() {
        for release in ["5.8.0", "5.8-rc1", "5.10.0-28-amd64", "6.1.0"] {
            assert!(known_of(EXT4, release).syncs_all, "{release}");
        }
        for release in ["5.7.19", "4.18.0-513.el8.x86_64", "unknown", ""] {
            assert!(!known_of(EXT4, release).syncs_all, "{release}");
        }
    }

    #[test]
    fn a_file_system_that_is_not_listed_is_trusted_with_nothing() {
        for kind in [FUSE, NINE_P, NFS, OVERLAYFS, 0] {
            assert_eq!(known_of(kind, "6.1.0"), FileSystem::default(), "{kind:#x}");
        }
    }

    #[test]
    fn holes_do_not_count_on_file_systems_that_copy_on_write() {
        let frees = |kind| known_of(kind, "6.1.0").holes_free_space;
        assert_eq!([EXT4, XFS, BTRFS, ZFS].map(frees), [true, true, false, false]);
    }

    #[test]
    fn a_hole_with_data_behind_it_is_not_the_unwritten_end() {
        let file = tempfile::tempfile().unwrap();
        file.set_len(4 << 20).unwrap();
        file.write_all_at(b"data", 2 << 20).unwrap();
        assert!(Linux.unwritten_end(&file).is_none_or(|end| end.start > 2 << 20));
    }
}
