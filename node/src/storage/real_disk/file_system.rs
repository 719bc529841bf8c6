//! Known properties of the file system under a data directory: whether it reports write errors, and
//! how journal flushes are best written. Never touches a file.

use std::fs::File;

/// Journal flushes of at least this size may use the page cache. Including the sync, they take at
/// most two thirds of the time of direct writes (three concurrent writers of 1 MiB: 760 to 930 MB/s
/// against 370 to 390), but more processor time. For smaller flushes, direct writes are just as
/// fast.
const CACHED_FLUSH: usize = 64 * 1024;
/// Magic numbers of ext4, XFS, btrfs, ZFS and F2FS, which reserve space on a buffered write. Others
/// may report a full disk only at the sync, which leaves the content unknown (S4, S19).
const RESERVE_ROOM: [i64; 5] = [EXT4, XFS, 0x9123_683e, 0x2fc1_2fc1, 0xf2f5_2010];
const EXT4: i64 = 0xef53;
const XFS: i64 = 0x5846_5342;

/// Before this version of Linux, `syncfs` does not report write-back errors.
const SYNCFS_TELLS: (u32, u32) = (5, 8);
/// The file system of a container without a volume. Its `syncfs` does not report errors of the
/// underlying file system.
const OVERLAYFS: i64 = 0x794c_7630;

/// How journal flushes are written on one file system.
#[derive(Debug, Clone, Copy)]
pub(super) struct FlushPolicy {
    /// Minimum size of a flush that may use the page cache.
    pub(super) cached_from: usize,
    /// Whether a written block is overwritten in place, and so syncs faster than a reserved one.
    pub(super) overwrites_in_place: bool,
}

impl FlushPolicy {
    pub(super) fn of(folder: &File) -> Self {
        let kind = rustix::fs::fstatfs(folder).map_or(0, |about| about.f_type);
        let cached_from = if RESERVE_ROOM.contains(&kind) { CACHED_FLUSH } else { usize::MAX };
        Self { cached_from, overwrites_in_place: [EXT4, XFS].contains(&kind) }
    }
}

pub(super) fn syncfs_tells(folder: &File) -> bool {
    let release = rustix::system::uname().release().to_string_lossy().into_owned();
    rustix::fs::fstatfs(folder).is_ok_and(|about| syncfs_tells_on(&release, about.f_type))
}

/// Returns whether `syncfs` reports write errors on this release of Linux and kind of file system.
fn syncfs_tells_on(release: &str, kind: i64) -> bool {
    let mut numbers = release.split(['.', '-']).map(|number| number.parse::<u32>().unwrap_or(0));
    let version = (numbers.next().unwrap_or(0), numbers.next().unwrap_or(0));
    version >= SYNCFS_TELLS && kind != OVERLAYFS
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn syncfs_is_trusted_from_linux_5_8_on() {
        for release in ["5.8.0", "5.8-rc1", "5.10.0-28-amd64", "6.1.0"] {
            assert!(syncfs_tells_on(release, EXT4), "{release}");
        }
        for release in ["5.7.19", "4.18.0-513.el8.x86_64", "unknown", ""] {
            assert!(!syncfs_tells_on(release, EXT4), "{release}");
        }
    }

    #[test]
    fn syncfs_is_never_trusted_on_overlayfs() {
        assert!(!syncfs_tells_on("6.1.0", OVERLAYFS));
    }
}
