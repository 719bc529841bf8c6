//! Reads the batches from which a restore rebuilds a lost page of aborted transactions. A batch
//! that it missed would pass for committed, so any new damage fails the restore.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};

use bytes::{Buf as _, Bytes};
use waymark_node_state::tiering::Bundle;
use waymark_node_state::transactions::LostPage;
use waymark_node_state::{FRAME_OVERHEAD, ShardState};
use waymark_proto::batch::header::ReceivedBatch;
use waymark_proto::ids::{ClusterId, TopicPartition};

use super::in_bucket::with_retries;
use super::index::SavedShard;
use super::verified::CHUNK;
use super::{BackupError, BundleDefect};
use crate::bucket::names::PartitionFolder;
use crate::bucket::{BucketError, BucketErrorKind};
use crate::bundles::BundleStore;
use crate::disk::{Disk, OpenMode};
use crate::segment::key::SegmentKey;
use crate::segment::replica::io_error;
use crate::segment::walk::{FrameReader, FrameRun, FrameStep};

/// What is left of a shard whose gaps are known.
pub(super) struct RemainingBatches<'a> {
    pub(super) saved: &'a SavedShard,
    pub(super) disk: &'a dyn Disk,
    pub(super) store: Option<&'a BundleStore>,
    pub(super) cluster: ClusterId,
}

fn add_frames(page: &mut LostPage, mut frames: Bytes) -> io::Result<()> {
    while frames.len() > FRAME_OVERHEAD {
        frames.advance(FRAME_OVERHEAD);
        page.add(&ReceivedBatch::split_from(&mut frames, false).map_err(io::Error::other)?);
    }
    Ok(())
}

impl RemainingBatches<'_> {
    /// Rebuilds the pages that these defects have cost the shard.
    pub(super) async fn rebuild_pages(
        &self,
        state: &mut ShardState,
        defects: &[BundleDefect],
    ) -> Result<(), BackupError> {
        let mut gaps_by_partition: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for defect in defects {
            gaps_by_partition.entry(defect.at).or_default().extend_from_slice(&defect.lost);
        }
        for (at, gaps) in gaps_by_partition {
            let remote = state.partition(at).and_then(|view| view.remote);
            let bundles = remote.map(|remote| remote.bundles().clone()).unwrap_or_default();
            for mut page in state.lost_pages(at, &gaps) {
                for bundle in &bundles {
                    if page.needs(&bundle.offsets()) {
                        self.read_bundle(at, bundle, &mut page).await?;
                    }
                }
                self.read_segments(at, &mut page).await?;
                state.replace_lost_page(at, page);
            }
        }
        Ok(())
    }

    async fn read_bundle(
        &self,
        at: TopicPartition,
        bundle: &Bundle,
        page: &mut LostPage,
    ) -> Result<(), BackupError> {
        let store = self.store.ok_or_else(|| {
            let why = "the backup has offloaded records: restore it from its bucket";
            BucketError::new(BucketErrorKind::Misconfigured, why)
        })?;
        let folder = PartitionFolder { cluster: self.cluster, at };
        let chunks = match self.saved.manifest.gaps.uploads.get(&bundle.upload) {
            Some(with_gaps) => with_gaps.intact_chunks().collect(),
            None => with_retries(|| store.download_list(folder, bundle)).await?.chunks,
        };
        for chunk in chunks {
            if page.needs(&chunk.offsets()) {
                let frames = with_retries(|| store.download_chunk(folder, bundle, chunk)).await?;
                add_frames(page, frames).map_err(io_error(&folder.object(chunk.object())))?;
            }
        }
        Ok(())
    }

    async fn read_segments(
        &self,
        at: TopicPartition,
        page: &mut LostPage,
    ) -> Result<(), BackupError> {
        let SavedShard { manifest, segments } = self.saved;
        for (key, extent) in manifest.segments() {
            let end = segments.get(&key).map_or(i64::MAX, |whole| whole.next);
            let stand_ins = manifest.gaps.segment_ends.get(&key).map_or(0, Bytes::len);
            let sound_bytes = extent.bytes - stand_ins as u64;
            if key.at == at && sound_bytes > 0 && page.needs(&(key.base..end)) {
                let read = self.read_segment(key, sound_bytes, page).await;
                read.map_err(io_error(&manifest.path(key)))?;
            }
        }
        Ok(())
    }

    async fn read_segment(
        &self,
        key: SegmentKey,
        bytes: u64,
        page: &mut LostPage,
    ) -> io::Result<()> {
        let file = self.disk.open(&self.saved.manifest.path(key), OpenMode::Read).await?;
        let mut frames = FrameReader::new(file, FrameRun::whole(key, bytes), CHUNK);
        loop {
            match frames.step().await? {
                FrameStep::Frame(frame) => add_frames(page, frame.bytes)?,
                FrameStep::End => return Ok(()),
                FrameStep::Flaw(_) => {
                    let why = "it has changed since it was checked: repeat the restore";
                    return Err(io::Error::new(ErrorKind::InvalidData, why));
                }
            }
        }
    }
}
