//! Rebuilds a damaged segment in a new file. Intact frames are copied locally, the rest comes from
//! peers, whose segments are identical (S8). The new file replaces the old one only after every
//! frame is verified. Never talks to a peer itself, never guesses a byte, and never takes the
//! space that the node keeps free (S19).

use std::io::ErrorKind;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use waymark_macros::boxed;
use waymark_node_base::mutants;

use super::damage::MOST_ASIDE;
use super::frame::{Decoded, HEAD, decode};
use super::key::SegmentKey;
use super::replica::{ReplicaStore, io_error};
use super::walk::{FrameReader, FrameRun, FrameStep, OLDER_GENERATION, astray};
use crate::disk::{DiskFile, OpenMode};
use crate::shard_store::{MissingRange, StoreError};

/// Bytes per local write and per request to a peer.
const READ_BYTES: usize = 1 << 20;
/// Extension of the new file until it replaces the old one. A restart removes the file, because no
/// checkpoint lists it.
pub(super) const FRESH: &str = "repair";

/// The outcome of a repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rebuilt {
    /// Repaired with this many bytes from peers; 0 if the damaged range now reads correctly.
    Whole(u64),
    /// The segment was removed during the repair.
    Gone,
}

/// A segment rebuild in progress.
#[derive(Debug)]
pub struct Rebuild {
    replica: Arc<ReplicaStore>,
    key: SegmentKey,
    /// The old file, or `None` if it is missing.
    old: Option<Arc<dyn DiskFile>>,
    fresh: Arc<dyn DiskFile>,
    /// Bytes written to the new file.
    done: u64,
    /// The expected offset of the frame at `done`.
    expected: Option<i64>,
    /// The segment's written length and next offset when the repair began.
    end: (u64, i64),
    /// Bytes from a peer, starting at `done`, that do not form a whole frame yet.
    given: BytesMut,
    /// Runs that came from peers.
    taken: Vec<(u64, u64)>,
}

impl ReplicaStore {
    /// Starts rebuilding a damaged segment. Only one rebuild may run at a time. Returns `None` if
    /// the segment no longer exists.
    ///
    /// # Errors
    /// On an I/O error, or if the disk has no room for a copy of the segment.
    #[boxed]
    pub async fn rebuild(self: &Arc<Self>, key: SegmentKey) -> Result<Option<Rebuild>, StoreError> {
        // Prevents the folder from being removed meanwhile and then recreated for nothing.
        let _turn = self.io.lock().await;
        let Some(end) = self.written_end(key) else { return Ok(None) };
        self.keep_reserve(end.0).await?;
        let path = self.path(key);
        let disk = &self.context.disk;
        self.make_folder(&self.partition_folder(key.at)).await?;
        let name = self.fresh_path(key);
        let fresh = async {
            let file = disk.open(&name, OpenMode::Write).await?;
            file.set_len(0).await?;
            Ok(file)
        };
        let fresh = fresh.await.map_err(io_error(&name))?;
        let old: Option<Arc<dyn DiskFile>> = match self.open_segment(key, OpenMode::Read).await {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            old => Some(old.map_err(io_error(&path))?),
        };
        Ok(Some(Rebuild {
            replica: Arc::clone(self),
            key,
            old,
            fresh,
            done: 0,
            expected: Some(key.base),
            end,
            given: BytesMut::new(),
            taken: Vec::new(),
        }))
    }

    /// Removes the file of a rebuild that has failed. The next attempt may be far off.
    pub async fn abandon_rebuild(&self, key: SegmentKey) {
        if !mutants::planted!("failed-repair-stays") {
            // There may be no file. If it cannot be removed, the next attempt or start does that.
            let _ = self.context.disk.remove(&self.fresh_path(key)).await;
        }
    }

    fn fresh_path(&self, key: SegmentKey) -> String {
        format!("{}.{FRESH}", self.path(key))
    }

    /// Fails unless `needed` bytes fit the disk above its reserve.
    async fn keep_reserve(&self, needed: u64) -> Result<(), StoreError> {
        let space = self.context.disk.space().await.map_err(io_error("data directory"))?;
        let spare = space.free.saturating_sub(self.context.settings.min_free_bytes.0);
        if spare < needed && !mutants::planted!("repair-takes-the-reserve") {
            return Err(StoreError::NoRoom { needed, spare });
        }
        Ok(())
    }

    /// Returns a segment's written length and the next offset after it.
    fn written_end(&self, key: SegmentKey) -> Option<(u64, i64)> {
        let known = self.known();
        let segment = known.segment(key)?;
        Some((segment.written, segment.written_next()))
    }
}

impl Rebuild {
    /// Copies intact local frames, then returns the next range to fetch from a peer, if any.
    ///
    /// # Errors
    /// On an I/O error.
    pub async fn lacking(&mut self) -> Result<Option<MissingRange>, StoreError> {
        if self.given.is_empty() {
            self.copy_sound(self.end.0).await?;
        }
        if self.done >= self.end.0 {
            return Ok(None);
        }
        let from_byte = self.done + self.given.len() as u64;
        let to_byte = self.end.0.min(from_byte + READ_BYTES as u64);
        Ok(Some(MissingRange::of(self.key, from_byte, to_byte)))
    }

    /// Returns the run from the end of the new file to byte `to`.
    fn run_to(&self, to: u64) -> FrameRun {
        FrameRun { from: self.done, to, first: self.expected, generation: self.key.generation }
    }

    /// Copies frames up to byte `to` or the first flaw. A read error counts as a flaw.
    async fn copy_sound(&mut self, to: u64) -> Result<(), StoreError> {
        let Some(old) = self.old.clone() else { return Ok(()) };
        let mut walk = FrameReader::new(old, self.run_to(to), READ_BYTES);
        let (mut pieces, mut gathered) = (Vec::new(), 0);
        while let Ok(FrameStep::Frame(frame)) = walk.step().await {
            gathered += frame.bytes.len();
            self.expected = Some(frame.location.next_offset);
            pieces.push(frame.bytes);
            if gathered >= READ_BYTES {
                self.write(std::mem::take(&mut pieces)).await?;
                gathered = 0;
            }
        }
        self.write(pieces).await
    }

    async fn write(&mut self, pieces: Vec<Bytes>) -> Result<(), StoreError> {
        let len: u64 = pieces.iter().map(|piece| piece.len() as u64).sum();
        if (self.done + len) / READ_BYTES as u64 > self.done / READ_BYTES as u64 {
            // Other writes take space too while the repair runs.
            self.replica.keep_reserve(self.end.0.saturating_sub(self.done).max(len)).await?;
        }
        let written = self.fresh.write_at(self.done, pieces).await;
        written.map_err(io_error(&self.fresh_path()))?;
        self.done += len;
        Ok(())
    }

    /// Accepts a prefix of the requested range from a peer, up to the first invalid frame.
    ///
    /// # Errors
    /// If the data is corrupt, in which case another peer may help, or on an I/O error.
    #[boxed]
    pub async fn take(&mut self, data: Bytes) -> Result<(), StoreError> {
        self.given.extend_from_slice(&data);
        while let Some(len) = self.next_given()? {
            let frame = self.given.split_to(len).freeze();
            self.taken.push((self.done, self.done + len as u64));
            self.write(vec![frame]).await?;
            if self.sound_again().await {
                self.given.clear();
            }
        }
        Ok(())
    }

    /// Returns the length of the first frame in `given` if it is complete. Discards invalid data.
    fn next_given(&mut self) -> Result<Option<usize>, StoreError> {
        let left = self.end.0 - self.done;
        let wrong = match decode(&self.given) {
            Decoded::Whole(stored) if stored.len as u64 > left => {
                "a frame beyond the end".to_owned()
            }
            Decoded::Whole(stored) if stored.index < self.key.generation => {
                OLDER_GENERATION.to_owned()
            }
            Decoded::Whole(stored) => {
                let (found, next) = (stored.location.base_offset, stored.location.next_offset);
                match self.expected.filter(|expected| *expected != found) {
                    None => {
                        let len = stored.len;
                        self.expected = Some(next);
                        return Ok(Some(len));
                    }
                    Some(expected) => astray(found, expected),
                }
            }
            Decoded::Short(need) if need as u64 <= left => return Ok(None),
            Decoded::Short(_) => {
                if self.given.is_empty() {
                    return Ok(None);
                }
                "it ends inside a frame".to_owned()
            }
            Decoded::Damaged(what) => what.to_owned(),
        };
        self.given.clear();
        let path = format!("{} as received from a peer", self.path());
        Err(StoreError::Damaged { path, offset: self.done, what: wrong })
    }

    /// Whether the old file has the expected, intact frame at `done`.
    async fn sound_again(&self) -> bool {
        let Some(old) = &self.old else { return false };
        let mut walk = FrameReader::new(Arc::clone(old), self.run_to(self.end.0), HEAD);
        matches!(walk.step().await, Ok(FrameStep::Frame(_)))
    }

    /// Copies frames written during the repair and replaces the old file with the new one. Keeps a
    /// copy of the damaged bytes.
    ///
    /// # Errors
    /// On an I/O error, or if the segment was truncated meanwhile. The old file then stays, and the
    /// repair must be retried.
    #[boxed]
    pub async fn finish(mut self) -> Result<Rebuilt, StoreError> {
        let replica = Arc::clone(&self.replica);
        self.sync_fresh().await?;
        self.keep_damaged().await;
        let _turn = replica.io.lock().await;
        replica.context.trusted()?;
        let Some((written, next)) = replica.written_end(self.key) else {
            replica.abandon_rebuild(self.key).await;
            return Ok(Rebuilt::Gone);
        };
        if written < self.done {
            return Err(self.busy("it was truncated in the meantime"));
        }
        if written > self.done {
            self.copy_sound(written).await?;
            self.sync_fresh().await?;
        }
        if self.done != written || self.expected.is_some_and(|expected| expected != next) {
            return Err(self.busy("the data written in the meantime is also corrupt"));
        }
        self.take_the_name().await?;
        // Drop the handle now, so that the old file is never written even if a later step fails.
        replica.let_go(self.key);
        replica.forget_references(self.key).await?;
        let mut known = replica.known();
        if let Some(segment) = known.segment_mut(self.key) {
            segment.durable = segment.durable.max(written);
            segment.forget_flaws();
        }
        known.damaged.remove(&self.key);
        known.given.remove(&self.key);
        // Pulled bytes after the segment's end were lost with the old file.
        known.pulled.remove(&self.key);
        drop(known);
        replica.context.stats.repaired_segments.one();
        Ok(Rebuilt::Whole(self.taken.iter().map(|(from, to)| to - from).sum()))
    }

    async fn sync_fresh(&self) -> Result<(), StoreError> {
        let synced = self.replica.context.synced(self.fresh.sync().await);
        synced.map_err(io_error(&self.fresh_path()))
    }

    /// Renames the new file durably before any further write. Otherwise a power cut could bring
    /// back the old file, without those writes.
    async fn take_the_name(&self) -> Result<(), StoreError> {
        let (path, folder) = (self.path(), self.replica.partition_folder(self.key.at));
        let context = &self.replica.context;
        let renamed = async {
            context.disk.rename(&self.fresh_path(), &path).await?;
            context.sync_names_in(&folder).await
        };
        let is_there = renamed.await.map_err(io_error(&path))?;
        // The folder may have been missing too.
        self.replica.mark_folder_unsynced(self.key.at);
        if is_there { Ok(()) } else { Err(self.busy("its directory is gone")) }
    }

    /// Saves copies of the damaged ranges. Best effort: nothing depends on them.
    async fn keep_damaged(&self) {
        let Some(old) = &self.old else { return };
        let mut runs: Vec<(u64, u64)> = Vec::new();
        for (from, to) in &self.taken {
            match runs.last_mut().filter(|last| last.1 == *from) {
                Some(last) => last.1 = *to,
                None => runs.push((*from, *to)),
            }
        }
        for (from, to) in runs {
            let len = (to - from).min(MOST_ASIDE);
            if self.replica.keep_reserve(len).await.is_err() {
                return;
            }
            let len = usize::try_from(len).unwrap_or(usize::MAX);
            let Ok(bytes) = old.read_at(from, len).await else { continue };
            if let Err(error) = self.replica.keep_aside(self.key, from, bytes).await {
                tracing::warn!(file = self.path(), from, %error, "cannot keep a copy of corrupt \
                    bytes");
            }
        }
    }

    fn busy(&self, why: &str) -> StoreError {
        StoreError::Io { path: self.path(), source: std::io::Error::other(why.to_owned()) }
    }

    fn path(&self) -> String {
        self.replica.path(self.key)
    }

    fn fresh_path(&self) -> String {
        self.replica.fresh_path(self.key)
    }
}
