//! Brings a backup up to date: appends the missing bytes, syncs them, replaces the index, and only
//! then removes the files that it no longer lists.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use async_trait::async_trait;
use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use waymark_proto::ids::ClusterId;

use super::index::SavedShard;
use super::shard::SEGMENTS;
use super::verified::{VerifiedPrefix, next_chunk};
use super::{Backup, BackupError, OnProgress, ShardManifest};
use crate::disk::{Disk, OpenMode};
use crate::segment::key::SegmentKey;
use crate::segment::replica::io_error;

/// Shards that are copied at a time, so that the network and the disks work side by side.
const SHARDS_AT_ONCE: usize = 4;

/// A checkpoint whose files a node keeps until this is dropped.
#[async_trait]
pub trait ShardSource: Send {
    /// Returns the checkpoint.
    fn manifest(&self) -> &ShardManifest;

    /// Reads at least one byte of a segment, and at most `most`.
    async fn read(&mut self, key: SegmentKey, from: u64, most: usize) -> io::Result<Bytes>;

    /// Switches to a new checkpoint after a read has failed, or gives up.
    async fn renew(&mut self, cause: io::Error) -> Result<(), BackupError>;
}

impl Backup {
    /// Returns the backup that the next one of this cluster builds on, which may be empty.
    ///
    /// # Errors
    /// As [`Self::load`], and if the directory belongs to another cluster.
    pub async fn previous(disk: &dyn Disk, live: ClusterId) -> Result<Self, BackupError> {
        match Self::load(disk).await? {
            None => Ok(Self::empty(live)),
            Some(backup) if backup.cluster == live => Ok(backup),
            Some(backup) => Err(BackupError::OtherCluster { saved: backup.cluster, live }),
        }
    }

    /// Returns how many bytes of these checkpoints the directory lacks. Writes nothing.
    ///
    /// # Errors
    /// If a checkpoint is older than its backup, or the disk cannot take the bytes.
    pub async fn missing_bytes(
        &self,
        disk: &dyn Disk,
        sources: &[impl ShardSource],
    ) -> Result<u64, BackupError> {
        let mut needed = 0;
        for manifest in sources.iter().map(ShardSource::manifest) {
            self.continued_by(manifest)?;
            for (key, extent) in manifest.segments() {
                needed += extent.bytes.saturating_sub(length(disk, &manifest.path(key)).await?);
            }
        }
        let free = disk.space().await.map_err(io_error("."))?.free;
        if needed > free { Err(BackupError::NoRoom { needed, free }) } else { Ok(needed) }
    }

    /// Replaces this backup with one of the sources, which began at `time_ms`.
    ///
    /// # Errors
    /// If a source has bundles, or it or the disk fails. The directory still holds a whole backup
    /// then, and the next update uses the bytes that this one has copied.
    pub async fn update(
        self,
        disk: &dyn Disk,
        sources: Vec<impl ShardSource>,
        time_ms: i64,
        progress: OnProgress<'_>,
    ) -> Result<Self, BackupError> {
        if self.shards.is_empty() {
            // Without an index, nothing would say whose segments an interrupted backup has left.
            self.save(disk).await?;
        }
        let updated = self.copy_all(disk, sources, time_ms, progress).await?;
        // A source may have switched to a newer checkpoint since the caller saw it.
        updated.manifests().try_for_each(ShardManifest::check_all_local)?;
        let (listed, before) = (updated.paths(), self.paths());
        let folders: BTreeSet<&str> = listed.difference(&before).map(|it| parent(it)).collect();
        for folder in folders {
            disk.sync_dir(folder).await.map_err(io_error(folder))?;
        }
        updated.save(disk).await?;
        remove_unlisted(disk, &listed).await?;
        Ok(updated)
    }

    /// Appends the missing bytes, and returns the backup whose index may replace this one's.
    pub(super) async fn copy_all(
        &self,
        disk: &dyn Disk,
        sources: Vec<impl ShardSource>,
        time_ms: i64,
        progress: OnProgress<'_>,
    ) -> Result<Self, BackupError> {
        let copies = stream::iter(sources).map(|source| self.copy(disk, source, progress));
        let copies = copies.buffer_unordered(SHARDS_AT_ONCE);
        let shards = copies.map_ok(|saved| (saved.manifest.shard(), saved)).try_collect().await?;
        Ok(Self { cluster: self.cluster, time_ms, shards })
    }

    /// Returns the saved shard whose files a checkpoint shares.
    fn continued_by(&self, manifest: &ShardManifest) -> Result<Option<&SavedShard>, BackupError> {
        let saved = self.shards.get(&manifest.shard());
        match saved.filter(|saved| saved.manifest.recoveries == manifest.recoveries) {
            Some(saved) if saved.manifest.applied().index > manifest.applied().index => {
                Err(BackupError::Diverged(manifest.shard()))
            }
            saved => Ok(saved),
        }
    }

    async fn copy(
        &self,
        disk: &dyn Disk,
        mut source: impl ShardSource,
        progress: OnProgress<'_>,
    ) -> Result<SavedShard, BackupError> {
        loop {
            match self.copy_checkpoint(disk, &mut source, progress).await {
                Err(BackupError::Source(cause)) => source.renew(cause).await?,
                outcome => return outcome,
            }
        }
    }

    async fn copy_checkpoint(
        &self,
        disk: &dyn Disk,
        source: &mut impl ShardSource,
        progress: OnProgress<'_>,
    ) -> Result<SavedShard, BackupError> {
        let (manifest, mut segments) = (source.manifest().clone(), BTreeMap::new());
        let before = self.continued_by(&manifest)?;
        for (key, extent) in manifest.segments() {
            let there = length(disk, &manifest.path(key)).await?;
            let saved = before.and_then(|before| before.segments.get(&key)).copied();
            let intact = saved.filter(|saved| saved.bytes <= there);
            let mut prefix = intact.unwrap_or(VerifiedPrefix::empty(key));
            if prefix.bytes < extent.bytes {
                append(disk, source, key, &mut prefix, extent.bytes, progress).await?;
            }
            if (prefix.bytes, prefix.next) != (extent.bytes, extent.next) {
                return Err(BackupError::Diverged(manifest.shard()));
            }
            if saved != intact {
                // The file was lost, so its name is new although the index lists it.
                for folder in ancestors(&manifest.folder(key)).chain([""]) {
                    disk.sync_dir(folder).await.map_err(io_error(folder))?;
                }
            }
            segments.insert(key, prefix);
        }
        Ok(SavedShard { manifest, segments })
    }

    /// Returns the paths of all segments and of their folders.
    pub(super) fn paths(&self) -> BTreeSet<String> {
        let mut paths = BTreeSet::new();
        for saved in self.shards.values() {
            for key in saved.segments.keys() {
                paths.extend(ancestors(&saved.manifest.path(*key)).map(str::to_owned));
            }
        }
        paths
    }
}

/// Extends a segment to `to` bytes, and verifies what it has written.
async fn append(
    disk: &dyn Disk,
    source: &mut impl ShardSource,
    key: SegmentKey,
    prefix: &mut VerifiedPrefix,
    to: u64,
    progress: OnProgress<'_>,
) -> Result<(), BackupError> {
    let path = source.manifest().path(key);
    let failed = io_error(&path);
    disk.create_dir(parent(&path)).await.map_err(&failed)?;
    let file = disk.open(&path, OpenMode::Write).await.map_err(&failed)?;
    // An interrupted backup may have left frames here, of which a power cut may have torn any.
    match prefix.extend(&file, key, to, &drop).await {
        // A bucket reports a damaged object in this way.
        Err(error) if error.kind() == ErrorKind::InvalidData => {}
        verified => drop(verified.map_err(&failed)?),
    }
    let mut from = prefix.bytes;
    while from < to {
        let data = source.read(key, from, next_chunk(from, to)).await;
        let data = data.map_err(BackupError::Source)?;
        let bytes = data.len() as u64;
        file.write_at(from, vec![data]).await.map_err(&failed)?;
        from += bytes;
        progress(bytes);
    }
    prefix.extend(&file, key, to, &drop).await.map_err(&failed)?;
    file.sync().await.map_err(&failed)?;
    Ok(())
}

/// Returns the length of a file, which is 0 if it is missing.
async fn length(disk: &dyn Disk, path: &str) -> Result<u64, BackupError> {
    match async { disk.open(path, OpenMode::Read).await?.len().await }.await {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(0),
        length => Ok(length.map_err(io_error(path))?),
    }
}

async fn remove_unlisted(disk: &dyn Disk, listed: &BTreeSet<String>) -> Result<(), BackupError> {
    let mut folders = vec![SEGMENTS.to_owned()];
    while let Some(folder) = folders.pop() {
        for name in disk.list(&folder).await.map_err(io_error(&folder))? {
            let path = format!("{folder}/{name}");
            match (listed.contains(&path), name.ends_with(".log")) {
                (true, true) => {}
                (true, false) => folders.push(path),
                (false, true) => disk.remove(&path).await.map_err(io_error(&path))?,
                (false, false) => match disk.remove_dir(&path).await {
                    // Another program has put this file here.
                    Err(error) if error.kind() == ErrorKind::NotADirectory => {}
                    removed => removed.map_err(io_error(&path))?,
                },
            }
        }
    }
    Ok(())
}

fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(folder, _)| folder)
}

/// Returns a path and its folders, without the root.
fn ancestors(path: &str) -> impl Iterator<Item = &str> {
    std::iter::successors(Some(path), |path| Some(parent(path))).take_while(|it| !it.is_empty())
}
