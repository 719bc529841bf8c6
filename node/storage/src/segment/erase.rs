//! Makes sure that an erasure overlooks no file (S24): one that belongs to no known segment, or a
//! link to a journal file that no running replica knows. Never changes a segment.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use waymark_macros::boxed;
use waymark_proto::ids::TopicPartition;

use super::damage::ASIDE;
use super::folders::{SHARDS, partition_of};
use super::key::SegmentKey;
use super::manifest::ROW_FILES;
use super::references::{Companion, companion};
use super::removal::PendingRemoval;
use super::repair::FRESH;
use super::replica::{ReplicaStore, io_error};
use super::store_context::StoreContext;
use crate::shard_store::StoreError;

impl ReplicaStore {
    /// Durably removes the obsolete files of partitions, and all copies of damaged bytes. No pull
    /// of this replica may be running.
    ///
    /// # Errors
    /// On an I/O error, or with [`StoreError::StillThere`] if a file has to stay for now.
    #[boxed]
    pub async fn remove_leftovers(&self, partitions: &[TopicPartition]) -> Result<(), StoreError> {
        let _turn = self.io.lock().await;
        for at in partitions {
            let strays = self.strays(*at).await?;
            {
                let mut known = self.known();
                for key in strays.iter().filter_map(|(_, key)| *key) {
                    known.pulled.remove(&key);
                    known.obsolete.push(PendingRemoval::Segment(key));
                }
            }
            self.remove_obsolete().await;
            for (path, _) in self.strays(*at).await? {
                if self.holds.load(Ordering::SeqCst) > 0 || path.ends_with(FRESH) {
                    return Err(StoreError::StillThere {
                        path,
                        why: "a snapshot transfer or a repair is using it",
                    });
                }
                self.context.disk.remove(&path).await.map_err(io_error(&path))?;
            }
            self.sync_folder(&self.partition_folder(*at)).await?;
        }
        // Only now: a repair makes its copy before it gives up its file.
        let (disk, aside) = (&self.context.disk, format!("{}/{ASIDE}", self.folder()));
        disk.remove_dir(&aside).await.map_err(io_error(&aside))?;
        self.sync_folder(&self.folder()).await?;
        let of_the_shard = format!("{SHARDS}/{}-", self.key.shard.0);
        let names = disk.list(SHARDS).await.map_err(io_error(SHARDS))?;
        let mut folders = names.iter().map(|name| format!("{SHARDS}/{name}"));
        match folders.find(|path| path.starts_with(&of_the_shard) && *path != self.folder()) {
            Some(path) => {
                Err(StoreError::StillThere { path, why: "its replica is being replaced" })
            }
            None => self.sync_folder(SHARDS).await,
        }
    }

    /// Returns the partitions that have a directory on the disk or segments in memory, whether or
    /// not the replica's state still has them.
    ///
    /// # Errors
    /// On an I/O error.
    pub async fn partitions_with_files(&self) -> Result<BTreeSet<TopicPartition>, StoreError> {
        let folder = self.folder();
        let names = self.context.disk.list(&folder).await.map_err(io_error(&folder))?;
        let mut all: BTreeSet<_> = names.iter().filter_map(|name| partition_of(name)).collect();
        all.extend(self.known().all_segments().map(|(key, _)| key.at));
        all.remove(&ROW_FILES);
        Ok(all)
    }

    /// Returns whether the replica has any segment of a partition, even one that it has replaced.
    #[must_use]
    pub fn has_segments(&self, at: TopicPartition) -> bool {
        self.known().partitions.get(&at).is_some_and(|segments| segments.all().next().is_some())
    }

    async fn sync_folder(&self, folder: &str) -> Result<(), StoreError> {
        self.context.sync_names_in(folder).await.map(drop).map_err(io_error(folder))
    }

    /// Returns the files in a partition's folder that belong to none of its segments.
    async fn strays(
        &self,
        at: TopicPartition,
    ) -> Result<BTreeSet<(String, Option<SegmentKey>)>, StoreError> {
        let folder = self.partition_folder(at);
        let names = self.context.disk.list(&folder).await.map_err(io_error(&folder))?;
        let file = |name: String| {
            let key = name.split('.').next().and_then(|stem| SegmentKey::of_stem(at, stem));
            (format!("{folder}/{name}"), key)
        };
        let known = self.known();
        let files = names.into_iter().map(file);
        Ok(files.filter(|(_, key)| key.is_none_or(|key| known.segment(key).is_none())).collect())
    }
}

impl StoreContext {
    /// Checks that `replicas` know every link to a journal file, and that no removed one can come
    /// back after a power cut.
    pub(crate) async fn check_all_links(
        &self,
        replicas: &[Arc<ReplicaStore>],
    ) -> Result<(), StoreError> {
        for name in self.list_durably(SHARDS).await? {
            let folder = format!("{SHARDS}/{name}");
            let replica = replicas.iter().find(|replica| replica.folder() == folder);
            for name in self.list_durably(&folder).await? {
                let Some(at) = partition_of(&name) else { continue };
                let folder = format!("{folder}/{name}");
                for name in self.list_durably(&folder).await? {
                    if let Some((key, Companion::Link(file))) = companion(at, &name)
                        && !replica.is_some_and(|replica| replica.holds(key, file))
                    {
                        let why = "no running replica knows this link to a journal file";
                        return Err(StoreError::StillThere {
                            path: format!("{folder}/{name}"),
                            why,
                        });
                    }
                }
            }
        }
        Ok(())
    }

    /// Closes the cached handles of journal files, so that none keeps an unlinked file readable.
    pub(crate) fn close_linked_files(&self) {
        self.linked.close_all();
    }

    async fn list_durably(&self, folder: &str) -> Result<Vec<String>, StoreError> {
        let names = self.disk.list(folder).await.map_err(io_error(folder))?;
        self.sync_names_in(folder).await.map_err(io_error(folder))?;
        Ok(names)
    }
}
