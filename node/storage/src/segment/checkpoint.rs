//! Writes checkpoints in the order of S6, and loads one at startup (S5). The caller decides when.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::sync::Arc;

use bytes::Bytes;
use tokio::time::Instant;
use waymark_macros::boxed;
use waymark_node_base::mutants;
use waymark_node_state::Row;
use waymark_node_state::rows::{PartitionExtent, is_packed};
use waymark_proto::ids::{ReplicaKey, TopicPartition};

use super::damage::ASIDE;
use super::key::SegmentKey;
use super::manifest::{self, FileExtent, Files, Manifest, ManifestRows, ROW_FILES};
use super::partition::{PartitionSegments, Segment};
use super::references::{Companion, companion, links_last};
use super::removal::Extents;
use super::replica::{ReplicaStore, io_error};
use super::staged::NOTE;
use super::store_context::StoreContext;
use super::walk::Flaw;
use super::write::WritePass;
use crate::disk::OpenMode;
use crate::raft_record::LogId;
use crate::shard_store::{Checkpoint, Cut, StoreError};
use crate::tables::Rows;

impl ReplicaStore {
    /// Loads the checkpoint and truncates all files to it (S5).
    pub(crate) async fn open(
        context: Arc<StoreContext>,
        key: ReplicaKey,
        purged: Option<LogId>,
    ) -> Result<Self, StoreError> {
        context.trusted()?;
        let replica = Self::new(context, key);
        let loaded = replica.load().await?;
        let applied = loaded.as_ref().map(|loaded| loaded.checkpoint.applied);
        if applied < purged {
            // Checked first, because the segments above this checkpoint may be the only copy.
            let found = if applied.is_some() { "an older copy" } else { "missing" };
            let what =
                format!("it is {found}: the journal was truncated beyond the newest checkpoint");
            return Err(StoreError::Damaged { path: replica.checkpoint_path(), offset: 0, what });
        }
        if loaded.is_some() {
            // The previous process may have died before the rename was durable, and from now on the
            // log may be purged up to this checkpoint.
            replica.sync_folders().await.map_err(io_error(&replica.checkpoint_path()))?;
        }
        let groups = loaded.as_ref().map(Manifest::group_rows).unwrap_or_default();
        let groups = replica.open_groups(groups).await?;
        let (checkpoint, files) = match loaded {
            Some(loaded) => (Some(loaded.checkpoint), loaded.files),
            None => (None, Files::new()),
        };
        let unfinished = replica.unfinished_pull(checkpoint.as_ref()).await?;
        {
            let mut known = replica.known();
            known.partitions = segments_of(&files);
            known.checkpoint = checkpoint;
            known.groups = Arc::new(groups);
        }
        let pulled = unfinished.as_ref().map(|manifest| &manifest.files);
        replica.cut_back(&files, pulled.unwrap_or(&Files::new())).await?;
        if let Some(unfinished) = unfinished {
            replica.resume_pull(unfinished, &files).await?;
        }
        replica.check_newest(&files).await?;
        Ok(replica)
    }

    pub(super) fn checkpoint_path(&self) -> String {
        format!("{}/checkpoint", self.folder())
    }

    async fn load(&self) -> Result<Option<Manifest>, StoreError> {
        let (folder, path) = (self.folder(), self.checkpoint_path());
        let names = self.context.disk.list(&folder).await.map_err(io_error(&folder))?;
        if !names.iter().any(|name| name == "checkpoint") {
            return Ok(None);
        }
        let file = self.context.disk.open(&path, OpenMode::Read).await.map_err(io_error(&path))?;
        let len = usize::try_from(file.len().await.map_err(io_error(&path))?).unwrap_or(usize::MAX);
        let bytes = file.read_at(0, len).await.map_err(io_error(&path))?;
        let damaged = |what: String| StoreError::Damaged { path: path.clone(), offset: 0, what };
        let encoded = manifest::from_file(&bytes).map_err(|error| damaged(error.to_string()))?;
        manifest::decode(encoded).map(Some).map_err(|error| damaged(error.to_string()))
    }

    /// Truncates files to their lengths in the checkpoint and removes those it does not list.
    /// Pulled data is kept.
    async fn cut_back(&self, files: &Files, pulled: &Files) -> Result<(), StoreError> {
        for (at, extents) in files {
            let pulled: BTreeSet<SegmentKey> =
                pulled.get(at).into_iter().flatten().map(|extent| extent.key(*at)).collect();
            for extent in extents {
                self.cut_file(*at, extent, pulled.contains(&extent.key(*at))).await?;
            }
        }
        let (disk, folder) = (&self.context.disk, self.folder());
        let named = files.keys().chain(pulled.keys());
        let folders: BTreeMap<String, TopicPartition> =
            named.map(|at| (self.partition_folder(*at), *at)).collect();
        for name in disk.list(&folder).await.map_err(io_error(&folder))? {
            let path = format!("{folder}/{name}");
            if name == "checkpoint" || name == ASIDE || (name == NOTE && !pulled.is_empty()) {
                continue;
            }
            let Some(at) = folders.get(&path) else {
                if name.starts_with("checkpoint") || name.starts_with(NOTE) {
                    disk.remove(&path).await.map_err(io_error(&path))?;
                } else {
                    disk.remove_dir(&path).await.map_err(io_error(&path))?;
                }
                continue;
            };
            // No byte of a segment that was only pulled is trusted.
            let pulled = pulled.get(at).into_iter().flatten().map(|file| (file.key(*at), 0));
            let named = files.get(at).into_iter().flatten().map(|it| (it.key(*at), it.bytes));
            self.clean_folder(*at, &pulled.chain(named).collect()).await?;
        }
        Ok(())
    }

    /// Removes all files from a partition's folder that do not belong to `segments`, which maps
    /// them to trusted lengths.
    async fn clean_folder(
        &self,
        at: TopicPartition,
        segments: &BTreeMap<SegmentKey, u64>,
    ) -> Result<(), StoreError> {
        let (disk, folder) = (&self.context.disk, self.partition_folder(at));
        let named: BTreeSet<String> = segments.keys().map(|key| self.path(*key)).collect();
        let mut companions: BTreeMap<SegmentKey, Vec<Companion>> = BTreeMap::new();
        for name in links_last(at, disk.list(&folder).await.map_err(io_error(&folder))?) {
            let path = format!("{folder}/{name}");
            match companion(at, &name).filter(|(key, _)| segments.contains_key(key)) {
                Some((key, kind)) => companions.entry(key).or_default().push(kind),
                None if named.contains(&path) => {}
                None => disk.remove(&path).await.map_err(io_error(&path))?,
            }
        }
        for (key, found) in companions {
            let believed = segments.get(&key).copied().unwrap_or(0);
            self.restore_references(key, &found, believed).await?;
        }
        Ok(())
    }

    async fn cut_file(
        &self,
        at: TopicPartition,
        extent: &FileExtent,
        pulled: bool,
    ) -> Result<(), StoreError> {
        let key = extent.key(at);
        let path = self.path(key);
        let disk = &self.context.disk;
        let damaged = |position: u64, found: &str| {
            let what = format!("the checkpoint expects {} bytes, but {found}", extent.bytes);
            let offset = Some(extent.base);
            self.note_damage(key, Flaw { position, end: None, offset, what });
            Ok(())
        };
        // Open read-only: creating a missing file would hide that it was missing.
        let file = match disk.open(&path, OpenMode::Read).await {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                return damaged(0, "the file is missing");
            }
            file => file.map_err(io_error(&path))?,
        };
        let len = file.len().await.map_err(io_error(&path))?;
        if len < extent.bytes {
            return damaged(len, "the file is shorter");
        }
        if len > extent.bytes && !pulled {
            let cut =
                async { disk.open(&path, OpenMode::Write).await?.set_len(extent.bytes).await };
            cut.await.map_err(io_error(&path))?;
        }
        Ok(())
    }

    /// Returns the rows in the checkpoint's own file, sorted by key.
    #[must_use]
    pub fn checkpoint_rows(&self) -> Rows {
        let rows = rows_of(self.checkpoint()).into_iter();
        rows.map(|row| (row.key.into(), row.value.into())).collect()
    }

    /// Makes a cut durable (S6): writes and syncs the replica's pending segment data, then writes
    /// the checkpoint file. Apply may continue meanwhile; the caller has already waited for the
    /// journal's barrier. Finally removes files that no checkpoint lists and no pull holds (S7).
    ///
    /// # Errors
    /// On an I/O error, or if a merge meets a damaged row file. The previous checkpoint remains
    /// valid.
    #[boxed]
    pub async fn write_checkpoint(self: &Arc<Self>, cut: Cut) -> Result<Checkpoint, StoreError> {
        self.write_counted(cut, None).await
    }

    /// Like [`Self::write_checkpoint`], but replaces all row files. `summaries` has the row of
    /// every group's summary at the cut.
    ///
    /// # Errors
    /// Also with [`StoreError::Damaged`], if neither the tables nor the row files have a group.
    #[boxed]
    pub async fn repair_checkpoint(
        self: &Arc<Self>,
        cut: Cut,
        summaries: Vec<Row>,
    ) -> Result<Checkpoint, StoreError> {
        self.write_counted(cut, Some(summaries)).await
    }

    async fn write_counted(
        self: &Arc<Self>,
        cut: Cut,
        summaries: Option<Vec<Row>>,
    ) -> Result<Checkpoint, StoreError> {
        let began = Instant::now();
        let written = self.write_cut(cut, summaries).await;
        match &written {
            Ok(_) => self.context.stats.checkpoints.observe(began.elapsed()),
            Err(_) => self.context.stats.failed_checkpoints.one(),
        }
        written
    }

    async fn write_cut(
        self: &Arc<Self>,
        mut cut: Cut,
        summaries: Option<Vec<Row>>,
    ) -> Result<Checkpoint, StoreError> {
        self.context.trusted()?;
        let (index, compute) = (cut.applied.index, self.context.tables.compute());
        let lost = usize::from(mutants::planted!("table-row-lost") && cut.rows.len() > 1);
        let changes = cut.rows.split_off(lost);
        self.context.update_table(self.key, &changes).await;
        let previous = self.checkpoint();
        let (packed, mut rows): (ManifestRows, ManifestRows) = {
            let changed = move || manifest::with_changes(rows_of(previous), changes).into_iter();
            compute.run(move || changed().partition(|row| is_packed(&row.key))).await
        };
        let groups = self.flush_groups(packed, index, summaries).await?;
        let turn = self.turn_to_prepare().await;
        self.write_waiting(WritePass::ALL).await?;
        let extents: Extents =
            rows.iter().filter_map(|row| extent_of(&row.key, &row.value)).collect();
        let mut files = self.files_of(&extents, index);
        if !groups.files.is_empty() {
            files.insert(ROW_FILES, groups.files.iter().map(|file| file.extent).collect());
        }
        if let Some(turn) = turn {
            self.until_all_are_prepared(turn).await;
        }
        if !mutants::planted!("checkpoint-without-sync") {
            self.sync().await?;
        }
        rows.extend(groups.newest.iter().cloned());
        let key = self.key;
        let encoded = compute.run(move || manifest::encode(key, &cut, rows, &files)).await;
        let checkpoint = self.publish(encoded).await?;
        self.adopt_groups(groups);
        self.retire(&extents, index).await;
        Ok(checkpoint)
    }

    /// Returns the file extents as of the cut. The files may already contain later appends.
    fn files_of(&self, extents: &Extents, index: u64) -> Files {
        let known = self.known();
        let files = |at, row| Some(files_at(known.partitions.get(at)?, row, index));
        extents.iter().map(|(at, row)| (*at, files(at, row).unwrap_or_default())).collect()
    }

    /// Durably replaces the checkpoint, so that a restart recovers from this one.
    pub(super) async fn publish(&self, encoded: Bytes) -> Result<Checkpoint, StoreError> {
        let _turn = self.publishing.lock().await;
        self.publish_in_turn(&encoded).await?;
        let damaged = |error: manifest::Unreadable| error.at(self.checkpoint_path());
        let checkpoint = manifest::decode(encoded).map_err(damaged)?.checkpoint;
        self.known().checkpoint = Some(checkpoint.clone());
        Ok(checkpoint)
    }

    /// Writes the checkpoint file. The caller must hold `publishing`.
    pub(super) async fn publish_in_turn(&self, encoded: &Bytes) -> Result<(), StoreError> {
        self.write_manifest(&self.checkpoint_path(), encoded).await
    }

    /// Replaces the file at `path` with a manifest, atomically and durably.
    pub(super) async fn write_manifest(
        &self,
        path: &str,
        encoded: &Bytes,
    ) -> Result<(), StoreError> {
        let fresh = format!("{path}.new");
        let disk = &self.context.disk;
        self.make_folder(&self.folder()).await?;
        let write = async {
            let file = disk.open(&fresh, OpenMode::Write).await?;
            file.set_len(0).await?;
            file.write_at(0, vec![manifest::to_file(encoded)]).await?;
            self.context.synced(file.sync().await)?;
            disk.rename(&fresh, path).await?;
            self.sync_folders().await
        };
        write.await.map_err(io_error(path))
    }
}

fn rows_of(checkpoint: Option<Checkpoint>) -> ManifestRows {
    // The checkpoint in memory has been decoded before, so decoding cannot fail.
    let manifest = checkpoint.and_then(|checkpoint| manifest::decode(checkpoint.encoded).ok());
    manifest.map(|manifest| manifest.rows).unwrap_or_default()
}

fn extent_of(key: &[u8], value: &[u8]) -> Option<(TopicPartition, PartitionExtent)> {
    PartitionExtent::of(key, value).map(|row| (row.at, row))
}

/// Returns the files of a partition as of the cut at `index`, where its row was `row`.
fn files_at(partition: &PartitionSegments, row: &PartitionExtent, index: u64) -> Vec<FileExtent> {
    let log = partition.log_at(index).into_iter().filter_map(|segment| extent(segment, row));
    let unfinished = row.rewrite.filter(|rewrite| rewrite.bytes > 0).map(|rewrite| FileExtent {
        base: rewrite.base,
        generation: rewrite.generation,
        next: rewrite.written_to,
        bytes: rewrite.bytes,
        max_timestamp: rewrite.max_timestamp,
        unfinished: true,
    });
    log.chain(unfinished).collect()
}

/// Returns the part of a segment that the partition's row covers.
fn extent(segment: &Segment, row: &PartitionExtent) -> Option<FileExtent> {
    let Segment { base, generation, next, bytes, max_timestamp, .. } = *segment;
    let whole = FileExtent { base, generation, next, bytes, max_timestamp, unfinished: false };
    let has_active = row.segment_bytes > 0;
    if base >= row.next_offset || (!has_active && mutants::planted!("seal-drops-files")) {
        return None;
    }
    if has_active && base == row.segment_base {
        return Some(FileExtent {
            next: row.next_offset,
            bytes: u64::try_from(row.segment_bytes).unwrap_or(0),
            max_timestamp: row.segment_max_timestamp,
            ..whole
        });
    }
    // A segment entirely below the log start, or offloaded, is never read again.
    (next > row.local_start).then_some(whole)
}

/// Builds the partitions' state from a checkpoint's file list.
pub(super) fn segments_of(files: &Files) -> BTreeMap<TopicPartition, PartitionSegments> {
    files.iter().map(|(at, extents)| (*at, PartitionSegments::stored(extents))).collect()
}
