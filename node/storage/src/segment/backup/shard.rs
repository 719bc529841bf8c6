//! A shard's manifest in a backup, and the paths of its segments.

use bytes::Bytes;
use waymark_node_state::ShardState;
use waymark_node_state::rows::{PartitionExtent, RememberedDamage, bundle_of, damage_of};
use waymark_node_state::tiering::Bundle;
use waymark_proto::ids::{ShardId, TopicId, TopicPartition};

use super::BackupError;
use super::gaps::ShardGaps;
use crate::raft_record::LogId;
use crate::segment::key::SegmentKey;
use crate::segment::manifest::{self, FileExtent, Files};
use crate::shard_store::Checkpoint;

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

fn newer(why: impl std::error::Error) -> BackupError {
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
            decoded.rows.iter().filter_map(|(key, value)| PartitionExtent::of(key, value));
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
        self.files.iter().filter_map(|(at, all)| Some((at.topic, all.first()?.max_timestamp)))
    }

    /// Rebuilds the shard's state.
    ///
    /// # Errors
    /// If a newer version wrote it.
    pub fn state(&self) -> Result<ShardState, BackupError> {
        let rows = manifest::decode(self.checkpoint.encoded.clone()).map_err(newer)?.rows;
        ShardState::from_rows(self.shard(), &rows).map_err(newer)
    }

    /// Returns the bundles that the checkpoint names, by partition and offset.
    ///
    /// # Errors
    /// If a newer version wrote them.
    pub fn bundles(&self) -> Result<Vec<(TopicPartition, Bundle)>, BackupError> {
        let (_, rows, _) =
            manifest::decode_in_place(self.checkpoint.encoded.clone()).map_err(newer)?;
        let bundles = rows.iter().filter_map(|row| bundle_of(&row.key, &row.value).transpose());
        bundles.collect::<Result<_, _>>().map_err(newer)
    }

    /// Returns what the shard knew of damage in the bucket.
    pub(super) fn damage(&self) -> Result<Vec<(TopicPartition, RememberedDamage)>, BackupError> {
        let (_, rows, _) =
            manifest::decode_in_place(self.checkpoint.encoded.clone()).map_err(newer)?;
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
