//! The memory for chunks and lists. A chunk has its room before its download begins, and keeps it
//! until it is served, so that many readers cannot evict each other for ever. Never waits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;
use waymark_node_base::mutants;
use waymark_node_state::tiering::{Bundle, UploadId};
use waymark_proto::ids::TopicPartition;

use super::list::{Chunk, ChunkList};

/// A reader that has not come back within this time has gone, and nothing is kept for it.
pub(super) const READER_RETURNS_WITHIN: Duration = Duration::from_secs(1);
/// For this long, reading ahead evicts no chunk that a reader has yet to pass.
const AWAITS_READER_FOR: Duration = Duration::from_secs(30);
/// A slow reader of many partitions may take this long to come back to one of them.
const ABANDONED_AFTER: Duration = Duration::from_secs(300);
/// Each entry takes at least this share of the room, so that a search for the oldest stays short.
const MOST_ENTRIES: usize = 4096;
/// Lists have this share of the memory.
const LIST_SHARE: usize = 16;

/// An offset of a bundle.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChunkKey {
    pub(super) at: TopicPartition,
    pub(super) generation: u64,
    pub(super) offset: i64,
}

impl ChunkKey {
    pub(super) fn of(at: TopicPartition, bundle: &Bundle, offset: i64) -> Self {
        Self { at, generation: bundle.generation, offset }
    }
}

/// What the cache has of a chunk.
#[derive(Debug, Clone)]
pub(super) enum Cached {
    /// The download of this number is filling it.
    Reserved(u64),
    /// Its verified frames.
    Frames(Bytes),
}

#[derive(Debug)]
struct Slot {
    next_offset: i64,
    room: usize,
    content: Cached,
    /// `None` once it is served.
    kept_until: Option<Instant>,
    need: Need,
    last_use: u64,
    /// When a reader last read it or came nearer; `None` once a reader has passed its end.
    wanted_at: Option<Instant>,
}

impl Slot {
    fn is_kept(&self, now: Instant) -> bool {
        self.kept_until.is_some_and(|until| now < until)
    }

    fn is_wanted_within(&self, time: Duration, now: Instant) -> bool {
        self.wanted_at.is_some_and(|wanted_at| now < wanted_at + time)
    }

    /// A chunk that was read ahead gives way to one for which a reader waits, but not to its like.
    fn gives_way_to(&self, need: Need, now: Instant) -> bool {
        matches!(self.content, Cached::Frames(_))
            && match need {
                Need::Now => !self.is_kept(now) || self.need == Need::Soon,
                Need::Soon => !self.is_kept(now) && !self.is_wanted_within(AWAITS_READER_FOR, now),
            }
    }
}

/// Who needs a chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// A reader waits for it.
    Now,
    /// A reader is getting near. Such chunks leave three eighths of the room to the others.
    Soon,
}

/// The chunks in memory, by their first offsets.
#[derive(Debug)]
pub(super) struct ChunkCache {
    capacity: usize,
    used: usize,
    slots: BTreeMap<ChunkKey, Slot>,
    uses: u64,
}

impl ChunkCache {
    pub(super) fn new(cache_bytes: usize) -> Self {
        let capacity = cache_bytes - cache_bytes / LIST_SHARE;
        Self { capacity, used: 0, slots: BTreeMap::new(), uses: 0 }
    }

    pub(super) fn used(&self) -> usize {
        self.used
    }

    /// Returns the chunk that holds an offset, with its own key.
    pub(super) fn holding(&mut self, wanted: ChunkKey) -> Option<(ChunkKey, Cached)> {
        let first = ChunkKey { offset: i64::MIN, ..wanted };
        let (key, slot) = self.slots.range_mut(first..=wanted).next_back()?;
        self.uses += 1;
        (wanted.offset < slot.next_offset).then(|| {
            (slot.last_use, slot.need) = (self.uses, Need::Now);
            slot.wanted_at = Some(Instant::now());
            (*key, slot.content.clone())
        })
    }

    /// Notes that a reader has moved on to an offset: the chunk that ends there may go first.
    pub(super) fn advance(&mut self, reached: ChunkKey) {
        let before = self.slots.range_mut(ChunkKey { offset: i64::MIN, ..reached }..reached);
        if let Some((_, slot)) = before.rev().find(|(_, slot)| slot.next_offset <= reached.offset) {
            slot.wanted_at = None;
        }
    }

    /// Returns whether it has a chunk, which then waits anew for the reader that is getting near.
    pub(super) fn keep_for_reader(&mut self, key: ChunkKey) -> bool {
        self.slots.get_mut(&key).map(|slot| slot.wanted_at = Some(Instant::now())).is_some()
    }

    /// Returns how many chunks of this size a partition may read ahead: an equal share.
    pub(super) fn share_ahead(&self, at: TopicPartition, chunk: &Chunk) -> usize {
        let now = Instant::now();
        let ahead = self.slots.iter().filter(|(key, slot)| {
            key.at != at && slot.need == Need::Soon && slot.is_wanted_within(ABANDONED_AFTER, now)
        });
        let mut last = None;
        let others = ahead.filter(|(key, _)| last.replace(key.at) != Some(key.at)).count();
        (self.capacity / 2 / (others + 1) / self.room_of(chunk).max(1)).max(1)
    }

    /// A read may need two chunks at once, such as records and the list of their aborted
    /// transactions. They would evict each other for ever, so none counts for more than half.
    fn room_of(&self, chunk: &Chunk) -> usize {
        (chunk.bytes as usize).clamp(self.capacity / MOST_ENTRIES, self.capacity / 2)
    }

    /// Returns the partition, the offset and the room of each chunk that awaits its reader.
    pub(super) fn kept(&self) -> Vec<(i32, i64, usize)> {
        let now = Instant::now();
        let kept = self.slots.iter().filter(|(_, slot)| slot.is_kept(now));
        kept.map(|(key, slot)| (key.at.partition.0, key.offset, slot.room)).collect()
    }

    pub(super) fn has(&self, key: ChunkKey) -> bool {
        self.slots.contains_key(&key)
    }

    /// Makes room for a chunk that it lacks. Returns `false` if too much must stay.
    pub(super) fn reserve(&mut self, key: ChunkKey, chunk: &Chunk, need: Need, id: u64) -> bool {
        let now = Instant::now();
        let room = self.room_of(chunk);
        let staying = self.slots.values().filter(|slot| !slot.gives_way_to(need, now));
        let limit = if need == Need::Now { self.capacity } else { self.capacity / 8 * 5 };
        if staying.map(|slot| slot.room).sum::<usize>() + room > limit
            && !mutants::planted!("cache-unreserved")
        {
            return false;
        }
        while self.used + room > self.capacity
            && let Some(oldest) = self.next_to_evict(need, now)
        {
            self.remove(oldest);
        }
        let (next_offset, content) = (chunk.next_offset, Cached::Reserved(id));
        let slot = Slot {
            next_offset,
            room,
            content,
            kept_until: None,
            need,
            last_use: self.uses,
            wanted_at: Some(now),
        };
        self.slots.insert(key, slot);
        self.used += room;
        true
    }

    fn next_to_evict(&self, need: Need, now: Instant) -> Option<ChunkKey> {
        let evictable = self.slots.iter().filter(|(_, slot)| slot.gives_way_to(need, now));
        // By age alone, a chunk that was read ahead would go before those that were read since.
        let worth = |slot: &Slot| {
            (slot.is_wanted_within(ABANDONED_AFTER, now), slot.is_kept(now), slot.last_use)
        };
        evictable.min_by_key(|(_, slot)| worth(slot)).map(|(key, _)| *key)
    }

    /// Ends the reservation of a download, with the chunk's frames if it has them.
    pub(super) fn fill(&mut self, key: ChunkKey, id: u64, frames: Option<Bytes>) {
        let is_own = |slot: &&mut Slot| matches!(slot.content, Cached::Reserved(own) if own == id);
        match (self.slots.get_mut(&key).filter(is_own), frames) {
            (Some(slot), Some(frames)) => {
                slot.content = Cached::Frames(frames);
                slot.kept_until = Some(Instant::now() + READER_RETURNS_WITHIN);
            }
            (Some(_), None) => self.remove(key),
            (None, _) => {}
        }
    }

    pub(super) fn mark_served(&mut self, key: ChunkKey) {
        if let Some(slot) = self.slots.get_mut(&key) {
            slot.kept_until = None;
        }
    }

    /// Stops keeping the chunks that held an offset before compaction replaced their bundles. Their
    /// readers have moved on to the new one.
    pub(super) fn release_replaced(&mut self, wanted: ChunkKey) {
        let first = ChunkKey { generation: 0, offset: i64::MIN, ..wanted };
        let older = self.slots.range_mut(first..ChunkKey { offset: i64::MIN, ..wanted });
        for (key, slot) in older {
            if (key.offset..slot.next_offset).contains(&wanted.offset) {
                slot.kept_until = None;
                slot.wanted_at = None;
            }
        }
    }

    /// Drops the chunks of a partition, also those that are on their way.
    pub(super) fn forget(&mut self, at: TopicPartition) {
        let keys: Vec<ChunkKey> = self.slots.keys().filter(|key| key.at == at).copied().collect();
        keys.into_iter().for_each(|key| self.remove(key));
    }

    fn remove(&mut self, key: ChunkKey) {
        self.used -= self.slots.remove(&key).map_or(0, |slot| slot.room);
    }
}

/// The lists that were used last.
#[derive(Debug)]
pub(super) struct ListCache {
    capacity: usize,
    used: usize,
    /// Each with its last use.
    lists: BTreeMap<UploadId, (Arc<ChunkList>, u64)>,
    uses: u64,
}

impl ListCache {
    pub(super) fn new(cache_bytes: usize) -> Self {
        Self { capacity: cache_bytes / LIST_SHARE, used: 0, lists: BTreeMap::new(), uses: 0 }
    }

    pub(super) fn used(&self) -> usize {
        self.used
    }

    pub(super) fn get(&mut self, bundle: &Bundle) -> Option<Arc<ChunkList>> {
        let (list, last_use) = self.lists.get_mut(&bundle.upload)?;
        self.uses += 1;
        *last_use = self.uses;
        Some(Arc::clone(list))
    }

    pub(super) fn insert(&mut self, bundle: &Bundle, list: &Arc<ChunkList>) {
        self.uses += 1;
        if self.lists.insert(bundle.upload, (Arc::clone(list), self.uses)).is_none() {
            self.used += self.room_of(list);
        }
        while self.used > self.capacity
            && let Some((oldest, _)) = self.lists.iter().min_by_key(|(_, (_, last_use))| last_use)
        {
            let oldest = *oldest;
            self.used -= self.lists.remove(&oldest).map_or(0, |(list, _)| self.room_of(&list));
        }
    }

    fn room_of(&self, list: &ChunkList) -> usize {
        size_of_val(&list.chunks[..]).max(self.capacity / MOST_ENTRIES)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Has room for three chunks of `reserve`.
    fn cache() -> ChunkCache {
        ChunkCache::new(3_200)
    }

    fn key(offset: i64) -> ChunkKey {
        ChunkKey::of(TopicPartition::default(), &Bundle::default(), offset)
    }

    fn load(cache: &mut ChunkCache, offset: i64, need: Need) -> bool {
        let chunk = Chunk { bytes: 1_000, next_offset: offset + 10, ..Chunk::default() };
        let has_room = cache.reserve(key(offset), &chunk, need, 1);
        cache.fill(key(offset), 1, Some(Bytes::new()));
        has_room
    }

    #[tokio::test(start_paused = true)]
    async fn a_chunk_stays_until_it_is_served_or_its_reader_has_gone() {
        let mut cache = cache();
        assert_eq!(
            [0, 10, 20, 30].map(|at| load(&mut cache, at, Need::Now)),
            [true, true, true, false]
        );
        cache.mark_served(key(10));
        assert!(load(&mut cache, 30, Need::Now));
        assert_eq!(
            [9, 10, 39, 40].map(|at| cache.holding(key(at)).is_some()),
            [true, false, true, false]
        );
        assert!(!load(&mut cache, 40, Need::Now));
        tokio::time::sleep(READER_RETURNS_WITHIN).await;
        assert!(load(&mut cache, 40, Need::Now));
        assert!(cache.holding(key(20)).is_none(), "it was used longest ago");
        assert_eq!(cache.used(), 3_000);
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_reader_gets_the_room_of_a_chunk_that_is_read_ahead_or_replaced() {
        let mut cache = cache();
        assert!(load(&mut cache, 0, Need::Soon));
        assert_eq!([10, 20, 30].map(|at| load(&mut cache, at, Need::Now)), [true; 3]);
        assert!(!cache.has(key(0)) && !load(&mut cache, 40, Need::Now));
        cache.release_replaced(key(15));
        assert!(!load(&mut cache, 40, Need::Now), "the bundle is the same");
        cache.release_replaced(ChunkKey { generation: 1, ..key(15) });
        assert!(load(&mut cache, 40, Need::Now) && !cache.has(key(10)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_chunk_that_exceeds_the_cache_leaves_room_for_another() {
        let mut cache = cache();
        let large = Chunk { bytes: 9_000, next_offset: 10, ..Chunk::default() };
        assert!(
            cache.reserve(key(0), &large, Need::Now, 1) && load(&mut cache, 10, Need::Now),
            "the large chunk leaves no room"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn reading_ahead_leaves_room_and_the_cache_never_exceeds_its_size() {
        mutants::holds_unless("cache-unreserved", || {
            let mut cache = cache();
            let ahead = [0, 10].map(|at| load(&mut cache, at, Need::Soon));
            let _ = [20, 30, 40].map(|at| load(&mut cache, at, Need::Now));
            ahead == [true, false] && cache.used() == 3_000
        });
    }
}
