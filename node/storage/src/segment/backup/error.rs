//! Why a backup cannot be written or read. Paths are relative to the backup's directory.

use std::io;

use waymark_proto::ids::{ClusterId, ShardId};

use crate::shard_store::StoreError;

/// The number of damaged files that a message names.
const NAMED: usize = 20;

/// An error of a backup directory.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// Reading or writing a file failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The directory has no index, and holds a file of this name.
    #[error(
        "the directory holds {0:?} but no file `index`, so it is not a backup: name the directory of a backup, or an \
         empty one for a new backup"
    )]
    Foreign(String),
    /// No backup into the directory has finished.
    #[error("the directory holds no finished backup: run `waymark cluster backup` to its end")]
    Unfinished,
    /// The index cannot be trusted.
    #[error(
        "the file `index` is damaged ({0}): use another copy of the backup, or back up into an empty directory"
    )]
    DamagedIndex(&'static str),
    /// Segments are damaged or missing; a sentence for each.
    #[error(
        "{} of the backup's files cannot be used. Take them from another copy of the backup, or delete them and \
         back up again:\n  {}",
        .0.len(),
        .0[..NAMED.min(.0.len())].join("\n  ")
    )]
    DamagedFiles(Vec<String>),
    /// The checksums match, but this program does not understand the content.
    #[error("a newer version of Waymark wrote the data ({0}): run this command with that version")]
    Newer(String),
    /// The directory belongs to another cluster.
    #[error(
        "the directory holds a backup of cluster {saved}, but the nodes belong to cluster {live}: give each cluster, \
         also a restored one, a directory of its own"
    )]
    OtherCluster {
        /// The backup's cluster.
        saved: ClusterId,
        /// The cluster that answers.
        live: ClusterId,
    },
    /// The cluster has lost data that the backup has.
    #[error(
        "shard {0} does not continue its backup, as if the nodes' disks had been rolled back: keep this backup, and \
         back up into an empty directory"
    )]
    Diverged(ShardId),
    /// The disk cannot take the data.
    #[error("the data needs {needed} bytes, and the disk has {free} free: free some space")]
    NoRoom {
        /// Bytes to write.
        needed: u64,
        /// Bytes that are free.
        free: u64,
    },
    /// The cluster did not send a shard.
    #[error("cannot read a shard: {0}")]
    Source(io::Error),
}
