//! Copies the groups of a checkpoint to the tables after it was opened or installed, or after an
//! error has emptied them. The replica serves requests meanwhile, and reads from the row files the
//! groups that are not copied yet.

use waymark_macros::boxed;
use waymark_node_base::coverage_marks::mark;
use waymark_node_state::rows::{CONTENT_PREFIX, PackedKey, RowChecksum, content_prefix};
use waymark_node_state::{NotLoaded, Row};
use waymark_proto::stored::StoredRow;

use super::{GroupRows, MergedRows};
use crate::segment::replica::ReplicaStore;
use crate::shard_store::StoreError;

/// A step ends with the group that takes it to so many bytes.
const STEP_BYTES: u64 = 512 << 10;

impl ReplicaStore {
    /// Returns whether [`Self::fill_table`] has groups left to copy.
    #[must_use]
    pub fn has_unfilled_table(&self) -> bool {
        self.known().unfilled_from.is_some()
    }

    /// Lets [`Self::fill_table`] begin again if an error has emptied the tables.
    pub fn notice_emptied_table(&self) {
        let is_paused = self.context.table_errors.lock().is_paused();
        if !is_paused && self.known().table_generation != self.context.tables.generation() {
            self.begin_to_fill(&self.group_rows());
        }
    }

    pub(super) fn begin_to_fill(&self, rows: &GroupRows) {
        let has_groups = !rows.files.is_empty() || !rows.newest.is_empty();
        let mut known = self.known();
        known.unfilled_from = has_groups.then(|| CONTENT_PREFIX.to_vec());
        known.table_generation = self.context.tables.generation();
    }

    /// Returns whether the tables should have a group.
    pub(super) fn is_in_table(&self, group: &NotLoaded) -> bool {
        let is_filled = |from: &Vec<u8>| content_prefix(&group.name) < *from;
        self.context.fits_table(group.summary.checksum)
            && self.known().unfilled_from.as_ref().is_none_or(is_filled)
    }

    /// Copies the next groups to the tables. No checkpoint may be written or installed meanwhile.
    ///
    /// # Errors
    /// If a row file cannot be read, or is damaged. The next call tries the same groups again.
    #[boxed]
    pub async fn fill_table(&self) -> Result<(), StoreError> {
        let Some(from) = self.known().unfilled_from.clone() else { return Ok(()) };
        let read = self.next_groups(&from).await;
        let (rows, next) = read.inspect_err(|error| self.note_row_error(error))?;
        // An engine that has failed gets time to recover. Meanwhile a miss only takes longer.
        let is_written = self.context.write_table(self.key, rows).await;
        self.known().unfilled_from = next.filter(|_| is_written);
        mark!("table-filled");
        Ok(())
    }

    /// Returns the rows of the groups from a key on that fit the tables, and the key of the first
    /// group that is left.
    async fn next_groups(&self, from: &[u8]) -> Result<(Vec<Row>, Option<Vec<u8>>), StoreError> {
        let (groups, path_of) = (self.group_rows(), |key| self.path(key));
        let keys = (CONTENT_PREFIX, from);
        let disk = &*self.context.disk;
        let mut merged =
            MergedRows::open_from(disk, &path_of, &groups.files, &groups.newest, keys).await?;
        let (mut rows, mut group, mut checksum) = (Vec::new(), Vec::new(), RowChecksum::default());
        let mut bytes = 0;
        loop {
            let row = merged.next().await?;
            let is_page =
                |row: &StoredRow| matches!(PackedKey::read(&row.key), Ok(PackedKey::Page(..)));
            if !row.as_ref().is_some_and(is_page) {
                let (group, checksum) = (std::mem::take(&mut group), std::mem::take(&mut checksum));
                bytes += checksum.bytes();
                if self.context.fits_table(checksum) {
                    rows.extend(group);
                }
            }
            match row {
                Some(StoredRow { key, value }) if bytes < STEP_BYTES => {
                    checksum += RowChecksum::of(&key, &value);
                    group.push(Row { key: key.to_vec(), value: Some(value.to_vec()) });
                }
                next => return Ok((rows, next.map(|row| row.key.to_vec()))),
            }
        }
    }
}
