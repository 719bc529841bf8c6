//! Lets a restore keep the groups that are still intact in a backup whose row files are
//! corrupt or missing. Changes the backup only in memory.
//!
//! A group stays if its rows have the checksum that its summary holds, so it is always a state that
//! the group once had. That state is an older one if the newer rows were all lost.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};

use bytes::Bytes;
use waymark_node_state::rows::{PackedKey, RowChecksum, is_packed, read_summary};
use waymark_proto::ids::{ReplicaKey, ShardId};
use waymark_proto::stored::StoredRow;

use super::index::SavedShard;
use super::restore::defect;
use super::shard::newer;
use super::verified::{CHUNK, next_chunk};
use super::{Backup, BackupError};
use crate::disk::{Disk, DiskFile, OpenMode};
use crate::segment::frame::INDEX_AT;
use crate::segment::key::SegmentKey;
use crate::segment::manifest::{self, ROW_FILES};
use crate::segment::replica::io_error;
use crate::segment::row_files::rows_in_frame;
use crate::segment::walk::{FrameReader, FrameRun, FrameStep};
use crate::shard_store::Cut;

/// Bytes per read in the search for the frame after a corrupt one.
const SEARCH_BYTES: usize = 32 << 10;

/// What a shard has lost of its groups.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct LostGroups {
    /// The shard.
    pub shard: ShardId,
    /// Each unreadable row file, and what is wrong with it.
    pub files: Vec<String>,
    /// The groups that are known to be lost. A group of which no row is left is not among them.
    pub names: Vec<String>,
    /// The number of groups that the shard keeps.
    pub kept: usize,
}

/// The newest readable value of each packed row. An empty one is a deletion.
type NewestRows = BTreeMap<Bytes, Bytes>;

impl Backup {
    /// Reads every row file, and gives up the groups that are no longer intact.
    ///
    /// # Errors
    /// If the disk or the bucket fails: an outage is no loss.
    pub async fn accept_lost_groups(
        &mut self,
        disk: &dyn Disk,
    ) -> Result<Vec<LostGroups>, BackupError> {
        let mut lost = Vec::new();
        for saved in self.shards.values_mut() {
            let files = saved.unreadable_row_files(disk).await?;
            if !files.is_empty() {
                let (names, kept) = saved.keep_intact_groups(disk).await?;
                lost.push(LostGroups { shard: saved.manifest.shard(), files, names, kept });
            }
        }
        Ok(lost)
    }
}

impl SavedShard {
    async fn unreadable_row_files(&self, disk: &dyn Disk) -> Result<Vec<String>, BackupError> {
        let mut files = Vec::new();
        for (key, whole) in self.segments.iter().filter(|(key, _)| key.at == ROW_FILES) {
            let path = self.manifest.path(*key);
            match defect(disk, &path, *key, *whole, &drop).await {
                Ok(defect) => files.extend(defect.map(|defect| format!("{path} {defect}"))),
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    files.push(format!("{path} is missing"));
                }
                Err(error) if error.kind() == ErrorKind::InvalidData => {
                    files.push(error.to_string());
                }
                Err(error) => return Err(io_error(&path)(error).into()),
            }
        }
        Ok(files)
    }

    /// Replaces the row files by rows in the checkpoint itself. Returns the names of the lost
    /// groups, and the number of the others.
    async fn keep_intact_groups(
        &mut self,
        disk: &dyn Disk,
    ) -> Result<(Vec<String>, usize), BackupError> {
        let mut packed = NewestRows::new();
        for file in self.manifest.files.remove(&ROW_FILES).unwrap_or_default() {
            let key = file.key(ROW_FILES);
            let path = self.manifest.path(key);
            match add_readable_rows(disk, &path, (key, file.bytes), &mut packed).await {
                Err(error) if is_loss(&error) => {}
                outcome => outcome.map_err(io_error(&path))?,
            }
        }
        self.segments.retain(|key, _| key.at != ROW_FILES);
        let (newest, mut rows): (Vec<_>, Vec<_>) =
            self.manifest.decoded()?.rows.into_iter().partition(|row| is_packed(&row.key));
        packed.extend(newest.into_iter().map(|row| (row.key, row.value)));
        packed.retain(|_, value| !value.is_empty());

        let state = self.manifest.state()?;
        let in_transactions = state.pending_offset_counts().map(|(name, _)| name).collect();
        let (kept, lost) = judge_groups(&packed, &in_transactions)?;
        let is_kept = |key: &Bytes| PackedKey::read(key).is_ok_and(|it| kept.contains(it.group()));
        let intact = packed.iter().filter(|(key, _)| is_kept(key));
        rows.extend(
            intact.map(|(key, value)| StoredRow { key: key.clone(), value: value.clone() }),
        );
        rows.sort_by(|one, other| one.key.cmp(&other.key));

        let replica = ReplicaKey { shard: self.manifest.shard(), incarnation: 0 };
        let applied = self.manifest.applied();
        let cut = Cut { applied, membership: Bytes::new(), rows: Vec::new() };
        let encoded = manifest::encode(replica, &cut, rows, &self.manifest.files);
        self.manifest.checkpoint.encoded = encoded;
        Ok((lost, kept.len()))
    }
}

fn is_loss(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::NotFound | ErrorKind::InvalidData)
}

/// Adds the rows of a file's intact frames.
async fn add_readable_rows(
    disk: &dyn Disk,
    path: &str,
    (key, bytes): (SegmentKey, u64),
    rows: &mut NewestRows,
) -> io::Result<()> {
    let file = disk.open(path, OpenMode::Read).await?;
    let run = FrameRun::whole(key, bytes);
    let mut frames = FrameReader::new(file.clone(), run, CHUNK);
    loop {
        let step = match frames.step().await {
            // A large read that has met a corrupt object may have begun with intact frames.
            Err(error) if is_loss(&error) => {
                frames.look_for(0);
                frames.step().await?
            }
            step => step?,
        };
        match step {
            FrameStep::Frame(frame) => {
                let found = rows_in_frame(&frame.bytes).unwrap_or_default();
                rows.extend(found.into_iter().map(|row| (row.key, row.value)));
            }
            FrameStep::Flaw(flaw) => {
                let from = next_frame(&*file, FrameRun { from: flaw.position + 1, ..run }).await?;
                let rest = FrameRun { from, first: None, ..run };
                frames = FrameReader::new(file.clone(), rest, CHUNK);
            }
            FrameStep::End => return Ok(()),
        }
    }
}

/// Returns where the next frame of a row file seems to begin, or else the end of the run. Each
/// frame holds the file's generation. That is a digest of the content, so no user's text has it.
async fn next_frame(file: &dyn DiskFile, run: FrameRun) -> io::Result<u64> {
    let (generation, mut from) = (run.generation.to_le_bytes(), run.from);
    let start_len = INDEX_AT + generation.len();
    while from < run.to {
        let bytes = file.read_at(from, next_chunk(from, run.to).min(SEARCH_BYTES)).await?;
        let mut starts = bytes.windows(start_len);
        if let Some(position) = starts.position(|start| start.ends_with(&generation)) {
            return Ok(from + position as u64);
        }
        let Some(searched) = bytes.len().checked_sub(start_len) else { break };
        from += searched as u64 + 1;
    }
    Ok(run.to)
}

/// Returns the groups whose rows fit their summaries, and the others.
fn judge_groups<'a>(
    rows: &'a NewestRows,
    in_transactions: &BTreeSet<&str>,
) -> Result<(BTreeSet<&'a str>, Vec<String>), BackupError> {
    let mut groups: BTreeMap<&str, (Option<RowChecksum>, RowChecksum)> = BTreeMap::new();
    for (key, value) in rows {
        let meaning = PackedKey::read(key).map_err(newer)?;
        let (expected, found) = groups.entry(meaning.group()).or_default();
        if let PackedKey::Summary(name) = meaning {
            let summary = read_summary(value).map_err(newer)?;
            // The end of a transaction needs its group in memory, which an older summary may not
            // ask for.
            let is_usable = summary.is_pinned || !in_transactions.contains(name);
            *expected = is_usable.then_some(summary.checksum);
        } else {
            *found += RowChecksum::of(key, value);
        }
    }
    let (kept, lost): (Vec<_>, Vec<_>) =
        groups.into_iter().partition(|(_, (expected, found))| *expected == Some(*found));
    let lost = lost.into_iter().map(|(name, _)| name.to_owned());
    Ok((kept.into_iter().map(|(name, _)| name).collect(), lost.collect()))
}
