//! Manages the references of segments to journal files, and the hard links in a partition's folder
//! that keep those files alive, so that the file system does the reference counting. Never reads a
//! body or decides which bodies are referenced.

use std::collections::{BTreeSet, VecDeque};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use waymark_node_base::mutants;
use waymark_proto::ids::TopicPartition;

use super::body_ref::{BodyRef, ROW, RefRows};
use super::key::SegmentKey;
use super::replica::{ReplicaStore, io_error};
use super::walk::Flaw;
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::shard_store::StoreError;

/// In-memory state of a segment's references, shared by all open handles of the segment.
#[derive(Debug, Default)]
pub(super) struct References {
    /// Number of rows in the `.refs` file.
    rows: AtomicU64,
    /// How often rows were dropped while their links stayed, by a repair or a truncation.
    revision: AtomicU64,
    /// Numbers of the journal files that are hard-linked for this segment.
    links: Mutex<BTreeSet<u64>>,
}

impl References {
    pub(super) fn rows(&self) -> u64 {
        self.rows.load(Ordering::Acquire)
    }

    pub(super) fn revision(&self) -> u64 {
        self.revision.load(Ordering::Acquire)
    }

    pub(super) fn add_rows(&self, count: u64) {
        self.rows.fetch_add(count, Ordering::Release);
    }

    pub(super) fn links(&self) -> BTreeSet<u64> {
        self.links.lock().clone()
    }

    pub(super) fn is_linked(&self, file: u64) -> bool {
        self.links.lock().contains(&file)
    }

    pub(super) fn linked(&self, file: u64) {
        self.links.lock().insert(file);
    }

    pub(super) fn unlinked(&self, file: u64) {
        self.links.lock().remove(&file);
    }

    fn set_rows(&self, count: u64) {
        if self.rows.swap(count, Ordering::AcqRel) > count {
            self.revision.fetch_add(1, Ordering::Release);
        }
    }
}

/// An LRU cache of read handles for hard-linked journal files, keyed by file number.
#[derive(Debug)]
pub(super) struct LinkedFiles {
    most: usize,
    open: Mutex<VecDeque<(u64, Arc<dyn DiskFile>)>>,
    /// How often files were closed. It changes only under the lock of `open`.
    closings: AtomicU64,
}

impl LinkedFiles {
    pub(super) fn new(most: usize) -> Self {
        Self { most: most.max(1), open: Mutex::default(), closings: AtomicU64::new(0) }
    }

    pub(super) fn handles(&self) -> usize {
        self.open.lock().len()
    }

    /// Returns a handle for a journal file. `path` may be any of its links. At most `room` handles
    /// stay open after a miss.
    pub(super) async fn open(
        &self,
        disk: &dyn Disk,
        number: u64,
        path: &str,
        room: usize,
    ) -> io::Result<Arc<dyn DiskFile>> {
        let used = {
            let mut open = self.open.lock();
            let at = open.iter().position(|(cached, _)| *cached == number);
            let used = at.and_then(|at| open.remove(at));
            open.extend(used.clone());
            used
        };
        if let Some((_, file)) = used {
            return Ok(file);
        }
        let closings = self.closings.load(Ordering::Acquire);
        let file = disk.open(path, OpenMode::Read).await?;
        let mut open = self.open.lock();
        if self.closings.load(Ordering::Acquire) != closings {
            // The link may have been removed meanwhile, and then nothing would close this handle.
            return Ok(file);
        }
        // Concurrent reads of one file all miss, and must not evict the other files.
        open.retain(|(cached, _)| *cached != number);
        open.push_back((number, Arc::clone(&file)));
        while open.len() > self.most.min(room) && !mutants::planted!("linked-files-stay-open") {
            open.pop_front();
        }
        Ok(file)
    }

    /// Closes these files, because an open file keeps its space even after it is unlinked.
    pub(super) fn close(&self, numbers: &BTreeSet<u64>) {
        if !numbers.is_empty() {
            self.close_if(|number| numbers.contains(&number));
        }
    }

    /// Closes every file, for a caller that does not know which ones have been unlinked.
    pub(super) fn close_all(&self) {
        self.close_if(|_| true);
    }

    fn close_if(&self, is_selected: impl Fn(u64) -> bool) {
        let mut open = self.open.lock();
        self.closings.fetch_add(1, Ordering::Release);
        open.retain(|(number, _)| !is_selected(*number));
    }
}

/// A file that accompanies a segment's own file, identified by its extension.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Companion {
    Rows,
    Link(u64),
}

impl Companion {
    /// Returns the file's path, given the segment's path without an extension.
    pub(super) fn path(self, stem: &str) -> String {
        match self {
            Self::Rows => format!("{stem}.refs"),
            Self::Link(file) => format!("{stem}.body-{file}"),
        }
    }
}

/// Parses a file name into its segment and the kind of companion.
pub(super) fn companion(at: TopicPartition, name: &str) -> Option<(SegmentKey, Companion)> {
    let (stem, ending) = name.split_once('.')?;
    let kind = match ending.strip_prefix("body-") {
        Some(number) => Companion::Link(number.parse().ok()?),
        None if ending == "refs" => Companion::Rows,
        None => return None,
    };
    Some((SegmentKey::of_stem(at, stem)?, kind))
}

/// Moves the links to the end of a partition's file names. If the files are removed in that order,
/// no segment ever refers to a link that is gone.
pub(super) fn links_last(at: TopicPartition, mut names: Vec<String>) -> Vec<String> {
    names.sort_by_cached_key(|name| matches!(companion(at, name), Some((_, Companion::Link(_)))));
    names
}

impl ReplicaStore {
    /// Returns the segment's path without an extension.
    pub(super) fn stem(&self, key: SegmentKey) -> String {
        format!("{}/{}", self.partition_folder(key.at), key.stem())
    }

    pub(super) fn rows_path(&self, key: SegmentKey) -> String {
        Companion::Rows.path(&self.stem(key))
    }

    pub(super) fn link_path(&self, key: SegmentKey, file: u64) -> String {
        Companion::Link(file).path(&self.stem(key))
    }

    /// Returns the in-memory state of a segment's references.
    pub(super) fn references(&self, key: SegmentKey) -> Arc<References> {
        Arc::clone(self.known().references.entry(key).or_default())
    }

    /// At startup, keeps the references within the segment's checkpointed length, and removes the
    /// other rows and links.
    pub(super) async fn restore_references(
        &self,
        key: SegmentKey,
        found: &[Companion],
        bytes: u64,
    ) -> Result<(), StoreError> {
        self.find_references(key, found).await?;
        // A segment that was sealed at the checkpoint has gained nothing since. Reading its rows
        // would make startup slower with every stored batch.
        let is_sealed = self.known().segment(key).is_some_and(|segment| segment.sealed);
        if is_sealed && self.references(key).rows() > 0 {
            return Ok(());
        }
        self.cut_references(key, bytes).await?;
        let references = self.references(key);
        let rows = self.referred(key).await?;
        let needed: BTreeSet<u64> = rows.into_iter().map(|row| row.file).collect();
        for file in references.links().difference(&needed) {
            let path = self.link_path(key, *file);
            self.context.disk.remove(&path).await.map_err(io_error(&path))?;
            references.unlinked(*file);
        }
        Ok(())
    }

    /// Loads the state of a segment's references from its companion files. Changes nothing on disk.
    pub(super) async fn find_references(
        &self,
        key: SegmentKey,
        found: &[Companion],
    ) -> Result<(), StoreError> {
        let references = self.references(key);
        for companion in found {
            match companion {
                Companion::Link(file) => references.linked(*file),
                Companion::Rows => {
                    let path = self.rows_path(key);
                    let len =
                        async { self.context.disk.open(&path, OpenMode::Read).await?.len().await };
                    let len = len.await.map_err(io_error(&path))?;
                    references.set_rows(len / ROW as u64);
                }
            }
        }
        Ok(())
    }

    /// Truncates the references to frames that end after `byte`, from where the segment will be
    /// rewritten.
    pub(super) async fn cut_references(
        &self,
        key: SegmentKey,
        byte: u64,
    ) -> Result<(), StoreError> {
        let references = self.references(key);
        let count = references.rows();
        if count == 0 {
            return Ok(());
        }
        let path = self.rows_path(key);
        let cut = async {
            let file = match self.context.disk.open(&path, OpenMode::Existing).await {
                // The rows are lost, so there is nothing to truncate.
                Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(0),
                file => file?,
            };
            let left = RefRows { file: Arc::clone(&file), count }.up_to(byte).await?;
            if left < count {
                file.set_len(left * ROW as u64).await?;
                // Rows that reappeared after a crash would shadow the rewritten bytes.
                self.context.synced(file.sync().await)?;
            }
            Ok(left)
        };
        references.set_rows(cut.await.map_err(io_error(&path))?);
        Ok(())
    }

    /// All references of a segment.
    pub(super) async fn referred(&self, key: SegmentKey) -> Result<Vec<BodyRef>, StoreError> {
        let count = self.references(key).rows();
        if count == 0 {
            return Ok(Vec::new());
        }
        let path = self.rows_path(key);
        let rows = async {
            let file = self.context.disk.open(&path, OpenMode::Read).await?;
            RefRows { file, count }.through(0, u64::MAX).await
        };
        rows.await.map_err(io_error(&path))
    }

    /// Checks that a segment has each of its links, and records a missing one as damage. Reads do
    /// not notice it while another segment's handle or the journal's cache has the bodies, and no
    /// space of that file is freed while a link is unaccounted for.
    pub(super) async fn check_links(&self, key: SegmentKey) -> Result<(), StoreError> {
        // Links are made and removed under this lock.
        let _turn = self.io.lock().await;
        let references = self.known().references.get(&key).cloned();
        let Some(references) = references.filter(|_| !mutants::planted!("links-unchecked")) else {
            return Ok(());
        };
        let rows = match self.referred(key).await {
            // The frames of lost rows fail verification.
            Err(error) if error.is_missing_file() => Vec::new(),
            rows => rows?,
        };
        let mut files = references.links();
        files.extend(rows.iter().map(|row| row.file));
        // The next read must open this segment's own link, which may be another file by now.
        self.context.linked.close(&files);
        for file in files {
            let path = self.link_path(key, file);
            match self.context.disk.open(&path, OpenMode::Read).await {
                Err(error) if error.kind() == io::ErrorKind::NotFound => references.unlinked(file),
                found => {
                    found.map_err(io_error(&path))?;
                    continue;
                }
            }
            if let Some(row) = rows.iter().find(|row| row.file == file) {
                let what = format!("its link to journal file number {file} is missing");
                self.note_damage(
                    key,
                    Flaw { position: row.position, end: None, offset: None, what },
                );
            }
        }
        Ok(())
    }

    /// Resets a segment to have no references. Open handles keep the old state.
    pub(super) fn renew_references(&self, key: SegmentKey, links: BTreeSet<u64>) {
        let revision = AtomicU64::new(self.references(key).revision() + 1);
        let fresh = References { revision, links: Mutex::new(links), ..References::default() };
        self.known().references.insert(key, Arc::new(fresh));
    }

    /// Removes a segment's references once its own file holds all data again. Its hard links stay
    /// until the segment is removed. The caller must hold `io`.
    pub(super) async fn forget_references(&self, key: SegmentKey) -> Result<(), StoreError> {
        let references = self.references(key);
        if references.rows() > 0 {
            let (path, folder) = (self.rows_path(key), self.partition_folder(key.at));
            let removed = async {
                match self.context.disk.remove(&path).await {
                    Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
                    // A `.refs` file that reappeared after a crash would shadow the repaired data.
                    _ => self.context.sync_names_in(&folder).await,
                }
            };
            removed.await.map_err(io_error(&path))?;
            self.renew_references(key, references.links());
        }
        Ok(())
    }

    /// Drops the references of all segments, and closes their journal files.
    pub(super) fn close_links(&self) {
        let references = std::mem::take(&mut self.known().references);
        self.context.linked.close(&references.values().flat_map(|it| it.links()).collect());
    }

    /// Drops the references of a removed partition and returns the numbers of its journal files.
    pub(super) fn forget_links(&self, at: TopicPartition) -> BTreeSet<u64> {
        let mut known = self.known();
        let all = SegmentKey::all_of(at);
        let mut left = known.references.split_off(all.start());
        let mut others = left.split_off(all.end());
        known.references.append(&mut others);
        left.values().flat_map(|references| references.links()).collect()
    }

    /// Removes the companion files of a removed segment.
    pub(super) async fn remove_references(&self, key: SegmentKey) {
        let references = self.known().references.remove(&key);
        let Some(references) = references else { return };
        let links = references.links();
        let rows = (references.rows() > 0).then(|| self.rows_path(key));
        let names = links.iter().map(|file| self.link_path(key, *file));
        for path in rows.into_iter().chain(names) {
            if let Err(error) = self.context.disk.remove(&path).await
                && error.kind() != io::ErrorKind::NotFound
            {
                // A restart removes all files that the checkpoint does not list.
                tracing::warn!(path, %error, "an obsolete file could not be removed");
            }
        }
        // Close last: a reader may have opened one of the files meanwhile.
        self.context.linked.close(&links);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_beside_a_segment_are_told_by_their_endings() {
        let companion =
            |name| companion(TopicPartition::default(), name).map(|it| (it.0.base, it.1));
        assert_eq!(companion("00000000000000000345.refs"), Some((345, Companion::Rows)));
        assert_eq!(companion("00000000000000000345.body-17"), Some((345, Companion::Link(17))));
        for other in ["00000000000000000345.log", "00000000000000000345.log.repair", "x.refs"] {
            assert_eq!(companion(other), None, "{other}");
        }
    }
}
