//! Reads row files as one sequence that is sorted by key, in which the newest row of each key wins.
//! Holds one read of each file in memory, however large the files are.

use std::collections::VecDeque;
use std::io::ErrorKind;

use waymark_proto::stored::StoredRow;

use super::format::{self, Block, RowFile};
use crate::disk::{Disk, OpenMode};
use crate::segment::key::SegmentKey;
use crate::segment::replica::io_error;
use crate::segment::walk::{FrameReader, FrameRun, FrameStep};
use crate::shard_store::StoreError;

/// Bytes per read. Decoding so many is the longest that a merge keeps other tasks waiting.
const READ_BYTES: usize = 128 << 10;

/// One row file that is being read.
struct FileRows {
    file: RowFile,
    path: String,
    frames: FrameReader,
    /// The rest of the current block.
    rows: VecDeque<StoredRow>,
    /// The blocks that have been read, and the number of their rows.
    blocks: Vec<Block>,
    row_count: u64,
}

impl FileRows {
    /// Reads the next block if the current one is used up.
    async fn fill(&mut self) -> Result<(), StoreError> {
        if !self.rows.is_empty() {
            return Ok(());
        }
        let damaged = |offset, what| StoreError::Damaged { path: self.path.clone(), offset, what };
        match self.frames.step().await.map_err(io_error(&self.path))? {
            FrameStep::Frame(frame) => {
                let position = frame.position;
                let rows = format::decode(&frame.bytes);
                let rows = rows.ok_or_else(|| damaged(position, "a frame holds no rows".into()))?;
                self.blocks.push(Block { first_key: rows[0].key[..].into(), position });
                self.row_count += rows.len() as u64;
                self.rows = rows.into();
                Ok(())
            }
            FrameStep::Flaw(flaw) => Err(damaged(flaw.position, flaw.what)),
            FrameStep::End => Ok(()),
        }
    }
}

/// The rows whose keys begin with one prefix, including those that delete.
pub(crate) struct MergedRows {
    /// Oldest first.
    files: Vec<FileRows>,
    newest: VecDeque<StoredRow>,
    prefix: Vec<u8>,
    from: Vec<u8>,
}

impl MergedRows {
    /// Opens `files`, which are ordered from old to new. The sorted rows `newest` are newer still.
    pub(crate) async fn open(
        disk: &dyn Disk,
        path_of: &(dyn Fn(SegmentKey) -> String + Sync),
        files: &[RowFile],
        newest: &[StoredRow],
        prefix: &[u8],
    ) -> Result<Self, StoreError> {
        Self::open_from(disk, path_of, files, newest, (prefix, prefix)).await
    }

    /// Like [`Self::open`], but leaves out the keys before `from`, which begins with `prefix`.
    pub(super) async fn open_from(
        disk: &dyn Disk,
        path_of: &(dyn Fn(SegmentKey) -> String + Sync),
        files: &[RowFile],
        newest: &[StoredRow],
        (prefix, from): (&[u8], &[u8]),
    ) -> Result<Self, StoreError> {
        let later = &newest[newest.partition_point(|row| *row.key < *from)..];
        let newest = later.iter().take_while(|row| row.key.starts_with(prefix)).cloned().collect();
        let mut merged =
            Self { files: Vec::new(), newest, prefix: prefix.to_vec(), from: from.to_vec() };
        for file in files {
            let (path, (bytes, first)) = (path_of(file.key()), file.range_of(prefix, from));
            let handle = match disk.open(&path, OpenMode::Read).await {
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    let what = "the file is missing".to_owned();
                    return Err(StoreError::Damaged { path, offset: 0, what });
                }
                handle => handle.map_err(io_error(&path))?,
            };
            let generation = file.extent.generation;
            let run = FrameRun { from: bytes.start, to: bytes.end, first: Some(first), generation };
            merged.files.push(FileRows {
                file: file.clone(),
                path,
                frames: FrameReader::new(handle, run, READ_BYTES),
                rows: VecDeque::new(),
                blocks: Vec::new(),
                row_count: 0,
            });
        }
        Ok(merged)
    }

    /// Returns the next row, which may be one that deletes.
    pub(super) async fn next_change(&mut self) -> Result<Option<StoredRow>, StoreError> {
        loop {
            for file in &mut self.files {
                file.fill().await?;
            }
            let queues = self.files.iter().map(|file| &file.rows).chain([&self.newest]);
            // Among equal keys, `min_by_key` takes the first.
            let first = queues.rev().filter_map(VecDeque::front).min_by_key(|row| &row.key);
            let Some(row) = first.cloned() else { return Ok(None) };
            let queues = self.files.iter_mut().map(|file| &mut file.rows).chain([&mut self.newest]);
            for queue in queues.filter(|queue| queue.front().is_some_and(|it| it.key == row.key)) {
                queue.pop_front();
            }
            if row.key.starts_with(&self.prefix) && *row.key >= *self.from {
                return Ok(Some(row));
            }
        }
    }

    /// Returns the next row that exists.
    pub(crate) async fn next(&mut self) -> Result<Option<StoredRow>, StoreError> {
        loop {
            match self.next_change().await? {
                Some(row) if row.value.is_empty() => {}
                row => return Ok(row),
            }
        }
    }

    /// Returns the files with their indexes. All their rows must have been read.
    pub(super) fn into_indexed_files(self) -> Vec<RowFile> {
        let indexed = |read: FileRows| RowFile {
            extent: read.file.extent,
            rows: read.row_count,
            blocks: read.blocks.into(),
        };
        self.files.into_iter().map(indexed).collect()
    }
}
