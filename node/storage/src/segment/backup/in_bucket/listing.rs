//! Finds a cluster's backups in its bucket, and the bundles that no sweep may delete for them.

use std::sync::Arc;

use futures::TryStreamExt as _;
use waymark_node_base::mutants;
use waymark_node_state::tiering::Bundle;
use waymark_proto::ids::{ClusterId, TopicPartition};

use super::folder::{BackupFolder, locked_since_ms};
use crate::backup::{Backup, BackupError};
use crate::bucket::{Bucket, names};

/// A backup in the bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupListing {
    /// Its name.
    pub name: String,
    /// Whether a command changes it, or has died doing so.
    pub is_locked: bool,
    /// When the lock was taken, Unix ms, unless it is unreadable.
    pub locked_since_ms: Option<i64>,
    /// Whether a run has finished, so that there is something to restore.
    pub has_index: bool,
}

/// The bundles that a backup names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldBundles {
    /// The backup's name.
    pub backup: String,
    /// Its bundles.
    pub bundles: Vec<(TopicPartition, Bundle)>,
}

async fn folders(
    bucket: &Arc<dyn Bucket>,
    cluster: ClusterId,
) -> Result<Vec<BackupFolder>, BackupError> {
    let mut names = bucket.list_folders(&names::backups(cluster)).await?;
    names.sort();
    let folder = |name| BackupFolder { bucket: Arc::clone(bucket), cluster, name };
    Ok(names.into_iter().map(folder).collect())
}

pub(super) async fn describe(folder: &BackupFolder) -> Result<Option<BackupListing>, BackupError> {
    let lock = folder.read_lock().await?;
    let index_bytes = folder.indexes().await?.pop_last().map(|(_, bytes)| bytes);
    if lock.is_none() && index_bytes.is_none() {
        let mut objects = folder.bucket.list(&folder.path());
        if objects.try_next().await?.is_none() {
            return Ok(None);
        }
    }
    // A take-over of a first run writes an index without shards.
    let empty_bytes = Backup::empty(folder.cluster).encode().len() as u64;
    Ok(Some(BackupListing {
        name: folder.name.clone(),
        is_locked: lock.is_some(),
        locked_since_ms: lock.and_then(|lock| locked_since_ms(&lock)),
        has_index: index_bytes.is_some_and(|bytes| bytes != empty_bytes),
    }))
}

/// Lists a cluster's backups by name, with two small requests for each.
///
/// # Errors
/// If the bucket fails.
pub async fn list_in_bucket(
    bucket: &Arc<dyn Bucket>,
    cluster: ClusterId,
) -> Result<Vec<BackupListing>, BackupError> {
    let mut found = Vec::new();
    for folder in folders(bucket, cluster).await? {
        found.extend(describe(&folder).await?);
    }
    Ok(found)
}

/// Returns the bundles of each finished backup. Any other bundle that a backup ever names is in a
/// checkpoint that it has asked for after this call began.
///
/// # Errors
/// If a backup is locked, an index cannot be used, or the bucket fails.
pub async fn held_bundles(
    bucket: &Arc<dyn Bucket>,
    cluster: ClusterId,
) -> Result<Vec<HeldBundles>, BackupError> {
    let mut held = Vec::new();
    for folder in folders(bucket, cluster).await? {
        // In the other order, a run could replace the index and release its lock in between.
        if let Some(lock) = folder.read_lock().await?
            && !mutants::planted!("sweep-ignores-lock")
        {
            return Err(folder.locked(&lock));
        }
        let (_, backup) = folder.load().await?;
        if !backup.shards.is_empty() && !mutants::planted!("sweep-ignores-backups") {
            let bundles = backup.bundles().map_err(|error| BackupError::UnusableIndex {
                name: folder.name.clone(),
                why: error.to_string(),
            })?;
            held.push(HeldBundles { backup: folder.name, bundles });
        }
    }
    Ok(held)
}
