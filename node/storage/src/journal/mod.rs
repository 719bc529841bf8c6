//! The journal: the node's one durable stream of Raft entries, votes, truncations and purge marks
//! of all its shards (S1–S4). Owns what durable means for Raft; it never interprets a payload and
//! never decides what may be purged.
//!
//! ```text
//! ShardLog ── memory and queue under one lock ──► flusher ── one write, one sync ──► file 7 │ file 8 │ spare
//!    ▲                                              │
//!    └── cache, or disk with the frame's checksum   └── then: locations, callbacks, recycling of the oldest file
//! ```
//!
//! | file | owns |
//! |---|---|
//! | `frame`, `header`, `flush_format` | the on-disk format |
//! | `state`, `queue` | memory, under the one lock |
//! | `flusher`, `flush_limit`, `wait_for_room` | writing |
//! | `caching` | which bytes of a flush stay in the page cache |
//! | `recycle`, `files` | carrying forward, the pool of files |
//! | `shrinker` | freeing removed files in steps |
//! | `discard` | giving up all used files, for an erasure |
//! | `walk`, `chain`, `damage`, `recovery` | finding the valid flushes at startup, despite damage |
//! | `flush_replay`, `log_replay` | rebuilding each log, and the doubts that damage causes (S11) |
//! | `expected`, `head` | noticing a missing or foreign journal, and a lost newest file (S22) |
//! | `doubt` | a replica in doubt: why, and how an operator accepts its loss |
//! | `read`, `shard_log`, `payloads` | the interface for callers |
//! | `stats` | counters |
//!
//! Damage to the very last flushes is indistinguishable from a torn write and is truncated like one
//! (S2). The empty flush written after a short idle time keeps that window small.

mod caching;
mod chain;
mod damage;
mod discard;
mod doubt;
mod error;
mod expected;
mod files;
mod flush_format;
mod flush_limit;
mod flush_replay;
mod flusher;
mod frame;
#[cfg(test)]
mod fuzz;
mod head;
mod header;
mod log_replay;
mod payloads;
mod queue;
mod read;
mod recovery;
mod recycle;
mod shard_log;
mod shrinker;
mod state;
mod stats;
#[cfg(test)]
mod tests;
mod wait_for_room;
mod walk;

use std::cmp::Ordering;
use std::io;
use std::sync::Arc;

use waymark_macros::boxed;
use waymark_node_config::{JournalSection, Size, StoreSection};
use waymark_proto::ids::ReplicaKey;

use self::damage::Lost;
pub use self::damage::{Damage, ReplicaDoubt};
use self::doubt::doubt_of;
pub use self::error::JournalError;
pub use self::expected::Expected;
use self::flusher::Flusher;
use self::frame::HEAD;
pub use self::payloads::{PayloadLocation, PayloadOnDisk};
use self::queue::Shared;
pub use self::shard_log::ShardLog;
pub use self::state::Hole;
use self::state::NODE;
pub use self::stats::JournalStats;
use super::disk::{BLOCK, Disk};

/// The journal's folder.
const DIR: &str = "journal";

/// Called exactly once, when the entries appended with it are durable or have failed for good.
pub type FlushCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// The journal's settings, and what the node knows about its disk.
#[derive(Debug, Clone)]
pub struct JournalOptions {
    /// The section `[journal]`. A file is rounded up to whole blocks, and has 64 KiB to 4 GiB.
    pub settings: JournalSection,
    /// With less free space than this, a new file is filled with zeros before use, not only
    /// reserved.
    pub reserve_bytes: u64,
    /// A number drawn at random by the caller: the journal's id if it is created now,
    /// ignored otherwise.
    pub new_journal_id: u64,
    /// The expected journal. Any other is refused before a byte is written.
    pub expected: Expected,
    /// No other node has a copy, so a journal without its newest file is refused too: an operator
    /// may still put the file back.
    pub is_only_copy: bool,
    /// The highest incarnation that has run on this disk. A lost flush may have held all of such a
    /// replica.
    pub highest_incarnation: u32,
}

impl Default for JournalOptions {
    fn default() -> Self {
        JournalSection::default().into()
    }
}

impl From<JournalSection> for JournalOptions {
    fn from(settings: JournalSection) -> Self {
        Self {
            settings,
            reserve_bytes: StoreSection::default().min_free_bytes.0,
            new_journal_id: 1,
            expected: Expected::default(),
            is_only_copy: false,
            highest_incarnation: 0,
        }
    }
}

impl JournalOptions {
    fn within_bounds(mut self) -> Self {
        let most = (1 << 32) - (1 << 20);
        let JournalSection { file_bytes: Size(file), flush_bytes: Size(flush), .. } =
            &mut self.settings;
        *file = file.next_multiple_of(BLOCK as u64).clamp(64 << 10, most);
        *flush = (*flush).clamp(BLOCK as u64, *file / 4);
        self
    }
}

/// State shared by all handles. When the last is dropped, the flusher drains the queue and exits.
#[derive(Debug)]
struct Handle {
    shared: Arc<Shared>,
    /// Maximum size of a frame in bytes.
    entry_limit: usize,
    id: u64,
    damage: Vec<Damage>,
}

impl Handle {
    fn stop(&self) {
        self.shared.lock().stopping = true;
        self.shared.wake.notify_one();
    }
}

impl Drop for Handle {
    fn drop(&mut self) {
        self.stop();
    }
}

/// The node's one durable stream of Raft entries and votes. A clone is the same journal.
#[derive(Debug, Clone)]
pub struct Journal {
    handle: Arc<Handle>,
}

impl Journal {
    /// Recovers (S1, S2) and starts the flusher.
    ///
    /// # Errors
    /// On an I/O error, if no flush is readable, or if the journal is not the expected one or has a
    /// newer format. Except after an I/O error, nothing has been written. Other damage is not an
    /// error: see [`Journal::doubtful`] and [`ShardLog::holes`].
    #[boxed]
    pub async fn open(disk: Arc<dyn Disk>, options: JournalOptions) -> Result<Self, JournalError> {
        let options = options.within_bounds();
        let expected = options.expected;
        expected.check_folder(disk.as_ref()).await?;
        let folder = async {
            disk.create_dir(DIR).await?;
            disk.sync_dir("").await
        };
        folder.await.map_err(|source| JournalError::Io { path: DIR.to_owned(), source })?;
        let recovered = recovery::recover(disk.as_ref(), &options).await?;
        expected.check(&recovered)?;
        let id = recovered.journal.unwrap_or(options.new_journal_id);
        let entry_limit =
            usize::try_from(options.settings.file_bytes.0 / 4).unwrap_or(usize::MAX) - HEAD;
        let damage: Vec<Damage> = recovered.lost.iter().map(Lost::report).collect();
        let flusher = Flusher::start(disk, options, recovered).await?;
        let shared = Arc::clone(&flusher.shared);
        shared.stats.damaged.add(damage.len() as u64);
        tokio::spawn(flusher.run());
        Ok(Self { handle: Arc::new(Handle { shared, entry_limit, id, damage }) })
    }

    /// Returns the journal's unique id, chosen at random when it was created.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.handle.id
    }

    /// Returns the maximum size of an entry's payload in bytes.
    #[must_use]
    pub fn payload_limit(&self) -> usize {
        self.handle.entry_limit - HEAD
    }

    /// The log of one local replica; created empty at its first write.
    #[must_use]
    pub fn shard(&self, key: ReplicaKey) -> ShardLog {
        ShardLog::new(Arc::clone(&self.handle), key)
    }

    /// Returns once everything queued before the call is durable.
    ///
    /// # Errors
    /// When the journal has failed.
    pub async fn barrier(&self) -> Result<(), JournalError> {
        self.handle.shared.wait_for(|state| state.check_open(None)).await
    }

    /// Returns once no file in the journal's folder has a byte of an entry that was purged or
    /// truncated before the call (S24). The reserve of files for a full disk goes too.
    ///
    /// # Errors
    /// When the journal has failed, or a file cannot be removed.
    pub async fn discard_used_files(&self) -> Result<(), JournalError> {
        self.barrier().await?;
        let (tell, told) = tokio::sync::oneshot::channel();
        {
            let mut state = self.handle.shared.lock();
            state.check_open(None)?;
            state.discards.retain(|waiting| !waiting.is_closed());
            state.discards.push(tell);
        }
        self.handle.shared.wake.notify_one();
        told.await.map_err(|_| JournalError::Failed("the journal's flusher is gone".to_owned()))?
    }

    /// From now on, records each new file before anything in it is acknowledged (S22).
    pub fn keep_head(&self) {
        self.handle.shared.lock().keeps_head = true;
    }

    /// Resolves when a flush has failed; the process must stop (S4). Never after a clean shutdown.
    pub async fn failed(&self) -> JournalError {
        let mut ended = self.handle.shared.ended.subscribe();
        let failed = ended.wait_for(|ended| matches!(ended, Some(Err(_)))).await;
        match failed.as_deref() {
            Ok(Some(Err(why))) => JournalError::Failed(why.clone()),
            _ => JournalError::Failed("the journal's flusher is gone".to_owned()),
        }
    }

    /// Returns the sorted keys of all replicas known to the journal.
    #[must_use]
    pub fn keys(&self) -> Vec<ReplicaKey> {
        let state = self.handle.shared.lock();
        state.logs.replicas.keys().copied().filter(|key| *key != NODE).collect()
    }

    /// Whether the journal holds no replica and has lost none.
    #[must_use]
    pub fn is_blank(&self) -> bool {
        self.handle.shared.lock().logs.replicas.is_empty()
    }

    /// Returns the damage found when the journal was opened, oldest first.
    #[must_use]
    pub fn damage(&self) -> &[Damage] {
        &self.handle.damage
    }

    /// Returns the replicas that lost their vote or the end of their log to damage, with the
    /// reason. They must not run under their ids again (S11 c). The list is sorted and persists
    /// across restarts until the replicas are forgotten.
    #[must_use]
    pub fn doubtful(&self) -> Vec<(ReplicaKey, ReplicaDoubt)> {
        let logs = &self.handle.shared.lock().logs;
        let all = logs.replicas.keys().filter(|key| **key != NODE);
        all.filter_map(|key| Some((*key, doubt_of(logs, *key)?))).collect()
    }

    /// Takes the entries that recycling could not read. Their file is kept until they are repaired
    /// or purged.
    #[must_use]
    pub fn take_unreadable(&self) -> Vec<(ReplicaKey, u64)> {
        std::mem::take(&mut self.handle.shared.lock().unreadable).into_iter().collect()
    }

    /// Forgets a replica for ever. Later writes of it are refused.
    pub fn forget(&self, key: ReplicaKey) {
        self.handle.shared.lock().forget(key);
        self.handle.shared.wake.notify_one();
    }

    /// The replicas to checkpoint next so that old files can be recycled: those that hold the
    /// oldest file back (S3, S6). Empty while there is only one file.
    #[must_use]
    pub fn oldest_holders(&self) -> Vec<ReplicaKey> {
        let state = self.handle.shared.lock();
        match state.files.first_key_value() {
            Some((oldest, _)) if state.files.len() > 1 => state.logs.entry_holders(*oldest),
            _ => Vec::new(),
        }
    }

    /// Returns the bytes that are queued but not yet durable.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        self.handle.shared.lock().queued_bytes
    }

    /// Returns a position that rises with every completed flush.
    #[must_use]
    pub fn flushed_to(&self) -> impl Ord + use<> {
        self.handle.shared.lock().durable_to
    }

    /// Bytes of the files that recovery would need now, spare files not counted.
    #[must_use]
    pub fn disk_bytes(&self) -> u64 {
        self.handle.shared.lock().files.values().map(|file| file.bytes).sum()
    }

    /// Returns each file of the chain with the length of its synced prefix. The journal does not
    /// use this itself; a caller with access to the disk can check it.
    #[must_use]
    pub fn durable_bytes(&self) -> Vec<(String, u64)> {
        let state = self.handle.shared.lock();
        let (newest, synced) = state.durable_to;
        let durable = |number: u64, bytes: u64| match number.cmp(&newest) {
            Ordering::Less => bytes,
            Ordering::Equal => synced,
            Ordering::Greater => 0,
        };
        let files = state.files.iter();
        files.map(|(number, file)| (file.path.clone(), durable(*number, file.bytes))).collect()
    }

    /// Returns the counters since the journal was opened.
    #[must_use]
    pub fn stats(&self) -> &JournalStats {
        &self.handle.shared.stats
    }

    /// Stops after everything queued is durable, with an empty closing flush. Later writes are
    /// refused.
    pub async fn shutdown(&self) {
        self.handle.stop();
        let mut ended = self.handle.shared.ended.subscribe();
        // The sender lives as long as this handle, so the wait ends with the flusher and not
        // before.
        let _ = ended.wait_for(Option::is_some).await;
    }
}
