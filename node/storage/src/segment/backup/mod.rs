//! A backup directory: one checkpoint of each shard, and the segments that it lists. Never talks to
//! a node.
//!
//! ```text
//! index                                          all manifests, and each segment's checksum
//! segments/SHARD-RECOVERIES/TOPIC_ID.PARTITION/  segments, named as in a data directory
//! ```
//!
//! Equal names mean equal bytes, and segments only grow. So a later backup appends to the files of
//! the earlier one, which stays whole until the index is replaced. `in_bucket` keeps the same
//! files as objects.

mod error;
mod gaps;
mod in_bucket;
mod index;
mod lost_groups;
mod lost_pages;
mod restore;
mod shard;
mod update;
mod verified;

pub use error::BackupError;
pub use in_bucket::{
    BackupInspection, BackupListing, BackupLock, BackupVerdict, BucketBackup, BucketDisk,
    BundleCheck, BundleDefect, HeldBundles, OpenBackup, copy_bundles, held_bundles, list_in_bucket,
};
pub use index::Backup;
pub use lost_groups::LostGroups;
pub use shard::ShardManifest;
pub use update::ShardSource;

/// Is called with the size of each piece of work that is done, in bytes.
pub type OnProgress<'a> = &'a (dyn Fn(u64) + Sync);
