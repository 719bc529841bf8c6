//! Lets a restore pass over the records that a backup has lost. Fillers take their place, as after
//! compaction, so every other record keeps its offset. Changes the backup only in memory.
//!
//! The result depends on nothing but the backup and its loss, and is part of the index. So nodes
//! that have found different losses get different cluster ids.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::ops::Range;

use bytes::{Bytes, BytesMut};
use waymark_node_state::ShardState;
use waymark_node_state::tiering::{Bundle, UploadId};
use waymark_proto::checksum::crc32c;
use waymark_proto::ids::{ClusterId, ReplicaKey, TopicPartition};

use super::in_bucket::with_retries;
use super::index::SavedShard;
use super::lost_pages::RemainingBatches;
use super::verified::VerifiedPrefix;
use super::{Backup, BackupError, BundleCheck, BundleDefect, OnProgress, ShardManifest};
use crate::bucket::names::{PartitionFolder, UploadedObject};
use crate::bundles::{BundleStore, Chunk, ChunkList};
use crate::digest::Digest;
use crate::disk::{Disk, OpenMode};
use crate::segment::frame::frames_of;
use crate::segment::key::SegmentKey;
use crate::segment::manifest::ROW_FILES;
use crate::segment::replica::io_error;

/// What stands in for the lost records of a shard.
#[derive(Debug, Clone, Default)]
pub(super) struct ShardGaps {
    /// The frames that follow the sound start of a segment.
    pub(super) segment_ends: BTreeMap<SegmentKey, Bytes>,
    /// The new upload of each bundle with gaps.
    pub(super) uploads: BTreeMap<UploadId, GapUpload>,
}

/// A bundle with gaps, laid out like any other upload: each part starts with a frame, and follows
/// the part before it. A repair relies on that when it has to read the parts without their list.
#[derive(Debug, Clone, Default)]
pub(super) struct GapUpload {
    list: ChunkList,
    parts: Vec<PartContent>,
}

#[derive(Debug, Clone)]
enum PartContent {
    /// Adjacent intact chunks of one part in the backup.
    Copied(Vec<Chunk>),
    /// The frames that stand in for a gap.
    Fillers(Bytes),
}

impl GapUpload {
    /// Returns the chunks with records, at their places in the backup.
    pub(super) fn intact_chunks(&self) -> impl Iterator<Item = Chunk> {
        let chunks = self.parts.iter().flat_map(|part| match part {
            PartContent::Copied(chunks) => &chunks[..],
            PartContent::Fillers(_) => &[],
        });
        chunks.copied()
    }

    fn add_part(&mut self, upload: UploadId, chunks: &[Chunk], content: PartContent) {
        let (part, mut position) = (size(self.parts.len()), 0);
        for chunk in chunks {
            self.list.chunks.push(Chunk { upload, part, position, ..*chunk });
            position += chunk.bytes;
        }
        self.parts.push(content);
    }

    fn add_intact(&mut self, upload: UploadId, chunks: &[Chunk], offsets: Range<i64>) {
        let inside = chunks.iter().filter(|chunk| offsets.contains(&chunk.base_offset));
        for run in Vec::from_iter(inside.copied()).chunk_by(|a, b| a.object() == b.object()) {
            self.add_part(upload, run, PartContent::Copied(run.to_vec()));
        }
    }
}

fn size(count: usize) -> u32 {
    u32::try_from(count).unwrap_or(u32::MAX)
}

impl Backup {
    /// Reads every byte, and leaves a gap for all that is missing, damaged or archived. Returns the
    /// defects, by partition and offset. Call [`Self::accept_lost_groups`] first.
    ///
    /// # Errors
    /// If the disk or the bucket fails: an outage is no loss.
    pub async fn accept_loss(
        &mut self,
        disk: &dyn Disk,
        store: Option<&BundleStore>,
        progress: OnProgress<'_>,
    ) -> Result<Vec<BundleDefect>, BackupError> {
        let mut of_bundles = Vec::new();
        if let Some(store) = store {
            match self.check_bundles(store, BundleCheck::Bytes, progress).await {
                Err(BackupError::DamagedBundles(found)) => of_bundles = found,
                checked => checked?,
            }
        }
        let mut defects = Vec::new();
        for saved in self.shards.values_mut() {
            let mut state = saved.manifest.state()?;
            defects.extend(saved.cut_segments(disk, &mut state, self.time_ms, progress).await?);
            for defect in of_bundles.iter().rev() {
                let remote = state.partition(defect.at).and_then(|view| view.remote);
                let bundle = remote.and_then(|remote| remote.holding(defect.offsets.start));
                let Some((bundle, store)) = bundle.copied().zip(store) else { continue };
                let folder = PartitionFolder { cluster: self.cluster, at: defect.at };
                let list = match defect.lost.contains(&defect.offsets) {
                    true => ChunkList::default(),
                    false => with_retries(|| store.download_list(folder, &bundle)).await?,
                };
                saved.manifest.gaps.add_bundle(&mut state, defect, bundle, &list);
            }
            let remains = RemainingBatches { saved, disk, store, cluster: self.cluster };
            Box::pin(remains.rebuild_pages(&mut state, &[&defects[..], &of_bundles].concat()))
                .await?;
            saved.manifest.adopt(state);
        }
        defects.extend(of_bundles);
        defects.sort_by_key(|defect| (defect.at, defect.offsets.start));
        self.name_topics(&mut defects);
        Ok(defects)
    }
}

impl SavedShard {
    /// Ends each segment at its first flaw: behind it, a record's bytes could pass for a frame.
    async fn cut_segments(
        &mut self,
        disk: &dyn Disk,
        state: &mut ShardState,
        time_ms: i64,
        progress: OnProgress<'_>,
    ) -> Result<Vec<BundleDefect>, BackupError> {
        let applied = self.manifest.applied();
        let mut defects = Vec::new();
        for (key, whole) in self.segments.iter().rev() {
            if key.at == ROW_FILES {
                progress(whole.bytes);
                continue;
            }
            let path = self.manifest.path(*key);
            let mut sound = VerifiedPrefix::empty(*key);
            let what = match read_to_flaw(disk, &path, (*key, whole.bytes), &mut sound, progress)
                .await
            {
                Ok(()) if sound == *whole => continue,
                Ok(()) => format!("{path} is corrupt or truncated"),
                Err(error) if error.kind() == ErrorKind::NotFound => format!("{path} is missing"),
                Err(error) if error.kind() == ErrorKind::InvalidData => error.to_string(),
                Err(error) => return Err(io_error(&path)(error).into()),
            };
            if sound.bytes == whole.bytes || sound.next >= whole.next {
                // The frames are intact, but those of another segment.
                sound = VerifiedPrefix::empty(*key);
            }
            let mut extents = self.manifest.files.get_mut(&key.at).into_iter().flatten();
            let Some(extent) = extents.find(|extent| extent.base == key.base) else { continue };
            let gap = sound.next..whole.next;
            let batches = state.leave_gap(key.at, &gap);
            // The true time is lost. Without timestamps, retention must not take it for older.
            let append_time_ms = match extent.max_timestamp {
                ..=0 => time_ms,
                newest => newest.min(time_ms),
            };
            let frames = frames_of(&batches, (applied.index, applied.term), append_time_ms);
            extent.bytes = sound.bytes + frames.len() as u64;
            self.manifest.gaps.segment_ends.insert(*key, frames);
            let offsets = key.base..whole.next;
            defects.push(BundleDefect { at: key.at, topic: None, offsets, what, lost: vec![gap] });
        }
        Ok(defects)
    }
}

async fn read_to_flaw(
    disk: &dyn Disk,
    path: &str,
    (key, bytes): (SegmentKey, u64),
    sound: &mut VerifiedPrefix,
    progress: OnProgress<'_>,
) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Read).await?;
    match sound.extend(&file, key, bytes, progress).await {
        // The read that has met a damaged object may have begun with sound frames.
        Err(error) if error.kind() == ErrorKind::InvalidData => {
            sound.extend_in_reads_of(0, &file, key, bytes, progress).await.map(drop)
        }
        outcome => outcome.map(drop),
    }
}

impl ShardGaps {
    /// Gives a bundle a new upload, in which fillers replace the lost chunks.
    fn add_bundle(
        &mut self,
        state: &mut ShardState,
        defect: &BundleDefect,
        old: Bundle,
        old_list: &ChunkList,
    ) {
        let mut digest = Digest::default();
        digest.add(format!("{} {:?}", old.upload, defect.lost).as_bytes());
        let upload = UploadId(digest.finish());
        let stand_ins = |gap: &Range<i64>| {
            frames_of(&state.leave_gap(defect.at, gap), (0, 0), old.last_append_ms)
        };
        let highest_first: Vec<Bytes> = defect.lost.iter().rev().map(stand_ins).collect();
        let (mut planned, mut intact_from) = (GapUpload::default(), old.base_offset);
        for (gap, frames) in defect.lost.iter().zip(highest_first.into_iter().rev()) {
            planned.add_intact(upload, &old_list.chunks, intact_from..gap.start);
            let fillers = Chunk {
                bytes: size(frames.len()),
                base_offset: gap.start,
                next_offset: gap.end,
                checksum: crc32c(&frames),
                ..Chunk::default()
            };
            planned.add_part(upload, &[fillers], PartContent::Fillers(frames));
            intact_from = gap.end;
        }
        planned.add_intact(upload, &old_list.chunks, intact_from..old.next_offset);
        let list = &planned.list;
        let new = Bundle {
            upload,
            bytes: list.chunks.iter().map(|chunk| u64::from(chunk.bytes)).sum(),
            chunks: size(list.chunks.len()),
            list_checksum: crc32c(&list.encode()),
            ..old
        };
        state.replace_damaged_bundle(defect.at, new);
        self.uploads.insert(upload, planned);
    }
}

impl ShardManifest {
    /// Makes a state with gaps the checkpoint's own.
    fn adopt(&mut self, state: ShardState) {
        if !self.gaps.segment_ends.is_empty() || !self.gaps.uploads.is_empty() {
            let replica = ReplicaKey { shard: self.shard(), incarnation: 0 };
            self.checkpoint.encoded = self.encode_with(replica, state, Bytes::new(), &self.files);
        }
    }

    /// Writes those of the bundles that have gaps under a new cluster's id, and returns the others.
    ///
    /// # Errors
    /// If the bucket fails, or has lost more since the check.
    pub async fn copy_bundles_with_gaps(
        &self,
        store: &BundleStore,
        (from, to): (ClusterId, ClusterId),
        mut bundles: Vec<(TopicPartition, Bundle)>,
    ) -> Result<Vec<(TopicPartition, Bundle)>, BackupError> {
        for (at, bundle) in &bundles {
            let Some(planned) = self.gaps.uploads.get(&bundle.upload) else { continue };
            let folder = |cluster| PartitionFolder { cluster, at: *at };
            let name_of = |part| folder(to).object(UploadedObject { upload: bundle.upload, part });
            for (number, content) in (0..).zip(&planned.parts) {
                let data = match content {
                    PartContent::Copied(chunks) => {
                        download_chunks(chunks, store, folder(from), bundle).await?
                    }
                    PartContent::Fillers(frames) => frames.clone(),
                };
                let name = name_of(Some(number));
                with_retries(|| store.bucket().put(&name, data.clone())).await?;
            }
            let (name, list) = (name_of(None), planned.list.encode());
            with_retries(|| store.bucket().put(&name, list.clone())).await?;
            with_retries(|| store.verify(folder(to), bundle, &drop)).await?;
        }
        bundles.retain(|(_, bundle)| !self.gaps.uploads.contains_key(&bundle.upload));
        Ok(bundles)
    }
}

async fn download_chunks(
    chunks: &[Chunk],
    store: &BundleStore,
    folder: PartitionFolder,
    bundle: &Bundle,
) -> Result<Bytes, BackupError> {
    let mut part = BytesMut::new();
    for chunk in chunks {
        part.extend_from_slice(
            &with_retries(|| store.download_chunk(folder, bundle, *chunk)).await?,
        );
    }
    Ok(part.freeze())
}
