//! A shard's manifest in a backup, and the paths of its segments.

use bytes::Bytes;
use waymark_node_state::groups::GroupView;
use waymark_node_state::rows::{
    CONTENT_PREFIX, PackedKey, PartitionExtent, RememberedDamage, SUMMARY_PREFIX, bundle_of,
    content_prefix, damage_of, is_packed, read_summary,
};
use waymark_node_state::tiering::Bundle;
use waymark_node_state::{NotLoaded, ShardState};
use waymark_proto::ids::{ShardId, TopicId, TopicPartition};
use waymark_proto::stored::StoredRow;

use super::BackupError;
use super::gaps::ShardGaps;
use crate::disk::Disk;
use crate::raft_record::LogId;
use crate::segment::key::SegmentKey;
use crate::segment::manifest::{self, FileExtent, Files, Manifest, ROW_FILES};
use crate::segment::row_files::MergedRows;
use crate::shard_store::{Checkpoint, StoreError};
use crate::tables::Rows;

/// The folder of all shards' folders.
pub(super) const SEGMENTS: &str = "segments";

/// One checkpoint of a shard.
#[derive(Debug, Clone)]
pub struct ShardManifest {
    pub(super) checkpoint: Checkpoint,
    /// Without unfinished rewrites and the hidden copies of moves, which a restore abandons.
    pub(super) files: Files,
    /// A recovery may drop committed batches, after which the same segment gets other bytes.
    pub(super) recoveries: u64,
    /// What stands in for lost records, once a restore has accepted their loss.
    pub(super) gaps: ShardGaps,
}

pub(super) fn newer(why: impl std::error::Error) -> BackupError {
    BackupError::Newer(why.to_string())
}

impl ShardManifest {
    /// Decodes the manifest of a shard that has been recovered so many times.
    ///
    /// # Errors
    /// If a newer version wrote it.
    pub fn decode(encoded: Bytes, recoveries: u64) -> Result<Self, BackupError> {
        let mut decoded = manifest::decode(encoded).map_err(newer)?;
        decoded.files.values_mut().for_each(|extents| extents.retain(|it| !it.unfinished));
        let extents =
            decoded.rows.iter().filter_map(|row| PartitionExtent::of(&row.key, &row.value));
        for hidden in extents.filter(|extent| extent.is_hidden) {
            decoded.files.remove(&hidden.at);
        }
        Ok(Self {
            checkpoint: decoded.checkpoint,
            files: decoded.files,
            recoveries,
            gaps: ShardGaps::default(),
        })
    }

    /// Returns the shard.
    #[must_use]
    pub fn shard(&self) -> ShardId {
        self.checkpoint.shard
    }

    /// Returns the last entry that the checkpoint includes.
    #[must_use]
    pub fn applied(&self) -> LogId {
        self.checkpoint.applied
    }

    /// Returns the size of all segments.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.segments().map(|(_, extent)| extent.bytes).sum()
    }

    /// Returns whether a segment belongs to the checkpoint.
    #[must_use]
    pub fn lists(&self, key: SegmentKey) -> bool {
        let extents = self.files.get(&key.at);
        extents.is_some_and(|all| all.binary_search_by_key(&key, |it| it.key(key.at)).is_ok())
    }

    /// Returns the topic and the largest timestamp of each partition's oldest segment.
    pub fn oldest_segments(&self) -> impl Iterator<Item = (TopicId, i64)> {
        let partitions = self.files.iter().filter(|(at, _)| **at != ROW_FILES);
        partitions.filter_map(|(at, all)| Some((at.topic, all.first()?.max_timestamp)))
    }

    pub(super) fn decoded(&self) -> Result<Manifest, BackupError> {
        manifest::decode(self.checkpoint.encoded.clone()).map_err(newer)
    }

    /// Rebuilds the shard's state, without its groups if they are packed.
    ///
    /// # Errors
    /// If a newer version wrote it.
    pub fn state(&self) -> Result<ShardState, BackupError> {
        self.state_with(Rows::new())
    }

    fn state_with(&self, mut rows: Rows) -> Result<ShardState, BackupError> {
        let others = self.decoded()?.rows.into_iter().filter(|row| !is_packed(&row.key));
        rows.extend(others.map(|row| (row.key.into(), row.value.into())));
        ShardState::from_rows(self.shard(), &rows).map_err(newer)
    }

    /// Like [`Self::state`], but with the packed groups that are `wanted` or must stay loaded. The
    /// others are read one at a time, so that a backup of millions of groups fits into memory.
    ///
    /// # Errors
    /// Also if a row file of the backup cannot be read.
    pub async fn state_with_groups(
        &self,
        backup: &dyn Disk,
        is_wanted: &(dyn Fn(GroupView<'_>) -> bool + Sync),
    ) -> Result<ShardState, BackupError> {
        match self.rows_of_groups(backup, is_wanted).await {
            Err(BackupError::Store(StoreError::Damaged { path, what, .. })) => {
                Err(BackupError::DamagedFiles(vec![format!("{path} cannot be read: {what}")]))
            }
            rows => self.state_with(rows?),
        }
    }

    async fn rows_of_groups(
        &self,
        backup: &dyn Disk,
        is_wanted: &(dyn Fn(GroupView<'_>) -> bool + Sync),
    ) -> Result<Rows, BackupError> {
        let (packed, path_of) = (self.decoded()?.group_rows(), |key| self.path(key));
        let open =
            |prefix| MergedRows::open(backup, &path_of, &packed.files, &packed.newest, prefix);
        let (mut summaries, mut contents) =
            (open(SUMMARY_PREFIX).await?, open(CONTENT_PREFIX).await?);
        let (mut next, mut rows) = (contents.next().await?, Rows::new());
        while let Some(StoredRow { key, value }) = summaries.next().await? {
            let name = PackedKey::read(&key).map_err(newer)?.group().to_owned();
            let (prefix, mut content) = (content_prefix(&name), Rows::new());
            while let Some(row) = next.take_if(|row| row.key.starts_with(&prefix)) {
                content.push((row.key.into(), row.value.into()));
                next = contents.next().await?;
            }
            let group = NotLoaded { name, summary: read_summary(&value).map_err(newer)? };
            if group.summary.is_pinned || is_wanted(group.unpack(&content).map_err(newer)?.view()) {
                rows.push((key.into(), value.into()));
                rows.extend(content);
            }
        }
        Ok(rows)
    }

    /// Returns the bundles that the checkpoint names, by partition and offset.
    ///
    /// # Errors
    /// If a newer version wrote them.
    pub fn bundles(&self) -> Result<Vec<(TopicPartition, Bundle)>, BackupError> {
        let rows = self.decoded()?.rows;
        let bundles = rows.iter().filter_map(|row| bundle_of(&row.key, &row.value).transpose());
        bundles.collect::<Result<_, _>>().map_err(newer)
    }

    /// Returns what the shard knew of damage in the bucket.
    pub(super) fn damage(&self) -> Result<Vec<(TopicPartition, RememberedDamage)>, BackupError> {
        let rows = self.decoded()?.rows;
        let damage = rows.iter().filter_map(|row| damage_of(&row.key, &row.value).transpose());
        damage.collect::<Result<_, _>>().map_err(newer)
    }

    /// Checks that the segments have all records, as a backup in a directory needs.
    ///
    /// # Errors
    /// If some are in the bucket.
    pub fn check_all_local(&self) -> Result<(), BackupError> {
        if self.bundles()?.is_empty() { Ok(()) } else { Err(BackupError::Offloaded) }
    }

    pub(super) fn segments(&self) -> impl Iterator<Item = (SegmentKey, FileExtent)> + use<> {
        let all = self.files.iter().flat_map(|(at, all)| all.iter().map(|it| (it.key(*at), *it)));
        all.collect::<Vec<_>>().into_iter()
    }

    pub(super) fn folder(&self, key: SegmentKey) -> String {
        let (shard, at) = (self.shard(), key.at);
        format!("{SEGMENTS}/{shard}-{}/{}.{}", self.recoveries, at.topic, at.partition)
    }

    pub(super) fn path(&self, key: SegmentKey) -> String {
        format!("{}/{}.log", self.folder(key), key.stem())
    }
}
