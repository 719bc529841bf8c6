//! What the uploads and downloads of a node share, and reads of lists and chunks that verify every
//! byte (G6). Damage is recorded for an operator: no other copy can repair it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};

use bytes::Bytes;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use parking_lot::Mutex;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use waymark_macros::boxed;
use waymark_node_base::compute::Compute;
use waymark_node_config::BucketSection;
use waymark_node_state::tiering::Bundle;
use waymark_proto::checksum::crc32c;
use waymark_proto::ids::{TopicId, TopicPartition};

use super::cache::{ChunkCache, ChunkKey, ListCache};
use super::damage::KnownDamage;
use super::list::{Chunk, ChunkList};
use super::requests::{BundleStats, Pace, TimedBucket};
use crate::bucket::names::{PartitionFolder, UploadedObject};
use crate::bucket::{Bucket, BucketError, BucketErrorKind};
use crate::segment::frame::{Decoded, decode};

/// The most parts that a node uploads at a time.
const PARTS_AT_ONCE: usize = 8;
/// The most downloads for which readers wait, of a node and of one topic. The others queue.
const DOWNLOADS_AT_ONCE: usize = 64;
const DOWNLOADS_OF_A_TOPIC: usize = 16;
/// The chunks that one reader has on their way. They hide the latency of a request.
pub(super) const CHUNKS_AHEAD: usize = 8;

/// The right to upload, compact or list a partition on this node.
#[derive(Debug)]
pub struct PartitionTurn {
    _permit: Option<OwnedSemaphorePermit>,
}

/// Semaphores that exist while somebody holds or awaits them.
#[derive(Debug)]
pub(super) struct Turns<K> {
    permits: usize,
    by_key: Mutex<BTreeMap<K, Weak<Semaphore>>>,
}

impl<K: Ord> Turns<K> {
    fn new(permits: usize) -> Self {
        Self { permits, by_key: Mutex::default() }
    }

    pub(super) async fn acquire(&self, key: K) -> Option<OwnedSemaphorePermit> {
        let semaphore = {
            let mut by_key = self.by_key.lock();
            by_key.retain(|_, semaphore| semaphore.strong_count() > 0);
            let known = by_key.get(&key).and_then(Weak::upgrade);
            let semaphore = known.unwrap_or_else(|| Arc::new(Semaphore::new(self.permits)));
            by_key.insert(key, Arc::downgrade(&semaphore));
            semaphore
        };
        semaphore.acquire_owned().await.ok()
    }
}

/// The download that a reader has asked for.
#[derive(Debug, Clone)]
pub(super) struct AwaitedDownload {
    pub(super) id: u64,
    pub(super) asked_at: tokio::time::Instant,
    /// Set for a while after the download has met damage.
    pub(super) damage: Option<BucketError>,
}

/// The cache, and the downloads that fill it. Its lock is never held across an await.
#[derive(Debug)]
pub(super) struct Memory {
    pub(super) chunks: ChunkCache,
    pub(super) lists: ListCache,
    pub(super) demands: BTreeMap<ChunkKey, AwaitedDownload>,
    /// The running downloads by number. Each token is cancelled at its end, and each reader that
    /// waits for it holds a reference.
    pub(super) running: BTreeMap<u64, Arc<tokio_util::sync::CancellationToken>>,
    pub(super) last_id: u64,
    /// When and why a reader's download last failed, until that download succeeds.
    pub(super) failures: BTreeMap<ChunkKey, (tokio::time::Instant, BucketError)>,
}

#[derive(Debug)]
pub(super) struct BundleContext {
    pub(super) bucket: Arc<dyn Bucket>,
    pub(super) settings: BucketSection,
    pub(super) compute: Compute,
    pub(super) stats: Arc<BundleStats>,
    pub(super) memory: Mutex<Memory>,
    /// Notified when the cache may have room again.
    pub(super) room: Notify,
    /// Held by the download that is next to get room.
    pub(super) waiting_for_room: tokio::sync::Mutex<()>,
    pub(super) downloads: Semaphore,
    pub(super) topic_turns: Turns<TopicId>,
    pub(super) parts: Arc<Semaphore>,
    pub(super) upload_pace: Pace,
    pub(super) read_pace: Pace,
    partition_turns: Turns<TopicPartition>,
    pub(super) damage: KnownDamage,
}

/// A node's access to the bundles in its bucket. A clone is the same store.
#[derive(Debug, Clone)]
pub struct BundleStore(pub(super) Arc<BundleContext>);

/// Returns the error of an object that has other bytes than were written.
pub(super) fn wrong_object(name: &str, why: &str) -> BucketError {
    BucketError::new(BucketErrorKind::Damaged, format!("the object {name} is corrupt: {why}"))
}

impl BundleStore {
    /// Creates a store with an empty cache. Makes no request.
    #[must_use]
    pub fn new(bucket: Arc<dyn Bucket>, settings: BucketSection, compute: Compute) -> Self {
        let stats = Arc::<BundleStats>::default();
        let limit = settings.request_timeout;
        let memory = Memory {
            chunks: ChunkCache::new(settings.cache_bytes.in_memory()),
            lists: ListCache::new(settings.cache_bytes.in_memory()),
            demands: BTreeMap::new(),
            running: BTreeMap::new(),
            last_id: 0,
            failures: BTreeMap::new(),
        };
        Self(Arc::new(BundleContext {
            bucket: Arc::new(TimedBucket { bucket, limit, stats: Arc::clone(&stats) }),
            compute,
            stats,
            memory: Mutex::new(memory),
            room: Notify::new(),
            waiting_for_room: tokio::sync::Mutex::new(()),
            downloads: Semaphore::new(DOWNLOADS_AT_ONCE),
            topic_turns: Turns::new(DOWNLOADS_OF_A_TOPIC),
            parts: Arc::new(Semaphore::new(PARTS_AT_ONCE)),
            upload_pace: Pace::new(settings.upload_rate.0),
            read_pace: Pace::new(settings.read_rate.0),
            partition_turns: Turns::new(1),
            damage: KnownDamage::default(),
            settings,
        }))
    }

    /// Returns the bucket. Its requests end after `bucket.request_timeout`.
    #[must_use]
    pub fn bucket(&self) -> &Arc<dyn Bucket> {
        &self.0.bucket
    }

    /// Returns the section `[bucket]`.
    #[must_use]
    pub fn settings(&self) -> &BucketSection {
        &self.0.settings
    }

    /// Returns the counters since the node started.
    #[must_use]
    pub fn stats(&self) -> &BundleStats {
        &self.0.stats
    }

    /// Returns the memory that chunks and lists have or have reserved.
    #[must_use]
    pub fn cached_bytes(&self) -> u64 {
        let memory = self.0.memory.lock();
        (memory.chunks.used() + memory.lists.used()) as u64
    }

    /// Drops a partition's chunks from memory, after an erasure.
    pub fn forget(&self, at: TopicPartition) {
        self.0.memory.lock().chunks.forget(at);
    }

    /// Waits until no earlier upload, pass or listing of a partition runs on this node.
    pub async fn turn(&self, at: TopicPartition) -> PartitionTurn {
        PartitionTurn { _permit: self.0.partition_turns.acquire(at).await }
    }

    /// Returns a bundle's list, from the cache if it is there.
    ///
    /// # Errors
    /// If the request fails, or the object is missing or wrong.
    #[boxed]
    pub async fn list(
        &self,
        folder: PartitionFolder,
        bundle: &Bundle,
    ) -> Result<Arc<ChunkList>, BucketError> {
        let cached = self.0.memory.lock().lists.get(bundle);
        if let Some(list) = cached {
            return Ok(list);
        }
        let list = Arc::new(self.download_list(folder, bundle).await?);
        self.0.memory.lock().lists.insert(bundle, &list);
        Ok(list)
    }

    /// Reads a bundle's list from the bucket.
    ///
    /// # Errors
    /// If the request fails, or the object is missing or wrong.
    #[boxed]
    pub async fn download_list(
        &self,
        folder: PartitionFolder,
        bundle: &Bundle,
    ) -> Result<ChunkList, BucketError> {
        let name = folder.object(ChunkList::object_of(bundle));
        let list = self.0.bucket.get(&name, None).await.and_then(|object| {
            ChunkList::decode(object, bundle).map_err(|why| wrong_object(&name, why))
        });
        list.inspect_err(|error| self.0.damage.note(folder, bundle, bundle.offsets(), error))
    }

    /// Reads the frames of a chunk from the bucket.
    ///
    /// # Errors
    /// If the request fails, or the object is missing or wrong.
    #[boxed]
    pub async fn download_chunk(
        &self,
        folder: PartitionFolder,
        bundle: &Bundle,
        chunk: Chunk,
    ) -> Result<Bytes, BucketError> {
        self.0.read_pace.admit(chunk.bytes.into()).await;
        let name = folder.object(chunk.object());
        let verified = async {
            let frames = self.0.bucket.get(&name, Some(chunk.range())).await?;
            let verify = move || verify_chunk(&frames, &chunk).map(|()| frames);
            self.0.compute.run(verify).await.map_err(|why| wrong_object(&name, why))
        };
        let note = |error: &BucketError| self.0.damage.note(folder, bundle, chunk.offsets(), error);
        verified.await.inspect_err(note)
    }

    /// Returns the objects that a bundle needs.
    ///
    /// # Errors
    /// If its list cannot be read.
    pub async fn objects(
        &self,
        folder: PartitionFolder,
        bundle: &Bundle,
    ) -> Result<BTreeSet<UploadedObject>, BucketError> {
        Ok(self.download_list(folder, bundle).await?.objects(bundle))
    }

    /// Reads every byte of a bundle, and reports the size of each chunk.
    ///
    /// # Errors
    /// If a request fails, or an object is missing or wrong.
    #[boxed]
    pub async fn verify(
        &self,
        folder: PartitionFolder,
        bundle: &Bundle,
        progress: &(dyn Fn(u64) + Sync),
    ) -> Result<(), BucketError> {
        let chunks = stream::iter(self.download_list(folder, bundle).await?.chunks);
        let mut downloads = chunks
            .map(|chunk| self.download_chunk(folder, bundle, chunk))
            .buffer_unordered(CHUNKS_AHEAD);
        while let Some(frames) = downloads.try_next().await? {
            progress(frames.len() as u64);
        }
        Ok(())
    }

    /// Returns the damage that this node's reads have met.
    #[must_use]
    pub fn damage(&self) -> &KnownDamage {
        &self.0.damage
    }
}

/// Checks that the bytes are the chunk, and are whole frames with exactly its offsets.
fn verify_chunk(mut frames: &[u8], chunk: &Chunk) -> Result<(), &'static str> {
    if frames.len() != chunk.bytes as usize {
        return Err("its length differs from what was written");
    }
    if crc32c(frames) != chunk.checksum {
        return Err("its checksum does not match");
    }
    let mut next = chunk.base_offset;
    while !frames.is_empty() {
        match decode(frames) {
            Decoded::Whole(frame) if frame.location.base_offset == next => {
                (next, frames) = (frame.location.next_offset, &frames[frame.len..]);
            }
            _ => return Err("it has an incomplete or misplaced frame"),
        }
    }
    if next == chunk.next_offset {
        Ok(())
    } else {
        Err("its offsets differ from those in its list")
    }
}
