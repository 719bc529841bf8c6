//! Reads packed rows: all of them when a checkpoint is opened or installed, and those of one group
//! when an entry or a request needs it.

use std::fmt::Display;
use std::sync::Arc;

use waymark_macros::boxed;
use waymark_node_base::coverage_marks::mark;
use waymark_node_state::rows::{
    PackedKey, RowChecksum, SUMMARY_PREFIX, UnpackedGroup, content_prefix, is_packed, read_summary,
};
use waymark_node_state::{NotLoaded, Row, RowError, ShardState};
use waymark_proto::stored::StoredRow;

use super::{GroupRows, MergedRows, RowFile};
use crate::segment::manifest::{Manifest, ROW_FILES};
use crate::segment::replica::ReplicaStore;
use crate::shard_store::StoreError;
use crate::tables::Rows;

/// Bytes of rows that go to the tables in one call.
const FILL_BYTES: usize = 256 << 10;

impl Manifest {
    /// Returns the packed rows, whose files have no indexes yet.
    pub(crate) fn group_rows(&self) -> GroupRows {
        let extents = self.files.get(&ROW_FILES).into_iter().flatten();
        GroupRows {
            files: extents.copied().map(RowFile::unread).collect(),
            newest: self.rows.iter().filter(|row| is_packed(&row.key)).cloned().collect(),
        }
    }
}

impl ReplicaStore {
    pub(super) async fn merged(
        &self,
        files: &[RowFile],
        newest: &[StoredRow],
        prefix: &[u8],
    ) -> Result<MergedRows, StoreError> {
        MergedRows::open(&*self.context.disk, &|key| self.path(key), files, newest, prefix).await
    }

    pub(super) fn unreadable_groups(&self, why: impl Display) -> StoreError {
        StoreError::Damaged { path: self.checkpoint_path(), offset: 0, what: why.to_string() }
    }

    /// Verifies every packed row of a checkpoint, indexes its row files, and refills the tables.
    pub(crate) async fn open_groups(&self, rows: GroupRows) -> Result<GroupRows, StoreError> {
        self.context.clear_table(self.key).await;
        let mut merged = self.merged(&rows.files, &rows.newest, &[]).await?;
        let (mut expected, mut found) = (RowChecksum::default(), RowChecksum::default());
        let (mut waiting, mut waiting_bytes, mut is_filling) = (Vec::new(), 0, true);
        while let Some(StoredRow { key, value }) = merged.next().await? {
            if key.starts_with(SUMMARY_PREFIX) {
                expected +=
                    read_summary(&value).map_err(|why| self.unreadable_groups(why))?.checksum;
                continue;
            }
            found += RowChecksum::of(&key, &value);
            waiting_bytes += key.len() + value.len();
            waiting.push(Row { key: key.to_vec(), value: Some(value.to_vec()) });
            if waiting_bytes >= FILL_BYTES {
                let full = std::mem::take(&mut waiting);
                is_filling = is_filling && self.context.write_table(self.key, full).await;
                waiting_bytes = 0;
            }
        }
        self.context.write_table(self.key, waiting).await;
        if found != expected {
            return Err(self.unreadable_groups("the rows of its groups do not fit their summaries"));
        }
        Ok(GroupRows { files: merged.into_indexed_files(), newest: rows.newest })
    }

    /// Rebuilds the state of the checkpoint. Only the groups that must stay loaded are decoded. No
    /// checkpoint may be written or installed meanwhile.
    ///
    /// # Errors
    /// The outer error if a row file cannot be read, the inner one if a row cannot be decoded.
    #[boxed]
    pub async fn read_state(&self) -> Result<Result<ShardState, RowError>, StoreError> {
        let (groups, mut rows) = (self.group_rows(), self.checkpoint_rows());
        rows.retain(|(key, _)| !is_packed(key));
        let mut summaries = self.merged(&groups.files, &groups.newest, SUMMARY_PREFIX).await?;
        while let Some(StoredRow { key, value }) = summaries.next().await? {
            if let (Ok(key), Ok(summary)) = (PackedKey::read(&key), read_summary(&value))
                && summary.is_pinned
            {
                let group = NotLoaded { name: key.group().to_owned(), summary };
                rows.extend(self.content_of(&groups, &group).await?);
            }
            rows.push((key.to_vec(), value.to_vec()));
        }
        let shard = self.key.shard;
        Ok(self.context.tables.compute().run(move || ShardState::from_rows(shard, &rows)).await)
    }

    pub(super) fn group_rows(&self) -> Arc<GroupRows> {
        Arc::clone(&self.known().groups)
    }

    /// Returns an evicted group from the tables, or `None` if they do not have it intact.
    #[boxed]
    pub async fn group_in_tables(&self, group: &NotLoaded) -> Option<UnpackedGroup> {
        let rows = self.context.read_table(self.key, group).await?;
        self.unpack(group, rows).await.ok()
    }

    /// Returns an evicted group from the checkpoint, and puts it back into the tables. No
    /// checkpoint may be written or installed meanwhile.
    ///
    /// # Errors
    /// If a row file cannot be read, or is damaged.
    #[boxed]
    pub async fn group_in_checkpoint(
        &self,
        group: &NotLoaded,
    ) -> Result<UnpackedGroup, StoreError> {
        let rows = self.read_content(&self.group_rows(), group).await?;
        self.context.stats.table_misses.one();
        self.context.refill_table(self.key, &group.name, rows.clone()).await;
        self.unpack(group, rows).await.map_err(|why| self.unreadable_groups(why))
    }

    async fn unpack(&self, group: &NotLoaded, rows: Rows) -> Result<UnpackedGroup, RowError> {
        let group = group.clone();
        mark!("group-loaded");
        self.context.stats.loaded_groups.one();
        self.context.tables.compute().run(move || group.unpack(&rows)).await
    }

    /// Returns a group's head and pages from the tables, or else from `rows`.
    pub(super) async fn content_of(
        &self,
        rows: &GroupRows,
        group: &NotLoaded,
    ) -> Result<Rows, StoreError> {
        match self.context.read_table(self.key, group).await {
            Some(content) => Ok(content),
            None => self.read_content(rows, group).await,
        }
    }

    async fn read_content(&self, rows: &GroupRows, group: &NotLoaded) -> Result<Rows, StoreError> {
        let read = async {
            let prefix = content_prefix(&group.name);
            let (mut merged, mut content) =
                (self.merged(&rows.files, &rows.newest, &prefix).await?, Rows::new());
            while let Some(row) = merged.next().await? {
                content.push((row.key.to_vec(), row.value.to_vec()));
            }
            Ok(content)
        };
        let content = read.await.inspect_err(|error| self.note_row_error(error))?;
        match group.has_rows(&content) {
            true => Ok(content),
            false => Err(self.unreadable_groups("the rows of a group do not fit its summary")),
        }
    }
}
