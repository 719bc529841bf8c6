//! Keeps the heads and pages of groups in the tables, where one lookup finds a group. Nothing
//! that is read there is trusted unless it has the checksum in the group's summary. So an error of
//! the engine costs only time: the row files have every row too.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use tokio::time::{Duration, Instant, timeout};
use waymark_node_base::coverage_marks::mark;
use waymark_node_base::mutants;
use waymark_node_state::rows::{PackedKey, RowChecksum, content_prefix, read_summary};
use waymark_node_state::{NotLoaded, Row};
use waymark_proto::ids::ReplicaKey;

use crate::segment::store_context::StoreContext;
use crate::tables::{Rows, TableEngine, TableError};

/// No call of a working engine takes this long.
const PATIENCE: Duration = Duration::from_secs(20);
/// Tables that fail again soon after they were recreated are left alone for this long.
const ERROR_PAUSE: Duration = Duration::from_secs(60);

/// Keeps a lasting failure of the engine from flooding the log and recreating the tables in a loop.
#[derive(Debug, Default)]
pub(crate) struct TableErrors {
    /// The generation of the tables that failed last, and when.
    last: Option<(u64, Instant)>,
    paused_until: Option<Instant>,
}

impl TableErrors {
    pub(super) fn is_paused(&self) -> bool {
        self.paused_until.is_some_and(|until| Instant::now() < until)
    }

    /// Returns `false` if another call has already met this failure.
    fn record(&mut self, generation: u64) -> bool {
        let now = Instant::now();
        if self.last.is_some_and(|(failed, _)| generation <= failed) {
            return false;
        }
        // The window is longer than the pause, so a failure right after one begins the next.
        if self.last.is_some_and(|(_, at)| now < at + 2 * ERROR_PAUSE) {
            self.paused_until = Some(now + ERROR_PAUSE);
        }
        self.last = Some((generation, now));
        true
    }
}

impl StoreContext {
    /// Calls the engine where it may block. After an error, the tables are recreated empty, because
    /// an engine that has met a full disk may never work again.
    async fn with_tables<T: Send + 'static>(
        &self,
        work: impl FnOnce(&dyn TableEngine) -> Result<T, TableError> + Send + 'static,
    ) -> Option<T> {
        if self.table_errors.lock().is_paused() {
            return None;
        }
        let (tables, generation) = (Arc::clone(&self.tables), self.tables.generation());
        // sled panics on some kinds of corruption, and hangs after some I/O errors.
        let attempt = move || catch_unwind(AssertUnwindSafe(|| work(&*tables)));
        let error = match timeout(PATIENCE, self.tables.compute().run(attempt)).await {
            Ok(Ok(Ok(outcome))) => return Some(outcome),
            Ok(Ok(Err(error))) => error,
            Ok(Err(_)) => TableError("the engine has panicked".to_owned()),
            Err(_) => TableError(format!("the engine has not responded within {PATIENCE:?}")),
        };
        if !self.table_errors.lock().record(generation) {
            return None;
        }
        tracing::warn!(
            %error,
            "the tables cannot be used, so they are emptied and groups are read from the checkpoints"
        );
        let tables = Arc::clone(&self.tables);
        if let Err(error) = self.tables.compute().run(move || tables.renew(generation)).await {
            tracing::warn!(%error, "the tables cannot be emptied");
        }
        None
    }

    pub(crate) async fn clear_table(&self, replica: ReplicaKey) {
        self.with_tables(move |tables| tables.clear_shard(replica)).await;
    }

    /// Returns whether the tables hold a group with this checksum, which includes its size.
    pub(super) fn fits_table(&self, group: RowChecksum) -> bool {
        group.bytes() <= self.tables.largest_group()
    }

    /// Applies the changes of a checkpoint, which include the summary of each changed group.
    pub(crate) async fn update_table(&self, replica: ReplicaKey, changes: &[Row]) {
        let (mut large_groups, mut rows) = (BTreeSet::new(), Vec::new());
        for row in changes {
            match PackedKey::read(&row.key) {
                Ok(PackedKey::Summary(name)) => {
                    let summary = row.value.as_ref().and_then(|value| read_summary(value).ok());
                    if summary.is_some_and(|summary| !self.fits_table(summary.checksum)) {
                        large_groups.insert(name);
                    }
                }
                // The tables may have the row from the time when the group was smaller.
                Ok(key) if large_groups.contains(key.group()) => {
                    rows.push(Row { key: row.key.clone(), value: None });
                }
                Ok(_) => rows.push(row.clone()),
                Err(_) => {}
            }
        }
        self.write_table(replica, rows).await;
    }

    /// Returns whether the engine has taken the rows.
    pub(super) async fn write_table(&self, replica: ReplicaKey, rows: Vec<Row>) -> bool {
        rows.is_empty() || self.with_tables(move |it| it.write(replica, &rows)).await.is_some()
    }

    /// Returns a group's head and pages if the tables have exactly those that its summary expects.
    pub(super) async fn read_table(&self, replica: ReplicaKey, group: &NotLoaded) -> Option<Rows> {
        let prefix = content_prefix(&group.name);
        let rows = self.with_tables(move |tables| tables.scan(replica, &prefix)).await?;
        if group.has_rows(&rows) || mutants::planted!("table-value-unchecked") {
            return Some(rows);
        }
        mark!("table-value-refused");
        None
    }

    /// Replaces whatever the tables have of a group.
    pub(super) async fn refill_table(&self, replica: ReplicaKey, group: &str, rows: Rows) {
        let prefix = content_prefix(group);
        let replace = move |tables: &dyn TableEngine| {
            let old = tables.scan(replica, &prefix)?.into_iter().map(|(key, _)| (key, None));
            let new = rows.into_iter().map(|(key, value)| (key, Some(value)));
            let changes: Vec<Row> = old.chain(new).map(|(key, value)| Row { key, value }).collect();
            tables.write(replica, &changes)
        };
        self.with_tables(replace).await;
    }
}
