//! Changes a backup under its lock. The previous backup stays whole wherever a run ends, and
//! whenever its last requests take effect.
//!
//! A conditional put creates each index under the next number. A take-over first saves the index
//! again, so the number that the former run would use is gone.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use futures::TryStreamExt as _;
use waymark_macros::boxed;

use super::disk::delete_all;
use super::folder::{BackupFolder, encode_lock};
use super::{BucketBackup, BundleCheck, BundleDefect, OpenBackup, PAUSES, with_retries};
use crate::backup::{Backup, BackupError, OnProgress, ShardSource};
use crate::bucket::{BucketError, BucketErrorKind};

/// A take-over gives up after so many indexes that former runs have written just before it.
const MOST_LATE_INDEXES: usize = 4;

/// One run's right to change a backup. Call [`Self::release`] however the run ends, also after
/// cancelling a call.
#[derive(Debug)]
pub struct BackupLock {
    backup: BucketBackup,
    run: u64,
    since_ms: i64,
    /// What the lock may hold while it is this run's. Once it is taken, that is one content.
    contents: Vec<Bytes>,
    /// Whether an index may yet appear. Without the lock, a sweep could take its bundles first.
    is_index_in_doubt: bool,
    accepts_loss: bool,
    accepted: Vec<BundleDefect>,
}

impl BucketBackup {
    /// Prepares the lock of a run with a random number. Makes no request.
    #[must_use]
    pub fn lock(&self, run: u64, now_ms: i64) -> BackupLock {
        BackupLock {
            backup: self.clone(),
            run,
            since_ms: now_ms,
            contents: Vec::new(),
            is_index_in_doubt: false,
            accepts_loss: false,
            accepted: Vec::new(),
        }
    }
}

impl BackupLock {
    fn folder(&self) -> &BackupFolder {
        &self.backup.folder
    }

    /// Lets the run finish although objects of bundles cannot be read, unless the backup that it
    /// replaces has a copy of their records.
    pub fn accept_loss(&mut self) {
        self.accepts_loss = true;
    }

    /// Returns the bundles that the run has saved although they are not whole.
    #[must_use]
    pub fn accepted_defects(&self) -> &[BundleDefect] {
        &self.accepted
    }

    /// Takes the lock, and returns the previous backup. Ask for checkpoints only afterwards: a
    /// sweep may have deleted the bundles of an earlier one.
    ///
    /// # Errors
    /// If the bucket is not the cluster's, fails or ignores conditions, the index cannot be used,
    /// or another run has the lock and this one does not take over.
    #[boxed]
    pub async fn begin(&mut self, takes_over: bool) -> Result<OpenBackup, BackupError> {
        self.backup.check_claim().await?;
        self.take(takes_over).await?;
        for _ in 0..MOST_LATE_INDEXES {
            let mut previous = self.backup.open().await?;
            // The run removes only listed objects, so it now removes none of a later run.
            self.check_own().await?;
            if !self.is_index_in_doubt {
                return Ok(previous);
            }
            previous.number += 1;
            if self.save(previous.number, &previous.backup).await? {
                return Ok(previous);
            }
        }
        Err(self.taken_over())
    }

    /// Replaces the previous backup with one of the sources, which began at `time_ms`.
    ///
    /// # Errors
    /// If a source or the bucket fails, an object of a bundle is missing, or another run has taken
    /// over. The next run uses the objects that this one has written.
    pub async fn update(
        &mut self,
        OpenBackup { backup: previous, disk, number }: OpenBackup,
        sources: Vec<impl ShardSource>,
        time_ms: i64,
        progress: OnProgress<'_>,
    ) -> Result<Backup, BackupError> {
        // Runs that keep failing must not pile up segments that the cluster has dropped since.
        let mut wanted: BTreeSet<String> = previous.paths();
        for source in &sources {
            let manifest = source.manifest();
            wanted.extend(manifest.segments().map(|(key, _)| manifest.path(key)));
        }
        disk.keep_only(&wanted).await?;
        let updated = previous.copy_all(&disk, sources, time_ms, progress).await?;
        Box::pin(self.check_replacement(&previous, &updated)).await?;
        self.check_own().await?;
        if !self.save(number + 1, &updated).await? {
            return Err(self.taken_over());
        }
        self.check_own().await?;
        disk.keep_only(&updated.paths()).await?;
        disk.remove_superseded().await?;
        Ok(updated)
    }

    /// No copy goes before its replacement was read: the new bundles take the place of the previous
    /// backup's segments, and of the bundles that compaction has rewritten.
    async fn check_replacement(
        &mut self,
        previous: &Backup,
        updated: &Backup,
    ) -> Result<(), BackupError> {
        let store = &self.backup.store;
        previous.check_replaceable(store, &updated.given_up_since(previous)?).await?;
        let check = BundleCheck::NewSince(previous);
        let found = match updated.check_bundles(store, check, &drop).await {
            Err(BackupError::DamagedBundles(found)) => found,
            checked => return checked,
        };
        previous.check_replaceable(store, &found).await?;
        if !self.accepts_loss {
            return Err(BackupError::DamagedBundles(found));
        }
        self.accepted = found;
        Ok(())
    }

    /// Takes the lock and removes the backup, whatever its index holds.
    ///
    /// # Errors
    /// If the bucket fails, or another run has the lock and this one does not take over.
    #[boxed]
    pub async fn delete(&mut self, takes_over: bool) -> Result<(), BackupError> {
        self.take(takes_over).await?;
        let (folder, mut names) = (self.folder(), Vec::new());
        let mut listing = folder.bucket.list(&folder.path());
        while let Some(object) = listing.try_next().await? {
            names.extend(Some(object.name).filter(|name| *name != folder.lock_name()));
        }
        self.check_own().await?;
        // The oldest index goes first and the segments last, so what seems a backup is whole.
        for number in folder.indexes().await?.into_keys() {
            folder.bucket.delete(&[folder.index_name(number)]).await?;
        }
        delete_all(folder.bucket.as_ref(), &names).await?;
        self.is_index_in_doubt = false;
        Ok(())
    }

    /// Removes the lock, if it is this run's.
    ///
    /// # Errors
    /// If it may stay.
    pub async fn release(self) -> Result<(), BackupError> {
        let folder = self.folder();
        let stays = |why: String| BackupError::LockStays { name: folder.name.clone(), why };
        if self.contents.is_empty()
            || !self.is_own().await.map_err(|error| stays(error.to_string()))?
        {
            return Ok(());
        }
        if self.is_index_in_doubt {
            return Err(stays("a new index may still arrive".to_owned()));
        }
        // Not repeated here, though the store's client may do so. A deletion that arrives late hits
        // the next run's lock, and that run then fails as if it were taken over.
        folder.bucket.delete(&[folder.lock_name()]).await.map_err(|error| stays(error.to_string()))
    }

    async fn take(&mut self, takes_over: bool) -> Result<(), BackupError> {
        let folder = self.folder().clone();
        let other = with_retries(|| folder.read_lock()).await?;
        if let Some(other) = other.as_ref().filter(|_| !takes_over) {
            return Err(folder.locked(other));
        }
        self.is_index_in_doubt = other.is_some();
        let own = match self.put_lock(other.is_some()).await? {
            Some(content) => content,
            None => {
                // An earlier attempt may have taken effect, or the store's client has repeated it.
                let winner = with_retries(|| folder.read_lock()).await?.unwrap_or_default();
                if !self.contents.contains(&winner) {
                    return Err(folder.locked(&winner));
                }
                winner
            }
        };
        if self.put_lock(false).await?.is_some() {
            return Err(BackupError::IgnoresConditions);
        }
        self.contents = vec![own];
        Ok(())
    }

    /// Puts the lock, and returns its content unless one exists. Each attempt has a content of its
    /// own: else a failed one that arrives late could give the lock back to a run that has lost it.
    async fn put_lock(&mut self, replaces: bool) -> Result<Option<Bytes>, BucketError> {
        let (bucket, name) = (Arc::clone(&self.folder().bucket), self.folder().lock_name());
        let mut pauses = PAUSES.into_iter();
        loop {
            let content = encode_lock(self.since_ms, self.run, self.contents.len());
            self.contents.push(content.clone());
            let put = match replaces {
                true => bucket.put(&name, content.clone()).await,
                false => bucket.put_if_absent(&name, content.clone()).await,
            };
            let is_busy =
                put.as_ref().is_err_and(|error| error.kind == BucketErrorKind::Unavailable);
            match pauses.next().filter(|_| is_busy) {
                Some(pause) => tokio::time::sleep(pause).await,
                None => return Ok(is_created(put)?.then_some(content)),
            }
        }
    }

    async fn is_own(&self) -> Result<bool, BucketError> {
        let lock = with_retries(|| self.folder().read_lock()).await?;
        Ok(lock.is_some_and(|lock| self.contents.contains(&lock)))
    }

    async fn check_own(&self) -> Result<(), BackupError> {
        if self.is_own().await? { Ok(()) } else { Err(self.taken_over()) }
    }

    fn taken_over(&self) -> BackupError {
        BackupError::TakenOver(self.folder().name.clone())
    }

    /// Creates an index, reads it back, and removes the older ones. Returns `false` if another run
    /// has used the number.
    async fn save(&mut self, number: u64, backup: &Backup) -> Result<bool, BackupError> {
        self.is_index_in_doubt = true;
        let folder = self.folder().clone();
        let (bucket, name, index) = (&folder.bucket, folder.index_name(number), backup.encode());
        let is_new = is_created(with_retries(|| bucket.put_if_absent(&name, index.clone())).await)?;
        if with_retries(|| folder.read(&name)).await?.is_none_or(|stored| stored != index) {
            if !is_new {
                return Ok(false);
            }
            bucket.delete(std::slice::from_ref(&name)).await?;
            let why =
                format!("{name} reads back differently from what was written: check the store");
            return Err(BucketError::new(BucketErrorKind::Damaged, why).into());
        }
        self.is_index_in_doubt = false;
        let indexes = with_retries(|| folder.indexes()).await?;
        let older: Vec<_> =
            indexes.range(..number).map(|(old, _)| folder.index_name(*old)).collect();
        delete_all(bucket.as_ref(), &older).await?;
        Ok(true)
    }
}

/// Returns whether a conditional put has created its object.
fn is_created(outcome: Result<(), BucketError>) -> Result<bool, BucketError> {
    match outcome {
        Err(error) if error.kind == BucketErrorKind::Exists => Ok(false),
        outcome => outcome.map(|()| true),
    }
}
