//! A backup in the cluster's bucket. It copies the local segments, and only names the bundles: no
//! sweep deletes what an index names, or anything while a backup has its lock (S37).
//!
//! ```text
//! CLUSTER_ID/backups/NAME/LOCK                          while a command changes the backup
//! CLUSTER_ID/backups/NAME/index/NUMBER                  the highest one counts
//! CLUSTER_ID/backups/NAME/segments/….log/FROM-TO-CRC    a range of a segment
//! ```
//!
//! | file | owns |
//! |---|---|
//! | `folder` | the names of locks and indexes, and reading them |
//! | `listing` | all backups of a cluster, and the bundles that they hold |
//! | `lock` | every change of a backup, in a safe order |
//! | `disk`, `file` | segments as files that consist of objects |
//! | `offloaded` | checking the objects of bundles, and copying them for a restore |
//! | `replacement` | whether a run would delete the last copy of records |
//! | `inspection` | whether a backup has all its objects |

mod disk;
mod file;
mod folder;
mod inspection;
mod listing;
mod lock;
mod offloaded;
mod replacement;

use std::sync::Arc;
use std::time::Duration;

use waymark_macros::boxed;
use waymark_proto::ids::ClusterId;

pub use self::disk::BucketDisk;
use self::folder::BackupFolder;
pub use self::inspection::{BackupInspection, BackupVerdict};
pub use self::listing::{BackupListing, HeldBundles, held_bundles, list_in_bucket};
pub use self::lock::BackupLock;
pub use self::offloaded::{BundleCheck, BundleDefect, copy_bundles};
use super::{Backup, BackupError};
use crate::bucket::{BucketError, BucketErrorKind};
use crate::bundles::BundleStore;

const LONGEST_NAME: usize = 64;
/// An object of a segment is at most as large as a part of a bundle.
const CHUNKS_PER_OBJECT: u64 = 8;
/// The pauses before a request is repeated, so that one failure does not end hours of work.
const PAUSES: [Duration; 3] =
    [Duration::from_millis(250), Duration::from_secs(1), Duration::from_secs(4)];

/// A backup of one name, which need not exist.
#[derive(Debug, Clone)]
pub struct BucketBackup {
    store: BundleStore,
    folder: BackupFolder,
}

/// What a backup in the bucket had at one moment.
#[derive(Debug)]
pub struct OpenBackup {
    /// Its index, without shards if no run has finished.
    pub backup: Backup,
    /// Its segments.
    pub disk: BucketDisk,
    /// The number of the index; 0 if there is none.
    number: u64,
}

impl BucketBackup {
    /// Names a backup. Makes no request.
    ///
    /// # Errors
    /// If a store or a file system might take the name for something else.
    pub fn new(store: BundleStore, cluster: ClusterId, name: &str) -> Result<Self, BackupError> {
        Self::check_name(name)?;
        let bucket = Arc::clone(store.bucket());
        Ok(Self { store, folder: BackupFolder { bucket, cluster, name: name.to_owned() } })
    }

    /// Names a backup that a listing has found. Makes no request.
    #[must_use]
    pub fn listed(store: BundleStore, cluster: ClusterId, listing: &BackupListing) -> Self {
        let bucket = Arc::clone(store.bucket());
        Self { store, folder: BackupFolder { bucket, cluster, name: listing.name.clone() } }
    }

    /// Checks the name of a backup.
    ///
    /// # Errors
    /// If a store or a file system might take it for something else.
    pub fn check_name(name: &str) -> Result<(), BackupError> {
        let is_plain = |character: char| character.is_ascii_alphanumeric();
        let is_legal = name.len() <= LONGEST_NAME
            && name.starts_with(is_plain)
            && name.ends_with(is_plain)
            && name.chars().all(|character| is_plain(character) || "._-".contains(character));
        if is_legal { Ok(()) } else { Err(BackupError::IllegalName) }
    }

    /// Returns whether the backup is locked or finished; `None` if it has no object.
    ///
    /// # Errors
    /// If the bucket fails.
    pub async fn describe(&self) -> Result<Option<BackupListing>, BackupError> {
        listing::describe(&self.folder).await
    }

    /// Checks that the cluster uses this bucket, so that its sweeps see the backup. Returns the
    /// number of the claim there, or 0 if that is unreadable.
    ///
    /// # Errors
    /// If the cluster's claim is not there, or the bucket fails.
    pub async fn check_claim(&self) -> Result<u64, BackupError> {
        let cluster = self.folder.cluster;
        let name = crate::bucket::names::claim(cluster);
        let claim = with_retries(|| self.folder.read(&name)).await?;
        let claim = claim.ok_or(BackupError::Unclaimed(cluster))?;
        let text = String::from_utf8_lossy(&claim);
        Ok(text.split_whitespace().next().and_then(|number| number.parse().ok()).unwrap_or(0))
    }

    /// Reads the index, and lists the segments. Ignores the lock, which a dead cluster's last run
    /// may have left: a reader notices each object that a run removes meanwhile.
    ///
    /// # Errors
    /// If the bucket fails, or the index is damaged or of a newer format.
    #[boxed]
    pub async fn open(&self) -> Result<OpenBackup, BackupError> {
        let (number, backup) = self.folder.load().await?;
        let object_bytes = CHUNKS_PER_OBJECT * self.store.settings().chunk_bytes.0;
        let disk = with_retries(|| BucketDisk::list_from(&self.folder, object_bytes)).await?;
        Ok(OpenBackup { backup, disk, number })
    }
}

/// Repeats a request while the store is unavailable. A late effect of it must do no harm.
pub(super) async fn with_retries<T, F>(request: impl Fn() -> F) -> Result<T, BucketError>
where
    F: Future<Output = Result<T, BucketError>>,
{
    for pause in PAUSES {
        match request().await {
            Err(error) if error.kind == BucketErrorKind::Unavailable => {}
            outcome => return outcome,
        }
        tokio::time::sleep(pause).await;
    }
    request().await
}
