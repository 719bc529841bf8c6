//! Fills the cache for readers. A download runs on a task of its own, so a reader whose fetch ends
//! finds the chunk at its next try. Only a download without room is given up with its reader.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep, timeout};
use waymark_node_base::coverage_marks::mark;
use waymark_node_state::tiering::Bundle;
use waymark_proto::ids::TopicPartition;

use super::cache::{Cached, ChunkKey, Need, READER_RETURNS_WITHIN};
use super::list::Chunk;
use super::store::{AwaitedDownload, BundleStore, CHUNKS_AHEAD, Memory};
use crate::bucket::BucketError;
use crate::bucket::names::PartitionFolder;

/// The most downloads that run or queue. A further reader waits for the oldest, and asks again.
const MOST_DEMANDS: usize = 1024;
/// The time after a failed download in which no reader starts it again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);
/// How often a download without room looks for chunks that their readers have left.
const ROOM_CHECK: Duration = Duration::from_millis(250);
/// For how long a failed download is reported, if no reader tries it again.
const REPORTED_FOR: Duration = Duration::from_secs(15);

/// Names a download for which a reader waits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct DownloadId(u64);

/// What a reader finds at an offset.
#[derive(Debug)]
pub(super) enum Lookup {
    /// The chunk that holds it.
    Hit(ChunkKey, Bytes),
    Miss(DownloadId),
}

impl Memory {
    fn begin(&mut self) -> u64 {
        self.last_id += 1;
        self.running.entry(self.last_id).or_default();
        self.last_id
    }

    fn end(&mut self, id: u64) {
        self.running.remove(&id).inspect(|ended| ended.cancel());
    }

    /// Forgets the failures whose readers have gone.
    fn expire_failures(&mut self) {
        let demands = &self.demands;
        self.failures
            .retain(|key, (at, _)| at.elapsed() < REPORTED_FOR || demands.contains_key(key));
    }

    /// Returns whether a reader waits for a demanded download, or has just asked for it.
    fn is_wanted(&self, key: ChunkKey) -> bool {
        self.demands.get(&key).is_some_and(|demand| {
            let is_awaited = |ended| Arc::strong_count(ended) > 1;
            demand.asked_at.elapsed() < READER_RETURNS_WITHIN
                || self.running.get(&demand.id).is_some_and(is_awaited)
        })
    }
}

impl BundleStore {
    /// Resolves once a download has ended, in whichever way.
    pub async fn until_ended(&self, download: DownloadId) {
        let ended = self.0.memory.lock().running.get(&download.0).cloned();
        if let Some(ended) = ended {
            ended.cancelled().await;
        }
    }

    /// Returns a partition whose readers wait for a download that fails, and the cause. Call this
    /// regularly, because it also forgets old failures.
    #[must_use]
    pub fn download_failure(&self) -> Option<(TopicPartition, BucketError)> {
        let memory = &mut *self.0.memory.lock();
        memory.expire_failures();
        memory.failures.first_key_value().map(|(key, (_, error))| (key.at, error.clone()))
    }

    /// Returns why a download for the readers of this partition fails, if one does.
    #[must_use]
    pub fn download_failure_of(&self, at: TopicPartition) -> Option<BucketError> {
        let memory = self.0.memory.lock();
        let mut from_first = memory.failures.range(ChunkKey { at, generation: 0, offset: 0 }..);
        from_first.next().filter(|(key, _)| key.at == at).map(|(_, (_, error))| error.clone())
    }

    /// Looks an offset up in the cache, and starts its download if it is not there.
    pub(super) fn find_chunk(
        &self,
        folder: PartitionFolder,
        bundle: &Bundle,
        offset: i64,
    ) -> Result<Lookup, BucketError> {
        let key = ChunkKey::of(folder.at, bundle, offset);
        let memory = &mut *self.0.memory.lock();
        let id = match (memory.chunks.holding(key), memory.demands.get_mut(&key)) {
            (Some((own, Cached::Frames(frames))), _) => {
                self.0.stats.cache_hits.one();
                return Ok(Lookup::Hit(own, frames));
            }
            (Some((_, Cached::Reserved(id))), _) => id,
            (None, Some(AwaitedDownload { damage: Some(damage), .. })) => {
                return Err(damage.clone());
            }
            (None, Some(demand)) => {
                demand.asked_at = Instant::now();
                demand.id
            }
            (None, None) => match memory.running.first_key_value() {
                Some((oldest, _)) if memory.demands.len() >= MOST_DEMANDS => *oldest,
                _ => {
                    let id = memory.begin();
                    memory.chunks.release_replaced(key);
                    let demand = AwaitedDownload { id, asked_at: Instant::now(), damage: None };
                    memory.demands.insert(key, demand);
                    self.0.room.notify_waiters();
                    tokio::spawn(self.clone().meet_demand(folder, *bundle, key, id));
                    id
                }
            },
        };
        self.0.stats.cache_misses.one();
        Ok(Lookup::Miss(DownloadId(id)))
    }

    async fn meet_demand(self, folder: PartitionFolder, bundle: Bundle, key: ChunkKey, id: u64) {
        let outcome = self.load(folder, &bundle, key.offset, id).await;
        {
            let memory = &mut *self.0.memory.lock();
            match &outcome {
                Ok(()) => drop(memory.failures.remove(&key)),
                Err(damage) if damage.is_damage() => {
                    memory.failures.remove(&key);
                    let damage = Some(damage.clone());
                    memory.demands.entry(key).and_modify(|demand| demand.damage = damage);
                    memory.end(id);
                }
                // Readers go on waiting through an outage.
                Err(error) => drop(memory.failures.insert(key, (Instant::now(), error.clone()))),
            }
        }
        if outcome.is_err() {
            sleep(RETRY_PAUSE).await;
        }
        let memory = &mut *self.0.memory.lock();
        memory.demands.remove(&key);
        memory.end(id);
    }

    /// Brings the chunk with an offset into the cache, unless another download does.
    async fn load(
        &self,
        folder: PartitionFolder,
        bundle: &Bundle,
        offset: i64,
        id: u64,
    ) -> Result<(), BucketError> {
        // Topics take turns, so that the many readers of one do not starve those of another.
        let _turn = self.0.topic_turns.acquire(folder.at.topic).await;
        let _permit = self.0.downloads.acquire().await;
        let chunk = self.list(folder, bundle).await?.above(offset).first().copied();
        let Some(chunk) = chunk else { return Ok(()) };
        let key = ChunkKey::of(folder.at, bundle, chunk.base_offset);
        {
            let _first_in_line = self.0.waiting_for_room.lock().await;
            loop {
                let room = pin!(self.0.room.notified());
                {
                    let memory = &mut *self.0.memory.lock();
                    if memory.chunks.has(key) {
                        return Ok(());
                    }
                    if memory.chunks.reserve(key, &chunk, Need::Now, id) {
                        break;
                    }
                    // Chunks for readers that have gone would hold the next ones up until those
                    // have gone too, and so on for ever.
                    if !memory.is_wanted(ChunkKey { offset, ..key }) {
                        return Ok(());
                    }
                    tracing::debug!(
                        partition = %folder.at,
                        offset,
                        bytes = chunk.bytes,
                        kept = ?memory.chunks.kept(),
                        "a download is waiting for free memory"
                    );
                }
                let _ = timeout(ROOM_CHECK, room).await;
            }
        }
        self.fill(folder, bundle, chunk, id).await
    }

    /// Downloads a chunk into the room that is reserved for it.
    async fn fill(
        &self,
        folder: PartitionFolder,
        bundle: &Bundle,
        chunk: Chunk,
        id: u64,
    ) -> Result<(), BucketError> {
        let frames = self.download_chunk(folder, bundle, chunk).await;
        let key = ChunkKey::of(folder.at, bundle, chunk.base_offset);
        self.0.memory.lock().chunks.fill(key, id, frames.clone().ok());
        self.0.room.notify_waiters();
        frames.map(|_| mark!("chunk-downloaded"))
    }

    /// Starts the downloads of the chunks from an offset on, as far as the cache has spare room.
    pub(super) fn read_ahead(&self, folder: PartitionFolder, bundle: Bundle, offset: i64) {
        let memory = &mut *self.0.memory.lock();
        memory.chunks.advance(ChunkKey::of(folder.at, &bundle, offset));
        let Some(list) = memory.lists.get(&bundle) else { return };
        let ahead = list.above(offset);
        let share = ahead.first().map_or(0, |next| memory.chunks.share_ahead(folder.at, next));
        for chunk in ahead.iter().take(share.min(CHUNKS_AHEAD)).copied() {
            let key = ChunkKey::of(folder.at, &bundle, chunk.base_offset);
            if memory.chunks.keep_for_reader(key) {
                continue;
            }
            // The reader must get to hear of a failure, which only its own download tells.
            if memory.demands.contains_key(&key) {
                continue;
            }
            let id = memory.begin();
            if !memory.chunks.reserve(key, &chunk, Need::Soon, id) {
                return memory.end(id);
            }
            let store = self.clone();
            tokio::spawn(async move {
                let _ = store.fill(folder, &bundle, chunk, id).await;
                store.0.memory.lock().end(id);
            });
        }
    }

    /// Lets chunks be evicted, now that their reader has its batches.
    pub(super) fn mark_served(&self, keys: &[ChunkKey]) {
        let chunks = &mut self.0.memory.lock().chunks;
        keys.iter().for_each(|key| chunks.mark_served(*key));
        self.0.room.notify_waiters();
    }
}
