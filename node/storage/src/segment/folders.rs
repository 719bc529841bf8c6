//! Creates and syncs a replica's folders, and removes them when the replica is gone for good. Its
//! remaining tasks cannot recreate them. Never decides which files are valid.

use std::io::{self, ErrorKind};

use tokio::time::{Instant, sleep};
use waymark_node_base::mutants;
use waymark_proto::ids::{PartitionId, ReplicaKey, TopicPartition};

use super::key::SegmentKey;
use super::references::links_last;
use super::replica::{ReplicaStore, io_error};
use super::store_context::StoreContext;
use crate::disk::{FREED_PER_STEP, OpenMode, PAUSE_PER_STEP};
use crate::shard_store::StoreError;

/// The folder of all replicas' folders.
pub(super) const SHARDS: &str = "shards";

fn folder_of(key: ReplicaKey) -> String {
    format!("{SHARDS}/{}-{}", key.shard.0, key.incarnation)
}

impl StoreContext {
    /// Removes the folder and the rows of a replica that is not open.
    pub(crate) async fn remove_replica(&self, key: ReplicaKey) -> Result<(), StoreError> {
        self.clear_table(key).await;
        let folder = folder_of(key);
        self.disk.remove_dir(&folder).await.map_err(io_error(&folder))?;
        // A reader that outlived the replica may have opened one of its links again.
        self.linked.close_all();
        self.sync_names_in(SHARDS).await.map(drop).map_err(io_error(SHARDS))
    }

    /// Frees the segments of a replica that is not open, in small steps. Returns whether it got to
    /// the end before `until`.
    pub(crate) async fn shrink_replica(&self, key: ReplicaKey, until: Instant) -> io::Result<bool> {
        let folder = folder_of(key);
        let names = self.disk.list(&folder).await?;
        for name in names {
            let Some(at) = partition_of(&name) else { continue };
            let partition = format!("{folder}/{name}");
            for file in links_last(at, self.disk.list(&partition).await?) {
                let mut is_gone = false;
                while !is_gone {
                    let began = Instant::now();
                    is_gone = self.shrink_file(&format!("{partition}/{file}")).await?;
                    sleep(began.elapsed() * PAUSE_PER_STEP).await;
                    if Instant::now() >= until {
                        return Ok(false);
                    }
                }
            }
            self.disk.remove_dir(&partition).await?;
        }
        Ok(true)
    }

    /// Cuts a file's end off, or removes a file that is short or has another name. Returns whether
    /// the name is gone.
    async fn shrink_file(&self, path: &str) -> io::Result<bool> {
        let file = self.disk.open(path, OpenMode::Existing).await?;
        let rest = file.len().await?.saturating_sub(FREED_PER_STEP);
        if rest > 0 && file.names().await? == 1 {
            return file.set_len(rest).await.map(|()| false);
        }
        // The last handle would free the blocks, on the runtime's thread.
        drop(file);
        self.disk.remove(path).await.map(|()| true)
    }

    /// Syncs a folder. Returns `false` if it does not exist. That is not a failed sync (S4): there
    /// was nothing to write, and other syncs are unaffected.
    pub(super) async fn sync_names_in(&self, folder: &str) -> io::Result<bool> {
        match self.disk.sync_dir(folder).await {
            Err(error)
                if error.kind() == ErrorKind::NotFound
                    && !mutants::planted!("removed-folder-synced") =>
            {
                Ok(false)
            }
            outcome => self.synced(outcome).map(|()| true),
        }
    }
}

impl ReplicaStore {
    pub(super) fn folder(&self) -> String {
        folder_of(self.key)
    }

    pub(super) fn partition_folder(&self, at: TopicPartition) -> String {
        format!("{}/{}.{}", self.folder(), at.topic, at.partition.0)
    }

    pub(super) fn path(&self, key: SegmentKey) -> String {
        format!("{}.log", self.stem(key))
    }

    /// Creates a folder, unless the replica has ended.
    pub(super) async fn make_folder(&self, folder: &str) -> Result<(), StoreError> {
        // Hold the lock: a removal between the check and the creation would leak the folder.
        let ended = self.ended.lock().await;
        if *ended {
            return Err(io_error(folder)(io::Error::other("this replica has stopped")));
        }
        self.context.disk.create_dir(folder).await.map_err(io_error(folder))
    }

    /// Stops all further writes, although pulls, readers and repairs may still hold the store. Its
    /// files now belong to a new instance or are about to be removed.
    pub(crate) async fn end(&self) {
        let _turn = self.io.lock().await;
        let _publishing = self.publishing.lock().await;
        *self.ended.lock().await = true;
        self.forget_partitions();
        self.close_links();
        // Keeps a scrub from reporting the checkpoint file as missing.
        self.known().checkpoint = None;
    }

    /// Returns whether the replica has ended. Its files may go from then on, which is no damage.
    pub async fn has_ended(&self) -> bool {
        *self.ended.lock().await
    }

    /// Marks a partition's folder and its parent as needing a sync. Call this after creating a
    /// file: a concurrent checkpoint may have synced them just before the file existed.
    pub(super) fn mark_folder_unsynced(&self, at: TopicPartition) {
        let mut known = self.known();
        known.new_names.insert(self.partition_folder(at));
        known.new_names.insert(self.folder());
    }

    /// Syncs this replica's folder and its parents.
    pub(super) async fn sync_folders(&self) -> io::Result<()> {
        for folder in [self.folder().as_str(), SHARDS, ""] {
            if !self.context.sync_names_in(folder).await? {
                return Err(ErrorKind::NotFound.into());
            }
        }
        Ok(())
    }
}

/// The partition whose folder has this name.
pub(super) fn partition_of(folder: &str) -> Option<TopicPartition> {
    let (topic, number) = folder.rsplit_once('.')?;
    let partition = PartitionId(number.parse().ok()?);
    Some(TopicPartition { topic: topic.parse().ok()?, partition })
}
